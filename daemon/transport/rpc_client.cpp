// The RPC client: dials, and matches responses to the coroutines waiting for them.
//
// A waiting coroutine sleeps on its own timer. The response, the deadline or a closed connection
// wakes it, and it then checks which occurred.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/transport/rpc_client.hpp"

#include <fmt/core.h>

#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/redirect_error.hpp>
#include <boost/asio/this_coro.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <map>
#include <random>

#include "core/model/codec/common.hpp"
#include "daemon/base/async/signal.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/transport/address.hpp"
#include "daemon/transport/connection.hpp"

namespace skep::transport {
namespace {

using asio::ip::tcp;

// The state of a connection attempt, kept together so that a timeout can abort any of its steps.
struct Dial {
  Dial(const asio::any_io_executor& loop, asio::ssl::context& context)
      : resolver(loop),
        socket(std::make_unique<TlsSocket>(tcp::socket(loop), context)),
        timer(loop) {}
  tcp::resolver resolver;
  std::unique_ptr<TlsSocket> socket;
  asio::steady_timer timer;
  bool late = false;
};

// Aborts the attempt at `end`, instead of at an earlier call's.
void abort_at(const std::shared_ptr<Dial>& dial, base::MonoTime end) {
  dial->timer.expires_at(end);
  dial->timer.async_wait([dial, end](const boost::system::error_code& code) {
    if (code || !dial->socket || dial->timer.expiry() != end) return;
    dial->late = true;
    dial->resolver.cancel();
    dial->socket->close();
  });
}

Error dial_error(const HostPort& where, std::string what, ErrorKind kind) {
  return Error{kind, "can't reach the manager at " + where.str() + ": " + std::move(what)};
}

asio::awaitable<Status> reach(std::shared_ptr<Dial> dial, HostPort where,
                              const ClientOptions& options, Timeouts& timeouts) {
  const base::MonoTime began = base::mono_time();
  abort_at(dial, began + options.connect_timeout);
  const model::Ipv4 source = options.source;
  boost::system::error_code code;
  std::vector<tcp::endpoint> endpoints;
  const asio::ip::address ip = asio::ip::make_address(where.host, code);
  if (!code) {
    endpoints.emplace_back(ip, where.port);
  } else {
    code.clear();
    const tcp::resolver::results_type found = co_await dial->resolver.async_resolve(
        where.host, std::to_string(where.port), asio::redirect_error(asio::use_awaitable, code));
    for (const auto& entry : found) endpoints.push_back(entry.endpoint());
  }
  tcp::socket& socket = dial->socket->tcp();
  for (const tcp::endpoint& endpoint : endpoints) {
    if (dial->late) break;
    socket.close(code);
    socket.open(endpoint.protocol(), code);
    if (!code && source) socket.bind({asio::ip::address_v4(source.bits), 0}, code);
    if (code) continue;
    co_await socket.async_connect(endpoint, asio::redirect_error(asio::use_awaitable, code));
    if (!code) break;
  }
  if (dial->late) co_return fail(dial_error(where, "no answer in time", ErrorKind::unavailable));
  if (code) co_return fail(dial_error(where, code.message(), ErrorKind::unavailable));
  SKEP_CO_TRY(watch_for_loss(socket));
  Timeouts::Try handshake = timeouts.begin(kHandshake, options.connect_timeout, began);
  handshake.limit = std::max(handshake.limit, options.handshake_timeout_min);
  abort_at(dial, began + handshake.limit);
  const Status shaken = co_await dial->socket->handshake();
  if (dial->late) {
    timeouts.expired(handshake);
    co_return fail(dial_error(where, "no answer in time", ErrorKind::unavailable));
  }
  if (!shaken) {
    const Error& error = shaken.error();
    if (error.kind == ErrorKind::unavailable && options.on_turned_away) options.on_turned_away();
    const std::string what =
        error.kind == ErrorKind::unavailable
            ? "it is not a skep manager, or is too busy (" + error.message + ")"
            : error.message;
    co_return fail(dial_error(where, what, error.kind));
  }
  timeouts.answered(handshake, base::mono_time());
  co_return Status{};
}

Status check_server(const std::optional<pki::PeerIdentity>& server, const ClientOptions& options,
                    const HostPort& where) {
  if (!server) {
    return fail(dial_error(where, "it showed no certificate", ErrorKind::precondition));
  }
  if (server->role != model::NodeRole::manager) {
    return fail(dial_error(where, "it is a worker", ErrorKind::precondition));
  }
  if (!server->is_authority && server->node != options.known_manager) {
    return fail(
        dial_error(where, "it is not a manager yet, or no longer", ErrorKind::precondition));
  }
  if (options.cluster && server->cluster != options.cluster) {
    return fail(dial_error(where, "it belongs to another cluster", ErrorKind::precondition));
  }
  return {};
}

}  // namespace

class RpcClient::State : public std::enable_shared_from_this<State> {
 public:
  struct Pending {
    Pending(const asio::any_io_executor& loop, Method asked) : wake(loop), method(asked) {}
    asio::steady_timer wake;
    Method method;
    OnItem on_item;
    std::optional<Result<std::string>> outcome;
  };

