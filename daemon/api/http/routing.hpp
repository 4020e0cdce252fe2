// Routes requests to handlers and converts Errors to responses.
//
// The version prefix is stripped here, so routes don't include it. Unknown paths and unknown
// methods both return 404 "page not found", as Docker's clients expect.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <vector>

#include "daemon/api/context.hpp"

namespace skep::api {

class Dispatcher {
 public:
  Dispatcher();

  // `target` is the request target: prefix, path and query. Never throws and always returns a
  // response.
  asio::awaitable<Response> answer(Context& context, Request request, std::string_view target,
                                   Exchange& exchange) const;

 private:
  struct Pattern {
    std::vector<std::string_view> segments;
    Route route;
  };
  const Pattern* match(const std::string& method, const std::vector<std::string>& segments,
                       Request& request) const;

  std::vector<Pattern> patterns_;
};

// {"message": ...} with the status of the error's kind.
Response error_response(const Error& error);

}  // namespace skep::api
