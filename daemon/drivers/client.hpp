// The base class of the typed clients, which let the daemon call a driver's operations as
// coroutines.
//
// generate_clients.py writes a client for each kind of driver from the C headers in
// sdk/include/skep, which document the fields and errors. A client only converts to and from JSON;
// it never retries. Empty fields are left out of requests. A driver's handles are opaque JSON text.
//
// All calls run on the loop. Errors: those of Plugin::call(), and ErrorKind::internal if a field of
// the reply is missing or has the wrong type. Callers must range-check the values themselves. A
// streaming operation passes its items, in order and on the loop, to an optional `on_item`
// callback. It ends early if the coroutine is cancelled or the driver's process dies.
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

  // `plugin` must outlive this object. If it is null, as in a test's fake, the generated operations
  // fail with ErrorKind::unimplemented.
  explicit Client(Plugin& plugin) : plugin_(&plugin) {}
  explicit Client(Plugin* plugin) : plugin_(plugin) {}
  Client() = default;
  virtual ~Client() = default;
  Client(const Client&) = delete;
  Client& operator=(const Client&) = delete;

  // Tells the driver which of its objects (containers, networks, ...) exist, as listed by the
  // callback `source`. This happens now, and again after each driver restart until forget_source()
  // is called. restore_from() and forget_source() both require that plugin() isn't null.
  virtual Reply<void> restore_from(RestoreSource source);
  virtual void forget_source();
  // Gives a newly started driver the ids of all objects (containers, networks, ...) that it must
  // keep, so that it can clean up the rest. Needed only if the ids weren't all known yet when
  // restore_from() got its RestorePlan.
  virtual Reply<void> restore_done(std::vector<std::string> ids);

  Plugin* plugin() const { return plugin_; }

 protected:
  // Checks a user's options for a new volume or network against the driver's options_schema. Errors: invalid.
  // Requires: the driver has answered a call, since the schema is in its library.
  Status check_options(const std::map<std::string, std::string>& options) const;

 private:
  Plugin* plugin_ = nullptr;
};

// Parses a driver's `text` and passes it to `read`. The exceptions of JSON readers become errors.
Status read_document(const Plugin& plugin, std::string_view text,
                     const std::function<void(const json&)>& read);

// JSON text for the wire. Invalid UTF-8 is replaced.
std::string to_text(const json& document);

// A delta to a set of entries that is versioned by a generation, or the full set. The *_apply
// operations of network and balancer drivers take it.
//
// A change may be of any size. The typed clients send a large full set in pages. They reject a
// delta that doesn't fit in one message with ErrorKind::precondition, just as a driver rejects a
// delta whose base generation it lacks. In both cases the caller sends the full set.
template <class Entry>
struct NumberedChange {
  int64_t base_generation = 0;  // 0: `upsert` is the full set
  int64_t generation = 0;
  std::vector<Entry> upsert;
  std::vector<std::string> remove;  // keys
};

}  // namespace skep::drivers
