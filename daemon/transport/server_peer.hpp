// The server side of one RPC connection: authorizes each request and tracks the running calls.
//
// Internal to the transport. A ServerPeer is kept alive by its connection and its running calls. It
// is destroyed once the connection is closed and the last handler has returned.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/steady_timer.hpp>
#include <map>
#include <memory>
#include <string>

#include "daemon/transport/connection.hpp"
#include "daemon/transport/rate_limit.hpp"
#include "daemon/transport/rpc_server.hpp"

namespace skep::transport {

// State shared by all peers of one server.
struct ServerContext {
  explicit ServerContext(ServerOptions given) : options(std::move(given)) {}
  ServerOptions options;
  // Separate rate limits, so that anonymous peers can't suppress log lines about cluster nodes.
  LimitedLog anonymous_log{options.log};
  LimitedLog member_log{options.log};
  std::map<Method, UnaryHandler> unary;
  std::map<Method, PromptHandler> prompt;
  std::map<Method, StreamHandler> streams;
};

class ServerPeer : public std::enable_shared_from_this<ServerPeer> {
 public:
  // Concurrent calls per connection. Managers get more, because they forward all their callers'
  // requests on one connection.
  static constexpr size_t kCallsMax = 256;
  static constexpr size_t kManagerCallsMax = 16'384;
  static constexpr size_t kAnonymousCallsMax = 64;

  ServerPeer(std::shared_ptr<ServerContext> context, std::shared_ptr<Connection> connection,
             Caller caller, asio::any_io_executor loop);

  // `on_gone` is called once, when the connection has ended.
  void start(std::function<void()> on_gone);
  void close(const Error& reason) { connection_->close_with_goodbye(reason); }

 private:
  struct Call;
  class StreamSink;

  void on_frame(const rpc::Frame& frame);
  void on_request(uint64_t stream, const rpc::Request& request);
  Status admit(const rpc::Request& request);
  void begin(uint64_t stream, const rpc::Request& request, Method method);
  void run_prompt(PromptHandler& handler, uint64_t stream, const rpc::Request& request);
  asio::awaitable<Result<std::string>> run_unary(UnaryHandler& handler, Caller caller,
                                                 std::string payload);
  asio::awaitable<Status> run_stream(StreamHandler& handler, Caller caller, std::string payload,
                                     std::shared_ptr<StreamSink> sink);
  void answer(uint64_t stream, const Result<std::string>& outcome);
  void finish_unary(uint64_t stream, Result<std::string> outcome);
  void finish_stream(uint64_t stream, const Status& outcome);
  void cancel(const std::shared_ptr<Call>& call);
  void log(const std::string& sentence) const;
  std::string who() const;

  std::shared_ptr<ServerContext> context_;
  std::shared_ptr<Connection> connection_;
  Caller caller_;
  asio::any_io_executor loop_;
  std::map<uint64_t, std::shared_ptr<Call>> calls_;
};

}  // namespace skep::transport
