// A TCP socket and its TLS session, for connections between nodes.
//
// It replaces Asio's TLS stream, which keeps 68 KiB of buffers and sends each record separately. A
// leader has a socket for every node, so this one has no buffer while idle. It only handshakes,
// decrypts and encrypts; the caller waits on the socket and writes to it. Runs on the loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/awaitable.hpp>
#include <functional>
#include <string_view>

#include "daemon/transport/tls.hpp"

namespace skep::transport {

class TlsSocket {
 public:
  // Awaited before each handshake message is processed, so a busy server can delay the costly work.
  using BeforeStep = std::function<asio::awaitable<void>()>;

  // The context decides whether this is the client or the server.
  TlsSocket(asio::ip::tcp::socket socket, asio::ssl::context& context);
  ~TlsSocket();
  TlsSocket(const TlsSocket&) = delete;
  TlsSocket& operator=(const TlsSocket&) = delete;

  asio::ip::tcp::socket& tcp() { return socket_; }
  // Fails a handshake in progress, and all waits on the socket.
  void close();

  // Performs the TLS handshake on the connected socket. Errors come from tls_error(), for example
  // `unauthenticated` if the peer rejected our certificate.
  asio::awaitable<Status> handshake(BeforeStep before_step = nullptr);
  // The peer's verified identity after the handshake, or nullopt if it presented no certificate.
  Result<std::optional<pki::PeerIdentity>> peer_identity() const;

  // Decrypts some of the received bytes, maybe none, and passes them to `take`. Doesn't wait.
  // Returns eof once the peer has closed. Data passed to `take` before an error is valid.
  boost::system::error_code receive(const std::function<void(std::string_view)>& take);
  // Encrypts `plain` into TLS records, which the caller must send next; nullopt if TLS has failed.
  std::optional<std::string> encrypt(std::string_view plain);

 private:
  BIO* new_bio();
  boost::system::error_code error_of(int result) const;

  asio::ip::tcp::socket socket_;
  SSL* session_;
  std::string_view input_;  // what OpenSSL has yet to read, during receive()
  std::string output_;      // what OpenSSL has written
};

}  // namespace skep::transport
