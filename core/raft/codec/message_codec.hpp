// Encodes and decodes raft messages.
//
// Messages from other managers are validated like any external input. After decode(), every number
// is in range, entries are consecutive and every configuration parses. The core can rely on the
// structure and only has to check the content.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <string_view>

#include "core/raft/types.hpp"

namespace skep::raft {

std::string encode(const Message& message);
// Decodes the output of encode(). Malformed input gives an `invalid` error naming the bad field.
Result<Message> decode_message(std::string_view bytes);

}  // namespace skep::raft
