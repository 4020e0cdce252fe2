// Says in sentences what a committed transaction has changed, if a person would want to know.
//
// The entries depend only on the transaction and on the state after it, so all managers make the same
// ones, also when they apply it again after a restart. Equal ids mean the same entry.
//
// A service's crashes of one kind share an id for an hour, and a reader adds up their counts. A crash
// loop would otherwise push everything else out of the history. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <set>

#include "core/store/view.hpp"

namespace skep::history {

struct Entry {
  enum class Level : uint8_t { info, ok, warning, critical };

  std::string kind;  // such as "crash"; see docs/reference/history.md
  Level level = Level::info;
  std::string text;
  std::string name{};  // of what it is about: `service`, `stack` or `node`, or something else
  std::string service{};
  std::string stack{};  // whose users may see it; empty: only those of the whole cluster
  std::string node{};
  model::TaskId task{};
  std::string id{};
  uint64_t count = 1;

  // Those of its event, without its name.
  model::Labels attributes() const;
};

std::vector<Entry> tell(const store::Applied& applied, const store::View& view);

// The entry for a manager that was last known to run at `time`, and has started again `now`.
Entry tell_sudden_stop(const std::string& node, model::WallTime time, model::WallTime now);

// --- for the files with the sentences

// One transaction, and its entries so far.
class Story {
 public:
  Story(const store::Applied& transaction, const store::View& after)
      : applied(transaction), view(after) {}

  // An entry whose id is set counts as a repetition of those with that id. Any other is told once.
  void add(Entry entry);
  std::vector<Entry> take() { return std::move(entries_); }
  std::string node_name(model::NodeId id) const;

  const store::Applied& applied;
  const store::View& view;

 private:
  std::vector<Entry> entries_;
  std::map<std::string, size_t> places_;  // in entries_, by id
};

void tell(Story& story, const store::Replaced<model::Node>& change);
void tell(Story& story, const store::Replaced<model::Cluster>& change);
void tell(Story& story, const store::Replaced<model::Service>& change);
void tell(Story& story, const store::Replaced<model::StackRevision>& change);
void tell(Story& story, const store::Replaced<model::Task>& change);
void tell(Story& story, const store::Replaced<model::Standby>& change);
void tell(Story& story, const store::Replaced<model::Data>& change);
void tell(Story& story, const store::Replaced<model::VolumeClaim>& change);
void tell(Story& story, const store::Replaced<model::Operation>& change);
// Parts of the cluster's row.
void tell_backups(Story& story, const model::Backups& before, const model::Backups& after);
void tell_failing_services(Story& story, const model::Cluster& before, const model::Cluster& after);

// "a", "a and b", or "a, b, c and 4 more".
std::string listed(const std::set<std::string>& names);
// "8 s", "12 min", "3 h" or "2 days", rounded up.
std::string span_text(model::Nanoseconds span);

}  // namespace skep::history
