// Config requests, implemented as changes to a draft.
//
// Each function validates the request against the draft and either applies it or returns an error
// with the draft unchanged. Service specs can't refer to configs yet, so a config is never in use.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/model/id_source.hpp"
#include "core/model/result.hpp"
#include "core/model/validate.hpp"
#include "core/store/draft.hpp"

namespace skep::planner {

// A config's data can nearly fill a raft entry (1 MiB); its labels must fit in the rest.
inline constexpr size_t kConfigRowBytesMax = model::kConfigDataBytesMax + 16 * 1024;

// Errors: conflict (the name is taken), invalid or too_large (the spec can't be stored).
Result<model::ConfigId> create_config(store::Draft& draft, model::FileSpec spec,
                                      model::IdSource& ids);
// Only the labels may change. Unchanged data is accepted, because `stack deploy` sends it.
Status update_config(store::Draft& draft, model::ConfigId id, uint64_t version,
                     model::FileSpec spec);
Status remove_config(store::Draft& draft, model::ConfigId id);

}  // namespace skep::planner
