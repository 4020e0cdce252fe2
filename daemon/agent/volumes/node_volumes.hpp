// Tracks this node's volumes, their holders, and the requests made to each driver.
//
// The agent owns this state, not the drivers. It keeps these invariants. A row is written before a
// driver creates or removes anything, and again with the response, so after a crash the row shows
// what to finish. A volume's holders are the containers that use it or are about to, and every
// driver call lists all of them. A driver is used only after its volumes have been restored
// (restore, restore_done), and a volume whose restore is still pending is not used. A change that
// can't be persisted isn't applied in memory either, because an operation reported as failed must
// not take effect later.
//
// A driver may have volumes with no row, because the database was lost or another node created
// them. They are adopted as they are. Data is never removed or hidden because the agent forgot
// about it. Until every driver has listed its volumes once, no volume is created without an
// explicit driver. No volume is restored until the existing containers are known.
//
// Note that if the outcome of a create is unknown, the row is kept and the create is retried later.
// Rolling it back could remove pre-existing data.
//
// A cluster volume has a row only while it is staged here, and is published only to the users that
// the managers have granted it to. Its steps come from volume_queues.hpp.
//
// A slow or unavailable driver delays only its own volumes. Runs on the loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/any_io_executor.hpp>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "daemon/agent/agent_db.hpp"
#include "daemon/agent/containers/containers.hpp"
#include "daemon/agent/node_events.hpp"
#include "daemon/agent/options.hpp"
#include "daemon/agent/volumes/volume_queues.hpp"
#include "daemon/agent/volumes/volumes.hpp"
#include "daemon/base/async/blocking_work.hpp"
#include "daemon/base/async/coroutine_group.hpp"
#include "daemon/base/async/name_locks.hpp"
#include "daemon/base/async/signal.hpp"
#include "daemon/drivers/volume_driver.hpp"

namespace skep::agent {

// A volume driver of this node. It outlives the agent.
struct NamedVolumeDriver {
  std::string name;        // "local", or the plugin's id
  std::string other_name;  // its name in the configuration
  drivers::VolumeDriver* driver = nullptr;
};

// Maps a volume's name to the ids of the containers that hold it.
using VolumeHolders = std::map<std::string, std::set<std::string>>;

// A volume of a task, ready to be bound into its container.
struct PublishedVolume {
  std::string name;
  std::string driver;
  std::string path;  // on the node
};

class NodeVolumes final : public Volumes {
 public:
  NodeVolumes(boost::asio::any_io_executor loop, std::vector<NamedVolumeDriver> drivers,
              AgentDb& db, async::BlockingWork& disk, NodeEvents& events,
              const AgentOptions& options, async::CoroutineGroup& background);
  ~NodeVolumes() override;
  NodeVolumes(const NodeVolumes&) = delete;
  NodeVolumes& operator=(const NodeVolumes&) = delete;

  // Loads the stored rows. Call once, before anything else.
  Status load();
  // Restores every driver's volumes in the background, retrying until that succeeds, and again
  // after each driver restart. `found` lists holders known to exist in addition to the stored ones.
  // One that was released since load() doesn't count. Call once, after load().
  void begin_restore(VolumeHolders found);
  // Adds a driver and restores it like the others. Call after load().
  void add_driver(NamedVolumeDriver driver);
  // Whether some driver hasn't listed its volumes since agent.db was created. If so, their holders
  // can only be learned from the containers.
  bool inventory_incomplete() const;
  // Records why begin_restore() is delayed. Callers that need a volume get this reason.
  void set_wait_reason(const std::string& why);

  std::vector<Volume> list() const override;
  Result<Volume> find(std::string_view name) const override;
  boost::asio::awaitable<Result<Volume>> create(VolumeSpec wish) override;
  boost::asio::awaitable<Status> remove(std::string name, bool force) override;
  boost::asio::awaitable<Result<int64_t>> usage(std::string name) override;
  std::vector<std::string> drivers() const override;

