// Follows a container's references to the configs and secrets in the store.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/rules/files.hpp"
#include "core/store/view.hpp"

namespace skep::store {

// The config or secret that `reference` names. Null unless both its id and its name match.
Row<model::FileSpec> file_of(const View& view, const model::FileKind& kind,
                             const model::FileReference& reference);

// Checks that all secrets and configs that `container` refers to exist. Errors: invalid, with
// Docker's "secret not found: NAME" for the first missing one; too_large if they exceed 32 MiB in
// total.
Status files_exist(const View& view, const model::ContainerSpec& container);

}  // namespace skep::store
