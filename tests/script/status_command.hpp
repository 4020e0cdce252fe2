// The command of transcripts that shows checks of `skep status`.
//
//   status CHECK... [disk PERCENT] [drift N] [mute] [lost IMAGE] [bundled PROGRAM...]
//
// The options are what the first node says when it is asked. `bundled` has a word for each node.
// `lost` names a stored image that no manager has.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <istream>

#include "core/status/status.hpp"
#include "tests/unit/planner/world.hpp"

namespace skep::script {

// Each check's summary, followed by its problems.
inline std::string show_status(test::World& world, std::istream& words) {
  status::Facts facts{world.now(), world.node(0)};
  std::set<std::string, std::less<>> named;
  for (std::string word; words >> word; named.insert(word)) {
    if (word == "disk") words >> facts.node_health[world.node(0)].disk_percent;
    if (word == "drift") words >> facts.node_health[world.node(0)].drift;
    for (size_t node = 0; word == "bundled" && !words.eof(); ++node)
      words >> facts.node_health[world.node(node)].bundled;
    if (word == "mute") facts.node_health[world.node(0)].error = "no answer";
    if (std::string image; word == "lost" && words >> image) facts.lost_images.insert(image);
  }
  const status::Report report = status::assess(world.store(), facts);
  std::string text;
  for (const auto& [check, summary] : report.summaries) {
    if (!named.contains(status::check_name(check))) continue;
    text += summary + "\n";
    for (const status::Problem& one : report.problems) {
      if (one.check != check) continue;
      text += "  " + std::string(status::kLevelNames[static_cast<size_t>(one.level)]) + ": " +
              one.what + (one.why.empty() ? "" : ": " + one.why) + (one.task ? " [logs]" : "") +
              "\n";
    }
  }
  return text;
}

}  // namespace skep::script
