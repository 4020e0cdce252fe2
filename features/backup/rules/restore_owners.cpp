// Owners come from the records of volumes: the backup's, and this cluster's.
// SPDX-License-Identifier: Apache-2.0
#include "features/backup/rules/restore_owners.hpp"

#include <algorithm>

#include "core/data/owners.hpp"

namespace skep::backup {

std::string owner_of(const Restore& restore, const Item& item) {
  if (const data::DataRow own = restore.saved.get(item.data)) return own->owner;
  // A share has no node of its own, but a record on each node that has mounted it.
  for (const auto& row : data::named(restore.saved, item.name)) {
    const bool is_it = item.kind == Item::Kind::shared ? row->shared : row->node == item.node;
    if (is_it && !row->owner.empty()) return row->owner;
  }
  return "";
}

Status check_owner(const Restore& restore, const RestoreObjects& objects, const Target& target,
                   const Item& item) {
  const std::string owner = owner_of(restore, item);
  for (const auto& row : data::named(restore.view, target.name)) {
    SKEP_TRY(objects.check_owner("volume " + target.name, owner, row->owner));
    if (!owner.empty() && !row->owner.empty() && row->owner != owner &&
        (row->node == target.node || row->shared))
      return fail(ErrorKind::conflict,
                  "it belongs to stack " + row->owner + " now; take a copy with --volume and --as");
  }
  return {};
}

bool is_wanted(const Restore& restore, const Item& item) {
  if (!restore.wish.volume.empty())
    return restore.wish.volume == item.name ||
           restore.wish.volume == item.name + "@" + item.hostname;
  // The record also has former mounts, which count only for the stack's own data.
  return restore.wish.is_whole() ||
         std::ranges::any_of(item.mounts, [&](const model::ServiceMount& mount) {
           return mount.stack == restore.wish.stack &&
                  (owner_of(restore, item) == restore.wish.stack ||
                   data::is_still_mounted(restore.saved, mount));
         });
}

bool is_left_to_others(const Restore& restore, const Item& item, model::NodeId node,
                       RestorePlan& plan) {
  if (restore.wish.stack.empty() || owner_of(restore, item) == restore.wish.stack) return false;
  const store::Row<model::Data> row = data::at(restore.view, node, item.name);
  const std::string advice = "; to restore it, use --volume " + item.name;
  if (row && !row->owner.empty() && row->owner != restore.wish.stack) {
    plan.note(item.title() + " belongs to stack " + row->owner + ", and stays as it is" + advice);
    return true;
  }
  for (const model::ServiceMount& mount : row ? row->mounts : item.mounts) {
    if (mount.stack == restore.wish.stack || !data::is_still_mounted(restore.view, mount)) continue;
    plan.leave_out(item.title() + ": service " + mount.service + " mounts it too" + advice);
    return true;
  }
  return false;
}

}  // namespace skep::backup
