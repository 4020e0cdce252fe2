// The client of the container runtime: the operations of skep/runtime.h (see client.hpp), with
// containers in the model's terms.
//
// Changes that must be ordered (create, start, stop, remove) are keyed by container. Reads and
// waits have no key. Neither does signal, because `kill` must get through during a `stop` with a
// long grace period. Times are RFC 3339 text.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "clients/runtime.hpp"
#include "core/model/objects.hpp"
#include "core/rules/log_drivers.hpp"

namespace skep::drivers {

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

// Further settings of a log. skep/runtime.h has the meanings.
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
  bool files_only = false;  // with keep_files: only the files are made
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

// The mounts as a driver gets them.
std::vector<Mount> driver_mounts(const std::vector<ContainerMount>& mounts);

class RuntimeDriver : public RuntimeClient {
 public:
  using RuntimeClient::RuntimeClient;

  // Errors: also unimplemented, if the request needs a capability that the driver lacks.
  virtual Reply<CreatedContainer> create(ContainerRequest request);
  virtual Reply<ContainerState> inspect(std::string id);
  // The size in bytes of the files that the container has written; 0 if the driver can't measure
  // it.
  virtual Reply<int64_t> size(std::string id);
  virtual Reply<std::vector<ContainerState>> list();
  // The number of the container's processes and threads; 0 if the driver can't count them.
  virtual Reply<int64_t> process_count(std::string id);
  // Gives a running container the resources of `request`. The rest of the request is ignored.
  virtual Reply<void> update(ContainerRequest request);
  // Kills the process and, if the driver can, its children. It must still be waited for.
  virtual Reply<void> exec_kill(std::string id, std::string exec_id);
};

}  // namespace skep::drivers
