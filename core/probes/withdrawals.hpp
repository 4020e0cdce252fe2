// Takes lost tasks out of service in a node's copy of a topic, until the managers decide again.
//
// A withdrawn task keeps its entry, and so its connections, but gets no new ones, and its service's
// names no longer lead to it. A task is withdrawn if its own node has listed it. It is also
// withdrawn if its node is silent, provided that another task of its service serves: as in the
// managers' feed, a doubtful backend is better than none. Once the loss has settled the entry goes
// too, or a UDP client that keeps its port would stay with the dead task.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <vector>

#include "core/endpoints/table.hpp"
#include "core/probes/survey.hpp"

namespace skep::probes {

// Serves one table, and must make all changes to it.
class Withdrawals {
 public:
  // Like Table::apply(), but the tasks of `losses` end up withdrawn, and all others as the managers
  // sent them. Scans the table unless `losses` is empty.
  std::vector<endpoints::Entry> apply(endpoints::Table& table, const endpoints::Change& change,
                                      const Losses& losses);
  // `table` without any withdrawal.
  endpoints::Table as_sent(endpoints::Table table) const;

 private:
  endpoints::Change undo_;
};

}  // namespace skep::probes
