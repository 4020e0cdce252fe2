// Handles a manager's raft log becoming unwritable or unreadable (see docs/reference/disk-failures.md).
//
// After a failed write the log refuses all further writes, and only data acknowledged before it is
// reliable. So the Manager is closed as if it had crashed, and the log is reloaded from disk after
// a delay. If it is intact, the manager resumes and catches up from the others. The delay doubles
// from 1 s to 30 s while the disk keeps failing, even if only writes fail.
//
// A corrupt log isn't reloaded until skepd restarts: acknowledged entries may be missing, and only
// the other managers can tell. The node acts as a worker until it is demoted (which deletes the
// log) and promoted again. The same applies to a log written by a newer skep, until that version is
// reinstalled (core/model/feature_level.hpp).
//
// Containers are unaffected. The agent connects to another manager or runs without a session for a
// while.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <chrono>
#include <optional>
#include <string>

#include "core/base/result.hpp"
#include "core/model/objects.hpp"

namespace skep::membership {

// Records a raft log failure and computes when ManagerHost should retry. Times are monotonic.
class LogHealth {
 public:
  // Records that the raft log has failed. `node` is this node's id, for use in message().
  void record_failure(model::NodeId node, const Error& why, std::chrono::nanoseconds now);
  // A retry succeeded. The backoff starts over once the log has worked for a minute.
  void record_recovery(std::chrono::nanoseconds now) { recovered_at_ = now; }
  // Forgets the raft log's failure, but doesn't reset the growing delay between retries.
  void clear() { failure_.reset(); }

  bool failed() const { return failure_.has_value(); }
  // Whether the log is corrupt or too new, and so must not be read again. Requires: failed().
  bool damaged() const;
  // Whether the log is so damaged that no version of skep can read it.
  bool corrupt() const { return failed() && failure_->why.kind == ErrorKind::internal; }
  // Whether it is time to try reopening the failed raft log. Requires: failed().
  bool retry_due(std::chrono::nanoseconds now) const { return now >= failure_->retry_at; }
  // The failure and its remedy, for the operator. Requires: failed().
  std::string message() const;

 private:
  struct Failure {
    model::NodeId node;
    Error why;
    std::chrono::nanoseconds retry_at;
  };

  std::optional<Failure> failure_;
  std::chrono::milliseconds backoff_{0};
  std::optional<std::chrono::nanoseconds> recovered_at_;
};

}  // namespace skep::membership
