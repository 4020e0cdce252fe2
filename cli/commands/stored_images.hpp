// The commands for images that are stored on the managers: `skep image push`, `image ls --cluster`
// and `image rm --cluster`.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "cli/commands/commands.hpp"
#include "cli/output/listing.hpp"

namespace skep::cli {

inline constexpr char kStoredImagesPath[] = "/skep/v1/images";

void add_image_push(const Command& group, const Daemon& daemon);

Result<int> list_stored_images(const ListingOptions& listing, bool no_trunc, const Daemon& daemon);

}  // namespace skep::cli
