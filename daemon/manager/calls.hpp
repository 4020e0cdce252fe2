// Helpers for the manager's RPC handlers: decoding a request, and detecting that the manager
// stopped.
//
// A handler is a coroutine that its caller runs (the RPC server or the API), so the manager can't
// await it in a CoroutineGroup, and it can resume after its manager was destroyed. So it copies a
// weak pointer (Alive) before it suspends, and checks that copy before it uses `this` again.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <memory>
#include <string>

#include "core/base/result.hpp"

namespace skep::manager {

// Expires when the manager stops.
using Alive = std::weak_ptr<int>;

// The error for a call that finds its Alive pointer expired, meaning that the manager is stopping.
inline tl::unexpected<Error> manager_stopping() {
  return fail(ErrorKind::cancelled, "this manager is stopping");
}

// Decodes a protobuf request. Errors: invalid.
template <class Message>
Result<Message> parse_request(const std::string& payload) {
  Message message;
  if (!message.ParseFromString(payload)) {
    return fail(ErrorKind::invalid, "the request can't be decoded");
  }
  return message;
}

}  // namespace skep::manager
