// The `filters` query parameter, in both of its encodings.
//
// {"name":{"web":true}} from Go clients and {"name":["web"]} from Python clients are equivalent.
// Different filters are ANDed. The values of one filter are ORed, except labels, which must all
// match. A filter that the endpoint doesn't know is rejected.
//
// Note that where Docker matches names by regular expression, a malformed expression matches
// nothing and is not an error.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>
#include <initializer_list>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.hpp"
#include "core/base/time.hpp"
#include "core/model/objects.hpp"
#include "daemon/api/http/http.hpp"

namespace skep::api {

class Filters {
 public:
  using Matcher = std::function<bool(std::string_view)>;

  // Parses the request's `filters`. Errors: invalid, for bad JSON, too many values, or a filter
  // whose name isn't in `known` ("invalid filter 'x'").
  static Result<Filters> parse(const Request& request,
                               std::initializer_list<std::string_view> known);

  bool has(std::string_view name) const;
  // The values given for the filter `name`. Empty if the request doesn't use that filter.
  const std::vector<std::string>& values(std::string_view name) const;

  // These return true if any value of the filter `name` matches, or if the filter isn't used.
  bool allows(std::string_view name, const std::function<bool(const std::string&)>& fits) const;
  bool allows_equal(std::string_view name, std::string_view value) const;
  bool allows_prefix(std::string_view name, std::string_view value) const;
  // Compiles the filter `name` into a predicate, which may outlive this object. A string passes if
  // it equals one of the filter's values, or contains a match for it as a regular expression (RE2
  // syntax, as in Go). Matching takes time linear in the string's length. Errors: invalid, if the
  // expressions together would take too much memory or time.
  Result<Matcher> pattern(std::string_view name) const;
  // Parses the filter `name` as a boolean: "0", "1", "false" or "true". Returns nullopt if it isn't
  // used. Errors: invalid, with Docker's message, for any other value or for both true and false.
  Result<std::optional<bool>> truth(std::string_view name) const;
  // Whether `labels` match every value of the filter `name`, each "key" or "key=value". As in
  // Docker (MatchKVList), the values are ANDed, so a prune with a second label removes less.
  bool allows_label(std::string_view name, const model::Labels& labels) const;
  // Whether `labels` allow pruning: they match the filter `label`, and not the filter `label!`.
  bool allows_prune(const model::Labels& labels) const;

 private:
  std::map<std::string, std::vector<std::string>, std::less<>> values_;
};

// Joins values as "a b", the format in Docker's messages.
std::string joined(const std::vector<std::string>& values);

// --- times
//
// `since` and `until` in queries: unix seconds with an optional fraction, RFC 3339, or a duration
// before now ("10m").

// Parses Unix seconds, an RFC 3339 time, or a duration before `now` ("10m"). Otherwise nullopt.
std::optional<model::WallTime> parse_moment(std::string_view text, model::WallTime now);

// Parses the query parameter `name` as a time. Returns zero if it is absent, empty or "0". Errors:
// invalid.
Result<model::WallTime> time_query(const Request& request, std::string_view name,
                                   model::WallTime now);

// Parses a prune request's filter `until` as a time; nullopt if it is absent. Errors: invalid.
Result<std::optional<model::WallTime>> until_filter(const Filters& filters, model::WallTime now);

}  // namespace skep::api
