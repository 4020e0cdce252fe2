// Decodes a large protobuf message from a peer that may be hostile.
//
// A limit on its bytes isn't enough: an empty message in a list has two bytes on the wire, and over
// a hundred in memory. So the fields that take memory of their own are counted first. Pure; any
// thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <google/protobuf/message.h>

#include <string_view>

#include "core/base/result.hpp"

namespace skep::transport {

// The limit for strings, inner messages and unknown fields in one message. A full batch of status
// reports has about 15 000, and one more for each port of the node that a task reserves.
inline constexpr size_t kMessagePartsMax = 200'000;

// Requires: `bytes` fit into a frame. Errors: too_large; invalid if they are malformed.
Status parse_bounded(std::string_view bytes, google::protobuf::Message& into);

}  // namespace skep::transport
