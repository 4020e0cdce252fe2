// Decodes a large protobuf message from a peer that may be hostile.
//
// Limiting its size isn't enough: an empty message in a repeated field takes two bytes on the wire,
// but over a hundred in memory. So the fields that need an allocation are counted, and limited,
// before parsing. No I/O; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <google/protobuf/message.h>

#include <string_view>

#include "core/base/result.hpp"

namespace skep::transport {

// The most strings, nested messages and unknown fields in one message. A full batch of task status
// reports has about 15 000, plus one for each host port that the tasks reserve.
inline constexpr size_t kMessagePartsMax = 200'000;

// Parses `bytes`, which must fit into one RPC frame. Errors: too_large if the message exceeds
// kMessagePartsMax; invalid if it is malformed.
Status parse_bounded(std::string_view bytes, google::protobuf::Message& into);

}  // namespace skep::transport
