// How much one node may send to the managers, and how often.
//
// What a node reports is replicated and kept in every manager's memory, so a compromised worker
// must not control the rate. Rates count per node id, across its connections and sessions, and are
// well above what an agent needs. Plain heartbeats write nothing and aren't limited.
//
// Most calls over their limit are refused. Status calls are delayed instead: an agent drops its
// session on a refusal, while a delay only makes its next batch larger. The time is passed in.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <chrono>
#include <map>

#include "core/base/ids.hpp"
#include "core/base/result.hpp"
#include "daemon/transport/rate_limit.hpp"

namespace skep::manager {

// The limit for a node's encoded description. A typical description has less than 1 KiB.
inline constexpr size_t kDescriptionBytesMax = 32 * 1024;
// The limit for task updates in one status call. An agent sends at most 2000.
inline constexpr int kStatusUpdatesMax = 10'000;

class NodeLimits {
 public:
  using TimePoint = transport::PermitBucket::TimePoint;
  // Each kind of call has its own rate limit. `row_update` covers the calls Away and Leave, and
  // heartbeats that report a change of the node's certificates.
  enum class Call : uint8_t { session, assignments, row_update, renewal, images, volumes, locked };

  // Counts one call against the node's rate limit. Errors: unavailable if it is over the limit.
  Status admit(model::NodeId node, Call call, TimePoint now = TimePoint::clock::now());
  // Rate-limits a node's status reports: returns how long to delay a call of this size. Errors:
  // unavailable if the delay is too long, which can't happen if the node sends one call at a time.
  Result<std::chrono::nanoseconds> status_delay(model::NodeId node, size_t bytes,
                                                TimePoint now = TimePoint::clock::now());
  // Frees the buckets of a removed node.
  void forget(model::NodeId node);

 private:
  std::map<model::NodeId, std::map<Call, transport::PermitBucket>> calls_;
  std::map<model::NodeId, transport::PermitBucket> status_;
};

}  // namespace skep::manager
