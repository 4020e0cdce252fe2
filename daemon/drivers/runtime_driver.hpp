// Typed client for the container runtime: the documents of skep/runtime.h as structs, and the
// operations that the daemon uses as coroutines.
//
// Translation only: no retries, policy or state. runtime_driver.cpp defines each operation's
// deadline and key, and thus which operations wait for each other. Optional members mirror the
// contract's "may be absent". An empty vector or map also means absent. Times are RFC 3339 text.
//
// All calls run on the loop. Errors: the driver's own; ErrorKind::unimplemented if it lacks the
// operation. A stream ends when the coroutine is cancelled (ErrorKind::cancelled) or the driver is
// lost, and the caller reopens it.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/awaitable.hpp>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/model/log_drivers.hpp"
#include "core/model/objects.hpp"
#include "core/model/result.hpp"
#include "daemon/drivers/restore_plan.hpp"

namespace skep::drivers {

class Plugin;

struct ContainerMount {
  enum class Type : uint8_t { bind, tmpfs };
  Type type = Type::bind;
  std::string source;  // a bind's path on the node
  std::string target;
  bool read_only = false;
  bool populate = false;  // fill an empty source from the image's files at the target
  std::string volume{};   // the source's volume; the driver only stores it
  std::string subpath{};  // the part of the source that is mounted; empty: all of it
  model::BindOptions bind{};
  model::TmpfsOptions tmpfs{};
  bool operator==(const ContainerMount&) const = default;
};

// Further settings of a log. sdk/schema/runtime.json has the meanings.
struct LogExtras {
  bool discard = false;
  bool compress = false;
  int64_t buffer_bytes = 0;
  std::string tag;
  model::Labels attrs;
  std::optional<model::LogServer> forward;
  bool operator==(const LogExtras&) const = default;
};

// The container for create().
struct ContainerRequest {
  std::string id;  // 64 hex, chosen by us
  // Its image is a fully qualified reference or an image id. Its mounts are replaced by `mounts`.
  model::ContainerSpec spec;
  model::Resources limits;
  std::string netns;          // path; caller creates it
  std::string cgroup_parent;  // "/skep/NODE"
  std::vector<ContainerMount> mounts;
  std::string log_dir;
  int64_t log_max_bytes = 0;
  int64_t log_max_files = 0;
  LogExtras log_extras;
  bool keep_files = false;  // it can be created again for another run, and keeps its files
  bool dormant = false;     // with keep_files: only the files are made
};

struct CreatedContainer {
  std::string handle;  // opaque JSON text, for its RestorePlan
  std::string image_id;
  std::string warning{};  // about limits that the node can't enforce; usually empty
};

struct StartedContainer {
  int64_t pid = 0;
  std::string started_at;
};

struct ContainerExit {
  int64_t exit_code = 0;
  std::string finished_at;
  bool oom_killed = false;
  std::string lost;  // why the exit status is unknown; empty if the exit code is real
};

struct ContainerState {
  enum class State : uint8_t { created, running, paused, stopped };
  std::string id;
  std::vector<ContainerMount> mounts;  // as passed to create()
  std::string image;
  std::string image_id;
  State state = State::created;
  int64_t pid = 0;  // 0: none
  std::optional<int64_t> exit_code;
  bool oom_killed = false;
  std::string created_at;
  std::string started_at;   // empty: never
  std::string finished_at;  // empty: never
  std::vector<std::string> argv;
  std::vector<std::string> env;
  std::string working_dir;
  std::string user;
};

struct RuntimeHealth {
  bool healthy = false;
  std::string reason;
  std::string name;  // "containerd"
  std::string version;
  std::string runtime_version;
};

struct RuntimeEvent {
  std::string type;  // as in skep/runtime.h: "oom", "exit", ...
  std::string id;    // the container; empty for a gap
};

struct ExecRequest {
  std::string id;       // the container
  std::string exec_id;  // 64 hex, chosen by us
  std::vector<std::string> argv;
  std::vector<std::string> env;
  std::string user;
  std::string working_dir;
  bool tty = false;
  bool privileged = false;
  std::string stdin_fifo;  // paths of the caller's FIFOs; empty: none
  std::string stdout_fifo;
  std::string stderr_fifo;
  int64_t rows = 0;  // 0: unset
  int64_t columns = 0;
};

// Where the streams of a container's main process are.
struct AttachPoints {
  std::string output;  // a socket
  std::string input;   // a FIFO; empty: none
};

struct ImageInfo {
  std::string id;  // "sha256:.."
  std::vector<std::string> tags;
  std::vector<std::string> digests;
  std::string created_at;
  int64_t size = 0;
  std::string architecture;
  std::string os;
  std::string config;  // the image's OCI config object as JSON text
  std::vector<std::string> layers;
  bool kept = false;  // loaded or named by hand
};

struct RegistryAuth {
  std::string username;
  std::string password;
  std::string server_address;
  std::string identity_token;
};

struct PullProgress {
  std::string layer;
  std::string status;
  int64_t current = 0;
  int64_t total = 0;
};

struct ImagePlatform {
  std::string os;
  std::string architecture;  // Go's name: "amd64"
  std::string variant;
};

// What a registry says of a reference.
struct ResolvedImage {
  std::string digest;  // "sha256:..", of the manifest or index
  std::string media_type;
  int64_t size = 0;                      // bytes of that document
  std::vector<ImagePlatform> platforms;  // empty: any, or not known
};

struct RemovedImage {
  std::vector<std::string> untagged;
  std::vector<std::string> deleted;
};

class RuntimeDriver {
 public:
  template <class T>
  using Reply = boost::asio::awaitable<Result<T>>;

