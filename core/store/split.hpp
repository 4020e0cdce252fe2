// Splits a draft into transactions (*parts*) that each fit in a raft entry.
//
// One part is almost always enough. A larger draft is split between rows, and every prefix of the
// parts is a valid state from which a new leader can continue if the rest is lost. A spec stays
// with the service that refers to it. All services that one request changes are in the same part,
// so a stack switches at once.
//
// A request's *answer* (its outcome, recorded for retries) follows the last row that the request
// wrote. Any earlier, half of an answered request could be lost. Any later, a retried create could
// get "already exists". The planner's tasks may come later, since it would add them again.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <vector>

#include "core/store/draft.hpp"

namespace skep::store {

struct Part {
  Transaction transaction;
  std::string bytes;  // encoded
};

// Splits the draft into transactions of at most `bytes_max`, in the order in which to propose them
// to raft. Rows that must be committed together may make a part larger; the caller decides whether
// to reject it.
std::vector<Part> split(const Draft& draft, model::WallTime time, size_t bytes_max);

}  // namespace skep::store
