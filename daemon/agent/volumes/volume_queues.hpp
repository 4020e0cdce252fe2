// Runs the operations ("steps": attach, mount, detach and so on) that cluster volumes need from
// this node. core/rules/volume_steps.hpp decides which are due. Runs on the event loop.
//
// Each volume has its own queue: one step at a time, with a backoff of up to 30 s after failures.
// So storage that hangs delays no other volume, and gets no flood of calls.
//
// Three rules keep a node from acting on stale assignments. Without a session it starts no step and
// allows no mount. A step that has succeeded may be reported again, but is never repeated: lifting
// a fence twice could lift a newer fence. And a volume isn't staged behind a fence that a slow call
// may still lift, or may just have lifted.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>

#include "core/rules/volume_steps.hpp"
#include "daemon/agent/assignments.hpp"
#include "daemon/base/async/coroutine_group.hpp"
#include "daemon/base/async/signal.hpp"

namespace skep::agent {

class VolumeQueues {
 public:
  using VolumeRow = std::shared_ptr<const model::ClusterVolume>;

  struct Hooks {
    // Performs one operation on the volume, such as attach or stage, by calling its driver.
    std::function<boost::asio::awaitable<model::VolumeReport>(VolumeRow, model::VolumeStep)>
        perform;
    std::function<boost::asio::awaitable<Status>(model::VolumeReport)> report;
    // Whether the task (any task, if the id is unset) has the volume mounted. After an unmount,
    // call wake() so that the queues ask again.
    std::function<bool(const model::ClusterVolume&, model::TaskId)> is_mounted;
  };

  // The queues run in `group`, which must have ended before this object does.
  VolumeQueues(boost::asio::any_io_executor loop, async::CoroutineGroup& group, Hooks hooks)
      : group_(group), hooks_(std::move(hooks)), changed_(std::move(loop)) {}

  void assign(const AssignmentSet& set);
  // Call when the node has lost its connection to the leader. No volume operation or mount begins
  // until the next assign().
  void suspend() { current_ = false; }
  bool is_current() const { return current_; }
  // This node's id; none if it is in no cluster.
  model::NodeId self() const { return self_; }
  bool empty() const { return volumes_.empty(); }
  void wake() { changed_.notify(); }

  // Return the cluster volume `name` as the leader last sent it, and its attachment on this node;
  // null if there is none. The attachment pointer is valid until the caller's next co_await.
  VolumeRow find(std::string_view name) const;
  const model::VolumeAttachment* own_attachment(std::string_view name) const;
  // Whether `user` may mount the volume now. Errors: as model::check_grant().
  Status check_grant(std::string_view name, model::TaskId user) const;
  // Tells the leader that the storage system refused this node's mount. The leader then arranges
  // for the node's access to be unblocked (unfenced). `volume` is the volume's record as it was
  // when the mount was allowed. Doesn't wait for a reply. If the report is lost, the next mount
  // sends it again.
  void report_refusal(const model::ClusterVolume& volume);

 private:
  boost::asio::awaitable<void> send(model::VolumeReport report);
  boost::asio::awaitable<void> run(model::VolumeId id);
  boost::asio::awaitable<model::VolumeReport> perform(VolumeRow volume, model::VolumeStep step);
  std::vector<model::DueStep> own_steps(model::VolumeId id) const;

  async::CoroutineGroup& group_;
  Hooks hooks_;
  async::Signal changed_;
  model::NodeId self_;
  AssignedVolumes volumes_;
  bool current_ = false;
  std::set<model::VolumeId> running_;
  // The fence of each `unfence` call in progress: a volume's name, or "" for the whole node's.
  std::multiset<std::string> lifting_;
};

}  // namespace skep::agent
