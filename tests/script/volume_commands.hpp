// The commands of transcripts that concern cluster volumes and volume leases.
//
//   driver none|volume|node            nodes get the drivers "disk" and "share", with that fence
//   driver plain                       the same, but without cluster volumes
//   driver csi                         without a fence; only its attach gives a node a volume
//   driver zoned                       without a fence; each node is a zone, and
//                                      new volumes land in that of node 2
//   volume create NAME KEY=VALUE...    keys: driver, group, scope, sharing, availability, bytes
//   volume update NAME KEY=VALUE...
//   volume rm|forget|release NAME      `forget` is `rm --force`
//   volume snapshot|rm-snapshot NAME SNAPSHOT
//   steps [ACTION OUTCOME]             live nodes do all steps; a volume stops when ACTION ends so
//   refused NAME NODE                  the storage refuses the stage before a mount
//   late CALLER begins|ends attach|detach NAME NODE    a controller's call that is no longer due
//   lease NAME NODE read|write|stop     NODE 0: a cluster volume
//   end_lease                          ends the last lease
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <istream>

#include "tests/unit/planner/world.hpp"

namespace skep::script {

class VolumeScript {
 public:
  explicit VolumeScript(test::World& world) : world_(world) {}

  // Returns lines to print, or the command's error. Nullopt: it is no command of this file.
  std::optional<Result<std::string>> act(const std::string& verb, std::istream& words);
  // A line for each volume and each volume lease.
  std::string state() const;

 private:
  Status add_drivers(store::Draft& draft, std::istream& words);
  Status change(store::Draft& draft, std::istream& words);
  Status refuse_mount(store::Draft& draft, std::istream& words);
  Status call_late(store::Draft& draft, std::istream& words);
  Status lease(store::Draft& draft, std::istream& words);
  Status end_lease(store::Draft& draft, std::istream& words);
  std::string steps(std::istream& words);
  model::NodeId node(std::istream& words) const;

  test::World& world_;
  model::OperationId lease_;
};

}  // namespace skep::script
