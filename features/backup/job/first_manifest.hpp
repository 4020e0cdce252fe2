// Reads a manifest of version 1, which skep wrote before 1.0.0.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <optional>
#include <string_view>

#include "features/backup/rules/manifest.hpp"

namespace skep::backup {

// Returns nullopt if `text` isn't of that version. The result needs validate(). It doesn't say how the
// services have mounted a volume: complete_first_manifest() takes that from the backup's state.
std::optional<Manifest> decode_first_manifest(std::string_view text);

}  // namespace skep::backup
