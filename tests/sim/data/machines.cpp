// Plays the agents with as little logic as they have themselves (daemon/agent/lifecycle/mounts_step.cpp).
// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/data/machines.hpp"

#include <algorithm>

#include "core/data/changes.hpp"
#include "core/model/stack.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/rules/mounts.hpp"
#include "core/rules/project_folders.hpp"
#include "core/store/volumes.hpp"

namespace skep::sim {
namespace {

using model::TaskState;

constexpr const char* kGuardedLabel = "skep.stack.guarded";

bool lists(const std::vector<std::string>& names, const std::string& name) {
  return std::ranges::count(names, name) > 0;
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

Place place_of(model::NodeId node, const std::string& name,
               const std::optional<model::VolumeDriverConfig>& driver) {
  const bool is_share =
      driver && (driver->name == "cloud" || model::label_value(driver->options, "type") == "nfs");
  return {is_share ? model::NodeId() : node, name};
}

void make_managers(test::World& world) {
  for (size_t index = 0; index < world.nodes(); ++index) {
    world.edit(world.node(index), [&](model::Node& node) {
      node.manager.emplace().raft_id = index + 1;
      node.role = node.spec.role = model::NodeRole::manager;
      node.description.data_path = {0x0a4d0001 + static_cast<uint32_t>(index)};
      node.status.address = node.description.data_path.str();
    });
  }
}

Machines::Machines(size_t nodes) {
  replace_cluster(nodes, "node");
}

Status Machines::note(const model::VolumeNews& news) {
  return write(data::note, news, world_->ids(), world_->now());
}

// --- tasks

bool Machines::is_foreign(const model::Task& task, const model::Mount& mount, const Place& place) {
  const std::string stack = model::stack_name(labels_for(task, mount, place));
  if (!disks.contains(place) || stack.empty()) return false;
  const model::Labels& labels = extras[place].labels;
  const bool is_guarded = lists(view().spec_of(task)->task.guarded_volumes, place.name);
  if (model::stack_name(labels) == stack ||
      ((is_guarded || mount.source.empty()) && lists(task.expected_volumes, place.name)))
    return false;
  return is_guarded || labels.contains(kGuardedLabel);
}

model::Labels Machines::labels_for(const model::Task& task, const model::Mount& mount,
                                   const Place& place) const {
  const store::Row<model::ServiceSpec> spec = view().spec_of(task);
  model::Labels labels = mount.volume ? mount.volume->labels : model::Labels();
  if (mount.source.empty()) labels[model::kStackLabel] = model::stack_name(spec->labels);
  if (mount.source.empty() || lists(spec->task.guarded_volumes, place.name))
    labels[kGuardedLabel] = "";
  return labels;
}

// Creates the volume if it is missing. Binds and shares have no mark.
Status Machines::admit(const model::Task& task, const model::Mount& mount, const Place& place) {
  const bool has_mark = place.node && mount.is_volume();
  const auto use = std::ranges::find(task.data, place.name, &model::DataUse::name);
  const data::Mounter mounter{true, use == task.data.end() ? nullptr : &*use,
                              lists(task.expected_volumes, place.name)};
  if (has_mark && task.awaits_expected_volumes && mounter.is_expected &&
      (!disks.contains(place) || extras[place].is_new))
    return fail(ErrorKind::unavailable, "its node lacks it since it joined again");
  if (is_foreign(task, mount, place)) return fail(ErrorKind::conflict, "it is taken");
  if (is_copy(place)) return fail(ErrorKind::conflict, "it is a standby copy");
  const data::Mark* found = has_mark && disks.contains(place) ? &extras[place].data : nullptr;
  SKEP_TRY_ASSIGN(const data::Admission admission,
                  data::admit(place.name, "its node", found, mounter));
  if (admission.discards) erase(place);
  if (disks.try_emplace(place).second) {
    extras[place] = {
        .can_send = !task.volume_driver.empty() && !(mount.volume && mount.volume->driver),
        .labels = labels_for(task, mount, place),
        .is_new = true};
    removed_.erase(place);
    on_create(place);
  }
  if (has_mark) extras[place].data = admission.mark;
  extras[place].mark.role = model::VolumeMark::Role::live;
  return {};
}

// As await_predecessor() in daemon/agent/tasks/task_controller.cpp.
bool Machines::has_predecessor(const Container& container) const {
  const model::Task& task = container.task;
  return std::ranges::any_of(containers, [&](const auto& one) {
    const model::Task& other = one.second.task;
    const store::Row<model::Task> row = view().task(other.id);
    const auto is_same = [](const auto& a, const auto& b) { return a.second == b.second; };
    return other.node == task.node && other.service_name == task.service_name &&
           (other.service != task.service ||
            (other.slot == task.slot && !(row && row->wanted()))) &&
           std::ranges::find_first_of(container.mounts, one.second.mounts, is_same) !=
               container.mounts.end();
  });
}

// A task whose node refuses a mount waits, and is tried again.
void Machines::start(const model::Task& task) {
  Container container{task, view().spec_of(task)};
  model::TaskStatus status{.state = TaskState::running, .timestamp = world_->now()};
  status.container.emplace();
  for (const model::Mount& mount : container.spec->task.container.mounts) {
    std::string name =
        model::mount_text(mount.source, task, *container.spec, view().node(task.node).get());
    if (name.empty() && !model::keeps_anonymous_volumes(container.spec->labels)) continue;
    if (name.empty()) {
      name = model::anonymous_volume_name(model::anonymous_volume_prefix(task), mount.target);
      status.anonymous_volumes.push_back(name);
    }
    const Place place =
        place_of(task.node, name, mount.volume ? mount.volume->driver : std::nullopt);
    if (task.awaits_expected_volumes && lists(task.expected_volumes, name) &&
        model::names_a_bind(name) && !disks.contains(place))
      return;
    container.mounts.emplace_back(mount, place);
  }
  for (const auto& [mount, place] : container.mounts) {
    if (!admit(task, mount, place)) return;
  }
  if (has_predecessor(container)) return;
  containers[task.id] = container;
  for (const auto& [mount, place] : container.mounts) on_mount(task, mount, place);
  add_tokens(container);
  world_->report_status(task, status);
}

void Machines::add_tokens(const Container& container) {
  for (const auto& [mount, place] : container.mounts) {
    if (!disks.contains(place) ||
        (model::is_observed(mount) && disks[place].empty() && !writes_by_chance()))
      continue;
    disks[place].insert(++tokens_);
    on_write(container.task, mount, place);
  }
}

void Machines::write_data(model::TaskId container) {
  add_tokens(containers.at(container));
}

void Machines::obey(model::TaskId id) {
  const store::Row<model::Task> task = view().task(id);
  if (!task || task->ended() || store::is_silent(view(), task->node)) return;
  const TaskState next = std::min(task->desired, TaskState::shutdown);
  const bool runs = task->status.state == TaskState::running;
  if (!runs && next == TaskState::running) return start(*task);
  model::TaskStatus status = task->status;
  status.state = std::max(status.state, next);
  if (const auto container = containers.find(id); container != containers.end()) {
    if (next > TaskState::running && writes_by_chance()) add_tokens(container->second);
    status.unwritten_folders.clear();
    for (const auto& [mount, place] : container->second.mounts) {
      if (model::is_observed(mount) && disks.contains(place) && disks[place].empty())
        status.unwritten_folders.push_back(place.name);
    }
  } else if (runs) {  // its node has lost power, and looks at its folders once more
    if (next == TaskState::running) status.state = TaskState::failed;
    std::erase_if(status.unwritten_folders, [&](const std::string& name) {
      return disks.contains({task->node, name}) && !disks[{task->node, name}].empty();
    });
  }
  if (status != task->status) world_->report_status(*task, status);
  reap();
}

void Machines::reap() {
  std::erase_if(containers, [&](const auto& one) {
    const store::Row<model::Task> task = view().task(one.first);
    const store::Row<model::Node> node = view().node(one.second.task.node);
    return !node || node->has_left() || (!node->is_down() && (!task || task->ended()));
  });
}

void Machines::obey() {
  reap();
  for (uint64_t entries = 0; std::exchange(entries, world_->entries()) != world_->entries();) {
    std::vector<model::TaskId> all;
    view().each_task([&](const auto& task) {
      if (!task->ended()) all.push_back(task->id);
    });
    for (const model::TaskId id : all) obey(id);
  }
}

void Machines::settle() {
  for (const int seconds : {0, 6, 40, 6}) {
    world_->pass(std::chrono::seconds(seconds));
    obey();
  }
}

// --- nodes

model::NodeDescription Machines::description_of(model::NodeId id) const {
  model::NodeDescription description = view().node(id)->description;
  description.hostname = hostnames_.at(id);
  if (description.shared_drivers.empty()) {
    description.plugins.insert(description.plugins.end(),
                               {{"Volume", "plugin"}, {"Volume", "cloud"}});
    description.shared_drivers = {"cloud"};
  }
  description.low_on_disk = full_disks_.contains(id);
  description.removed_volumes.clear();
  for (const auto& [place, data] : removed_) {
    if (place.node == id && !disks.contains(place))
      description.removed_volumes.push_back({place.name, data});
  }
  return description;
}

void Machines::describe(model::NodeId id) {
  if (!store::is_silent(view(), id))
    must(world_->ask(requests::node_describes, id, description_of(id)));
}

void Machines::join(const std::string& hostname) {
  world_->join();
  const store::Row<model::Node> joined = node(world_->nodes() - 1);
  hostnames_[joined->id] = hostname.empty() ? "node" + std::to_string(world_->nodes()) : hostname;
  describe(joined->id);
}

void Machines::regain(size_t index) {
  const model::NodeId id = world_->node(index);
  must(world_->ask(requests::node_ready, id, description_of(id), "10.77.0.1", model::NodeTrust()));
  reap();
}

void Machines::power_off(size_t index) {
  std::erase_if(containers,
                [&](const auto& one) { return one.second.task.node == world_->node(index); });
  world_->lose(index);
}

void Machines::rejoin(size_t index, const std::string& hostname) {
  reap();
  join(hostname);
  for (const auto& [place, tokens] : std::map(disks)) {
    if (place.node != world_->node(index)) continue;
    const Place kept{world_->node(world_->nodes() - 1), place.name};
    disks[kept] = tokens;
    (extras[kept] = extras[place]).is_new = false;
    disks.erase(place);
  }
}

void Machines::rename(size_t index, const std::string& hostname) {
  std::ignore = world_->set_labels(index, {{"skep.hostname", hostname}});  // it may be taken
}

void Machines::toggle_full_disk(size_t index) {
  if (full_disks_.erase(world_->node(index)) == 0) full_disks_.insert(world_->node(index));
  describe(world_->node(index));
}

Status Machines::check_room(model::NodeId node) const {
  return full_disks_.contains(node) ? fail(ErrorKind::exhausted, "its disk is full") : Status();
}

void Machines::replace_cluster(size_t nodes, const std::string& prefix) {
  const model::WallTime before = world_ ? world_->now() : model::WallTime();
  world_ = std::make_unique<test::World>(nodes, std::nullopt, clusters_++);
  if (before) world_->pass(before - world_->now() + std::chrono::hours(1));
  world_->edit(world_->node(0), [](model::Node& node) { node.manager.emplace(); });
  std::erase_if(disks, [](const auto& one) { return static_cast<bool>(one.first.node); });
  containers.clear();
  for (size_t index = 0; index < nodes; ++index) {
    hostnames_[world_->node(index)] = prefix + std::to_string(index + 1);
    describe(world_->node(index));
  }
}

// --- volumes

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

bool Machines::is_spare(const Place& place) const {
  return disks.contains(place) && extras.contains(place) &&
         extras.at(place).data.state == data::Mark::State::spare;
}

void Machines::erase(const Place& place) {
  on_overwrite(place);
  disks.erase(place);
}

Status Machines::create(const Place& place) {
  if (disks.try_emplace(place).second) extras[place] = {};
  Extras& own = extras[place];
  own.is_new = false;
  if (own.data.state == data::Mark::State::live) own.data = data::accepted(own.data);
  return note({model::VolumeNews::Kind::made, {.name = place.name, .node = place.node}});
}

Status Machines::remove(const Place& place, bool keeps_files) {
  SKEP_TRY(note({model::VolumeNews::Kind::removed, {.name = place.name, .node = place.node}}));
  if (!keeps_files) disks.erase(place);
  return {};
}

void Machines::remove_on_node(const Place& place) {
  removed_[place] = extras[place].data.id;
  disks.erase(place);
  describe(place.node);
}

}  // namespace skep::sim
