// Tracks the drift that a node's network checks find, and its repairs. Findings of two checks are
// the same drift if they have the same network and message.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/netcheck/drift_log.hpp"

#include <algorithm>

namespace skep::netcheck {

std::vector<Finding> DriftLog::record(std::set<Finding> found, std::chrono::nanoseconds now) {
  last_ = std::move(found);
  std::vector<Finding> changes;
  std::set<std::string> unchecked;
  for (const Finding& one : last_) {
    if (one.state == Finding::State::unchecked) {
      unchecked.insert(one.network);
    } else if (open_.insert(one).second) {
      changes.push_back(one);
      hurry();
    }
  }
  std::erase_if(open_, [&](const Finding& one) {
    if (last_.contains(one) || unchecked.contains(one.network)) return false;
    changes.push_back({one.network, one.text, Finding::State::repaired});
    repaired_.emplace_front(changes.back(), now);
    ++repairs_;
    return true;
  });
  repaired_.resize(std::min(repaired_.size(), kShownMax));
  return changes;
}

std::set<std::string> DriftLog::take_due(std::chrono::nanoseconds now) {
  std::set<std::string> networks;
  if (now < due_) return networks;
  for (const Finding& one : last_) {
    if (one.state == Finding::State::present) networks.insert(one.network);
  }
  if (networks.empty()) return networks;
  due_ = now + delay_.next();
  return networks;
}

void DriftLog::hurry() {
  due_ = {};
  delay_.reset();
}

std::vector<Finding> DriftLog::findings(std::chrono::nanoseconds now) const {
  std::vector<Finding> shown;
  std::map<Finding::State, size_t> counts;
  for (const Finding& one : last_) {
    if (++counts[one.state] <= kShownMax) shown.push_back(one);
  }
  for (const auto& [state, count] : counts) {
    if (count <= kShownMax) continue;
    shown.push_back({"", "and " + std::to_string(count - kShownMax) + " more", state});
  }
  for (const auto& [one, time] : repaired_) {
    if (now - time > kRepairedKeptFor) break;
    shown.emplace_back(one).age = std::chrono::floor<std::chrono::milliseconds>(now - time);
  }
  for (Finding& one : shown) one.text.resize(std::min(one.text.size(), kTextBytesMax));
  return shown;
}

}  // namespace skep::netcheck
