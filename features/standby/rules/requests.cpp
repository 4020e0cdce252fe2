// A switch or a promotion takes effect in its last write, which moves the rows, the records and the claims
// together. Until then the old node has the live volumes, whatever the nodes have done.
// SPDX-License-Identifier: Apache-2.0
#include "features/standby/rules/requests.hpp"

#include <fmt/core.h>

#include <algorithm>

#include "core/base/printable.hpp"
#include "core/base/time_text.hpp"
#include "core/data/changes.hpp"
#include "core/data/moves.hpp"
#include "core/data/operations.hpp"
#include "core/model/codec/codec.hpp"
#include "core/model/codec/volume.pb.h"
#include "core/rules/local_volumes.hpp"
#include "core/rules/mounts.hpp"
#include "features/standby/feature.hpp"
#include "features/standby/rules/automatic.hpp"
#include "features/standby/rules/rows.hpp"
#include "features/standby/rules/standing.hpp"

namespace skep::standby {
namespace {

using model::Standby, model::StandbyChange, model::StandbyCopy;
using Fault = model::StandbyFailure::Kind;

constexpr size_t kFailedCandidatesMax = 8;  // each bars its node from that volume's name
constexpr size_t kFailureBytesMax = 400;

StandbyCopy& entry_for(Standby& row, const model::Node& node) {
  const auto found = std::ranges::find(row.copies, node.id, &StandbyCopy::node);
  return found != row.copies.end()
             ? *found
             : row.copies.emplace_back(StandbyCopy{node.id, node.description.hostname});
}

// One write to one set.
struct Write {
  store::Draft& draft;
  const StandbyChange& change;
  const Set set;  // as it was before
  model::IdSource& ids;
  const model::WallTime now;
  const store::Row<model::Node> other = draft.node(change.node);

  void edit(const std::function<void(Standby&)>& apply) const {
    for (const auto& stored : set.rows) {
      Standby row = *draft.get(stored->id);
      apply(row);
      save(draft, std::move(row));
    }
  }
  model::Operation lease() const {
    return {.volumes = set.names(),
            .node = set.latest().node,
            .purpose = "a switch to " + other->shown_name(),
            .stops_users = true};
  }

  Status wish() const {
    const bool stays = change.node == set.latest().node;
    if (!stays && !is_up(draft, set.latest().node))
      return fail(ErrorKind::conflict,
                  set.latest().hostname + " is down; see `skep standby promote --help`");
    if (!stays && !set.is_checked())
      return fail(ErrorKind::conflict,
                  set.latest().set + " has no standby yet; `skep standby ls` says why");
    if (!stays) SKEP_TRY(check_move(draft, set, change.node));
    edit([&](Standby& row) {
      row.move_to = stays ? model::NodeId() : change.node;
      if (!stays || !has_failed(row)) row.failure = {};
      row.failures = row.catch_ups = 0;
    });
    return {};
  }

  // The times stay, because they count towards the daily limit.
  Status dismiss() const {
    edit([](Standby& row) { row.promotion_note.clear(); });
    return {};
  }

  Status begin() const {
    if (std::ranges::any_of(set.rows, [&](const auto& row) { return row->epoch >= change.epoch; }))
      return fail(ErrorKind::invalid, "a job needs a new epoch");
    for (const auto& row : set.rows) draft.erase(row->lease);
    model::OperationId stop;
    if (change.job == JobKind::switch_over) {
      SKEP_TRY(check_move(draft, set, change.node));
      SKEP_TRY_ASSIGN(stop, data::take_hold(draft, lease(), ids, now));
    }
    edit([&](Standby& row) {
      row.epoch = change.epoch;
      row.begun_at = now;
      row.lease = stop;
      if (!other) return;
      StandbyCopy& copy = entry_for(row, *other);
      if (change.job == JobKind::drop) copy.snapshot = 0;
      if (change.job == JobKind::drop) copy.obsolete = true;
      const auto is_failed = [](const StandbyCopy& one) {
        return one.failed_at && one.snapshot == 0 && !one.obsolete;
      };
      if (static_cast<size_t>(std::ranges::count_if(row.copies, is_failed)) >
              kFailedCandidatesMax &&
          !is_failed(copy))
        std::ranges::find_if(row.copies, is_failed)->obsolete = true;
    });
    return {};
  }

