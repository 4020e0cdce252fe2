// Tracks this node's volumes, their holders, and the requests made to each driver.
//
// The agent owns this state, not the drivers. It keeps these invariants. A row is written before a
// driver creates or removes anything, and again with the response, so after a crash the row shows
// what to finish. A volume's users (`holders`) are the containers that use it or are about to, and
// every driver call lists all of them. Until every driver has listed its volumes once, no volume is
// created without an explicit driver.
//
// Note that if the outcome of a create is unknown, the row is kept and the create is retried later.
// Rolling it back could remove pre-existing data. Runs on the loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "daemon/agent/containers/containers.hpp"
#include "daemon/agent/node_events.hpp"
#include "daemon/agent/volumes/cluster_volumes.hpp"
#include "daemon/agent/volumes/volumes.hpp"

namespace skep::agent {

// A volume of a task, ready to be bound into its container.
struct PublishedVolume {
  std::string name;
  std::string driver;
  std::string path;  // on the node
};

// Whether the holder of a volume is a container without a process.
using HasStopped = std::function<bool(const std::string& holder)>;

// What a mount needs to know of its container. The default suits a standalone container.
struct VolumeUser {
  data::Mounter mounter{};
  model::NodeId task_node{};       // the node of its task
  std::string preferred_driver{};  // as in VolumeSpec
  HasStopped has_stopped{};        // for the holders of a leftover that is in its way
};

class NodeVolumes final : public Volumes {
 public:
  NodeVolumes(asio::any_io_executor loop, std::vector<NamedVolumeDriver> drivers, AgentDb& db,
              async::BlockingWork& disk, NodeEvents& events, const AgentOptions& options,
              async::CoroutineGroup& background);
  NodeVolumes(const NodeVolumes&) = delete;
  NodeVolumes& operator=(const NodeVolumes&) = delete;

  // Loads what agent.db has stored about this node's volumes and their drivers. Call once, before
  // any other method.
  Status load();
  VolumeDrivers& driver_set() { return drivers_; }
  ClusterVolumes& cluster() { return cluster_; }

  std::vector<Volume> list() const override;
  Result<Volume> find(std::string_view name) const override;
  asio::awaitable<Result<Volume>> create(VolumeSpec wish) override;
  asio::awaitable<Status> remove(std::string name, bool force) override;
  asio::awaitable<Result<int64_t>> usage(std::string name) override;
  asio::awaitable<Result<VolumeDetails>> details(std::string name) override;
  std::vector<std::string> drivers() const override;

  // Mounts a volume for `container`, and records that the container uses it. Creates the volume if
  // it is missing. Idempotent. Requires: `mount` is a volume mount. For a cluster volume,
  // `container` must be either the container id of a task that the managers allow to mount it, or
  // the id of a lease that reserves it for a backup, restore or move. A mount with a target is a
  // container's, and data::admit() decides about it. Errors name the volume and the driver.
  asio::awaitable<Result<PublishedVolume>> publish(std::string container, model::Mount mount,
                                                   VolumeUser user = {});
  // Whether a task has created the volume since this machine became the node `node`, so that it
  // can't hold data from the machine's time as another node.
  bool is_new_on(std::string_view name, model::NodeId node) const;
  // Records that a person wants tasks to use the volume as it is now, so is_new_on() is false. Its mark
  // is accepted too (data::accepted), unless that is a spare's, or is held and not to be released.
  asio::awaitable<Status> accept(std::string name, bool releases_hold = false);
  // Like remove(), for a removal that no person has asked for, and that so isn't reported.
  asio::awaitable<Status> erase(std::string name);
  // Like erase(), but stopped containers don't prevent it.
  asio::awaitable<Status> discard(std::string name, HasStopped has_stopped);
  // Like erase() for the main copy, and discard() for another, if data::check_removal() agrees.
  asio::awaitable<Status> erase_on_order(std::string name, data::Order order,
                                         HasStopped has_stopped);
  // See NodeDescription::removed_volumes.
  std::vector<model::RemovedVolume> removed() const;
  // Like create(), but doesn't accept() a volume that exists.
  asio::awaitable<Result<Volume>> find_or_create(VolumeSpec wish);
  // Whether the mount's volume might be a disk that only one node can use at a time. This is
  // assumed of every named volume, unless it is a plain folder managed by the `local` driver.
  bool may_be_exclusive(const model::Mount& mount) const;
  // The sorted names of the plugin volumes that are mounted for a container whose id passes `test`.
  // Returns at most kIndexedNamesMax names, which is all that a NodeDescription may hold.
  std::vector<std::string> plugin_volumes_of(
      const std::function<bool(const std::string&)>& test) const;
  // Unmounts those of a stopped container's volumes that may be usable by only one node at a time,
  // so that another node can take them. They still count as in use, and so can't be deleted, until
  // release(). Idempotent.
  asio::awaitable<Status> unmount(std::string container);
  // Releases a removed container's volumes and removes those it owned. Idempotent.
  asio::awaitable<Status> release(std::string container);

