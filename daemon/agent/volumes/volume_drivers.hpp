// Tracks this node's volume drivers. After a restart of skepd or a driver, tells the driver its
// volumes and their holders again. That is called a "restore", and is unrelated to backups.
//
// A driver or a volume is used only after its restore, which waits until the existing containers
// are known. A slow or unavailable driver delays only its own volumes.
//
// A driver may have volumes that agent.db lacks, because the database was lost or another node
// created them. They are adopted as they are: data is never removed or hidden because the agent
// forgot about it. Runs on the event loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "daemon/agent/volumes/volume_table.hpp"
#include "daemon/base/async/coroutine_group.hpp"
#include "daemon/drivers/volume_driver.hpp"

namespace skep::agent {

// A volume driver of this node. It outlives the agent.
struct NamedVolumeDriver {
  std::string name;        // "local", or the plugin's id
  std::string other_name;  // its name in the configuration
  drivers::VolumeDriver* driver = nullptr;
};

// Maps a volume's name to the ids of the containers that use it.
using VolumeHolders = std::map<std::string, std::set<std::string>>;

class VolumeDrivers {
 public:
  struct Driver {
    explicit Driver(NamedVolumeDriver which, const asio::any_io_executor& loop)
        : named(std::move(which)), more_withheld(loop), changed(loop) {}
    std::string title() const { return "driver " + named.name; }  // for messages

    NamedVolumeDriver named;
    std::string scope = "local";
    std::optional<model::ClusterDriver> cluster;
    drivers::SnapshotSupport snapshots = drivers::SnapshotSupport::none;
    bool refreshing = false;
    bool removed = false;
    bool told = false;                // has listed its volumes once for this agent.db
    bool ready = false;               // its volumes are restored
    std::string error;                // why it isn't ready
    std::set<std::string> untracked;  // its volumes that have no row; they must not be removed
    // After it starts, the driver is told about each existing volume. This maps the names of the
    // volumes for which that failed with a transient error to the error messages.
    std::map<std::string, std::string> withheld;
    async::Signal more_withheld;
    bool outdated = false;  // holders changed during its restore
    async::Signal changed;
  };

  // The references must outlive this object. `on_ready` is called when a driver first becomes
  // usable, that is, once it has been told which volumes exist.
  VolumeDrivers(asio::any_io_executor loop, VolumeTable& table, AgentDb& db,
                const AgentOptions& options, async::CoroutineGroup& background,
                std::function<void()> on_ready)
      : loop_(std::move(loop)),
        table_(table),
        db_(db),
        options_(options),
        background_(background),
        on_ready_(std::move(on_ready)) {}
  ~VolumeDrivers() {
    for (const auto& driver : drivers_) driver->named.driver->forget_source();
  }

  // Reads from agent.db the names of the drivers whose existing volumes have already been imported
  // into it. Fails if the database can't be read.
  Status load();
  // Tells every driver which volumes exist, now and after each restart of the driver. This runs in
  // the background, and is retried until it succeeds. `found` maps volumes to the existing
  // containers that use them. Each such container is recorded in the database as a user (holder) of
  // the volume, unless it has released the volume since load(). Call once, after load().
  void begin_restore(VolumeHolders found);
  // Adds a driver, and tells it which volumes exist, as begin_restore() does for the initial
  // drivers.
  void add(NamedVolumeDriver driver);
  // Hides the driver of `plugin`, if it is one of these. Pointers to it stay valid.
  void remove(const drivers::Plugin& plugin);
  // The driver's volumes, each with its holders.
  VolumeHolders holders_at(const Driver& driver) const;
  // Whether agent.db may be missing volumes, because some driver hasn't listed its existing volumes
  // since the database was created. The only way to learn which containers use such volumes is to
  // inspect the containers.
  bool inventory_incomplete() const;
  // Records why begin_restore() is delayed. Callers that need a volume get this reason.
  void set_wait_reason(const std::string& why);
  // Call when a container has been removed. The list of volume users given to begin_restore() may
  // still name the container. Without this call, it could later be recorded as a volume's user
  // again, and nothing would ever remove that record.
  void note_released(const std::string& container);

  const std::vector<std::unique_ptr<Driver>>& all() const { return drivers_; }
  // Finds a driver by its plugin id or configured name. Errors: not_found, worded as in Docker.
  Result<Driver*> find(std::string_view name);
  // Waits a limited time for `driver` to become ready: after it starts, it must first load the
  // existing volumes. Fails with `unavailable` if the driver isn't ready in time, or hasn't been
  // able to load the volume `name` yet.
  asio::awaitable<Status> ready(Driver& driver, std::string name);
  // Waits a limited time until every driver has listed its volumes once. Errors: unavailable.
  asio::awaitable<Status> await_inventories();
  // The drivers that support cluster volumes, according to their last reported capabilities.
  std::vector<model::ClusterDriver> cluster_drivers() const;
  // The names and ids of the drivers with the scope "global", by their word or by the configuration.
  std::vector<std::string> shared_drivers() const;
  // Asks the drivers for their capabilities again in the background. A reload or a plugin's start
  // may have changed the answer.
  void refresh_all();

 private:
  asio::awaitable<void> restore(Driver& driver);
  asio::awaitable<Status> restore_first(Driver& driver);
  asio::awaitable<Status> restore_again(Driver& driver);
  asio::awaitable<Status> adopt(Driver& driver);
  Status adopt_one(Driver& driver, drivers::Volume known);
  drivers::RestorePlan plan(Driver& driver) const;
  asio::awaitable<Status> read_cluster_support(Driver& driver);
  asio::awaitable<void> refresh(Driver& driver);

  asio::any_io_executor loop_;
  VolumeTable& table_;
  AgentDb& db_;
  const AgentOptions& options_;
  async::CoroutineGroup& background_;
  std::function<void()> on_ready_;
  std::vector<std::unique_ptr<Driver>> drivers_;
  std::vector<std::unique_ptr<Driver>> removed_;
  VolumeHolders found_;                   // the users of volumes that aren't adopted yet
  std::set<std::string> released_early_;  // containers, before begin_restore()
  bool restore_begun_ = false;
};

}  // namespace skep::agent
