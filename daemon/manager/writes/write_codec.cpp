// The wire format of writes. Some specs travel inside a row's message; row fields that
// node_rpc.proto doesn't mention are ignored.
// SPDX-License-Identifier: Apache-2.0
#include "core/model/codec/codec.hpp"
#include "core/model/codec/common.hpp"
#include "daemon/manager/writes/writes.hpp"
#include "daemon/transport/node_rpc.pb.h"

namespace skep::manager {
namespace {

template <class File>
constexpr bool kIsSecret = std::is_same_v<File, model::Secret>;

struct Encoder {
  rpc::ForwardRequest* to;

  void operator()(const UpdateCluster& from) {
    model::Cluster row;
    row.id = from.cluster;
    row.meta.version = from.version;
    row.spec = from.spec;
    row.worker_token = from.trust.worker_token.value_or("");
    row.manager_token = from.trust.manager_token.value_or("");
    row.root_rotation = from.trust.rotation;
    row.unlock_key = from.trust.unlock_key.value_or("");
    codec::encode(row, to->mutable_update_cluster()->mutable_cluster());
    to->mutable_update_cluster()->set_cross_signed_by(from.trust.cross_signed_by);
  }
  void operator()(const UpdateNode& from) {
    model::Node row;
    row.id = from.node;
    row.meta.version = from.version;
    row.spec = from.spec;
    codec::encode(row, to->mutable_update_node()->mutable_node());
  }
  void operator()(const RemoveNode& from) {
    to->mutable_remove_node()->set_node(codec::encode_id(from.node));
    to->mutable_remove_node()->set_force(from.force);
  }
  void operator()(const CreateService& from) {
    codec::encode(from.spec, to->mutable_create_service()->mutable_spec());
  }
  void operator()(const UpdateService& from) {
    rpc::UpdateServiceWrite* out = to->mutable_update_service();
    out->set_service(codec::encode_id(from.service));
    out->set_version(from.version);
    out->set_canary(from.canary);
    codec::encode(from.spec, out->mutable_spec());
  }
  void operator()(const PromoteCanary& from) {
    to->set_promote_canary(codec::encode_id(from.service));
  }
  void operator()(const RebalanceService& from) {
    to->set_rebalance_service(codec::encode_id(from.service));
  }
  void operator()(const model::StackChange& from) {
    codec::encode(from, to->mutable_change_stack());
  }
  void operator()(const ClaimVolume& from) {
    codec::encode(from.claim, to->mutable_claim_volume());
  }
  void operator()(const RollbackService& from) {
    to->mutable_rollback_service()->set_service(codec::encode_id(from.service));
    to->mutable_rollback_service()->set_version(from.version);
  }
  void operator()(const RemoveService& from) {
    to->mutable_remove_service()->set_service(codec::encode_id(from.service));
  }
  void operator()(const CreateNetwork& from) {
    codec::encode(from.spec, to->mutable_create_network()->mutable_spec());
    to->mutable_create_network()->set_ingress(from.ingress);
  }
  void operator()(const RemoveNetwork& from) {
    to->mutable_remove_network()->set_network(codec::encode_id(from.network));
  }
  template <class File>
  void operator()(const CreateFile<File>& from) {
    auto* out = kIsSecret<File> ? to->mutable_create_secret() : to->mutable_create_config();
    codec::encode(from.spec, out->mutable_spec());
  }
  template <class File>
  void operator()(const UpdateFile<File>& from) {
    auto* out = kIsSecret<File> ? to->mutable_update_secret() : to->mutable_update_config();
    out->set_id(codec::encode_id(from.id));
    out->set_version(from.version);
    codec::encode(from.spec, out->mutable_spec());
  }
  template <class File>
  void operator()(const RemoveFile<File>& from) {
    auto* out = kIsSecret<File> ? to->mutable_remove_secret() : to->mutable_remove_config();
    out->set_id(codec::encode_id(from.id));
  }
  void operator()(const AddUser& from) {
    codec::encode(from.added.user, to->mutable_add_user()->mutable_user());
    to->mutable_add_user()->set_root_pem(from.added.root_pem);
    to->mutable_add_user()->set_root_key_pem(from.added.root_key_pem);
  }
  void operator()(const RemoveUser& from) { to->set_remove_user(from.name); }
  void operator()(const AddImage& from) { codec::encode(from.image, to->mutable_add_image()); }
  void operator()(const RemoveImage& from) {
    to->mutable_remove_image()->set_reference(from.reference);
    to->mutable_remove_image()->set_force(from.force);
  }
  void operator()(const model::VolumeChange& from) {
    codec::encode(from, to->mutable_change_volume());
  }
  void operator()(const HoldVolumes& from) { codec::encode(from.hold, to->mutable_hold_volumes()); }
  void operator()(const EndHold& from) {
    codec::encode(model::VolumeHold{.id = from.id, .node = from.moved_to}, to->mutable_end_hold());
  }
  void operator()(const AdmitNode& from) {
    model::Node row;
    row.id = from.node;
    row.spec.role = from.role;
    row.spec.availability = from.availability;
    row.certificate_expires_at = from.certificate_expires_at;
    row.trust.key_digest = from.key_digest;
    row.trust.issuer = from.issuer;
    codec::encode(row, to->mutable_admit_node()->mutable_node());
  }
  void operator()(const JoinGroup& from) {
    rpc::JoinGroupWrite* out = to->mutable_join_group();
    out->set_node(codec::encode_id(from.node));
    out->set_address(from.address);
    out->set_raft_id(from.member.value);
    out->set_feature_level(static_cast<uint32_t>(from.feature_level));
  }
  void operator()(const LeaveGroup& from) {
    to->mutable_leave_group()->set_node(codec::encode_id(from.node));
  }
};

Result<Write> decode_cluster(const rpc::UpdateClusterWrite& from) {
  SKEP_TRY_ASSIGN(model::Cluster row, codec::decode(from.cluster()));
  planner::TrustChange trust;
  if (!row.worker_token.empty()) trust.worker_token = std::move(row.worker_token);
  if (!row.manager_token.empty()) trust.manager_token = std::move(row.manager_token);
  trust.rotation = std::move(row.root_rotation);
  if (!row.unlock_key.empty()) trust.unlock_key = std::move(row.unlock_key);
  trust.cross_signed_by = from.cross_signed_by();
  return UpdateCluster{row.id, row.meta.version, std::move(row.spec), std::move(trust)};
}

Result<Write> decode_node(const rpc::UpdateNodeWrite& from) {
  SKEP_TRY_ASSIGN(model::Node row, codec::decode(from.node()));
  return UpdateNode{row.id, row.meta.version, std::move(row.spec)};
}

Result<Write> decode_service(const rpc::UpdateServiceWrite& from) {
  SKEP_TRY_ASSIGN(const auto id,
                  codec::decode_id<model::ServiceId>(from.service(), "forward: service"));
  SKEP_TRY_ASSIGN(model::ServiceSpec spec, codec::decode(from.spec()));
  return UpdateService{id, from.version(), std::move(spec), from.canary()};
}

template <class File>
Result<Write> decode_file(const rpc::CreateFileWrite& from) {
  SKEP_TRY_ASSIGN(model::FileSpec spec, codec::decode(from.spec()));
  return CreateFile<File>{std::move(spec)};
}

template <class File>
Result<Write> decode_file(const rpc::UpdateFileWrite& from) {
  SKEP_TRY_ASSIGN(const auto id, codec::decode_id<store::IdOf<File>>(from.id(), "forward: id"));
  SKEP_TRY_ASSIGN(model::FileSpec spec, codec::decode(from.spec()));
  return UpdateFile<File>{id, from.version(), std::move(spec)};
}

template <class File>
Result<Write> decode_file(const rpc::RemoveFileWrite& from) {
  SKEP_TRY_ASSIGN(const auto id, codec::decode_id<store::IdOf<File>>(from.id(), "forward: id"));
  return RemoveFile<File>{id};
}

Result<Write> decode_admitted(const rpc::AdmitNodeWrite& from) {
  SKEP_TRY_ASSIGN(const model::Node row, codec::decode(from.node()));
  return AdmitNode{
      row.id,           row.spec.role,       row.spec.availability, row.certificate_expires_at,
      row.trust.issuer, row.trust.key_digest};
}

Result<model::NodeId> node_id(const std::string& bytes) {
  return codec::decode_id<model::NodeId>(bytes, "forward: node");
}

}  // namespace

void encode(const Write& write, rpc::ForwardRequest* to) {
  std::visit(Encoder{to}, write);
}

Result<Write> decode(const rpc::ForwardRequest& from) {
  switch (from.write_case()) {
    case rpc::ForwardRequest::kUpdateCluster:
      return decode_cluster(from.update_cluster());
    case rpc::ForwardRequest::kUpdateNode:
      return decode_node(from.update_node());
    case rpc::ForwardRequest::kRemoveNode: {
      SKEP_TRY_ASSIGN(const model::NodeId node, node_id(from.remove_node().node()));
      return RemoveNode{node, from.remove_node().force()};
    }
    case rpc::ForwardRequest::kCreateService: {
      SKEP_TRY_ASSIGN(model::ServiceSpec spec, codec::decode(from.create_service().spec()));
      return CreateService{std::move(spec)};
    }
    case rpc::ForwardRequest::kUpdateService:
      return decode_service(from.update_service());
    case rpc::ForwardRequest::kRollbackService: {
      const rpc::RollbackServiceWrite& rollback = from.rollback_service();
      SKEP_TRY_ASSIGN(const auto id,
                      codec::decode_id<model::ServiceId>(rollback.service(), "forward: service"));
      return RollbackService{id, rollback.version()};
    }
    case rpc::ForwardRequest::kRemoveService: {
      SKEP_TRY_ASSIGN(const auto id, codec::decode_id<model::ServiceId>(
                                         from.remove_service().service(), "forward: service"));
      return RemoveService{id};
    }
    case rpc::ForwardRequest::kCreateNetwork: {
      SKEP_TRY_ASSIGN(model::NetworkSpec spec, codec::decode(from.create_network().spec()));
      return CreateNetwork{std::move(spec), from.create_network().ingress()};
    }
    case rpc::ForwardRequest::kRemoveNetwork: {
      SKEP_TRY_ASSIGN(const auto id, codec::decode_id<model::NetworkId>(
                                         from.remove_network().network(), "forward: network"));
      return RemoveNetwork{id};
    }
    case rpc::ForwardRequest::kCreateConfig:
      return decode_file<model::Config>(from.create_config());
    case rpc::ForwardRequest::kUpdateConfig:
      return decode_file<model::Config>(from.update_config());
    case rpc::ForwardRequest::kRemoveConfig:
      return decode_file<model::Config>(from.remove_config());
    case rpc::ForwardRequest::kCreateSecret:
      return decode_file<model::Secret>(from.create_secret());
    case rpc::ForwardRequest::kUpdateSecret:
      return decode_file<model::Secret>(from.update_secret());
    case rpc::ForwardRequest::kRemoveSecret:
      return decode_file<model::Secret>(from.remove_secret());
    case rpc::ForwardRequest::kAddUser: {
      const rpc::AddUserWrite& add = from.add_user();
      SKEP_TRY_ASSIGN(model::User user, codec::decode(add.user()));
      return AddUser{{std::move(user), add.root_pem(), add.root_key_pem()}};
    }
    case rpc::ForwardRequest::kRemoveUser:
      return RemoveUser{from.remove_user()};
    case rpc::ForwardRequest::kAddImage: {
      SKEP_TRY_ASSIGN(model::HeldImage image, codec::decode(from.add_image()));
      return AddImage{std::move(image)};
    }
    case rpc::ForwardRequest::kRemoveImage:
      return RemoveImage{from.remove_image().reference(), from.remove_image().force()};
    case rpc::ForwardRequest::kChangeVolume: {
      SKEP_TRY_ASSIGN(model::VolumeChange change, codec::decode(from.change_volume()));
      return Write(std::move(change));
    }
    case rpc::ForwardRequest::kHoldVolumes: {
      SKEP_TRY_ASSIGN(model::VolumeHold hold, codec::decode(from.hold_volumes()));
      return HoldVolumes{std::move(hold)};
    }
    case rpc::ForwardRequest::kEndHold: {
      SKEP_TRY_ASSIGN(const model::VolumeHold hold, codec::decode(from.end_hold()));
      return EndHold{hold.id, hold.node};
    }
    case rpc::ForwardRequest::kPromoteCanary: {
      SKEP_TRY_ASSIGN(const auto id, codec::decode_id<model::ServiceId>(from.promote_canary(),
                                                                        "forward: service"));
      return PromoteCanary{id};
    }
    case rpc::ForwardRequest::kRebalanceService: {
      SKEP_TRY_ASSIGN(const auto id, codec::decode_id<model::ServiceId>(from.rebalance_service(),
                                                                        "forward: service"));
      return RebalanceService{id};
    }
    case rpc::ForwardRequest::kChangeStack: {
      SKEP_TRY_ASSIGN(model::StackChange change, codec::decode(from.change_stack()));
      return Write(std::move(change));
    }
    case rpc::ForwardRequest::kClaimVolume: {
      SKEP_TRY_ASSIGN(model::VolumeClaim claim, codec::decode(from.claim_volume()));
      return ClaimVolume{std::move(claim)};
    }
    case rpc::ForwardRequest::kAdmitNode:
      return decode_admitted(from.admit_node());
    case rpc::ForwardRequest::kJoinGroup: {
      SKEP_TRY_ASSIGN(const model::NodeId node, node_id(from.join_group().node()));
      return JoinGroup{node,
                       from.join_group().address(),
                       {from.join_group().raft_id()},
                       model::FeatureLevel{from.join_group().feature_level()}};
    }
    case rpc::ForwardRequest::kLeaveGroup: {
      SKEP_TRY_ASSIGN(const model::NodeId node, node_id(from.leave_group().node()));
      return LeaveGroup{node};
    }
    case rpc::ForwardRequest::WRITE_NOT_SET:
      return fail(ErrorKind::unimplemented, "the leader does not know this kind of write");
  }
  return fail(ErrorKind::unimplemented, "the kind of write is out of range");
}

}  // namespace skep::manager
