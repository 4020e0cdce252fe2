// The containers of this node, as the Engine API needs them.
//
// Lists and lookups are served from an in-memory table that tracks the runtime's events, so `docker
// ps` never waits for a driver. Actions go to the runtime driver. Everything runs on the daemon's
// loop.
//
// Errors: not_found "No such container: X" for an unknown container; conflict if its state forbids
// the action; unavailable, naming the runtime, if the runtime is down.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/awaitable.hpp>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.hpp"
#include "core/health/health.hpp"
#include "core/model/objects.hpp"
#include "daemon/agent/standalone/standalone_spec.hpp"

namespace skep::agent {

namespace asio = boost::asio;

enum class ContainerState : uint8_t { created, running, paused, exited, dead };

struct ContainerNetwork {
  std::string name;  // "bridge"
  std::string network_id;
  std::string endpoint_id;
  std::string address;  // without the prefix length
  int prefix_length = 0;
  std::string gateway;
  std::string mac;
  // The rest is set for standalone containers only.
  std::vector<std::string> aliases{};
  std::vector<std::string> dns_names{};
  model::Ipv4 fixed_address{};
  std::vector<std::string> links{};  // "NAME:ALIAS"
};

// One of a container's mounts.
struct ContainerMount {
  model::MountType type = model::MountType::bind;
  std::string name;    // of a volume
  std::string source;  // node path; empty if in memory or unknown
  std::string target;
  std::string driver;  // of a volume
  bool read_only = false;
};

struct Container {
  std::string id;             // 64 hex
  std::string name;           // a task's is "web.1.TASKID"
  std::string image;          // reference as in the spec
  std::string image_id;       // sha256:...
  model::Labels labels;       // user's and com.docker.swarm.*
  model::ContainerSpec spec;  // its health check is the effective one, if it has any
  std::optional<model::Resources> limits;
  std::vector<std::string> argv;  // actual command
  std::vector<std::string> env;
  std::string working_dir;
  std::string user;
  std::string stop_signal;
  std::vector<std::string> exposed_ports;  // the image's: "80/tcp"
  std::vector<std::string> image_volumes;  // the paths of its VOLUME lines
  ContainerState state = ContainerState::created;
  int64_t pid = 0;
  int64_t exit_code = 0;
  bool oom_killed = false;
  std::string error;
  std::optional<health::State> health;  // absent without a check
  model::WallTime created_at;
  model::WallTime started_at;
  model::WallTime finished_at;
  std::string log_path;  // the current JSON lines file; empty if it keeps no logs
  model::LogDriver log_driver{"json-file", {}};
  std::vector<ContainerNetwork> networks;
  std::vector<model::PortConfig> host_ports;  // the node's ports that lead to it now
  std::vector<ContainerMount> mounts;
  std::shared_ptr<const StandaloneRecord> standalone{};  // null for a task's container
  std::string network_of{};  // the id of the container whose network namespace it shares, if any
  bool is_sidecar_task = false;       // its service has the label skep.network-of
  bool is_attended_task = false;      // its service has the label skep.attended
  bool has_read_only_socket = false;  // see model::binds_socket_read_only()
  // skep has paused it to copy a volume, or is about to, and will resume it. An exec waits for that.
  bool is_paused_for_copy = false;
  int execs_starting = 0;  // such a pause waits for these
  std::string
      namespace_path{};  // of its own network namespace, which exists only while it is needed

