// Networks reconcile concurrently, so prepare() takes a lock.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/networks/data_plane.hpp"

#include <algorithm>

#include "daemon/base/log.hpp"

namespace skep::agent {

DataPlane::DataPlane(boost::asio::any_io_executor loop, NetworkDrivers drivers, AgentDb& db,
                     const std::string& run_dir, drivers::RestoreSource scopes)
    : drivers_(std::move(drivers)),
      balancers_(loop, drivers_.balancers, run_dir + "/balancers", std::move(scopes)),
      nodes_(
          directory_, db,
          [this](const auto& node) {
            return drivers::NamedAddress{node.id.str(), node.address.str(), tunnel_ports_};
          },
          [this](auto change) { return overlay().nodes_apply(std::move(change)); }),
      locks_(std::move(loop)) {}

DataPlane::~DataPlane() {
  if (drivers_.overlay) drivers_.overlay->forget_source();
}

Status DataPlane::usable() const {
  if (!configured()) {
    return fail(ErrorKind::unavailable,
                "this node has no overlay driver; add [plugins.net-vxlan] to its configuration");
  }
  SKEP_TRY(drivers_.balancer());
  return {};
}

boost::asio::awaitable<Status> DataPlane::prepare() {
  SKEP_CO_TRY(usable());
  const async::NameLocks::Held lock = co_await locks_.hold("prepare");
  SKEP_CO_TRY_ASSIGN(drivers::BalancerDriver * chosen, drivers_.balancer());
  if (chosen != balancers_.chosen()) co_await balancers_.choose(chosen);
  co_return co_await guard_tunnels();
}

boost::asio::awaitable<Status> DataPlane::guard_tunnels() {
  const async::NameLocks::Held lock = co_await locks_.hold("nodes");
  // After a start, keep the kernel's list of nodes until the managers have answered.
  if (directory_.empty()) co_return Status();
  SKEP_CO_TRY(co_await nodes_.send());
  guarded_ = true;
  co_return Status();
}

boost::asio::awaitable<void> DataPlane::end_guard() {
  const async::NameLocks::Held lock = co_await locks_.hold("nodes");
  if (!configured() || !informed_ || !directory_.empty()) co_return;
  guarded_ = false;
  const Status sent = co_await nodes_.send();
  if (!sent) base::log_warning("agent", "removing the tunnels' guard: " + sent.error().message);
}

void DataPlane::take(const endpoints::Change& change, model::NodeId self) {
  self_ = self;
  informed_ = true;
  for (const endpoints::Entry& entry : directory_.apply(change)) {
    if (const auto* node = std::get_if<endpoints::NodeEntry>(&entry)) nodes_.mark(node->id.bits);
  }
  std::set<uint16_t> ports;
  for (const auto* network : directory_.all<endpoints::NetworkEntry>())
    ports.insert(network->tunnel_port);
  if (std::ranges::equal(ports, tunnel_ports_)) return;
  tunnel_ports_.assign(ports.begin(), ports.end());
  nodes_.mark_all();
}

model::Ipv4 DataPlane::own_address() const {
  const auto* node = directory_.find<endpoints::NodeEntry>(self_.bits);
  return node ? node->address : model::Ipv4();
}

}  // namespace skep::agent
