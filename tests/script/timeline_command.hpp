// The command `timeline` of transcripts. It prints the entries since it was last used, each with its
// level, and with "(again)" if it repeats an earlier one.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "features/history/rules/timeline.hpp"
#include "tests/unit/planner/world.hpp"

namespace skep::script {

class TimelineScript {
 public:
  // `world` must not outlive this object.
  void follow(test::World& world) {
    world.on_applied = [this, &world](const store::Applied& applied) {
      for (const history::Entry& entry : history::tell(applied, world.store())) {
        text_ += entry.attributes().at("level") + ": " + entry.text +
                 (entry.stack.empty() ? "" : " [" + entry.stack + "]") +
                 (ids_.insert(entry.id).second ? "\n" : " (again)\n");
      }
    };
  }
  std::string run() { return text_.empty() ? "nothing\n" : std::exchange(text_, ""); }

 private:
  std::string text_;
  std::set<std::string> ids_;
};

}  // namespace skep::script
