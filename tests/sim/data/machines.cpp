// Plays the agents and the job with as little logic as they have themselves.
// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/data/machines.hpp"

#include <algorithm>

#include "core/planner/volumes/leases.hpp"
#include "core/requests/stack_requests.hpp"
#include "core/requests/volume_requests.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/rules/mounts.hpp"
#include "core/rules/project_folders.hpp"
#include "core/store/volumes.hpp"

namespace skep::sim {
namespace {

using model::TaskState;

bool is_really_shared(const std::optional<model::VolumeDriverConfig>& driver) {
  return driver &&
         (driver->name == "cloud" || model::label_value(driver->options, "type") == "nfs");
}

void must(const Status& done) {
  SKEP_ASSERT(done.has_value(), done.error().message.c_str());
}

}  // namespace

model::Mount mount_of_kind(const std::string& kind, const std::string& name) {
  model::Mount mount{model::MountType::volume, name, "/" + kind};
  const auto set_driver = [&](model::VolumeDriverConfig driver) {
    mount.volume.emplace().driver = driver;
  };
  if (kind == "anonymous") mount.source = "";
  if (kind == "by-slot") mount.source += "-{{.Task.Slot}}";
  if (kind == "by-node") mount.source += "-{{.Node.Hostname}}";
  if (kind == "bind") mount = {model::MountType::bind, "/srv/" + name, "/bind"};
  if (kind == "device")
    set_driver({"local", {{"type", "none"}, {"o", "bind"}, {"device", "/" + name}}});
  if (kind == "nfs")
    set_driver({"local", {{"type", "nfs"}, {"o", "addr=10.0.0.9"}, {"device", ":/" + name}}});
  if (kind == "folder")
    mount.volume.emplace().labels = {{model::kStackFolderLabel, "./folder"},
                                     {model::kStackFilesLabel, "files:0"},
                                     {model::kStackObservedLabel, "true"}};
  if (kind == "plugin" || kind == "cloud") set_driver({kind});
  return mount;
}

Machines::Machines(size_t nodes) {
  replace_cluster(nodes, "node");
}

void Machines::replace_cluster(size_t nodes, const std::string& prefix) {
  const model::WallTime before = world_ ? world_->now() : model::WallTime();
  world_ = std::make_unique<test::World>(nodes, std::nullopt, clusters_++);
  if (before) world_->pass(before - world_->now() + std::chrono::hours(1));
  world_->edit(world_->node(0), [](model::Node& node) { node.manager.emplace(); });
  std::erase_if(disks, [](const auto& one) { return static_cast<bool>(one.first.node); });
  for (size_t index = 0; index < nodes; ++index) {
    if (prefix != "node") rename(index, prefix + std::to_string(index + 1));
    regain(index);
  }
}

void Machines::join() {
  world_->join();
  regain(world_->nodes() - 1);
}

void Machines::regain(size_t index) {
  world_->regain(index);
  model::NodeDescription description = node(index)->description;
  description.plugins.insert(description.plugins.end(),
                             {{"Volume", "plugin"}, {"Volume", "cloud"}});
  description.shared_drivers = {"cloud"};
  must(world_->ask(requests::node_describes, world_->node(index), description));
}

void Machines::rename(size_t index, const std::string& hostname) {
  std::ignore = world_->set_labels(index, {{"skep.hostname", hostname}});  // it may be taken
}

void Machines::start(const model::Task& task) {
  const store::Row<model::ServiceSpec> spec = view().spec_of(task);
  model::TaskStatus status{.state = TaskState::running, .timestamp = world_->now()};
  status.container.emplace();
  std::vector<std::pair<model::Mount, Place>> mounts;
  for (const model::Mount& mount : spec->task.container.mounts) {
    std::string name = model::mount_text(mount.source, task, *spec, view().node(task.node).get());
    if (name.empty()) {
      name = model::anonymous_volume_name(model::anonymous_volume_prefix(task), mount.target);
      status.anonymous_volumes.push_back(name);
    }
    const bool is_shared = mount.volume && is_really_shared(mount.volume->driver);
    mounts.emplace_back(mount, Place{is_shared ? model::NodeId() : task.node, name});
  }
  const auto is_missing = [&](const std::string& name) {
    return !disks.contains({task.node, name}) || extras[{task.node, name}].is_new;
  };
  if (task.awaits_expected_volumes && std::ranges::any_of(task.expected_volumes, is_missing))
    return;
  if (std::ranges::any_of(mounts, [&](const auto& one) { return is_copy(one.second); })) return;
  containers[task.id] = {task, mounts};
  for (const auto& [mount, place] : mounts) {
    if (disks.try_emplace(place).second) {
      extras[place] = {
          .can_send = !task.volume_driver.empty() && !(mount.volume && mount.volume->driver),
          .is_new = true};
      if (on_create) on_create(place);
    }
    extras[place].mark.role = model::VolumeMark::Role::live;
    if (on_mount) on_mount(task, mount, place);
    if (model::is_observed(mount) && disks[place].empty() && !writes_to_folder()) continue;
    add_token(place);
    if (on_write) on_write(task, mount, place);
  }
  world_->report_status(task, status);
}

void Machines::add_token(const Place& place) {
  disks[place].insert(written_at.size());
  written_at.push_back(world_->now());
}

void Machines::write_data(model::TaskId id) {
  const Container& container = containers.at(id);
  for (const auto& [mount, place] : container.mounts) {
    if (model::is_observed(mount) || !disks.contains(place)) continue;
    add_token(place);
    // Nothing is promised about what a container writes after its replica has been taken elsewhere.
    const store::Row<model::VolumeClaim> claim =
        view().get(model::claim_id(container.task, place.name));
    if (on_write && claim && claim->node == place.node &&
        view().get(model::record_id(place.node, place.name)))
      on_write(container.task, mount, place);
  }
}

bool Machines::is_mounted(const Place& place) const {
  return std::ranges::any_of(containers, [&](const auto& one) {
    return std::ranges::any_of(one.second.mounts,
                               [&](const auto& mount) { return mount.second == place; });
  });
}

bool Machines::is_copy(const Place& place) const {
  return disks.contains(place) && extras.contains(place) &&
         extras.at(place).mark.role == model::VolumeMark::Role::copy;
}

void Machines::write_to_folder(const model::Task& task) {
  const store::Row<model::ServiceSpec> spec = view().spec_of(task);
  for (const model::Mount& mount : spec->task.container.mounts) {
    if (!model::is_observed(mount)) continue;
    add_token({task.node, mount.source});
    if (on_write) on_write(task, mount, {task.node, mount.source});
  }
}

std::vector<std::string> Machines::unwritten_folders(const model::Task& task) {
  std::vector<std::string> names;
  const store::Row<model::ServiceSpec> spec = view().spec_of(task);
  for (const model::Mount& mount : spec->task.container.mounts) {
    const auto folder = disks.find({task.node, mount.source});
    if (model::is_observed(mount) && folder != disks.end() && folder->second.empty())
      names.push_back(mount.source);
  }
  return names;
}

void Machines::obey() {
  for (uint64_t entries = 0; std::exchange(entries, world_->entries()) != world_->entries();) {
    std::vector<model::TaskId> all;
    view().each_task([&](const auto& task) { all.push_back(task->id); });
    for (const model::TaskId id : all) {
      const store::Row<model::Task> task = view().task(id);
      if (!task || task->ended() || store::is_silent(view(), task->node)) continue;
      const TaskState next = std::min(task->desired, TaskState::shutdown);
      const bool runs = task->status.state == TaskState::running;
      if (!runs && next == TaskState::running) {
        start(*task);
        continue;
      }
      if (runs && next > TaskState::running && writes_to_folder()) write_to_folder(*task);
      model::TaskStatus status = task->status;
      status.state = std::max(status.state, next);
      if (runs) status.unwritten_folders = unwritten_folders(*task);
      if (status != task->status) world_->report_status(*task, status);
    }
    std::erase_if(containers, [&](const auto& one) {
      const store::Row<model::Task> task = view().task(one.first);
      const store::Row<model::Node> node = view().node(one.second.task.node);
      return !node || (!node->is_down() && (!task || task->ended()));
    });
  }
}

void Machines::settle() {
  for (const int seconds : {0, 6, 40, 6}) {
    world_->pass(std::chrono::seconds(seconds));
    obey();
  }
}

void Machines::with_users_stopped(const Place& place, model::NodeId moved_to,
                                  std::vector<std::string> names,
                                  const std::function<void()>& work) {
  const model::VolumeLease wanted{
      .volumes = std::move(names), .node = place.node, .stops_users = true};
  const auto lease = world_->ask(planner::lease_volumes, wanted, world_->ids(), world_->now());
  obey();
  work();
  must(world_->ask(planner::end_volume_lease, lease.value(), moved_to));
}

Result<std::vector<std::string>> Machines::move(const Place& from, model::NodeId to) {
  obey();  // a node refuses the move if a task has created the volume meanwhile
  SKEP_TRY_ASSIGN(const auto names, planner::volumes_to_move(view(), from.name, from.node, to));
  SKEP_TRY(planner::check_no_copies(view(), names, *view().node(to)));
  for (const std::string& name : names) {
    if (disks.contains({to, name})) return fail(ErrorKind::conflict, "it has data there");
  }
  with_users_stopped(from, to, names, [&] {
    for (const std::string& name : names) {
      if (auto data = disks.extract({from.node, name})) disks[{to, name}] = data.mapped();
      extras[{to, name}] = {.can_send = extras[{from.node, name}].can_send};
    }
  });
  return names;
}

Status Machines::remove(const Place& place, bool keeps_files) {
  const model::VolumeNews news{model::VolumeNews::Kind::removed,
                               {.name = place.name, .node = place.node}};
  SKEP_TRY(world_->ask(requests::note_volume, news));
  if (!keeps_files) disks.erase(place);
  return {};
}

backup::Outcome Machines::read(const backup::Step& step, const Fails& fails) {
  using Kind = backup::Outcome::Kind;
  if (!step.obstacle.empty()) return {.why = step.obstacle};
  if (!step.reader) return {Kind::absent};
  if (store::is_silent(view(), step.reader) || fails(step.item.name)) return {.why = "it broke"};
  const Place place{is_really_shared(step.item.driver) ? model::NodeId() : step.reader,
                    step.item.name};
  if (!disks.contains(place) && !step.is_mounted_anew) return {Kind::absent};
  const std::string snapshot = std::to_string(snapshots_.size());
  snapshots_[snapshot] = disks.contains(place) ? disks[place] : Tokens();
  return {Kind::saved,
          {.snapshot = snapshot,
           .file = "/tar",
           .time = world_->now(),
           .dumped_at = step.commands.empty() ? model::WallTime() : world_->now()}};
}

const StoredBackup& Machines::back_up(const Fails& fails) {
  const backup::SavePlan plan = backup::plan_backup(view());
  backup::Outcomes outcomes;
  for (const backup::Moment& moment : plan.moments) {
    for (const backup::Step& step : moment.steps) {
      const backup::Outcome& outcome = outcomes[step.item.key()] = read(step, fails);
      const model::VolumeNews gone{model::VolumeNews::Kind::gone,
                                   {.name = step.item.name, .node = step.item.node}};
      if (outcome.kind == backup::Outcome::Kind::absent && step.item.node)
        must(world_->ask(requests::note_volume, gone));
    }
  }
  const bool has_previous = !backups.empty() &&
                            backups.back().state->cluster()->id == view().cluster()->id &&
                            backup::needs_previous(plan, outcomes);
  backup::Manifest manifest = backup::make_manifest(
      plan, outcomes, has_previous ? backups.back().manifest : backup::Manifest());
  must(backup::validate(manifest));
  backups.push_back({std::move(manifest), world_->store().snapshot()});
  return backups.back();
}

Place Machines::place_of(const backup::Target& target) {
  return {is_really_shared(target.driver) ? model::NodeId() : target.node, target.name};
}

Result<backup::RestorePlan> Machines::restore(const StoredBackup& from, backup::RestoreWish wish,
                                              const Fails& fails) {
  test::World& world = *world_;
  const backup::Restore inputs{*from.state, from.manifest, view(), wish, world.now()};
  SKEP_TRY_ASSIGN(backup::RestorePlan plan, backup::plan_restore(inputs, world.ids()));
  std::set<std::pair<model::NodeId, std::string>> users;
  for (const backup::Target& target : plan.targets) {
    users.emplace(target.node, target.name);
    for (const model::NodeId node : target.other_nodes) users.emplace(node, target.name);
  }
  if (view().first<model::VolumeLease>([](const auto&) { return true; }))
    return fail(ErrorKind::conflict, "a switch has a lease, which may be of the same volume");
  std::vector<model::VolumeLeaseId> leases;
  for (const auto& [node, name] : users) {
    const model::VolumeLease wanted{.volumes = {name}, .node = node, .stops_users = true};
    leases.push_back(world.ask(planner::lease_volumes, wanted, world.ids(), world.now()).value());
  }
  const std::vector<backup::Target> targets = plan.targets;
  for (const backup::Target& target : targets) {
    const backup::Entry& entry = from.manifest.entries[target.entry];
    if (fails(target.name) || is_copy(place_of(target))) {
      wish.failed.push_back(target.entry);
      continue;
    }
    if (!disks.contains(place_of(target)))
      extras[place_of(target)] = {.can_send = target.driver.name == model::kSnapshotVolumeDriver};
    extras[place_of(target)].is_new = false;
    extras[place_of(target)].mark.role = model::VolumeMark::Role::live;
    disks[place_of(target)] = tokens_of(entry);
    model::VolumeNews filled{model::VolumeNews::Kind::filled,
                             {.name = target.name, .node = target.node, .labels = target.labels}};
    if (target.driver != model::VolumeDriverConfig()) filled.record.driver = target.driver;
    must(world.ask(requests::note_volume, filled));
  }
  SKEP_TRY_ASSIGN(plan, backup::plan_restore(inputs, world.ids()));
  const auto is_same = [](const backup::Target& a, const backup::Target& b) {
    return a.entry == b.entry && a.name == b.name && a.node == b.node;
  };
  SKEP_ASSERT(std::ranges::equal(targets, plan.targets, is_same), "filling changes no target");
  for (const auto& [id, node] : plan.nodes)
    must(world.ask(requests::update_node, id, node.meta.version, node.spec));
  for (const auto& one : plan.features)
    must(world.ask(model::apply_feature_request, one, world.ids(), world.now()));
  for (const auto& one : plan.records) must(world.ask(requests::note_volume, one));
  for (const auto& one : plan.claims) must(world.ask(requests::claim_volume, one));
  for (const auto& one : plan.stacks) must(world.ask(requests::change_stack, one, world.ids()));
  for (const auto& one : plan.evictions) {
    const auto id = world.ask(planner::lease_volumes, one, world.ids(), world.now());
    must(world.ask(planner::end_volume_lease, id.value(), model::NodeId()));
  }
  for (const auto id : leases) must(world.ask(planner::end_volume_lease, id, model::NodeId()));
  for (const uint64_t entry : wish.failed)
    plan.leave_out(from.manifest.entries[entry].item.title() + ": it broke");
  return plan;
}

}  // namespace skep::sim
