// A former manager is called again whenever it has no session, because it forgets the news when it restarts.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/membership/former_managers.hpp"

#include <boost/asio/this_coro.hpp>

#include "daemon/base/async/sleep.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/base/log.hpp"
#include "daemon/manager/consensus/recovery.hpp"
#include "daemon/transport/node_rpc.pb.h"
#include "daemon/transport/rpc_client.hpp"

namespace skep::membership {
namespace {

constexpr std::chrono::seconds kFormerManagerPeriod{2};
constexpr std::chrono::seconds kFormerManagerTimeout{2};
// After this time the address may well be a stranger's.
constexpr std::chrono::days kFormerManagerMemory{30};

asio::awaitable<Result<std::unique_ptr<transport::RpcClient>>> dial_former(
    std::string address, pki::NodeCredentials credentials) {
  const asio::any_io_executor loop = co_await asio::this_coro::executor;
  transport::ClientOptions options = transport::dial_as(credentials, kFormerManagerTimeout);
  co_return co_await transport::RpcClient::connect(loop, std::move(address), std::move(options));
}

asio::awaitable<Status> announce(std::string address, pki::NodeCredentials credentials,
                                 std::string request) {
  SKEP_CO_TRY_ASSIGN(const auto client,
                     co_await dial_former(std::move(address), std::move(credentials)));
  SKEP_CO_TRY(
      co_await client->call(transport::Method::raft, std::move(request), kFormerManagerTimeout));
  co_return Status();
}

// The addresses of the former managers that must be called now.
std::vector<std::string> due_addresses(const State& state, const MembershipFile& file,
                                       const ManagerHost& manager) {
  const store::Store* store = manager.store();
  if (file.former_managers.empty() || !state.member() || !store || !manager->leader()) return {};
  const model::WallTime formed = manager::formed_at(manager->generation());
  if (base::wall_now() - formed > kFormerManagerMemory) return {};
  const model::NodeId self = state.identity().node;
  // A snapshot lists its nodes as ready, so only a session counts where that is known.
  const auto has_come_over = [&](const model::Node& node) {
    return node.id != self && node.meta.created_at < formed && node.is_ready() &&
           (manager->leader() != self || manager->has_session(node.id));
  };
  std::vector<std::string> due;
  for (const agent::ManagerAddress& former : file.former_managers) {
    const store::Row<model::Node> node = store->node(former.node);
    if (former.node != self && former.address != file.advertise_address &&
        !(node && has_come_over(*node)))
      due.push_back(former.address);
  }
  if (!due.empty() && !store->first<model::Node>(has_come_over)) due.clear();
  return due;
}

}  // namespace

asio::awaitable<Status> require_silence(std::vector<agent::ManagerAddress> managers,
                                        pki::NodeCredentials credentials) {
  for (const agent::ManagerAddress& former : managers) {
    const auto client = co_await dial_former(former.address, credentials);
    if (!client) continue;
    co_return fail(ErrorKind::precondition,
                   "the snapshot's cluster still has a manager at " + former.address +
                       "; go on with that one, by `skep swarm init --force-new-cluster` if it has "
                       "no leader, or run `skep swarm leave --force` on it first");
  }
  co_return Status();
}

asio::awaitable<void> depose_former_managers(const State& state, const AddressBook& addresses,
                                             ManagerHost& manager) {
  while (true) {
    co_await async::sleep_for(base::until_next(kFormerManagerPeriod));
    const std::vector<std::string> due = due_addresses(state, addresses.get(), manager);
    for (const std::string& address : due) {
      if (!manager.running()) break;
      rpc::RaftRequest request;
      request.set_address(addresses.get().advertise_address);
      request.set_generation(manager->generation().value);
      const Status told =
          co_await announce(address, manager->credentials(), request.SerializeAsString());
      if (!told) base::log_debug("node", "a former manager: " + told.error().message);
    }
  }
}

}  // namespace skep::membership
