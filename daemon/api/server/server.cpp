// The API server. It serves connections from Unix sockets and from API tunnels, through which
// managers forward requests to this node, and closes them all when it stops.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/server/server.hpp"

#include <fcntl.h>
#include <sys/socket.h>

#include <boost/asio/local/stream_protocol.hpp>
#include <boost/asio/redirect_error.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <cerrno>
#include <exception>
#include <list>
#include <memory>
#include <unordered_set>

#include "daemon/api/handler/context.hpp"
#include "daemon/api/http/stream.hpp"
#include "daemon/api/page/page.hpp"
#include "daemon/api/server/connection.hpp"
#include "daemon/api/server/read_only_socket.hpp"
#include "daemon/api/server/routing.hpp"
#include "daemon/api/skep/volume_runner.hpp"
#include "daemon/api/socket/handover.hpp"
#include "daemon/api/usage/machine_load.hpp"
#include "daemon/base/async/coroutine_group.hpp"
#include "daemon/base/async/spawn.hpp"
#include "daemon/features.hpp"
#include "daemon/transport/tunnel.hpp"
#include "sdk/os/descriptor.hpp"

namespace skep::api {
namespace {

// --- API tunnels
//
// Adapts this node's end of an API tunnel, which carries a manager's request, to a Stream.

class TunnelStream final : public Stream {
 public:
  explicit TunnelStream(transport::OwnedTunnel tunnel) : tunnel_(std::move(tunnel)) {
    tunnel_->widen(transport::Tunnel::kWindowBytes);
  }

  asio::awaitable<size_t> read_some(asio::mutable_buffer into) override {
    const Result<std::optional<std::string>> piece = co_await tunnel_->read(into.size());
    if (!piece || !*piece) co_return 0;
    co_return asio::buffer_copy(into, asio::buffer(**piece));
  }
  asio::awaitable<bool> write(std::string_view bytes) override {
    const Status written = co_await tunnel_->write(bytes);
    co_return written.has_value();
  }
  asio::awaitable<void> wait_until_gone() override { return tunnel_->wait_until_gone(); }
  // There is no need to read the remaining input first. Closing a socket with unread input can lose
  // output, but closing an API tunnel can't.
  asio::awaitable<void> linger() override {
    tunnel_->end_output();
    co_return;
  }
  void close() override { tunnel_->close(); }
  bool is_open() const override { return !tunnel_->closed(); }

 private:
  const transport::OwnedTunnel tunnel_;
};

// --- the server

using Protocol = asio::local::stream_protocol;
using boost::system::error_code;

// The most connections per Unix socket. Each socket is counted separately, so that tasks which fill
// one API socket can't lock an administrator out of another.
constexpr size_t kConnectionsMax = 1024;

// Routes the requests that a manager sends through an API tunnel, and marks them as forwarded.
class TunnelRouter final : public Router {
 public:
  explicit TunnelRouter(const Router& api) : api_(api) {}
  Result<const Route*> admit(Request& request, std::string_view target) const override {
    request.forwarded = true;
    return api_.admit(request, target);
  }

 private:
  const Router& api_;
};

}  // namespace

struct ApiServer::Impl {
  Impl(asio::io_context& io, manager::Control& control, agent::NodeResources node,
       drivers::DriverSet& drivers, Options given)
      : loop(io),
        options(std::move(given)),
        events(io, control, node.events, options.now),
        reads(io.get_executor()),
        page(io, control, options, dispatcher),
        shared(io),
        context{io,          control, node.containers, node.images, node.volumes,    node.networks,
                drivers,     events,  reads,           options,     node.standalone, node.access,
                node.copies, page,    shared} {}

  struct Listener {
    Protocol::acceptor acceptor;
    Role role;
    size_t connections = 0;
  };

  asio::awaitable<void> accept(Listener& listener);
  asio::awaitable<void> serve_local(Listener& listener, Protocol::socket socket);
  asio::awaitable<void> serve(std::unique_ptr<Stream> stream, model::Principal principal,
                              const Router& router);

