// Loads a driver's shared library into this process, and creates and calls one driver instance.
//
// The one place that calls dlopen. The library and its file are leaked on purpose: neither
// Boost.DLL nor the C++ runtime can promise a safe dlclose. The table of callbacks (skep_host)
// outlives the instance too, because a driver's own threads may still use it.
//
// The skep_op* that a driver gets is not an address, but the call's numeric id. So if a driver
// completes a call twice or too late, a lookup of the id detects it; no freed memory is touched.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "core/base/result.hpp"
#include "lib/host/catalog.hpp"
#include "lib/host/note.hpp"
#include "skep/abi.h"

namespace skep::host {

// Limits on a driver's output, in bytes. Instance enforces them, in the daemon and in a helper.
inline constexpr size_t kReplyMax = SKEP_REPLY_MAX;  // an image list of a large node is ~10 MiB
inline constexpr size_t kItemMax = SKEP_ITEM_MAX;
inline constexpr size_t kLogLineMax = size_t{8} << 10;

// The ways in which the plugin host sees a driver break its contract.
enum class Violation : uint8_t {
  completion = 1,  // a call wasn't completed exactly once, or was used after its end
  exception,
  metric_name,
  too_large,   // a reply or a stream item
  not_utf8,    // a reply or a stream item
  bad_status,  // a call was completed with a status that isn't final
  no_reason,   // a call is about to fail, and the driver gave no error message
};
inline constexpr Violation kLastViolation = Violation::no_reason;

// Receives a driver's log lines, and reports that the driver has broken the rules of the plugin
// ABI. In both methods, `number` is the id of the driver call concerned, or 0 for none.
class LogListener {
 public:
  virtual ~LogListener() = default;
  // `level` is SKEP_LOG_*. Lines below the driver's log level are filtered out before this call.
  virtual void logged(uint64_t number, int32_t level, std::string_view message) = 0;
  // Reports that the driver broke its contract. The default logs this, except for a call that
  // failed without giving a reason: that call's error message already says so.
  virtual void misbehaved(uint64_t number, Violation kind, std::string_view how) {
    if (kind == Violation::no_reason) return;
    logged(number, SKEP_LOG_ERROR, "plugin misbehaving: " + std::string(how));
  }
};

// Receives a driver's callbacks, on any thread and even after the instance was destroyed. A
// Listener must therefore live as long as the process.
class Listener : public LogListener {
 public:
  // The driver has completed the call with id `number`. The listener must check that id, which may
  // belong to no unfinished call. `status` is SKEP_OK or one of SKEP_E_*. `reply` is the reply for
  // SKEP_OK, and otherwise the error's optional JSON detail. `reply` is UTF-8 and at most kReplyMax
  // bytes, but not validated as JSON. Strings are borrowed.
  virtual void completed(uint64_t number, skep_status status, std::string_view reply,
                         std::string_view error) = 0;
  // Receives one item of a streaming call. Returning true asks the driver to pause.
  virtual bool emitted(uint64_t number, std::string_view item) = 0;
  virtual bool cancelled(uint64_t number) = 0;
  virtual int64_t deadline_ms(uint64_t number) = 0;  // CLOCK_MONOTONIC; kNoDeadline for none
  virtual int32_t log_level() = 0;
  // Receives a metric (skep.host.metric/1), whose name is already validated. Sets a gauge to
  // `value` if `set`, and otherwise adds `value` to a counter.
  virtual void metric(std::string_view name, int64_t value, bool set) = 0;
};

// Lets tests simulate an older or newer plugin host, by its ABI minor version and the size in bytes
// of its callback table. A driver that uses a callback beyond that size crashes.
struct HostShape {
  uint32_t abi_minor = SKEP_ABI_MINOR;
  uint32_t table_size = sizeof(skep_host);
};

class Instance {
 public:
  // Loads the library, checks its struct skep_plugin against `identity` (from the ELF note), and
  // creates an unconfigured instance. `listener` must live as long as the process. Blocks (disk,
  // dynamic linker: milliseconds to tenths of a second). Error messages read "code: problem;
  // remedy" (note.hpp).
  static Result<std::unique_ptr<Instance>> load(CheckedFile file, PluginIdentity identity,
                                                Listener& listener, HostShape shape = {});
  // Destroys the driver instance. Requires that every call into the driver has returned, and that
  // no asynchronous operation is still pending.
  ~Instance();
  Instance(const Instance&) = delete;
  Instance& operator=(const Instance&) = delete;

  const PluginIdentity& identity() const;
  // The library's static self-description. It has all fields of ABI 1.0; check struct_size before
  // using a later one.
  const skep_plugin& descriptor() const;

  // Whether the driver implements this operation: it has the operation's interface, and that
  // interface's function table is long enough and has a non-null pointer for it. [any-thread]
  bool has(const Operation& operation) const;

  // Calls the driver's operation on this thread, and may block. `number` is the call's id (1 to
  // 2^63 - 1, never reused). On return, the call is always either completed or pending: if the
  // driver throws, or neither completes the call nor returns SKEP_PENDING, this function calls
  // listener.completed() in its place. It also does so, with SKEP_E_UNIMPLEMENTED, if the driver
  // lacks the operation. [any thread; the caller serializes calls that change the same object]
  void call(const Operation& operation, uint64_t number, std::string_view request);

  // Tells the driver that `number` is cancelled (through skep_instance.cancel, if it is set).
  void cancel(uint64_t number);

 private:
  struct Parts;
  explicit Instance(std::unique_ptr<Parts> parts);
  std::unique_ptr<Parts> parts_;
};

}  // namespace skep::host
