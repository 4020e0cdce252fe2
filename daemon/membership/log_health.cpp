// Computes when to retry a failed raft log, and the messages for the operator. No I/O and no clock.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/membership/log_health.hpp"

#include <fmt/core.h>

#include <algorithm>

namespace skep::membership {
namespace {

constexpr std::chrono::milliseconds kBackoffMin{1'000};
constexpr std::chrono::milliseconds kBackoffMax{30'000};
// The backoff resets once a manager has been healthy for this long.
constexpr std::chrono::seconds kStableAfter{60};

}  // namespace

void LogHealth::record_failure(model::NodeId node, const Error& why, std::chrono::nanoseconds now) {
  const bool was_stable = recovered_at_ && now - *recovered_at_ > kStableAfter;
  backoff_ =
      backoff_.count() == 0 || was_stable ? kBackoffMin : std::min(backoff_ * 2, kBackoffMax);
  failure_ = Failure{node, why, now + backoff_};
}

bool LogHealth::damaged() const {
  const ErrorKind kind = failure_->why.kind;
  return kind == ErrorKind::internal || kind == ErrorKind::unimplemented;
}

std::string LogHealth::message() const {
  const std::string& why = failure_->why.message;
  if (!damaged()) {
    return fmt::format(
        "{}; this manager acknowledges nothing until it has read its log again, which it tries "
        "after {} s",
        why, backoff_.count() / 1000);
  }
  if (failure_->why.kind == ErrorKind::unimplemented) {
    return why + "; until then the node continues as a worker";
  }
  return why +
         "; this log will not be used again, and the node continues as a worker: on another "
         "manager, demote and promote it (skep node demote " +
         failure_->node.str() +
         "), or, if there is no other, go back to the state in raft.copy, without the changes "
         "after that file's date (`skep swarm init --force-new-cluster`)";
}

}  // namespace skep::membership
