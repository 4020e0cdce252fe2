// What a user asks of a restore, and where its plan (restore_plan.hpp) puts each volume.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <algorithm>

#include "features/backup/rules/manifest.hpp"

namespace skep::backup {

// With neither `stack` nor `volume`, the user asks for everything.
struct RestoreWish {
  std::string stack{};
  std::string volume{};            // NAME, or NAME@HOSTNAME for the copy of one node
  std::string as{};                // NAME or NAME@HOSTNAME: fills that volume in place of `volume`
  model::Labels substitutes{};     // maps the host name of a lost node to that of a present one
  bool allow_empty = false;        // create a service even if some of its data is missing
  std::vector<uint64_t> failed{};  // the entries whose targets couldn't be filled
  bool is_dry_run = false;         // the plan takes its prerequisites as met

  bool is_whole() const { return stack.empty() && volume.empty(); }
};

// A volume to fill.
struct Target {
  uint64_t entry = 0;    // its index in the manifest
  std::string name{};    // differs from the entry's if it is named after its node
  model::NodeId node{};  // none for a cluster volume
  std::string hostname{};
  // How to create it if it is missing. The driver is from the record, never from a node.
  model::VolumeDriverConfig driver{};
  model::Labels labels{};
  bool must_exist = false;  // the managers don't know how it was made
  bool is_file = false;
  // The managers have no data there. A volume that its node has may be marked with a former id.
  bool is_unknown = false;
  // Filling an earlier target may put files into this one, which are then no reason to refuse.
  bool overlaps = false;
  std::vector<model::NodeId> other_nodes{};  // whose tasks mount the same share, and must stop
  std::vector<std::string> services{};       // that exist in this cluster, and mount it
  std::string outer_bind{};                  // see outer_bind()

  // "volume data on node2".
  std::string title() const;
};

// Whether two plans fill the same volumes. The targets of the entries `failed` may be anywhere.
inline bool fill_the_same(const std::vector<uint64_t>& failed, const std::vector<Target>& first,
                          const std::vector<Target>& second) {
  return std::ranges::equal(first, second, [&](const Target& a, const Target& b) {
    return a.entry == b.entry &&
           ((a.name == b.name && a.node == b.node) || std::ranges::count(failed, a.entry) > 0);
  });
}

}  // namespace skep::backup