  // `plugin` must outlive this object.
  explicit RuntimeDriver(Plugin& plugin);
  virtual ~RuntimeDriver() = default;
  RuntimeDriver(const RuntimeDriver&) = delete;
  RuntimeDriver& operator=(const RuntimeDriver&) = delete;

  // Streams: on_item runs on the loop, in order. They end only by cancellation or an error.
  virtual Reply<void> fingerprint(std::function<void(RuntimeHealth)> on_item);
  virtual Reply<void> events(std::function<void(RuntimeEvent)> on_item);

  virtual Reply<CreatedContainer> create(ContainerRequest request);
  virtual Reply<StartedContainer> start(std::string id);
  virtual Reply<ContainerExit> wait(std::string id);  // no deadline
  // An empty `signal` means the image's. Returns once the container has stopped; kills it after
  // `grace_ms`.
  virtual Reply<void> stop(std::string id, std::string signal, int64_t grace_ms);
  virtual Reply<void> signal(std::string id, std::string signal);
  virtual Reply<void> remove(std::string id, bool force);
  virtual Reply<ContainerState> inspect(std::string id);
  // The bytes of the files that it has written, or 0 if the driver can't measure them.
  virtual Reply<int64_t> size(std::string id);
  virtual Reply<std::vector<ContainerState>> list();
  // Its processes and threads, or 0 if the driver has no number for it.
  virtual Reply<int64_t> process_count(std::string id);
  // Frees what the ended process of a container holds. Without keep_files its exit stays known.
  virtual Reply<void> release(std::string id);
  virtual Reply<void> pause(std::string id, bool paused);
  // Gives a running container the resources of `request`. The rest of it is ignored.
  virtual Reply<void> update(ContainerRequest request);

  virtual Reply<void> exec_create(ExecRequest request);
  virtual Reply<int64_t> exec_start(std::string id, std::string exec_id);  // -> pid
  virtual Reply<void> exec_resize(std::string id, std::string exec_id, int64_t rows,
                                  int64_t columns);
  virtual Reply<int64_t> exec_wait(std::string id,
                                   std::string exec_id);  // -> exit code; no deadline
  virtual Reply<void> exec_close_stdin(std::string id, std::string exec_id);
  // Kills the process and, if the driver can, its children. It must still be waited for.
  virtual Reply<void> exec_kill(std::string id, std::string exec_id);

  virtual Reply<AttachPoints> attach_open(std::string id);
  virtual Reply<void> attach_resize(std::string id, int64_t rows, int64_t columns);
  virtual Reply<void> attach_close_stdin(std::string id);

  // `on_progress` may be empty. No deadline: cancel the coroutine to give up.
  virtual Reply<ImageInfo> image_pull(std::string reference, std::optional<RegistryAuth> auth,
                                      std::function<void(PullProgress)> on_progress);
  virtual Reply<ImageInfo> image_inspect(std::string reference_or_id);
  virtual Reply<std::vector<ImageInfo>> image_list();
  virtual Reply<RemovedImage> image_remove(std::string reference_or_id, bool force);
  virtual Reply<ResolvedImage> image_resolve(std::string reference,
                                             std::optional<RegistryAuth> auth);
  virtual Reply<void> registry_login(std::string registry, RegistryAuth auth);

  // skep.base/1: registers the source of the existing containers, restores them and ends the
  // restore phase. This happens now and after each driver restart
  // (daemon/drivers/restore_plan.hpp).
  virtual Reply<void> restore_from(RestoreSource source);
  virtual void forget_source();
  // skep.base/1 restore_done, for when the plan didn't yet know all the objects.
  virtual Reply<void> restore_done(std::vector<std::string> ids);

  // For the clients of its other interfaces. Null for a fake.
  Plugin* plugin() const { return plugin_; }

 protected:
  // For test fakes in higher modules, which override every operation.
  RuntimeDriver() = default;

 private:
  Plugin* plugin_ = nullptr;
};

}  // namespace skep::drivers
