// Converts between skepd's container types and the runtime driver's messages (skep/runtime.h).
// SPDX-License-Identifier: Apache-2.0
#include "daemon/drivers/runtime_driver.hpp"
#include "core/rules/host_grants.hpp"

#include <algorithm>
#include <array>
#include <utility>

namespace skep::drivers {
namespace {

namespace asio = boost::asio;

// In the order of ContainerState::State.
constexpr std::array<std::string_view, 4> kStateNames = {"created", "running", "paused", "stopped"};

Resources resources_of(const ContainerRequest& request) {
  const model::ContainerSpec& spec = request.spec;
  return {.nano_cpus = request.limits.nano_cpus,
          .memory_bytes = request.limits.memory_bytes,
          .swap_bytes = spec.swap_bytes,
          .swappiness = spec.swappiness.value_or(-1) >= 0 ? spec.swappiness : std::nullopt,
          .reservation_bytes = spec.memory_reservation_bytes,
          .cpu_shares = spec.cpu_shares,
          .cpuset = spec.cpuset_cpus,
          .pids = request.limits.pids};
}

LogServer log_server_of(const model::LogServer& server) {
  return {.protocol = server.protocol,
          .transport = server.transport,
          .host = server.host,
          .port = server.port,
          .tag = server.tag,
          .container_name = server.container_name,
          .image = server.image,
          .retry_ms = server.retry_ms,
          .retries_max = server.retries_max,
          .reconnect_ms = server.reconnect_ms,
          .facility = server.facility,
          .format = server.format,
          .sub_second = server.sub_second,
          .acknowledged = server.acknowledged,
          .ca_file = server.ca_file,
          .certificate_file = server.certificate_file,
          .key_file = server.key_file,
          .skip_verify = server.skip_verify};
}

ContainerLog log_of(const ContainerRequest& request) {
  const LogExtras& extras = request.log_extras;
  return {.dir = request.log_dir,
          .max_bytes = request.log_max_bytes,
          .max_files = request.log_max_files,
          .discard = extras.discard,
          .compress = extras.compress,
          .buffer_bytes = extras.buffer_bytes,
          .tag = extras.tag,
          .attrs = extras.attrs,
          .forward = extras.forward ? std::optional(log_server_of(*extras.forward)) : std::nullopt};
}

CreateContainer create_request(const ContainerRequest& request) {
  const model::ContainerSpec& spec = request.spec;
  CreateContainer create{.id = request.id,
                         .image = spec.image,
                         .command = spec.command,
                         .args = spec.args,
                         .env = spec.env,
                         .working_dir = spec.working_dir,
                         .user = spec.user,
                         .groups = spec.groups,
                         .hostname = spec.hostname,
                         .tty = spec.tty,
                         .stdin_open = spec.stdin_open,
                         .read_only = spec.read_only,
                         .init = spec.init.value_or(false),
                         .privileged = spec.privileged,
                         .host_pid = spec.host_pid,
                         .keep_files = request.keep_files,
                         .files_only = request.files_only,
                         .cap_add = spec.capability_add,
                         .cap_drop = spec.capability_drop,
                         .no_new_privileges = spec.privileges.no_new_privileges,
                         .no_seccomp = spec.privileges.seccomp == model::SeccompMode::unconfined,
                         .seccomp_profile = spec.privileges.seccomp_profile,
                         .no_apparmor = spec.privileges.apparmor == model::AppArmorMode::disabled,
                         .sysctls = spec.sysctls,
                         .oom_score_adj = spec.oom_score_adj,
                         .netns = request.netns,
                         .cgroup_parent = request.cgroup_parent,
                         .mounts = driver_mounts(request.mounts),
                         .labels = spec.labels,
                         .log = log_of(request)};
  for (const model::Device& one : spec.devices) {
    if (model::is_cdi_name(one.source)) {
      create.cdi_devices.push_back(one.source);
    } else {
      create.devices.push_back({one.source, one.target, one.permissions});
    }
  }
  for (const model::Ulimit& one : spec.ulimits)
    create.ulimits.push_back({one.name, one.soft, one.hard});
  if (const model::SelinuxContext& label = spec.privileges.selinux; !label.disable) {
    create.selinux = {
        {"user", label.user}, {"role", label.role}, {"type", label.type}, {"level", label.level}};
    std::erase_if(create.selinux, [](const auto& part) { return part.second.empty(); });
  }
  if (const Resources limits = resources_of(request); limits != Resources())
    create.resources = limits;
  return create;
}

// The name of the first setting in `create` that the driver's capabilities don't cover, or "".
std::string unsupported_setting(const CreateContainer& create, const RuntimeCapabilities& has) {
  if (create.init && !has.init) return "init";
  if (create.no_new_privileges && !has.confinement) return "no_new_privileges";
  if (!create.seccomp_profile.empty() && !has.confinement) return "seccomp_profile";
  return "";
}

Result<ContainerState> container_state(const Container& container) {
  const auto name = std::ranges::find(kStateNames, container.state);
  if (name == kStateNames.end())
    return fail(ErrorKind::internal,
                "the runtime driver gave the unknown state " + container.state);
  ContainerState state{.id = container.id,
                       .image = container.image,
                       .image_id = container.image_id,
                       .state = static_cast<ContainerState::State>(name - kStateNames.begin()),
                       .pid = container.pid,
                       .exit_code = container.exit_code,
                       .oom_killed = container.oom_killed,
                       .created_at = container.created_at,
                       .started_at = container.started_at,
                       .finished_at = container.finished_at,
                       .argv = container.process.argv,
                       .env = container.process.env,
                       .working_dir = container.process.working_dir,
                       .user = container.process.user};
  for (const Mount& mount : container.spec.mounts) {
    if (mount.type != "bind" && mount.type != "tmpfs")
      return fail(ErrorKind::internal,
                  "the runtime driver gave the unknown mount type " + mount.type);
    state.mounts.push_back(
        {.type = mount.type == "bind" ? ContainerMount::Type::bind : ContainerMount::Type::tmpfs,
         .source = mount.source,
         .target = mount.target,
         .read_only = mount.read_only,
         .populate = mount.populate,
         .volume = mount.volume,
         .tmpfs = {.size_bytes = mount.size_bytes, .mode = static_cast<uint32_t>(mount.mode)}});
  }
  return state;
}

}  // namespace

std::vector<Mount> driver_mounts(const std::vector<ContainerMount>& mounts) {
  std::vector<Mount> all;
  for (const ContainerMount& mount : mounts) {
    all.push_back(
        {.type = mount.type == ContainerMount::Type::bind ? "bind" : "tmpfs",
         .source = mount.source,
         .target = mount.target,
         .read_only = mount.read_only,
         .populate = mount.populate,
         .volume = mount.volume,
         .subpath = mount.subpath,
         .propagation = mount.bind.propagation == "rprivate" ? "" : mount.bind.propagation,
         .non_recursive = mount.bind.non_recursive,
         .create_source = mount.bind.create_mountpoint,
         .writable_below = mount.read_only && mount.bind.read_only_non_recursive,
         .exec = !mount.tmpfs.options.empty() && mount.tmpfs.options.back() == "exec",
         .size_bytes = mount.tmpfs.size_bytes,
         .mode = mount.tmpfs.mode});
  }
  return all;
}

asio::awaitable<Result<CreatedContainer>> RuntimeDriver::create(ContainerRequest request) {
  CreateContainer wanted = create_request(request);
  // Check capabilities first: a driver would silently ignore security settings it doesn't know.
  const bool needs_capability = !unsupported_setting(wanted, RuntimeCapabilities()).empty();
  if (needs_capability) {
    SKEP_CO_TRY_ASSIGN(const RuntimeCapabilities has, co_await capabilities());
    if (const std::string name = unsupported_setting(wanted, has); !name.empty())
      co_return fail(ErrorKind::unimplemented, "the runtime driver doesn't support the setting " +
                                                   name + "; remove that setting");
  }
  co_return co_await RuntimeClient::create(std::move(wanted));
}

asio::awaitable<Result<ContainerState>> RuntimeDriver::inspect(std::string id) {
  SKEP_CO_TRY_ASSIGN(const Container found, co_await RuntimeClient::inspect(id, /*size=*/false));
  co_return container_state(found);
}

asio::awaitable<Result<int64_t>> RuntimeDriver::size(std::string id) {
  constexpr int64_t kBytesMax = int64_t{1} << 48;  // so that sums can't overflow
  SKEP_CO_TRY_ASSIGN(const Container found, co_await RuntimeClient::inspect(id, /*size=*/true));
  co_return std::clamp(found.size_bytes.value_or(0), int64_t{0}, kBytesMax);
}

asio::awaitable<Result<std::vector<ContainerState>>> RuntimeDriver::list() {
  SKEP_CO_TRY_ASSIGN(const std::vector<Container> containers, co_await RuntimeClient::list());
  std::vector<ContainerState> states;
  for (const Container& container : containers) {
    SKEP_CO_TRY_ASSIGN(states.emplace_back(), container_state(container));
  }
  co_return states;
}

asio::awaitable<Result<int64_t>> RuntimeDriver::process_count(std::string id) {
  const std::vector<std::string> ids{id};
  SKEP_CO_TRY_ASSIGN(const std::vector<ContainerStats> all, co_await stats(ids));
  co_return all.empty() ? 0 : all.front().pids;
}

asio::awaitable<Status> RuntimeDriver::update(ContainerRequest request) {
  return RuntimeClient::update(request.id, resources_of(request));
}

asio::awaitable<Status> RuntimeDriver::exec_kill(std::string id, std::string exec_id) {
  return exec_signal(std::move(id), std::move(exec_id), "SIGKILL", /*group=*/true);
}

}  // namespace skep::drivers
