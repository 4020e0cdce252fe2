// The write requests that any manager accepts, as plain structs. The leader performs them, and
// other managers forward them to it.
//
// Each struct stands for one API or node RPC call. The manager that receives the call fills in all
// that it must determine itself, such as new secrets and addresses. perform() applies the write to
// a draft and returns the caller's result. To add a write, add a struct here, a message in
// node_rpc.proto, its fields in write_codec.cpp and a case in perform(). A feature needs none of
// that: it sends a model::FeatureRequest.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>
#include <string>
#include <variant>

#include "core/base/ids.hpp"
#include "core/base/result.hpp"
#include "core/model/objects.hpp"
#include "core/raft/types.hpp"
#include "core/requests/image_requests.hpp"
#include "core/requests/requests.hpp"
#include "core/requests/user_requests.hpp"
#include "core/rules/features.hpp"
#include "core/rules/files.hpp"
#include "core/store/draft.hpp"

namespace skep::rpc {
class ForwardRequest;
}

namespace skep::manager {

struct UpdateCluster {
  model::ClusterId cluster;
  uint64_t version = 0;
  model::ClusterSpec spec;
  requests::TrustChange trust;
};
struct UpdateNode {
  model::NodeId node;
  uint64_t version = 0;
  model::NodeSpec spec;
};
struct RemoveNode {
  model::NodeId node;
  bool force = false;
};
struct CreateService {
  model::ServiceSpec spec;
};
struct UpdateService {
  model::ServiceId service;
  uint64_t version = 0;
  model::ServiceSpec spec;
  uint64_t canary = 0;     // slots after which the update stops; 0: no limit
  bool goes_back = false;  // see Rollout::goes_back
};
struct PromoteCanary {
  model::ServiceId service;
};
struct RebalanceService {
  model::ServiceId service;
};
// Runs a scheduled job now.
struct RunJob {
  model::ServiceId service;
  bool replace = false;  // stops a run that is still going
};
// Restores the service's previous spec.
struct RollbackService {
  model::ServiceId service;
  uint64_t version = 0;
};
struct RemoveService {
  model::ServiceId service;
};
struct CreateNetwork {
  model::NetworkSpec spec;
  bool ingress = false;
};
struct RemoveNetwork {
  model::NetworkId network;
};
// Writes for configs and secrets: `File` is model::Config or model::Secret.
template <class File>
struct CreateFile {
  model::FileSpec spec;
};
template <class File>
struct UpdateFile {
  store::IdOf<File> id;
  uint64_t version = 0;
  model::FileSpec spec;
};
template <class File>
struct RemoveFile {
  store::IdOf<File> id;
};
struct AddUser {
  requests::NewUser added;
};
struct RemoveUser {
  std::string name;
};
struct ChangeScope {
  requests::ScopeChange change;
};
struct AddImage {
  model::StoredImage image;
};
struct RemoveImage {
  std::string reference;
  bool force = false;  // even if a rollback needs it
};
// Reserves volumes for a backup, a restore or a move. If `lease` has an id, renews that existing
// reservation instead.
struct LeaseVolumes {
  model::Operation lease;
};
struct EndVolumeLease {
  model::OperationId id;
};
// For `skep import`: records which machine holds the local volume of a service's replica (slot),
// before that replica has run there.
struct ClaimVolume {
  model::VolumeClaim claim;  // see data::claim_at()
};
struct AdmitNode {
  model::NodeId node;
  model::NodeRole role = model::NodeRole::worker;
  model::NodeAvailability availability = model::NodeAvailability::active;
  model::WallTime certificate_expires_at;
  model::Issuer issuer;      // of its certificate
  std::string key_digest{};  // of the public key in its certificate
};
// A node's request to join the raft group. The node must already have a manager's certificate.
struct JoinGroup {
  model::NodeId node;
  std::string address;  // host:port
  raft::RaftId member;  // its log's raft id; zero if it has no log
  // The highest feature level that the node's skepd supports. The level says which fields of the
  // cluster's state that skepd understands.
  model::FeatureLevel feature_level = model::FeatureLevel::base;
};
// A request to remove a manager from the raft group permanently.
struct LeaveGroup {
  model::NodeId node;
};

#define SKEP_FILE_WRITES(Type, noun) \
  , CreateFile<model::Type>, UpdateFile<model::Type>, RemoveFile<model::Type>
using Write =
    std::variant<UpdateCluster, UpdateNode, RemoveNode, CreateService, UpdateService, RemoveService,
                 AdmitNode, JoinGroup, LeaveGroup, AddUser, RemoveUser, ChangeScope, AddImage,
                 RemoveImage, model::VolumeChange, LeaseVolumes, EndVolumeLease, ClaimVolume,
                 model::StackChange, model::FeatureRequest, model::VolumeNews,
                 model::OperationChange, PromoteCanary, RebalanceService, RunJob, RollbackService,
                 CreateNetwork, RemoveNetwork SKEP_FILE_KINDS(SKEP_FILE_WRITES)>;
#undef SKEP_FILE_WRITES

// What the leader knows about the raft members, beyond what the store records.
struct GroupFacts {
  raft::Configuration configuration;
  std::function<bool(raft::RaftId)> reachable;
};

// Whether the write creates an object or adds replicas. A leader with a full disk refuses only such
// writes, since any other write may help to free space. Creating a job is exempt, because a job may
// free space too.
bool needs_disk_space(const Write& write, const store::View& view);

// Applies `write` to `draft`, the uncommitted transaction. On error, `draft` is unchanged. The
// result depends on the write: the id of a created object, the raft id for JoinGroup, the number of
// moves for a rebalance, and otherwise "".
Result<std::string> perform(const Write& write, store::Draft& draft, const GroupFacts& facts,
                            model::IdSource& ids, model::WallTime now);

// Checks that the write uses only fields that all managers understand, according to the cluster's
// feature level. Call this before forwarding a write to the leader. perform() makes the same check
// there, but a leader that runs an older version wouldn't notice fields that it doesn't know.
Status readable_by_all(const Write& write, const store::View& view);

void encode(const Write& write, rpc::ForwardRequest* to);
Result<Write> decode(const rpc::ForwardRequest& from);

}  // namespace skep::manager
