// The entries of all topics, derived from the store's rows on the leader.
//
// Invariant: after follow() the index equals one that is built from the same rows. It holds nothing
// of its own, so a new leader tells the nodes the same. A transaction costs the rows it touched; a
// node that goes down and a service's first published port also cost their tasks.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <vector>

#include "core/endpoints/entries.hpp"
#include "core/store/changes.hpp"

namespace skep::endpoints {

class Index {
 public:
  // `view` must outlive the index, and every change of it must be followed.
  explicit Index(const store::View& view);

  // The differences that these changes make, one for each topic that has any. Requires: the view
  // shows them already.
  std::vector<Change> follow(const std::vector<store::RowChange>& changes);

  // All entries of a topic, in order of id; none for an unknown topic.
  Change full(Topic topic) const;
  bool empty(Topic topic) const { return !topics_.contains(topic); }
  // The topic of the published ports; none before the cluster is founded.
  Topic ingress() const { return ingress_; }

 private:
  using Entries = std::map<Topic, Entry>;  // of one row

  Entries entries_of(const model::Node& node) const;
  Entries entries_of(const model::Network& network) const;
  Entries entries_of(const model::Service& service) const;
  Entries entries_of(const model::Task& task) const;
  template <class Id>
  void refresh(Id id);
  void replace(model::IdBits key, Entries entries);

  const store::View& view_;
  Topic ingress_;
  std::map<Topic, std::map<model::IdBits, Entry>> topics_;
  std::map<model::IdBits, std::vector<Topic>> topics_of_;
  std::map<Topic, Change> changes_;  // gathered during one follow()
};

}  // namespace skep::endpoints