  // Creates the mount's volume if it is missing and publishes it to `container`, which becomes a
  // holder. Idempotent. Requires: a mount of a volume. The holder of a cluster volume is a granted task's container, or a hold's id. Errors name the volume and the driver.
  boost::asio::awaitable<Result<PublishedVolume>> publish(std::string container,
                                                          model::Mount mount);
  // Whether a mount's volume may be a disk that only one node can have at a time. That is any named
  // volume but a plain folder of the local driver.
  bool may_be_exclusive(const model::Mount& mount) const;
  // Unpublishes a stopped container's volumes of that kind, so that another node can take them. They
  // can't be removed until release(). Idempotent.
  boost::asio::awaitable<Status> unmount(std::string container);
  // Releases a removed container's volumes and removes those it owned. Idempotent.
  boost::asio::awaitable<Status> release(std::string container);

  // The cluster volumes that the managers have assigned to this node.
  VolumeQueues& assigned() { return queues_; }
  // The drivers that can have cluster volumes, as they last said.
  std::vector<model::ClusterDriver> cluster_drivers() const;
  // Asks them again in the background. A reload or a plugin's start may have changed the answer.
  void refresh_drivers();
  // Unstages the unused cluster volumes that aren't assigned any more. `how` is unstage or discard.
  boost::asio::awaitable<void> unstage_strays(model::VolumeAction how);

  // Until unreserve(), publishing this volume to another holder fails as busy.
  void reserve(const std::string& name, const std::string& holder) { reserved_[name] = holder; }
  void unreserve(const std::string& name) { reserved_.erase(name); }
  // Replaces a volume's labels, and waits for the disk.
  boost::asio::awaitable<Status> relabel(std::string name, model::Labels labels);

  // Completes unfinished operations.
  boost::asio::awaitable<void> settle();
  // Releases volumes held by containers that `existing` doesn't return. Returns false if it skipped
  // a volume that was busy.
  boost::asio::awaitable<bool> sweep(std::function<std::set<std::string>()> existing);

  // The name of a mount's volume: its source, or else a name derived from the container and the
  // target.
  static std::string name_of(const std::string& container, const model::Mount& mount);
  // A message for each mount whose options differ from the existing volume's. Empty if none do.
  std::string ignored_options(const std::vector<model::Mount>& mounts) const;
  // A container's mounts as `docker inspect` shows them.
  std::vector<ContainerMount> shown_mounts(const std::string& container,
                                           const std::vector<model::Mount>& mounts) const;

 private:
  struct Driver {
    explicit Driver(NamedVolumeDriver which, const boost::asio::any_io_executor& loop)
        : named(std::move(which)), more_withheld(loop), changed(loop) {}
    NamedVolumeDriver named;
    std::string scope = "local";
    std::optional<model::ClusterDriver> cluster;
    bool refreshing = false;
    bool told = false;                // has listed its volumes once for this agent.db
    bool ready = false;               // its volumes are restored
    std::string trouble;              // why it isn't ready
    std::set<std::string> untracked;  // its volumes that have no row; they must not be removed
    // The volumes whose restore failed with a transient error, and the errors.
    std::map<std::string, std::string> withheld;
    async::Signal more_withheld;
    bool outdated = false;  // holders changed during its restore
    async::Signal changed;
  };
  using Rows = std::map<std::string, StoredVolume, std::less<>>;
  // Whether an earlier create may have been attempted, with an unknown outcome.
  enum class Attempt : uint8_t { first, repeated };

  // Errors: not_found, with Docker's message.
  Result<Driver*> driver(std::string_view name);
  // Waits a limited time for a driver to finish restoring. Errors: unavailable, also if this volume
  // couldn't be restored yet.
  boost::asio::awaitable<Status> ready(Driver& driver, std::string name);
  // Waits a limited time until every driver has listed its volumes once. Errors: unavailable.
  boost::asio::awaitable<Status> await_inventories();

  // Enforces reserve(). A spare copy loses its label, unless the mount is a copy's, without a target.
  boost::asio::awaitable<Status> admit(std::string holder, model::Mount mount);
  // Completes or undoes a restore that was interrupted in the cluster volume at `path`, on any node.
  boost::asio::awaitable<Status> recover_files(std::string path, std::string holder);

