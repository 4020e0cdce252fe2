// The simulator's RpcClient and RpcServer: connections without sockets, TLS or frames.
//
// As over TCP, a connection loses and reorders nothing. A cut link makes its messages late, and a
// stalled process doesn't finish a handshake. Deadlines and cancellation are as in
// daemon/transport; access rules and limits are left out. Each end belongs to its process, and
// knows the other end only by a weak pointer.
// SPDX-License-Identifier: Apache-2.0
#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/post.hpp>
#include <variant>

#include "daemon/base/async/signal.hpp"
#include "daemon/base/async/spawn.hpp"
#include "daemon/transport/rpc_client.hpp"
#include "daemon/transport/rpc_server.hpp"
#include "tests/sim/cluster/machines.hpp"
#include "tests/sim/cluster/names.hpp"

namespace skep::sim::cluster {

using identity::Method;
using Answer = Result<std::string>;

// What both ends of a connection have. `Far` is the type of the other one.
template <class Far>
struct End {
  // Runs `message` on the other end, unless that is closed by then.
  template <class Message>
  void send(Message message) {
    if (closed || far_process.expired()) return;
    Machines& machines = Machines::get();
    last_arrival = std::max(last_arrival, machines.arrival(host, far_host));
    machines.deliver(far_process, last_arrival, [to = far, message = std::move(message)] {
      if (const auto end = to.lock(); end && !end->closed) message(*end);
    });
  }
  // Closes the connection. Returns false if it was closed already.
  bool shut(const Error& here, const Error& there) {
    if (closed) return false;
    send([there](Far& end) { end.close(there); });
    closed = here;
    return true;
  }

  size_t host = 0;
  size_t far_host = 0;
  std::weak_ptr<Process> far_process;
  std::weak_ptr<Far> far;
  Time last_arrival{};
  std::optional<Error> closed;
};

struct ServerEnd;

struct ClientEnd : End<ServerEnd> {
  struct Call {
    Method method;
    transport::RpcClient::OnItem on_item;
    async::Signal done;
    std::optional<Answer> answer;
  };

  explicit ClientEnd(const asio::any_io_executor& on) : loop(on), changed(on) {}
  void close(const Error& why);
  void settle(uint64_t stream, Answer answer);
  void take_item(uint64_t stream, const std::string& payload);

  asio::any_io_executor loop;
  async::Signal changed;                    // it was accepted or closed
  std::optional<pki::PeerIdentity> server;  // once it is accepted
  std::map<uint64_t, std::shared_ptr<Call>> calls;
  uint64_t last_stream = 0;
};

// A handler that is running.
struct Served final : transport::ItemSink {
  asio::awaitable<Status> send(std::string payload) override;
  asio::awaitable<Status> flushed() override { co_return Status(); }
  bool closed() const override { return abandoned; }

  std::shared_ptr<ServerEnd> end;
  uint64_t stream = 0;
  asio::cancellation_signal signal;
  bool abandoned = false;
};

struct ServerEnd : End<ClientEnd>, std::enable_shared_from_this<ServerEnd> {
  void close(const Error& why);
  // Stream 0 gets no answer.
  void serve(uint64_t stream, Method method, const std::string& payload);
  void reply(uint64_t stream, Answer answer);
  void cancel(uint64_t stream);

  Listener* listener = nullptr;  // valid while this end is open
  transport::Caller caller;
  std::map<uint64_t, std::weak_ptr<Served>> handlers;
};

struct Listener {
  using Handler =
      std::variant<transport::UnaryHandler, transport::PromptHandler, transport::StreamHandler>;

