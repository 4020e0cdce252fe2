// A driver in the daemon's own process: as fast as a function call, and as trusted as the daemon.
//
// Its functions may block, so they run on the plugin's worker threads, never on the loop. Calls
// with the same ordering key, such as a container's id, run one at a time, in order. The next call
// starts when the driver's function returns, even if its operation completes asynchronously later.
//
// The library is never unloaded and the receiver of its callbacks is never freed, because the
// driver's threads may still call back after the instance is destroyed.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <chrono>
#include <memory>
#include <optional>
#include <string>

#include "daemon/base/clock.hpp"
#include "daemon/drivers/driver_host.hpp"
#include "lib/host/instance.hpp"
#include "lib/host/worker_pool.hpp"

namespace skep::drivers {

class InProcess final : public DriverHost, public std::enable_shared_from_this<InProcess> {
 public:
  // Maps the library and creates an unconfigured instance. Blocks on the disk and the dynamic
  // linker (milliseconds to tenths of a second), so call it only at startup.
  static Result<std::shared_ptr<InProcess>> load(PluginConfig config, host::CheckedFile file,
                                                 host::PluginIdentity identity,
                                                 std::shared_ptr<CallTable> table);
  ~InProcess() override;

  boost::asio::awaitable<Status> configure(PluginEnvironment place);

  // Returns at once: an in-process driver is ready as soon as it is configured.
  boost::asio::awaitable<Status> await_first_start(std::optional<base::MonoTime> until) override;

  void start(std::shared_ptr<PendingCall> call) override;
  void give_up(uint64_t number) override;
  bool has(const host::Operation& operation) const override;
  host::PluginIdentity identity() const override { return identity_; }
  PluginConfig config() const override { return config_; }
  DriverFacts facts() const override { return facts_; }
  RunReport report() const override;
  void set_log_level(int32_t level) override { table_->log.set_level(level); }
  boost::asio::awaitable<Status> restore_from(RestoreSource source) override;
  void forget_source() override {}
  boost::asio::awaitable<Status> reload(PluginConfig fresh) override;
  boost::asio::awaitable<void> end() override;
  // Waits up to five seconds for the driver's calls to finish, then destroys the instance. If the
  // driver hangs longer, its threads and instance are leaked until the process exits.
  void stop() override;

 private:
  InProcess(PluginConfig config, std::string content, std::shared_ptr<CallTable> table,
            std::unique_ptr<host::Instance> instance);

  PluginConfig config_;
  const std::string content_;  // sha256 of the file that is mapped
  std::shared_ptr<CallTable> table_;
  const host::PluginIdentity identity_;
  DriverFacts facts_;
  std::unique_ptr<host::Instance> instance_;  // empty once stopped
  std::unique_ptr<host::WorkerPool> workers_;
};

}  // namespace skep::drivers
