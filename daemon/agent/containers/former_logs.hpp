// Keeps the log of a task after its container was removed: for a week, and within bounds.
//
// The log's folder moves to DATA_DIR/former-logs/SERVICE/TASK.SLOT[.repetition]/CONTAINER. There is
// no index; the names and the files' times say all. When a bound is reached, the logs of tasks that
// have only repeated a failure go first, so a crash loop doesn't push out its own cause.
//
// All calls block.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "daemon/agent/containers/containers.hpp"

namespace skep::agent {

struct FormerLogBounds {
  uint64_t service_bytes = uint64_t{128} << 20;
  uint64_t node_bytes = uint64_t{1} << 30;  // also at most a tenth of the room that the disk has
};

// Moves the folder `from`, of a container, to the former logs. Does nothing if it has no output, or
// doesn't exist. Errors: internal.
Status keep_former_log(const std::string& data_dir, const std::string& from, const FormerLog& log);
// The former logs of a service, by the time of their last line.
std::vector<FormerLog> list_former_logs(const std::string& data_dir, model::ServiceId service);
// Deletes the logs that have expired at `now`, or that exceed `bounds`. Errors: internal.
Status prune_former_logs(const std::string& data_dir, model::WallTime now, FormerLogBounds bounds);

}  // namespace skep::agent
