// Prints Docker's JSON for `docker images`, and for the result of removing an image.
//
// Also extracts an image's labels from its config, which the runtime driver delivers as JSON text.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <nlohmann/json_fwd.hpp>

#include "core/model/objects.hpp"
#include "daemon/agent/images/images.hpp"

namespace skep::api {

model::Labels image_labels(const agent::Image& image);
// Prints an image as an element of the list for `docker images`.
nlohmann::ordered_json image_summary(const agent::Image& image);
// Appends the removed tags and image ids to `list`, the response of `docker rmi` or `image prune`.
void add_removal(const agent::ImageRemoval& removal, nlohmann::ordered_json& list);

}  // namespace skep::api
