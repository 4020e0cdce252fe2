// Routes requests to handlers, checks their permission, and converts Errors to responses.
//
// The version prefix is stripped here, so routes don't include it. Unknown paths and unknown
// methods both return 404 "page not found", as Docker's clients expect.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <vector>

#include "daemon/api/handler/context.hpp"

namespace skep::api {

// Decides what the requests of a connection may call.
class Router {
 public:
  virtual ~Router() = default;

  // Finds the route for `request.method` and `target` (prefix, path and query), and fills in what
  // the target says. Returns `denied` if the principal's role is too low. The route lives as long
  // as the router.
  virtual Result<const Route*> admit(Request& request, std::string_view target) const = 0;
  // Header fields of every response.
  virtual std::map<std::string, std::string> response_fields() const { return {}; }
};

class Dispatcher final : public Router {
 public:
  // Serves all routes of the API.
  Dispatcher();
  // Serves only `routes`, for clients without a login. Their requests can't name another node.
  explicit Dispatcher(std::span<const Route> routes);

  Result<const Route*> admit(Request& request, std::string_view target) const override;

  // All routes, in the order in which they are tried.
  std::vector<Route> routes() const;

 private:
  struct Pattern {
    std::vector<std::string_view> segments;
    Route route;
  };
  const Pattern* match(const std::string& method, const std::vector<std::string>& segments,
                       Request& request) const;

  std::vector<Pattern> patterns_;
  bool reaches_nodes_ = true;
};

// Runs the handler of an admitted request, here or on its node (remote/forwarding.hpp), and audits
// it. Never throws and always returns a response.
asio::awaitable<Response> run_handler(const Route& route, Context& context, const Request& request,
                                      Exchange& exchange);

// {"message": ...} with the status of the error's kind.
Response error_response(const Error& error);

}  // namespace skep::api
