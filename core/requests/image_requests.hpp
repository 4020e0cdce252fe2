// Finds, adds and removes entries in the list of images that the managers store.
//
// A push points an image name at a new build. The previous build stays listed as `replaced`, and
// can be found only by its digest. Each push first drops the replaced builds that no service needs.
// So a replaced build survives at least until the next push, and a client that has just resolved
// the name can still deploy it. An error leaves the draft unchanged. daemon/image_store has the
// blobs.
//
// A build has all of its platforms under one digest. A push replaces them all, unless the user asks
// to extend the build, so no platform is left over from an earlier version.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "core/base/result.hpp"
#include "core/model/objects.hpp"
#include "core/store/draft.hpp"

namespace skep::requests {

inline constexpr size_t kStoredImagesMax = 256;   // the entries are part of the cluster's row
inline constexpr size_t kImagePlatformsMax = 12;  // of one image; the official images have up to 8

// The images that a node needs for the service's tasks: the container's, and those that fill volumes.
std::vector<std::string> images_of(const model::ServiceSpec& spec);

// The image that `reference` names, or null. If `reference` has a digest, only the digest counts. Otherwise
// it is the newest of that name that has no owner, or that `stack` owns. If `builder` isn't empty, the
// builds of other stacks don't count.
const model::StoredImage* find_stored_image(const std::vector<model::StoredImage>& images,
                                            const std::string& reference,
                                            std::string_view stack = "",
                                            std::string_view builder = "");

// Whether one of the node's tasks has the stored image with this digest.
bool has_task_with_image(const store::View& view, model::NodeId node, const std::string& digest);

// Returns the record for an image pushed with `manifests`, leaving its digest, sizes and time
// unset. If `extended` isn't null, the result also includes that existing image's platforms.
// Errors: invalid; conflict if an architecture would have two manifests.
Result<model::StoredImage> plan_stored_image(std::string name,
                                             const std::vector<model::PlatformManifest>& manifests,
                                             const model::StoredImage* extended);

// A sentence that says how many nodes can't run `image` on their platform. Empty if all can.
std::string platform_warning(const store::View& view, const model::StoredImage& image);

// Adds an image, and marks any older build of the same name as replaced. Fails with `exhausted` if
// the managers already store kStoredImagesMax images. If `image` adds platforms to an earlier build
// (`image.extends`), the name must still refer to that build, or already to `image`. Otherwise it
// was changed during the push, and the error is `conflict`. A restore may add a build that is
// `replaced` already, which leaves all others alone.
Status add_stored_image(store::Draft& draft, const model::StoredImage& image);

// Selects which references to a stored image prevent the image's removal.
enum class ImageUse : uint8_t {
  present,              // a service's spec, a task that hasn't ended, or an installed plugin
  present_or_rollback,  // also what a rollback would return to
};

// Removes all builds of NAME, or only the build NAME@DIGEST. Errors: invalid, not_found, conflict
// (a service uses the image; the message names it).
Status remove_stored_image(store::Draft& draft, const std::string& reference, ImageUse spared);

// Removes the images that a stack owns, unless a service needs one.
void drop_images_of(store::Draft& draft, const std::string& stack);

// The digests of the images that each manager has in full. One that gave no answer is left out.
using HeldImages = std::map<model::NodeId, std::set<std::string>>;

// The names of the images that no manager has. A replaced build counts only while it is in use.
std::set<std::string> lost_images(const store::View& view, const HeldImages& held);

// Fails with `busy` if the manager `leaving` may have an image that no remaining manager has. An
// unreachable manager may leave, because it may be lost for good. So may the last one, which has
// nobody to wait for.
Status check_other_copies(const store::View& view, model::NodeId leaving, const HeldImages& held);

}  // namespace skep::requests
