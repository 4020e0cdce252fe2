// Builds the messages that the leader streams to a node in its session. The node reads an absent
// field as "unchanged" (see SessionItem in node_rpc.proto).
// SPDX-License-Identifier: Apache-2.0
#include "daemon/manager/dispatch/session_items.hpp"

#include <algorithm>

#include "core/base/text.hpp"
#include "core/identity/rotation.hpp"
#include "core/model/codec/codec.hpp"
#include "core/model/codec/common.hpp"
#include "core/rules/metrics_token.hpp"
#include "core/rules/plugins.hpp"
#include "daemon/base/log.hpp"
#include "daemon/manager/dispatch/failure_detector.hpp"
#include "daemon/pki/token_digest.hpp"
#include "daemon/transport/node_rpc.pb.h"

namespace skep::manager {
namespace {

// When the root CA is rotated, all nodes must renew their certificates. The renewals are spread
// over kRenewalSpread times the number of connected nodes, but at most kRenewalSpreadMax.
constexpr std::chrono::milliseconds kRenewalSpread{10};
constexpr std::chrono::milliseconds kRenewalSpreadMax{120'000};

// Adds the node's orders for the installed plugins, if they have changed since this session last got them.
void add_plugins(rpc::SessionItem* item, Session& session, const model::Cluster& cluster) {
  rpc::PluginOrders* message = item->mutable_plugins();
  for (const model::PluginOrder& order : model::plugin_orders(cluster, session.node))
    codec::encode(order, message->add_orders());
  const uint64_t hash = model::fnv1a(message->SerializeAsString());
  if (std::exchange(session.sent_plugins, hash) == hash) item->clear_plugins();
}

}  // namespace

std::string SessionItems::next(Session& session, size_t session_count) {
  session.row_dirty = false;
  rpc::SessionItem item;
  item.set_session(session.id);
  item.set_time_ns(queue_.date().unix_ns);
  for (const std::string& order : std::exchange(session.tunnel_orders, {})) {
    const bool parsed = item.add_tunnels()->ParseFromString(order);
    SKEP_ASSERT(parsed, "the dispatcher has serialised the order");
  }
  item.set_generation(queue_.member().identity().generation.value);
  if (const store::Row<model::Node> node = queue_.store().node(session.node)) {
    codec::encode(*node, item.mutable_node());
  }
  const dispatcher::Timing timing = timing_of(queue_.store());
  item.set_spread_ms(static_cast<uint32_t>(timing.spread.count()));
  // Send the heartbeat period only in the session's first message. If the period changes later, the
  // node learns that from a heartbeat reply. That way the node's period and the leader's timeout
  // for the node change at the same moment.
  if (std::exchange(session.first_item, false)) {
    item.set_heartbeat_ms(static_cast<uint32_t>(timing.beat / std::chrono::milliseconds(1)));
  }
  if (std::exchange(session.managers_dirty, false)) add_managers(&item, session.node);
  add_trust(&item, session, session_count);
  if (const store::Row<model::Cluster> cluster = queue_.store().cluster()) {
    item.set_metrics_port(static_cast<uint32_t>(cluster->spec.metrics_port.value_or(0)));
    if (const auto token = queue_.store().by_name<model::Secret>(model::kMetricsSecret))
      item.set_metrics_digest(pki::token_digest(token->spec.data));
    add_plugins(&item, session, *cluster);
  }
  return item.SerializeAsString();
}

std::string SessionItems::redirect(model::NodeId node) const {
  rpc::SessionItem item;
  item.set_elsewhere(true);
  item.set_spread_ms(static_cast<uint32_t>(timing_of(queue_.store()).spread.count()));
  item.set_generation(queue_.member().identity().generation.value);
  if (roster_.leader()) add_managers(&item, node);
  return item.SerializeAsString();
}

// Lists all managers, leader first. This manager's own agent is given its local address.
void SessionItems::add_managers(rpc::SessionItem* item, model::NodeId node) const {
  item->set_has_managers(true);
  std::vector<PeerAddress> managers = roster_.managers();
  const model::NodeId leader = roster_.leader();
  const auto first = std::ranges::find(managers, leader, &PeerAddress::node);
  if (first != managers.end()) std::rotate(managers.begin(), first, first + 1);
  for (const PeerAddress& manager : managers) {
    const bool own = manager.node == node && node == local_.id;
    rpc::Manager* out = item->add_managers();
    out->set_node(codec::id_bytes(manager.node.bits));
    out->set_address(own ? local_.own_address : manager.address);
  }
}

// Adds the root certificates to `item` if they have changed since this session last got them. A new
// root makes every node renew its certificate. So the item also has a period over which the nodes
// spread their renewals, which would otherwise overload the leader.
void SessionItems::add_trust(rpc::SessionItem* item, Session& session, size_t session_count) {
  const store::Row<model::Cluster> cluster = queue_.store().cluster();
  if (!cluster) return;
  const std::string roots = identity::trusted_roots(*cluster);
  const std::string& wanted = identity::wanted_root(*cluster);
  if (session.sent_roots == roots && session.told_wanted == wanted) return;
  if (std::exchange(parsed_root_, wanted) != wanted) issuer_ = pki::issuer_info(wanted);
  if (!issuer_) {
    base::log_error("manager", "the cluster's root can't be read: " + issuer_.error().message);
    return;
  }
  item->set_roots_pem(roots);
  codec::encode(*issuer_, item->mutable_wanted_issuer());
  const std::chrono::milliseconds within = kRenewalSpread * session_count;
  item->set_renew_within_ms(static_cast<uint32_t>(std::min(within, kRenewalSpreadMax).count()));
  session.sent_roots = roots;
  session.told_wanted = wanted;
}

}  // namespace skep::manager
