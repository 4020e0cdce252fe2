// Sends a NumberedChange to a driver, in as many messages as it needs.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>
#include <string>

#include "daemon/drivers/numbered_change.hpp"
#include "daemon/drivers/typed_call.hpp"

namespace skep::drivers {

// The set that a change belongs to, as a member of the request: {"scope", "ingress"}. Calls on one
// set run in order.
struct SetName {
  std::string member;  // empty: the driver has one set of this kind
  std::string id;
};

// Writes one entry as JSON.
using LazyDocument = std::function<json()>;

// Returns the generation in effect. Errors: the driver's, and those of numbered_change.hpp.
boost::asio::awaitable<Result<int64_t>> apply_documents(Plugin& plugin,
                                                        const host::Operation& operation,
                                                        SetName set,
                                                        NumberedChange<LazyDocument> change);

// Each entry of the change will be converted to JSON with `write`.
template <class Entry, class Write>
auto as_documents(NumberedChange<Entry> change, Write write) {
  NumberedChange<LazyDocument> documents{
      change.base_generation, change.generation, {}, std::move(change.remove)};
  for (Entry& entry : change.upsert)
    documents.upsert.push_back([write, own = std::move(entry)] { return write(own); });
  return documents;
}

}  // namespace skep::drivers
