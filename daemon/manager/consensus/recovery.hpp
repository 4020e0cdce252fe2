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

// Makes this log's member the group's only one. Errors: precondition if the log holds no cluster;
// otherwise disk errors.
Result<raft::Generation> force_group_of_one(storage::LogStore& log, const Survivor& survivor,
                                            model::WallTime now, uint64_t random);

// New credentials for the log's own node, signed with the root key in the log. Changes nothing.
// Errors: precondition if the log doesn't list that node as a manager; otherwise disk errors.
Result<pki::NodeCredentials> credentials_from_log(storage::LogStore& log, model::WallTime now);

struct RestoredGroup {
  pki::NodeCredentials credentials;
  std::optional<storage::UnlockKey> unlock_key;  // the log's key, if the swarm is locked
};

// Creates a machine's first log from an archive. The machine becomes the same cluster's only
// manager, with a new generation and raft id. The returned credentials are signed by the
// cluster's root, and persisting them commits the restore. A locked swarm's log is locked before
// anything is written to it. Errors: invalid if the archive holds no cluster state; conflict if a
// log exists.
Result<RestoredGroup> restore_group(storage::LogStore& log, const storage::Archive& archive,
                                    const Survivor& survivor, model::WallTime now, uint64_t random);

}  // namespace skep::manager
