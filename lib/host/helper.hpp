// Runs a driver in a helper process (skep-plugin-host). This is the parent's side: it spawns the
// process, talks to it over a socketpair, monitors it, and stops it.
//
// A Helper has no thread or event loop. Call `step()` when `descriptor()` is readable; it delivers
// the driver's pending output to HelperEvents. The daemon does this on its Asio loop; the
// conformance kit polls. All calls except spawn() must come from one thread. Events come only from
// step().
//
// The helper dies with its parent, by PR_SET_PDEATHSIG or on socket EOF, whichever comes first. The
// parent detects a helper's death immediately, through its pidfd. HelperEvents::lost() then reports
// the signal or exit code, and no more events follow. However it ends, its process group is killed, so only
// the programs that have called setsid() outlive it.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <sys/types.h>

#include <chrono>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.hpp"
#include "lib/host/catalog.hpp"
#include "lib/host/instance.hpp"
#include "lib/host/limits.hpp"
#include "lib/host/note.hpp"

namespace skep::host {

struct HelperOptions {
  std::string program;  // path of skep-plugin-host
  std::string name;     // for messages and the process's name
  HelperLimits limits;
  int32_t log_level = SKEP_LOG_INFO;
  bool debug = false;  // map the path itself instead of a sealed copy, so that gdb finds symbols
  HostShape shape;     // for tests of older hosts
};

// Receives the events of a helper process, the child process that runs a driver. String arguments
// are valid only until the handler returns. Each operation's events arrive in order.
class HelperEvents : public LogListener {
 public:
  // The helper process has loaded the driver's library, and the driver is ready for calls.
  // `present` lists the operations (from catalog.hpp) that the driver implements.
  virtual void ready(const std::vector<const Operation*>& present, std::string_view config_schema,
                     std::string_view options_schema, uint32_t flags) = 0;
  // The driver library couldn't be loaded; `reason` is a load error as note.hpp defines it. The
  // helper process exits on its own, and lost() follows.
  virtual void refused(Error reason) = 0;
  virtual void completed(uint64_t number, skep_status status, std::string_view reply,
                         std::string_view error) = 0;
  virtual void emitted(uint64_t number, std::string_view item) = 0;
  // One sanitized line of the helper process's standard output or error. Limited to 1000 per
  // second, followed by a line that says how many were dropped.
  virtual void printed(std::string_view line) = 0;
  virtual void metric(std::string_view name, int64_t value, bool set) = 0;
  // The process has exited, or violated the protocol and was killed. `how` is human-readable:
  // "killed by signal 11 (Segmentation fault)", "exited with code 0". This is the last event. The
  // receiver must fail the calls still in flight.
  virtual void lost(std::string_view how) = 0;
};

class Helper {
 public:
  // Starts the helper process and passes it `file`, the driver's library. Returns before that is
  // loaded. The fork is done by a thread that never exits, because the kernel kills the helper
  // (PR_SET_PDEATHSIG) when the forking thread exits. `events` must outlive the Helper.
  // [any-thread]
  static Result<std::unique_ptr<Helper>> spawn(const CheckedFile& file,
                                               const PluginIdentity& identity,
                                               const HelperOptions& options, HelperEvents& events);
  // Kills the process if it still runs, and reaps it.
  ~Helper();
  Helper(const Helper&) = delete;
  Helper& operator=(const Helper&) = delete;

  pid_t pid() const;
  int descriptor() const;  // poll it and call step() when readable; never read or write it
  // Does all I/O that is possible without blocking, and calls the HelperEvents handlers. Each call
  // reads a bounded amount, so that a noisy driver can't starve other work. If input is left over,
  // descriptor() stays readable. A handler may call any method of this object except the
  // destructor.
  void step();

  // Starts a driver operation, or queues it until the driver is ready. Never blocks: data that the
  // socket doesn't accept is buffered. `number` is the call's id (1 to 2^63 - 1), which the caller
  // chooses and never reuses. `key` (at most SKEP_ID_MAX bytes) names the affected object: calls
  // with Effect::changes and the same key run in order, while a call with an empty key may overlap
  // any other. `deadline_ms` is CLOCK_MONOTONIC, or kNoDeadline; the driver is told it, but the
  // caller enforces it. The call ends either with HelperEvents::completed(), or with lost(), which
  // ends all unfinished calls at once. Neither event applies to a call that has already ended. A
  // request over SKEP_REQUEST_MAX fails with SKEP_E_INVALID.
  void call(const Operation& operation, uint64_t number, std::string_view key, int64_t deadline_ms,
            std::string_view request);
  void cancel(uint64_t number);
  void set_log_level(int32_t level);
  // Asks the helper to destroy the driver instance and exit; lost("exited with code 0") follows.
  // The caller chooses a timeout and calls kill() when it expires.
  void end();
  void kill();  // SIGKILL; lost() follows from step()

 private:
  struct Parts;
  explicit Helper(std::unique_ptr<Parts> parts);
  std::unique_ptr<Parts> parts_;
};

}  // namespace skep::host
