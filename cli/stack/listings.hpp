// The subcommands of `skep stack` that only read, and the lookups that the others need too.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "cli/client/daemon.hpp"
#include "cli/grammar/grammar.hpp"

namespace skep::cli {

void add_stack_listings(const Command& group, const Daemon& daemon);

// Returns the filter "label=...", which selects a stack's objects.
std::string stack_filter(const std::string& stack);
// The request for the stack's "services", "tasks", "networks", "configs" or "secrets" that pass the filters; its answer.
Result<std::string> objects_path(const std::string& stack, const std::string& kind,
                                 Strings filters = {});
Result<Json> stack_objects(const Daemon& daemon, const std::string& stack, const std::string& kind,
                           const Strings& filters = {});

// How to get back the data that a stack had before a deploy.
std::string restore_advice(const std::string& stack, const std::string& backup);

}  // namespace skep::cli
