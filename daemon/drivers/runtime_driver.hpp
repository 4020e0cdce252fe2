// The client through which skepd calls the container runtime driver (skep/runtime.h; see also
// client.hpp). It describes containers with the types of core/model.
//
// Calls to create, start, stop and remove one container run in order. Reads, `wait` and `signal`
// don't queue behind them: a `kill` must get through during a `stop` with a long timeout. Times are
// RFC 3339 text.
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

// A container's log settings beyond folder and size limits. skep/runtime.h explains each field.
struct LogExtras {
  bool discard = false;
  bool compress = false;
  int64_t buffer_bytes = 0;
  std::string tag;
  model::Labels attrs;
  std::optional<model::LogServer> forward;
  bool operator==(const LogExtras&) const = default;
};

// Describes a container for RuntimeDriver::create().
struct ContainerRequest {
  std::string id;  // 64 hex, chosen by us
  // `spec.image` is a fully qualified reference or an image id. `mounts` replaces `spec.mounts`.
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

// Converts mounts to the form used in a driver request.
std::vector<Mount> driver_mounts(const std::vector<ContainerMount>& mounts);

class RuntimeDriver : public RuntimeClient {
 public:
  using RuntimeClient::RuntimeClient;

  // Creates a container. Errors: unimplemented if it needs a capability that the driver lacks.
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
  // Kills an exec process and, if the driver can, its children. The caller must still wait for it.
  virtual Reply<void> exec_kill(std::string id, std::string exec_id);
};

}  // namespace skep::drivers
