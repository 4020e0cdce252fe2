// Encodes endpoint feed changes as pages of bytes, and decodes them.
//
// Protobuf merges messages that are concatenated. So the manager encodes an entry once for all
// nodes, and a page is any number of such parts together with its own fields.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <string>

#include "core/base/result.hpp"
#include "core/endpoints/entries.hpp"

namespace skep::transport {

// The parts of a serialised rpc::TopicPage.
std::string encode_entry(const endpoints::Entry& entry);
std::string encode_removal(model::IdBits key);
// The page leads from generation `base` to the next one. With 0 it is part of the full state.
std::string encode_page_fields(endpoints::Topic topic, uint64_t base, bool more);

struct TopicPage {
  endpoints::Change change;  // the part of the change that is on this page
  uint64_t base = 0;
  uint64_t generation = 0;
  bool more = false;
};

// Errors: invalid, naming the field.
Result<TopicPage> decode_page(const std::string& bytes);

}  // namespace skep::transport
