// Implements the byte stream of an API connection for Unix sockets, TCP and TLS, as one template.
// The three differ only in how sending is shut down, and in how a peer's disconnect is detected.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/http/stream.hpp"

#include <openssl/ssl.h>
#include <poll.h>

#include <boost/asio/experimental/awaitable_operators.hpp>
#include <boost/asio/redirect_error.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/asio/write.hpp>
#include <string>
#include <type_traits>

#include "daemon/base/async/sleep.hpp"

namespace skep::api {
namespace {

using boost::system::error_code;

constexpr size_t kDiscardBytes = 32 * 1024;
constexpr std::chrono::milliseconds kHangUpPoll{250};

// Waits for a full disconnect of a Unix socket, a TCP reset, or our own close.
template <class Socket>
asio::awaitable<void> wait_for_error(Socket& socket) {
  error_code error;  // a closed socket is gone too
  co_await socket.async_wait(Socket::wait_error, asio::redirect_error(asio::use_awaitable, error));
}

// Waits until the TCP peer closes. It polls, because Asio could detect that only by reading input.
asio::awaitable<void> wait_for_hang_up(int descriptor) {
  pollfd watched{descriptor, POLLRDHUP, 0};
  while (::poll(&watched, 1, 0) <= 0) co_await async::sleep_for(kHangUpPoll);
}

template <class Layer>
class LayerStream final : public Stream {
 public:
  explicit LayerStream(std::unique_ptr<Layer> layer) : layer_(std::move(layer)) {}

  asio::awaitable<size_t> read_some(asio::mutable_buffer into) override {
    if (!is_open()) co_return 0;  // TLS may still hold decrypted bytes
    error_code error;
    const size_t count =
        co_await layer_->async_read_some(into, asio::redirect_error(asio::use_awaitable, error));
    co_return error ? 0 : count;
  }

  asio::awaitable<bool> write(std::string_view bytes) override {
    error_code error;
    co_await asio::async_write(*layer_, asio::buffer(bytes.data(), bytes.size()),
                               asio::redirect_error(asio::use_awaitable, error));
    co_return !error;
  }

  asio::awaitable<void> wait_until_gone() override {
    using namespace asio::experimental::awaitable_operators;
    if constexpr (std::is_same_v<Socket, asio::ip::tcp::socket>) {
      co_await (wait_for_error(socket()) || wait_for_hang_up(socket().native_handle()));
    } else {
      co_await wait_for_error(socket());
    }
  }

  asio::awaitable<void> linger() override {
    error_code ended;
    if constexpr (kIsTls) {
      // Pretend that the peer's close_notify has arrived, so that OpenSSL only sends ours.
      SSL_set_shutdown(layer_->native_handle(), SSL_RECEIVED_SHUTDOWN);
      co_await layer_->async_shutdown(asio::redirect_error(asio::use_awaitable, ended));
    }
    socket().shutdown(asio::socket_base::shutdown_send, ended);
    std::string dropped(kDiscardBytes, '\0');
    while (!ended) {
      co_await socket().async_read_some(asio::buffer(dropped),
                                        asio::redirect_error(asio::use_awaitable, ended));
    }
  }

  void close() override {
    error_code ignored;  // the peer may have gone first, and closing twice is fine
    socket().shutdown(asio::socket_base::shutdown_both, ignored);
    socket().close(ignored);
  }

  bool is_open() const override { return layer_->lowest_layer().is_open(); }

 private:
  static constexpr bool kIsTls = std::is_same_v<Layer, transport::TlsStream>;
  using Socket = std::conditional_t<kIsTls, asio::ip::tcp::socket, Layer>;

  Socket& socket() {
    if constexpr (kIsTls) {
      return layer_->next_layer();
    } else {
      return *layer_;
    }
  }

  std::unique_ptr<Layer> layer_;
};

}  // namespace

std::unique_ptr<Stream> Stream::over(asio::local::stream_protocol::socket socket) {
  using Local = asio::local::stream_protocol::socket;
  return std::make_unique<LayerStream<Local>>(std::make_unique<Local>(std::move(socket)));
}

std::unique_ptr<Stream> Stream::over(asio::ip::tcp::socket socket) {
  using Tcp = asio::ip::tcp::socket;
  return std::make_unique<LayerStream<Tcp>>(std::make_unique<Tcp>(std::move(socket)));
}

std::unique_ptr<Stream> Stream::over(std::unique_ptr<transport::TlsStream> tls) {
  return std::make_unique<LayerStream<transport::TlsStream>>(std::move(tls));
}

}  // namespace skep::api
