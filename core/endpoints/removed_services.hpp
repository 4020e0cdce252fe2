// Keeps a removed service in a node's table until its last task has gone.
//
// A balancer ends a service's connections when it loses the service. But its tasks stop only after their
// drain time, and may take their grace period to finish the open requests. The managers can't keep the
// entry, because its ports and virtual IP were in the row that is gone. So the node does. Such an entry has
// its id as its only name, and gives way at once to a service that gets its port or its address. Pure.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/endpoints/table.hpp"

namespace skep::endpoints {

class RemovedServices {
 public:
  // Call after each change that the managers have sent. `touched` is the result of Table::apply(). Changes
  // `table` further, and appends what it has touched.
  void follow(Table& table, std::vector<Entry>& touched);
  // Returns `table` without the entries that are only kept.
  Table as_sent(Table table) const;

 private:
  std::set<model::IdBits> kept_;
};

}  // namespace skep::endpoints
