// What `volume backup`, `restore` and `move` share: finding a volume, leasing it, and reading it.
//
// daemon/api/skep/volume_copies.cpp and volume_leases.cpp describe the requests. All calls block,
// and print their warnings to standard error.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "cli/client/connection.hpp"
#include "cli/client/daemon.hpp"

namespace skep::cli {

// A place where a volume is or could be: a node and a volume name. `kind` says what exists there.
struct VolumeSite {
  enum class Kind : uint8_t {
    missing,
    spare,  // a copy that a move has left behind, or a standby copy
    local,
    shared,   // other nodes reach the same data, or it is a tmpfs
    cluster,  // requests go to the manager until a volume lease has chosen a node
  };
  Daemon daemon;
  std::string node;  // the node's id; empty if the client doesn't talk to a manager
  std::string hostname;
  std::string name;
  Kind kind = Kind::missing;
  bool on_many_nodes = false;  // containers of several nodes may use its data at once
  std::string settings{};      // the JSON that creates such a volume

  // Returns the API path "/skep/v1/volumes/NAME/ACTION".
  std::string path(const std::string& action) const;
  // Fails with not_found if the node has no such volume.
  Status exists() const;
};

// Returns the kind of `volume`, which is an object of the Engine API.
VolumeSite::Kind volume_kind(const Json& volume);

// Looks the volume `name` up on `node`, which is a host name or an id. A bind's path counts as missing.
Result<VolumeSite> volume_on(const Daemon& manager, const std::string& node,
                             const std::string& name);
enum class VolumeAccess : uint8_t { read, write };

// Finds the node that has the volume `name`. If `node` is given, looks only there. Otherwise looks
// on the node where a service uses the volume. If no service uses it, searches all nodes, ignoring
// old copies left by `volume move`. If no node has the volume, returns the node where a service
// last had it, or else the daemon's own node. Errors: conflict if the user must choose the node;
// the message ends with `advice`.
Result<VolumeSite> find_volume(const Daemon& daemon, const std::optional<std::string>& node,
                               const std::string& name, VolumeAccess access = VolumeAccess::read,
                               const std::string& advice = "choose a node with --node");

// Reserves volumes for a backup or restore while this object lives: the manager ends the
// reservation (the lease) when this object's connection closes. A background thread keeps renewing
// the lease. If this process is suspended, the renewals stop and the lease expires.
class VolumeLease {
 public:
  struct Wish {
    std::vector<std::string> volumes;
    std::string node;     // empty for a cluster volume
    std::string purpose;  // "a backup"
    bool stops_users = false;
    bool writes = false;
  };
  static Result<VolumeLease> take(const Daemon& manager, const Wish& wish);

  const std::string& id() const { return id_; }
  // Waits until the volumes that this lease reserves can be copied: they are attached to a node,
  // and the tasks that must stop for the copy have stopped. Returns the id of the node that has the
  // volumes.
  Result<std::string> wait() const;
  // Ends the lease, so that the volumes are no longer reserved. Fails if the lease was already lost,
  // for example because it expired.
  Status end() const;
  // Calls `write`, which outputs backup data and may block, as on a full pipe. If it blocks for
  // `stall`, this lease on the volumes is no longer renewed, so that they don't stay reserved
  // forever. The default is the time after which the node has aborted a stalled backup.
  Status during(const std::function<Status()>& write,
                std::chrono::minutes stall = std::chrono::minutes(2)) const;

 private:
  VolumeLease(Daemon manager, std::string id, Connection keeper);

  Daemon manager_;
  std::string id_;
  std::unique_ptr<std::atomic<int>> renewals_left_;  // shared with the thread; during() lowers it
  std::jthread renewer_;                             // owns the connection
};

// Checks that a restore would be accepted, before any container that uses the volume is stopped.
Status check_restore(const Daemon& daemon, VolumeSite site, std::string query);

// Reserves the volume with a lease if the backup or restore needs one: always for a cluster volume,
// and for a local volume if its tasks must be stopped. For a cluster volume, also points `site` at
// the node chosen for the copy, and adds the lease's id to `query`.
Result<std::optional<VolumeLease>> lease_for_copy(const Daemon& daemon, VolumeLease::Wish wish,
                                                  VolumeSite& site, std::string& query);

struct VolumeRead {
  uint64_t bytes = 0;  // the space that the files take on their disk
  uint64_t files = 0;
  // The archive's last bytes, held back. The caller writes them only once everything has succeeded,
  // so that a failed backup is recognizable as a truncated archive.
  std::string tail;
};

// Asks the volume's node to back it up or to measure its size. `action` is the end of the request's
// URL, "backup?..." or "measure?...". `write` gets the archive except for its last bytes, which are
// returned in VolumeRead::tail. `progress` gets the size of the files read so far.
Result<VolumeRead> read_volume(const VolumeSite& site, const std::string& action,
                               const std::function<Status(std::string_view)>& write,
                               const std::function<void(uint64_t)>& progress,
                               std::chrono::milliseconds timeout = {});

}  // namespace skep::cli
