// Mounts ("stages") and unmounts the cluster volumes that the managers have assigned to this node.
//
// A cluster volume is in agent.db only while it is staged here. Only the volume users that the
// managers have approved may use it. VolumeQueues schedules the driver calls. Runs on the event
// loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "daemon/agent/volumes/volume_drivers.hpp"
#include "daemon/agent/volumes/volume_queues.hpp"

namespace skep::agent {

class ClusterVolumes {
 public:
  // The references must outlive this object.
  ClusterVolumes(asio::any_io_executor loop, VolumeTable& table, VolumeDrivers& drivers,
                 const AgentOptions& options, async::CoroutineGroup& background)
      : table_(table),
        drivers_(drivers),
        options_(options),
        background_(background),
        queues_(std::move(loop), background, queue_hooks()) {
    table_.on_kept = [this](const std::string& name) {
      if (queues_.find(name)) queues_.wake();
    };
    load_interrupted_calls();
  }

  // Takes the managers' assignment. With the first one, it also tells the leader of the attach and
  // detach calls that the previous skepd has begun and not reported.
  void assign(const AssignmentSet& set);
  // The cluster volumes that the managers have assigned to this node.
  VolumeQueues& assigned() { return queues_; }
  // Unmounts (unstages) the unused cluster volumes that the managers no longer assign to this node.
  // `how` is VolumeAction::unstage or VolumeAction::discard.
  asio::awaitable<void> unstage_orphans(model::VolumeAction how);
  // Unmounts (unstages) all unused cluster volumes, even those that the managers still assign to
  // this node. Called when the machine shuts down.
  asio::awaitable<void> unstage_unused();
  // Makes sure that the cluster volume is mounted on this node, and returns its record in agent.db.
  // Always repeats the driver's `stage` call, because a reboot may have undone the mount. `holder`
  // is the container, backup or restore that needs the volume. Requires: the caller holds the
  // volume's lock. Errors: busy unless the managers let `holder` use the volume; any error of the
  // driver.
  asio::awaitable<Result<StoredVolume>> ensure_staged(std::string name, std::string holder);

 private:
  using Driver = VolumeDrivers::Driver;

  VolumeQueues::Hooks queue_hooks();
  // Unmounts from this node each cluster volume that is not in use and whose name passes `test`.
  asio::awaitable<void> unstage_if(model::VolumeAction how,
                                   std::function<bool(const std::string&)> test);
  asio::awaitable<model::VolumeReport> run_step(VolumeQueues::VolumeRow volume,
                                                model::VolumeStep step);
  // Checks that the managers now allow `holder` to mount the cluster volume `name`. Errors: busy.
  Status check_holder(const std::string& name, const std::string& holder) const;
  // Makes the driver call for `step`, such as attach or stage. Requires: the volume's lock.
  asio::awaitable<Result<model::VolumeReport>> perform(const model::ClusterVolume& volume,
                                                       model::VolumeStep step);
  // Asks a manager to confirm that the volume is still attached to this node. Fails with `busy` if
  // there is no confirmation.
  asio::awaitable<Status> confirm_attachment(const std::string& name);
  // Calls the driver. A call that could take a disk from another node begins only with the leader's
  // permission. Errors: busy without that permission; any error of the driver.
  asio::awaitable<Result<model::VolumeReport>> call_driver(Driver& driver,
                                                           const model::ClusterVolume& volume,
                                                           model::VolumeStep step);
  // Attaches or detaches the volume for the managers, if the leader still wants that. Returns only
  // once the leader knows that the call has ended, so that it can undo a late one.
  asio::awaitable<Result<model::VolumeReport>> call_as_controller(
      Driver& driver, const model::ClusterVolume& volume, model::VolumeStep step);
  // Sends `notice` until the leader has it, and then removes its copy in `file`.
  asio::awaitable<void> report_call(std::string file, model::VolumeReport notice);
  void load_interrupted_calls();
  // Mounts or unmounts the volume, and then has the leader confirm that it is still attached to this
  // node. Errors: busy without that confirmation; any error of the driver.
  asio::awaitable<Result<model::VolumeReport>> call_and_confirm(Driver& driver,
                                                                const model::ClusterVolume& volume,
                                                                model::VolumeStep step);

  VolumeTable& table_;
  VolumeDrivers& drivers_;
  const AgentOptions& options_;
  async::CoroutineGroup& background_;
  // Has a file for each call of call_as_controller() whose end the leader doesn't know yet.
  const std::string calls_folder_ = options_.data_dir + "/volume-calls";
  std::map<std::string, model::VolumeReport> interrupted_calls_;  // by file, as found at the start
  VolumeQueues queues_;
};

}  // namespace skep::agent
