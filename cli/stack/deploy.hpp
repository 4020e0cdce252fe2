// The commands of `skep stack` that change a stack: deploy, rollback and rm.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "cli/commands/commands.hpp"

namespace skep::cli {

// `daemon` must outlive the grammar.
void add_stack_changes(const Command& group, const Daemon& daemon);

// Returns the filter "label=...", which selects a stack's objects.
std::string stack_filter(const std::string& stack);
// The stack's "services", "tasks", "networks", "configs" or "secrets" that pass the filters.
Result<Json> stack_objects(const Daemon& daemon, const std::string& stack, const std::string& kind,
                           Words filters = {});

}  // namespace skep::cli
