// Keeps a driver running in a separate process. When the process dies, a new one is started,
// configured and told which containers, networks or volumes exist before other calls reach it.
//
// Calls that arrive meanwhile wait, up to their deadlines. After repeated failures a circuit
// breaker opens (restart_policy.hpp), and calls fail at once with ErrorKind::unavailable and the
// cause. The node reports that to the managers, and gets no new tasks that need the driver. Running
// tasks continue.
//
// Every restart runs an immutable copy of the library file that was checked at first. Only reload()
// picks up a new file at that path.
//
// Streaming calls don't survive a restart. They fail with ErrorKind::plugin_lost, and their callers
// must reopen them.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/steady_timer.hpp>
#include <chrono>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "daemon/base/async/signal.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/drivers/driver_host.hpp"
#include "daemon/drivers/driver_process.hpp"
#include "daemon/drivers/restart_policy.hpp"

namespace skep::drivers {

class Supervisor final : public DriverHost, public std::enable_shared_from_this<Supervisor> {
 public:
  // `changed` is called on the loop whenever report()'s state changes.
  Supervisor(boost::asio::any_io_executor loop, PluginConfig config, PluginEnvironment place,
             std::shared_ptr<CallTable> table, std::function<void()> changed);
  ~Supervisor() override;

  // Launches the driver's helper process for the first time; restarts are automatic. Call once.
  void begin(host::CheckedFile file, host::PluginIdentity identity);
  // Waits for the driver's first start. Fails only if its library or configuration is rejected,
  // which the operator must fix; a helper process that dies is just restarted. At `until` it stops
  // waiting and succeeds. If the driver is rejected later, that is handled like a crash.
  boost::asio::awaitable<Status> await_first_start(std::optional<base::MonoTime> until) override;

  void start(std::shared_ptr<PendingCall> call) override;
  void give_up(uint64_t number) override;
  bool has(const host::Operation& operation) const override;
  host::PluginIdentity identity() const override { return program_->identity; }
  PluginConfig config() const override { return program_->config; }
  DriverFacts facts() const override { return facts_; }
  RunReport report() const override;
  void set_log_level(int32_t level) override;
  boost::asio::awaitable<Status> restore_from(RestoreSource source) override;
  void forget_source() override;
  // Starts a new driver process, restores the driver's objects in it, and stops the old process.
  // Calls to the driver are delayed during the restore. The old process stays if the new one refuses a
  // handle that the old one has accepted. Returns ErrorKind::busy if another reload is in progress.
  boost::asio::awaitable<Status> reload(PluginConfig fresh) override;
  boost::asio::awaitable<void> end() override;
  void stop() override;

 private:
  using ProcessPtr = std::shared_ptr<DriverProcess>;
  // The program to start: a checked file and its configuration.
  struct Program {
    PluginConfig config;
    host::CheckedFile file;
    host::PluginIdentity identity;
  };
  using ProgramPtr = std::shared_ptr<const Program>;
  using OnRestored = std::function<void(const std::string& id, const Status& outcome)>;

  boost::asio::awaitable<Result<ProcessPtr>> bring_up(ProgramPtr program);
  boost::asio::awaitable<Status> restore(ProcessPtr process);
  OnRestored while_source_current(uint64_t number, OnRestored told);
  boost::asio::awaitable<Status> check_objects(ProcessPtr fresh, ProcessPtr old);
  boost::asio::awaitable<Status> exchange(ProcessPtr fresh, ProgramPtr program);
  boost::asio::awaitable<void> keep_trying(std::chrono::milliseconds wait);
  boost::asio::awaitable<bool> try_once();
  void settle(std::optional<Error> refusal);
  void on_lost(const ProcessPtr& process);
  void note_loss(const std::string& how, std::chrono::milliseconds uptime);
  void serve(ProcessPtr process, bool exchanged = false);
  void resume();
  void open_gate();
  void set_state(RunState state, std::string reason);
  void refuse_waiting();
  void try_in(std::chrono::milliseconds wait);

  boost::asio::any_io_executor loop_;
  PluginEnvironment place_;
  std::shared_ptr<CallTable> table_;
  std::function<void()> changed_;
  PluginConfig config_;                          // used until begin()
  ProgramPtr program_;                           // used from begin() on
  DriverFacts facts_;                            // from the latest process
  std::vector<const host::Operation*> present_;  // its operations; empty until loaded
  RestoreSource source_;
  uint64_t source_number_ = 0;                           // version of source_
  ProcessPtr process_;                                   // serving process, or null
  std::vector<std::weak_ptr<DriverProcess>> processes_;  // for stop(): whatever may still run
  bool gate_closed_ = true;                              // while true, calls to the driver wait
  std::deque<std::shared_ptr<PendingCall>> waiting_;
  RestartPolicy policy_;
  std::chrono::milliseconds next_wait_{0};
  base::MonoTime served_since_;
  boost::asio::steady_timer pause_;  // before the next start
  async::Signal first_start_;        // notified when the first start has an outcome
  bool settled_ = false;             // the first start has an outcome
  bool awaited_ = true;              // a caller is waiting to get a rejection
  std::optional<Error> refusal_;     // if rejected
  bool trying_ = false;              // keep_trying() runs
  bool reloading_ = false;
  bool exchanging_ = false;  // a reload is moving the driver's objects to a new process
  ProcessPtr restoring_;     // target of restore_from()
  std::string unrestored_;   // why the restore of process_ failed; empty if it didn't
  bool stopped_ = false;
  RunState state_ = RunState::restarting;
  std::string reason_;
  std::string last_loss_;
  std::map<std::string, DriverProcess::FailedObject>
      failed_objects_;  // of the last process that has served
  uint64_t starts_ = 0;
  uint64_t reloads_ = 0;
};

}  // namespace skep::drivers
