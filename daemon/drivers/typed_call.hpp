// Helpers for the typed clients: make a call and parse its reply without throwing on a driver's bad
// JSON.
//
// A missing or mistyped member in a reply is the driver's fault. The error is ErrorKind::internal
// and names the driver and the member.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/awaitable.hpp>
#include <functional>
#include <nlohmann/json_fwd.hpp>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/model/result.hpp"
#include "daemon/drivers/plugin.hpp"

namespace skep::drivers {

using json = nlohmann::json;

// Parses `text` and passes it to `read`. Exceptions become errors.
Status read_document(const Plugin& plugin, std::string_view text,
                     const std::function<void(const json&)>& read);

// The same for an item of a stream; a bad one is logged here.
Status read_item(const Plugin& plugin, std::string_view text,
                 const std::function<void(const json&)>& read);

// JSON text for the wire. Invalid UTF-8 is replaced.
std::string to_text(const json& document);

// Makes the call and converts the reply to T with `decode`.
template <class T>
boost::asio::awaitable<Result<T>> ask(Plugin& plugin, const host::Operation& operation,
                                      std::string key, std::string request, CallOptions options,
                                      T (*decode)(const json&)) {
  SKEP_CO_TRY_ASSIGN(
      const std::string reply,
      co_await plugin.call(operation, std::move(key), std::move(request), std::move(options)));
  T value{};
  SKEP_CO_TRY(
      read_document(plugin, reply, [&](const json& document) { value = decode(document); }));
  co_return value;
}

// The same for operations with an empty reply.
boost::asio::awaitable<Status> call_for_status(Plugin& plugin, const host::Operation& operation,
                                               std::string key, std::string request,
                                               CallOptions options);

// Options for a stream whose items are parsed by `decode`. A malformed item is logged by read_item
// and skipped, since the next may be fine.
template <class T>
CallOptions stream_of(const Plugin& plugin, T (*decode)(const json&),
                      std::function<void(T)> on_item) {
  CallOptions options;
  options.deadline_ms = kNoDeadline;
  if (!on_item) return options;
  options.on_item = [&plugin, decode, on_item = std::move(on_item)](std::string_view text) {
    T value{};
    const Status status =
        read_item(plugin, text, [&](const json& document) { value = decode(document); });
    if (status) on_item(std::move(value));
  };
  return options;
}

// skep.base/1 restore_done outside of a restore_from(), when its source did not know the ids yet.
boost::asio::awaitable<Status> end_restore(Plugin& plugin, std::vector<std::string> ids);

}  // namespace skep::drivers
