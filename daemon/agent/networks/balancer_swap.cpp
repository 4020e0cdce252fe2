// The order of a swap: the new balancer gets every network, then every task, and only then is the
// previous one released. So each new connection finds at least one complete balancer.
//
// Every step is idempotent. A failed or interrupted swap is simply restarted.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/networks/task_networks.hpp"

namespace skep::agent {

namespace asio = boost::asio;

namespace {

// A balancer's first calls load programs or modules, and may miss their deadline on a busy node.
constexpr int kSwapRoundsMax = 4;

}  // namespace

asio::awaitable<Status> TaskNetworks::swap_balancer() {
  if (!cluster_.plane().usable()) co_return Status();
  const async::NameLocks::Held lock = co_await locks_.hold("balancer");
  SKEP_CO_TRY(co_await cluster_.plane().prepare());
  Balancers& balancers = *cluster_.plane().balancer();
  if (!balancers.has_previous()) co_return Status();
  if (!all_known_ || !cluster_.informed()) {
    co_return fail(ErrorKind::unavailable, "no manager has answered since skepd started");
  }
  const drivers::BalancerDriver* chosen = balancers.chosen();
  SKEP_CO_TRY(co_await cluster_.send_all_again());
  const Status attached = co_await attach_all_again();
  if (!attached) co_return fail(ErrorKind::unavailable, attached.error().message);
  const Status released = co_await balancers.release_previous(chosen);
  if (!released) co_return fail(ErrorKind::conflict, released.error().message);
  co_return Status();
}

asio::awaitable<Status> ClusterNetworks::send_all_again() {
  std::vector<model::NetworkId> ids;
  for (auto& [id, network] : networks_) {
    network.resend();
    ids.push_back(id);
  }
  const model::TaskId no_task;  // keeps the network's object alive during the wait
  for (const model::NetworkId id : ids) {
    if (!networks_.contains(id) || !networks_.at(id).wanted()) continue;
    ClusterNetwork& network = networks_.at(id);
    network.hold(no_task);
    Status sent = co_await network.ready();
    for (int round = 1; !sent && round < kSwapRoundsMax; ++round) sent = co_await network.ready();
    network.release(no_task);
    SKEP_CO_TRY(sent);
  }
  co_return Status();
}

}  // namespace skep::agent
