// Members appear in the same order as in skep/runtime.h.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/drivers/runtime_documents.hpp"

#include <algorithm>
#include <array>
#include <nlohmann/json.hpp>
#include <string_view>
#include <utility>

namespace skep::drivers {
namespace {

using nlohmann::json;

template <class T>
void put(json& document, const char* member, const T& value) {
  if (value != T{}) document[member] = value;
}

// A member that may be absent or null.
template <class T>
void get(const json& document, const char* member, T& value) {
  const auto found = document.find(member);
  if (found != document.end() && !found->is_null()) found->get_to(value);
}
template <class T>
void get(const json& document, const char* member, std::optional<T>& value) {
  const auto found = document.find(member);
  if (found != document.end() && !found->is_null()) value = found->get<T>();
}

// The enumerator named by `member`. An unknown name throws, like a wrong type.
template <class E, size_t N>
E named(const json& document, const char* member,
        const std::array<std::pair<std::string_view, E>, N>& names) {
  const auto& text = document.at(member).get_ref<const std::string&>();
  for (const auto& [name, value] : names) {
    if (text == name) return value;
  }
  throw json::other_error::create(501, std::string(member) + " has the unknown value " + text,
                                  &document);
}

constexpr std::array<std::pair<std::string_view, ContainerState::State>, 4> kStateNames = {{
    {"created", ContainerState::State::created},
    {"running", ContainerState::State::running},
    {"paused", ContainerState::State::paused},
    {"stopped", ContainerState::State::stopped},
}};

constexpr std::array<std::pair<std::string_view, ContainerMount::Type>, 2> kMountNames = {{
    {"bind", ContainerMount::Type::bind},
    {"tmpfs", ContainerMount::Type::tmpfs},
}};

json ulimit_json(const model::Ulimit& ulimit) {
  json document = json::object();
  document["name"] = ulimit.name;
  document["soft"] = ulimit.soft;
  document["hard"] = ulimit.hard;
  return document;
}

json resources_json(const ContainerRequest& request) {
  const model::ContainerSpec& spec = request.spec;
  json resources = json::object();
  put(resources, "nano_cpus", request.limits.nano_cpus);
  put(resources, "memory_bytes", request.limits.memory_bytes);
  put(resources, "pids", request.limits.pids);
  if (spec.swap_bytes) resources["swap_bytes"] = *spec.swap_bytes;
  if (spec.swappiness.value_or(-1) >= 0) resources["swappiness"] = *spec.swappiness;
  put(resources, "reservation_bytes", spec.memory_reservation_bytes);
  put(resources, "cpu_shares", spec.cpu_shares);
  put(resources, "cpuset", spec.cpuset_cpus);
  return resources;
}

json log_server_json(const model::LogServer& server) {
  json document = {{"protocol", server.protocol},
                   {"transport", server.transport},
                   {"host", server.host},
                   {"tag", server.tag},
                   {"container_name", server.container_name},
                   {"image", server.image}};
  put(document, "port", server.port);
  put(document, "retry_ms", server.retry_ms);
  put(document, "retries_max", server.retries_max);
  put(document, "reconnect_ms", server.reconnect_ms);
  put(document, "facility", server.facility);
  put(document, "format", server.format);
  put(document, "sub_second", server.sub_second);
  put(document, "acknowledged", server.acknowledged);
  put(document, "skip_verify", server.skip_verify);
  put(document, "ca_file", server.ca_file);
  put(document, "certificate_file", server.certificate_file);
  put(document, "key_file", server.key_file);
  return document;
}

std::vector<ContainerMount> mounts_of(const json& request) {
  std::vector<ContainerMount> mounts;
  for (const json& entry : request.value("mounts", json::array())) {
    ContainerMount& mount = mounts.emplace_back();
    mount.type = named(entry, "type", kMountNames);
    get(entry, "source", mount.source);
    entry.at("target").get_to(mount.target);
    get(entry, "read_only", mount.read_only);
    get(entry, "populate", mount.populate);
    get(entry, "volume", mount.volume);
    get(entry, "size_bytes", mount.tmpfs.size_bytes);
    get(entry, "mode", mount.tmpfs.mode);
  }
  return mounts;
}

}  // namespace

json mount_json(const ContainerMount& mount) {
  json document = json::object();
  document["type"] = mount.type == ContainerMount::Type::bind ? "bind" : "tmpfs";
  put(document, "source", mount.source);
  document["target"] = mount.target;
  put(document, "read_only", mount.read_only);
  put(document, "populate", mount.populate);
  put(document, "volume", mount.volume);
  put(document, "subpath", mount.subpath);
  if (mount.bind.propagation != "rprivate") put(document, "propagation", mount.bind.propagation);
  put(document, "non_recursive", mount.bind.non_recursive);
  put(document, "create_source", mount.bind.create_mountpoint);
  put(document, "writable_below", mount.read_only && mount.bind.read_only_non_recursive);
  put(document, "exec", !mount.tmpfs.options.empty() && mount.tmpfs.options.back() == "exec");
  put(document, "size_bytes", mount.tmpfs.size_bytes);
  put(document, "mode", mount.tmpfs.mode);
  return document;
}

json to_json(const ContainerRequest& request) {
  const model::ContainerSpec& spec = request.spec;
  json document = json::object();
  document["id"] = request.id;
  document["image"] = spec.image;
  put(document, "command", spec.command);
  put(document, "args", spec.args);
  put(document, "env", spec.env);
  put(document, "working_dir", spec.working_dir);
  put(document, "user", spec.user);
  put(document, "groups", spec.groups);
  put(document, "hostname", spec.hostname);
  put(document, "tty", spec.tty);
  put(document, "stdin_open", spec.stdin_open);
  put(document, "read_only", spec.read_only);
  put(document, "init", spec.init.value_or(false));
  put(document, "privileged", spec.privileged);
  for (const model::Device& one : spec.devices) {
    document["devices"].push_back(
        {{"source", one.source}, {"target", one.target}, {"permissions", one.permissions}});
  }
  put(document, "host_pid", spec.host_pid);
  put(document, "keep_files", request.keep_files);
  put(document, "dormant", request.dormant);
  put(document, "cap_add", spec.capability_add);
  put(document, "cap_drop", spec.capability_drop);
  put(document, "no_new_privileges", spec.privileges.no_new_privileges);
  put(document, "no_seccomp", spec.privileges.seccomp == model::SeccompMode::unconfined);
  put(document, "seccomp_profile", spec.privileges.seccomp_profile);
  put(document, "no_apparmor", spec.privileges.apparmor == model::AppArmorMode::disabled);
  if (const model::SelinuxContext& label = spec.privileges.selinux; !label.disable) {
    json parts = json::object();
    put(parts, "user", label.user);
    put(parts, "role", label.role);
    put(parts, "type", label.type);
    put(parts, "level", label.level);
    if (!parts.empty()) document["selinux"] = std::move(parts);
  }
  put(document, "sysctls", spec.sysctls);
  for (const model::Ulimit& limit : spec.ulimits) document["ulimits"].push_back(ulimit_json(limit));
  put(document, "oom_score_adj", spec.oom_score_adj);
  document["netns"] = request.netns;
  document["cgroup_parent"] = request.cgroup_parent;
  json resources = resources_json(request);
  if (!resources.empty()) document["resources"] = std::move(resources);
  for (const ContainerMount& mount : request.mounts) {
    document["mounts"].push_back(mount_json(mount));
  }
  put(document, "labels", spec.labels);
  json& log = document["log"] = json::object();
  log["dir"] = request.log_dir;
  log["max_bytes"] = request.log_max_bytes;
  log["max_files"] = request.log_max_files;
  const LogExtras& extras = request.log_extras;
  put(log, "discard", extras.discard);
  put(log, "compress", extras.compress);
  put(log, "buffer_bytes", extras.buffer_bytes);
  put(log, "tag", extras.tag);
  put(log, "attrs", extras.attrs);
  if (extras.forward) log["forward"] = log_server_json(*extras.forward);
  return document;
}

std::vector<std::string> optional_members(const json& create) {
  std::vector<std::string> used;
  for (const char* name : {"init", "no_new_privileges", "seccomp_profile"}) {
    if (create.contains(name)) used.emplace_back(name);
  }
  return used;
}

std::vector<std::string> honoured_members(const json& capabilities) {
  std::vector<std::string> names;
  if (capabilities.value("init", false)) names.emplace_back("init");
  if (capabilities.value("confinement", false)) {
    names.insert(names.end(), {"no_new_privileges", "seccomp_profile"});
  }
  return names;
}

json to_json(const ExecRequest& request) {
  json document = json::object();
  document["id"] = request.id;
  document["exec_id"] = request.exec_id;
  document["argv"] = request.argv;
  put(document, "env", request.env);
  put(document, "user", request.user);
  put(document, "working_dir", request.working_dir);
  put(document, "tty", request.tty);
  put(document, "privileged", request.privileged);
  put(document, "stdin", request.stdin_fifo);
  put(document, "stdout", request.stdout_fifo);
  put(document, "stderr", request.stderr_fifo);
  put(document, "rows", request.rows);
  put(document, "cols", request.columns);
  return document;
}

json to_json(const RegistryAuth& auth) {
  json document = json::object();
  put(document, "username", auth.username);
  put(document, "password", auth.password);
  put(document, "server_address", auth.server_address);
  put(document, "identity_token", auth.identity_token);
  return document;
}

CreatedContainer created_container(const json& document) {
  CreatedContainer created;
  if (const auto handle = document.find("handle"); handle != document.end()) {
    created.handle = handle->dump();
  }
  get(document, "image_id", created.image_id);
  get(document, "warning", created.warning);
  return created;
}

StartedContainer started_container(const json& document) {
  return {document.at("pid").get<int64_t>(), document.at("started_at").get<std::string>()};
}

ContainerExit container_exit(const json& document) {
  ContainerExit exit;
  document.at("exit_code").get_to(exit.exit_code);
  get(document, "finished_at", exit.finished_at);
  get(document, "oom_killed", exit.oom_killed);
  get(document, "lost", exit.lost);
  return exit;
}

ContainerState container_state(const json& document) {
  ContainerState container;
  document.at("id").get_to(container.id);
  container.mounts = mounts_of(document.at("spec"));
  get(document, "image", container.image);
  get(document, "image_id", container.image_id);
  container.state = named(document, "state", kStateNames);
  get(document, "pid", container.pid);
  get(document, "exit_code", container.exit_code);
  get(document, "oom_killed", container.oom_killed);
  get(document, "created_at", container.created_at);
  get(document, "started_at", container.started_at);
  get(document, "finished_at", container.finished_at);
  if (const auto process = document.find("process"); process != document.end()) {
    get(*process, "argv", container.argv);
    get(*process, "env", container.env);
    get(*process, "working_dir", container.working_dir);
    get(*process, "user", container.user);
  }
  return container;
}

std::vector<ContainerState> container_states(const json& document) {
  std::vector<ContainerState> containers;
  for (const json& entry : document.at("containers")) containers.push_back(container_state(entry));
  return containers;
}

RuntimeHealth runtime_health(const json& document) {
  RuntimeHealth health;
  document.at("healthy").get_to(health.healthy);
  get(document, "reason", health.reason);
  get(document, "name", health.name);
  get(document, "version", health.version);
  get(document, "runtime_version", health.runtime_version);
  return health;
}

ImageInfo image_info(const json& document) {
  ImageInfo image;
  document.at("id").get_to(image.id);
  get(document, "tags", image.tags);
  get(document, "digests", image.digests);
  get(document, "created_at", image.created_at);
  get(document, "size", image.size);
  get(document, "architecture", image.architecture);
  get(document, "os", image.os);
  image.config = document.contains("config") ? document.at("config").dump() : "{}";
  get(document, "layers", image.layers);
  get(document, "kept", image.kept);
  return image;
}

std::vector<ImageInfo> image_infos(const json& document) {
  std::vector<ImageInfo> images;
  for (const json& entry : document.at("images")) images.push_back(image_info(entry));
  return images;
}

PullProgress pull_progress(const json& document) {
  PullProgress progress;
  get(document, "layer", progress.layer);
  get(document, "status", progress.status);
  get(document, "current", progress.current);
  get(document, "total", progress.total);
  return progress;
}

ResolvedImage resolved_image(const json& document) {
  ResolvedImage image;
  document.at("digest").get_to(image.digest);
  get(document, "media_type", image.media_type);
  get(document, "size", image.size);
  for (const json& entry : document.at("platforms")) {
    ImagePlatform& platform = image.platforms.emplace_back();
    get(entry, "os", platform.os);
    get(entry, "architecture", platform.architecture);
    get(entry, "variant", platform.variant);
  }
  return image;
}

RemovedImage removed_image(const json& document) {
  RemovedImage removed;
  get(document, "untagged", removed.untagged);
  get(document, "deleted", removed.deleted);
  return removed;
}

}  // namespace skep::drivers