  void note_failure(Standby& row) const {
    const model::StandbyFailure& failure = change.failure;
    if (other) {
      StandbyCopy& copy = entry_for(row, *other);
      const bool is_there = failure.node == change.node;
      if (is_there || change.job == JobKind::drop) copy.failed_at = now;
      if (failure.kind == Fault::lacks_base && is_there) copy.snapshot = 0;
      if (failure.kind == Fault::lacks_base && !is_there) copy.lacks_base = true;
    }
    if (change.job == JobKind::release && failure.kind == Fault::replaced) {
      for (StandbyCopy& copy : row.copies) copy.keep_before = row.epoch;
      row.driver.reset();
    }
    // The reason for a promotion must outlast one that fails.
    if (change.job == JobKind::drop || change.job == JobKind::promote) return;
    row.failure = {failure.kind, failure.node,
                   model::printable(failure.text.substr(0, kFailureBytesMax))};
    row.failures += row.failures < UINT32_MAX;
    if (change.job != JobKind::check) row.took = now - row.begun_at;
    row.catch_ups = 0;
    if (failure.kind != Fault::lacks_base) row.move_to = {};
  }

  // If the managers know of no driver but a plain one, the node says which it is. It can't name
  // options, and another driver's name goes only into the row, which is used for nothing but copies.
  void note_driver(Standby& row) const {
    const store::Row<model::Data> stored = data::at(draft, row.node, row.name);
    if (row.driver || !stored) return;
    const std::string& found =
        std::ranges::find(change.rows, row.id, &StandbyChange::Row::id)->driver;
    if (!stored->driver || model::is_plain_volume(*stored->driver)) {
      row.driver = {found.empty() ? std::string(model::kSnapshotVolumeDriver) : found};
      if (found.empty()) data::set_driver(draft, stored->id, *row.driver);
    } else {
      row.driver = stored->driver;
      row.driver->options.erase("from");
    }
  }

  void note_copy(Standby& row) const {
    entry_for(row, *other) = {other->id, other->description.hostname, change.epoch, row.begun_at};
    row.took = now - row.begun_at;
    const store::Row<model::Node> own = draft.node(row.node);
    row.catch_ups = row.move_to || (own && (own->is_drained() || own->is_shutting_down()))
                        ? row.catch_ups + 1
                        : 0;
    if (!is_allowed(draft, set, other->id)) return;
    for (StandbyCopy& copy : row.copies) {
      if (copy.node == other->id || std::exchange(copy.obsolete, true)) continue;
      copy.failed_at = {};
    }
  }

  void swap_roles(Standby& row) const {
    StandbyCopy former{row.node, row.hostname, change.epoch, now};
    const StandbyCopy winner = entry_for(row, *other);
    std::erase(row.copies, winner);
    for (StandbyCopy& copy : row.copies) {
      copy.obsolete = true;
      if (change.job == JobKind::promote && copy.snapshot > winner.snapshot)
        copy.keep_before = change.epoch;
    }
    // The loser still has the snapshot that was promoted, so only the difference to that will travel.
    if (change.job == JobKind::promote)
      former = {row.node,        row.hostname,      winner.snapshot,
                winner.taken_at, winner.lacks_base, change.epoch};
    if (row.failure.kind == Fault::replaced) former.snapshot = 0;
    if (const auto node = draft.node(row.node); node && !node->has_left())
      row.copies.push_back(former);
    std::erase_if(row.promoted_at,
                  [&](model::WallTime time) { return now - time >= kPromotionShownFor; });
    if (change.is_automatic) row.promoted_at.push_back(now);
    row.node = other->id;
    row.hostname = other->description.hostname;
    row.move_to = {};
    row.catch_ups = 0;
  }

  // Erases the claims on folders that have no copy, so the new node fills each from its upload.
  // Their records stay, so `skep status` can name the files that are left on the old node.
  void release_stranded_folders() const {
    for (const auto& record : data::on(draft, set.latest().node)) {
      if (!is_stranded_folder(draft, *record)) continue;
      for (const data::ClaimRow& claim : data::claims_on(draft, record->id)) {
        if (std::ranges::count(set.latest().services, claim->service) > 0)
          data::release(draft, claim->id);
      }
    }
  }

  void announce_promotion() const {
    const model::Standby& row = set.latest();
    const std::string what = fmt::format(
        "{0} went on from its copy on {1} at {2} UTC, because {3} fell silent. It lacks up to {4} "
        "of writes, and {5} more if {3} was only cut off. From its return on, {3} keeps them in a "
        "volume whose name begins with {6}.spare-",
        row.set, other->shown_name(), model::time_text(now).substr(0, 19).replace(10, 1, " "),
        row.hostname, age_text(age_of(draft, set, *set.standby(), now)),
        age_text(fence_of(draft, set)->lease), set.rows.front()->name);
    constexpr size_t kNoteBytesMax = 1000;  // about four promotions
    const bool keeps_earlier = !row.promoted_at.empty() && !row.promotion_note.empty() &&
                               now - row.promoted_at.back() < kPromotionShownFor &&
                               row.promotion_note.size() < kNoteBytesMax;
    const std::string note = keeps_earlier ? what + ". Before that, " + row.promotion_note : what;
    edit([&](Standby& one) { one.promotion_note = note; });
    model::Cluster cluster = *draft.cluster();
    cluster.notifications.add_news(
        {"promotion/" + row.set, false, what, "skep volume ls --all-nodes", now});
    draft.put(std::move(cluster));
  }

