// Daemon, through which the CLI's commands send JSON requests to skepd and get JSON responses.
//
// destination.hpp says which daemon that is. As in docker, its errors read "Error response from
// daemon: ...". Connection errors keep the message of EngineClient, the underlying HTTP client.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <atomic>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "cli/client/destination.hpp"
#include "cli/client/engine_client.hpp"
#include "cli/json.hpp"
#include "core/base/result.hpp"

namespace skep::cli {

// The CLI's client for the daemon. All commands use one instance, which the global flags fill in.
// The first request sets up connections and ssh logins that all copies of the object reuse, so
// after it, change no field except `node`. May be used from any thread.
struct Daemon {
  struct Shared {
    std::mutex mutex;
    std::optional<EngineClient> client;    // from its first use
    std::atomic<bool> has_warned = false;  // of an answer that may be out of date
  };
  std::optional<std::string> host{};  // --host
  std::optional<std::string> node{};  // --node: the daemon forwards all requests to this node
  ConnectionFlags flags{};
  std::shared_ptr<Shared> shared = std::make_shared<Shared>();
  struct Memory;
  std::shared_ptr<Memory> memory{};  // see remembering()

  // The Docker daemon at `address`. Fails at once if the address is malformed. Doesn't connect.
  static Result<Daemon> docker_at(const std::string& address);
  // Returns a client for the node `other` (an id or a name), which is reached through this daemon.
  // With nullopt, the result addresses this daemon's own node again.
  Daemon on_node(const std::optional<std::string>& other) const {
    return {host, other, flags, shared, memory};
  }
  // Returns a client that sends each GET only once, and then repeats its answer. It and its copies are for one thread.
  Daemon remembering() const;
  // Makes this client and its copies forget those answers, and returns one that remembers none.
  Daemon forgetting() const;
  // Fetches the GETs that `look` makes through this client, all that don't depend on each other in one round trip. For
  // that, `look` is called several times, and sees an error for each answer that isn't there yet. So it must only read,
  // and should go on after an error. Requires: this client is from remembering().
  void rehearse(const std::function<void()>& look) const;

  // Returns the context, with its daemon addresses, that the command-line flags and environment
  // variables select. Errors: those of choose_destination().
  Result<Context> context() const;
  // Whether the daemon may be on another machine, which doesn't have our files.
  bool is_remote() const;
  // How many requests to make in parallel. A remote daemon gets fewer, because by default sshd
  // allows only ten sessions per SSH connection.
  size_t requests_at_once() const { return is_remote() ? 8 : 16; }
  // Normally, requests switch to another of the context's managers if one is down. This turns that
  // off, for a command that concerns the daemon's own machine. Later requests go to the manager
  // that got the last request (or the context's first, if there was no request yet), even if it is
  // down. Does nothing if `node` is set.
  Status stay_on_machine() const;

  // Each of these functions sends one request, and returns the response body as JSON, or null if
  // the body is empty. `path` must be escaped.
  Result<Json> get(std::string_view path) const;
  Result<Json> post(std::string_view path) const;
  Result<Json> post(std::string_view path, const Json& body,
                    const std::vector<Header>& headers = {}) const;
  Result<Json> put(std::string_view path, const Json& body) const;
  Result<Json> del(std::string_view path) const;
  Result<Json> exchange(Method method, std::string_view path, std::string_view body,
                        const RequestOptions& options) const;

  // Like get() or del() for each path in turn, but in one round trip.
  std::vector<Result<Json>> exchange_all(Method method,
                                         const std::vector<std::string>& paths) const;

  // Sends a POST that may take any time, such as a container's wait or stop.
  Result<Json> post_without_timeout(std::string_view path, std::string_view body = {}) const;

  // Like post_without_timeout(), but returns as soon as the daemon has accepted the request. The
  // caller reads the response's body.
  Result<HttpCall> begin_post(std::string_view path, std::string_view body = {},
                              const std::vector<Header>& headers = {}) const;

  // Passes each response line to `line`, until it returns false or the stream ends.
  Status stream_lines(Method method, std::string_view path,
                      const std::function<bool(std::string_view line)>& line,
                      const std::vector<Header>& headers = {}) const;

  // Passes the response bytes to `sink` as they arrive.
  Status stream(std::string_view path, const ChunkSink& sink) const;

  // Sends a POST and streams its large response to `sink`. A `timeout` of zero means none.
  Status download(std::string_view path, const Json& body, const ChunkSink& sink,
                  std::chrono::milliseconds timeout = {}) const;
  // Sends raw bytes and returns the JSON response.
  Result<Json> upload(std::string_view path, std::string_view bytes) const;
  // Sends all that can be read from `file`, without keeping it in memory. Shows a CopyBar meanwhile.
  Result<Json> upload_file(std::string_view path, int file, Method method = Method::post) const;

  // As EngineClient::call(): the body isn't parsed, and an error has only the daemon's own message.
  Result<Response> call(Method method, std::string_view path, std::string_view body = {},
                        const RequestOptions& options = {}) const;
  // An HTTP client for this daemon. Errors: invalid if the daemon's address is malformed.
  Result<EngineClient> client() const;

 private:
  Result<Response> request(Method method, std::string_view path, std::string_view body,
                           const RequestOptions& options) const;
};

// Sends a POST that asks for an HTTP upgrade to a raw two-way stream. Returns the connection once
// the daemon has accepted the upgrade.
Result<Connection> hijack(const Daemon& daemon, const std::string& path, const std::string& body);

// Sends `request` for each name, and prints the names for which it succeeds. Continues after a
// failure, and then fails with all error messages. Returns the exit code.
Result<int> request_each(const std::vector<std::string>& names,
                         const std::function<Result<Json>(const std::string& name)>& request);

// Uses request_each() to delete the objects `names` under `path`, such as "/services".
Result<int> remove_each(const Daemon& daemon, const std::string& path,
                        const std::vector<std::string>& names, const std::string& query = "");

// Encodes filters such as "name=web" as the API's `filters` value, {"name":{"web":true}}, escaped
// for a URL. Fails for a filter without "=".
Result<std::string> filters_value(const std::vector<std::string>& filters);

}  // namespace skep::cli
