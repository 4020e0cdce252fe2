// The list of the images that the managers store: finding one, adding one and removing one.
//
// A push moves a name to a new build. The previous build stays listed as `replaced`, and only its
// digest finds it. Each push first drops the replaced builds that no service needs. So the build
// that a push replaces stays until the next push, and a client that has just looked the name up can
// still deploy. An error leaves the draft unchanged. The blobs are in daemon/image_store.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <vector>

#include "core/base/result.hpp"
#include "core/model/objects.hpp"
#include "core/store/draft.hpp"

namespace skep::requests {

inline constexpr size_t kStoredImagesMax = 256;  // the entries are part of the cluster's row

// The image that `reference` means, or null. A digest finds it under any name.
const model::StoredImage* find_stored_image(const std::vector<model::StoredImage>& images,
                                            const std::string& reference);

// Whether one of the node's tasks has the stored image with this digest.
bool has_task_with_image(const store::View& view, model::NodeId node, const std::string& digest);

// Adds a build, and moves its name to it. Errors: exhausted.
Status add_stored_image(store::Draft& draft, const model::StoredImage& image);

// Whose use of an image prevents its removal.
enum class ImageUse : uint8_t {
  present,              // a service's spec, or a task that hasn't ended
  present_or_rollback,  // also the spec that a rollback would return to
};

// Removes all builds of a name, or the one of NAME@DIGEST. Errors: invalid, not_found, conflict
// (names a service).
Status remove_stored_image(store::Draft& draft, const std::string& reference, ImageUse spared);

}  // namespace skep::requests
