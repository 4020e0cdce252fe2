// The order of the steps is that of features/backup/job/{save,restore}.cpp and daemon/plans.cpp.
// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/data/backups.hpp"

#include <algorithm>

#include "core/data/adopt.hpp"
#include "core/data/changes.hpp"
#include "core/data/operations.hpp"
#include "core/requests/stack_requests.hpp"
#include "core/rules/mounts.hpp"
#include "core/store/volumes.hpp"
#include "features/backup/rules/state.hpp"

namespace skep::sim {

// Waits until the tasks that it stops have ended.
Status Backups::hold(const model::Operation& wanted) {
  const auto is_it = [&](const model::Operation& one) {
    return one.node == wanted.node && one.volumes == wanted.volumes;
  };
  if (std::ranges::any_of(holds_, is_it)) return {};
  test::World& world = machines_.world();
  SKEP_TRY_ASSIGN(const model::OperationId id,
                  machines_.write(data::take_hold, wanted, world.ids(), world.now()));
  holds_.push_back(*machines_.view().get(id));
  if (!data::wait_reason(machines_.view(), holds_.back()).empty()) machines_.obey();
  const std::string reason = data::wait_reason(machines_.view(), holds_.back());
  return reason.empty() ? Status() : fail(ErrorKind::deadline, reason);
}

Status Backups::pause() {
  test::World& world = machines_.world();
  bool goes_on = meanwhile();
  for (const model::Operation& one : holds_)
    goes_on = goes_on && machines_.write(data::take_hold, one, world.ids(), world.now());
  if (goes_on) return {};
  holds_.clear();
  return fail(ErrorKind::cancelled, "it was interrupted");
}

void Backups::end_holds() {
  for (const model::Operation& one : std::exchange(holds_, {}))
    must(machines_.write(data::end_hold, one.id));
}

// --- backups

backup::Outcome Backups::read(const backup::Step& step, const Fails& fails) {
  using Kind = backup::Outcome::Kind;
  if (!step.obstacle.empty()) return {.why = step.obstacle};
  if (!step.reader) return {Kind::absent};
  const Place place = place_of(step.reader, step.item.name, step.item.driver);
  if (store::is_silent(machines_.view(), step.reader) || fails(step.item.name) ||
      machines_.is_copy(place))
    return {.why = "it broke"};
  if (!machines_.disks.contains(place) && !step.is_mounted_anew) return {Kind::absent};
  if (step.item.method == backup::Method::stop) {
    const Status stopped = hold({.volumes = {step.item.name},
                                 .node = step.reader,
                                 .purpose = "a backup",
                                 .stops_users = true});
    if (!stopped) return {.why = stopped.error().message};
  }
  const std::string snapshot = std::to_string(snapshots_.size());
  snapshots_[snapshot] = machines_.disks.contains(place) ? machines_.disks[place] : Tokens();
  const model::WallTime now = machines_.world().now();
  backup::Copy copy{.snapshot = snapshot,
                    .file = "/tar",
                    .time = now,
                    .dumped_at = step.commands.empty() ? model::WallTime() : now};
  backup::note_settings({}, machines_.extras[place].labels, copy);
  return {Kind::saved, copy};
}

const StoredBackup& Backups::back_up(const Fails& fails) {
  const backup::SavePlan plan = backup::plan_backup(machines_.view());
  std::shared_ptr<const store::View> state = machines_.world().store().snapshot();
  backup::Outcomes outcomes;
  for (const backup::Moment& moment : plan.moments) {
    for (const backup::Step& step : moment.steps) {
      const Status has_holds = pause();
      outcomes[step.item.key()] =
          has_holds ? read(step, fails) : backup::Outcome{.why = has_holds.error().message};
    }
    end_holds();
  }
  const bool has_previous = !stored.empty() &&
                            stored.back().state->cluster()->id == state->cluster()->id &&
                            backup::needs_previous(plan, outcomes);
  backup::Manifest manifest = backup::make_manifest(
      plan, outcomes, has_previous ? stored.back().manifest : backup::Manifest());
  must(backup::validate(manifest));
  for (const backup::Moment& moment : plan.moments) {
    for (const backup::Step& step : moment.steps) {
      const model::Data place{.id = step.item.data, .name = step.item.name, .node = step.item.node};
      if (outcomes.at(step.item.key()).kind == backup::Outcome::Kind::absent && place.node &&
          backup::is_missed(step, manifest))
        must(machines_.note({model::VolumeNews::Kind::gone, place}));
    }
  }
  model::Backups ended = machines_.view().cluster()->backups;
  ended.copies = backup::copies_in(manifest);
  test::World& world = machines_.world();
  must(machines_.write(model::apply_feature_request, backup::request_for(ended), world.ids(),
                       world.now()));
  return stored.emplace_back(StoredBackup{std::move(manifest), std::move(state)});
}

// --- restores

Status Backups::stop_users(const backup::Target& target) {
  std::vector<model::NodeId> nodes = target.other_nodes;
  nodes.push_back(target.node);
  for (const model::NodeId node : nodes) {
    SKEP_TRY(hold({.volumes = {target.name},
                   .node = node,
                   .purpose = "a restore",
                   .stops_users = true,
                   .writes = true}));
  }
  return {};
}

Status Backups::fill(const backup::Target& target, const backup::Entry& entry) {
  const Place place = place_of(target.node, target.name, target.driver);
  const bool exists = machines_.disks.contains(place);
  if (store::is_silent(machines_.view(), target.node) || machines_.is_copy(place) ||
      (place.node && machines_.is_mounted(place)))
    return fail(ErrorKind::conflict, "it broke");
  SKEP_TRY(machines_.check_room(target.node));
  Machines::Extras& extras = machines_.extras[place];
  if (exists) SKEP_TRY(data::check_not_held(target.name, target.hostname, extras.data));
  // backups.md#when-a-node-is-lost-for-good: the replicas that wait on a namesake take what is restored there.
  for (const data::DataRow& lost : data::inherited_by(machines_.view(), target.node, target.name)) {
    if (!data::claims_on(machines_.view(), lost->id).empty()) on_give_up({lost->node, lost->name});
  }
  on_fill(place, target.entry);
  if (!exists)
    extras = {.can_send = target.driver.name == model::kSnapshotVolumeDriver,
              .labels = target.labels};
  extras.is_new = false;
  extras.data = data::accepted(extras.data);
  extras.mark.role = model::VolumeMark::Role::live;
  machines_.disks[place] = tokens_of(entry);
  model::VolumeNews filled{model::VolumeNews::Kind::restored,
                           {.name = target.name, .node = target.node, .labels = target.labels}};
  if (target.driver != model::VolumeDriverConfig()) filled.record.driver = target.driver;
  must(machines_.note(filled));
  return {};
}

Status Backups::make_writes(backup::RestorePlan& plan) {
  test::World& world = machines_.world();
  for (const auto& [id, node] : plan.nodes)
    must(machines_.write(requests::update_node, id, node.meta.version, node.spec));
  for (const auto& one : plan.users) must(machines_.write(requests::add_user, one));
  for (const auto& one : plan.features)
    must(machines_.write(model::apply_feature_request, one, world.ids(), world.now()));
  for (const model::VolumeNews& one : plan.records) {
    if (one.kind == model::VolumeNews::Kind::removed)
      on_give_up({one.record.node, one.record.name});
    must(machines_.note(one));
  }
  for (const auto& one : plan.claims)
    must(machines_.write(data::claim_at, one, world.ids(), world.now()));
  // The tasks of one stack may take a volume's name that the next one declares too.
  std::erase_if(plan.stacks, [&](const model::StackChange& one) {
    const auto made = machines_.write(requests::change_stack, one, world.ids(), world.now());
    if (!made) plan.leave_out("stack " + one.stack + ": " + made.error().message);
    return !made;
  });
  for (const auto& one : plan.evictions) {
    SKEP_TRY_ASSIGN(const model::OperationId id,
                    machines_.write(data::take_hold, one, world.ids(), world.now()));
    must(machines_.write(data::end_hold, id));
  }
  on_written(plan);
  return pause();
}

Result<backup::RestorePlan> Backups::restore(const StoredBackup& from, backup::RestoreWish wish,
                                             const Fails& fails) {
  test::World& world = machines_.world();
  const auto plan_now = [&] {
    return backup::plan_restore({*from.state, from.manifest, machines_.view(), wish, world.now()},
                                world.ids());
  };
  SKEP_TRY_ASSIGN(backup::RestorePlan plan, plan_now());
  const std::vector<backup::Target> targets = plan.targets;
  model::Operation unfinished{.purpose = "--backup", .lasting = true};
  for (const backup::Target& target : targets) {
    SKEP_TRY(pause());
    if (!stop_users(target)) wish.failed.push_back(target.entry);
    unfinished.volumes.push_back(target.name);
  }
  if (const Result<backup::RestorePlan> second = plan_now();
      !second || !backup::fill_the_same({}, targets, second->targets)) {
    end_holds();
    return fail(ErrorKind::conflict, "a volume has moved meanwhile");
  }
  if (targets.size() > 1)
    unfinished.id = machines_.write(data::take_hold, unfinished, world.ids(), world.now()).value();
  for (const backup::Target& target : targets) {
    SKEP_TRY(pause());
    if (std::ranges::count(wish.failed, target.entry) == 0 &&
        (fails(target.name) || !fill(target, from.manifest.entries[target.entry])))
      wish.failed.push_back(target.entry);
  }
  SKEP_TRY(pause());
  const Status written = plan_now().and_then([&](backup::RestorePlan last) -> Status {
    if (!backup::fill_the_same(wish.failed, targets, last.targets))
      return fail(ErrorKind::conflict, "the nodes have changed meanwhile");
    for (const uint64_t entry : wish.failed)
      last.leave_out(from.manifest.entries[entry].item.title() + ": it broke");
    return make_writes(plan = std::move(last));
  });
  // A person may have ended it with --abandon.
  if (written && machines_.view().get(unfinished.id))
    must(machines_.write(data::end_hold, unfinished.id));
  end_holds();
  SKEP_TRY(written);
  return plan;
}

}  // namespace skep::sim