  asio::any_io_executor loop;
  transport::ServerOptions options;
  std::map<Method, Handler> methods;
  std::vector<std::shared_ptr<ServerEnd>> ends;
};

namespace {

Error connection_lost() {
  return {ErrorKind::unavailable, "the connection was closed by the other side"};
}

asio::awaitable<Answer> without_payload(asio::awaitable<Status> stream) {
  SKEP_CO_TRY(co_await std::move(stream));
  co_return std::string();
}

asio::awaitable<Answer> call_server(std::shared_ptr<ClientEnd> end, Method method,
                                    std::string payload, transport::RpcClient::OnItem on_item,
                                    Time deadline) {
  if (end->closed) co_return fail(*end->closed);
  const Time sent_at = Machines::get().now();
  const uint64_t stream = ++end->last_stream;
  const auto call = std::make_shared<ClientEnd::Call>(
      ClientEnd::Call{method, std::move(on_item), async::Signal(end->loop), std::nullopt});
  end->calls[stream] = call;
  end->send([=](ServerEnd& server) { server.serve(stream, method, payload); });
  co_await call->done.changed_within(deadline);
  if (!call->answer) {
    end->send([=](ServerEnd& server) { server.cancel(stream); });
    end->settle(stream, fail(ErrorKind::deadline, "no answer in time"));
  }
  if (*call->answer) Machines::get().tap.answered(end->host, method, sent_at);
  co_return std::move(*call->answer);
}

// Runs in the server's process, when the client's half of the handshake is there.
void accept_client(const End<ClientEnd>& ends, const pki::PeerIdentity& client) {
  const std::shared_ptr<Process>& process = Machines::get().running();
  const std::shared_ptr<Listener> listener = process->listener.lock();
  const auto end = std::make_shared<ServerEnd>();
  static_cast<End<ClientEnd>&>(*end) = ends;
  if (!listener) return end->close(connection_lost());
  end->listener = listener.get();
  end->caller = {client, ip_of(ends.far_host)};
  std::erase_if(listener->ends, [](const auto& other) { return other->closed.has_value(); });
  listener->ends.push_back(end);
  end->send([server = listener->options.credentials.identity, far = std::weak_ptr(end),
             far_process = std::weak_ptr(process)](ClientEnd& near) {
    near.server = server;
    near.far = far;
    near.far_process = far_process;
    near.changed.notify();
  });
}

// TCP repeats a lost SYN after a second. A machine on which nothing listens refuses it.
void dial_server(const std::shared_ptr<ClientEnd>& near, const pki::PeerIdentity& client) {
  Machines& machines = Machines::get();
  const End<ClientEnd> ends{near->far_host, near->host, machines.running(), near};
  const Time syn = machines.arrival(near->host, near->far_host, std::chrono::seconds(1));
  machines.after(syn - machines.now(), [&machines, ends, client] {
    if (const auto& process = machines.host(ends.host).process) {
      const Time round_trip = 2 * (machines.arrival(ends.host, ends.far_host) - machines.now());
      machines.deliver(process, machines.now() + round_trip, [=] { accept_client(ends, client); });
    } else {
      const Error refused{ErrorKind::unavailable, "connection refused"};
      End<ClientEnd>(ends).shut(refused, refused);
    }
  });
}

}  // namespace

void ClientEnd::close(const Error& why) {
  if (!shut(why, connection_lost())) return;
  while (!calls.empty()) settle(calls.begin()->first, fail(why));
  changed.notify();
}

void ClientEnd::settle(uint64_t stream, Answer answer) {
  const auto call = calls.extract(stream);
  if (!call) return;
  call.mapped()->answer = std::move(answer);
  call.mapped()->done.notify();
}

void ClientEnd::take_item(uint64_t stream, const std::string& payload) {
  if (!calls.contains(stream)) return;
  const std::shared_ptr<Call> call = calls[stream];
  Machines::get().tap.item(host, call->method, payload);
  const Status taken = call->on_item(payload);
  if (taken) return;
  send([=](ServerEnd& end) { end.cancel(stream); });
  settle(stream, fail(taken.error()));
}

asio::awaitable<Status> Served::send(std::string payload) {
  if (abandoned) co_return fail(ErrorKind::cancelled, "the stream has ended");
  end->send([to = stream, payload](ClientEnd& client) { client.take_item(to, payload); });
  co_return Status{};
}

void ServerEnd::close(const Error& why) {
  if (!shut(why, why)) return;
  for (const auto& [stream, handler] : handlers) cancel(stream);
}

void ServerEnd::serve(uint64_t stream, Method method, const std::string& payload) {
  if (listener->options.removed(caller.identity->node)) {
    return close({ErrorKind::unauthenticated, "this node was removed from the cluster"});
  }
  const Listener::Handler& handler = listener->methods.at(method);
  if (const auto* prompt = std::get_if<transport::PromptHandler>(&handler)) {
    return reply(stream, (*prompt)(caller, payload));
  }
  const auto served = std::make_shared<Served>();
  served->end = shared_from_this();
  served->stream = stream;
  handlers[stream] = served;
  const auto finish = [served](const std::exception_ptr& thrown, Answer answer) {
    async::log_unless_cancelled(thrown);
    served->end->handlers.erase(served->stream);
    if (!served->abandoned) served->end->reply(served->stream, std::move(answer));
  };
  const auto* unary = std::get_if<transport::UnaryHandler>(&handler);
  asio::co_spawn(listener->loop,
                 unary ? (*unary)(caller, payload)
                       : without_payload(
                             std::get<transport::StreamHandler>(handler)(caller, payload, *served)),
                 asio::bind_cancellation_slot(served->signal.slot(), finish));
}

void ServerEnd::reply(uint64_t stream, Answer answer) {
  if (stream == 0) return;
  send([stream, answer = std::move(answer)](ClientEnd& client) { client.settle(stream, answer); });
}

// Posted, because the handler itself may be the cause.
void ServerEnd::cancel(uint64_t stream) {
  const auto found = handlers.find(stream);
  if (found == handlers.end()) return;
  found->second.lock()->abandoned = true;
  asio::post(listener->loop, [handler = found->second] {
    if (const auto served = handler.lock()) served->signal.emit(asio::cancellation_type::terminal);
  });
}

}  // namespace skep::sim::cluster

