// `since` and `until` in queries: unix seconds with an optional fraction, RFC 3339, or a duration
// before now ("10m").
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <optional>
#include <string_view>

#include "core/model/result.hpp"
#include "core/model/time.hpp"
#include "daemon/api/handler/filters.hpp"
#include "daemon/api/http/http.hpp"

namespace skep::api {

// Returns nullopt unless `text` is Unix seconds, an RFC 3339 time or a duration.
std::optional<model::WallTime> parse_moment(std::string_view text, model::WallTime now);

// Parses the query parameter `name` as a time. Returns zero if it is absent, empty or "0". Errors:
// invalid.
Result<model::WallTime> time_query(const Request& request, std::string_view name,
                                   model::WallTime now);

// The filter `until` of a prune; nullopt without one. Errors: invalid.
Result<std::optional<model::WallTime>> until_filter(const Filters& filters, model::WallTime now);

}  // namespace skep::api
