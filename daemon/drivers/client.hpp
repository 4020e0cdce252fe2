// The base of the typed clients, through which the daemon calls a driver's operations as
// coroutines.
//
// generate_clients.py writes a client for each kind of driver, from the C headers in
// sdk/include/skep. Those say what each field means and how each operation fails. A client only
// translates: it has no retries. An empty field is left out of a request, and a handle is opaque
// JSON text.
//
// All calls run on the loop. Errors: those of Plugin::call(); ErrorKind::internal, naming the
// driver and the field, if a reply lacks a field or has one of the wrong type. The values are the
// driver's own, so callers must still bound them. A stream's `on_item` may be empty; it runs on the
// loop, in order. A stream ends early if the coroutine is cancelled or the driver is lost.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/awaitable.hpp>
#include <cstdint>
#include <functional>
#include <map>
#include <nlohmann/json_fwd.hpp>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.hpp"
#include "daemon/drivers/restore_plan.hpp"

namespace skep::drivers {

class Plugin;
using json = nlohmann::json;

class Client {
 public:
  template <class T>
  using Reply = boost::asio::awaitable<Result<T>>;

  // `plugin` must outlive this object. Without one, as in a test's fake, the operations of the
  // driver's kind fail with ErrorKind::unimplemented.
  explicit Client(Plugin& plugin) : plugin_(&plugin) {}
  explicit Client(Plugin* plugin) : plugin_(plugin) {}
  Client() = default;
  virtual ~Client() = default;
  Client(const Client&) = delete;
  Client& operator=(const Client&) = delete;

  // Registers the source of the driver's objects, restores them and ends the restore phase. This
  // happens now and after each restart of the driver (restore_plan.hpp). Both require a plugin.
  virtual Reply<void> restore_from(RestoreSource source);
  virtual void forget_source();
  // skep.base/1 restore_done, for when the plan didn't yet know all the objects.
  virtual Reply<void> restore_done(std::vector<std::string> ids);

  Plugin* plugin() const { return plugin_; }

 private:
  Plugin* plugin_ = nullptr;
};

// Parses a driver's `text` and passes it to `read`. The exceptions of JSON readers become errors.
Status read_document(const Plugin& plugin, std::string_view text,
                     const std::function<void(const json&)>& read);

// JSON text for the wire. Invalid UTF-8 is replaced.
std::string to_text(const json& document);

// A change of a numbered set of entries, as the *_apply operations of networks and balancers take
// it.
//
// A change may be of any size. The typed clients send a large full set in pages. They reject a
// delta that doesn't fit in one message with ErrorKind::precondition, just as a driver rejects a
// delta whose base it lacks. In both cases the caller sends the full set.
template <class Entry>
struct NumberedChange {
  int64_t base_generation = 0;  // 0: `upsert` is the full set
  int64_t generation = 0;
  std::vector<Entry> upsert;
  std::vector<std::string> remove;  // keys
};

}  // namespace skep::drivers
