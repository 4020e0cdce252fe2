// A WebSocket on the connection of a request, as a stream of bytes.
//
// Each write is one binary message. Reads ignore where the client's messages end. linger() closes
// with the code 1000; close() cuts the connection, so the client can tell that something is
// missing.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>

#include "daemon/api/http/http.hpp"
#include "daemon/api/http/stream.hpp"

namespace skep::api {

class WebSocket : public Stream {
 public:
  // Like write(), as a text message. Requires: UTF-8.
  virtual asio::awaitable<bool> write_text(std::string_view text) = 0;
};

// Answers the handshake of `request`, runs `use` if that succeeds, and closes the socket. The
// handler then returns Response::sent(). Requires: it isn't cancelled.
asio::awaitable<void> serve_websocket(const Request& request, Exchange& exchange,
                                      std::function<asio::awaitable<void>(WebSocket&)> use);

}  // namespace skep::api