  // Whether its input ends when that of the first attached client does, as with Docker's StdinOnce.
  bool has_input_once() const {
    return !spec.tty && (standalone ? standalone->spec.stdin_once : is_attended_task);
  }
  bool has_process() const {
    return state == ContainerState::running || state == ContainerState::paused;
  }
  // Whether it runs, or will do so again without anybody's request.
  bool takes_exec() const {
    return state == ContainerState::running || (has_process() && is_paused_for_copy);
  }
};

struct LogLine {
  model::WallTime time;
  bool is_stderr = false;
  std::string text;  // includes the newline, if one was written
  // False if this continues the stream's previous line, which was too long to deliver whole.
  bool begins = true;
  model::Labels attrs{};  // its tag, and the chosen labels and environment
};
// Receives a log's next lines, and may move their texts. Returns whether it wants more.
using LogSink = std::function<asio::awaitable<bool>(std::span<LogLine>)>;

struct LogQuery {
  bool out = true;
  bool err = true;
  bool follow = false;
  std::optional<uint64_t> tail;  // absent: all
  model::WallTime since;
  model::WallTime until;
  // Optional. With `follow`, called each time all of a running container's output was delivered.
  std::function<void()> caught_up{};
  size_t readers = 1;  // how many logs the request reads at once; they share its memory
  // The rest is for the logs of services, and is applied by the API.
  bool former = false;  // include the tasks that have left the history
};

// The log of a task whose container has been removed (former_logs.hpp).
struct FormerLog {
  model::ServiceId service;
  model::TaskId task;
  uint64_t slot = 0;
  bool is_repetition = false;  // the task has only repeated its predecessor's failure
  // The rest is set by a listing.
  std::string folder{};
  model::WallTime written_at{};  // its last line
  model::WallTime kept_at{};
  uint64_t bytes = 0;  // on the disk
};

struct ExecConfig {
  std::string container_id;
  std::vector<std::string> argv;
  std::vector<std::string>
      shown_argv;  // redacted, for events and the audit log; exec_create() sets it
  std::vector<std::string> env;
  std::string user;
  std::string working_dir;
  bool tty = false;
  bool attach_stdin = false;
  bool attach_stdout = true;
  bool attach_stderr = true;
  bool privileged = false;
  std::string detach_keys;
  uint16_t rows = 0;
  uint16_t columns = 0;
};

struct ExecState {
  ExecConfig config;
  bool started = false;
  bool running = false;
  std::optional<int64_t> exit_code;  // absent while running
  int64_t pid = 0;
};

// The byte streams of an exec or of a container's main process, owned by the caller. Destroying the
// object leaves the process running. An exec's output is then discarded, and its input ends.
class ExecStreams {
 public:
  virtual ~ExecStreams() = default;
  struct Chunk {
    bool is_stderr = false;
    std::string bytes;
  };
  // The next output, in order per stream. Returns nullopt once the process has exited and all
  // output has been read.
  virtual asio::awaitable<std::optional<Chunk>> read() = 0;
  virtual asio::awaitable<Status> write(std::string bytes) = 0;  // standard input
  virtual asio::awaitable<void> close_input() = 0;
  virtual void leave_input_open() {}  // keeps the input open even after this object is destroyed
};

// not_running is met immediately if the container isn't running, even if it never ran.
enum class WaitCondition : uint8_t { not_running, next_exit, removed };

class Containers {
 public:
  virtual ~Containers() = default;

  virtual std::vector<std::shared_ptr<const Container>> list() const = 0;
  // Finds a container. Tries `reference` as a full id, then as a name, then as a unique id prefix.
  virtual Result<std::shared_ptr<const Container>> find(std::string_view reference) const = 0;

  // Stops the container with `signal`, and kills it after `grace` (by default the spec's stop grace
  // period, or else 10 s). Returns false if the container wasn't running.
  virtual asio::awaitable<Result<bool>> stop(std::string id, std::string signal,
                                             std::optional<model::Nanoseconds> grace) = 0;
  virtual asio::awaitable<Status> kill(std::string id, std::string signal) = 0;
  virtual asio::awaitable<Status> remove(std::string id, bool force) = 0;
  // Waits until the container meets `condition`, and returns its exit code.
  virtual asio::awaitable<Result<int64_t>> wait(std::string id, WaitCondition condition) = 0;

  // Calls `sink` with the lines until it returns false. Returns at the end of the log or, when
  // following, once the container has exited and everything has been read.
  virtual asio::awaitable<Status> logs(std::string id, LogQuery query, LogSink sink) = 0;

  // Lists the logs that this node keeps of the service's former tasks, oldest first.
  virtual asio::awaitable<Result<std::vector<FormerLog>>> former_logs(model::ServiceId service) = 0;
  // Like logs(), for one of those. It has no lines if it was deleted meanwhile.
  virtual asio::awaitable<Status> read_former(FormerLog log, LogQuery query, LogSink sink) = 0;

  virtual Result<std::string> exec_create(ExecConfig config) = 0;  // exec id, 64 hex
  virtual Result<ExecState> exec_inspect(std::string_view exec_id) const = 0;
  // Starts the command of an exec_create(), and returns its streams. Errors: invalid if the command
  // can't start; its exit code is then 126 or 127.
  virtual asio::awaitable<Result<std::unique_ptr<ExecStreams>>> exec_start(std::string exec_id) = 0;
  virtual asio::awaitable<Status> exec_resize(std::string exec_id, uint16_t rows,
                                              uint16_t columns) = 0;

  // The problem that the runtime reports, or "" if it is healthy.
  virtual std::string runtime_problem() const = 0;
  virtual std::string runtime_version() const = 0;  // "containerd 1.6.20"
  // What starts new containers, such as "runc" or "crun". Empty until the driver has reported it.
  virtual std::string oci_runtime() const = 0;
};

}  // namespace skep::agent
