// The labels by which a user chooses what `skep backup` saves, and how. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <array>
#include <string_view>

#include "core/base/result.hpp"
#include "core/model/data.hpp"

namespace skep::backup {

// Service label: How `skep backup` saves the service's volumes and bound folders. For a local copy,
// their containers are frozen (`pause`) or stopped (`stop`), or they go on running (`live`).
// `exec:COMMAND` is like `live`, but first runs the command in the container. `off` says that the
// data needs no backup. Without the label, local data is saved with a pause of at most 10 seconds,
// and shared data isn't saved. A single volume can have this label too.
// Example: skep.backup=pause
inline constexpr std::string_view kBackupLabel = "skep.backup";
// Service label: The mounts that `skep backup` leaves out, by their paths in the container, with
// commas between them.
// Example: skep.backup.exclude=/cache,/media
inline constexpr std::string_view kExcludeLabel = "skep.backup.exclude";

// How a volume is saved, from the weakest to the strongest. `none`: no label says anything.
enum class Method : uint8_t { none, off, live, pause, stop };
inline constexpr std::array<std::string_view, 5> kMethodNames = {"", "off", "live", "pause",
                                                                 "stop"};

// What one label asks for.
struct Choice {
  Method method = Method::none;
  std::string command{};  // to run in the service's tasks before the copy; empty: none
};

// Parses a value of kBackupLabel. Errors: invalid.
Result<Choice> parse_choice(const std::string& value);
// Checks a value of kExcludeLabel. Errors: invalid.
Status validate_exclusions(const std::string& value);

// What `mount`, with its labels, asks for the volume `name`.
Choice choice_of(const model::ServiceMount& mount, const std::string& name);

}  // namespace skep::backup
