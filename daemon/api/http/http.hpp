// HTTP requests and responses as API handlers see them: plain values, free of the HTTP library.
//
// Most handlers read a Request and return a Response. A few stream their response (logs, events,
// pull) or take over the connection for raw bytes (exec). Those write to the connection through the
// class Exchange, and then return Response::sent(). Everything runs on the event loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/awaitable.hpp>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.hpp"
#include "core/model/principal.hpp"

namespace skep::api {

namespace asio = boost::asio;

// The response header in which the `docker cp` endpoints return a file's metadata, as base64 JSON.
inline constexpr char kPathStatField[] = "X-Docker-Container-Path-Stat";

struct Request {
  model::Principal principal;                     // who asks
  std::string method;                             // "GET"
  std::string path;                               // without version prefix and query, still escaped
  std::map<std::string, std::string> parameters;  // of the route: {id}, {name}
  // The query's parameters as unescaped (name, value) pairs, in order. A name may repeat.
  std::vector<std::pair<std::string, std::string>> query;
  std::string query_text;  // as sent
  std::string node;        // NODE of the prefix "/skep/v1/nodes/NODE/engine"; usually empty
  // X-Registry-Auth as sent. Empty if anonymous, nullopt if absent.
  std::optional<std::string> registry_auth;
  bool wants_upgrade = false;
  std::optional<unsigned> minor_version;  // 47 of "/v1.47/..."; absent: the path has none
  std::string body;
  bool streams_body = false;  // `body` is empty, and Exchange::read_body() gives it in pieces
  bool forwarded = false;     // a manager has sent it through an API tunnel
  bool from_read_only_socket = false;  // see server/read_only_socket.hpp
  std::string login;                   // the id of the web page's login that sent it; usually empty
  // Request headers that only the web UI's listener uses. Empty if absent.
  std::string host, origin, bearer_token, websocket_key;

  // The asker for a manager's recurring work on the nodes, which the audit log leaves out.
  static Request routine() { return {.principal = {"skep's routine", model::Role::admin}}; }
  bool is_routine() const { return forwarded && principal.name == routine().principal.name; }

  // The first value of the query parameter `name`, or "".
  std::string_view query_value(std::string_view name) const;
  std::vector<std::string> query_values(std::string_view name) const;
  // Parses a boolean as Docker does: "", 0, false, no and none are false, the rest is true.
  bool query_flag(std::string_view name) const;
  // Parses the query parameter `name` as an integer, which may be negative: clients send -1 for "no
  // limit". Returns nullopt if it is absent or empty. Errors: invalid.
  Result<std::optional<int64_t>> query_number(std::string_view name) const;
  const std::string& parameter(const std::string& name) const { return parameters.at(name); }
};

struct Response {
  int status = 200;
  std::string content_type = "application/json";
  std::string body;
  bool already_sent = false;
  // Values from the request's body to add to its line in the audit log. Must not include secrets.
  std::map<std::string, std::string> audited;

  static Response json(std::string body, int status = 200);
  static Response text(std::string body);
  static Response empty(int status);
  static Response sent();  // the handler answered through the Exchange
  // Adds " NAME=VALUE" to the request's audit line.
  Response about(std::string name, std::string value) &&;
};

// The return type of an API handler, which is a coroutine.
using Answer = asio::awaitable<Result<Response>>;

// A request's connection, for streamed and hijacked responses. Valid while the handler runs.
class Exchange {
 public:
  virtual ~Exchange() = default;

  // Returns the next piece of the request's body, or nullopt at its end. A piece is never empty,
  // and has at most about 64 KiB. Call this only for a route with kStreamedBody, and not after
  // hijack(). A handler may answer without reading the whole body. Errors: invalid if the body is
  // cut short or the read times out.
  virtual asio::awaitable<Result<std::optional<std::string>>> read_body() = 0;
  // Adds a response header. It applies to plain, streamed and hijacked responses alike.
  virtual void set_header(std::string name, std::string value) = 0;

