// Implements WebSocket connections with Boost.Beast. To keep the compile time down, Beast's
// template is instantiated only once, without compression, over a type-erased stream.
//
// Cancelling a Beast operation would break the WebSocket, so operations are ended only by closing
// the connection. One coroutine is always reading, which makes Beast answer ping and close frames.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/http/websocket.hpp"

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/redirect_error.hpp>
#include <boost/asio/this_coro.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/beast/core/buffers_to_string.hpp>
#include <boost/beast/websocket/stream.hpp>

#include "daemon/base/async/coroutine_group.hpp"
#include "daemon/base/async/signal.hpp"
#include "daemon/base/async/spawn.hpp"

namespace skep::api {
namespace {

namespace beast = boost::beast;
using boost::system::error_code;

constexpr size_t kSocketInputBytes = 4096;  // how much is read ahead of the handler
// The timeout for a WebSocket's opening handshake, and for its closing handshake.
constexpr std::chrono::seconds kSocketHandshakeMax{10};

// Adapts an Exchange's read_raw() and write_raw() to the stream interface that Beast expects.
class ExchangeLayer {
 public:
  using executor_type = asio::any_io_executor;

  ExchangeLayer(executor_type loop, Exchange& exchange)
      : loop_(std::move(loop)), exchange_(exchange) {}

  executor_type get_executor() const { return loop_; }

  // In this function and the next, `handler` may own `buffers`, so the buffers are read before the
  // handler is moved.
  template <class Buffers, class Completion>
  void async_read_some(const Buffers& buffers, Completion&& handler) {
    std::vector<asio::mutable_buffer> into;
    for (const asio::mutable_buffer part : beast::buffers_range_ref(buffers)) into.push_back(part);
    async::spawn(loop_, read(std::move(into), erased(std::move(handler))));
  }
  template <class Buffers, class Completion>
  void async_write_some(const Buffers& buffers, Completion&& handler) {
    std::string bytes = beast::buffers_to_string(buffers);
    async::spawn(loop_, write(std::move(bytes), erased(std::move(handler))));
  }

  // Beast finds these two functions by name. It calls the first after the closing handshake, and
  // the second after a failure.
  template <class Completion>
  friend void async_teardown(beast::role_type, ExchangeLayer& layer, Completion&& handler) {
    layer.complete(erased(std::move(handler)), {}, 0);
  }
  friend void beast_close_socket(ExchangeLayer& layer) { layer.exchange_.abort(); }

 private:
  using Done = std::function<void(error_code, size_t)>;

  template <class Completion>
  static Done erased(Completion handler) {
    return [shared = std::make_shared<Completion>(std::move(handler))](
               error_code error, size_t count) { (*shared)(error, count); };
  }

  // Posts `done`, because Asio forbids running a completion handler inside the initiating call.
  void complete(Done done, error_code error, size_t count) {
    asio::post(loop_, [done = std::move(done), error, count] { done(error, count); });
  }

  asio::awaitable<void> read(std::vector<asio::mutable_buffer> into, Done done) {
    if (unread_.empty()) unread_ = (co_await exchange_.read_raw()).value_or("");
    const error_code error = unread_.empty() ? asio::error::eof : error_code();
    const size_t count = asio::buffer_copy(into, asio::buffer(unread_));
    unread_.erase(0, count);
    complete(std::move(done), error, count);
  }

  asio::awaitable<void> write(std::string bytes, Done done) {
    const size_t count = bytes.size();
    const bool sent = co_await exchange_.write_raw(std::move(bytes));
    complete(std::move(done), sent ? error_code() : asio::error::broken_pipe, sent ? count : 0);
  }

  executor_type loop_;
  Exchange& exchange_;
  std::string unread_;
};

auto never_cancelled(error_code& error) {
  return asio::bind_cancellation_slot(asio::cancellation_slot(),
                                      asio::redirect_error(asio::use_awaitable, error));
}

class BeastSocket final : public WebSocket {
 public:
  BeastSocket(const asio::any_io_executor& loop, Exchange& exchange)
      : exchange_(exchange), socket_(loop, exchange), changed_(loop) {
    using Limits = beast::websocket::stream_base;
    socket_.set_option(
        Limits::timeout{kSocketHandshakeMax, Limits::none(), /*keep_alive_pings=*/false});
    socket_.auto_fragment(false);
  }

  asio::awaitable<bool> accept(const Request& request) {
    using Field = beast::http::field;
    beast::http::request<beast::http::empty_body> upgrade(beast::http::verb::get, "/", 11);
    upgrade.set(Field::host, request.host);
    upgrade.set(Field::connection, "upgrade");
    upgrade.set(Field::upgrade, "websocket");
    upgrade.set(Field::sec_websocket_version, "13");
    upgrade.set(Field::sec_websocket_key, request.websocket_key);
    error_code error;
    co_await socket_.async_accept(upgrade, never_cancelled(error));
    co_return !error;
  }

  asio::awaitable<void> keep_reading() {
    std::string piece(kSocketInputBytes, '\0');
    while (open_) {
      error_code error;
      const size_t count =
          co_await socket_.async_read_some(asio::buffer(piece), never_cancelled(error));
      if (error) break;
      input_ = piece.substr(0, count);
      changed_.notify();
      if (!co_await exchange_.until_gone(until_taken())) break;
    }
    close();
  }

  asio::awaitable<size_t> read_some(asio::mutable_buffer into) override {
    while (open_ && input_.empty()) co_await changed_.changed();
    const size_t count = asio::buffer_copy(into, asio::buffer(input_));
    input_.erase(0, count);
    changed_.notify();
    co_return count;
  }

  asio::awaitable<bool> write(std::string_view bytes) override {
    socket_.binary(true);
    return send(bytes);
  }

  asio::awaitable<bool> write_text(std::string_view text) override {
    socket_.text(true);
    return send(text);
  }

  asio::awaitable<void> wait_until_gone() override {
    while (open_) co_await changed_.changed();
  }

  asio::awaitable<void> linger() override {
    error_code ignored;  // close() follows in any case
    const beast::websocket::close_reason normal(beast::websocket::close_code::normal);
    if (is_open()) co_await socket_.async_close(normal, never_cancelled(ignored));
  }

  void close() override {
    open_ = false;
    exchange_.abort();
    changed_.notify();
  }

  bool is_open() const override { return open_ && socket_.is_open(); }

 private:
  asio::awaitable<void> until_taken() {
    while (open_ && !input_.empty()) co_await changed_.changed();
  }

  asio::awaitable<bool> send(std::string_view bytes) {
    if (!is_open() || bytes.empty()) co_return is_open();
    error_code error;
    co_await socket_.async_write(asio::buffer(bytes.data(), bytes.size()), never_cancelled(error));
    co_return !error;
  }

  Exchange& exchange_;
  beast::websocket::stream<ExchangeLayer, /*deflateSupported=*/false> socket_;
  async::Signal changed_;
  std::string input_;
  bool open_ = true;
};

}  // namespace

asio::awaitable<void> serve_websocket(const Request& request, Exchange& exchange,
                                      std::function<asio::awaitable<void>(WebSocket&)> use) {
  const asio::any_io_executor loop = co_await asio::this_coro::executor;
  BeastSocket socket(loop, exchange);
  if (!co_await socket.accept(request)) co_return;
  async::CoroutineGroup reader(loop);
  reader.start(socket.keep_reading());
  try {
    co_await use(socket);
    co_await socket.linger();
  } catch (const std::exception&) {
    async::log_unless_cancelled(std::current_exception());  // the reader must end before the socket
  }
  socket.close();
  co_await reader.done();
}

}  // namespace skep::api
