// Splits one decision into transactions that each fit in a raft entry.
//
// One is almost always enough. A larger decision is split between rows, and every prefix of the
// result is a valid state from which a new leader can continue if the rest is lost. A spec is never
// separated from the service that refers to it, and a request's answer never precedes the last row
// it requested. (Tasks added by the planner may come later, since it would add them again.) The
// services that one answered request changes are in the same part, so a stack switches at once.
//
// With the answer in the first part, half of a request could be lost. With it in the last part, the
// client that created a service could get "already exists" on a retry.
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

// Returns the parts in proposal order. A part exceeds `bytes_max` only if rows that must stay
// together do; the caller decides whether to reject it.
std::vector<Part> split(const Draft& draft, model::WallTime time, size_t bytes_max);

}  // namespace skep::store
