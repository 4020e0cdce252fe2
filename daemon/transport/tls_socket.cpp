// Runs a TLS session on a TCP socket. OpenSSL reads and writes through a custom BIO, which is
// backed by in-memory input and output buffers.
//
// Only during the handshake does OpenSSL read from the socket directly. It reads just the
// handshake's records, so a request that follows stays in the kernel and makes the socket readable.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/transport/tls_socket.hpp"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <poll.h>

#include <array>
#include <boost/asio/redirect_error.hpp>
#include <boost/asio/ssl/error.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/asio/write.hpp>
#include <utility>

namespace skep::transport {
namespace {

constexpr size_t kReceiveBytes = 32 * 1024;  // at most, before other connections have their turn

bool peer_has_closed(int descriptor) {
  pollfd asked{descriptor, POLLRDHUP, 0};
  return ::poll(&asked, 1, 0) > 0;
}

}  // namespace

TlsSocket::TlsSocket(asio::ip::tcp::socket socket, asio::ssl::context& context)
    : socket_(std::move(socket)), session_(SSL_new(context.native_handle())) {
  SKEP_ASSERT(session_ != nullptr, "there is memory for a TLS session");
  // NO_AUTO_CHAIN omits the root certificate, which the peer has. Adding and parsing it is costly.
  SSL_set_mode(session_, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_NO_AUTO_CHAIN);
  SSL_set0_wbio(session_, new_bio());
}

TlsSocket::~TlsSocket() {
  SSL_free(session_);
}

void TlsSocket::close() {
  boost::system::error_code ignored;  // it is closed either way
  socket_.close(ignored);
}

BIO* TlsSocket::new_bio() {
  static const BIO_METHOD* const method = [] {
    BIO_METHOD* made = BIO_meth_new(BIO_TYPE_SOURCE_SINK, "TlsSocket");
    SKEP_ASSERT(made != nullptr, "there is memory for a BIO method");
    BIO_meth_set_write_ex(made, [](BIO* bio, const char* bytes, size_t size, size_t* count) {
      static_cast<TlsSocket*>(BIO_get_data(bio))->output_.append(bytes, size);
      *count = size;
      return 1;
    });
    BIO_meth_set_read_ex(made, [](BIO* bio, char* bytes, size_t size, size_t* count) {
      std::string_view& input = static_cast<TlsSocket*>(BIO_get_data(bio))->input_;
      *count = input.copy(bytes, size);
      input.remove_prefix(*count);
      BIO_set_retry_read(bio);  // no input doesn't mean the end
      return *count > 0 ? 1 : -1;
    });
    BIO_meth_set_ctrl(made,
                      [](BIO*, int order, long, void*) -> long { return order == BIO_CTRL_FLUSH; });
    return made;
  }();
  BIO* const bio = BIO_new(method);
  SKEP_ASSERT(bio != nullptr, "there is memory for a BIO");
  BIO_set_data(bio, this);
  return bio;
}

// Converts the result of an OpenSSL call to an error code. SSL_ERROR_WANT_READ counts as success,
// because it only means that more input is needed.
boost::system::error_code TlsSocket::error_of(int result) const {
  const int kind = SSL_get_error(session_, result);
  if (kind == SSL_ERROR_NONE || kind == SSL_ERROR_WANT_READ) return {};
  const auto reason = static_cast<int>(ERR_get_error());
  ERR_clear_error();
  if (kind == SSL_ERROR_SSL) return {reason, asio::error::get_ssl_category()};
  if (kind == SSL_ERROR_ZERO_RETURN) return asio::error::eof;
  return asio::error::connection_reset;
}

asio::awaitable<Status> TlsSocket::handshake(BeforeStep before_step) {
  boost::system::error_code code;
  const auto token = [&] { return asio::redirect_error(asio::use_awaitable, code); };
  socket_.non_blocking(true, code);
  SSL_set0_rbio(session_, BIO_new_socket(socket_.native_handle(), BIO_NOCLOSE));
  const bool server = SSL_is_server(session_) == 1;
  for (bool peers_turn = server; !code; peers_turn = true) {
    if (peers_turn) co_await socket_.async_wait(asio::socket_base::wait_read, token());
    if (before_step && socket_.is_open()) co_await before_step();
    // OpenSSL must not read a closed descriptor: its number may belong to another socket by now.
    if (!socket_.is_open()) code = asio::error::operation_aborted;
    // Skip the costly handshake if the client gave up while its first message was queued.
    if (!code && server && SSL_in_before(session_) && peer_has_closed(socket_.native_handle())) {
      code = asio::error::eof;
    }
    if (code) break;
    ERR_clear_error();
    const int result = server ? SSL_accept(session_) : SSL_connect(session_);
    const boost::system::error_code failure = error_of(result);
    const std::string records = std::exchange(output_, {});  // after a failure, the alert
    if (!records.empty()) co_await asio::async_write(socket_, asio::buffer(records), token());
    if (failure) code = failure;
    if (result == 1) break;
  }
  SSL_set0_rbio(session_, new_bio());
  if (!code) co_return Status{};
  // The handshake has failed. Discard the pending input: closing a socket with unread bytes resets
  // the connection, and the peer might never read the TLS alert that gives the reason.
  std::string unread(kReceiveBytes, 0);
  boost::system::error_code ignored;
  socket_.read_some(asio::buffer(unread), ignored);
  co_return fail(tls_error(code));
}

Result<std::optional<pki::PeerIdentity>> TlsSocket::peer_identity() const {
  X509* certificate = SSL_get1_peer_certificate(session_);
  if (certificate == nullptr) return std::optional<pki::PeerIdentity>();
  Result<pki::PeerIdentity> who = pki::identity_of(certificate);
  X509_free(certificate);
  if (!who) return fail(who.error());
  return std::optional<pki::PeerIdentity>(std::move(*who));
}

boost::system::error_code TlsSocket::receive(const std::function<void(std::string_view)>& take) {
  std::array<char, kReceiveBytes> records;
  boost::system::error_code code;
  input_ = {records.data(), socket_.read_some(asio::buffer(records), code)};
  if (code) return code == asio::error::would_block ? boost::system::error_code() : code;
  std::array<char, SSL3_RT_MAX_PLAIN_LENGTH> plain;
  ERR_clear_error();
  // Each SSL_read_ex() decrypts one TLS record. OpenSSL buffers an incomplete record.
  while (!code && !input_.empty()) {
    size_t size = 0;
    const int result = SSL_read_ex(session_, plain.data(), plain.size(), &size);
    code = error_of(result);
    if (result == 1) take({plain.data(), size});
  }
  input_ = {};
  return code;
}

std::optional<std::string> TlsSocket::encrypt(std::string_view plain) {
  output_.reserve(plain.size() + plain.size() / 512 + 32);  // a record adds 22 bytes
  size_t count = 0;
  if (SSL_write_ex(session_, plain.data(), plain.size(), &count) == 1) {
    return std::exchange(output_, {});
  }
  ERR_clear_error();
  return std::nullopt;
}

}  // namespace skep::transport