namespace skep::transport {

using sim::cluster::Machines;

class RpcClient::State : public sim::cluster::ClientEnd {
  using ClientEnd::ClientEnd;
};

asio::awaitable<Result<std::unique_ptr<RpcClient>>> RpcClient::connect(asio::any_io_executor loop,
                                                                       std::string address,
                                                                       ClientOptions options) {
  const auto state = std::make_shared<State>(loop);
  state->host = Machines::get().running()->host;
  state->far_host = sim::cluster::host_at(address);
  sim::cluster::dial_server(state, options.credentials->identity);
  co_await state->changed.changed_within(options.connect_timeout);
  if (state->closed) co_return fail(*state->closed);
  if (!state->server) co_return fail(ErrorKind::unavailable, "no handshake in time");
  co_return std::unique_ptr<RpcClient>(new RpcClient(state));
}

RpcClient::RpcClient(std::shared_ptr<State> state) : state_(std::move(state)) {}
RpcClient::~RpcClient() {
  close("the connection was closed on this side");
}

asio::awaitable<Result<std::string>> RpcClient::call(Method method, std::string payload,
                                                     std::chrono::milliseconds deadline) {
  return sim::cluster::call_server(state_, method, std::move(payload), nullptr, deadline);
}

void RpcClient::notify(Method method, std::string payload) {
  state_->send([=](sim::cluster::ServerEnd& end) { end.serve(0, method, payload); });
}

asio::awaitable<Status> RpcClient::notify_when_ready(Method method, std::string payload) {
  notify(method, std::move(payload));
  co_return Status{};
}

asio::awaitable<Status> RpcClient::open_stream(Method method, std::string payload, OnItem on_item) {
  SKEP_CO_TRY(co_await sim::cluster::call_server(state_, method, std::move(payload),
                                                 std::move(on_item), std::chrono::hours(24)));
  co_return Status{};
}

asio::awaitable<Error> RpcClient::closed() {
  const std::shared_ptr<State> state = state_;
  if (!state->closed) co_await state->changed.changed();
  co_return *state->closed;
}

bool RpcClient::open() const {
  return !state_->closed;
}
void RpcClient::close(const std::string& why) {
  state_->close({ErrorKind::cancelled, why});
}
const std::optional<pki::PeerIdentity>& RpcClient::server() const {
  return state_->server;
}

class RpcServer::State : public sim::cluster::Listener {};

RpcServer::RpcServer(asio::any_io_executor loop, ServerOptions options)
    : state_(std::make_shared<State>()) {
  state_->loop = std::move(loop);
  state_->options = std::move(options);
}
RpcServer::~RpcServer() {
  stop();
}

void RpcServer::handle(Method method, UnaryHandler handler) {
  state_->methods[method].emplace<UnaryHandler>(std::move(handler));
}
void RpcServer::handle_promptly(Method method, PromptHandler handler) {
  state_->methods[method].emplace<PromptHandler>(std::move(handler));
}
void RpcServer::handle_stream(Method method, StreamHandler handler) {
  state_->methods[method].emplace<StreamHandler>(std::move(handler));
}

Status RpcServer::listen(const std::string&) {
  Machines::get().running()->listener = state_;
  return {};
}

Status RpcServer::set_credentials(pki::NodeCredentials) {
  return fail(ErrorKind::unimplemented, "certificates are not simulated");
}

void RpcServer::disconnect(model::NodeId node, const std::string& why) {
  for (const auto& end : state_->ends) {
    if (end->caller.identity->node == node) end->close({ErrorKind::unauthenticated, why});
  }
}

void RpcServer::stop() {
  Machines::get().running()->listener.reset();
  for (const auto& end : state_->ends) end->close(sim::cluster::connection_lost());
}

}  // namespace skep::transport
