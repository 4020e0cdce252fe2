// Reads the standby rows (core/model/standby.hpp) as *sets*: the volumes that are copied and moved as one.
// Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/base/result.hpp"
#include "core/store/view.hpp"

namespace skep::standby {

// Service label: Keeps a copy of each replica's local volumes on a second node, at most this far behind.
// It may be from 5s to 24h. A drain then takes the replica there, and so does `skep standby promote`
// after a crash.
// Example: skep.standby=1m
inline constexpr std::string_view kStandbyLabel = "skep.standby";

// The value of kStandbyLabel. Errors: invalid, also if the label is missing.
Result<model::Nanoseconds> period_of(const model::Labels& service_labels);

using JobKind = model::StandbyChange::Job;

struct Set {
  std::vector<store::Row<model::Standby>> rows;  // by name; never empty. A retired row is alone

  // The row that a job has changed last. It has what all have in common.
  const model::Standby& latest() const;
  std::vector<std::string> names() const;
  // Whether its node has said of each volume that it can send it.
  bool is_checked() const;
  // One for each node that a row lists. It has a snapshot only if it is *whole*: all volumes have the same.
  std::vector<model::StandbyCopy> copies() const;
  std::optional<model::StandbyCopy> copy_on(model::NodeId node) const;
  // The newest whole copy that isn't obsolete.
  std::optional<model::StandbyCopy> standby() const;
};

// The row that isn't retired of the volume at this place, or null.
store::Row<model::Standby> standby_of(const store::View& view, model::NodeId node,
                                      const std::string& name);
// The service that `name`, which is among the row's, stands for. Null if that was removed, even if another
// stack has a service of that name now.
store::Row<model::Service> service_of(const store::View& view, const model::Standby& row,
                                      const std::string& name);
// The same for the service with the label.
inline store::Row<model::Service> owner_of(const store::View& view, const model::Standby& row) {
  return service_of(view, row, row.services.front());
}

Set set_of(const store::View& view, const store::Row<model::Standby>& row);
// Reads all rows. The sets are sorted by their names.
std::vector<Set> sets_in(const store::View& view);

// Whether the row's last job has failed. While a set moves, `failure` stays until the switch succeeds.
inline bool has_failed(const model::Standby& row) {
  return row.failure && row.catch_ups == 0;
}
// Whether the standby's node says that it has had the live volume since. Copying then waits for a person.
inline bool is_disputed(const model::Standby& row) {
  return row.failure.kind == model::StandbyFailure::Kind::replaced && row.failure.node != row.node;
}
// Whether the node exists, and is ready.
bool is_up(const store::View& view, model::NodeId node);
// A bind mount that ties one of the set's replicas to their node, or "".
std::string bind_of(const store::View& view, const Set& set);
// Whether the set's node can't serve its data: it is down, or has failed the last job.
bool may_be_promoted(const store::View& view, const Set& set);

// Whether the volume is a project's folder whose node has fallen silent between its first write and its first
// copy. It leaves its set, so that the replica's other volumes can be promoted.
bool is_stranded_folder(const store::View& view, const model::Data& record);

// Whether the set's services are meant to run on the node, even if it is down or full now.
bool is_allowed(const store::View& view, const Set& set, model::NodeId node);
// Checks that the set's services would start on the node, if it had their volumes. Errors: conflict.
Status check_takeover(const store::View& view, const Set& set, model::NodeId node);
// Checks that the node could get a copy now, and could run the set's services. Errors: conflict.
Status check_candidate(const store::View& view, const Set& set,
                       const store::Row<model::Node>& node);
// Errors: precondition until all managers are upgraded.
Status check_upgraded(const store::View& view);
// Errors: conflict while a restore of its volumes is unfinished.
Status check_restored(const store::View& view, const Set& set);
// Checks all four, and that no data would stay behind if the set moved there.
Status check_move(const store::View& view, const Set& set, model::NodeId to);

}  // namespace skep::standby
