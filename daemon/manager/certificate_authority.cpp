// Issues and renews the nodes' certificates. The root and the tokens are read from the cluster's
// row on each call, so rotations apply at once.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/manager/certificate_authority.hpp"

#include <fmt/core.h>

#include "core/dispatcher/timing.hpp"
#include "core/identity/expiry.hpp"
#include "core/identity/rotation.hpp"
#include "core/identity/token.hpp"
#include "core/model/codec/common.hpp"
#include "core/planner/data_paths.hpp"
#include "core/requests/feature_level.hpp"
#include "core/requests/joins.hpp"
#include "core/requests/requests.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/base/log.hpp"
#include "daemon/transport/node_rpc.pb.h"

namespace skep::manager {
namespace {

// Maximum number of certificates issued to joining nodes but not yet fetched.
constexpr size_t kIssuedMax = 1024;
constexpr std::chrono::seconds kRelayDeadline{4};  // the node itself waits for 5 s

model::NodeAvailability availability_of(proto::NodeAvailability wanted) {
  switch (wanted) {
    case proto::NODE_AVAILABILITY_PAUSE:
      return model::NodeAvailability::pause;
    case proto::NODE_AVAILABILITY_DRAIN:
      return model::NodeAvailability::drain;
    default:
      return model::NodeAvailability::active;
  }
}

Status check_joiners_networks(const store::View& view, const rpc::IssueCertificateRequest& request,
                              std::string_view source) {
  constexpr size_t kRoutesMax = 512;  // as many as a node reports
  std::vector<model::Cidr> routes;
  for (const std::string& text : request.routes()) {
    const std::optional<model::Cidr> route = model::Cidr::parse(text);
    if (route && routes.size() < kRoutesMax) routes.push_back(*route);
  }
  if (source.starts_with("::ffff:")) source.remove_prefix(7);  // the listener takes IPv6 too
  const model::Ipv4 claimed{request.data_path()};
  return requests::may_join(
      view, claimed ? claimed : model::Ipv4::parse(source).value_or(model::Ipv4()), routes);
}

}  // namespace

asio::awaitable<Result<std::string>> CertificateAuthority::get_root(transport::Caller,
                                                                    std::string) {
  // Return only the current root certificate, even during a rotation, because a joining node checks
  // it against the digest in its join token.
  const store::Row<model::Cluster> cluster = queue_.store().cluster();
  if (!cluster) co_return fail(ErrorKind::unavailable, "the cluster does not exist yet");
  rpc::GetRootReply reply;
  reply.set_root_pem(cluster->ca_certificate_pem);
  co_return reply.SerializeAsString();
}

// Rate-limits joins. Requests with an unknown token have a separate limit, so that they can't crowd
// out valid ones. They aren't refused outright: the token may be newer than this manager's store.
Status CertificateAuthority::take_join_permit(const std::string& token) {
  const store::Row<model::Cluster> cluster = queue_.store().cluster();
  const bool valid =
      cluster && identity::role_of_token(token, cluster->worker_token, cluster->manager_token);
  transport::PermitBucket& permits = valid ? valid_tokens_ : unknown_tokens_;
  if (permits.take(base::mono_time())) return {};
  return fail(ErrorKind::unavailable,
              "too many machines ask for certificates at once; try again later");
}

Result<std::string> CertificateAuthority::sign(std::string_view csr, model::NodeId node,
                                               model::NodeRole role) {
  const store::Row<model::Cluster> cluster = queue_.store().cluster();
  if (!cluster) return fail(ErrorKind::unavailable, "the cluster does not exist yet");
  const identity::SigningRoot signer = identity::signing_root(*cluster);
  const pki::KeyAndCertificate root{signer.key_pem, signer.certificate_pem};
  const pki::CertificateOrder order{node, cluster->id, role, cluster->spec.node_cert_expiry};
  SKEP_TRY_ASSIGN(std::string certificate, pki::sign_request(root, csr, order, queue_.date()));
  return certificate + signer.chain_pem;
}

asio::awaitable<Result<std::string>> CertificateAuthority::issue_certificate(
    transport::Caller caller, std::string payload) {
  SKEP_CO_TRY_ASSIGN(const auto request, parse_request<rpc::IssueCertificateRequest>(payload));
  SKEP_CO_TRY(take_join_permit(request.token()));
  const Alive alive = alive_;
  // Catch up with the leader first, in case the token was rotated on another manager.
  SKEP_CO_TRY(co_await leader_.fresh());
  if (alive.expired()) co_return manager_stopping();
  const store::Row<model::Cluster> cluster = queue_.store().cluster();
  if (!cluster) co_return fail(ErrorKind::unavailable, "the cluster does not exist yet");
  const std::optional<model::NodeRole> role =
      identity::role_of_token(request.token(), cluster->worker_token, cluster->manager_token);
  if (!role) {
    co_return fail(ErrorKind::invalid,
                   "invalid join token: it is neither the worker's nor the manager's token of "
                   "this cluster, or it was rotated; `skep swarm join-token ROLE` on a manager "
                   "prints the current one");
  }
  if (queue_.store().totals().nodes >= dispatcher::kNodesMax) {
    co_return fail(
        ErrorKind::exhausted,
        fmt::format("a cluster can have at most {} nodes: remove one with `skep node rm` first",
                    dispatcher::kNodesMax));
  }
  if (*role == model::NodeRole::manager) {
    const model::FeatureLevel reads{request.feature_level()};
    SKEP_CO_TRY(requests::can_manage(queue_.store(), reads, "this node"));
  } else if (const model::Ipv4 claimed{request.data_path()};
             claimed && claimed.str() != caller.remote_address) {
    // Refuse the join if another node already receives its overlay traffic at this address (its
    // data path address). The leader has another check for such duplicates, but that runs only
    // after the node has joined.
    SKEP_CO_TRY(planner::data_path_is_free(queue_.store(), claimed));
  }
  SKEP_CO_TRY(check_joiners_networks(queue_.store(), request, caller.remote_address));
  const model::NodeId node{ids_.next()};
  SKEP_CO_TRY_ASSIGN(std::string certificate, sign(request.csr_pem(), node, *role));
  SKEP_CO_TRY_ASSIGN(const pki::PeerIdentity fresh, pki::identity_of(certificate));
  SKEP_CO_TRY_ASSIGN(const model::Issuer issuer, pki::issuer_info(identity::wanted_root(*cluster)));
  AdmitNode admit{
      node,   *role,           availability_of(request.availability()), fresh.expires_at,
      issuer, fresh.key_digest};
  SKEP_CO_TRY(co_await leader_.write(std::move(admit)));
  if (alive.expired()) co_return manager_stopping();
  issued_[node] = std::move(certificate);
  issued_order_.push_back(node);
  if (issued_order_.size() > kIssuedMax) {
    issued_.erase(issued_order_.front());
    issued_order_.pop_front();
  }
  rpc::IssueCertificateReply reply;
  reply.set_node(codec::id_bytes(node.bits));
  if (*role == model::NodeRole::manager) reply.set_unlock_key(cluster->unlock_key);
  co_return reply.SerializeAsString();
}

asio::awaitable<Result<std::string>> CertificateAuthority::certificate_status(transport::Caller,
                                                                              std::string payload) {
  SKEP_CO_TRY_ASSIGN(const auto request, parse_request<rpc::CertificateStatusRequest>(payload));
  SKEP_CO_TRY_ASSIGN(const auto node, codec::decode_id<model::NodeId>(request.node(), "node"));
  rpc::CertificateStatusReply reply;
  // The certificate may be returned to any caller: it is useless without its private key, which
  // never left the joining node.
  const auto it = issued_.find(node);
  if (it == issued_.end()) {
    reply.set_refused("no certificate was asked for under this node id");
  } else {
    reply.set_certificate_pem(it->second);
  }
  co_return reply.SerializeAsString();
}

asio::awaitable<Result<std::string>> CertificateAuthority::renew_certificate(
    transport::Caller caller, std::string payload) {
  SKEP_CO_TRY_ASSIGN(auto request, parse_request<rpc::RenewCertificateRequest>(payload));
  pki::PeerIdentity& shown = *caller.identity;
  if (request.has_relayed()) {
    if (!shown.is_authority) co_return fail(ErrorKind::denied, "only a manager relays a renewal");
    SKEP_CO_TRY_ASSIGN(shown.node,
                       codec::decode_id<model::NodeId>(request.relayed().node(), "node"));
    shown.key_digest = request.relayed().key_digest();
    shown.expires_at.unix_ns = request.relayed().expired_at_ns();
    shown.is_authority = request.relayed().is_authority();
    caller.expired = !shown.is_authority;
  } else if (!queue_.leading() && (caller.expired || shown.is_authority)) {
    rpc::ExpiredCertificate& relayed = *request.mutable_relayed();
    relayed.set_node(codec::encode_id(shown.node));
    relayed.set_key_digest(shown.key_digest);
    relayed.set_expired_at_ns(shown.expires_at.unix_ns);
    relayed.set_is_authority(shown.is_authority);
    payload = request.SerializeAsString();
    co_return co_await leader_.forward(identity::Method::renew_certificate, std::move(payload),
                                       kRelayDeadline);
  }
  co_return co_await renew_here(std::move(caller), request.csr_pem(), request.session());
}

Result<model::Node> CertificateAuthority::row_to_renew(const store::View& view,
                                                       const transport::Caller& caller,
                                                       bool in_session) const {
  const store::Row<model::Node> node = view.node(caller.identity->node);
  if (!node) return fail(ErrorKind::unauthenticated, "this node was removed from the cluster");
  if (in_session || caller.identity->is_authority) return *node;
  if (identity::is_replaced(*node, caller.identity->key_digest, caller.identity->expires_at)) {
    return fail(ErrorKind::unauthenticated,
                "this node's certificate is not the last one that was issued to it: run `skep "
                "swarm leave --force`, and join again");
  }
  if (!caller.expired) return *node;
  const model::Nanoseconds expired_for = queue_.date() - caller.identity->expires_at;
  if (expired_for.count() < 0) {
    return fail(ErrorKind::unavailable,
                "the certificate is valid by the leader's clock: set the managers' clocks");
  }
  const std::shared_ptr<Session> session = dispatcher_.find_session(node->id);
  return identity::readmit(
      *node, {caller.identity->key_digest, expired_for, session && !session->row_stream.expired()});
}

void CertificateAuthority::audit_late_renewal(const model::Node& node) {
  const std::string user = "node:" + node.id.str();
  base::log_unfiltered(base::LogLevel::info, "[audit] " + user + " renews its expired certificate");
  audit_({"audit",
          Control::ClusterEvent::Action::update,
          node.id.str(),
          node.description.hostname,
          {{"user", user}, {"certificate", "expired"}},
          queue_.date()});
}

asio::awaitable<Result<std::string>> CertificateAuthority::renew_here(transport::Caller caller,
                                                                      std::string csr,
                                                                      std::string session) {
  if (!queue_.leading()) co_return fail(ErrorKind::unavailable, "this manager is not the leader");
  const std::shared_ptr<Session> live = dispatcher_.find_session(caller.identity->node);
  const bool in_session = !caller.expired && live && live->id == session;
  if (!in_session && caller.identity->expires_at < queue_.date()) caller.expired = true;
  // Check that the caller may renew before charging the node's rate limit. Otherwise someone with
  // an old key of the node could use up the limit, and so block the real node's renewal.
  SKEP_CO_TRY_ASSIGN(const model::Node node, row_to_renew(queue_.store(), caller, in_session));
  SKEP_CO_TRY(limits_.admit(node.id, NodeLimits::Call::renewal));
  SKEP_CO_TRY_ASSIGN(std::string certificate, sign(csr, node.id, node.role));
  SKEP_CO_TRY_ASSIGN(const pki::PeerIdentity fresh, pki::identity_of(certificate));
  const Alive alive = alive_;
  // Record when the new certificate expires. If the node is later removed from the cluster, the
  // managers must remember to refuse it until that time.
  Queue::Request note = [this, caller, in_session, fresh](store::Draft& draft) -> Status {
    SKEP_TRY_ASSIGN(model::Node row, row_to_renew(draft, caller, in_session));
    draft.put(std::move(row));
    return requests::node_renewed(draft, fresh.node, fresh.expires_at, fresh.key_digest);
  };
  SKEP_CO_TRY(co_await queue_.submit(std::move(note)));
  if (alive.expired()) co_return manager_stopping();
  if (caller.expired || caller.identity->is_authority) audit_late_renewal(node);
  const store::Row<model::Cluster> cluster = queue_.store().cluster();
  if (!cluster) co_return fail(ErrorKind::unavailable, "the cluster does not exist yet");
  rpc::RenewCertificateReply reply;
  reply.set_certificate_pem(std::move(certificate));
  reply.set_root_pem(identity::trusted_roots(*cluster));
  if (node.role == model::NodeRole::manager) reply.set_unlock_key(cluster->unlock_key);
  co_return reply.SerializeAsString();
}

}  // namespace skep::manager
