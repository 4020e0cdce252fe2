// Gives each node of a backup that is gone one *substitute*, which takes over its volumes, its labels
// and its place in constraints. So what was on one node stays on one node.
//
// A worker chooses its own host name. So skep picks substitutes by itself only in a new cluster that
// has no service yet, and remembers them there. Anywhere else the user names them. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/store/view.hpp"
#include "features/backup/rules/restore_plan.hpp"

namespace skep::backup {

// The node that a person means by `hostname`, if it is ready; or null.
store::Row<model::Node> ready_node(const store::View& view, const std::string& hostname);

class Substitutes {
 public:
  // Errors: invalid if the wish names a node that isn't lost, or a substitute that isn't ready.
  static Result<Substitutes> choose(const Restore& restore);

  // The node `old` itself if it is there, or else its substitute. Null if it has none.
  store::Row<model::Node> node_for(model::NodeId old) const;
  // The host name of a node of the backup, or of one that this cluster has lost.
  std::string hostname(model::NodeId old) const;
  // Says that `old` is gone, and how to name its substitute.
  std::string advice(model::NodeId old) const;
  // Adds the write that remembers the substitutes for later restores from the same cluster. The
  // backups' state takes one write, so that of a whole restore also has their schedule.
  void remember(RestorePlan& plan) const;

 private:
  explicit Substitutes(const Restore& restore) : restore_(&restore) {}
  void find_lost_nodes();
  size_t misfits(const model::Node& old, model::Node next) const;
  void fill_gaps();

  const Restore* restore_;
  std::map<model::NodeId, model::Node> lost_;
  std::map<model::NodeId, store::Row<model::Node>> chosen_;
};

}  // namespace skep::backup
