// Timeouts that adapt to a slow peer, so that retries can't take the place of the work.
//
// With a fixed timeout, an operation that needs longer is abandoned and begun again forever, and
// the wasted tries slow down everything else. Three rules prevent that:
//  - A try that expires gives the next one of its kind twice the time. An answer ends the doubling.
//  - An answer that comes later than the usual timeout proves that the peer, or this machine, is
//    slow. For a while, every kind of operation then gets extra time, the *slack*.
//  - An operation that was answered late isn't repeated until the slack has passed.
//
// Silence proves nothing, since the peer may be dead. So it causes neither slack nor a pause, and a
// peer that was only down is treated as before from its first answer on.
//
// With a usual timeout of 1 s, tries get 1, 2 and 4 s. If the third is answered after 3 s, the
// slack is 6 s.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <algorithm>
#include <chrono>
#include <map>

#include "daemon/base/clock.hpp"

namespace skep::base {

// The timeouts for one peer. `Kind` tells its operations apart. The class only computes: the caller
// passes in the monotonic time, and does the waiting. One thread at a time.
template <class Kind>
class AdaptiveTimeouts {
 public:
  using Duration = std::chrono::milliseconds;

  // Doubling ends here. A usual timeout that is longer stays as it is.
  static constexpr Duration kDoubledMax{30'000};
  // Raft's longest election timeout. A peer that stalls for longer is of no use.
  static constexpr Duration kSlackMax{8'000};
  // The slack ends this long after the last late answer.
  static constexpr Duration kSlackLife{60'000};

  // One try of an operation. It expires at `began + limit`.
  struct Try {
    Kind kind{};
    MonoTime began;
    Duration usual{};
    Duration limit{};
  };

  // Computes the limit for a try that begins now. `usual` is enough for a peer of normal speed.
  Try begin(Kind kind, Duration usual, MonoTime now) const {
    return {kind, now, usual, std::max(usual + slack(now), history_of(kind).doubled)};
  }
  // Records that the limit has passed without an answer. Tries that began together double it once.
  void expired(const Try& tried) {
    history_[tried.kind].doubled = std::min(2 * tried.limit, kDoubledMax);
  }
  // Records that the try has succeeded.
  void answered(const Try& tried, MonoTime now) {
    history_.erase(tried.kind);
    const auto took = std::chrono::ceil<Duration>(now - tried.began);
    if (took <= tried.usual) return;
    slack_ = std::min(std::max(slack(now), 2 * took), kSlackMax);
    slack_until_ = now + kSlackLife;
    history_[tried.kind].pause_until = now + slack_;
  }

  // The extra time that each operation gets. It is zero unless an answer was late recently.
  Duration slack(MonoTime now) const { return now < slack_until_ ? slack_ : Duration(); }
  // How long to wait before repeating a costly operation. It is zero unless its last answer was late.
  Duration pause(Kind kind, MonoTime now) const {
    return std::chrono::ceil<Duration>(std::max(history_of(kind).pause_until, now) - now);
  }

 private:
  struct History {
    Duration doubled{};  // the least limit for the next try
    MonoTime pause_until;
  };

  History history_of(Kind kind) const {
    const auto found = history_.find(kind);
    return found == history_.end() ? History() : found->second;
  }

  std::map<Kind, History> history_;  // only the kinds whose last try expired or was late
  Duration slack_{};
  MonoTime slack_until_;
};

}  // namespace skep::base
