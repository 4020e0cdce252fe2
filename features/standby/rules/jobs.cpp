// All that a decision needs is in the rows, so a new leader goes on where the last one has stopped.
// SPDX-License-Identifier: Apache-2.0
#include "features/standby/rules/jobs.hpp"

#include <algorithm>

#include "core/base/text.hpp"
#include "core/data/where.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/store/volumes.hpp"
#include "features/standby/rules/automatic.hpp"

namespace skep::standby {
namespace {

using model::Nanoseconds, model::NodeId, model::Standby, model::StandbyCopy, model::WallTime;
using std::chrono::minutes, std::chrono::seconds;

constexpr seconds kForeignJobGrace{5};  // for a promotion, which any manager may run
constexpr seconds kBackoffMax{30};
constexpr seconds kDropRetry{10};
constexpr seconds kPromotionRetry{1};
constexpr seconds kVerifyPeriod{30};  // a disk or a person may remove a volume between two copies
constexpr minutes kStandbyPatience{10};  // a reboot must not cause a new copy of everything
constexpr minutes kCandidateRetry{1};    // meanwhile a worse node keeps its copy up to date
// A switch stops the tasks once a copy has been this short, or after this many copies.
constexpr seconds kShortCopy{3};
constexpr uint32_t kCatchUpsMax = 3;

Action order_for(const store::View& view, const Set& set, const model::StandbyChange& job,
                 Order::Kind kind) {
  const bool is_for_copy = kind >= Order::Kind::verify_copy;
  Action action{.node = is_for_copy ? job.node : set.latest().node, .order = {kind, job.epoch}};
  for (const store::Row<Standby>& row : set.rows) {
    if (kind == Order::Kind::check && row->driver) continue;
    Order::Volume volume{.name = row->name,
                         .standby = row->id.str(),
                         .driver = row->driver.value_or(model::VolumeDriverConfig())};
    for (const StandbyCopy& copy : row->copies) {
      if (!copy.obsolete && copy.snapshot != 0) volume.keeps.push_back(copy.snapshot);
      if (copy.node != job.node) continue;
      if (is_for_copy)
        volume.keep_before = row->retired && row->driver ? job.epoch : copy.keep_before;
      if (kind == Order::Kind::activate && job.job == JobKind::switch_over) {
        volume.needs = job.epoch;
      } else if (kind == Order::Kind::activate || kind == Order::Kind::verify_copy ||
                 (kind != Order::Kind::verify && kind != Order::Kind::drop && !copy.lacks_base)) {
        volume.needs = copy.snapshot;
      }
    }
    const store::Row<model::Data> there = data::at(view, job.node, row->name);
    volume.replaces_upload = kind == Order::Kind::prepare && (!there || there->unwritten);
    action.order.volumes.push_back(std::move(volume));
  }
  return action;
}

Job make_job(const store::View& view, const Set& set, JobKind kind, NodeId node, WallTime now) {
  Job job{{.job = kind,
           .epoch = static_cast<uint64_t>(std::max<int64_t>(0, now.unix_ns / 1'000'000)),
           .node = node},
          {}};
  for (const auto& row : set.rows) {
    job.begin.rows.push_back({row->id, row->epoch});
    job.begin.epoch = std::max(job.begin.epoch, row->epoch + 1);
  }
  const auto add = [&](Order::Kind order) {
    job.actions.push_back(order_for(view, set, job.begin, order));
  };
  const auto add_transfers = [&] {
    for (const Order::Volume& one :
         order_for(view, set, job.begin, Order::Kind::prepare).order.volumes)
      job.actions.push_back({.kind = Action::Kind::transfer,
                             .node = set.latest().node,
                             .transfer = {one.name, one.standby, job.begin.epoch, one.needs}});
  };
  switch (kind) {
    case JobKind::check:
      add(set.is_checked() ? Order::Kind::verify : Order::Kind::check);
      if (node) add(Order::Kind::verify_copy);
      break;
    case JobKind::copy:
      add(Order::Kind::take);
      add(Order::Kind::prepare);
      add_transfers();
      break;
    case JobKind::switch_over:
      add(Order::Kind::prepare);
      job.actions.push_back({.kind = Action::Kind::await_stop, .node = set.latest().node});
      add(Order::Kind::seal);
      add_transfers();
      [[fallthrough]];
    case JobKind::promote:
      add(Order::Kind::activate);
      break;
    case JobKind::drop:
      add(Order::Kind::drop);
      break;
    case JobKind::release:
      add(Order::Kind::release);
      break;
  }
  return job;
}

// The best of the nodes that pass `check`: one that hasn't failed lately, and has a copy already.
Result<NodeId> best_node(const store::View& view, const Set& set,
                         const std::function<Status(const store::Row<model::Node>&)>& check) {
  std::vector<std::tuple<WallTime, int, uint64_t, NodeId>> ranks;
  view.each_node([&](const store::Row<model::Node>& node) {
    if (node->id == set.latest().node || node->has_left()) return;
    const std::optional<StandbyCopy> copy = set.copy_on(node->id);
    const uint64_t spread = node->id.bits.low ^ set.rows.front()->id.bits.low;
    ranks.emplace_back(copy ? copy->failed_at : WallTime(), !copy ? 2 : copy->snapshot == 0, spread,
                       node->id);
  });
  std::ranges::sort(ranks);
  constexpr size_t kReasonsMax = 3;
  std::vector<std::string> reasons;
  for (const auto& rank : ranks) {
    const Status passed = check(view.node(std::get<NodeId>(rank)));
    if (passed) return std::get<NodeId>(rank);
    if (reasons.size() < kReasonsMax) reasons.push_back(passed.error().message);
  }
  if (reasons.empty()) return fail(ErrorKind::conflict, "the cluster has no second node; add one");
  return fail(ErrorKind::conflict,
              (ranks.size() > 1 ? "no other node suits it; " : "") + model::join(reasons, "; "));
}

// Whether a backup, a restore, a move or a conversion has one of the volumes to itself.
bool is_leased(const store::View& view, const Set& set) {
  const std::vector<std::string> names = set.names();
  return nullptr != view.first<model::Operation>([&](const model::Operation& lease) {
    return lease.id != set.latest().lease &&
           (lease.lasting ||
            ((lease.node == set.latest().node || set.copy_on(lease.node)) &&
             (lease.excludes_tasks() ||
              (lease.kind != model::Operation::Kind::hold && !lease.has_ended())))) &&
           std::ranges::find_first_of(lease.volumes, names) != lease.volumes.end();
  });
}

// Attempts that fail slowly leave the link to others for a while.
Nanoseconds backoff(const Standby& row) {
  if (!has_failed(row) || row.failures == 0) return {};
  const Nanoseconds wait = std::min(seconds(1 << std::min(row.failures - 1, 5U)), kBackoffMax);
  return row.failures > 2 ? wait + std::min<Nanoseconds>(4 * row.took, minutes(5)) : wait;
}

bool is_copy_due(const Set& set, NodeId to, WallTime now) {
  const Standby& row = set.latest();
  const StandbyCopy copy = set.copy_on(to).value_or(StandbyCopy());
  // The next copy should have arrived before this one is a period old.
  const Nanoseconds rest = row.period - std::max(row.period / 4, 2 * row.took);
  return copy.snapshot == 0 || copy.keep_before != 0 || has_failed(row) || row.lease ||
         now < copy.taken_at || now - copy.taken_at >= rest;
}

std::optional<Job> next_move(const store::View& view, const Set& set, NodeId to, WallTime now) {
  const Standby& row = set.latest();
  const std::optional<StandbyCopy> copy = set.copy_on(to);
  const bool is_close = copy && copy->snapshot != 0 && copy->taken_at == row.begun_at &&
                        !row.lease && row.catch_ups > 0 && now - row.ended_at < 2 * kShortCopy &&
                        (row.took < kShortCopy || row.catch_ups >= kCatchUpsMax);
  if (!check_move(view, set, to)) return std::nullopt;
  Job job = make_job(view, set, is_close ? JobKind::switch_over : JobKind::copy, to, now);
  job.actions.front().order.precedes_switch = !is_close;
  return job;
}

}  // namespace

model::StandbyChange Job::end(model::StandbyFailure failure) const {
  model::StandbyChange change = begin;
  change.kind = model::StandbyChange::Kind::end;
  for (auto& row : change.rows) row.epoch = begin.epoch;
  change.failure = std::move(failure);
  return change;
}

Result<NodeId> choose_refuge(const store::View& view, const Set& set) {
  return best_node(view, set, [&](const auto& node) {
    return check_candidate(view, set, node).and_then([&] {
      return check_move(view, set, node->id);
    });
  });
}

Result<NodeId> choose_target(const store::View& view, const Set& set, WallTime now) {
  const std::optional<StandbyCopy> present = set.standby();
  const bool is_there = present && is_up(view, present->node);
  // A node that has lost a promotion has crashed, so it isn't waited for.
  if (present && is_allowed(view, set, present->node) && (is_there || present->keep_before == 0) &&
      now - present->taken_at <= set.latest().period + kStandbyPatience) {
    if (is_there) return present->node;
    return fail(ErrorKind::conflict, present->hostname + " is down");
  }
  const Result<NodeId> best =
      best_node(view, set, std::bind_front(&check_candidate, std::cref(view), std::cref(set)));
  const WallTime failed_at = best ? set.copy_on(*best).value_or(StandbyCopy()).failed_at : now;
  return is_there && failed_at && now - failed_at < kCandidateRetry &&
                 present->failed_at <= failed_at
             ? present->node
             : best;
}

std::optional<NodeId> refuge_from_shutdown(const store::View& view, const Set& set) {
  const store::Row<model::Node> node = view.node(set.latest().node);
  const std::optional<StandbyCopy> copy = set.standby();
  if (!node || !node->is_ready() || !node->is_shutting_down() || !copy || copy->keep_before != 0 ||
      set.latest().retired || has_failed(set.latest()) || is_leased(view, set) ||
      !check_move(view, set, copy->node))
    return std::nullopt;
  return copy->node;
}

std::optional<Job> due_promotion(const store::View& view, const Set& set, WallTime now) {
  if (!check_released(view, set, now) ||
      (set.latest().ended_at <= now && now - set.latest().ended_at < kPromotionRetry))
    return std::nullopt;
  Result<Job> job = promotion(view, set, now);
  if (!job) return std::nullopt;
  job->begin.is_automatic = true;
  return *job;
}

std::optional<Job> next_job(const store::View& view, const Set& set, WallTime now) {
  const Standby& row = set.latest();
  if (row.ended_at < row.begun_at && now - row.begun_at < kForeignJobGrace) return std::nullopt;
  if (is_leased(view, set)) return std::nullopt;
  const bool is_ready = is_up(view, row.node);
  for (const StandbyCopy& copy : set.copies()) {
    // While the data's node is away, any copy may be all that is left. A retired one then becomes a spare.
    const bool may_go = row.retired ? !row.driver || !is_ready : is_ready || copy.keep_before != 0;
    if (copy.obsolete && may_go && is_up(view, copy.node) && now - copy.failed_at >= kDropRetry)
      return make_job(view, set, JobKind::drop, copy.node, now);
  }
  if (!is_ready || now - row.ended_at < backoff(row)) return std::nullopt;
  if (row.retired)
    return row.driver ? std::optional(make_job(view, set, JobKind::release, {}, now))
                      : std::nullopt;
  if (!set.is_checked()) return make_job(view, set, JobKind::check, {}, now);
  if (is_disputed(row) && set.copy_on(row.failure.node))
    return is_up(view, row.failure.node)
               ? std::optional(make_job(view, set, JobKind::check, row.failure.node, now))
               : std::nullopt;
  if (const std::optional<NodeId> to = refuge_from_shutdown(view, set))
    return next_move(view, set, *to, now);
  if (row.move_to || view.node(row.node)->is_drained()) {
    const Result<NodeId> to = row.move_to ? row.move_to : choose_refuge(view, set);
    if (auto job = to ? next_move(view, set, *to, now) : std::nullopt) return job;
  }
  const Result<NodeId> target = choose_target(view, set, now);
  if (target && is_copy_due(set, *target, now))
    return make_job(view, set, JobKind::copy, *target, now);
  if (now - row.ended_at < kVerifyPeriod) return std::nullopt;
  return make_job(view, set, JobKind::check, target.value_or(NodeId()), now);
}

Result<Job> promotion(const store::View& view, const Set& set, WallTime now) {
  const Standby& row = set.latest();
  const std::optional<StandbyCopy> copy = set.standby();
  if (!may_be_promoted(view, set))
    return fail(ErrorKind::conflict, row.hostname + " is up, so use `skep standby switch " +
                                         row.set +
                                         "`; if it has just failed, try again in half a minute");
  const auto has_none = [](const auto& one) {
    return std::ranges::none_of(one->copies, &StandbyCopy::snapshot);
  };
  if (const auto bare = std::ranges::find_if(set.rows, has_none);
      bare != set.rows.end() && !std::ranges::all_of(set.rows, has_none))
    return fail(ErrorKind::conflict,
                "volume " + (*bare)->name +
                    " has no copy yet; to promote the others, remove its mount from the service");
  if (!copy)
    return fail(ErrorKind::conflict, row.set + " has no whole standby copy; restore a backup");
  SKEP_TRY(check_upgraded(view));
  SKEP_TRY(check_takeover(view, set, copy->node));
  return make_job(view, set, JobKind::promote, copy->node, now);
}

}  // namespace skep::standby
