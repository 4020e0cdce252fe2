// A node's part in one fence, as a witness or as the fenced node. Pure; any thread.
//
// skepd stores the *duty*, and tells it to the companion skep-fence, which keeps the *promises* in memory. A duty's step
// only rises, in both, so orders may come late, twice or in any order.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <optional>

#include "core/model/fence.hpp"

namespace skep::fence {

inline constexpr uint16_t kPort = 2377;  // UDP

// Stored as a number.
enum class Step : uint8_t {
  watch,  // a witness promises
  stop,   // it never does again
  ask,    // the fenced node asks for promises, but needs none yet
  guard,  // it needs them
  lift,   // its containers are set free
  done,
};

struct Duty {
  model::FenceId id{};
  Step step = Step::done;
  std::string key{};
  model::Nanoseconds lease{};
  // The rest is for the fenced node.
  std::vector<model::Ipv4> witnesses{};
  std::vector<std::string> volumes{};
  model::TaskId task{};
  bool is_trial = false;  // of the port, for `skep net check`: it isn't stored, and ends by itself
  bool operator==(const Duty&) const = default;
};

// What the companion says of a duty.
struct Report {
  Step step = Step::done;
  model::Nanoseconds silence{};  // for which a witness hasn't been asked
  bool holds = false;            // a promise of this witness may still count
  std::vector<size_t>
      unheard{};  // the witnesses, by their index, from which the node has no fresh promise
  bool is_settled = false;  // it has asked for long enough that this means something
  bool has_lease = false;
  std::string problem{};  // with the containers
};

// What a node stores next, when it has `stored` and gets `order`. `seen` is the report on `stored`, if there is one yet.
// The node repeats this until nothing changes.
Duty advance(const std::optional<Duty>& stored, const Duty& order,
             const std::optional<Report>& seen);

// A time on a clock that goes on while the machine is suspended, and is never set.
using Instant = model::Nanoseconds;

class Promises {
 public:
  // A former companion may have promised until `now`.
  Promises(Duty duty, Instant now)
      : duty_(std::move(duty)), since_(now), asked_at_(now), answered_at_(now) {}

  const Duty& duty() const { return duty_; }
  // Ignores a duty with an earlier step.
  void follow(Duty duty);

  // On a witness: returns whether to answer this question with a promise.
  bool take_question(Instant now);
  // On the fenced node. A promise counts from its question, because it may have been under way for any time.
  void take_promise(size_t witness, Instant asked_at);
  Instant lease_end() const;
  // Whether the task is to be paused. A new companion first has a moment to ask.
  bool must_pause(Instant now) const;

  Report report(Instant now) const;

 private:
  Duty duty_;
  Instant since_, asked_at_, answered_at_;
  std::optional<Instant> promised_at_[2];
};

}  // namespace skep::fence
