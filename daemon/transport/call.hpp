// Types shared by node RPC servers: the caller's identity and the handler signatures.
//
// A handler is a coroutine on the loop. It is cancelled when the caller cancels, the connection
// closes or a unary call's deadline passes. Cancellation is terminal: its awaits end with
// operation_aborted and its result is discarded. The payload is the method's serialised request,
// and the result is the serialised reply.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/awaitable.hpp>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "core/base/result.hpp"
#include "core/identity/access.hpp"
#include "daemon/pki/pki.hpp"

namespace skep::transport {

namespace asio = boost::asio;
using identity::Method;

// Receives this module's log messages, one line each, without a full stop.
using Log = std::function<void(std::string_view)>;

struct Caller {
  std::optional<pki::PeerIdentity> identity;  // verified; absent: no certificate was shown
  std::string remote_address;                 // without the port
  uint64_t request_id = 0;                    // the same across retries
  bool expired = false;                       // its certificate had expired when it connected
};

// A streaming RPC's handler sends its items to the caller through this interface.
class ItemSink {
 public:
  virtual ~ItemSink() = default;
  // Returns once the item is queued, waiting if the caller reads too slowly. An error means that
  // the stream has ended or the item exceeds the method's limit; the handler should then return.
  virtual asio::awaitable<Status> send(std::string payload) = 0;
  // Waits until the socket has taken all that is queued. Errors: the stream has ended.
  virtual asio::awaitable<Status> flushed() = 0;
  virtual bool closed() const = 0;
};

using UnaryHandler = std::function<asio::awaitable<Result<std::string>>(Caller, std::string)>;
// A synchronous handler, for calls too small and frequent to justify a coroutine. It must not
// destroy the server.
using PromptHandler = std::function<Result<std::string>(const Caller&, const std::string&)>;
// The handler of a streaming RPC. The ItemSink lives as long as the handler's coroutine.
using StreamHandler = std::function<asio::awaitable<Status>(Caller, std::string, ItemSink&)>;

}  // namespace skep::transport
