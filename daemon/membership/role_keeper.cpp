// Joins and leaves the managers' raft group as the node is promoted and demoted. Joining suspends
// only for the JoinRaft RPC, whose answer is dropped if the node's state has changed meanwhile.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/membership/role_keeper.hpp"

#include <chrono>
#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "daemon/base/log.hpp"
#include "daemon/membership/advertise.hpp"
#include "daemon/transport/address.hpp"
#include "daemon/transport/node_rpc.pb.h"

namespace skep::membership {
namespace {

using model::NodeRole;

constexpr std::chrono::milliseconds kJoinDeadline{10'000};
constexpr std::chrono::milliseconds kConnectTimeout{2'000};

}  // namespace

RoleKeeper::RoleKeeper(asio::any_io_executor loop, State& state, AddressBook& addresses,
                       Keyring& keyring, ManagerHost& manager, ReconcileLoop& reconciler)
    : loop_(std::move(loop)),
      state_(state),
      addresses_(addresses),
      keyring_(keyring),
      manager_(manager),
      reconciler_(reconciler) {}

asio::awaitable<void> RoleKeeper::run() {
  const auto report = [this](const std::string& message) {
    if (!manager_.log_health().failed()) {
      base::log_info("node", "the role of this node: " + message);
    }
  };
  return reconciler_.run([this] { return reconcile(); }, report);
}

asio::awaitable<Status> RoleKeeper::reconcile() {
  if (!state_.member() || state_.entering() || state_.leaving()) co_return Status{};
  // The node's certificate decides whether it acts as a manager or a worker. When the node is
  // promoted or demoted, the code in agent/session/ sees the change in the Node object, and gets a
  // certificate with the new role.
  if (state_.identity().role == NodeRole::worker) {
    if (manager_.running() || manager_.log_health().failed() || manager_.superseded()) {
      base::log_info("node", "this node is a worker now");
      manager_.close();
      manager_.remove_log();
      if (manager_.superseded()) state_.clear_error();
      manager_.clear_superseded();
      keyring_.set_key(std::nullopt);  // workers are never locked
    }
    co_return Status{};
  }
  if (manager_.superseded()) co_return Status{};
  if (manager_.running() && !manager_.log_health().failed() && manager_->votes()) {
    if (state_.was_connected()) state_.clear_error();
    co_return co_await announce_address();
  }
  const std::optional<model::Node>& row = state_.member()->row;
  if (row && row->spec.role == NodeRole::worker) co_return Status{};  // being demoted
  if (manager_.log_health().failed()) co_return manager_.recover_log();
  co_return co_await join_group();
}

// Chooses the address at which the other managers dial this node: the configured one, or else the
// source address that they see on its session.
Status RoleKeeper::choose_group_address() {
  const std::string listen =
      addresses_.get().listen_address.empty() ? "0.0.0.0" : addresses_.get().listen_address;
  SKEP_TRY_ASSIGN(const transport::HostPort listen_at, transport::parse_host_port(listen));
  std::string host = addresses_.get().advertise_address;
  if (host.empty() && state_.member()->row) host = state_.member()->row->status.address;
  if (host.empty()) {
    SKEP_TRY_ASSIGN(host, choose_advertise_address(""));
  }
  SKEP_TRY_ASSIGN(const transport::HostPort place,
                  transport::parse_host_port(host, listen_at.port));
  MembershipFile updated = addresses_.get();
  updated.listen_address = listen_at.str();
  updated.advertise_address = place.str();
  if (updated.listen_address == addresses_.get().listen_address &&
      updated.advertise_address == addresses_.get().advertise_address) {
    return {};
  }
  SKEP_TRY(addresses_.commit(std::move(updated)));
  addresses_.note();
  return {};
}

// If this manager's address has changed, records the new one in its Node object in the store, from
// which workers learn the managers' addresses. The other managers have already learnt it from
// raft's messages.
asio::awaitable<Status> RoleKeeper::announce_address() {
  const std::optional<model::Node>& row = state_.member()->row;
  const std::string& address = addresses_.get().advertise_address;
  if (!row || !row->manager || row->manager->address == address ||
      row->manager->raft_id != manager_->member().value || row->spec.role == NodeRole::worker) {
    co_return Status{};
  }
  manager::Write move_there =
      manager::JoinGroup{row->id, address, manager_->member(), model::kNewestFeatureLevel};
  SKEP_CO_TRY(co_await manager_->write(std::move(move_there)));
  co_return Status{};
}

asio::awaitable<Status> RoleKeeper::join_group() {
  SKEP_CO_TRY(choose_group_address());
  if (!manager_.running() && manager_.has_log()) SKEP_CO_TRY(manager_.start(state_.credentials()));
  const raft::RaftId own = manager_.running() ? manager_->member() : raft::RaftId{};
  const uint64_t starts = manager_.starts();
  const bool had_manager = manager_.running();
  const Result<Admission> given = co_await ask_to_join(own);
  if (!state_.member() || state_.leaving() || reconciler_.stopped() || manager_.superseded()) {
    co_return Status{};
  }
  if (manager_.running() && manager_->votes()) {
    co_return Status{};  // a new cluster was forced meanwhile: the answer is stale
  }
  if (manager_.starts() != starts || had_manager != manager_.running()) {
    co_return fail(ErrorKind::unavailable, "this manager was stopped or restarted while joining");
  }
  if (!given) {
    if (given.error().kind == ErrorKind::precondition) state_.set_error(given.error().message);
    co_return fail(given.error());
  }
  if (given->member != own) SKEP_CO_TRY(start_on_new_log(*given));
  if (manager_->votes()) co_return Status{};
  co_return fail(ErrorKind::unavailable, "waiting to be added to the group of managers");
}

// Starts this node's manager with an empty raft log. If the cluster has an unlock key, the log is
// locked with that key before anything is written to it.
Status RoleKeeper::start_on_new_log(const Admission& admission) {
  keyring_.add_key(admission.unlock_key);
  SKEP_TRY(keyring_.save_credentials(state_.member()->newest()));
  SKEP_TRY(manager_.replace_log(admission.member, admission.generation));
  keyring_.set_key(admission.unlock_key);
  SKEP_TRY(keyring_.save_credentials(state_.member()->newest()));
  SKEP_TRY(manager_.start(state_.credentials()));
  base::log_info("node",
                 "joining the managers as raft member " + std::to_string(admission.member.value));
  return {};
}

// Asks to join the raft group. Any other manager will do: it forwards the request to the leader.
asio::awaitable<Result<RoleKeeper::Admission>> RoleKeeper::ask_to_join(raft::RaftId own) {
  rpc::JoinRaftRequest request;
  request.set_address(addresses_.get().advertise_address);
  request.set_raft_id(own.value);
  request.set_feature_level(static_cast<uint32_t>(model::kNewestFeatureLevel));
  Error last{ErrorKind::unavailable, "no other manager of the swarm is known"};
  const std::vector<agent::ManagerAddress> managers = addresses_.get().managers;
  for (const agent::ManagerAddress& known : managers) {
    if (!state_.member() || known.node == state_.identity().node) continue;
    transport::ClientOptions options =
        transport::dial_as(state_.credentials(), kConnectTimeout, timeouts_);
    Result<std::unique_ptr<transport::RpcClient>> client =
        co_await transport::RpcClient::connect(loop_, known.address, std::move(options));
    if (!client) {
      last = client.error();
      continue;
    }
    std::string payload = request.SerializeAsString();
    const Result<std::string> answer =
        co_await (*client)->call(transport::Method::join_raft, std::move(payload), kJoinDeadline);
    if (!answer) {
      last = answer.error();
      if (last.kind == ErrorKind::precondition || last.kind == ErrorKind::denied) break;
      continue;
    }
    rpc::JoinRaftReply reply;
    if (!reply.ParseFromString(*answer) || reply.raft_id() == 0) {
      co_return fail(ErrorKind::internal, "a manager's answer can't be read");
    }
    Admission admission;
    admission.member = {reply.raft_id()};
    admission.generation = {reply.generation()};
    if (!reply.unlock_key().empty()) {
      SKEP_CO_TRY_ASSIGN(admission.unlock_key, storage::UnlockKey::parse(reply.unlock_key()));
    }
    co_return admission;
  }
  co_return fail(last);
}

}  // namespace skep::membership
