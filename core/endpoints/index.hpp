// The entries of all topics, derived from the store's rows on the leader.
//
// Invariant: after follow() the index equals one built from the same rows. It has no state of its
// own, so a new leader sends the nodes the same entries. A transaction's cost is linear in the rows
// it touched. When a node goes down or a service's spec changes, its tasks are visited too.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <set>
#include <vector>

#include "core/endpoints/entries.hpp"
#include "core/store/changes.hpp"

namespace skep::endpoints {

class Index {
 public:
  // `view` must outlive the index, and every change to it must be passed to follow().
  explicit Index(const store::View& view);

  // Returns one Change for each topic that `changes` affect. Requires: the view already reflects
  // them.
  std::vector<Change> follow(const std::vector<store::RowChange>& changes);

  // All entries of a topic, in order of id; none for an unknown topic.
  Change full(Topic topic) const;
  bool empty(Topic topic) const { return !topics_.contains(topic); }
  // The topic for published ports; none before the cluster is created.
  Topic ingress() const { return ingress_; }

 private:
  using Entries = std::map<Topic, Entry>;  // of one row

  Entries entries_of(const model::Node& node) const;
  Entries entries_of(const model::Network& network) const;
  Entries entries_of(const model::Service& service) const;
  Entries entries_of(const model::Task& task) const;
  template <class Id>
  void refresh(Id id);
  void set_entries(const model::Task& task, Entries entries);
  void refresh_guests(const store::Row<model::Node>& before, const store::Row<model::Node>& after);
  void find_ingress();
  // Call for each task whose entries may have changed, then call refresh_silent_tasks().
  void note_task(const model::Task& task);
  void refresh_silent_tasks();
  void replace(model::IdBits key, Entries entries);

  const store::View& view_;
  Topic ingress_;
  bool stands_in_ = false;  // ingress_ has no row
  std::map<Topic, std::map<model::IdBits, Entry>> topics_;
  std::map<model::IdBits, std::vector<Topic>> topics_of_;
  // Tasks that serve on a node that is down, during their grace. They have entries only while no
  // other task of their service serves.
  std::map<model::ServiceId, std::set<model::TaskId>> silent_;
  // The tasks with `own_ports`. They keep a service in `ingress` that publishes nothing any more.
  std::map<model::ServiceId, std::set<model::TaskId>> with_own_ports_;
  // Gathered during one follow(). Services come last, because their entries depend on their tasks'.
  std::set<model::ServiceId> touched_;  // of the services in `silent_`
  std::set<model::ServiceId> due_services_;
  std::map<Topic, Change> changes_;
};

}  // namespace skep::endpoints
