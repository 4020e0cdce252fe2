// The API server's settings, and facts that it reports to clients, such as skep's version. They are
// plain values from the daemon's configuration.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <chrono>
#include <functional>
#include <string>
#include <vector>

#include "core/base/time.hpp"
#include "core/model/bridge_pools.hpp"

namespace skep::api {

inline constexpr char kApiVersion[] = "1.47";
inline constexpr char kMinApiVersion[] = "1.24";

struct Options {
  std::string version;     // of skep, "1.0.0"
  std::string git_commit;  // may be empty
  std::string data_dir;    // shown as the docker root directory
  std::string hostname;    // empty: the machine's
  // The ranges for the subnets of user-defined bridges.
  std::vector<model::Cidr> bridge_pools = model::default_bridge_pools();
  std::function<model::WallTime()> now;  // the daemon clock; required
  std::string listen;                    // the setting api.listen; see tls_listener.hpp
  std::vector<std::string> names;        // more host names for that listener's certificate
  // A request that has begun is refused if nothing more arrives for this long.
  std::chrono::nanoseconds silence_max = std::chrono::seconds(30);
  // For the programs that a feature starts: the folder that has them, and the path of the socket at
  // which they reach this API as an administrator.
  std::string programs_dir{};
  std::string admin_socket{};
  std::string run_dir{};  // a reboot empties it
};

}  // namespace skep::api
