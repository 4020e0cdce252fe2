// A driver's library in this process, with one instance of it.
//
// The one place that calls dlopen. The library and its file are leaked on purpose: neither
// Boost.DLL nor the C++ run time can promise a safe dlclose. The host table outlives the instance
// for the same reason: a driver's own threads may still call it.
//
// Note that skep_op* is not an address but the caller's operation number. So if a driver completes
// twice or too late, the code that tracks the numbers detects it, and no freed memory is touched.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "core/base/result.hpp"
#include "sdk/host/catalog.hpp"
#include "sdk/host/note.hpp"
#include "skep/abi.h"

namespace skep::host {

// Limits on a driver's output, in bytes. They are enforced here, once for both modes.
inline constexpr size_t kReplyMax = size_t{64} << 20;  // an image list of a large node is ~10 MiB
inline constexpr size_t kItemMax = size_t{1} << 20;
inline constexpr size_t kLogLineMax = size_t{8} << 10;

// Receives a driver's callbacks, on any thread and even after the instance was destroyed. A
// Listener must therefore live as long as the process.
class Listener {
 public:
  virtual ~Listener() = default;
  // Operation `number` has completed. The number might not be in flight. `status` is SKEP_OK or one
  // of SKEP_E_*. `reply` is the reply document for SKEP_OK, otherwise the optional JSON detail. It
  // is UTF-8 and at most kReplyMax bytes, but not validated as JSON. Strings are borrowed.
  virtual void completed(uint64_t number, skep_status status, std::string_view reply,
                         std::string_view error) = 0;
  // One item of a stream; true asks the driver to pause.
  virtual bool emitted(uint64_t number, std::string_view item) = 0;
  virtual bool cancelled(uint64_t number) = 0;
  virtual int64_t deadline_ms(uint64_t number) = 0;  // CLOCK_MONOTONIC; kNoDeadline for none
  // A log line. `number` is 0 if it belongs to no operation. `level` is SKEP_LOG_*; lines below
  // log_level() are filtered out. The driver's contract violations are reported here too.
  virtual void logged(uint64_t number, int32_t level, std::string_view message) = 0;
  virtual int32_t log_level() = 0;
  // skep.host.metric/1, with a name that follows the ABI's rules: `set` false adds `value` to a
  // counter, true sets a gauge.
  virtual void metric(std::string_view name, int64_t value, bool set) = 0;
};

// The host version to simulate in tests. An older host has a shorter table (in bytes) and a lower
// minor, a newer one a longer table and a higher minor. Using a slot beyond the table crashes.
struct HostShape {
  uint32_t abi_minor = SKEP_ABI_MINOR;
  uint32_t table_size = sizeof(skep_host);
};

class Instance {
 public:
  // Maps `file`, queries the descriptor, compares it with `identity` (from the note), and creates
  // an unconfigured instance. `listener` must live as long as the process. Blocks (disk, dynamic
  // linker: milliseconds to tenths of a second). Errors use the format of note.hpp: code word,
  // fact, remedy.
  static Result<std::unique_ptr<Instance>> load(CheckedFile file, PluginIdentity identity,
                                                Listener& listener, HostShape shape = {});
  // Destroys the instance. Requires that no call is inside the driver or in flight.
  ~Instance();
  Instance(const Instance&) = delete;
  Instance& operator=(const Instance&) = delete;

  const PluginIdentity& identity() const;
  // Static for the life of the library. Read members through SKEP_HAS-like tests of struct_size.
  const skep_plugin& descriptor() const;

  // Whether the driver implements this operation: the interface exists, the table is long enough,
  // and the pointer is set. [any thread]
  bool has(const Operation& operation) const;

  // Calls the operation on this thread and may block. `number` (1 to 2^63 - 1, never reused) is its
  // skep_op. If the driver throws, or returns without completing or promising to, this calls
  // listener.completed itself. So every operation is either completed or pending. A missing
  // operation completes with SKEP_E_UNIMPLEMENTED the same way. [any thread; the caller serializes
  // calls that change the same object]
  void call(const Operation& operation, uint64_t number, std::string_view request);

  // Tells the driver that `number` is cancelled (through skep_instance.cancel, if it is set).
  void cancel(uint64_t number);

 private:
  struct Parts;
  explicit Instance(std::unique_ptr<Parts> parts);
  std::unique_ptr<Parts> parts_;
};

}  // namespace skep::host
