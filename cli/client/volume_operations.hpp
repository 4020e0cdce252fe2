// Begins and watches the operations on volumes that the leader carries out (core/model/operation.hpp).
//
// None of them needs this process once it has begun. daemon/api/skep/volume_operations.cpp describes the
// requests, and the words for `kind`. All calls block.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <vector>

#include "cli/client/daemon.hpp"

namespace skep::cli {

// Its texts are safe to print.
struct VolumeOperation {
  std::string id;
  std::vector<std::string> volumes;
  std::string node, hostname;   // where the volumes were when it began
  std::string to, to_hostname;  // empty unless they change nodes
  uint64_t bytes = 0;
  std::string failure;  // why it had no effect; empty: it has succeeded, or still may
  std::string warning;  // what it has left undone
};

// Returns the answer, which has the operation's "ID".
Result<Json> begin_operation(const Daemon& manager, const std::string& kind,
                             const std::vector<std::string>& volumes, const std::string& node,
                             const std::string& to = "");

// The operations that have this volume and haven't ended. An empty `node` stands for any.
Result<std::vector<VolumeOperation>> running_operations(const Daemon& manager,
                                                        const std::string& kind,
                                                        const std::string& volume,
                                                        const std::string& node);

// Errors: conflict if it is too late.
Status call_off_operation(const Daemon& manager, const std::string& id);

// Shows the progress on standard error, and returns the operation once it has ended, well or not. Prints
// `notice` when its checks have passed. Outlasts the election of a leader. Errors: the outcome is unknown.
Result<VolumeOperation> watch_operation(const Daemon& manager, const std::string& id,
                                        std::string notice = "");

}  // namespace skep::cli
