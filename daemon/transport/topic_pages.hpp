// Encodes endpoint feed changes as pages of bytes, and decodes them.
//
// Pages don't depend on the receiver, so the manager encodes a change once for all nodes.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "core/endpoints/entries.hpp"
#include "core/model/result.hpp"

namespace skep::transport {

// A page is closed at this size, which it may exceed by one entry.
inline constexpr size_t kTopicPageBytes = 256 << 10;

// Returns at least one serialised rpc::TopicPage. A delta applies to the previous generation.
std::vector<std::string> encode_pages(const endpoints::Change& change, uint64_t generation);

struct TopicPage {
  endpoints::Change change;  // this page's part of it
  uint64_t base = 0;
  uint64_t generation = 0;
  bool more = false;
};

// Errors: invalid, naming the field.
Result<TopicPage> decode_page(const std::string& bytes);

}  // namespace skep::transport
