// How every skep command talks to a daemon: HTTP requests to an Engine API.
//
// Copies of a client share their connections, and any thread may use them. Responses are bytes; the
// calling command parses the JSON. HTTP statuses are not errors here, because some commands inspect
// them; `success_of` converts an error response to an Error.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "cli/client/dialer.hpp"
#include "cli/client/http.hpp"

namespace skep::cli {

class EngineClient {
 public:
  // A client for one DaemonAddress, without TLS. Doesn't connect yet. Errors: invalid.
  static Result<EngineClient> open(std::string_view address);
  // A client for the daemon addresses that `context` lists. Doesn't connect yet. Errors: invalid.
  static Result<EngineClient> open(const Context& context, DaemonKind kind);

  // Sends one request and blocks until the response is complete. `path` is absolute and already
  // escaped, including the query. Errors: unavailable (nothing is listening), denied (socket
  // permissions, keys), deadline, too_large, and unknown_outcome if the connection broke after a
  // request that may have changed something.
  Result<Response> request(Method method, std::string_view path, std::string_view body = {},
                           const RequestOptions& options = {}) const;

  // Like request(), but streams a 2xx response's body to `sink`. Any other body is kept in the
  // Response, for success_of().
  Result<Response> stream(Method method, std::string_view path, std::string_view body,
                          const RequestOptions& options, const ChunkSink& sink) const;

  // Sends a GET or a DELETE for each path, all in one round trip. The daemon serves them in this order. Returns
  // what request() would for each.
  std::vector<Result<Response>> request_all(Method method,
                                            const std::vector<std::string>& paths) const;

  // Combines request() and success_of(): a status of 400 or above is an Error.
  Result<Response> call(Method method, std::string_view path, std::string_view body = {},
                        const RequestOptions& options = {}) const;

  // Like request() for a POST, but leaves the body of a response below 400 for the caller to read.
  Result<HttpCall> begin_post(std::string_view path, std::string_view body,
                              const RequestOptions& options) const;

  // Returns a copy of this client whose requests the daemon forwards to `node`.
  EngineClient on_node(std::string_view node) const;
  // What a client without a node would have to request for `path`.
  std::string whole_path(std::string_view path) const { return path_prefix_ + std::string(path); }
  // The source of this client's connections.
  Dialer& dialer() const { return *dialer_; }
  // The daemon's address, for messages.
  const std::string& address() const { return dialer_->address().url; }

 private:
  EngineClient() = default;

  std::shared_ptr<Dialer> dialer_;
  std::string path_prefix_;  // precedes every path; set by on_node()
};

}  // namespace skep::cli
