// One run of a driver's process, from its start until it is lost, that is, it dies or is killed.
// That fails every call in flight.
//
// host::Helper talks to the process over a socket. This class watches the socket on the loop, so a
// call needs no thread hop, and adds timeouts. If a call with a deadline overruns it by half a
// second, the process is killed: that is the only way to reclaim a hung thread. A killed process
// that doesn't exit (stuck in the kernel on an unresponsive disk) is declared lost two seconds
// later and abandoned.
//
// Restarting is the job of supervisor.hpp. Everything runs on the loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/posix/stream_descriptor.hpp>
#include <boost/asio/steady_timer.hpp>
#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "core/base/result.hpp"
#include "daemon/base/async/signal.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/drivers/driver_host.hpp"
#include "daemon/drivers/restore_plan.hpp"
#include "lib/host/helper.hpp"

namespace skep::drivers {

class DriverProcess final : public Callee,
                            private host::HelperEvents,
                            public std::enable_shared_from_this<DriverProcess> {
 public:
  // Called once, on the event loop, when the driver's process has died or been killed. The calls in
  // flight have already failed by then. Never called from within a method of this class.
  using OnLost = std::function<void(const std::shared_ptr<DriverProcess>& process)>;

  static Result<std::shared_ptr<DriverProcess>> begin(boost::asio::any_io_executor loop,
                                                      const host::CheckedFile& file,
                                                      const host::PluginIdentity& identity,
                                                      const host::HelperOptions& options,
                                                      std::shared_ptr<CallTable> table,
                                                      OnLost on_lost);
  ~DriverProcess() override;

  // Waits until the process has loaded the driver's library. If it rejects the library, returns its
  // error unchanged. Fails with ErrorKind::plugin_lost if the process dies while loading or if
  // `timeout` expires ("init_timed_out: ...").
  boost::asio::awaitable<Status> wait_until_ready(std::chrono::milliseconds timeout);

  void start(std::shared_ptr<PendingCall> call) override;
  void give_up(uint64_t number) override;
  const std::vector<const host::Operation*>& present() const { return present_; }
  const DriverFacts& facts() const { return facts_; }
  void set_log_level(int32_t level);
  // Waits until the driver has finished all calls that read or change something, or until `timeout`
  // expires. Ignores open-ended calls, which wait for an event or stream items.
  boost::asio::awaitable<void> quiet(std::chrono::milliseconds timeout);
  // Asks the process to exit and waits for it; kills it after `timeout`. Calls in flight fail with
  // ErrorKind::plugin_lost and `reason`. on_lost is not called.
  boost::asio::awaitable<void> end(std::string reason, std::chrono::milliseconds timeout);
  // Kills the process. The calls in flight fail with `reason`.
  void kill(std::string reason);
  // Kills and reaps the process before returning. on_lost is not called. The caller must complete
  // the calls in flight.
  void drop();

  bool is_lost() const { return lost_; }
  // Why the driver's process ended, for messages: "killed by signal 9 (Killed)".
  const std::string& how() const { return how_; }
  pid_t pid() const;
  base::MonoTime begun() const { return begun_; }

  // An object whose handle the driver has refused (precondition), or whose data it hasn't found (not_found).
  struct FailedObject {
    RestorePlan::Object object;
    Error error;
    // Whether it is a fault of this process even if no other process can be asked.
    bool is_suspect() const {
      return error.kind == ErrorKind::precondition || object.outlives_reboot;
    }
  };
  std::map<std::string, FailedObject> failed_objects;  // by id

 private:
  struct InFlight {
    std::shared_ptr<PendingCall> call;
    std::unique_ptr<boost::asio::steady_timer> overdue_timer;  // once abandoned
  };

  DriverProcess(boost::asio::any_io_executor loop, std::shared_ptr<CallTable> table,
                OnLost on_lost);
  void attach(std::unique_ptr<host::Helper> helper);
  void watch();
  void detach();
  void end_calls(const std::string& how);
  void abandon();
  boost::asio::awaitable<void> change(base::MonoTime until);

  void ready(const std::vector<const host::Operation*>& present, std::string_view config_schema,
             std::string_view options_schema, uint32_t flags) override;
  void refused(Error reason) override;
  void completed(uint64_t number, skep_status status, std::string_view reply,
                 std::string_view error) override;
  void emitted(uint64_t number, std::string_view item) override;
  void logged(uint64_t number, int32_t level, std::string_view message) override;
  void printed(std::string_view line) override;
  void metric(std::string_view name, int64_t value, bool set) override;
  void lost(std::string_view how) override;

  boost::asio::any_io_executor loop_;
  std::shared_ptr<CallTable> table_;
  OnLost on_lost_;  // empty once called or disabled
  std::unique_ptr<host::Helper> helper_;
  std::optional<boost::asio::posix::stream_descriptor> socket_;  // the helper owns the descriptor
  bool ready_ = false;
  std::optional<Error> refused_;
  std::vector<const host::Operation*> present_;
  DriverFacts facts_;
  std::unordered_map<uint64_t, InFlight> in_flight_;
  boost::asio::steady_timer dying_;  // once killed
  async::Signal changed_;
  base::MonoTime begun_ = base::mono_time();
  std::string kill_reason_;
  bool ending_ = false;  // end() was called
  bool lost_ = false;
  std::string how_;
};

}  // namespace skep::drivers
