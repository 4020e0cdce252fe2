// Converts a ContainerConfig into a create request for the runtime driver, and into the Container
// record that the API shows.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/containers/container_request.hpp"

#include <algorithm>
#include <iterator>
#include <utility>
#include <vector>

#include "core/base/time_text.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/rules/mounts.hpp"
#include "core/rules/project_folders.hpp"
#include "daemon/agent/containers/container_files.hpp"

namespace skep::agent {
namespace {

constexpr size_t kShortId = 12;
constexpr std::chrono::nanoseconds kGraceDefault = std::chrono::seconds(10);

bool has_read_only_socket(const model::TaskSpec& task) {
  return task.confined && model::binds_socket_read_only(task);
}

}  // namespace

std::string container_hostname(const ContainerConfig& config) {
  const std::string& wanted = config.spec.container.hostname;
  if (!wanted.empty()) return wanted;
  return config.id.substr(0, kShortId);
}

std::string container_files_folder(const AgentOptions& options, const std::string& id) {
  return options.data_dir + "/containers/" + id;
}

std::string container_log_folder(const AgentOptions& options, const std::string& id) {
  return options.data_dir + "/logs/" + id;
}

drivers::ContainerRequest container_request(const ContainerConfig& config,
                                            const AgentOptions& options,
                                            const std::string& netns_path) {
  const model::ContainerSpec& spec = config.spec.container;
  drivers::ContainerRequest request;
  request.id = config.id;
  request.spec = spec;
  request.spec.hostname = container_hostname(config);
  request.limits = config.spec.limits.value_or(model::Resources());
  request.netns = netns_path;
  request.keep_files = config.keeps_files;
  request.cgroup_parent = options.cgroup_parent;
  // A sidecar task mounts the files of its network's owner, so it notices when a VPN client changes
  // the name server. A standalone container has copies, because it may outlive the owner.
  const ContainerFiles files{container_files_folder(
      options, config.spec.network_of.empty() ? config.id : config.network_of)};
  request.mounts = {{.source = files.hosts(), .target = "/etc/hosts"},
                    {.source = files.hostname(), .target = "/etc/hostname"},
                    {.source = files.resolv(), .target = "/etc/resolv.conf"}};
  for (drivers::ContainerMount& file : request.mounts) file.read_only = spec.read_only;
  request.log_dir = container_log_folder(options, request.id);
  request.log_max_bytes = options.log_max_bytes;
  request.log_max_files = options.log_max_files;
  return request;
}

std::vector<model::Mount> all_mounts(const ContainerConfig& config,
                                     std::vector<model::Mount> mounts, const ImageConfig& image) {
  mounts = with_image_volumes(std::move(mounts), image);
  if (config.anonymous_volume_prefix.empty()) return mounts;
  for (model::Mount& mount : mounts) {
    if (mount.type != model::MountType::volume || !mount.source.empty()) continue;
    if (!model::files_image_of(mount).empty()) continue;  // the next task gets a fresh copy
    const std::string name =
        model::anonymous_volume_name(config.anonymous_volume_prefix, mount.target);
    model::Mount named = mount;
    named.source = name;
    // The files of a device outlive its volume anyway.
    const bool has_device =
        mount.volume && mount.volume->driver && mount.volume->driver->options.contains("device");
    if (config.observes_volumes && std::ranges::count(config.expected_volumes, name) == 0 &&
        (model::is_scratch_path(mount.target) || !model::may_be_local(named) || has_device))
      continue;
    mount.source = name;
    // If the mount names no volume driver, use the local one. Without a driver name, the node would
    // first ask each of its drivers whether it has this volume.
    if (!mount.volume) mount.volume.emplace();
    if (!mount.volume->driver) mount.volume->driver.emplace().name = model::kLocalVolumeDriver;
  }
  return mounts;
}

drivers::ContainerMount runtime_mount(const model::Mount& mount) {
  drivers::ContainerMount made;
  made.target = model::clean_path(mount.target);
  made.read_only = mount.read_only;
  if (mount.type == model::MountType::bind) made.source = mount.source;
  if (mount.type == model::MountType::tmpfs) made.type = drivers::ContainerMount::Type::tmpfs;
  if (mount.volume) made.subpath = mount.volume->subpath;
  made.bind = mount.bind.value_or(model::BindOptions());
  made.tmpfs = mount.tmpfs.value_or(model::TmpfsOptions());
  return made;
}

void put_mounts(std::vector<drivers::ContainerMount> mounts, drivers::ContainerRequest* request) {
  std::vector<drivers::ContainerMount>& all = request->mounts;
  all.insert(all.end(), std::make_move_iterator(mounts.begin()),
             std::make_move_iterator(mounts.end()));
  std::stable_sort(all.begin(), all.end(),
                   [](const auto& a, const auto& b) { return a.target < b.target; });
}

model::NodePaths node_paths(const ContainerConfig& config, const AgentOptions& options) {
  const bool only_reads = config.spec.reads_api_only || has_read_only_socket(config.spec);
  return {only_reads ? options.read_api_socket : options.api_socket, options.data_dir + "/logs",
          options.local_volumes};
}

Container container_record(const ContainerConfig& config, const ImageConfig& image) {
  Container container;
  container.id = config.id;
  container.name = config.name;
  container.image = config.spec.container.image;
  container.labels = config.spec.container.labels;
  container.labels.insert(image.labels.begin(), image.labels.end());  // the spec's labels win
  container.exposed_ports = image.exposed_ports;
  container.image_volumes = image.volumes;
  container.spec = config.spec.container;
  const auto check = health::effective_check(container.spec.health_check, image.health_check);
  if (check) container.spec.health_check = check;
  // Keep the entrypoint and its arguments separate, because tools recreate containers from the
  // output of `inspect`.
  if (container.spec.command.empty()) {
    container.spec.command = image.entrypoint;
    if (container.spec.args.empty()) container.spec.args = image.command;
  }
  container.user = container.spec.user.empty() ? image.user : container.spec.user;
  container.limits = config.spec.limits;
  container.network_of = config.network_of;
  container.is_sidecar_task = !config.spec.network_of.empty();
  container.has_read_only_socket = has_read_only_socket(config.spec);
  container.log_driver = model::log_driver_of(config.spec);
  container.stop_signal = config.spec.container.stop_signal;
  if (container.stop_signal.empty()) container.stop_signal = image.stop_signal;
  return container;
}

void apply_process(const drivers::ContainerState& state, Container* container) {
  container->image_id = state.image_id;
  container->argv = state.argv;
  container->env = state.env;
  container->working_dir = state.working_dir;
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
  apply_process(state, container);
  container->pid = state.state == Seen::stopped ? 0 : state.pid;
  container->exit_code = state.exit_code.value_or(0);
  container->oom_killed = state.oom_killed;
  container->created_at = model::time_or_unset(state.created_at);
  container->started_at = model::time_or_unset(state.started_at);
  container->finished_at = model::time_or_unset(state.finished_at);
}

int64_t stop_grace_ms(const model::ContainerSpec& spec) {
  const std::chrono::nanoseconds grace = spec.stop_grace_period.value_or(kGraceDefault);
  return std::chrono::duration_cast<std::chrono::milliseconds>(grace).count();
}

}  // namespace skep::agent
