// The spec, the create request and the stored record of a standalone container (`docker run`).
//
// The container itself is described by a TaskSpec, so that it shares its setup code with tasks. The
// other fields cover what a service would otherwise decide: when it is restarted, and when removed.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "core/model/objects.hpp"

namespace skep::agent {

// agent.db stores the numbers of this enum and of StandaloneStage, so only append to them.
enum class RestartRule : uint8_t { no, on_failure, unless_stopped, always };

// Published port ranges, as in `-p 8000-8010:80`. Maps an index into `host_ports` to the first and
// last port number from which the node may choose.
using PortRanges = std::map<size_t, std::pair<uint16_t, uint16_t>>;

struct StandaloneSpec {
  // The container's settings. Its published ports are `task.host_ports`. For `task.networks`, see
  // core/rules/network_attachments.hpp.
  model::TaskSpec task;
  RestartRule restart = RestartRule::no;
  int64_t restarts_max = 0;  // with on_failure; 0: no limit
  bool auto_remove = false;
  bool stdin_once = false;  // its input ends when that of the first attached client does
  std::vector<std::string> exposed_ports{};  // "80/tcp", beside the image's
  // JSON: the fields of the client's request that `inspect` shows as they were given.
  std::string as_given{};
  // The id of the container in whose network namespace this container runs. Its own network is
  // "none" then.
  std::string network_of{};
  PortRanges port_ranges{};
};

// What `docker create` asks for.
struct StandaloneRequest {
  std::string name;  // empty: one is made up
  StandaloneSpec spec;
  // Paths that get an anonymous volume, unless they have a mount.
  std::vector<std::string> volumes{};
  std::string volume_driver{};              // for `volumes` and the image's volumes; empty: local
  std::vector<std::string> volumes_from{};  // "NAME[:ro|:rw]"; the API turns them into mounts
  bool publish_all = false;                 // each exposed port without a binding gets one
  std::vector<uint16_t> console_size{};     // rows and columns, for its first start
  std::string oci_runtime{};                // of --runtime; the API accepts only the node's own
};

// Where a standalone container is in its life cycle. A stage such as `starting` is stored before
// the operation begins, so that skepd can finish an interrupted operation after a restart.
enum class StandaloneStage : uint8_t {
  creating,    // its client has no answer yet; the next skepd removes it
  idle,        // created or exited
  starting,    // its process may or may not run
  running,     // or paused
  restarting,  // exited, and waiting for its next start
  removing,
};

// What the node stores about a standalone container, besides its StoredContainer.
struct StandaloneRecord {
  std::string id;  // 64 hex
  std::string name;
  StandaloneSpec spec;
  std::string image_id{};                        // what the spec's reference meant at creation
  std::vector<std::string> anonymous_volumes{};  // made for it; removed with it on request
  std::vector<uint16_t> port_numbers{};          // of the spec's ports, from a start to the release
  StandaloneStage stage = StandaloneStage::creating;
  bool stopped_by_user = false;  // since its last start
  int64_t restarts = 0;          // automatic restarts since a user last started it
  int64_t exit_code = 0;
  bool oom_killed = false;
  std::string error{};  // why its last start failed
  model::WallTime created_at{};
  model::WallTime started_at{};   // zero: never
  model::WallTime finished_at{};  // zero: never
};

}  // namespace skep::agent
