// A node that is down gets no new request, but one that was delayed may still reach it.
// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/data/standbys.hpp"

#include <fmt/core.h>

#include "core/data/operations.hpp"
#include "features/standby/rules/requests.hpp"

namespace skep::sim {
namespace {

using model::StandbyFailure;
using standby::Action;
using JobKind = model::StandbyChange::Job;

constexpr const char* kJobNames[] = {"check", "copy", "switch", "promote", "drop", "release"};

StandbyFailure failure_at(model::NodeId node, const std::string& text) {
  return {StandbyFailure::Kind::other, node, text};
}

}  // namespace

Status Standbys::write(const model::StandbyChange& change) {
  test::World& world = machines_.world();
  return machines_.write(model::apply_feature_request, standby::request_for(change), world.ids(),
                         world.now());
}

Status Standbys::wish(const standby::Set& set, model::NodeId to) {
  return write(standby::wish_for(set, to));
}

Status Standbys::begin(const standby::Set& set, standby::Job job) {
  SKEP_TRY(write(job.begin));
  const bool is_foreign = job.begin.job == JobKind::promote && !job.begin.is_automatic;
  running_.push_back({std::move(job), set.latest().set, 0, is_foreign});
  return {};
}

Status Standbys::promote(const standby::Set& set) {
  SKEP_TRY_ASSIGN(const standby::Job job,
                  standby::promotion(machines_.view(), set, machines_.world().now()));
  return begin(set, job);
}

bool Standbys::step() {
  for (const standby::Set& set : standby::sets_in(machines_.view())) {
    const auto is_its = [&](const Run& run) {
      return !run.is_stale &&
             std::ranges::count(set.rows, run.job.begin.rows.front().id, &model::Standby::id) > 0;
    };
    if (std::ranges::any_of(running_, is_its)) continue;
    auto job = standby::due_promotion(machines_.view(), set, machines_.world().now());
    if (!job) job = standby::next_job(machines_.view(), set, machines_.world().now());
    if (const Status begun = job ? begin(set, *job) : Status(); !begun)
      trace(set.latest().set + ": " + begun.error().message);
  }
  if (running_.empty()) return false;
  machines_.world().pass(std::chrono::milliseconds(100));
  running_.remove_if([this](Run& run) { return advance(run); });
  return true;
}

void Standbys::resume() {
  for (Run& run : stalled_) run.is_stale = true;
  running_.splice(running_.end(), stalled_);
  for (const auto& [action, other] : std::exchange(late_, {})) {
    const StandbyFailure failure =
        action.kind == Action::Kind::order ? obey(action, Fault::none) : transfer(action, other);
    trace("a late request: " + (failure ? failure.text : "done"));
  }
}

bool Standbys::advance(Run& run) {
  StandbyFailure failure;
  if (run.done == run.job.actions.size()) return end(run, failure), true;
  const Action& action = run.job.actions[run.done++];
  if (action.kind == Action::Kind::await_stop) {
    machines_.obey();
    const store::Row<model::Standby> row = machines_.view().get(run.job.begin.rows.front().id);
    const store::Row<model::Operation> lease = row ? machines_.view().get(row->lease) : nullptr;
    if (!lease || !data::wait_reason(machines_.view(), *lease).empty())
      failure = failure_at(action.node, "its tasks haven't stopped");
  } else {
    failure = attempt(action, run.job.begin.node);
  }
  if (failure) end(run, failure);
  return static_cast<bool>(failure);
}

void Standbys::end(const Run& run, StandbyFailure failure) {
  const model::StandbyChange& job = run.job.begin;
  const store::Row<model::Standby> row = machines_.view().get(job.rows.front().id);
  const standby::Set before = row ? standby::set_of(machines_.view(), row) : standby::Set();
  if (const Status ended = failure ? Status() : write(run.job.end({})); !ended)
    failure = failure_at({}, ended.error().message);
  const store::Row<model::Node> other = machines_.view().node(job.node);
  trace(fmt::format("{} {}{}: {}", kJobNames[static_cast<size_t>(job.job)], run.name,
                    other ? " on " + other->shown_name() : "", failure ? failure.text : "done"));
  if (failure) std::ignore = write(run.job.end(failure));  // another job may have begun
  if (!failure && on_hand_over && (job.job == JobKind::switch_over || job.job == JobKind::promote))
    on_hand_over(before, job);
}

StandbyFailure Standbys::attempt(const Action& action, model::NodeId other) {
  const bool is_order = action.kind == Action::Kind::order;
  for (const model::NodeId node : {action.node, is_order ? action.node : other}) {
    if (!standby::is_up(machines_.view(), node)) return failure_at(node, "it is down");
  }
  const Fault fault = machines_.next_fault();
  StandbyFailure failure;
  if (fault == Fault::late) late_.emplace_back(action, other);
  if (fault != Fault::lost && fault != Fault::late && (is_order || fault != Fault::crash))
    failure = is_order ? obey(action, fault) : transfer(action, other);
  return fault == Fault::none
             ? failure
             : failure_at(is_order ? action.node : other, "the connection was lost");
}

StandbyFailure Standbys::obey(const Action& action, Fault fault) {
  if (!machines_.view().node(action.node)) return failure_at(action.node, "it is gone");
  std::vector<standby::Found> found;
  for (const standby::Order::Volume& one : action.order.volumes) {
    const Place place{action.node, one.name};
    standby::Found& seen = found.emplace_back();
    if (!machines_.disks.contains(place)) continue;
    const Machines::Extras& extras = machines_.extras[place];
    seen = {true, extras.can_send, machines_.is_mounted(place), extras.mark};
    seen.is_upload =
        one.replaces_upload && extras.mark.standby.empty() && machines_.is_spare(place);
    for (const auto& snapshot : extras.snapshots) seen.snapshots.push_back(snapshot.first);
  }
  auto steps = standby::steps_for(action.order, found, machines_.world().now());
  if (!steps) return {steps.error().kind, action.node, steps.error().text};
  if (fault == Fault::crash)
    steps->erase(steps->begin() + static_cast<long>(steps_before_crash(steps->size())),
                 steps->end());
  for (const standby::Step& step : *steps) {
    if (machines_.disks.contains({action.node, step.clone}))
      return failure_at(action.node, "the spare's name is taken");
    if (step.kind == standby::Step::Kind::clone && refuses_clones)
      return failure_at(action.node, "its driver refuses the spare");
    if (step.kind == standby::Step::Kind::take && !machines_.check_room(action.node))
      return failure_at(action.node, "its disk is full");
    take_step(action, step);
  }
  return {};
}

void Standbys::take_step(const Action& action, const standby::Step& step) {
  using Kind = standby::Step::Kind;
  const model::NodeId node = action.node;
  const Place place{node, step.volume};
  Machines::Extras& extras = machines_.extras[place];
  const bool makes_copy =
      step.kind == Kind::mark && step.mark.role == model::VolumeMark::Role::copy;
  if (makes_copy || step.kind == Kind::revert || step.kind == Kind::discard)
    machines_.on_overwrite(place);
  if (makes_copy || step.kind == Kind::create)
    machines_.disks[place] = {};  // its own files no longer count
  switch (step.kind) {
    case Kind::create:
      extras = {.can_send = true,
                .labels = std::ranges::find(action.order.volumes, step.volume,
                                            &standby::Order::Volume::name)
                              ->labels,
                .mark = step.mark};
      break;
    case Kind::mark:
      extras.mark = step.mark;
      if (makes_copy) extras.data = {};
      break;
    case Kind::take:
      extras.snapshots.emplace(step.snapshot, machines_.disks.at(place));
      break;
    case Kind::remove_snapshot:
      extras.snapshots.erase(step.snapshot);
      break;
    case Kind::revert:
      machines_.disks[place] = extras.snapshots.at(step.snapshot);
      break;
    case Kind::clone:
      machines_.disks[{node, step.clone}] = extras.snapshots.at(step.snapshot);
      machines_.extras[{node, step.clone}] = {.can_send = true};
      trace("keeps a spare of " + step.volume);
      break;
    case Kind::discard:
      machines_.disks.erase(place);
      break;
  }
}

StandbyFailure Standbys::transfer(const Action& action, model::NodeId to) {
  const standby::Transfer& wanted = action.transfer;
  const std::string snapshot = standby::snapshot_name(wanted.standby, wanted.epoch),
                    base = standby::snapshot_name(wanted.standby, wanted.base);
  for (const auto& [node, end] :
       {std::pair(to, standby::End::receiver), {action.node, standby::End::sender}}) {
    const Place place{node, wanted.name};
    if (!machines_.disks.contains(place) ||
        !standby::may_transfer(wanted, machines_.extras[place].mark, end))
      return failure_at(node, "it has had a newer order");
    const auto& own = machines_.extras[place].snapshots;
    if ((wanted.base != 0 && !own.contains(base)) ||
        own.contains(snapshot) != (end == standby::End::sender))
      return failure_at(node, "its snapshots don't fit");
  }
  if (!machines_.check_room(to)) return failure_at(to, "its disk is full");
  auto& sent = machines_.extras[{action.node, wanted.name}].snapshots;
  auto& received = machines_.extras[{to, wanted.name}].snapshots;
  SKEP_ASSERT(wanted.base == 0 || sent.at(base) == received.at(base),
              "a snapshot's name stands for the same files on all nodes");
  received[snapshot] = sent.at(snapshot);
  return {};
}

}  // namespace skep::sim