  // Sends the status and headers now; the body follows in chunks. Returns false if the client has
  // disconnected. Later calls do nothing. If the handler then fails, the body is left incomplete.
  virtual asio::awaitable<bool> begin_stream(int status, std::string content_type) = 0;
  virtual asio::awaitable<bool> write(std::string bytes) = 0;
  // Closes the connection without ending the body, so that the client knows it is incomplete.
  virtual void abort() = 0;

  // Takes over the connection for read_raw() and write_raw(). Sends the status 101 if the client
  // requested an upgrade, and 200 otherwise. The connection closes when the handler returns. A
  // handler that writes its own status line (websocket.hpp) skips this call.
  virtual asio::awaitable<bool> hijack(std::string content_type) = 0;
  // The client's next bytes, starting with any that arrived with the request. Returns nullopt once
  // the client has closed its side (it may still read).
  virtual asio::awaitable<std::optional<std::string>> read_raw() = 0;
  virtual asio::awaitable<bool> write_raw(std::string bytes) = 0;

  // Runs `work` and cancels it if the client disconnects. Always waits for `work` to finish, and
  // returns whether the connection is still open. An exception of `work` closes it. Call only
  // within the handler, and not after hijack.
  virtual asio::awaitable<bool> until_gone(asio::awaitable<void> work) = 0;
  // For a hijacked connection: runs `output` and `input` concurrently. Cancels `input` when
  // `output` finishes, and both if the client disconnects.
  virtual asio::awaitable<void> until_first_ends(asio::awaitable<void> output,
                                                 asio::awaitable<void> input) = 0;
};

// Returns the result of `work`. If the client disconnects, cancels it and fails with `cancelled`.
template <class T>
asio::awaitable<Result<T>> while_connected(Exchange& exchange, asio::awaitable<Result<T>> work) {
  const auto keep = [](asio::awaitable<Result<T>> from, Result<T>& into) -> asio::awaitable<void> {
    into = co_await std::move(from);
  };
  Result<T> outcome = fail(ErrorKind::cancelled, "the client has left");
  co_await exchange.until_gone(keep(std::move(work), outcome));
  co_return outcome;
}

// Sends a piece of a tar archive. The status 200 is sent only with the first piece, so that a
// failure before that can still get an HTTP error status.
asio::awaitable<bool> write_archive(Exchange& exchange, std::string piece);

// The path and query of a request target. "http://host/info" and "http:/info" (from clients that
// omit the host) are equivalent to "/info".
std::string_view path_and_query(std::string_view target);

// --- frames
//
// Multiplexes two output streams on one connection, with an eight-byte header before each chunk.
//
// Byte 0 is the stream (1 stdout, 2 stderr), and bytes 4 to 7 are the big-endian length. With a
// terminal there is one stream and no header.

inline constexpr char kMultiplexed[] = "application/vnd.docker.multiplexed-stream";
inline constexpr char kRawStream[] = "application/vnd.docker.raw-stream";

inline void append_frame_header(std::string& frames, bool is_stderr, size_t size) {
  const char header[] = {is_stderr ? '\2' : '\1',
                         0,
                         0,
                         0,
                         static_cast<char>(size >> 24),
                         static_cast<char>(size >> 16),
                         static_cast<char>(size >> 8),
                         static_cast<char>(size)};
  frames.append(header, sizeof header);
}
inline std::string framed(bool is_stderr, std::string_view bytes) {
  std::string frame;
  append_frame_header(frame, is_stderr, bytes.size());
  frame += bytes;
  return frame;
}

// Builds a frame for stream 3, which carries daemon errors. The client prints `message` and fails.
inline std::string error_frame(std::string_view message) {
  std::string frame = framed(/*is_stderr=*/true, message);
  frame[0] = 3;
  return frame;
}

}  // namespace skep::api
