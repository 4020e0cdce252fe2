// Validates a site's labels as a whole: each rule, and what the rules do together. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/base/result.hpp"
#include "core/model/objects.hpp"

namespace skep::https {

// FeatureLabel::validate for skep.https and its rules. Also refuses a redirect that never ends, and a
// stripped prefix that leads round a path's protection. Errors: invalid.
Status validate_site(const model::ServiceSpec& spec);

}  // namespace skep::https
