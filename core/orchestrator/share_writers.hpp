// Finds the tasks that are the only writer of a network share.
//
// A share takes the writes of any node, so such a task is replaced only once it is known to have stopped. Several
// replicas on one share expect each other, and a cluster volume has its storage's fence. Pure; any thread.
//
// The rules: docs/reference/semantics.md#the-only-writer-of-a-share
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "core/store/view.hpp"

namespace skep::orchestrator {

// The volume or the bound path of which the task is the only writer, or "". A task that local data ties to its node has
// none, because only a person or a standby's own fence takes that elsewhere.
std::string share_written_alone(const store::View& view, const model::Task& task);
// Whether it has such a share, and nothing says that it has stopped writing.
bool may_still_write(const store::View& view, const model::Task& task);
// A task that was told to stop, and may still write where `next` will; or null. `next` waits for it from its placement on.
store::Row<model::Task> writer_before(const store::View& view, const model::Task& next);

}  // namespace skep::orchestrator
