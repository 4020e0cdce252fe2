// What a manager does when its log can't be written or not be read (docs/storage.md has the table).
//
// A failed write latches the store: nothing may be relied on that was not acknowledged by then. So
// the Manager is closed, as by a crash, and the log is read again from the disk after a pause; if
// all of it is there it is taken up and the group brings it up to date. The pause doubles from one
// second to half a minute while the disk goes on failing, also when the log can be read but not
// written.
//
// A log that was read and is damaged is never taken up again in this run: what was acknowledged may
// be missing from it, and only the other managers know. Its node goes on as a worker would, until
// they demote it (which deletes the log) and promote it again. The same holds for a log that a
// newer skep wrote, until that one is installed here again (core/model/feature_level.hpp).
//
// The containers take no notice: the agent has a session with another manager, or none for a while.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <chrono>
#include <optional>
#include <string>

#include "core/model/objects.hpp"
#include "core/model/result.hpp"

namespace skep::membership {

// Records the failure and computes the backoff; ManagerHost acts on it. Times are monotonic.
class LogHealth {
 public:
  // `node` is this node; message() names it.
  void record_failure(model::NodeId node, const Error& why, std::chrono::nanoseconds now);
  // A retry succeeded. The backoff starts over once the log has worked for a minute.
  void record_recovery(std::chrono::nanoseconds now) { recovered_at_ = now; }
  // Forgets the failure but keeps the backoff.
  void clear() { failure_.reset(); }

  bool failed() const { return failure_.has_value(); }
  // The log must not be read again. Requires: failed().
  bool damaged() const;
  // Requires: failed().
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
