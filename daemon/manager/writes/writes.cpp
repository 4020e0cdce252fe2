// Applies writes to a draft, and enforces the rules on which nodes may be managers.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/manager/writes/writes.hpp"

#include <fmt/core.h>

#include <algorithm>

#include "core/data/changes.hpp"
#include "core/data/operations.hpp"
#include "core/requests/feature_level.hpp"
#include "core/requests/file_requests.hpp"
#include "core/requests/job_requests.hpp"
#include "core/requests/network_requests.hpp"
#include "core/requests/requests.hpp"
#include "core/requests/rollout_requests.hpp"
#include "core/requests/stack_requests.hpp"
#include "core/requests/volume_requests.hpp"
#include "core/rules/modes.hpp"
#include "core/rules/service_warnings.hpp"
#include "daemon/base/log.hpp"

namespace skep::manager {
namespace {

using model::NodeRole;

raft::RaftId member_of(const model::Node& node) {
  return {node.manager ? node.manager->raft_id : 0};
}

// Checks that the currently reachable members would still form a quorum without this one.
Status may_lose(const model::Node& node, const GroupFacts& facts) {
  const raft::RaftId member = member_of(node);
  const std::vector<raft::RaftId>& voters = facts.configuration.voters;
  if (voters.size() < 2) return {};  // the last voter is never removed
  if (std::find(voters.begin(), voters.end(), member) == voters.end()) return {};
  size_t answering = 0;
  for (const raft::RaftId voter : voters) {
    answering += voter != member && facts.reachable(voter) ? 1 : 0;
  }
  const size_t left = voters.size() - 1;
  if (answering >= left / 2 + 1) return {};
  return fail(ErrorKind::precondition,
              fmt::format("node {} can't be removed from the managers: of the {} that would be "
                          "left, only {} can be reached, which is not a quorum; bring the "
                          "unreachable managers back first",
                          node.id.str(), left, answering));
}

bool adds_replicas(const model::ServiceSpec& spec, const store::Row<model::Service>& present,
                   const store::View& view) {
  if (!present) return !model::is_job(spec.mode);
  const store::Row<model::ServiceSpec> old_spec = view.spec_of(*present);
  const auto* before = std::get_if<model::Replicated>(&old_spec->mode);
  const auto* after = std::get_if<model::Replicated>(&spec.mode);
  return before && after && after->replicas > before->replicas;
}

struct SpaceNeed {
  const store::View& view;

  bool operator()(const CreateService& write) const {
    return adds_replicas(write.spec, nullptr, view);
  }
  bool operator()(const UpdateService& write) const {
    return adds_replicas(write.spec, view.service(write.service), view);
  }
  bool operator()(const model::StackChange& write) const {
    return !write.networks.empty() || !write.configs.empty() || !write.secrets.empty() ||
           std::ranges::any_of(write.services, [this](const model::ServiceSpec& spec) {
             return adds_replicas(spec, view.service_by_name(spec.name), view);
           });
  }
  bool operator()(const model::VolumeChange& write) const {
    return write.kind == model::VolumeChange::Kind::create;
  }
  bool operator()(const CreateNetwork&) const { return true; }
  bool operator()(const AddImage&) const { return true; }
  template <class File>
  bool operator()(const CreateFile<File>&) const {
    return true;
  }
  bool operator()(const auto&) const { return false; }
};

struct Performer {
  store::Draft& draft;
  const GroupFacts& facts;
  model::IdSource& ids;
  model::WallTime now;

  Result<std::string> nothing(Status done) {
    if (!done) return fail(done.error());
    return std::string();
  }

