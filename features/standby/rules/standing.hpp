// How a set is doing, for `skep standby ls`, the status, the page and the metrics. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/status/status.hpp"
#include "features/standby/rules/sets.hpp"

namespace skep::standby {

struct Standing {
  enum class State : uint8_t {
    ok,
    checking,     // its node hasn't said yet whether it can send the volumes
    copying,      // the first copy is on its way
    moving,       // to another node
    behind,       // by more than its period
    unusable,     // the copy's node couldn't run its services
    none,         // there is no copy, and something keeps it so
    unconverted,  // a volume's driver can't send it
    replaced,     // a volume is gone from its node
    disputed,     // see is_disputed()
    down,         // its node is
  };
  State state = State::ok;
  std::optional<model::StandbyCopy>
      copy{};  // Set::standby(), unless that has to catch up after a promotion
  // Of `copy`. It stops growing when the set's node is marked as down, or when its witnesses last heard it, so it is what a promotion
  // loses if that node has stopped. After the node's removal it is only an upper bound.
  model::Nanoseconds age{};
  std::optional<status::Problem> problem{};
  std::string automatic =
      "off";                // whether it is promoted without a person: "armed", "arming" or "no"
  std::string promotion{};  // Standby::promotion_note, for a week
  std::string
      excuse{};  // why the state isn't ok, if that is no problem because a node is expected back
};
inline constexpr std::array<std::string_view, 11> kStateNames = {
    "ok",   "checking",    "copying",  "moving",   "behind", "unusable",
    "none", "unconverted", "replaced", "disputed", "down"};

// Requires: the set isn't retired.
Standing standing_of(const store::View& view, const Set& set, model::WallTime now);
// See Standing::age.
model::Nanoseconds age_of(const store::View& view, const Set& set, const model::StandbyCopy& copy,
                          model::WallTime now);

// Where and why the row's last job has failed, or "".
std::string failure_text(const store::View& view, const model::Standby& row);
// Rounds up to whole seconds, so that no copy looks younger than it is: "1m5s".
std::string age_text(model::Nanoseconds age);

}  // namespace skep::standby
