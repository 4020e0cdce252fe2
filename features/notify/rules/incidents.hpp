// Turns the problems of `skep status` into incidents: one for each cause that lasts.
//
// Problems with the same subject and topic are one cause, and the services that a dead node has taken
// with it belong to that node's. Each cause has a level like a leaking bucket: it rises while the cause
// is seen, and falls while it isn't. So a brief problem in each of many updates never fills it. An
// incident begins when the level reaches the delay, and ends when the cause has been gone for as long.
// If it comes back soon after, it must be gone twice as long the next time.
//
// The rules: docs/reference/notifications.md#when-a-message-is-sent
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/status/status.hpp"

namespace skep::notify {

// How long a problem must last, by the cluster's setting.
model::Nanoseconds delay_of(const model::Notifications& state);
// Drops the notices that all receivers have got, and the oldest ones beyond a limit.
void trim_notices(model::Notifications& state);

// One leader's memory of the causes. A new leader begins with an empty one, which only delays a notice.
// Pure; one thread at a time.
class IncidentTracker {
 public:
  // Returns the notifications of `view` as they are after one more look at its `problems`. `passed` is
  // the time since the last look by a steady clock; `now` only dates the notices. If the result isn't
  // stored, the next look makes the same changes.
  model::Notifications look(const store::View& view, const std::vector<status::Problem>& problems,
                            model::WallTime now, model::Nanoseconds passed);
  // Whether the last look has seen a cause that isn't an incident yet.
  bool is_undecided() const { return is_undecided_; }

 private:
  struct Cause {
    model::WallTime since{};
    model::Nanoseconds level{};
    model::Nanoseconds critical_for{};  // without a break
    model::Nanoseconds warning_for{};   // likewise
    model::Nanoseconds gone_for{};
    bool was_critical = false;
    int relapses = 0;  // how often it has become an incident again soon after its end
    bool has_ended = false;
    uint64_t overflow_notice = 0;  // the number of the one that has told of it; 0: none
  };
  class Look;

  std::map<std::string, Cause> causes_;  // by Incident::key
  bool is_undecided_ = false;
};

}  // namespace skep::notify
