// Encodes and decodes a transaction as the payload of one raft entry.
//
// `decode` reads what any version wrote to a log or snapshot, and never crashes. Truncated or
// malformed data is ErrorKind::invalid, with the change's number and the field's name. A kind of
// change or a cluster feature level that only a newer version knows is ErrorKind::unimplemented,
// since ignoring it would let the managers' states diverge.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <string_view>

#include "core/base/result.hpp"
#include "core/store/transaction.hpp"

namespace skep::store {

std::string encode(const Transaction& transaction);
Result<Transaction> decode_transaction(std::string_view bytes);

// The number of bytes that a row change, or the recorded outcome of a request, adds to an encoded
// transaction.
size_t encoded_bytes(const Change& change);
size_t encoded_bytes(const AnsweredRequest& request);

}  // namespace skep::store