  Result<std::string> operator()(const UpdateCluster& write) {
    return nothing(requests::update_cluster(draft, write.version, write.spec, write.trust));
  }
  Result<std::string> operator()(const UpdateNode& write) {
    const store::Row<model::Node> node = draft.node(write.node);
    if (node && node->spec.role == NodeRole::manager && write.spec.role == NodeRole::worker) {
      SKEP_TRY(may_lose(*node, facts));
    }
    const bool promoted =
        node && node->spec.role == NodeRole::worker && write.spec.role == NodeRole::manager;
    // Refuse to promote a node whose skepd is too old to understand all fields that the cluster may
    // store (the cluster's feature level). A node without a host name hasn't reported its own level
    // yet, and is checked later, when it joins the raft group.
    if (promoted && !node->description.hostname.empty()) {
      SKEP_TRY(
          requests::can_manage(draft, node->description.feature_level, requests::described(*node)));
    }
    return nothing(requests::update_node(draft, write.node, write.version, write.spec));
  }
  Result<std::string> operator()(const RemoveNode& write) {
    return nothing(requests::remove_node(draft, write.node, write.force, now));
  }
  Result<std::string> operator()(const CreateService& write) {
    SKEP_TRY_ASSIGN(const model::ServiceId made, requests::create_service(draft, write.spec, ids));
    // Log the warnings. The API's answer has them too, but `docker stack deploy` discards them when
    // it creates a service.
    for (const std::string& warning : model::service_warnings(write.spec, data::local_in(draft))) {
      base::log_warning("manager", "service " + write.spec.name + ": " + warning);
    }
    return made.str();
  }
  Result<std::string> operator()(const model::StackChange& write) {
    return nothing(requests::change_stack(draft, write, ids, now));
  }
  Result<std::string> operator()(const ClaimVolume& write) {
    return nothing(data::claim_at(draft, write.claim, ids, now));
  }
  Result<std::string> operator()(const PromoteCanary& write) {
    return nothing(requests::promote_canary(draft, write.service));
  }
  Result<std::string> operator()(const RebalanceService& write) {
    SKEP_TRY_ASSIGN(const size_t moves, requests::rebalance_service(draft, write.service, now));
    return std::to_string(moves);
  }
  Result<std::string> operator()(const RunJob& write) {
    using requests::IfRunning;
    return nothing(requests::run_job(draft, write.service,
                                     write.replace ? IfRunning::replace : IfRunning::refuse));
  }
  Result<std::string> operator()(const UpdateService& write) {
    if (write.canary != 0) {
      return nothing(
          requests::begin_canary(draft, write.service, write.version, write.spec, write.canary));
    }
    SKEP_TRY(requests::update_service(draft, write.service, write.version, write.spec));
    if (write.goes_back) requests::go_back_on_failure(draft, write.service);
    return nothing(Status());
  }
  Result<std::string> operator()(const RollbackService& write) {
    return nothing(requests::rollback_service(draft, write.service, write.version));
  }
  Result<std::string> operator()(const RemoveService& write) {
    return nothing(requests::remove_service(draft, write.service));
  }
  Result<std::string> operator()(const CreateNetwork& write) {
    const auto role =
        write.ingress ? requests::NetworkRole::ingress : requests::NetworkRole::overlay;
    return requests::create_network(draft, write.spec, ids, role).map(&model::NetworkId::str);
  }
  Result<std::string> operator()(const RemoveNetwork& write) {
    return nothing(requests::remove_network(draft, write.network));
  }
  template <class File>
  Result<std::string> operator()(const CreateFile<File>& write) {
    SKEP_TRY_ASSIGN(const auto made, requests::create_file<File>(draft, write.spec, ids));
    return made.str();
  }
  template <class File>
  Result<std::string> operator()(const UpdateFile<File>& write) {
    return nothing(requests::update_file<File>(draft, write.id, write.version, write.spec));
  }
  template <class File>
  Result<std::string> operator()(const RemoveFile<File>& write) {
    return nothing(requests::remove_file<File>(draft, write.id));
  }
  Result<std::string> operator()(const model::FeatureRequest& write) {
    return nothing(model::apply_feature_request(draft, write, ids, now));
  }
  Result<std::string> operator()(const model::VolumeNews& write) {
    return nothing(data::note(draft, write, ids, now));
  }
  Result<std::string> operator()(const AddUser& write) {
    return nothing(requests::add_user(draft, write.added));
  }
  Result<std::string> operator()(const RemoveUser& write) {
    return nothing(requests::remove_user(draft, write.name));
  }
  Result<std::string> operator()(const ChangeScope& write) {
    return nothing(requests::change_scope(draft, write.change));
  }
  Result<std::string> operator()(const AddImage& write) {
    return nothing(requests::add_stored_image(draft, write.image));
  }
  Result<std::string> operator()(const RemoveImage& write) {
    const requests::ImageUse spared =
        write.force ? requests::ImageUse::present : requests::ImageUse::present_or_rollback;
    return nothing(requests::remove_stored_image(draft, write.reference, spared));
  }
  Result<std::string> operator()(const model::VolumeChange& write) {
    return requests::change_volume(draft, write, ids, now).map(&model::VolumeId::str);
  }
  Result<std::string> operator()(const LeaseVolumes& write) {
    return data::take_hold(draft, write.lease, ids, now).map(&model::OperationId::str);
  }
  Result<std::string> operator()(const EndVolumeLease& write) {
    return nothing(data::end_hold(draft, write.id));
  }
  Result<std::string> operator()(const model::OperationChange& write) {
    return data::change_operation(draft, write, ids, now).map(&model::OperationId::str);
  }
  Result<std::string> operator()(const AdmitNode& write) {
    requests::admit_node(draft, write.node, write.role, write.availability,
                         write.certificate_expires_at, write.issuer, write.key_digest);
    return std::string();
  }
  Result<std::string> operator()(const JoinGroup& write);
  Result<std::string> operator()(const LeaveGroup& write) {
    if (const store::Row<model::Node> node = draft.node(write.node)) {
      SKEP_TRY(may_lose(*node, facts));
    }
    return nothing(requests::demote_node(draft, write.node));
  }
};

// This only assigns a raft id; the leader adds the node to the raft group once it is reachable
// (class Members). A retry returns the same id, so a lost response is harmless.
Result<std::string> Performer::operator()(const JoinGroup& write) {
  const store::Row<model::Node> node = draft.node(write.node);
  if (!node) return fail(ErrorKind::unauthenticated, "this node was removed from the cluster");
  if (node->spec.role != NodeRole::manager) {
    return fail(ErrorKind::denied,
                "node " + write.node.str() + " has not been given the manager role");
  }
  SKEP_TRY(requests::can_manage(draft, write.feature_level, requests::described(*node)));
  const raft::RaftId known = member_of(*node);
  model::Node updated = *node;
  if (known && known == write.member) {
    updated.manager->address = write.address;
    draft.put(std::move(updated));
    return std::to_string(known.value);
  }
  if (known && facts.configuration.is_voter(known)) {
    return fail(ErrorKind::precondition,
                "this node has lost its raft log, including any votes it cast, so it can't "
                "continue as the same manager. Demote node " +
                    write.node.str() +
                    " on another manager; it may then be promoted again, or leave and join again");
  }
  const store::Row<model::Cluster> cluster = draft.cluster();
  SKEP_ASSERT(cluster != nullptr, "a cluster with nodes has its cluster object");
  model::Cluster counted = *cluster;
  for (const raft::RaftId member : facts.configuration.members()) {
    counted.last_raft_id = std::max(counted.last_raft_id, member.value);
  }
  ++counted.last_raft_id;
  updated.manager =
      model::ManagerStatus{counted.last_raft_id, write.address, model::Reachability::unknown};
  const std::string made = std::to_string(counted.last_raft_id);
  draft.put(std::move(counted));
  draft.put(std::move(updated));
  return made;
}

// Older managers would drop what this version writes about data.
Status check_data_is_migrated(const Write& write, const store::View& view) {
  const auto* hold = std::get_if<LeaseVolumes>(&write);
  if (std::holds_alternative<model::OperationChange>(write) ||
      std::holds_alternative<model::VolumeNews>(write) ||
      std::holds_alternative<ClaimVolume>(write) ||
      (hold && (hold->lease.writes || hold->lease.lasting)))
    return requests::needs_level(view, model::FeatureLevel::data_ids, "a change of a volume");
  return {};
}

}  // namespace

bool needs_disk_space(const Write& write, const store::View& view) {
  return std::visit(SpaceNeed{view}, write);
}

Result<std::string> perform(const Write& write, store::Draft& draft, const GroupFacts& facts,
                            model::IdSource& ids, model::WallTime now) {
  SKEP_TRY(check_data_is_migrated(write, draft));
  return std::visit(Performer{draft, facts, ids, now}, write);
}

Status readable_by_all(const Write& write, const store::View& view) {
  if (const auto* create = std::get_if<CreateService>(&write)) {
    return requests::spec_is_readable(view, create->spec);
  }
  if (const auto* update = std::get_if<UpdateService>(&write)) {
    return requests::spec_is_readable(view, update->spec);
  }
  return check_data_is_migrated(write, view);
}

}  // namespace skep::manager
