// Formats the core's output for transcripts: stable, one item per line, with everything a reader
// needs to follow along.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <string_view>

#include "core/raft/raft.hpp"

namespace skep::script {

std::string_view name(raft::RoleName role);
std::string show(const raft::Configuration& configuration);
std::string show(const raft::Entry& entry);
std::string show(const raft::HardState& state);
// "1>2 append-request term=1 ..."
std::string show(const raft::Message& message);

// The output without messages and disk work.
std::string show_new_output(const raft::Output& out);
// Like show_new_output(), plus the persist, for single-member transcripts.
std::string show(const raft::Output& out);

}  // namespace skep::script
