// The timeline's sentences about data: promotions and what they lack, moves, losses and backups.
// SPDX-License-Identifier: Apache-2.0
#include <fmt/core.h>

#include "core/data/where.hpp"
#include "core/rules/local_volumes.hpp"
#include "features/history/rules/timeline.hpp"

namespace skep::history {
namespace {

const model::StandbyCopy* copy_on(const model::Standby& row, model::NodeId node) {
  const auto found = std::ranges::find(row.copies, node, &model::StandbyCopy::node);
  return found == row.copies.end() ? nullptr : &*found;
}

std::string owner_of(const Story& story, model::DataId id) {
  const store::Row<model::Data> record = story.view.get(id);
  return record ? record->owner : "";
}

// The fence around that volume, which a promotion closes.
store::Row<model::Fence> closed_fence(const Story& story, const model::Standby& row) {
  for (const store::RowChange& change : story.applied.changes) {
    const auto* fence = std::get_if<store::Replaced<model::Fence>>(&change);
    if (fence && fence->before && fence->before->node == row.node &&
        std::ranges::count(fence->before->volumes, row.name) > 0)
      return fence->before;
  }
  return nullptr;
}

// What was written on the old node after `copy` was taken, at most.
std::string loss_text(const Story& story, const model::Standby& before,
                      const model::StandbyCopy& copy) {
  const store::Row<model::Node> node = story.view.node(before.node);
  const store::Row<model::Fence> fence = closed_fence(story, before);
  const bool is_silent = node && node->status.down_since;
  const model::WallTime until = std::max(is_silent ? node->status.down_since : story.applied.time,
                                         fence ? fence->heard_at : model::WallTime());
  const model::Nanoseconds lost = until - copy.taken_at;
  std::string text = "Up to " + span_text(lost) + " of writes are missing";
  const std::string if_cut_off = fence ? span_text(lost + fence->lease) : "more";
  if (!is_silent || if_cut_off == span_text(lost)) return text;
  return text + ", or " + if_cut_off + " if " + before.hostname + " was only cut off";
}

}  // namespace

void tell(Story& story, const store::Replaced<model::Standby>& change) {
  const auto& [before, after] = change;
  if (!before || !after || before->node == after->node || after->services.empty()) return;
  const model::StandbyCopy* winner = copy_on(*before, after->node);
  const model::StandbyCopy* loser = copy_on(*after, before->node);
  if (!winner) return;
  Entry entry{.kind = "promotion",
              .text = {},
              .name = after->services.front(),
              .service = after->services.front(),
              .stack = owner_of(story, after->data),
              .node = after->hostname};
  if (loser && loser->keep_before == 0) {
    entry.text = fmt::format("{} switched over from {} to {}, with all its data", after->set,
                             before->hostname, after->hostname);
  } else {
    entry.level = Entry::Level::warning;
    entry.text = fmt::format("{} went on from its copy on {}. {}", after->set, after->hostname,
                             loss_text(story, *before, *winner));
  }
  story.add(std::move(entry));
}

void tell(Story& story, const store::Replaced<model::Data>& change) {
  const auto& [before, after] = change;
  if (!before || !after || before->state == after->state ||
      after->state != model::Data::State::lost)
    return;
  story.add({.kind = "volume",
             .level = Entry::Level::critical,
             .text = "The volume " + after->name + " is gone from " + after->hostname,
             .name = after->name,
             .stack = after->owner});
}

void tell(Story& story, const store::Replaced<model::VolumeClaim>& change) {
  const auto& [before, claim] = change;
  if (!before || !claim || !claim->moved_task || before->moved_task == claim->moved_task) return;
  const std::string hostname = data::place_of(story.view, *claim).hostname;
  story.add({.kind = "volume",
             .level = Entry::Level::warning,
             .text = fmt::format("{}.{} moved to {}, where {}", claim->service, claim->slot,
                                 hostname, model::move_warning(*claim, hostname)),
             .name = claim->service,
             .service = claim->service,
             .stack = owner_of(story, claim->data)});
}

void tell(Story& story, const store::Replaced<model::Operation>& change) {
  const auto& [before, move] = change;
  if (!before || !move || before->has_ended() || !move->has_ended() ||
      move->kind != model::Operation::Kind::move)
    return;
  const std::string to = story.node_name(move->to);
  for (size_t at = 0; at < std::min(move->volumes.size(), move->data.size()); ++at) {
    const bool has_failed = !move->failure.empty();
    story.add({.kind = "volume",
               .level = has_failed ? Entry::Level::warning : Entry::Level::info,
               .text = "The volume " + move->volumes[at] +
                       (has_failed ? " couldn't be moved to " + to + ": " + move->failure
                                   : " moved from " + story.node_name(move->node) + " to " + to),
               .name = move->volumes[at],
               .stack = owner_of(story, move->data[at])});
  }
}

void tell_backups(Story& story, const model::Backups& before, const model::Backups& after) {
  if (after.runs.empty() || std::ranges::count(before.runs, after.runs.back()) > 0) return;
  const model::BackupRun& run = after.runs.back();
  Entry entry{.kind = "backup", .level = Entry::Level::critical, .text = {}};
  if (run.backup.empty()) {
    entry.text = "A backup failed";
  } else if (!run.complete) {
    entry.text = "The backup " + run.backup + " is incomplete";
  } else {
    entry.level = run.failure.empty() ? Entry::Level::ok : Entry::Level::warning;
    entry.text = fmt::format("The backup {} was made in {}", run.backup,
                             span_text(run.ended_at - run.started_at));
  }
  if (!run.failure.empty()) entry.text += ": " + run.failure;
  story.add(std::move(entry));
}

}  // namespace skep::history
