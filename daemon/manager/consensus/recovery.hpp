// Disaster recovery: recreates the raft group on disk with this manager as its only member, from
// the manager's own log or from a saved snapshot.
//
// The change is atomic. One log store transaction writes the group's new generation number, the
// one-voter configuration (core/raft/forced_group.hpp) and the resulting rows
// (core/requests/recovery.hpp). The log must not be in use meanwhile: stop its RaftMember first.
//
// Blocks on the disk, for as long as loading the log takes.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "core/base/result.hpp"
#include "core/model/objects.hpp"
#include "core/store/state.hpp"
#include "daemon/pki/pki.hpp"
#include "daemon/storage/archive.hpp"
#include "daemon/storage/log_store.hpp"

namespace skep::manager {

struct Survivor {
  model::NodeId node;   // keeps its row, if it has one
  std::string address;  // host:port, as other nodes reach it
};

// Rewrites the raft log so that the manager that owns it is the only member of the raft group, as
// for `--force-new-cluster`. Errors: precondition if the log holds no cluster; otherwise disk
// errors.
Result<raft::Generation> force_group_of_one(storage::LogStore& log, const Survivor& survivor,
                                            model::WallTime now, uint64_t random);

// Creates TLS credentials for the manager that owns this raft log, signed with the root CA's key
// that the log contains. Changes nothing. Errors: precondition if the log doesn't list that node as
// a manager; otherwise disk errors.
Result<pki::NodeCredentials> credentials_from_log(storage::LogStore& log, model::WallTime now);

struct RestoredGroup {
  pki::NodeCredentials credentials;
  std::optional<storage::UnlockKey> unlock_key;            // the log's key, if the swarm is locked
  std::map<model::NodeId, std::string> former_managers{};  // their addresses in the archive
};

// When a forced or restored group was formed, rounded up to a second. Its generation counts the seconds, so
// that the later of two recoveries wins even if it begins with an older snapshot.
model::WallTime formed_at(raft::Generation generation);

// Creates this machine's raft log from `archive`, a backup of a cluster's state. The machine
// becomes that cluster's only manager. It gets a new raft id, and the raft group gets a new
// generation number, which tells it apart from the old group. The returned credentials are signed
// by the cluster's root CA; the restore takes effect when the caller saves them. If the cluster has
// an unlock key, the log is locked with it before anything is written. Errors: invalid if the
// archive holds no cluster state; conflict if a log exists.
Result<RestoredGroup> restore_group(storage::LogStore& log, const storage::Archive& archive,
                                    const Survivor& survivor, model::WallTime now, uint64_t random);

}  // namespace skep::manager
