// A cluster whose machines have disks: the planner is the real one, and this plays the nodes' agents.
//
// A volume's data is a set of numbered *tokens*. Each task writes a new one into each of its volumes
// when it starts. Which volumes are really shared is decided here, without the product's rules.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>
#include <set>

#include "core/data/marks.hpp"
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
// What `node` reaches under this name and driver.
Place place_of(model::NodeId node, const std::string& name,
               const std::optional<model::VolumeDriverConfig>& driver);

// Makes each node a manager, with the address 10.77.0.NUMBER.
void make_managers(test::World& world);

inline void must(const Status& done) {
  SKEP_ASSERT(done.has_value(), done.error().message.c_str());
}

// What becomes of a request to a node.
enum class Fault : uint8_t {
  none,
  lost,       // it doesn't arrive
  late,       // it arrives after its sender has given up
  crash,      // the node dies halfway
  no_answer,  // the node does it all, but its sender sees a failure
};

class Machines {
 public:
  struct Container {
    model::Task task;  // as it was at the start
    store::Row<model::ServiceSpec> spec;
    std::vector<std::pair<model::Mount, Place>> mounts;
  };
  // What a volume has besides its files.
  struct Extras {
    bool can_send = false;
    model::Labels labels{};
    model::VolumeMark mark{};
    data::Mark data{};
    std::map<std::string, Tokens> snapshots{};
    bool is_new = false;  // a task has created it; see agent::NodeVolumes::is_new_on()
  };

  explicit Machines(size_t nodes);

  test::World& world() { return *world_; }
  const store::View& view() const { return world_->store(); }
  store::Row<model::Node> node(size_t index) const { return view().node(world_->node(index)); }
  // Like World::ask(), but as on a manager, a request that fails writes nothing.
  template <class Request, class... Arguments>
  auto write(Request&& request, Arguments&&... arguments) {
    store::Draft trial(view());
    auto tried = request(trial, arguments...);
    return tried ? world_->ask(request, arguments...) : tried;
  }
  Status note(const model::VolumeNews& news);

  // --- tasks

  // The task's node does the next thing that the task needs, if it hears the managers.
  void obey(model::TaskId id);
  // The nodes start and stop their tasks until nothing changes.
  void obey();
  // Lets all grace periods and updates pass.
  void settle();
  // A container writes to its volumes, even if its node is cut off from the managers.
  void write_data(model::TaskId container);

  // --- nodes

  // Adds a node. Without `hostname` it is nodeN.
  void join(const std::string& hostname = "");
  void regain(size_t index);
  // The node is lost, and so are its containers.
  void power_off(size_t index);
  // The machine of a node that has left the cluster joins again, with its volumes.
  void rejoin(size_t index, const std::string& hostname);
  void rename(size_t index, const std::string& hostname);
  // A full disk takes no copy, no snapshot and no restore.
  void toggle_full_disk(size_t index);
  Status check_room(model::NodeId node) const;
  // Everything is lost but the shares. The new nodes are PREFIX1, PREFIX2 and so on.
  void replace_cluster(size_t nodes, const std::string& prefix);

  // --- volumes

  bool is_mounted(const Place& place) const;
  // Whether the volume is a standby copy, which nobody can mount or fill.
  bool is_copy(const Place& place) const;
  // Whether a move has left the volume behind, or has yet to make it the main copy.
  bool is_spare(const Place& place) const;
  // A node deletes a volume on skep's order.
  void erase(const Place& place);
  // As `skep volume create` through a manager.
  Status create(const Place& place);
  // As `skep volume rm` through a manager, or `skep volume forget` if `keeps_files`.
  Status remove(const Place& place, bool keeps_files);
  // As `docker volume rm` on the node, which tells the managers when it can.
  void remove_on_node(const Place& place);

  std::map<Place, Tokens> disks;
  std::map<Place, Extras> extras;  // an entry counts only while `disks` has its place
  std::map<model::TaskId, Container> containers;  // that run

  using MountHook = std::function<void(const model::Task&, const model::Mount&, const Place&)>;
  // Called for each mount of a task that starts, before it writes.
  MountHook on_mount = [](auto&...) {};
  // Called after a container has written a token, which is then the last in its place.
  MountHook on_write = [](auto&...) {};
  // Called when a task or a move creates a volume that its node doesn't have.
  std::function<void(const Place&)> on_create = [](const Place&) {};
  // Called before skep replaces or deletes the files of a volume, other than for a restore.
  std::function<void(const Place&)> on_overwrite = [](const Place&) {};
  // Whether a program writes to its unwritten folder, or to any volume as it stops.
  std::function<bool()> writes_by_chance = [] { return false; };
  // Asked for each request to a node.
  std::function<Fault()> next_fault = [] { return Fault::none; };
  std::function<void(const std::string&)> trace = [](const std::string&) {};

 private:
  model::NodeDescription description_of(model::NodeId id) const;
  void describe(model::NodeId id);
  model::Labels labels_for(const model::Task& task, const model::Mount& mount,
                           const Place& place) const;
  bool is_foreign(const model::Task& task, const model::Mount& mount, const Place& place);
  Status admit(const model::Task& task, const model::Mount& mount, const Place& place);
  bool has_predecessor(const Container& container) const;
  void start(const model::Task& task);
  void add_tokens(const Container& container);
  void reap();

  std::unique_ptr<test::World> world_;
  std::map<model::NodeId, std::string> hostnames_;  // that the machines ask for
  std::set<model::NodeId> full_disks_;
  std::map<Place, model::DataId> removed_;  // by a person, on their nodes
  uint64_t clusters_ = 0, tokens_ = 0;
};

}  // namespace skep::sim
