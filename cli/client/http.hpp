// The command line's one HTTP client: a request and its response on a Connection.
//
// The response is read while the request is still being sent, so an upload that is refused ends at
// once. Whatever answers can't exhaust our memory. Proxies are never used and redirects are never
// followed, so only the daemon at the address can respond.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <optional>
#include <vector>

#include "cli/client/connection.hpp"

#include "core/base/url.hpp"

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
  // The upload is aborted if that file yields no data for this long. The daemon has timed out by
  // then, and `volume restore` must end so that the tasks that it has stopped can start again.
  std::chrono::minutes body_silence{2};
  std::function<void(size_t bytes)> on_read{};  // called for each piece of that file
};

// Receives the next chunk of a streamed response, on the calling thread. Returning `false` ends the
// request early with success. Chunks are not aligned to lines.
using ChunkSink = std::function<bool(std::string_view chunk)>;

// One HTTP request and its response. The read methods block, and their error messages don't include
// the daemon's address. Errors: deadline; too_large; invalid if the file with the request body
// can't be read; unavailable if the connection breaks or doesn't carry HTTP.
class HttpCall {
 public:
  // `host` is for the Host header. `body` must live until the response has been read.
  HttpCall(Connection connection, std::string_view host, Method method, std::string_view path,
           std::string_view body, const RequestOptions& options);
  HttpCall(HttpCall&&) noexcept;
  ~HttpCall();

  // Queues a further request without a body behind this one, so that both take one round trip.
  void append(std::string_view host, Method method, std::string_view path);
  // Turns to the response of the next of those. Requires: has_next().
  void next(std::chrono::milliseconds timeout);
  // Whether this response is whole, and another can follow it.
  bool has_next() const;

  // Sends the request, and reads the response's status and headers.
  Status read_head();
  // Reads all of the response. If there is a `sink`, it gets the body of a 2xx response.
  Status read_all(const ChunkSink& sink = {});
  // What has been read so far. The status is 0 if that is nothing.
  Response& response();
  // Whether the connection can carry another request.
  bool is_reusable() const;
  // Hands the connection over to the caller. Bytes that were received but not yet consumed stay in
  // the connection's buffer.
  Connection release() { return std::move(connection_); }

 private:
  class Parser;
  Status parse_or_wait();
  Status transfer();

  Connection connection_;
  std::unique_ptr<Parser> parser_;
  std::string_view body_;  // what isn't queued yet
  int body_file_;          // negative after its end
  std::chrono::minutes body_silence_;
  std::function<void(size_t)> on_read_;
  Deadline deadline_;
};

// Succeeds for a 1xx to 3xx response. Otherwise returns the daemon's message ({"message": ...}),
// with an ErrorKind derived from the HTTP status.
Status success_of(const Response& response);

using model::url_escape;

}  // namespace skep::cli