  // Reserves the volume for `holder`. Until unreserve(), mounting it for anyone else fails as busy.
  void reserve(const std::string& name, const std::string& holder) { reserved_[name] = holder; }
  void unreserve(const std::string& name) { reserved_.erase(name); }
  // Lets `change` edit the volume's row under its lock, and waits until that is synced to disk.
  asio::awaitable<Status> edit(std::string name, std::function<Status(StoredVolume&)> change);
  // Returns the volume's driver, once that is ready, and its handle. Errors: not_found, unavailable.
  asio::awaitable<Result<std::pair<VolumeDrivers::Driver*, std::string>>> driver_of(
      std::string name);
  // Replaces a volume's labels, and waits until the change is synced to disk.
  asio::awaitable<Status> relabel(std::string name, model::Labels labels);
  // Like relabel(), but sets one label and keeps the others.
  asio::awaitable<Status> set_label(std::string name, std::string key, std::string value);

  // Finishes interrupted creations and removals of volumes. May take minutes.
  asio::awaitable<void> settle();
  // Releases the volumes of containers that are gone. `existing` returns the ids of the containers
  // that still exist. Returns false if a busy volume had to be left for the next call.
  asio::awaitable<bool> sweep(std::function<std::set<std::string>()> existing);

  // The name of a mount's volume: its source, or else a name derived from the container and the
  // target.
  static std::string name_of(const std::string& container, const model::Mount& mount);
  // A message for each mount whose options differ from the existing volume's. Empty if none do.
  std::string ignored_options(const std::vector<model::Mount>& mounts) const;
  // A container's mounts as `docker inspect` shows them.
  std::vector<ContainerMount> shown_mounts(const std::string& container,
                                           const std::vector<model::Mount>& mounts) const;

 private:
  using Driver = VolumeDrivers::Driver;
  // Whether an earlier create may have been attempted, with an unknown outcome.
  enum class Attempt : uint8_t { first, repeated };

  // Completes or rolls back an interrupted restore in the cluster volume mounted at `path`. The
  // restore may have run on another node.
  asio::awaitable<Status> recover_files(std::string path, std::string holder);

  // The following methods require the caller to hold the volume's lock, which protects its stored
  // record. choose() returns the driver to use, once it is ready: the one named `wanted`, or else
  // the volume's current driver, or else the default.
  asio::awaitable<Result<Driver*>> choose(std::string name, std::string wanted);
  // Creates the volume if needed, and returns its stored record. For an anonymous volume, `owner`
  // is the container to which it belongs. `task_node` is as in publish().
  asio::awaitable<Result<StoredVolume>> ensure(VolumeSpec wish, std::string owner,
                                               model::NodeId task_node);
  asio::awaitable<Result<StoredVolume>> ensure_with_driver(VolumeSpec wish, std::string owner,
                                                           model::NodeId task_node);
  // Like ensure(), for a mount. Returns the row with the marks that it is to have then.
  asio::awaitable<Result<StoredVolume>> admit(std::string container, model::Mount mount,
                                              const VolumeUser& user);
  asio::awaitable<Status> remove_locked(std::string name, bool force);
  asio::awaitable<Status> discard_locked(std::string name, HasStopped has_stopped);
  asio::awaitable<Status> make(std::string name, Driver& driver, Attempt attempt);
  asio::awaitable<Status> destroy(std::string name, Driver& driver, bool force);
  enum class Leaving : uint8_t { stopped, removed };
  asio::awaitable<Status> leave(std::string name, std::string container, Leaving why);
  // Calls leave() for each volume that the container gives up when it is stopped or removed
  // (`why`), while holding that volume's lock.
  asio::awaitable<Status> leave_all(std::string container, Leaving why);
  asio::awaitable<Status> settle_one(std::string name);

  // The containers that prevent the volume's removal.
  static std::set<std::string> users(const StoredVolume& row);
  // Takes `name` off the list of removed volumes, and appends `removal` if there is one.
  void update_removed(const std::string& name, std::optional<model::RemovedVolume> removal);
  Volume shown(const StoredVolume& row) const;
  void publish_event(const StoredVolume& row, std::string action, model::Labels more);

  asio::any_io_executor loop_;
  AgentDb& db_;
  NodeEvents& events_;
  const AgentOptions& options_;
  VolumeTable table_;
  VolumeDrivers drivers_;
  ClusterVolumes cluster_;
  std::map<std::string, std::string> reserved_;  // by volume: the only user that may mount it
  std::vector<model::RemovedVolume> removed_;    // oldest first
  // The (volume, container) pairs whose mount hasn't completed, so that no "mount" event has been
  // published for them yet.
  std::set<std::pair<std::string, std::string>> arriving_;
};

}  // namespace skep::agent