  asio::io_context& loop;
  const Options options;
  EventLog events;
  ReadPool reads;
  Dispatcher dispatcher;
  TunnelRouter tunnel_router{dispatcher};
  Page page;
  SharedState shared;
  Context context;
  std::list<Listener> listeners;
  std::unordered_set<Connection*> connections;
  async::CoroutineGroup recorders{loop.get_executor()};
  bool stopped = false;
};

asio::awaitable<void> ApiServer::Impl::accept(Listener& listener) {
  while (!stopped) {
    Protocol::socket socket(loop);
    error_code error;
    co_await listener.acceptor.async_accept(socket,
                                            asio::redirect_error(asio::use_awaitable, error));
    if (stopped) co_return;
    if (error) {
      // The usual cause is a lack of descriptors. Without the pause this loop would spin.
      asio::steady_timer pause(loop, std::chrono::milliseconds(100));
      co_await pause.async_wait(asio::redirect_error(asio::use_awaitable, error));
      continue;
    }
    async::spawn(loop.get_executor(), serve_local(listener, std::move(socket)));
  }
}

asio::awaitable<void> ApiServer::Impl::serve_local(Listener& listener, Protocol::socket socket) {
  if (listener.connections >= kConnectionsMax) co_return;  // drops the connection
  const std::optional<ucred> peer = peer_credentials(socket.native_handle());
  model::Principal principal{peer ? "uid:" + std::to_string(peer->uid) : "uid:unknown",
                             listener.role};
  ++listener.connections;
  std::string container;
  if (peer && listener.role == Role::read)
    container = co_await container_with_read_only_socket(context, peer->pid);
  const ReadOnlySocketRouter of_container(dispatcher, context, container);
  const Router* router = &dispatcher;
  if (!container.empty()) router = &of_container;
  co_await serve(Stream::over(std::move(socket)), std::move(principal), *router);
  --listener.connections;
}

asio::awaitable<void> ApiServer::Impl::serve(std::unique_ptr<Stream> stream,
                                             model::Principal principal, const Router& router) {
  if (stopped) co_return;
  const std::unique_ptr<Connection> connection =
      Connection::make(std::move(stream), std::move(principal), router, context);
  connections.insert(connection.get());
  try {
    co_await connection->run();
  } catch (const std::exception&) {
    // Most likely out of memory. Only this connection is lost.
    async::log_unless_cancelled(std::current_exception());
  }
  connections.erase(connection.get());
}

ApiServer::ApiServer(asio::io_context& loop, manager::Control& control, agent::NodeResources node,
                     drivers::DriverSet& drivers, Options options)
    : impl_(std::make_unique<Impl>(loop, control, node, drivers, std::move(options))) {
  impl_->recorders.start(record_loop_lag(impl_->context));
  impl_->recorders.start(record_machine_load(impl_->context));
  impl_->recorders.start(run_operations(impl_->context, impl_->recorders));
  for (const DaemonFeature* feature : daemon_features()) {
    if (feature->start_with_api) feature->start_with_api(impl_->context, impl_->recorders);
  }
  control.serve_tunnels([this](transport::OwnedTunnel tunnel, model::Principal principal) {
    // A manager is opening a tunnel to call this node's API. The limit below counts connections of
    // every kind. Clients of the Unix sockets and TCP ports together can use only four fifths of
    // it, so they always leave room for such tunnels.
    if (impl_->connections.size() >= 5 * kConnectionsMax) return;  // drops the connection
    async::spawn(impl_->loop.get_executor(),
                 impl_->serve(std::make_unique<TunnelStream>(std::move(tunnel)),
                              std::move(principal), impl_->tunnel_router));
  });
}

ApiServer::~ApiServer() = default;

Status ApiServer::serve(int listener, model::Role role) {
  SKEP_ASSERT(impl_->options.now, "the API needs a clock");
  Descriptor own(::fcntl(listener, F_DUPFD_CLOEXEC, 0));
  error_code error(errno, boost::system::system_category());
  Protocol::acceptor acceptor(impl_->loop);
  if (own) acceptor.assign(Protocol(), own.get(), error);
  if (error) return fail(ErrorKind::internal, "accept on the API socket: " + error.message());
  own.release();
  impl_->listeners.push_back({std::move(acceptor), role});
  async::spawn(impl_->loop.get_executor(), impl_->accept(impl_->listeners.back()));
  return {};
}

asio::awaitable<void> ApiServer::serve(std::unique_ptr<Stream> stream, model::Principal principal) {
  return impl_->serve(std::move(stream), std::move(principal), impl_->dispatcher);
}

asio::awaitable<void> ApiServer::serve(std::unique_ptr<Stream> stream, model::Principal principal,
                                       const Router& router) {
  return impl_->serve(std::move(stream), std::move(principal), router);
}

std::string& ApiServer::port_error(const std::string& setting) {
  return impl_->shared.port_errors[setting];
}

asio::awaitable<Status> ApiServer::start_page(const base::UiSection& settings) {
  return impl_->page.start(*this, settings);
}

void ApiServer::stop() {
  if (impl_->stopped) return;
  impl_->stopped = true;
  impl_->recorders.cancel();
  impl_->context.control.serve_tunnels(nullptr);
  error_code ignored;  // nothing is left to do if closing fails
  for (Impl::Listener& listener : impl_->listeners) listener.acceptor.close(ignored);
  impl_->page.stop();
  impl_->events.end_readers();
  for (Connection* connection : impl_->connections) connection->close();
}

}  // namespace skep::api
