// What the leader stores about releases: how a deploy has gone, how visitors fare, and which images
// have newer builds.
//
//   running --> good --------.
//      |------> failed       | a late failure of a service with skep.rollback-within
//      |------> rolled_back <'
//      '------> superseded
//
// The rules: docs/reference/deploys.md
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <algorithm>
#include <array>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/ids.hpp"
#include "core/base/time.hpp"

namespace skep::model {

inline constexpr Nanoseconds kDeployTimeoutDefault = std::chrono::minutes(10);
// A problem that begins this soon after a deploy names it, and requests count for it that long.
inline constexpr Nanoseconds kReleaseWindow = std::chrono::minutes(10);

// A service that must be up for a deploy to be good.
struct Watch {
  std::string service;
  bool is_changed = false;  // by this deploy, or by one that it has superseded
  bool restarts = false;    // it gets new tasks
  bool is_proven = false;   // its spec has run well before, so it need not run for a monitor period
  bool was_broken = false;  // so a rollback takes it further back than Deploy::base
  bool operator==(const Watch&) const = default;
};

// How the switch to a stack's revision goes.
struct Deploy {
  enum class Outcome : uint32_t { unjudged, running, good, failed, rolled_back, superseded };

  Outcome outcome = Outcome::unjudged;  // so before FeatureLevel::releases
  std::vector<Watch> watched{};         // by name
  uint64_t base = 0;                    // the revision that ran before; 0: none
  bool goes_back = false;               // there, if it fails
  Nanoseconds timeout{};
  WallTime begun_at{};   // zero until the planner has seen it
  WallTime deadline{};   // it moves on while a node or a registry holds the deploy up
  WallTime failed_at{};  // the rest describes the failure; zero: there is none
  std::string culprit{};
  TaskId task{};  // whose log may tell more
  std::string why{};
  std::vector<std::string> kept{};  // the services that the rollback has left with their new image
  uint64_t requests = 0;            // to the stack's sites, in kReleaseWindow
  uint64_t failures = 0;
  std::string backup{};  // the id of the one that was made just before
  bool operator==(const Deploy&) const = default;

  // Null if the deploy doesn't wait for that service.
  const Watch* watch_of(const std::string& service) const {
    const auto found = std::ranges::find(watched, service, &Watch::service);
    return found == watched.end() ? nullptr : &*found;
  }
};

// The names of Deploy::Outcome, in its order.
inline constexpr std::array<std::string_view, 6> kOutcomeNames = {
    "", "running", "good", "failed", "rolled back", "superseded"};

// A service of whose requests too many fail.
struct FailingService {
  std::string service;
  uint32_t percent = 0;
  WallTime since{};
  bool operator==(const FailingService&) const = default;
};

// Requests to a service, and how many of them have failed.
struct RequestCount {
  std::string service;
  uint64_t requests = 0;
  uint64_t failures = 0;
  bool operator==(const RequestCount&) const = default;
};

// The result of the daily look for newer images.
struct ImageCheck {
  WallTime checked_at{};
  WallTime noticed_at{};                // when the receivers were last told
  std::vector<std::string> outdated{};  // images with their digests, whose tags have moved on
  bool operator==(const ImageCheck&) const = default;
};

}  // namespace skep::model