  boost::asio::awaitable<void> restore(Driver& driver);
  boost::asio::awaitable<Status> restore_first(Driver& driver);
  boost::asio::awaitable<Status> restore_again(Driver& driver);
  boost::asio::awaitable<Status> adopt(Driver& driver);
  Status adopt_one(Driver& driver, drivers::KnownVolume known);
  drivers::RestorePlan plan(Driver& driver) const;
  VolumeHolders holders_at(const Driver& driver) const;

  boost::asio::awaitable<Status> read_cluster_support(Driver& driver);
  boost::asio::awaitable<void> refresh(Driver& driver);
  VolumeQueues::Hooks queue_hooks();
  boost::asio::awaitable<model::VolumeReport> run_step(VolumeQueues::VolumeRow volume,
                                                       model::VolumeStep step);
  // Errors: busy, unless the managers let `holder` mount this cluster volume now.
  Status check_holder(const std::string& name, const std::string& holder) const;

  // These require the caller to hold the volume's lock, which protects its row. choose() returns a
  // ready driver: `wanted`, or else the volume's current driver, or else the default.
  boost::asio::awaitable<Result<Driver*>> choose(std::string name, std::string wanted);
  // Creates the volume if needed and returns its row. `owner` is as in StoredVolume.
  boost::asio::awaitable<Result<StoredVolume>> ensure(VolumeSpec wish, std::string owner);
  // The same for a cluster volume, which is staged again: a reboot may have ended its mount.
  boost::asio::awaitable<Result<StoredVolume>> ensure_staged(std::string name, std::string holder);
  boost::asio::awaitable<Result<model::VolumeReport>> perform(const model::ClusterVolume& volume,
                                                              model::VolumeStep step);
  // For a driver whose stage may take the disk from another node. Errors: busy, if that may have
  // happened; the driver's.
  boost::asio::awaitable<Result<model::VolumeReport>> stage_and_confirm(
      Driver& driver, const model::ClusterVolume& volume, model::VolumeStep step);
  boost::asio::awaitable<Status> make(std::string name, Driver& driver, Attempt attempt);
  boost::asio::awaitable<Status> destroy(std::string name, Driver& driver, bool force);
  enum class Hold : uint8_t { keep_reference, release };
  boost::asio::awaitable<Status> release_hold(std::string name, std::string container, Hold hold);
  // Takes each volume's lock in turn.
  boost::asio::awaitable<Status> release_holds(std::string container, Hold hold);
  boost::asio::awaitable<Status> settle_one(std::string name);
  // Persists the row and updates it in memory. If the write fails, nothing changes.
  Status keep(StoredVolume row);
  // Updates the row unconditionally. If the write fails, settle() retries it.
  void correct(StoredVolume row);
  Status forget(const std::string& name);

  // Makes earlier writes durable against power loss.
  boost::asio::awaitable<void> to_disk() { return db_.checkpoint(disk_); }
  // The containers that prevent the volume's removal.
  static std::set<std::string> users(const StoredVolume& row);
  Volume shown(const StoredVolume& row) const;
  void publish_event(const StoredVolume& row, std::string action, model::Labels more);

  boost::asio::any_io_executor loop_;
  std::vector<std::unique_ptr<Driver>> drivers_;
  AgentDb& db_;
  async::BlockingWork& disk_;
  NodeEvents& events_;
  const AgentOptions& options_;
  async::CoroutineGroup& background_;
  async::NameLocks locks_;
  Rows rows_;
  std::map<std::string, std::string> reserved_;  // the holder of each such volume
  std::set<std::string> unwritten_;              // rows that are stale in agent.db
  // (volume, container) pairs of holders that haven't received the volume yet, so no event has been
  // published.
  std::set<std::pair<std::string, std::string>> arriving_;
  VolumeHolders found_;                   // of volumes not yet adopted
  std::set<std::string> released_early_;  // containers, before begin_restore()
  bool restore_begun_ = false;
  VolumeQueues queues_{loop_, background_, queue_hooks()};
};

}  // namespace skep::agent
