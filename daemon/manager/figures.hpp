// What a node counts about itself, copied out for /metrics and `skep status`.
//
// These are plain values that any thread may read. Nothing here grows with the cluster. A manager's
// counters start again when it opens its log.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <optional>

#include "core/identity/renewal.hpp"
#include "daemon/base/durations.hpp"
#include "daemon/netcheck/report.hpp"

namespace skep::manager {

struct ManagerFigures {
  bool leads = false;
  bool has_leader = false;
  uint64_t term = 0;
  uint64_t commit_index = 0;
  uint64_t snapshot_index = 0;
  uint64_t voters = 0;
  // The rest changes only while it leads.
  uint64_t writes_waiting = 0;
  uint64_t sessions = 0;
  uint64_t leases_renewed = 0;
  uint64_t leases_expired = 0;
  base::Durations planning;
  base::Durations commits;  // from the proposal until it is applied
};

struct NodeFigures {
  bool connected = false;  // it has a session with the leader
  netcheck::DriftCounts drift;
  std::optional<identity::CertificateLife> certificate;  // absent outside a cluster, or if locked
  std::optional<ManagerFigures> manager;
};

}  // namespace skep::manager
