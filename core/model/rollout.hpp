// The state of a service's rollout: the replacement of its tasks, a few slots at a time.
//
//   rolling --> completed
//      |------> paused             too many new tasks failed; a spec change starts a new rollout
//      |------> abandoned          too many new tasks of a rebalance failed
//      '<-----> awaits_promotion   its canaries have been watched for the monitoring period
//
// Waiting for a dependency is not a phase, since new services and jobs wait without a rollout.
// Docker's update state and message are derived from these structs for display only. Pure; any
// thread.
//
// The rules: docs/reference/semantics.md#updates
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <string_view>

#include "core/base/time.hpp"
#include "core/model/label_settings.hpp"

namespace skep::model {

struct Service;

struct Rollout {
  // A rebalance moves tasks without a new spec.
  enum class Kind : uint32_t { update, rollback, rebalance };
  enum class Phase : uint32_t { rolling, awaits_promotion, paused, completed, abandoned };

  Kind kind = Kind::update;
  Phase phase = Phase::rolling;
  WallTime started_at;
  WallTime completed_at;  // zero unless the rollout is completed or abandoned
  // The failure ratio is `failures` / `slots`. This is the number of replicas that needed a new
  // task when the rollout began. If the rollout continues an unfinished earlier one, all replicas
  // count. 0 means not counted yet.
  uint64_t slots = 0;
  uint64_t failures = 0;  // tasks made for this rollout that failed
  // True if this rollout's spec is known to work, so that a later update may roll back to it. That
  // is so once the spec has run for the monitoring period with no old task left. For a rollback or
  // rebalance, it is also so if the spec had run before.
  bool reached = false;
  // In a canary update, the rollout pauses after updating this many slots, until the user runs
  // `skep service promote`. 0 means no limit.
  uint64_t canary = 0;
  // `slots_expected` is how many replicas should be running a new task, and `slots_missing` is how
  // many of those aren't. Both are set when the rollout completes, or begins to wait for `skep
  // service promote`.
  uint64_t slots_expected = 0;
  uint64_t slots_missing = 0;
  std::string note;  // shown instead of the phase's usual message, for example to name a failure
  // The host name of a node whose balancer's rules are frozen. No task is replaced while it is set.
  std::string held_by{};
  // If it fails and the spec names no failure action, it is rolled back. skep's own client asks for that.
  bool goes_back = false;
  bool operator==(const Rollout&) const = default;

  bool is_active() const { return phase == Phase::rolling || phase == Phase::awaits_promotion; }
  // Whether the rollout went as far as it could, but left some replicas without their new task. A
  // paused rollout doesn't count.
  bool is_incomplete() const { return slots_missing > 0 || phase == Phase::abandoned; }
  // Changes the phase, replaces the note, and resets completed_at, slots_expected and
  // slots_missing.
  void enter(Phase next, std::string next_note = {});
};

// The first unmet dependency of a service's current spec.
struct DependencyWait {
  // The state of the service depended on. Only `not_ready` resolves without a user's help.
  enum class Reason : uint32_t { not_ready, missing, failed, rolled_back };

  Dependency dependency;
  Reason reason = Reason::not_ready;
  bool operator==(const DependencyWait&) const = default;
};

// Whether the service's last rollout is a rollback, in any phase.
bool is_rollback(const Service& service);
// Whether the service's last rollout is a rollback that a failed update triggered.
bool is_automatic_rollback(const Service& service);
// Whether a rebalance is in progress.
bool is_rebalancing(const Service& service);
// Whether the service's rollout is paused or, for a job, its run has failed.
bool is_paused(const Service& service);
// Whether the service's update is limited to a few slots.
bool has_canary(const Service& service);
// Whether new tasks may still be created from an old spec, because the update is limited to a few
// slots (a canary) or waits for a service that this one depends on
// (core/orchestrator/versions.hpp).
bool keeps_old_version(const Service& service);
// Whether the service has converged on its current spec. Only then may the next update use that
// spec as its rollback target (docs/internals/planning.md#updates).
bool has_reached_spec(const Service& service);

// Docker's name for the state: "updating", "rollback_paused", ...
std::string_view update_state_name(const Rollout& rollout);
// Tells clients what a service in Docker's update state "updating" is doing: waiting for another
// service, a balancer or `skep service promote`, or rebalancing. Returns the matching constant below,
// or "" if none applies.
std::string_view rollout_stage(const Service& service);
inline constexpr std::string_view kAwaitsService = "awaits_service";
inline constexpr std::string_view kAwaitsBalancer = "awaits_balancer";
inline constexpr std::string_view kAwaitsPromotion = "awaits_promotion";
inline constexpr std::string_view kRebalancing = "rebalancing";
// The status message for clients, such as "update in progress". Empty if there is no rollout.
std::string rollout_message(const Service& service);
// Describes an unmet dependency: "waiting for service db to be healthy".
std::string wait_message(const DependencyWait& wait);

}  // namespace skep::model
