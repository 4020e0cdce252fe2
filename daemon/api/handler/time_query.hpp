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

// nullopt when `text` has none of these forms.
std::optional<model::WallTime> parse_moment(std::string_view text, model::WallTime now);

// Zero when absent, empty or "0"; `invalid` for anything else that isn't a time.
Result<model::WallTime> time_query(const Request& request, std::string_view name,
                                   model::WallTime now);

// The filter `until` of a prune; nullopt without one. Errors: invalid.
Result<std::optional<model::WallTime>> until_filter(const Filters& filters, model::WallTime now);

}  // namespace skep::api
