// The cluster's users: they create, scale, update, roll back and remove services, create and remove
// secrets, and pause, drain and remove nodes. They also expand, drain, lease, release and remove
// cluster volumes. Services depend on each other, get canaries and are rebalanced.
//
// A user reads the store of any manager, which may be behind, and hands a write to that manager as
// the API does. Nobody waits for the last write, so they overlap.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "tests/sim/cluster/node.hpp"

namespace skep::sim::cluster {

class Users {
 public:
  // The references outlive this object.
  Users(Machines& machines, Nodes& nodes, Checks& checks, bool has_volumes);

  // Makes changes at random times from now until `end`.
  void begin(Time end);
  // Undoes what would keep the cluster from coming to rest: a node that takes no tasks, a bad
  // image, a placement that can't be met, a paused update, a canary, a wait in vain, an uneven
  // service. Leaves all else alone.
  void repair();
  uint64_t writes() const { return writes_; }

 private:
  struct Change {
    std::string what;
    manager::Write write;
  };

  void act(Time end);
  std::optional<Change> draw_change(const store::View& view);
  Change change_service(const store::View& view, const model::Service& service);
  Change change_node(const model::Node& node);
  Change change_secret(const store::View& view);
  std::optional<Change> change_volume(const store::View& view);
  void draw_volumes(model::ServiceSpec& spec);
  void create_volumes(size_t host, const model::ServiceSpec& spec);
  void repair_volume(size_t host, const model::ClusterVolume& volume);
  void draw_secrets(const store::View& view, model::ServiceSpec& spec);
  model::ServiceSpec draw_spec(std::string name);
  model::UpdateConfig draw_config();
  std::string draw_image();
  void submit(size_t host, Change change);
  asio::awaitable<void> write(size_t host, Change change);

  Machines& machines_;
  Random& random_;
  Nodes& nodes_;
  Checks& checks_;
  // Drawn for each run.
  Time pause_max_;
  uint64_t services_max_;
  uint64_t bad_images_;    // per mille
  uint64_t node_changes_;  // per mille
  bool has_volumes_;
  bool shares_volumes_;  // local volumes
  bool has_group_;       // some services are in one placement group
  uint64_t images_ = 0;
  uint64_t writes_ = 0;
};

}  // namespace skep::sim::cluster
