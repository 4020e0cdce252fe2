// Drives the rolling updates of all services (core/update/rolling.hpp).
//
// A service is checked when its row changes. During an update it is also checked when one of its
// tasks changes or a timer expires: the delay between slots, the monitoring period, or the deadline
// of a task that doesn't start.
//
// The rules: docs/semantics.md#updates
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <set>
#include <utility>
#include <vector>

#include "core/model/id_source.hpp"
#include "core/planner/module.hpp"
#include "core/update/rolling.hpp"

namespace skep::planner {

class Updates final : public Module {
 public:
  explicit Updates(model::IdSource& ids) : ids_(ids) {}

  std::string_view name() const override { return "updates"; }
  void start(const store::View& view) override;
  void follow(const store::View& view, const store::RowChange& change) override;
  void decide(store::Draft& draft, model::WallTime now, Turn& turn) override;
  std::optional<model::WallTime> next_deadline() const override;

 private:
  void follow_task(const store::Replaced<model::Task>& change);
  void follow_node(const store::View& view, const store::Replaced<model::Node>& change);
  void offer_room(const store::View& view, model::NodeId node, store::Budget& budget);
  // Makes the service due. Its updater is created if it has none.
  update::Updater& wake(model::ServiceId service);
  bool advance(store::Draft& draft, model::ServiceId id, model::WallTime now,
               store::Budget& budget);

  model::IdSource& ids_;
  DueSet<model::ServiceId> due_;
  std::map<model::ServiceId, update::Updater> updaters_;  // of the services that are due or watched
  std::set<std::pair<model::WallTime, model::ServiceId>> by_time_;
  std::set<model::ServiceId> roomless_;  // their updaters lack room
  DueSet<model::NodeId> freed_;          // a task there has ended meanwhile
  std::set<std::string> left_stacks_;    // a new spec has taken a service out of each
};

}  // namespace skep::planner
