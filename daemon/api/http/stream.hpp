// Stream, the byte stream that carries an API connection: a Unix socket, TCP, or TLS over TCP.
//
// A client may stop sending and go on reading, which is how it closes an exec's stdin. On a Unix
// socket it does so with shutdown(), and on TLS with the close_notify alert. Closing a TCP
// connection, even in one direction, counts as a disconnect.
//
// Runs on the event loop. One read and one write may be pending at a time. Both can be cancelled.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/awaitable.hpp>
#include <boost/asio/buffer.hpp>
#include <boost/asio/local/stream_protocol.hpp>
#include <memory>
#include <string_view>

#include "daemon/transport/tls.hpp"

namespace skep::api {

namespace asio = boost::asio;

class Stream {
 public:
  virtual ~Stream() = default;

  // Returns the number of bytes read, or 0 at the end of the input and after a failure.
  virtual asio::awaitable<size_t> read_some(asio::mutable_buffer into) = 0;
  // Writes all of `bytes`, which must live until the call returns. Returns false after a failure.
  virtual asio::awaitable<bool> write(std::string_view bytes) = 0;
  // Returns once the peer has left or close() was called. Consumes no input.
  virtual asio::awaitable<void> wait_until_gone() = 0;
  // Ends the output, and discards input until the peer closes too. Only close() may follow.
  virtual asio::awaitable<void> linger() = 0;
  // Closes the stream, which ends all pending calls. Later reads and writes fail. Idempotent.
  virtual void close() = 0;
  virtual bool is_open() const = 0;

  static std::unique_ptr<Stream> over(asio::local::stream_protocol::socket socket);
  static std::unique_ptr<Stream> over(asio::ip::tcp::socket socket);
  // Wraps a TLS client or server connection. Finish the handshake before the first read or write.
  static std::unique_ptr<Stream> over(std::unique_ptr<transport::TlsStream> tls);
};

}  // namespace skep::api
