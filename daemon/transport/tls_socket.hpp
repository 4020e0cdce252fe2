// A TCP socket and its TLS session, for connections between nodes.
//
// A leader has one such socket for each node, so a socket has no buffer while it is idle. Asio's
// TLS stream keeps 68 KiB, and sends each record by itself. Here the owner waits on the socket and
// writes to it; this class only performs the handshake, decrypts and encrypts. Runs on the loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/awaitable.hpp>
#include <functional>
#include <string_view>

#include "daemon/transport/tls.hpp"

namespace skep::transport {

class TlsSocket {
 public:
  // Awaited when the peer's bytes have arrived, before the costly work on them.
  using BeforeStep = std::function<asio::awaitable<void>()>;

  // The context decides whether this is the client or the server.
  TlsSocket(asio::ip::tcp::socket socket, asio::ssl::context& context);
  ~TlsSocket();
  TlsSocket(const TlsSocket&) = delete;
  TlsSocket& operator=(const TlsSocket&) = delete;

  asio::ip::tcp::socket& tcp() { return socket_; }
  // Fails a handshake in progress, and all waits on the socket.
  void close();

  // Requires a connected socket. Errors: as tls_error().
  asio::awaitable<Status> handshake(BeforeStep before_step = nullptr);
  // The peer's verified identity after the handshake, or nullopt if it presented no certificate.
  Result<std::optional<pki::PeerIdentity>> peer_identity() const;

  // Decrypts some of what has arrived, maybe nothing, and passes it to `take`. Doesn't wait.
  // Returns eof once the peer has closed. What was taken before an error is valid.
  boost::system::error_code receive(const std::function<void(std::string_view)>& take);
  // The records for `plain`, which must be sent next; nullopt if the session has failed.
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
