// A cluster whose machines have disks, and a repository: the planner and the rules of backups are the
// real ones, and this plays the nodes and the job.
//
// A volume's data is a set of numbered *tokens*. Each task writes a new one into each of its volumes
// when it starts. Which volumes are really shared is decided here, without the product's rules.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>
#include <set>

#include "features/backup/rules/restore_plan.hpp"
#include "tests/unit/planner/world.hpp"

namespace skep::sim {

using Tokens = std::set<uint64_t>;

// Where data really is. A share has no node.
struct Place {
  model::NodeId node;
  std::string name;
  auto operator<=>(const Place&) const = default;
};

// A mount of a kind that the tests know, at /KIND: named, anonymous, by-slot, by-node, bind, device (a
// bind behind a volume), plugin (a third party's, local), nfs, cloud (a third party's, shared) or folder
// (a project's, which is observed).
model::Mount mount_of_kind(const std::string& kind, const std::string& name);

struct StoredBackup {
  backup::Manifest manifest;
  std::shared_ptr<const store::View> state;
};

class Machines {
 public:
  explicit Machines(size_t nodes);

  test::World& world() { return *world_; }
  const store::View& view() const { return world_->store(); }
  store::Row<model::Node> node(size_t index) const { return view().node(world_->node(index)); }

  // The nodes start and stop their tasks until nothing changes.
  void obey();
  // The program of a running task writes to its project folder. Its node sees that in obey().
  void write_to_folder(const model::Task& task);
  // A container writes to all its volumes, even if its node is cut off from the managers.
  void write_data(model::TaskId container);
  bool is_mounted(const Place& place) const;
  // Whether the volume is a standby copy, which nobody can mount or fill.
  bool is_copy(const Place& place) const;
  // Lets all grace periods and updates pass.
  void settle();
  // Adds a node, or brings the node `index` back.
  void join();
  void regain(size_t index);
  void rename(size_t index, const std::string& hostname);
  // Everything is lost but the shares and the repository. The new nodes are PREFIX1, PREFIX2 and so on.
  void replace_cluster(size_t nodes, const std::string& prefix);
  // As `skep volume move`. Returns the names that have moved.
  Result<std::vector<std::string>> move(const Place& from, model::NodeId to);
  // As `skep volume rm` through a manager, or `skep volume forget` if `keeps_files`.
  Status remove(const Place& place, bool keeps_files);

  // Whether the reading or filling of the volume with this name is to fail.
  using Fails = std::function<bool(const std::string& name)>;
  const StoredBackup& back_up(const Fails& fails);
  // Fills the plan's targets in place of their data, and makes its writes.
  Result<backup::RestorePlan> restore(const StoredBackup& from, backup::RestoreWish wish,
                                      const Fails& fails);
  const Tokens& tokens_of(const backup::Entry& entry) const {
    return snapshots_.at(entry.copy.snapshot);
  }
  static Place place_of(const backup::Target& target);

  std::map<Place, Tokens> disks;
  // What a volume has besides its files. An entry counts only while `disks` has its place.
  struct Extras {
    bool can_send = false;
    model::VolumeMark mark{};
    std::map<std::string, Tokens> snapshots{};
    bool is_new = false;  // a task has created it; see agent::NodeVolumes::is_new_on()
  };
  std::map<Place, Extras> extras;
  struct Container {
    model::Task task;
    std::vector<std::pair<model::Mount, Place>> mounts;
  };
  std::map<model::TaskId, Container> containers;   // that run
  std::vector<model::WallTime> written_at = {{}};  // by token
  std::vector<StoredBackup> backups;
  // Called when a task starts, for each of its mounts, before and after it has written its token.
  std::function<void(const model::Task&, const model::Mount&, const Place&)> on_mount, on_write;
  // Whether a program writes to its unwritten folder, as it starts or as it stops.
  std::function<bool()> writes_to_folder = [] { return false; };
  // Called when a task creates a volume that its node doesn't have.
  std::function<void(const Place&)> on_create;

 private:
  void start(const model::Task& task);
  void add_token(const Place& place);
  std::vector<std::string> unwritten_folders(const model::Task& task);
  backup::Outcome read(const backup::Step& step, const Fails& fails);
  void with_users_stopped(const Place& place, model::NodeId moved_to,
                          std::vector<std::string> names, const std::function<void()>& work);

  std::unique_ptr<test::World> world_;
  std::map<std::string, Tokens> snapshots_;
  uint64_t clusters_ = 0;
};

}  // namespace skep::sim