  Status hand_over() const {
    SKEP_TRY(check_upgraded(draft));
    if (std::ranges::any_of(set.rows, [&](const auto& row) { return !draft.get(row->data); }))
      return fail(ErrorKind::conflict, "the standby has changed meanwhile; try again");
    if (change.job == JobKind::promote) {
      if (!may_be_promoted(draft, set))
        return fail(ErrorKind::conflict,
                    set.latest().hostname + " is back, so nothing was promoted");
      SKEP_TRY(check_takeover(draft, set, change.node));
      if (change.is_automatic) SKEP_TRY(check_released(draft, set, now));
      if (is_up(draft, set.latest().node)) SKEP_TRY(data::check_no_one_off(draft, lease()));
      data::stop_users(draft, lease(), ids, now);
      release_stranded_folders();
      if (change.is_automatic) announce_promotion();
      if (const data::FenceRow fence = fence_of(draft, set)) data::close_fence(draft, *fence);
    } else {
      const store::Row<model::Operation> stop = draft.get(set.latest().lease);
      if (!stop || !data::wait_reason(draft, *stop).empty())
        return fail(ErrorKind::conflict, "its tasks may have run again meanwhile");
      SKEP_TRY(check_move(draft, set, change.node));
    }
    for (const auto& row : set.rows)
      data::hand_over(draft, row->data, *other, data::Left::unlisted, now);
    return {};
  }

  Status end() const {
    if (!change.failure && (change.job == JobKind::switch_over || change.job == JobKind::promote))
      SKEP_TRY(hand_over());
    edit([&](Standby& row) {
      draft.erase(std::exchange(row.lease, {}));
      ++row.epoch;
      row.ended_at = now;
      if (change.failure) return note_failure(row);
      switch (change.job) {
        case JobKind::check:
          note_driver(row);
          break;
        case JobKind::copy:
          note_copy(row);
          if (row.catch_ups > 0 && row.failure.kind == Fault::other &&
              check_move(draft, set, change.node))
            return;  // see has_failed()
          break;
        case JobKind::switch_over:
        case JobKind::promote:
          swap_roles(row);
          break;
        case JobKind::drop:
          std::erase_if(row.copies,
                        [&](const StandbyCopy& one) { return one.node == change.node; });
          return;
        case JobKind::release:
          row.driver.reset();
          break;
      }
      row.failure = {};
      row.failures = 0;
    });
    return {};
  }
};

}  // namespace

StandbyChange wish_for(const Set& set, model::NodeId node) {
  StandbyChange change{.kind = StandbyChange::Kind::wish, .node = node};
  for (const auto& row : set.rows) change.rows.push_back({row->id});
  return change;
}

model::FeatureRequest request_for(const StandbyChange& change) {
  proto::StandbyChange message;
  codec::encode(change, &message);
  return {std::string(kRules.name), message.SerializeAsString()};
}

Status apply_request(store::Draft& draft, std::string_view data, model::IdSource& ids,
                     model::WallTime now) {
  proto::StandbyChange message;
  if (!message.ParseFromString(std::string(data)))
    return fail(ErrorKind::invalid, "the request about a standby can't be decoded");
  SKEP_TRY_ASSIGN(const StandbyChange change, codec::decode(message));
  const store::Row<Standby> first =
      change.rows.empty() ? nullptr : draft.get(change.rows.front().id);
  const bool is_of_job =
      change.kind == StandbyChange::Kind::begin || change.kind == StandbyChange::Kind::end;
  const auto is_same = [&](const store::Row<Standby>& row, const StandbyChange::Row& named) {
    return row->id == named.id && (is_of_job ? row->epoch == named.epoch : !row->retired);
  };
  if (!first || !std::ranges::equal(set_of(draft, first).rows, change.rows, is_same))
    return fail(ErrorKind::conflict, "the standby has changed meanwhile; try again");
  const Write write{draft, change, set_of(draft, first), ids, now};
  if (!is_of_job) return change.kind == StandbyChange::Kind::wish ? write.wish() : write.dismiss();
  const bool needs_other =
      change.node || (change.job != JobKind::check && change.job != JobKind::release);
  if (needs_other && (change.node == first->node ||
                      (!change.failure && (!write.other || write.other->has_left()))))
    return fail(ErrorKind::conflict, "the standby's node has left the cluster");
  return change.kind == StandbyChange::Kind::begin ? write.begin() : write.end();
}

}  // namespace skep::standby