  State(asio::any_io_executor loop, ClientOptions options, std::unique_ptr<TlsSocket> socket,
        std::optional<pki::PeerIdentity> server, const std::string& address);
  void start();
  asio::awaitable<Result<std::string>> ask(Method method, std::string payload, OnItem on_item,
                                           std::optional<std::chrono::milliseconds> deadline);
  void notify(Method method, std::string payload);
  asio::awaitable<Error> closed();

  std::shared_ptr<Connection> connection;
  std::optional<pki::PeerIdentity> server;
  Timeouts& timeouts;  // the server's; kept alive by options_

 private:
  void send_request(uint64_t stream, Method method, std::string payload,
                    std::optional<std::chrono::milliseconds> deadline, bool one_way = false);
  void forget(uint64_t stream, const Pending& pending);
  void on_frame(const rpc::Frame& frame);
  void on_item(uint64_t stream, const std::shared_ptr<Pending>& pending, const rpc::Item& item);
  void on_closed(const Error& reason);
  void settle(Pending& pending, Result<std::string> outcome);

  asio::any_io_executor loop_;
  ClientOptions options_;
  std::map<uint64_t, std::shared_ptr<Pending>> pending_;
  uint64_t last_stream_ = 0;
  uint64_t last_request_;
  async::Signal gone_;
};

RpcClient::State::State(asio::any_io_executor loop, ClientOptions options,
                        std::unique_ptr<TlsSocket> socket, std::optional<pki::PeerIdentity> peer,
                        const std::string& address)
    : connection(std::make_shared<Connection>(
          std::move(socket),
          Connection::Limits{options.root_pem.empty() ? kAnonymousFrameBytesMax : kFrameBytesMax})),
      server(std::move(peer)),
      timeouts(options.timeouts.of(address)),
      loop_(std::move(loop)),
      options_(std::move(options)),
      last_request_(std::random_device()()),
      gone_(loop_) {
  last_request_ <<= 24;  // a distinct range per connection, for the logs
}

void RpcClient::State::start() {
  connection->start([self = shared_from_this()](const rpc::Frame& frame) { self->on_frame(frame); },
                    [self = shared_from_this()](const Error& reason) { self->on_closed(reason); });
}

void RpcClient::State::send_request(uint64_t stream, Method method, std::string payload,
                                    std::optional<std::chrono::milliseconds> deadline,
                                    bool one_way) {
  rpc::Frame frame;
  frame.set_stream(stream);
  rpc::Request* request = frame.mutable_request();
  request->set_method(static_cast<uint32_t>(method));
  request->set_cluster(codec::encode_id(options_.cluster));
  request->set_protocol_version(kProtocolVersion);
  request->set_request_id(++last_request_);
  if (deadline) request->set_deadline_ms(static_cast<uint32_t>(deadline->count()));
  request->set_payload(std::move(payload));
  request->set_one_way(one_way);
  connection->send(frame);
}

void RpcClient::State::notify(Method method, std::string payload) {
  SKEP_ASSERT(payload.size() <= identity::info(method).request_max, "what is told fits a request");
  if (!connection->closed()) send_request(++last_stream_, method, std::move(payload), {}, true);
}

asio::awaitable<Result<std::string>> RpcClient::State::ask(
    Method method, std::string payload, OnItem on_item,
    std::optional<std::chrono::milliseconds> deadline) {
  const identity::MethodInfo& about = identity::info(method);
  if (options_.root_pem.empty() && method != Method::get_root) {
    co_return fail(ErrorKind::precondition, "the manager's certificate hasn't been verified");
  }
  if (payload.size() > about.request_max) {
    co_return fail(ErrorKind::too_large, fmt::format("{}: a request of {} bytes is over the limit",
                                                     about.name, payload.size()));
  }
  if (connection->closed()) co_return fail(connection->reason());
  const auto pending = std::make_shared<Pending>(loop_, method);
  pending->on_item = std::move(on_item);
  const uint64_t stream = ++last_stream_;
  pending_.emplace(stream, pending);
  if (deadline) {
    pending->wake.expires_after(*deadline);
  } else {
    pending->wake.expires_at(asio::steady_timer::time_point::max());
  }
  send_request(stream, method, std::move(payload), deadline);

  // Clean up in a destructor: at shutdown this coroutine may be destroyed instead of resumed.
  struct Forget {
    std::shared_ptr<State> state;
    uint64_t stream;
    const Pending& pending;
    ~Forget() { state->forget(stream, pending); }
  } at_the_end{shared_from_this(), stream, *pending};

  while (!pending->outcome) {
    boost::system::error_code code;
    co_await pending->wake.async_wait(asio::redirect_error(asio::use_awaitable, code));
    if (pending->outcome) break;
    if (!code) {
      co_return fail(ErrorKind::deadline,
                     fmt::format("{} got no answer in {} ms", about.name, deadline->count()));
    }
    const asio::cancellation_state cancelled = co_await asio::this_coro::cancellation_state;
    if (cancelled.cancelled() != asio::cancellation_type::none) {
      co_return fail(ErrorKind::cancelled, std::string(about.name) + " was cancelled");
    }
  }
  co_return std::move(*pending->outcome);
}

void RpcClient::State::forget(uint64_t stream, const Pending& pending) {
  if (!pending.outcome && !connection->closed()) {
    rpc::Frame frame;
    frame.set_stream(stream);
    frame.mutable_cancel();
    connection->send(frame);
  }
  pending_.erase(stream);
}

void RpcClient::State::on_frame(const rpc::Frame& frame) {
  const auto found = pending_.find(frame.stream());
  const std::shared_ptr<Pending> pending = found == pending_.end() ? nullptr : found->second;
  switch (frame.kind_case()) {
    case rpc::Frame::kResponse: {
      const rpc::Response& response = frame.response();
      if (!pending) return;  // the waiter has left
      if (!version_accepted(response.protocol_version())) {
        settle(*pending,
               fail(ErrorKind::precondition, "the manager speaks protocol version " +
                                                 std::to_string(response.protocol_version())));
      } else if (response.has_failure()) {
        settle(*pending, fail(decode_failure(response.failure())));
      } else {
        settle(*pending, response.payload());
      }
      return;
    }
    case rpc::Frame::kItem:
      if (pending) on_item(frame.stream(), pending, frame.item());
      return;
    case rpc::Frame::kEnd:
      if (!pending) return;
      if (frame.end().has_failure()) {
        settle(*pending, fail(decode_failure(frame.end().failure())));
      } else {
        settle(*pending, std::string());
      }
      return;
    case rpc::Frame::kRequest:
    case rpc::Frame::kCancel:
    case rpc::Frame::kGoodbye:
    case rpc::Frame::KIND_NOT_SET:
      connection->close_with_goodbye(
          Error{ErrorKind::invalid, "a frame that only the dialling side may send"});
      return;
  }
}

void RpcClient::State::on_item(uint64_t stream, const std::shared_ptr<Pending>& pending,
                               const rpc::Item& item) {
  const identity::MethodInfo& about = identity::info(pending->method);
  if (pending->outcome) return;  // already done; a cancel is in flight
  if (!pending->on_item || item.payload().size() > about.response_max) {
    connection->close_with_goodbye(
        Error{ErrorKind::invalid, std::string(about.name) + ": an unexpected or oversized item"});
    return;
  }
  const Status taken = pending->on_item(item.payload());
  if (taken || pending->outcome) return;
  rpc::Frame cancel;
  cancel.set_stream(stream);
  cancel.mutable_cancel();
  connection->send(cancel);
  settle(*pending, fail(taken.error()));
}

void RpcClient::State::on_closed(const Error& reason) {
  for (const auto& [stream, pending] : pending_) {
    if (!pending->outcome) settle(*pending, fail(reason));
  }
  gone_.notify();
}

void RpcClient::State::settle(Pending& pending, Result<std::string> outcome) {
  pending.outcome = std::move(outcome);
  pending.wake.cancel();
}

asio::awaitable<Error> RpcClient::State::closed() {
  while (!connection->closed()) {
    co_await gone_.changed();
    const asio::cancellation_state cancelled = co_await asio::this_coro::cancellation_state;
    if (cancelled.cancelled() != asio::cancellation_type::none) {
      co_return Error{ErrorKind::cancelled, "cancelled"};
    }
  }
  co_return connection->reason();
}

asio::awaitable<Result<std::unique_ptr<RpcClient>>> RpcClient::connect(asio::any_io_executor loop,
                                                                       std::string address,
                                                                       ClientOptions options) {
  SKEP_CO_TRY_ASSIGN(const HostPort where, parse_host_port(address));
  const pki::NodeCredentials* credentials = options.credentials ? &*options.credentials : nullptr;
  if (!options.tls) options.tls = std::make_shared<TlsCache>();
  TlsContext& context = options.tls->context;
  if (!context) {
    SKEP_CO_TRY_ASSIGN(context, client_context(options.root_pem, credentials));
  }
  Timeouts& timeouts = options.timeouts.of(address);
  const std::chrono::milliseconds backoff = timeouts.pause(kHandshake, base::mono_time());
  if (backoff.count() > 0) co_await async::sleep_for(backoff);
  const auto dial = std::make_shared<Dial>(loop, *context);
  const Status reached = co_await reach(dial, where, options, timeouts);
  dial->timer.cancel();
  std::unique_ptr<TlsSocket> socket = std::move(dial->socket);
  if (!reached) co_return fail(reached.error());
  std::optional<pki::PeerIdentity> server;
  if (!options.root_pem.empty()) {
    Result<std::optional<pki::PeerIdentity>> shown = socket->peer_identity();
    if (!shown) co_return fail(dial_error(where, shown.error().message, ErrorKind::precondition));
    server = std::move(*shown);
    SKEP_CO_TRY(check_server(server, options, where));
  }
  const auto state = std::make_shared<State>(std::move(loop), std::move(options), std::move(socket),
                                             std::move(server), address);
  state->start();
  co_return std::unique_ptr<RpcClient>(new RpcClient(state));
}

RpcClient::RpcClient(std::shared_ptr<State> state) : state_(std::move(state)) {}
RpcClient::~RpcClient() {
  close("the connection was closed on this side");
}

asio::awaitable<Result<std::string>> RpcClient::call(Method method, std::string payload,
                                                     std::chrono::milliseconds deadline) {
  const std::shared_ptr<State> state = state_;  // `this` may be destroyed meanwhile
  Timeouts& timeouts = state->timeouts;
  const Timeouts::Try tried = timeouts.begin(method, deadline, base::mono_time());
  Result<std::string> answer =
      co_await state->ask(method, std::move(payload), nullptr, tried.limit);
  if (answer) {
    timeouts.answered(tried, base::mono_time());
  } else if (answer.error().kind == ErrorKind::deadline) {
    timeouts.expired(tried);
  }
  co_return answer;
}

void RpcClient::notify(Method method, std::string payload) {
  state_->notify(method, std::move(payload));
}

asio::awaitable<Status> RpcClient::notify_when_ready(Method method, std::string payload) {
  const std::shared_ptr<State> state = state_;
  SKEP_CO_TRY(co_await state->connection->wait_for_room());
  state->notify(method, std::move(payload));
  co_return Status{};
}

asio::awaitable<Status> RpcClient::open_stream(Method method, std::string payload, OnItem on_item) {
  const std::shared_ptr<State> state = state_;
  const Result<std::string> end =
      co_await state->ask(method, std::move(payload), std::move(on_item), std::nullopt);
  if (!end) co_return fail(end.error());
  co_return Status{};
}

bool RpcClient::open() const {
  return !state_->connection->closed();
}
asio::awaitable<Error> RpcClient::closed() {
  const std::shared_ptr<State> state = state_;
  co_return co_await state->closed();
}
void RpcClient::close(const std::string& why) {
  state_->connection->close(Error{ErrorKind::cancelled, why});
}
const std::optional<pki::PeerIdentity>& RpcClient::server() const {
  return state_->server;
}

}  // namespace skep::transport
