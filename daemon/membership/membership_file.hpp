// membership.json: the addresses a node needs to find its cluster again after a restart.
//
// The node's identity is in its certificate; this file holds only its own and the managers'
// addresses. It is replaced atomically by renaming a temporary file.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <filesystem>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/model/result.hpp"
#include "daemon/agent/session/session.hpp"

namespace skep::membership {

struct MembershipFile {
  std::string listen_address;     // host:port; used by managers only
  std::string advertise_address;  // host:port of a manager, host of a worker
  std::vector<agent::ManagerAddress> managers;
  raft::Generation generation;    // of the manager group; initially the first
  std::string data_path_address;  // the IPv4 address that the node claims for its tunnels; or empty
  // For each of the node's addresses above, the interface whose first address it was, if any.
  std::map<std::string, std::string> interfaces;
  std::chrono::milliseconds spread{};  // paces the node's dials (core/dispatcher/timing.hpp)
};

Status save_membership(const std::filesystem::path& file, const MembershipFile& membership);
// Returns nullopt if the file doesn't exist.
Result<std::optional<MembershipFile>> load_membership(const std::filesystem::path& file);

}  // namespace skep::membership
