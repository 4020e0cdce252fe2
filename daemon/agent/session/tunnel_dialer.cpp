// Dials a manager to open a tunnel through which it can call this node's Engine API. Data from the
// manager arrives on a streaming RPC, and data to it is sent as one-way calls.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/session/tunnel_dialer.hpp"

#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>

#include "daemon/base/async/spawn.hpp"
#include "daemon/transport/node_rpc.pb.h"

namespace skep::agent {
namespace {

// How long a connection to a manager stays open after its last API tunnel has closed. The time is
// short because `skep net check` makes every node connect to one manager, which would otherwise be
// left with many idle connections.
constexpr std::chrono::seconds kLineIdleMax{5};

asio::awaitable<void> send_messages(transport::RpcClient& client,
                                    std::shared_ptr<transport::Tunnel> tunnel) {
  while (std::optional<std::string> message = co_await tunnel->next_message()) {
    const Status sent =
        co_await client.notify_when_ready(transport::Method::tunnel_data, std::move(*message));
    if (!sent) tunnel->lose(sent.error().message);
  }
}

}  // namespace

struct TunnelDialer::Line {
  explicit Line(const asio::any_io_executor& loop) : dialled(loop) {}
  bool failed() const { return !dialling && !(client && client->open()); }

  bool dialling = true;
  async::Signal dialled;
  std::unique_ptr<transport::RpcClient> client;  // null if the dial failed
};

void TunnelDialer::open(Order order) {
  async::spawn(loop_, carry(std::move(order)), shared_from_this());
}

asio::awaitable<void> TunnelDialer::dial(Line& line, const Order& order) {
  Result<std::unique_ptr<transport::RpcClient>> client =
      co_await async::catching(transport::RpcClient::connect(loop_, order.address, order.client));
  if (client && (*client)->server()->node != order.manager) {
    client = fail(ErrorKind::precondition, "another manager answers at " + order.address);
  }
  if (client) {
    line.client = std::move(*client);
  } else if (warn_ && !stopped_) {
    warn_("can't open a tunnel: " + client.error().message);
  }
  line.dialling = false;
  line.dialled.notify();
}

asio::awaitable<void> TunnelDialer::carry(Order order) {
  std::erase_if(lines_, [](const auto& entry) { return entry.second.expired(); });
  std::shared_ptr<Line> line = lines_[order.manager].lock();
  if (!line || line->failed()) {
    line = std::make_shared<Line>(loop_);
    lines_[order.manager] = line;
    co_await dial(*line, order);
  }
  while (line->dialling) co_await line->dialled.changed();
  if (stopped_ || line->failed()) co_return;

  const auto tunnel = std::make_shared<transport::Tunnel>(loop_, order.ticket);
  handler_(transport::own_tunnel(tunnel), order.principal);
  async::spawn(loop_, send_messages(*line->client, tunnel), line);
  transport::RpcClient::OnItem on_item = [tunnel](const std::string& item) -> Status {
    rpc::TunnelMessage message;
    if (!message.ParseFromString(item)) return fail(ErrorKind::invalid, "a bad tunnel message");
    return tunnel->receive(message);
  };
  rpc::TunnelRequest request;
  request.set_ticket(order.ticket);
  std::string payload = request.SerializeAsString();
  const Status end = co_await line->client->open_stream(transport::Method::tunnel,
                                                        std::move(payload), std::move(on_item));
  tunnel->lose(end ? "the manager has closed the tunnel" : end.error().message);
  asio::steady_timer idle(loop_, kLineIdleMax);  // keeps the connection open for reuse
  if (!line->failed()) co_await idle.async_wait(asio::use_awaitable);
}

void TunnelDialer::stop() {
  stopped_ = true;
  for (const auto& [manager, weak] : lines_) {
    const std::shared_ptr<Line> line = weak.lock();
    if (line && line->client) line->client->close("this agent is stopping");
  }
}

}  // namespace skep::agent
