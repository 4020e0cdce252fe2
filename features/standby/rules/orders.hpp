// What a job asks of a node, and the steps by which the node does it.
//
// A node trusts its own marks more than the managers' rows, which may be late or from an older state:
//
//   - It refuses an order with a lower epoch than it has seen for that volume.
//   - It never changes a volume that isn't the order's, whatever its name.
//   - It doesn't give up a volume that has become the live one without the rows' knowledge.
//   - Before a volume becomes a copy or is removed, it keeps all data that may exist nowhere else.
//
// The steps are in such an order that the node may crash after any of them. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/model/standby.hpp"

namespace skep::standby {

struct Order {
  enum class Kind : uint8_t {
    // For the node with the live volumes:
    check,    // marks them, if they can be sent
    verify,   // only says whether they are still there
    take,     // takes the snapshot `epoch`
    seal,     // like `take`, once their containers have stopped
    release,  // removes their snapshots and marks
    // For the other node:
    verify_copy,  // only says whether they still have their snapshot
    prepare,      // makes them copies that can receive the snapshot `epoch`
    activate,     // gives them the files of a snapshot, and lets containers mount them
    drop,         // removes them
  };
  struct Volume {
    std::string name;
    std::string standby;  // the id of its row
    uint64_t needs = 0;   // a snapshot that it must have: the base, or the one to activate
    std::vector<uint64_t> keeps{};       // its other snapshots are removed
    uint64_t keep_before = 0;            // see model::StandbyCopy
    model::VolumeDriverConfig driver{};  // with `labels`, for a copy that is missing
    model::Labels labels{};
    // The managers know of no data under that name there, so an upload or a spare may make way.
    bool replaces_upload = false;
  };
  Kind kind = Kind::check;
  uint64_t epoch = 0;
  std::vector<Volume> volumes{};
  bool precedes_switch =
      false;  // then it fails if a container has a volume that no lease would stop
};

// One volume's snapshot on its way to the other node.
struct Transfer {
  std::string name, standby;  // as in Order::Volume
  uint64_t epoch = 0;
  uint64_t base = 0;  // 0: all files travel
};

// What a node has under a volume's name.
struct Found {
  bool exists = false;
  bool can_send = false;
  bool is_mounted = false;
  model::VolumeMark mark{};
  std::vector<std::string> snapshots{};
  std::string standalone_user{};  // the name of such a container that runs with it
  bool is_upload = false;         // it is such a folder, and the node too finds it unwritten
  bool has_files = true;          // false: the node knows the volume, but its driver has lost it
};

// A node carries out consecutive steps `take` together, at one moment.
struct Step {
  enum class Kind : uint8_t { create, mark, take, remove_snapshot, revert, clone, discard };
  Kind kind;
  std::string volume;
  std::string snapshot{};
  std::string clone{};       // the new volume's name
  model::VolumeMark mark{};  // also for `create`
};

// The name of a snapshot at its driver. It is the same on all nodes.
std::string snapshot_name(const std::string& standby, uint64_t epoch);

// `found` has an entry for each of the order's volumes. `now` is for the names of spare volumes.
tl::expected<std::vector<Step>, model::StandbyFailure> steps_for(const Order& order,
                                                                 const std::vector<Found>& found,
                                                                 model::WallTime now);

// Whether a volume with this mark may take part in the transfer, as its sender or its receiver.
enum class End : uint8_t { sender, receiver };
bool may_transfer(const Transfer& transfer, const model::VolumeMark& mark, End end);

inline bool only_reads(Order::Kind kind) {
  return kind == Order::Kind::verify || kind == Order::Kind::verify_copy;
}

// Whether the order can't be carried out while a container has one of its volumes.
inline bool needs_unmounted(Order::Kind kind) {
  return kind == Order::Kind::seal || kind >= Order::Kind::prepare;
}

}  // namespace skep::standby
