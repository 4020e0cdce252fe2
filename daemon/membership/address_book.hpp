// This node's addresses and those of the managers: the in-memory copy of membership.json.
//
// Changing and saving are separate calls, because `swarm init` needs the addresses before the
// cluster exists, when they must not be saved yet. File operations block, unless
// they say otherwise.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <filesystem>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "core/base/result.hpp"
#include "daemon/agent/session/session.hpp"
#include "daemon/base/async/disk_queue.hpp"

namespace skep::membership {

// membership.json: the addresses a node needs to find its cluster again after a restart.
//
// The node's identity is in its certificate; this file holds only its own and the managers'
// addresses. It is replaced atomically by renaming a temporary file.
struct MembershipFile {
  std::string listen_address;     // host:port; used by managers only
  std::string advertise_address;  // host:port of a manager, host of a worker
  std::vector<agent::ManagerAddress> managers;
  raft::Generation generation;    // of the manager group; initially the first
  std::string data_path_address;  // the IPv4 address that the node claims for its tunnels; or empty
  // For each of this node's addresses above, the network interface that last had it as its primary
  // address, if any. If the address changes, the node looks for the new one on that interface.
  std::map<std::string, std::string> interfaces;
  std::chrono::milliseconds spread{};  // paces the node's dials (core/dispatcher/timing.hpp)
  uint16_t metrics_port = 0;     // the cluster's setting, for a start without a manager; 0: none
  std::string metrics_digest{};  // the hash of the metrics token; empty: no token
  // The managers that this node has replaced, by a restore or by `--force-new-cluster`.
  std::vector<agent::ManagerAddress> former_managers{};
};

Status save_membership(const std::filesystem::path& file, const MembershipFile& membership);
// Returns nullopt if the file doesn't exist.
Result<std::optional<MembershipFile>> load_membership(const std::filesystem::path& file);

// The address at which a manager's own agent reaches it, given its listen address.
std::string own_address(const std::string& listen_address);

// The addresses of a cluster's first manager. An empty argument selects the default.
Result<MembershipFile> first_manager_addresses(const std::string& listen_address,
                                               const std::string& advertise_address,
                                               const std::string& data_path_address = "");

class AddressBook {
 public:
  // `disk` must be drained before this object is destroyed.
  AddressBook(const std::filesystem::path& data_dir, async::DiskQueue& disk)
      : path_(data_dir / "membership.json"), disk_(disk) {}

  // These methods use only the in-memory copy, not the file.
  const MembershipFile& get() const { return current_; }
  void set(MembershipFile addresses) { current_ = std::move(addresses); }
  void set_managers(std::vector<agent::ManagerAddress> managers) {
    current_.managers = std::move(managers);
  }

  // These file operations leave the in-memory copy unchanged. remove() logs a failure.
  const std::string& path() const { return path_; }
  Result<std::optional<MembershipFile>> read() const;
  Status save() { return commit(current_); }
  void remove();
  // Like save(), but doesn't wait for a slow disk. A failure is only logged.
  void save_soon();
  // Adopts the generation. Errors: unavailable until it is on the disk, so call it again.
  Status save_generation(raft::Generation generation);

  // Saves `addresses` to the file, and updates the in-memory copy only if that succeeded.
  Status commit(MembershipFile addresses);

  // note() records which network interface has each of the node's addresses. follow() adopts an
  // interface's new address, as after DHCP, and returns whether anything changed. Both save their
  // changes with save_soon(). A failure does no harm, since skepd calls both again at startup.
  void note();
  bool follow();

 private:
  Status write(const MembershipFile& addresses);

  std::string path_;
  async::DiskQueue& disk_;
  std::atomic<uint64_t> written_generation_ = 0;
  MembershipFile current_;
};

}  // namespace skep::membership
