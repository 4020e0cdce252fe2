// Creates a container in containerd, in this order: a lease against garbage collection (in parallel
// with the image lookup), the root file system's snapshot, the container record, and the containerd
// task. Each is undone if a later one fails. Leftovers from a crash are found by their node label.
//
// If the driver is killed midway, containerd keeps working. When it notices, it removes the
// unfinished task, which takes time. So the next create() with the same id may run into leftovers
// that are still being removed, and sometimes into a shim that containerd has lost track of
// (orphans.hpp). create() waits until both are gone.
// SPDX-License-Identifier: Apache-2.0
#include <google/protobuf/empty.pb.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <set>
#include <system_error>
#include <thread>

#include "github.com/containerd/containerd/api/services/containers/v1/containers.pb.h"
#include "github.com/containerd/containerd/api/services/snapshots/v1/snapshots.pb.h"
#include "github.com/containerd/containerd/api/services/tasks/v1/tasks.pb.h"
#include "runtime-containerd/bind_sources.hpp"
#include "runtime-containerd/cdi.hpp"
#include "runtime-containerd/containers.hpp"
#include "runtime-containerd/oci_spec.hpp"
#include "runtime-containerd/orphans.hpp"
#include "runtime-containerd/populate.hpp"
#include "runtime-containerd/text.hpp"
#include "runtime-containerd/user.hpp"
#include "sdk/os/files.hpp"
#include "sdk/os/linux/mounts.hpp"
#include "sdk/os/linux/systemd.hpp"
#include "shim.pb.h"

