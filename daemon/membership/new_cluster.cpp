// The first manager gets raft id 1 and a certificate signed directly by the new root.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/membership/new_cluster.hpp"

#include <utility>

#include "core/identity/token.hpp"
#include "core/model/validate.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/base/random_ids.hpp"

namespace skep::membership {

Result<NewCluster> make_cluster(manager::InitRequest request,
                                const std::string& advertise_address) {
  base::RandomIds ids;
  const model::WallTime now = base::wall_now();
  SKEP_TRY_ASSIGN(const transport::KeyAndCertificate root, transport::make_root());
  const transport::CertificateOrder order{model::NodeId{ids.next()}, model::ClusterId{ids.next()},
                                          model::NodeRole::manager, request.spec.node_cert_expiry};
  SKEP_TRY_ASSIGN(transport::NodeCredentials credentials,
                  transport::make_credentials(root, order, now));
  SKEP_TRY_ASSIGN(const identity::Digest digest,
                  transport::certificate_digest(root.certificate_pem));
  SKEP_TRY_ASSIGN(const identity::Secret worker, transport::random_secret());
  SKEP_TRY_ASSIGN(const identity::Secret manager, transport::random_secret());

  model::Cluster cluster;
  cluster.id = order.cluster;
  cluster.spec = std::move(request.spec);
  cluster.ca_certificate_pem = root.certificate_pem;
  cluster.ca_key_pem = root.key_pem;
  cluster.worker_token = identity::JoinToken{digest, worker}.str();
  cluster.manager_token = identity::JoinToken{digest, manager}.str();
  if (!request.address_pools.empty()) cluster.address_pools = request.address_pools;
  if (request.subnet_size != 0) cluster.subnet_size = request.subnet_size;
  if (request.data_path_port != 0) cluster.data_path_port = request.data_path_port;
  SKEP_TRY(model::validate_cluster_networking(cluster));

  model::Node node;
  node.id = order.node;
  node.role = node.spec.role = model::NodeRole::manager;
  node.spec.availability = request.availability;
  node.manager = model::ManagerStatus{1, advertise_address, model::Reachability::reachable};
  node.certificate_expires_at = credentials.identity.expires_at;
  cluster.last_raft_id = node.manager->raft_id;
  return NewCluster{std::move(cluster), std::move(node), model::NetworkId{ids.next()},
                    std::move(credentials)};
}

}  // namespace skep::membership
