// The two clocks need not agree. They may run at rates that differ by a quarter.
// SPDX-License-Identifier: Apache-2.0
#include "features/fence/rules/duty.hpp"

#include <algorithm>

namespace skep::fence {
namespace {

constexpr std::chrono::seconds kFirstAnswersWithin{1};

}  // namespace

Duty advance(const std::optional<Duty>& stored, const Duty& order,
             const std::optional<Report>& seen) {
  const Step present = stored ? stored->step : Step::watch;
  if (order.step < present) return *stored;
  Duty next = order;
  // A node that was fenced before both witnesses could be heard would stop when the wrong one dies.
  if (order.step == Step::guard && present < Step::guard && (!seen || !seen->unheard.empty()))
    next.step = Step::ask;
  const bool is_lifted = present == Step::lift && seen && seen->problem.empty();
  if (order.step == Step::lift && (present < Step::guard || is_lifted)) next.step = Step::done;
  return next.step == Step::done ? Duty{order.id} : next;
}

void Promises::follow(Duty duty) {
  if (duty.step >= duty_.step) duty_ = std::move(duty);
}

bool Promises::take_question(Instant now) {
  asked_at_ = now;
  if (duty_.step == Step::watch) answered_at_ = now;
  return duty_.step == Step::watch;
}

void Promises::take_promise(size_t witness, Instant asked_at) {
  if (witness < std::size(promised_at_))
    promised_at_[witness] = std::max(promised_at_[witness], std::optional(asked_at));
}

Instant Promises::lease_end() const {
  const std::optional<Instant> last = std::ranges::max(promised_at_);
  return last ? *last + duty_.lease : Instant();
}

bool Promises::must_pause(Instant now) const {
  return duty_.step == Step::guard && now >= std::max(lease_end(), since_ + kFirstAnswersWithin);
}

Report Promises::report(Instant now) const {
  const model::Nanoseconds fresh = duty_.lease / 2;
  Report report{.step = duty_.step,
                .silence = now - asked_at_,
                .holds = now<answered_at_ + duty_.lease / 4 * 5, .is_settled = now - since_> fresh,
                .has_lease = now < lease_end()};
  for (size_t witness = 0; witness < std::size(promised_at_); ++witness) {
    if (!promised_at_[witness] || now - *promised_at_[witness] > fresh)
      report.unheard.push_back(witness);
  }
  return report;
}

}  // namespace skep::fence
