// What the notices add to the core: a line of the status, which is never a problem.
// SPDX-License-Identifier: Apache-2.0
#include "features/image_notices/feature.hpp"

#include "core/store/view.hpp"
#include "features/image_notices/rules/check.hpp"

namespace skep::image_notices {

constinit const model::FeatureRules kRules = {
    .name = "images",
    .apply = &apply_request,
    .assess =
        [](const store::View& view, model::WallTime, std::vector<status::Problem>&) {
          const bool is_on = view.cluster() && view.cluster()->spec.checks_images.value_or(true);
          return is_on ? summary(view) : "";
        },
};

}  // namespace skep::image_notices
