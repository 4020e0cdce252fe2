// Keeps a rollback from opening a site.
//
// A deploy that adds a password may fail for another reason, and its rollback would then serve the site
// without one. So the rules about access that hold now stay, and no old exception comes back. A rule
// that the newer spec has removed is restored. Nor does a published port come back that would lead
// around the rules. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <span>

#include "core/model/objects.hpp"

namespace skep::https {

// FeatureRules::amend_rollback. Changes the labels and ports of `restored`, and adds the secrets that the labels name.
void keep_protection(std::span<const model::ServiceSpec> present,
                     std::span<model::ServiceSpec> restored);

}  // namespace skep::https
