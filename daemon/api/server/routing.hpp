// Routes requests to handlers, checks their permission, and converts Errors to responses.
//
// The version prefix is stripped here, so routes don't include it. Unknown paths and unknown
// methods both return 404 "page not found", as Docker's clients expect.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <vector>

#include "daemon/api/handler/context.hpp"

namespace skep::api {

// Finds the route for each request of a connection, and checks that its user may call it.
class Router {
 public:
  virtual ~Router() = default;

  // Finds the route for `request.method` and the URL `target`, and stores the parsed path and query
  // in `request`. Returns `denied` if the user's role is too low. The route lives as long as the
  // router.
  virtual Result<const Route*> admit(Request& request, std::string_view target) const = 0;
  // Extra HTTP headers to add to every response.
  virtual std::map<std::string, std::string> response_fields() const { return {}; }
};

class Dispatcher final : public Router {
 public:
  // Serves all routes of the API.
  Dispatcher();
  // Serves only `routes`, for clients without a login. Nothing is forwarded to other nodes.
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

// Runs the route's handler, or forwards the request if it is for another node, and writes the audit
// log. Requires: Router::admit() has accepted it. Never throws, and always returns a response.
asio::awaitable<Response> run_handler(const Route& route, Context& context, const Request& request,
                                      Exchange& exchange);

// Builds the response {"message": ...}, with the HTTP status for the error's ErrorKind.
Response error_response(const Error& error);

}  // namespace skep::api
