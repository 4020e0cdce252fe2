// Chooses which balancer driver this node uses, and switches to another when the list is reloaded.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/drivers/balancer_choice.hpp"

#include <algorithm>

#include "daemon/base/log.hpp"
#include "daemon/drivers/driver_set.hpp"
#include "skep/lb.h"

namespace skep::drivers {
namespace {

bool is_balancer(const DriverState& state) {
  return std::ranges::count(state.interfaces, std::string_view(SKEP_LB_1)) != 0;
}

}  // namespace

std::optional<std::string> reason_against(const DriverState& state) {
  if (state.refused) return state.refused->message;
  if (!is_balancer(state)) return "it is not a balancer (skep.lb/1)";
  if (state.unhealthy()) return state.run.reason;
  if (state.probe == ProbeState::ready) return std::nullopt;
  return state.reason.empty() ? "it is not ready" : state.reason;
}

Status LbChoice::made() const {
  if (!name.empty()) return {};
  if (passed_over.empty()) {
    return fail(
        ErrorKind::unavailable,
        "no balancer (skep.lb/1) is configured on this node; set `balancers` in its skepd.toml");
  }
  std::string reasons;
  for (const auto& [other, reason] : passed_over) reasons += "; " + other + ": " + reason;
  return fail(ErrorKind::unavailable, "no balancer is ready" + reasons);
}

LbChoice choose_balancer(const std::vector<std::string>& list,
                         const std::vector<DriverState>& drivers, const std::string& serving) {
  const auto present = std::ranges::find(drivers, serving, &DriverState::name);
  if (present != drivers.end() && present->unhealthy()) {
    if (LbChoice next = choose_balancer(list, drivers, ""); next.made()) return next;
  }
  LbChoice choice{present != drivers.end() ? serving : ""};
  bool after_chosen = false;
  for (const std::string& name : list) {
    const auto state = std::ranges::find(drivers, name, &DriverState::name);
    const std::optional<std::string> reason =
        state == drivers.end() ? "no plugin of this name is configured" : reason_against(*state);
    if (choice.name.empty() && !reason) choice.name = name;
    if (choice.name == name) {
      after_chosen = true;
      continue;
    }
    const std::string rank = after_chosen ? choice.name + " comes first in 'balancers'"
                                          : "it takes over at 'skep plugin reload'";
    choice.passed_over.emplace_back(name, reason.value_or(rank));
  }
  for (const DriverState& state : drivers) {
    if (is_balancer(state) && std::ranges::count(list, state.name) == 0) {
      choice.passed_over.emplace_back(state.name, "it is not listed in 'balancers'");
    }
  }
  return choice;
}

void DriverSet::choose_lb() {
  take_choice(choose_balancer(options_.lb, states(), lb_choice_.name));
}

void DriverSet::take_choice(LbChoice choice) {
  const bool chosen = !choice.name.empty();
  if (choice.passed_over != lb_choice_.passed_over) {
    for (const auto& [name, reason] : choice.passed_over) {
      base::log(chosen ? base::LogLevel::info : base::LogLevel::warning, "drivers",
                "balancer " + name + " is not used: " + reason);
    }
  }
  if (chosen && choice.name != lb_choice_.name)
    base::log_info("drivers", "balancer " + choice.name + " is used");
  lb_choice_ = std::move(choice);
}

boost::asio::awaitable<Status> DriverSet::reload_balancers() {
  if (!options_.fresh_lb) {
    co_return fail(ErrorKind::unimplemented, "this node has no configuration to reload");
  }
  SKEP_CO_TRY_ASSIGN(std::vector<std::string> list, options_.fresh_lb());
  co_await probe();
  if (!lb_swap_.expired())
    co_return fail(ErrorKind::busy,
                   "the balancer is being swapped already; try again when that has ended");
  LbChoice choice = choose_balancer(list, states(), "");
  if (const Status made = choice.made(); !made) {
    co_return fail(made.error().within("nothing was changed"));
  }

  const auto before = std::make_shared<LbChoice>(lb_choice_);
  lb_swap_ = before;
  options_.lb.swap(list);
  take_choice(std::move(choice));
  const Status swapped = co_await options_.swap_lb();
  if (swapped || swapped.error().kind == ErrorKind::conflict) co_return swapped;
  if (before->name.empty() || !state(before->name) || before->name == lb_choice_.name)
    co_return swapped;

  const std::string outcome =
      before->name + " stays, because " + lb_choice_.name + " didn't come up";
  options_.lb.swap(list);
  take_choice(*before);
  const Status undone = co_await options_.swap_lb();
  if (!undone)
    base::log_warning("drivers", "balancer " + before->name + ": " + undone.error().message);
  co_return fail(swapped.error().within(outcome));
}

}  // namespace skep::drivers
