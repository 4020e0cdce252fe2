// Converts the write requests of writes.hpp to and from their messages in node_rpc.proto.
//
// Each fields() function lists which struct member is which protobuf field. As in the model's codec
// (core/model/codec/fields.hpp), the same list is used for both encoding and decoding.
// SPDX-License-Identifier: Apache-2.0
#include <tuple>

#include "core/model/codec/fields.hpp"
#include "daemon/manager/writes/writes.hpp"
#include "daemon/transport/node_rpc.pb.h"

namespace skep::manager {

using codec::Is, codec::kReads, codec::OrNone, codec::put;

// Wraps a field whose type is from model::, so that codec::encode() and codec::decode() convert it
// as a whole. It can't be visited field by field here: those field lists are private to core/.
template <class T>
struct FromModel {
  T& value;
};
template <class T>
FromModel(T&) -> FromModel<T>;
#define SKEP_MODEL_FIELD(member) visit(FromModel{value.member}, SKEP_WIRE(member))

template <class T>
void fields(auto& visit, FromModel<T> part) {
  if constexpr (kReads<decltype(visit)>) {
    visit.status = codec::assign(codec::decode(visit.from), part.value);
  } else {
    codec::encode(part.value, &visit.to);
  }
}

// Encodes or decodes a write request that borrows the protobuf message of a stored object. For
// example, UpdateCluster is sent as a Cluster, and `row` is then a temporary Cluster. `members` is
// a std::tie of the request's fields, and `places` is a std::tie of the matching fields of `row`.
// The other fields of `row` are ignored.
void fields_in_row(auto& visit, auto& row, auto field, auto members, auto places) {
  if constexpr (!kReads<decltype(visit)>) places = members;
  visit(FromModel{row}, field);
  if constexpr (kReads<decltype(visit)>) members = places;
}

void fields(auto& visit, Is<UpdateCluster> auto& value) {
  auto& trust = value.trust;
  model::Cluster row;
  const std::array secrets = {std::pair(&trust.worker_token, &row.worker_token),
                              std::pair(&trust.manager_token, &row.manager_token),
                              std::pair(&trust.unlock_key, &row.unlock_key)};
  for (const auto& [secret, text] : secrets) *text = secret->value_or("");
  fields_in_row(visit, row, SKEP_WIRE(cluster),
                std::tie(value.cluster, value.version, value.spec, trust.rotation),
                std::tie(row.id, row.meta.version, row.spec, row.root_rotation));
  if constexpr (kReads<decltype(visit)>) {
    for (const auto& [secret, text] : secrets) {
      if (!text->empty()) *secret = *text;
    }
  }
  SKEP_FIELD_AS(trust.cross_signed_by, cross_signed_by);
}

// Wraps a model::FeatureRequest, so that argument-dependent lookup finds its field list here.
template <class T>
struct OfFeature {
  T& request;
};
template <class T>
OfFeature(T&) -> OfFeature<T>;

template <class T>
void fields(auto& visit, OfFeature<T> value) {
  SKEP_FIELD_AS(request.feature, feature);
  SKEP_FIELD_AS(request.data, data);
}

void fields(auto& visit, Is<UpdateNode> auto& value) {
  model::Node row;
  fields_in_row(visit, row, SKEP_WIRE(node), std::tie(value.node, value.version, value.spec),
                std::tie(row.id, row.meta.version, row.spec));
}

void fields(auto& visit, Is<AdmitNode> auto& value) {
  model::Node row;
  fields_in_row(visit, row, SKEP_WIRE(node),
                std::tie(value.node, value.role, value.availability, value.certificate_expires_at,
                         value.issuer, value.key_digest),
                std::tie(row.id, row.spec.role, row.spec.availability, row.certificate_expires_at,
                         row.trust.issuer, row.trust.key_digest));
}

void fields(auto& visit, Is<JoinGroup> auto& value) {
  SKEP_FIELD(node);
  SKEP_FIELD(address);
  SKEP_FIELD_AS(member.value, raft_id);
  SKEP_FIELD(feature_level);
}

void fields(auto& visit, Is<AddUser> auto& value) {
  visit(FromModel{value.added.user}, SKEP_WIRE(user));
  SKEP_FIELD_AS(added.root_pem, root_pem);
  SKEP_FIELD_AS(added.root_key_pem, root_key_pem);
}

void fields(auto& visit, Is<ChangeScope> auto& value) {
  SKEP_FIELD_AS(change.user, user);
  SKEP_FIELD_AS(change.scope.stacks, stacks);
  SKEP_FIELD_AS(change.scope.grants, grants);
  SKEP_FIELD_AS(change.revokes, revokes);
}

void fields(auto& visit, Is<EndVolumeLease> auto& value) {
  visit(OrNone{value.id}, SKEP_WIRE(id));
  // A manager of 1.0 commits a move so. After a success, its client would mark the live copy as a spare.
  if constexpr (kReads<decltype(visit)>) {
    if (!visit.from.node().empty())
      visit.status = fail(ErrorKind::precondition, "nothing was moved: finish the upgrade first");
  }
}

void fields(auto& visit, Is<RemoveNode> auto& value) {
  SKEP_FIELD(node);
  SKEP_FIELD(force);
}

void fields(auto& visit, Is<RunJob> auto& value) {
  SKEP_FIELD(service);
  SKEP_FIELD(replace);
}

void fields(auto& visit, Is<LeaveGroup> auto& value) {
  SKEP_FIELD(node);
}

void fields(auto& visit, Is<CreateService> auto& value) {
  SKEP_MODEL_FIELD(spec);
}

void fields(auto& visit, Is<UpdateService> auto& value) {
  SKEP_FIELD(service);
  SKEP_FIELD(version);
  SKEP_MODEL_FIELD(spec);
  SKEP_FIELD(canary);
  SKEP_FIELD(goes_back);
}

void fields(auto& visit, Is<RollbackService> auto& value) {
  SKEP_FIELD(service);
  SKEP_FIELD(version);
}

void fields(auto& visit, Is<RemoveService> auto& value) {
  SKEP_FIELD(service);
}

void fields(auto& visit, Is<CreateNetwork> auto& value) {
  SKEP_MODEL_FIELD(spec);
  SKEP_FIELD(ingress);
}

void fields(auto& visit, Is<RemoveNetwork> auto& value) {
  SKEP_FIELD(network);
}

void fields(auto& visit, Is<RemoveImage> auto& value) {
  SKEP_FIELD(reference);
  SKEP_FIELD(force);
}

// Matches FileWrite<Config> and FileWrite<Secret>, const or not.
template <class T, template <class> class FileWrite>
concept IsOfFile = Is<T, FileWrite<model::Config>> || Is<T, FileWrite<model::Secret>>;

void fields(auto& visit, IsOfFile<CreateFile> auto& value) {
  SKEP_MODEL_FIELD(spec);
}

void fields(auto& visit, IsOfFile<UpdateFile> auto& value) {
  SKEP_FIELD(id);
  SKEP_FIELD(version);
  SKEP_MODEL_FIELD(spec);
}

void fields(auto& visit, IsOfFile<RemoveFile> auto& value) {
  SKEP_FIELD(id);
}

// Encodes or decodes the case `name` of ForwardRequest's oneof, which is a write of type `Type`.
// `part` is the expression that the field holds: `write` itself, or a part of it.
#define SKEP_WRITE(Type, name, part)                         \
  if constexpr (kReads<decltype(visit)>) {                   \
    if (visit.from.has_##name()) {                           \
      Type& write = value.template emplace<Type>();          \
      return visit(part, SKEP_WIRE(name));                   \
    }                                                        \
  } else if (const Type* held = std::get_if<Type>(&value)) { \
    const Type& write = *held;                               \
    return put(part, *visit.to.mutable_##name());            \
  }

void fields(auto& visit, Is<Write> auto& value) {
  SKEP_WRITE(UpdateCluster, update_cluster, write);
  SKEP_WRITE(UpdateNode, update_node, write);
  SKEP_WRITE(RemoveNode, remove_node, write);
  SKEP_WRITE(AdmitNode, admit_node, write);
  SKEP_WRITE(JoinGroup, join_group, write);
  SKEP_WRITE(LeaveGroup, leave_group, write);
  SKEP_WRITE(CreateService, create_service, write);
  SKEP_WRITE(UpdateService, update_service, write);
  SKEP_WRITE(RollbackService, rollback_service, write);
  SKEP_WRITE(RemoveService, remove_service, write);
  SKEP_WRITE(PromoteCanary, promote_canary, write.service);
  SKEP_WRITE(RebalanceService, rebalance_service, write.service);
  SKEP_WRITE(RunJob, run_job, write);
  SKEP_WRITE(CreateNetwork, create_network, write);
  SKEP_WRITE(RemoveNetwork, remove_network, write);
  SKEP_WRITE(AddUser, add_user, write);
  SKEP_WRITE(RemoveUser, remove_user, write.name);
  SKEP_WRITE(ChangeScope, change_scope, write);
  SKEP_WRITE(AddImage, add_image, FromModel{write.image});
  SKEP_WRITE(RemoveImage, remove_image, write);
  SKEP_WRITE(LeaseVolumes, lease_volumes, FromModel{write.lease});
  SKEP_WRITE(EndVolumeLease, end_volume_lease, write);
  SKEP_WRITE(ClaimVolume, claim_volume, FromModel{write.claim});
  SKEP_WRITE(model::VolumeChange, change_volume, FromModel{write});
  SKEP_WRITE(model::StackChange, change_stack, FromModel{write});
  SKEP_WRITE(model::FeatureRequest, feature_request, OfFeature{write});
  SKEP_WRITE(model::VolumeNews, volume_news, FromModel{write});
  SKEP_WRITE(model::OperationChange, change_operation, FromModel{write});
  SKEP_WRITE(CreateFile<model::Config>, create_config, write);
  SKEP_WRITE(UpdateFile<model::Config>, update_config, write);
  SKEP_WRITE(RemoveFile<model::Config>, remove_config, write);
  SKEP_WRITE(CreateFile<model::Secret>, create_secret, write);
  SKEP_WRITE(UpdateFile<model::Secret>, update_secret, write);
  SKEP_WRITE(RemoveFile<model::Secret>, remove_secret, write);
  SKEP_ASSERT(kReads<decltype(visit)>, "every kind of write has a row");
  if constexpr (kReads<decltype(visit)>)
    visit.status = fail(ErrorKind::unimplemented, "the leader does not know this kind of write");
}

void encode(const Write& write, rpc::ForwardRequest* to) {
  put(write, *to);
}

Result<Write> decode(const rpc::ForwardRequest& from) {
  Write write;
  SKEP_TRY(codec::get(from, write));
  return write;
}

}  // namespace skep::manager
