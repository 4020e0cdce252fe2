// A node's copy of one topic.
//
// It reports only the entries that actually changed, so the full state sent with each new session
// causes no driver work if the drivers are up to date.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <set>
#include <vector>

#include "core/endpoints/entries.hpp"

namespace skep::endpoints {

// Returned pointers are valid until the next apply().
class Table {
 public:
  // Returns the new values of added or changed entries and the old values of removed ones.
  std::vector<Entry> apply(const Change& change);

  // Null if there is no entry of this kind with this key.
  template <class Kind>
  const Kind* find(model::IdBits key) const {
    const auto found = entries_.find(key);
    return found == entries_.end() ? nullptr : std::get_if<Kind>(&found->second);
  }
  // The entries of one kind, in id order. Scans the whole table.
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
