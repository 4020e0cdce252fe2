// Upgrades an HTTP request's connection to a WebSocket, and presents that as a stream of bytes.
//
// Each write sends one binary message. Reads ignore message boundaries. linger() closes normally,
// with the code 1000. close() just drops the connection, which tells the client that the response
// is incomplete.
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

// Answers the WebSocket handshake in `request`, runs `use` if that succeeds, and closes the socket.
// The caller must not cancel this call, and must return Response::sent() afterwards.
asio::awaitable<void> serve_websocket(const Request& request, Exchange& exchange,
                                      std::function<asio::awaitable<void>(WebSocket&)> use);

}  // namespace skep::api
