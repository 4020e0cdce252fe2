// A node's copy of one topic.
//
// It tells what a change really changed. So the full state that comes with each new session costs
// the drivers nothing when it is what they have.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <set>
#include <vector>

#include "core/endpoints/entries.hpp"

namespace skep::endpoints {

// Pointers that it gives are valid until the next apply().
class Table {
 public:
  // Gives the entries that came or changed as they are now, and those that went as they were.
  std::vector<Entry> apply(const Change& change);

  // Null if there is no entry of this kind with this key.
  template <class Kind>
  const Kind* find(model::IdBits key) const {
    const auto found = entries_.find(key);
    return found == entries_.end() ? nullptr : std::get_if<Kind>(&found->second);
  }
  // The entries of one kind, in order of id. Costs the whole table.
  template <class Kind>
  std::vector<const Kind*> all() const {
    std::vector<const Kind*> found;
    for (const auto& [key, entry] : entries_) {
      if (const Kind* one = std::get_if<Kind>(&entry)) found.push_back(one);
    }
    return found;
  }
  // In order of id.
  std::vector<const TaskEntry*> tasks_of(model::ServiceId service) const;
  bool empty() const { return entries_.empty(); }

 private:
  std::vector<model::IdBits> missing_in(const Change& change) const;

  std::map<model::IdBits, Entry> entries_;
  std::set<std::pair<model::ServiceId, model::TaskId>> tasks_by_service_;
};

}  // namespace skep::endpoints
