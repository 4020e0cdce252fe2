// An image, and its removal, in Docker's JSON.
//
// An image's labels live in its config, which the runtime passes on as text.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <nlohmann/json_fwd.hpp>

#include "core/model/objects.hpp"
#include "daemon/agent/images/images.hpp"

namespace skep::api {

model::Labels image_labels(const agent::Image& image);
// One row of the list of images.
nlohmann::ordered_json image_summary(const agent::Image& image);
// Appends to the list that `rmi` and `image prune` print.
void add_removal(const agent::ImageRemoval& removal, nlohmann::ordered_json& list);

}  // namespace skep::api