namespace skep::containerd {

namespace containers = ::containerd::services::containers::v1;
namespace fs = std::filesystem;
namespace snapshots = ::containerd::services::snapshots::v1;
namespace tasks = ::containerd::services::tasks::v1;
using google::protobuf::Empty;
using sdk::Failure;
using sdk::json;
using namespace std::chrono_literals;

namespace {

constexpr const char* kSpecTypeUrl = "types.containerd.io/opencontainers/runtime-spec/1/Spec";
constexpr int64_t kUndoMs = 10'000;  // part of create's time that is reserved for rollback
constexpr auto kRemainsInterval = 50ms;
constexpr auto kRemainsTimeout = 15s;  // containerd's own cleanup allows 5 s per step

// The directories behind a snapshot's mounts, top layer first.
RootLayers layers_of(const snapshots::PrepareSnapshotResponse& snapshot) {
  RootLayers layers;
  for (const auto& mount : snapshot.mounts()) {
    if (mount.type() != "overlay") {
      layers.emplace_back(mount.source());
      continue;
    }
    for (const std::string& option : mount.options()) {
      if (!option.starts_with("lowerdir=")) continue;
      std::string_view rest = std::string_view(option).substr(9);
      while (!rest.empty()) {
        const size_t colon = std::min(rest.find(':'), rest.size());
        layers.emplace_back(rest.substr(0, colon));
        rest.remove_prefix(std::min(colon + 1, rest.size()));
      }
    }
  }
  return layers;
}

// The folder that takes the container's changes to its files. Empty if they go to a block device.
std::string writable_layer(const snapshots::PrepareSnapshotResponse& snapshot) {
  constexpr std::string_view kUpper = "upperdir=";
  for (const auto& mount : snapshot.mounts()) {
    if (mount.type() == "bind") return mount.source();
    for (const std::string& option : mount.options()) {
      if (option.starts_with(kUpper)) return option.substr(kUpper.size());
    }
  }
  return {};
}

// Checks the result of the system call that has created `path`, which may have existed already.
void check_created(int result, const char* path) {
  const int error = errno;
  if (result == 0 || error == EEXIST) return;
  throw Failure(
      error == ENOSPC ? SKEP_E_EXHAUSTED : SKEP_E_INTERNAL,
      std::string("can't create ") + path + ": " + std::generic_category().message(error));
}

// Many programs detect a container by the file /.dockerenv. It is created in the writable layer
// instead of mounted, because some images remove it.
void write_dockerenv(const std::string& layer) {
  if (layer.empty()) return;
  check_created(mknod((layer + "/.dockerenv").c_str(), S_IFREG | 0755, 0), "/.dockerenv");
}

// Makes /dev a real folder, whatever the image has there. crun before 1.28 would follow a symlink,
// and create the container's devices in any folder of the node (CVE-2026-47766).
void make_dev_folder(const std::string& layer) {
  if (layer.empty()) return;
  const std::string folder = layer + "/dev";
  if (fs::is_symlink(folder)) fs::remove(folder);
  check_created(mkdir(folder.c_str(), 0755), "/dev");
}

// Returns a path in /proc at which the created process `pid` has a mount that `spec` doesn't name,
// or "/" if a mount hides its /proc altogether. Otherwise returns "".
//
// Unlike runc, crun lets a symlink lead a volume there, where it could fake the files through which
// crun applies AppArmor. Only the result can be checked: a symlink in a volume may change any time.
std::string stray_proc_mount(const json& spec, uint32_t pid) {
  std::multiset<std::string> expected;  // each ends with a slash
  for (const char* key : {"maskedPaths", "readonlyPaths"}) {
    for (const std::string& path : text_list(spec.at("linux"), key)) expected.insert(path + "/");
  }
  for (const json& mount : spec.at("mounts")) {
    const std::string path = fs::path(text_of(mount, "destination") + "/").lexically_normal();
    if (path == "/proc/" && mount.at("type") == "bind") return "";  // it has the node's own mounts
    expected.insert(path);
  }
  for (const os::Mount& one : os::must(os::mounts_of("/proc/" + std::to_string(pid)))) {
    std::string path = one.point;
    if (path != "/proc" && !path.starts_with("/proc/")) continue;
    if (path.ends_with("/net/dev")) path = "/proc/net/dev";  // /proc/net is a symlink
    if (expected.extract(path + "/").empty()) return path;
  }
  return expected.contains("/proc/") ? "/" : "";
}

// runc before 1.1.8 ignores a tmpfs's mode option, and copies the mode of the mount point instead.
// As a workaround, first mount an empty folder with the requested mode at that place. These empty
// folders are created under `folders`.
void keep_tmpfs_modes(const json& request, const fs::path& folders, json& spec) {
  json& all = spec.at("mounts");
  for (const json& wanted : request.value("mounts", json::array())) {
    const int64_t mode = wanted.value("mode", int64_t{0}) & 07777;
    const auto tmpfs = std::find_if(all.begin(), all.end(), [&](const json& mount) {
      return mount.at("type") == "tmpfs" && mount.at("destination") == wanted.at("target");
    });
    if (mode == 0 || tmpfs == all.end()) continue;
    const fs::path folder = folders / std::to_string(mode);
    fs::create_directories(folder);
    fs::permissions(folder, static_cast<fs::perms>(mode));
    all.insert(tmpfs,
               oci_mount(text_of(wanted, "target"), "bind", folder.string(), {"bind", "ro"}));
  }
}

// Replaces the file atomically, because if `create` is repeated for a container, a skep-log process
// from the earlier call may be reading the file.
void write_log_settings(const std::string& path, const json& settings) {
  constexpr size_t kBytesMax = (128 << 10) - 1;  // what skep-log reads
  const std::string text = settings.dump();
  if (text.size() > kBytesMax) throw Failure(SKEP_E_INVALID, "log: the attributes are too long");
  if (!os::replace_file(path, text, {.sync = false}))
    throw Failure(SKEP_E_INTERNAL, "can't write " + path);
}

// With "init", mounts the node's init program into the container and puts it before the command.
void add_init(const json& request, const Config& config, json& spec) {
  constexpr const char* kTarget = "/sbin/docker-init";  // scripts know this name
  if (!request.value("init", false)) return;
  if (access(config.init_program.c_str(), X_OK) != 0) {
    throw Failure(SKEP_E_PRECONDITION,
                  "init needs " + config.init_program + " on this node: install the package tini");
  }
  spec.at("mounts").push_back(oci_mount(kTarget, "bind", config.init_program, {"bind", "ro"}));
  std::vector<std::string> command = text_list(spec.at("process"), "args");
  command.insert(command.begin(), {kTarget, "--"});
  spec["process"]["args"] = command;
}

// Names a scope of systemd as the container's cgroup. Returns the value for kScopeField.
//
// The scope is in system.slice, because systemd would stop any other slice, with all its containers,
// as soon as a shutdown begins.
std::string use_systemd_scope(const std::string& id, json& spec) {
  const auto now = std::chrono::steady_clock::now().time_since_epoch();
  const std::string name = id + "-" + std::to_string(now / 1ms);
  json& field = spec.at("linux");
  field["cgroupsPath"] = "system.slice:skep:" + name;
  field.at("resources").emplace("pids", json{{"limit", -1}});  // instead of DefaultTasksMax
  return name;
}

json create_reply(const json& request, const std::string& image_id) {
  json reply = {{"handle", {{"version", 1}}}, {"image_id", image_id}};
  if (const std::string text = unenforced_limits(request); !text.empty()) reply["warning"] = text;
  return reply;
}

}  // namespace

struct Containers::Draft {
  explicit Draft(const json& wanted) : request(wanted), id(id_of(wanted)) {}
  json request;  // write_record() may add kScopeField
  std::string id;
  CallOptions under_lease;
  std::future<bool> leased;
  ImageFactsPtr image;
  snapshots::PrepareSnapshotResponse snapshot;
  json prepared;  // the request, with the sources that runc is to bind
  json spec;
  bool has_snapshot = false;
  bool has_record = false;
};

void Containers::await_cleanup(const std::set<std::string>& ids) {
  end_orphans(config_, ids, [this](const std::string& id) { return has_task(id); });
}

// Returns the reply of an earlier, completed create with the same id and request, or nullopt if
// there is none. Removes leftovers from a crash.
std::optional<json> Containers::existing(const json& request) {
  const std::string id = id_of(request);
  containers::GetContainerRequest ask;
  ask.set_id(id);
  const auto found = rpc_.call_if_exists<containers::GetContainerResponse>("Containers/Get", ask);
  if (!found) {
    if (!delete_own_snapshot(id)) {  // left by a crash between snapshot and record
      throw Failure(SKEP_E_EXISTS, "the snapshot " + id + " belongs to another client");
    }
    return std::nullopt;
  }
  const ContainerRecord& old = found->container();
  if (!is_ours(old, config_.node)) {
    throw Failure(SKEP_E_EXISTS, "the id " + id + " is in use by another client");
  }
  if (!is_same_request(request_of(old), request)) {
    throw Failure(SKEP_E_EXISTS, "container " + id + " exists with other arguments");
  }
  if (has_task(id) || !saved_exit(id).is_null())
    return create_reply(request, old.labels().at(kImageIdLabel));
  if (old.extensions().contains(kImageExtension)) {  // its process has only just ended
    throw Failure(SKEP_E_BUSY, "container " + id + " has changed meanwhile");
  }
  remove({{"id", id}, {"force", true}});
  return std::nullopt;
}

json Containers::create(const json& request) {
  const std::string id = id_of(request);
  {
    std::unique_lock lock(mutex_);
    claim_ended_.wait(lock, [&] { return !claimed_.contains(id); });
    creating_.insert(id);
  }
  const std::shared_ptr<void> done(nullptr, [this, id](void*) {
    const std::lock_guard lock(mutex_);
    creating_.erase(id);
  });
  if (std::optional<json> answer = create_again(request)) return *answer;
  if (std::optional<json> answer = try_create_container(request)) return *answer;
  // The first attempt found and removed leftovers of a crash, so try once more.
  if (std::optional<json> answer = try_create_container(request)) return *answer;
  throw Failure(SKEP_E_BUSY, "the remains of an earlier container with the id " + id +
                                 " reappeared after they were removed");
}

std::optional<json> Containers::try_create_container(const json& request) {
  Draft draft(request);
  log_arguments(request);  // validates the log options before anything is made
  draft.under_lease.lease = Leases::name_for_container(draft.id);
  draft.leased = leases_.take_for_container(draft.id);
  try {
    draft.image = images_.find(text_of(request, "image"));
    // If the container's lease already existed in containerd, an earlier attempt to create this
    // container was interrupted. Wait until containerd has cleaned up after that attempt.
    if (draft.leased.get()) await_cleanup({draft.id});
    prepare_snapshot(draft);
    unpin_subpaths(pins_folder(draft.id));  // left by a create that crashed
    draft.prepared = prepare_bind_sources(request, pins_folder(draft.id));
    populate_mounts(draft);
    write_record(draft);
    create_task(draft);
    unpin_subpaths(pins_folder(draft.id));
  } catch (const Failure& failure) {
    undo(draft);
    if (failure.code() != SKEP_E_EXISTS || draft.has_record) throw;
    return existing(request);
  } catch (const std::exception&) {
    undo(draft);
    throw;
  }
  leases_.end(draft.under_lease.lease);
  return create_reply(request, draft.image->id);
}

// Recreates a stopped container on its old files. Unlike a first creation, it takes no containerd
// lease: containerd's record of the container already protects the files from garbage collection.
std::optional<json> Containers::create_again(const json& request) {
  if (!request.value("keep_files", false)) return std::nullopt;
  Draft draft(request);
  const std::optional<ContainerRecord> found = find_record(draft.id);
  if (!found) return std::nullopt;
  const ContainerRecord& old = *found;
  const TaskState state = task_state(draft.id);
  const bool runs = state == TaskState::running || state == TaskState::paused;
  if (runs || !old.extensions().contains(kImageExtension)) return std::nullopt;
  if (state != TaskState::none) end_process(draft.id, request_of(old));
  draft.has_record = true;
  const json config = {{"config", json::parse(old.extensions().at(kImageExtension).value())}};
  draft.image = std::make_shared<const ImageFacts>(
      ImageFacts{.id = old.labels().at(kImageIdLabel), .config = config});
  const auto ask = for_snapshot<snapshots::MountsRequest>(config_.snapshotter, draft.id);
  const auto root = rpc_.call<snapshots::MountsResponse>("Snapshots/Mounts", ask);
  *draft.snapshot.mutable_mounts() = root.mounts();
  // Volume subpaths are bind-mounted ("pinned") while the container is created. A failed create
  // leaves them mounted until the next create or the container's removal, so unmount leftovers
  // first.
  unpin_subpaths(pins_folder(draft.id));
  draft.prepared = prepare_bind_sources(request, pins_folder(draft.id));
  write_record(draft);
  create_task(draft);
  unpin_subpaths(pins_folder(draft.id));
  return create_reply(request, draft.image->id);
}

void Containers::prepare_snapshot(Draft& draft) {
  auto request = for_snapshot<snapshots::PrepareSnapshotRequest>(config_.snapshotter, draft.id);
  request.set_parent(draft.image->chain_id);
  (*request.mutable_labels())[kNodeLabel] = config_.node;
  const auto snapshot = rpc_.call_if_exists<snapshots::PrepareSnapshotResponse>(
      "Snapshots/Prepare", request, draft.under_lease);
  if (!snapshot) {
    throw Failure(SKEP_E_PRECONDITION, "the image " + draft.request.at("image").get<std::string>() +
                                           " is not unpacked for the snapshotter " +
                                           config_.snapshotter + "; pull it again");
  }
  draft.has_snapshot = true;
  draft.snapshot = *snapshot;
  write_dockerenv(writable_layer(draft.snapshot));
}

void Containers::populate_mounts(const Draft& draft) {
  const json all = draft.prepared.value("mounts", json::array());
  for (size_t i = 0; i < all.size(); ++i) {
    const json& mount = all[i];
    if (!mount.value("populate", false)) continue;
    Filling filling;
    if (const std::string subpath = mount.value("subpath", std::string()); !subpath.empty()) {
      filling.lasting_path = text_of(draft.request.at("mounts").at(i), "source") + "/" + subpath;
    }
    filling.folder = mount.at("source").get<std::string>();
    filling.target = mount.at("target").get<std::string>();
    filling.layers = layers_of(draft.snapshot);
    filling.state = config_.data_dir / "populate";
    filling.check = [] { sdk::throw_if_cancelled(kUndoMs); };
    filling.program = config_.copy_program;
    populate(filling);
  }
}

void Containers::write_record(Draft& draft) {
  const json& image = draft.image->run_config();
  const User user = resolve_user(user_text(draft.request, image),
                                 text_list(draft.request, "groups"), layers_of(draft.snapshot));
  draft.spec = container_spec(draft.prepared, image, user);
  add_cdi_devices(text_list(draft.request, "cdi_devices"), draft.spec);
  add_init(draft.request, config_, draft.spec);
  keep_tmpfs_modes(draft.request, config_.data_dir / "modes", draft.spec);
  if (const std::string profile = apparmor_.profile_for(draft.request); !profile.empty()) {
    draft.spec["process"]["apparmorProfile"] = profile;
  }
  containers::CreateContainerRequest request;
  ContainerRecord& record = *request.mutable_container();
  record.set_id(draft.id);
  record.set_image(normalise_reference(draft.request.at("image").get<std::string>()));
  record.mutable_runtime()->set_name(config_.runtime);
  if (config_.runtime == kRuncShim && os::systemd_owns_cgroups())
    draft.request[kScopeField] = use_systemd_scope(draft.id, draft.spec);
  record.set_snapshotter(config_.snapshotter);
  record.set_snapshot_key(draft.id);
  record.mutable_spec()->set_type_url(kSpecTypeUrl);
  record.mutable_spec()->set_value(draft.spec.dump());
  (*record.mutable_labels())[kNodeLabel] = config_.node;
  (*record.mutable_labels())[kImageIdLabel] = draft.image->id;
  // Save the image's stop signal now: by the time of stop(), its tag may have moved or be gone.
  const std::string stop_signal = image.value("StopSignal", std::string());
  (*record.mutable_labels())[kStopSignalLabel] = stop_signal.empty() ? "SIGTERM" : stop_signal;
  auto& extension = (*record.mutable_extensions())[kRequestExtension];
  extension.set_type_url(kRequestExtension);
  extension.set_value(draft.request.dump());
  if (draft.request.value("keep_files", false)) {
    auto& kept = (*record.mutable_extensions())[kImageExtension];
    kept.set_type_url(kImageExtension);
    kept.set_value(image.dump());
  }
  if (draft.has_record) {
    containers::UpdateContainerRequest change;
    *change.mutable_container() = std::move(record);
    rpc_.call<containers::UpdateContainerResponse>("Containers/Update", change);
    return;
  }
  rpc_.call<containers::CreateContainerResponse>("Containers/Create", request, draft.under_lease);
  draft.has_record = true;
}

void Containers::create_task(Draft& draft) {
  if (draft.request.value("files_only", false)) return;
  monitor_.own(draft.id);
  auto request = for_task<tasks::CreateTaskRequest>(draft.id);
  *request.mutable_rootfs() = draft.snapshot.mounts();
  // Add the SELinux label to the root's mounts: runc labels only the mounts that it makes itself.
  if (const std::string label = draft.spec.at("linux").value("mountLabel", std::string());
      !label.empty()) {
    for (auto& root : *request.mutable_rootfs()) root.add_options("context=\"" + label + "\"");
  }
  if (draft.request.contains(kScopeField) || !config_.oci_runtime.program.empty()) {
    shim::Options for_shim;
    for_shim.set_binary_name(config_.oci_runtime.program);
    for_shim.set_systemd_cgroup(draft.request.contains(kScopeField));
    request.mutable_options()->set_type_url("containerd.runc.v1.Options");
    request.mutable_options()->set_value(for_shim.SerializeAsString());
  }
  request.set_terminal(draft.request.value("tty", false));
  const Streams streams = open_streams(draft.request);
  make_dev_folder(writable_layer(draft.snapshot));  // `streams` now keeps `docker cp` out
  request.set_stdin(streams.in);
  request.set_stdout(streams.out);
  request.set_stderr(streams.err);
  const CallOptions options = {.timeout_ms = kTaskTimeoutMs, .lease = draft.under_lease.lease};
  uint32_t pid = 0;
  const auto attempt = [&] {
    auto created = rpc_.begin<tasks::CreateTaskResponse>("Tasks/Create", request, options);
    RpcStatus outcome = created.status();
    pid = created.reply().pid();
    return outcome;
  };
  RpcStatus status = attempt();
  const auto deadline = std::chrono::steady_clock::now() + kRemainsTimeout;
  while ((status.code == RpcCode::already_exists || shows(status.message, Symptom::leftovers)) &&
         std::chrono::steady_clock::now() < deadline) {
    // containerd is still cleaning up after an interrupted create with the same id.
    std::this_thread::sleep_for(kRemainsInterval);
    await_cleanup({draft.id});
    status = attempt();
  }
  if (status.ok()) {
    const bool is_crun = config_.oci_runtime.name == "crun";
    const std::string stray = is_crun ? stray_proc_mount(draft.spec, pid) : "";
    if (stray.empty()) return;
    delete_task(draft.id);
    throw Failure(SKEP_E_INVALID,
                  "a symlink leads a mount to " + stray + ", where it would hide files of /proc");
  }
  if (status.code == RpcCode::unavailable || status.code == RpcCode::deadline_exceeded) {
    throw_if_failed(status);
  }
  const std::string text = useful_part(status.message);
  throw_if_bad_command(text);
  if (shows(text, Symptom::bad_setting)) throw Failure(SKEP_E_INVALID, text);
  throw Failure(SKEP_E_INTERNAL, text);
}

void Containers::undo(const Draft& draft) {
  // Remove what the failed create has made so far. If a removal fails, keep the create's containerd
  // lease: by that lease, clean_up() finds the leftovers after the driver's next restart.
  bool leave_to_clean_up = false;
  const auto attempt = [&](auto action) {
    try {
      action();
    } catch (const std::exception&) {
      leave_to_clean_up = true;
    }
  };
  if (draft.leased.valid()) draft.leased.wait();  // or the delete could overtake the create
  if (draft.has_record) {
    containers::DeleteContainerRequest request;
    request.set_id(draft.id);
    attempt([&] {
      // End the process before deleting containerd's record of the container. Afterwards the
      // containerd task and the cgroup could no longer be found.
      end_process(draft.id, draft.request);
      rpc_.call<Empty>("Containers/Delete", request);
    });
    monitor_.disown(draft.id);
  }
  if (draft.has_snapshot) attempt([&] { delete_snapshot(draft.id); });
  // Wait until the containerd lease is deleted: a retry of the create takes a lease of the same
  // name.
  if (!leave_to_clean_up) attempt([&] { leases_.end_and_wait(draft.under_lease.lease); });
  leases_.leave(draft.under_lease.lease);
}

std::vector<std::string> Containers::log_arguments(const json& request) const {
  const json log = request.value("log", json::object());
  const std::string dir = log.value("dir", std::string());
  if (dir.empty()) return {};
  if (config_.log_program.empty()) {
    throw Failure(SKEP_E_PRECONDITION,
                  "skep-log was not found beside the driver; "
                  "set config.log_program");
  }
  std::error_code error;
  fs::create_directories(dir, error);
  if (error) throw Failure(SKEP_E_INVALID, "log.dir: " + dir + ": " + error.message());
  std::vector<std::string> arguments = {"dir", dir};
  const auto with = [&arguments](const char* name, const std::string& value) {
    arguments.insert(arguments.end(), {name, value});
    return arguments;
  };
  with("max_bytes", std::to_string(log.value("max_bytes", int64_t{0})));
  with("max_files", std::to_string(log.value("max_files", int64_t{1})));
  with("buffer_bytes", std::to_string(log.value("buffer_bytes", int64_t{0})));
  if (log.value("discard", false)) return with("discard", "1");
  json attrs = log.value("attrs", json::object());
  if (log.contains("tag")) attrs["tag"] = log.at("tag");
  if (!attrs.empty()) write_log_settings(dir + "/attrs", attrs);
  if (!log.contains("forward"))
    return log.value("compress", false) ? with("compress", "1") : arguments;
  const std::string forwarder = config_.log_program.string() + "-forward";
  if (!fs::exists(forwarder, error)) throw Failure(SKEP_E_PRECONDITION, forwarder + " is missing");
  json settings = log.at("forward");
  settings["container_id"] = id_of(request);
  settings["last_run"] = !request.value("keep_files", false);
  settings["attrs"] = log.value("attrs", json::object());
  write_log_settings(dir + "/forward", settings);
  return with("forwarder", forwarder);
}

}  // namespace skep::containerd
