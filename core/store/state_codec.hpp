// Encodes and decodes a whole State: the content of a snapshot, on disk or sent to a member.
//
// The encoding is a short header with the format version, followed by frames. Each frame is a
// length and a transaction (core/model/codec/transaction.proto) of a few hundred rows. So neither
// side holds more than one frame as protobuf, and there is no 2 GiB limit. Equal states encode to
// equal bytes, however each manager arrived at them.
//
// The storage layer adds checksums. Any thread; only its creator may modify a State.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>
#include <string>
#include <string_view>

#include "core/base/result.hpp"
#include "core/store/state.hpp"

namespace skep::store {

// Incremented when older binaries could no longer read the format.
inline constexpr uint32_t kStateFormat = 3;

// encode() serializes `state`, and passes it to `sink` in pieces of about this size. It stops if
// `sink` returns an error.
inline constexpr size_t kStatePieceBytes = 256 << 10;
using Sink = std::function<Status(std::string_view)>;
Status encode(const State& state, const Sink& sink);

// Returns the whole encoding as one string.
std::string encode(const State& state);

// Reverses encode(). Errors: invalid (truncated or malformed), unimplemented (another version).
Result<State> decode_state(std::string_view bytes);

}  // namespace skep::store
