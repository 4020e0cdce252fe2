// Handlers for calls between managers: raft messages, forwarded writes and joining the group.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/manager/group_handlers.hpp"

#include <fmt/core.h>

#include "core/base/text.hpp"
#include "core/model/codec/codec.hpp"
#include "core/model/codec/common.hpp"
#include "core/raft/codec/message_codec.hpp"
#include "daemon/manager/consensus/raft_senders.hpp"
#include "daemon/transport/node_rpc.pb.h"

namespace skep::manager {
namespace {

Result<raft::RaftId> parse_member(const std::string& text) {
  const raft::RaftId member{model::parse_number<uint64_t>(text).value_or(0)};
  if (!member) return fail(ErrorKind::internal, "the leader's answer is not a raft id");
  return member;
}

struct Asked {
  model::RequestId id;
  Write write;
};

Result<Asked> read_write(const rpc::ForwardRequest& request) {
  SKEP_TRY_ASSIGN(const auto id,
                  codec::decode_id<model::RequestId>(request.request_id(), "request"));
  if (id.none())
    return fail(ErrorKind::invalid, "a write needs an id, so that it can be retried safely");
  SKEP_TRY_ASSIGN(Write write, decode(request));
  return Asked{id, std::move(write)};
}

// Fails unless the caller is a manager. A demoted node still counts until it has left the raft
// group.
Status require_manager(const store::View& view, const transport::Caller& caller) {
  const store::Row<model::Node> node = view.node(caller.identity->node);
  if (node && (node->spec.role == model::NodeRole::manager || node->manager)) return {};
  return fail(ErrorKind::denied, "node " + caller.identity->node.str() + " is no longer a manager");
}

std::string reply_with(std::string result) {
  rpc::ForwardReply reply;
  reply.set_result(std::move(result));
  return reply.SerializeAsString();
}

}  // namespace

// Passes another manager's messages to raft. Handles RaftRequest and SnapshotRequest, which have
// the same wire format. The sender's raft id in each message must belong to the calling node. If
// the store knows no node with that id, the caller must present an authority certificate, which
// proves that it has the cluster's root key.
Result<std::string> GroupHandlers::take_messages(const transport::Caller& caller,
                                                 const std::string& payload) {
  SKEP_TRY_ASSIGN(const auto request, parse_request<rpc::RaftRequest>(payload));
  if (caller.identity->is_authority)
    peers_.note_generation({request.generation()}, request.address());
  const Alive alive = alive_;
  for (const std::string& bytes : request.messages()) {
    SKEP_TRY_ASSIGN(raft::Message message, raft::decode_message(bytes));
    const model::NodeId known = roster_.node_of(message.from);
    if (known && known != caller.identity->node) {
      return fail(ErrorKind::denied,
                  fmt::format("raft member {} is another node", message.from.value));
    }
    if (!known && !caller.identity->is_authority) {
      return fail(ErrorKind::denied,
                  "node " + caller.identity->node.str() + " is not a manager of this group");
    }
    if (check_raft_sender(message.from, queue_.member().raft(), queue_.store())) {
      peers_.learn(message.from, request.address());
      queue_.learn_time(message, {request.time_ns()}, {request.time_index()});
    }
    queue_.member().set_peers_slow(peers_.most_are_slow());
    queue_.member().receive(std::move(message));
    if (alive.expired()) return manager_stopping();
  }
  rpc::RaftReply reply;
  reply.set_generation(queue_.member().identity().generation.value);
  return reply.SerializeAsString();
}

asio::awaitable<Result<std::string>> GroupHandlers::forward(transport::Caller caller,
                                                            std::string payload) {
  SKEP_CO_TRY_ASSIGN(const auto request, parse_request<rpc::ForwardRequest>(payload));
  SKEP_CO_TRY_ASSIGN(Asked asked, read_write(request));
  const Alive alive = alive_;
  co_await leader_.finish_election();
  if (alive.expired()) co_return manager_stopping();
  // Check that the caller is a manager. A follower needn't check, since it performs no write. Also
  // skip the check if this is a retry of a completed request, which only gets the stored answer.
  // That request may itself have demoted the caller, who should still learn the result.
  if (queue_.leading() && !queue_.store().answered(asked.id)) {
    SKEP_CO_TRY(require_manager(queue_.store(), caller));
  }
  SKEP_CO_TRY_ASSIGN(
      std::string result,
      co_await leader_.perform_here(std::move(asked.write), asked.id, request.not_through()));
  co_return reply_with(std::move(result));
}

asio::awaitable<Result<std::string>> GroupHandlers::write(transport::Caller caller,
                                                          std::string payload) {
  SKEP_CO_TRY_ASSIGN(Asked asked, parse_request<rpc::ForwardRequest>(payload).and_then(read_write));
  if (!queue_.leading()) {
    const Alive alive = alive_;
    SKEP_CO_TRY(co_await leader_.fresh());
    if (alive.expired()) co_return manager_stopping();
  }
  SKEP_CO_TRY(require_manager(queue_.store(), caller));
  SKEP_CO_TRY_ASSIGN(std::string result, co_await leader_.write(std::move(asked.write), asked.id));
  co_return reply_with(std::move(result));
}

asio::awaitable<Result<std::string>> GroupHandlers::get_config(transport::Caller caller,
                                                               std::string payload) {
  SKEP_CO_TRY_ASSIGN(const auto request, parse_request<rpc::GetConfigRequest>(payload));
  SKEP_CO_TRY_ASSIGN(const auto id,
                     codec::decode_id<model::ConfigId>(request.config(), "request: config"));
  const Alive alive = alive_;
  SKEP_CO_TRY(co_await leader_.fresh());
  if (alive.expired()) co_return manager_stopping();
  SKEP_CO_TRY(require_manager(queue_.store(), caller));
  const store::Row<model::Config> config = queue_.store().config(id);
  if (!config) co_return fail(ErrorKind::not_found, "config " + id.str() + " not found");
  rpc::GetConfigReply reply;
  codec::encode(*config, reply.mutable_config());
  co_return reply.SerializeAsString();
}

asio::awaitable<Result<std::string>> GroupHandlers::open_tunnel(transport::Caller caller,
                                                                std::string payload) {
  SKEP_CO_TRY_ASSIGN(const auto request, parse_request<rpc::OpenTunnelRequest>(payload));
  if (!queue_.leading()) co_return fail(ErrorKind::unavailable, "the leader has changed");
  SKEP_CO_TRY(require_manager(queue_.store(), caller));
  SKEP_CO_TRY(dispatcher_.order_tunnel(caller.identity->node, request));
  co_return std::string();
}

asio::awaitable<Result<std::string>> GroupHandlers::join_raft(transport::Caller caller,
                                                              std::string payload) {
  SKEP_CO_TRY_ASSIGN(const auto request, parse_request<rpc::JoinRaftRequest>(payload));
  JoinGroup join{caller.identity->node,
                 request.address(),
                 {request.raft_id()},
                 model::FeatureLevel{request.feature_level()}};
  const Alive alive = alive_;
  SKEP_CO_TRY_ASSIGN(const std::string made, co_await leader_.write(std::move(join)));
  if (alive.expired()) co_return manager_stopping();
  SKEP_CO_TRY_ASSIGN(const raft::RaftId member, parse_member(made));
  SKEP_CO_TRY(co_await leader_.fresh());  // the swarm may have been locked a moment ago
  if (alive.expired()) co_return manager_stopping();
  rpc::JoinRaftReply reply;
  reply.set_raft_id(member.value);
  reply.set_generation(queue_.member().identity().generation.value);
  if (const auto cluster = queue_.store().cluster()) reply.set_unlock_key(cluster->unlock_key);
  co_return reply.SerializeAsString();
}

asio::awaitable<Result<std::string>> GroupHandlers::managers(transport::Caller, std::string) {
  rpc::ManagersReply reply;
  for (const PeerAddress& manager : roster_.managers()) {
    rpc::Manager* out = reply.add_managers();
    out->set_node(codec::id_bytes(manager.node.bits));
    out->set_address(manager.address);
  }
  co_return reply.SerializeAsString();
}

}  // namespace skep::manager
