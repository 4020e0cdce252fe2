// Docker's names for update states, as used in responses and events.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string_view>
#include <utility>

#include "core/model/objects.hpp"

namespace skep::model {

inline constexpr std::pair<UpdateState, std::string_view> kUpdateStateNames[] = {
    {UpdateState::updating, "updating"},
    {UpdateState::paused, "paused"},
    {UpdateState::completed, "completed"},
    {UpdateState::rollback_started, "rollback_started"},
    {UpdateState::rollback_paused, "rollback_paused"},
    {UpdateState::rollback_completed, "rollback_completed"},
};

constexpr std::string_view update_state_name(UpdateState state) {
  for (const auto& [candidate, name] : kUpdateStateNames) {
    if (candidate == state) return name;
  }
  return "";
}

}  // namespace skep::model
