// Converts the *early* format, which skep wrote before 1.0.0 (tests/samples/db0a0262.tar.xz), to that of 1.0.0.
//
// The two have the same format numbers, but give some protobuf fields different meanings. So a message
// is recognised by what only one of them writes, and is rewritten before it is parsed:
//
// - A task's status had one error text and some flags, where it now has conditions.
// - The cluster had the failure of the last backup, where it now has the last runs. Its row gets
//   kEarlyLevel, until the leader has added the rows that the early format lacks.
//
// Each function returns nullopt if there is nothing to convert. Malformed bytes stay so, for the parser
// to refuse. Nothing on disk is rewritten. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "core/model/feature_level.hpp"

namespace skep::codec {

// The level of a cluster whose volumes have no records yet (core/store/early_volumes.hpp).
inline constexpr model::FeatureLevel kEarlyLevel{9};

// These take an encoded proto::Entry, proto::Task and proto::TaskStatus.
std::optional<std::string> convert_early_entry(std::string_view entry);
std::optional<std::string> convert_early_task(std::string_view task);
std::optional<std::string> convert_early_status(std::string_view status);

}  // namespace skep::codec
