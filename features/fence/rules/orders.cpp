// Only the witnesses' word releases a fence. The waits before it decide when that is asked for, never whether it is safe.
// SPDX-License-Identifier: Apache-2.0
#include "features/fence/rules/orders.hpp"

#include <fmt/core.h>

#include <algorithm>

#include "core/base/printable.hpp"
#include "core/rules/networks.hpp"
#include "core/store/volumes.hpp"

namespace skep::fence {
namespace {

using Phase = model::Fence::Phase;

// For a node whose companion still asks, so that only its skepd is away.
constexpr std::chrono::minutes kWaitWhileAsking{1};
constexpr size_t kProblemBytesMax = 256;

// Whether the node has a task that was replaced, and might start or go on if the node forgot its fence.
bool has_stale_task(const store::View& view, const model::Fence& fence) {
  bool found = false;
  view.each_task_of_node(fence.node, [&](const store::Row<model::Task>& task) {
    found |= !task->ended() &&
             (fence.task ? task->id == fence.task : !task->wanted() && !task->data.empty());
  });
  return found;
}

const Report* report_of(const Answers& answers, model::NodeId node) {
  const auto found = answers.find(node);
  return found != answers.end() && found->second ? &*found->second : nullptr;
}

bool both_say(const model::Fence& fence, const Answers& answers,
              const std::function<bool(const Report&)>& test) {
  return std::ranges::all_of(fence.witnesses, [&](model::NodeId one) {
    return report_of(answers, one) != nullptr && test(*report_of(answers, one));
  });
}

bool has_waited(const model::Node& node, const model::Fence& fence, const Answers& answers,
                model::WallTime now) {
  const model::Nanoseconds down = now - node.status.down_since;
  if (now < node.status.away_until ||
      !both_say(fence, answers, [](const Report& one) { return one.step == Step::watch; }))
    return false;
  if (fence.task && node.is_drained()) return true;  // a person has given it up
  if (fence.is_announced || node.status.may_be_rebooting)
    return down >= std::max(fence.wait, model::kRebootGraceDefault);
  return down >= std::max<model::Nanoseconds>(fence.wait, kWaitWhileAsking) ||
         both_say(fence, answers, [&](const Report& one) { return one.silence >= fence.wait; });
}

std::string problem_in(const store::View& view, const model::Fence& fence, const Answers& answers) {
  const auto name_of = [&](model::NodeId id) {
    return view.node(id) ? view.node(id)->shown_name() : id.str();
  };
  for (const auto& [node, answer] : answers) {
    if (!answer || !answer->problem.empty())
      return name_of(node) + ": " + (answer ? answer->problem : answer.error().message);
  }
  const Report* own = report_of(answers, fence.node);
  if (own == nullptr || own->unheard.empty() || own->unheard.front() >= fence.witnesses.size())
    return "";
  return fmt::format("{} can't reach {} on UDP {}; open that port between the nodes",
                     name_of(fence.node), name_of(fence.witnesses[own->unheard.front()]), kPort);
}

Phase next_phase(const store::View& view, const model::Fence& fence, const Answers& answers,
                 model::WallTime now) {
  const store::Row<model::Node> node = view.node(fence.node);
  const Report* own = report_of(answers, fence.node);
  if (fence.phase == Phase::lifting)
    return own != nullptr && own->step == Step::done ? Phase::over : fence.phase;
  if (fence.phase == Phase::revoking)
    return both_say(fence, answers,
                    [](const Report& one) { return one.step == Step::stop && !one.holds; })
               ? Phase::released
               : fence.phase;
  if (fence.phase > Phase::armed) return fence.phase;
  if (own == nullptr)
    return fence.phase == Phase::armed && node && node->is_down() &&
                   has_waited(*node, fence, answers, now)
               ? Phase::revoking
               : fence.phase;
  if (own->step > Step::guard ||
      (own->step == Step::guard && own->is_settled && !own->unheard.empty()))
    return Phase::lifting;
  if (fence.phase == Phase::armed)
    return own->step == Step::guard && own->problem.empty() ? Phase::armed : Phase::lifting;
  return own->step == Step::guard && own->problem.empty() ? Phase::armed : Phase::arming;
}

}  // namespace

std::vector<Order> orders_for(const store::View& view, const model::Fence& fence) {
  std::vector<Order> orders;
  const auto tell_witnesses = [&](Step step) {
    for (const model::NodeId one : fence.witnesses)
      orders.push_back({one, {fence.id, step, fence.key, fence.lease}});
  };
  const auto tell_node = [&](Step step) {
    Duty duty{fence.id, step, fence.key, fence.lease, {}, fence.volumes, fence.task};
    for (const model::NodeId one : fence.witnesses)
      duty.witnesses.push_back(view.node(one) ? model::tunnel_address(*view.node(one))
                                              : model::Ipv4());
    orders.push_back({fence.node, std::move(duty)});
  };
  const bool is_down = store::is_silent(view, fence.node);
  if (is_down ? fence.phase == Phase::armed && fence.may_replace : fence.phase == Phase::arming)
    tell_witnesses(Step::watch);
  if (fence.phase <= Phase::armed) tell_node(Step::guard);
  if (fence.phase == Phase::revoking) tell_witnesses(Step::stop);
  if (fence.phase == Phase::lifting) tell_node(Step::lift);
  for (const model::NodeId one : fence.untold) {
    if (one != fence.node || !has_stale_task(view, fence)) orders.push_back({one, {fence.id}});
  }
  std::erase_if(orders, [&](const Order& one) {
    return !view.node(one.node) || !view.node(one.node)->is_ready();
  });
  return orders;
}

std::optional<model::FenceChange> conclude(const store::View& view, const model::Fence& fence,
                                           const Answers& answers, Lateness lateness,
                                           model::WallTime now) {
  model::FenceChange change{fence.id, fence.phase, next_phase(view, fence, answers, now),
                            fence.problem};
  if (change.to == Phase::arming && lateness == Lateness::overdue && !answers.empty())
    change.problem = model::printable(problem_in(view, fence, answers).substr(0, kProblemBytesMax));
  if (change.to == Phase::armed) change.problem.clear();
  if (change.from == Phase::armed && change.to == Phase::revoking) {
    const auto silence_at = [&](size_t at) {
      return report_of(answers, fence.witnesses.at(at))->silence;
    };
    change.heard_at = now + -std::clamp<model::Nanoseconds>(std::min(silence_at(0), silence_at(1)),
                                                            {}, std::chrono::hours(24));
    if (fence.heard_limit && fence.heard_limit < change.heard_at) change.to = Phase::armed;
  }
  for (const auto& [node, answer] : answers) {
    if (change.to == Phase::over && answer && answer->step == Step::done)
      change.told.push_back(node);
  }
  if (change.to == change.from && change.problem == fence.problem && change.told.empty() &&
      !change.heard_at)
    return std::nullopt;
  return change;
}

}  // namespace skep::fence
