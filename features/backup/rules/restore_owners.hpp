// Whose data a restore may touch. A volume's name may have passed to another stack since the backup, and a
// stack may mount what isn't its own. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "features/backup/rules/restore_objects.hpp"

namespace skep::backup {

// The stack that owned the item when it was saved; empty: none.
std::string owner_of(const Restore& restore, const Item& item);

// Whether the user's wish includes the item.
bool is_wanted(const Restore& restore, const Item& item);

// Fails if the target's name has become that of another stack's volume. Only --volume overrules that,
// and only if no scoped user can change that stack. Errors: conflict.
Status check_owner(const Restore& restore, const RestoreObjects& objects, const Target& target,
                   const Item& item);

// Whether the restore of one stack must leave the item alone, because it isn't that stack's own, and
// others have it in this cluster. Then says so in `plan`. `node` is where it would go.
bool is_left_to_others(const Restore& restore, const Item& item, model::NodeId node,
                       RestorePlan& plan);

}  // namespace skep::backup
