// Sorts task lines into history order.
// SPDX-License-Identifier: Apache-2.0
#include "cli/output/task_history.hpp"

#include <algorithm>

#include "cli/values.hpp"
#include "core/model/time_text.hpp"

namespace skep::cli {

void arrange(std::vector<TaskLine>& lines, HistoryMark mark) {
  std::ranges::stable_sort(lines, [](const TaskLine& a, const TaskLine& b) {
    if (a.name != b.name) return natural_less(a.name, b.name);
    // Parse the times: the daemon drops trailing zeros, so the strings don't sort correctly.
    const model::WallTime a_time = model::time_or_unset(a.created_at);
    const model::WallTime b_time = model::time_or_unset(b.created_at);
    return a_time > b_time;
  });
  if (mark == HistoryMark::none) return;
  std::string slot;
  for (TaskLine& line : lines) {
    if (line.name == slot) {
      line.name = " \\_ " + line.name;
    } else {
      slot = line.name;
    }
  }
}

}  // namespace skep::cli
