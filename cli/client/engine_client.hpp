// How every skep command talks to a daemon: HTTP requests to an Engine API socket.
//
// A client holds only an address. Each request opens its own connection, so a client is stateless
// and may be shared between threads. Responses are bytes; the calling command parses the JSON. HTTP
// statuses are not errors here, because some commands inspect them; `success_of` converts an error
// response to an Error. Proxies from the environment are never used and redirects are never
// followed, so only the daemon at this address can respond.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <chrono>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "cli/client/hijacked_connection.hpp"
#include "core/base/result.hpp"

namespace skep::cli {

enum class Method { get, head, post, put, del };

struct Header {
  std::string name;
  std::string value;
};

struct Response {
  int status = 0;  // any HTTP status
  std::vector<Header> headers;
  std::string body;  // empty if it was streamed to the sink

  // The first header of this name (case does not matter), if it was sent.
  std::optional<std::string_view> header(std::string_view name) const;
};

struct RequestOptions {
  // Sent as given. A body's Content-Type defaults to application/json.
  std::vector<Header> headers;
  // Covers the whole exchange, up to the last response byte. Zero means no limit (logs --follow).
  std::chrono::milliseconds timeout{60'000};
  // A descriptor from which a POST's body is read, until its end. Negative: none.
  int body_file = -1;
};

// Receives the next chunk of a streamed response, on the calling thread. Returning `false` ends the
// request early with success. Chunks are not aligned to lines.
using ChunkSink = std::function<bool(std::string_view chunk)>;

class EngineClient {
 public:
  // `address`: unix:///path/skep.sock, a bare absolute path, or tcp://host:port. Fails with
  // `invalid` for anything else and for socket paths over 107 bytes; does not connect yet.
  static Result<EngineClient> open(std::string_view address);

  // Sends one request and blocks until the response is complete. `path` is absolute and already
  // escaped, including the query. Errors: unavailable (nothing is listening), denied (socket
  // permissions), deadline, too_large, and unknown_outcome if the connection broke after a request
  // that may have changed something.
  Result<Response> request(Method method, std::string_view path, std::string_view body = {},
                           const RequestOptions& options = {}) const;

  // Like request(), but streams a 2xx response's body to `sink`. Any other body is kept in the
  // Response, for success_of().
  Result<Response> stream(Method method, std::string_view path, std::string_view body,
                          const RequestOptions& options, const ChunkSink& sink) const;

  // Combines request() and success_of(): a status of 400 or above is an Error.
  Result<Response> call(Method method, std::string_view path, std::string_view body = {},
                        const RequestOptions& options = {}) const;

  // Only connects, and leaves all of HTTP to the caller. Errors: unavailable, denied.
  Result<HijackedConnection> connect() const;
  // Sends a POST that asks for an HTTP upgrade, and reads the response headers, without a timeout.
  // After status 101 or 200, later bytes stay unread in `connection`. Otherwise the body is read.
  Result<Response> upgrade(const HijackedConnection& connection, std::string_view path,
                           std::string_view json_body) const;

  // Returns a copy of this client whose requests the daemon forwards to `node`.
  EngineClient on_node(std::string_view node) const;
  // The daemon's address, for messages.
  const std::string& address() const { return address_; }

 private:
  EngineClient() = default;

  std::string address_;
  std::string base_url_;     // http://host:port, or http://localhost for a Unix socket
  std::string socket_path_;  // empty for TCP
  std::string path_prefix_;  // precedes every path; set by on_node()
};

// Succeeds for a 1xx to 3xx response. Otherwise returns the daemon's message ({"message": ...}),
// with an ErrorKind derived from the HTTP status.
Status success_of(const Response& response);

// Percent-encodes all but unreserved characters, for names in paths and query values.
std::string url_escape(std::string_view text);

}  // namespace skep::cli
