// Calls a driver's library directly, without the host's safeguards.
//
// This exposes what a host hides: side effects of loading, leaks over a thousand instances, and
// exceptions that escape a call. It runs in the case's own short-lived process and never unloads
// anything.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>

#include "sdk/conformance/case.hpp"
#include "skep/abi.h"

namespace skep::conformance {

// Calls dlopen with immediate binding, then the query function. The descriptor is static.
Result<const skep_plugin*> open_raw(const Plugin& plugin);

// A minimal host: it has no extensions and records completions. Lives as long as the process. [any
// thread]
class RawHost {
 public:
  // Uses the user's timeout, capped at 10 s.
  explicit RawHost(const Plugin& plugin);
  RawHost(const RawHost&) = delete;
  RawHost& operator=(const RawHost&) = delete;

  const skep_host* table() const { return &table_; }
  skep_op* open();
  struct End {
    skep_status status = SKEP_E_INTERNAL;
    std::string reply;
    std::string error;
    int count = 0;
  };
  // Waits for the operation to complete. Returns nullopt on timeout.
  std::optional<End> wait(skep_op* op);

  std::chrono::milliseconds patience() const { return patience_; }

 private:
  const std::chrono::milliseconds patience_;
  skep_host table_{};
  std::mutex mutex_;
  std::condition_variable changed_;
  std::map<uint64_t, End> ends_;
  uint64_t last_ = 0;
};

// Calls a function in the driver's base table and waits for completion. A missing function gives
// UNIMPLEMENTED.
RawHost::End call_raw(RawHost& host, const skep_instance& instance,
                      const host::Operation& operation, std::string_view request);
// The function of an operation; nullptr when the driver has none.
skep_call function_of(const skep_instance& instance, const host::Operation& operation);

}  // namespace skep::conformance
