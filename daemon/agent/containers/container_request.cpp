// Field-by-field conversions.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/containers/container_request.hpp"

#include <algorithm>
#include <iterator>
#include <utility>
#include <vector>

#include "core/model/image_reference.hpp"
#include "core/model/mounts.hpp"
#include "core/model/size.hpp"
#include "core/model/time_text.hpp"
#include "daemon/agent/containers/container_files.hpp"
#include "daemon/agent/identity_text.hpp"

namespace skep::agent {
namespace {

constexpr size_t kShortId = 12;
constexpr std::chrono::nanoseconds kGraceDefault = std::chrono::seconds(10);

model::Labels task_labels(const AssignedTask& assigned) {
  model::Labels labels = assigned.spec->container.labels;
  labels["com.docker.swarm.node.id"] = assigned.task.node.str();
  labels["com.docker.swarm.service.id"] = assigned.task.service.str();
  labels["com.docker.swarm.service.name"] = assigned.task.service_name;
  labels["com.docker.swarm.task"] = "";
  labels["com.docker.swarm.task.id"] = assigned.task.id.str();
  labels["com.docker.swarm.task.name"] = model::task_name(assigned.task);
  return labels;
}

drivers::ContainerMount bind_mount(const std::string& source, const char* target) {
  drivers::ContainerMount mount;
  mount.source = source;
  mount.target = target;
  return mount;
}

int64_t log_option(const model::TaskSpec& spec, const char* name, int64_t otherwise) {
  if (!spec.log_driver) return otherwise;
  const auto at = spec.log_driver->options.find(name);
  if (at == spec.log_driver->options.end()) return otherwise;
  return model::parse_size(at->second).value_or(otherwise);
}

}  // namespace

std::string container_hostname(const AssignedTask& assigned) {
  const std::string& wanted = assigned.spec->container.hostname;
  if (!wanted.empty()) return wanted;
  return container_id_of(assigned.task.id).substr(0, kShortId);
}

std::string container_files_folder(const AgentOptions& options, const std::string& id) {
  return options.data_dir + "/containers/" + id;
}

std::string container_log_folder(const AgentOptions& options, const std::string& id) {
  return options.data_dir + "/logs/" + id;
}

drivers::ContainerRequest container_request(const AssignedTask& assigned,
                                            const AgentOptions& options,
                                            const std::string& netns_path) {
  const model::ContainerSpec& spec = assigned.spec->container;
  drivers::ContainerRequest request;
  request.id = container_id_of(assigned.task.id);
  request.spec = spec;
  request.spec.image = model::full_image_name(spec.image);
  request.spec.hostname = container_hostname(assigned);
  request.spec.labels = task_labels(assigned);
  request.limits = assigned.spec->limits.value_or(model::Resources());
  request.netns = netns_path;
  request.cgroup_parent = options.cgroup_parent;
  const ContainerFiles files{container_files_folder(options, request.id)};
  request.mounts = {bind_mount(files.hosts(), "/etc/hosts"),
                    bind_mount(files.hostname(), "/etc/hostname"),
                    bind_mount(files.resolv(), "/etc/resolv.conf")};
  for (drivers::ContainerMount& file : request.mounts) file.read_only = spec.read_only;
  request.log_dir = container_log_folder(options, request.id);
  request.log_max_bytes = log_option(*assigned.spec, "max-size", options.log_max_bytes);
  request.log_max_files = log_option(*assigned.spec, "max-file", options.log_max_files);
  return request;
}

drivers::ContainerMount runtime_mount(const model::Mount& mount) {
  drivers::ContainerMount made;
  made.target = model::clean_path(mount.target);
  made.read_only = mount.read_only;
  if (mount.type == model::MountType::bind) made.source = mount.source;
  if (mount.type != model::MountType::tmpfs) return made;
  made.type = drivers::ContainerMount::Type::tmpfs;
  if (mount.tmpfs) {
    made.size_bytes = mount.tmpfs->size_bytes;
    made.mode = mount.tmpfs->mode;
  }
  return made;
}

void put_mounts(std::vector<drivers::ContainerMount> mounts, drivers::ContainerRequest* request) {
  std::vector<drivers::ContainerMount>& all = request->mounts;
  all.insert(all.end(), std::make_move_iterator(mounts.begin()),
             std::make_move_iterator(mounts.end()));
  std::stable_sort(all.begin(), all.end(),
                   [](const auto& a, const auto& b) { return a.target < b.target; });
}

Container container_record(const AssignedTask& assigned, const ImageConfig& image,
                           const AgentOptions& options) {
  Container container;
  container.id = container_id_of(assigned.task.id);
  container.name = model::task_name(assigned.task);
  container.image = assigned.spec->container.image;
  container.labels = task_labels(assigned);
  container.labels.insert(image.labels.begin(), image.labels.end());  // the others win
  container.exposed_ports = image.exposed_ports;
  container.image_volumes = image.volumes;
  container.spec = assigned.spec->container;
  container.limits = assigned.spec->limits;
  container.stop_signal = assigned.spec->container.stop_signal;
  if (container.stop_signal.empty()) container.stop_signal = image.stop_signal;
  container.log_path = container_log_folder(options, container.id) + "/json.log";
  return container;
}

void apply_state(const drivers::ContainerState& state, Container* container) {
  using Seen = drivers::ContainerState::State;
  switch (state.state) {
    case Seen::created:
      container->state = ContainerState::created;
      break;
    case Seen::running:
      container->state = ContainerState::running;
      break;
    case Seen::paused:
      container->state = ContainerState::paused;
      break;
    case Seen::stopped:
      container->state = ContainerState::exited;
      break;
  }
  container->image_id = state.image_id;
  container->pid = state.state == Seen::stopped ? 0 : state.pid;
  container->exit_code = state.exit_code.value_or(0);
  container->oom_killed = state.oom_killed;
  container->argv = state.argv;
  container->env = state.env;
  container->working_dir = state.working_dir;
  container->user = state.user;
  container->created_at = model::time_or_unset(state.created_at);
  container->started_at = model::time_or_unset(state.started_at);
  container->finished_at = model::time_or_unset(state.finished_at);
}

int64_t stop_grace_ms(const model::ContainerSpec& spec) {
  const std::chrono::nanoseconds grace = spec.stop_grace_period.value_or(kGraceDefault);
  return std::chrono::duration_cast<std::chrono::milliseconds>(grace).count();
}

}  // namespace skep::agent
