// Each function reads both states: the backup's says what a volume was, and the cluster's what is there now.
// SPDX-License-Identifier: Apache-2.0
#include "features/backup/rules/restore_targets.hpp"

#include <fmt/core.h>

#include <algorithm>

#include "core/base/text.hpp"
#include "core/data/owners.hpp"
#include "core/rules/modes.hpp"
#include "core/rules/mounts.hpp"
#include "core/rules/volume_devices.hpp"
#include "core/store/volumes.hpp"
#include "features/backup/rules/restore_owners.hpp"

namespace skep::backup {
namespace {

std::string folder_of(const Target& target) {
  return Item{.name = target.name, .driver = target.driver}.folder();
}

// A template may give the volume another name on `node`.
std::string name_for(const Restore& restore, const Item& item, const model::Node& node) {
  for (const model::ServiceMount& mount : item.mounts) {
    const auto [service, spec] = service_of(restore, mount);
    if (!spec || mount.source.empty() || !data::mount_in(*spec, mount)) continue;
    // A leftover keeps its name, or it would pass for the data of the node's present replica.
    const bool is_used = model::is_global(spec->mode) ||
                         std::ranges::count(item.holders, mount.service, &Holder::service) > 0;
    const std::string name = name_on(mount, *spec, service->id, node);
    if (is_used && !name.empty() && item.kind == Item::Kind::local) return name;
  }
  return item.name;
}

}  // namespace

std::string Target::title() const {
  return (model::names_a_bind(name) ? is_file ? "file " : "folder " : "volume ") + name +
         (node ? " on " + hostname : "");
}

std::pair<store::Row<model::Service>, store::Row<model::ServiceSpec>> service_of(
    const Restore& restore, const model::ServiceMount& mount) {
  for (const store::View* state : {&restore.view, &restore.saved}) {
    if (const store::Row<model::Service> service = data::service_of(*state, mount))
      return {service, state->spec_of(*service)};
  }
  return {};
}

Target target_on(const Restore& restore, size_t index, const model::Node& node) {
  const auto& [item, copy] = restore.manifest.entries[index];
  Target target{.entry = index,
                .name = name_for(restore, item, node),
                .node = node.id,
                .hostname = node.description.hostname,
                .driver = item.driver.value_or(model::VolumeDriverConfig()),
                .labels = item.labels,
                .must_exist = !item.driver && (item.reported_shared || copy.has_settings),
                .is_file = copy.is_file && model::names_a_bind(item.name)};
  target.is_unknown =
      item.kind == Item::Kind::local && !data::at(restore.view, node.id, target.name);
  if (!item.driver && !copy.size_option.empty()) target.driver.options["size"] = copy.size_option;
  // As if the stack's task had made it (TaskSpec::guarded_volumes).
  if (const std::string owner = owner_of(restore, item); !owner.empty())
    target.labels[model::kStackLabel] = owner;
  target.labels.insert(copy.volume_labels.begin(), copy.volume_labels.end());
  for (const std::string& outer : {outer_bind(restore.saved, folder_of(target)),
                                   outer_bind(restore.view, folder_of(target))}) {
    if (target.outer_bind.empty() || (!outer.empty() && outer < target.outer_bind))
      target.outer_bind = outer;
  }
  return target;
}

bool is_bound_by_a_service(const Restore& restore, const Item& item) {
  return std::ranges::any_of(item.mounts, [&](const model::ServiceMount& mount) {
    const auto spec = service_of(restore, mount).second;
    const model::Mount* bind = spec ? data::mount_in(*spec, mount) : nullptr;
    return bind && model::is_data_bind(*bind);
  });
}

std::string foreign_data_in(const Restore& restore, const Target& target, const Item& item) {
  const std::string folder = folder_of(target);
  if (folder.empty()) return "";
  for (const store::Row<model::Data>& row : data::on(restore.view, target.node)) {
    const std::string inner = Item{.name = row->name, .driver = row->driver}.folder();
    if (inner == folder || !model::is_in_folder(inner, folder)) continue;
    for (const model::ServiceMount& mount : row->mounts) {
      const bool is_meant = restore.wish.volume.empty() &&
                            (restore.wish.is_whole() || restore.wish.stack == mount.stack) &&
                            !data::named(restore.saved, row->name).empty();
      const bool is_own =
          std::ranges::count(item.mounts, mount.service, &model::ServiceMount::service) > 0;
      if (!is_meant && !is_own && data::is_still_mounted(restore.view, mount))
        return inner + " of service " + mount.service;
    }
  }
  return "";
}

// A staging copy is a plain volume: the original's options would lead to the original's data.
Result<Target> staging_target(const Restore& restore, const Homes& homes,
                              const Substitutes& substitutes, const std::vector<size_t>& wanted) {
  const Item& item = restore.manifest.entries[wanted.front()].item;
  if (wanted.size() > 1) {
    return fail(ErrorKind::invalid,
                fmt::format("the backup has {} volumes of that name; choose one, as in --volume "
                            "{}@{}",
                            wanted.size(), item.name, item.hostname));
  }
  const std::vector<std::string> parts = model::split(restore.wish.as, '@');
  SKEP_TRY(model::validate_volume_name(parts.size() > 2 ? restore.wish.as : parts[0]));
  Target target{.entry = wanted.front(), .name = parts[0]};
  if (!store::volume_named(restore.view, target.name)) {
    auto rows = data::named(restore.view, target.name);
    std::erase_if(rows, [&](const auto& row) { return data::is_lost(restore.view, *row); });
    const bool is_ambiguous = rows.size() > 1 && !rows[0]->shared;
    const model::NodeId home = rows.empty() ? homes[wanted.front()].node : rows[0]->node;
    const store::Row<model::Node> node = parts.size() == 1
                                             ? (is_ambiguous ? nullptr : substitutes.node_for(home))
                                             : ready_node(restore.view, parts[1]);
    if (!node)
      return fail(ErrorKind::invalid,
                  "name a node that is ready for the copy, as in --as " + parts[0] + "@NODE");
    target.node = node->id;
    target.hostname = node->description.hostname;
    for (const store::Row<model::Data>& row : rows) {
      if (row->node != node->id && !row->shared) continue;
      if (row->node != node->id && !store::is_silent(restore.view, row->node))
        target.other_nodes.push_back(row->node);
      for (const model::ServiceMount& mount : row->mounts) {
        if (data::is_still_mounted(restore.view, mount)) target.services.push_back(mount.service);
      }
    }
  }
  return target;
}

void add_users(const Restore& restore, const Homes& homes, Target& target) {
  const Item& item = restore.manifest.entries[target.entry].item;
  std::vector<model::ServiceMount> mounts = item.mounts;
  std::vector<data::DataRow> rows = data::named(restore.view, target.name);
  std::erase_if(rows, [&](const auto& row) {
    return row->node != target.node && !(row->shared && item.kind == Item::Kind::shared);
  });
  if (homes[target.entry].row) rows.push_back(homes[target.entry].row);
  for (const auto& row : rows) std::ranges::copy(row->mounts, std::back_inserter(mounts));
  for (const model::ServiceMount& mount : mounts) {
    if (data::is_still_mounted(restore.view, mount) &&
        std::ranges::count(target.services, mount.service) == 0)
      target.services.push_back(mount.service);
  }
}

Status check_namesakes(const Restore& restore, RestorePlan& plan) {
  const auto is_filled = [&](const data::DataRow& row) {
    return std::ranges::any_of(plan.targets, [&](const Target& one) {
      return one.node == row->node && one.name == row->name;
    });
  };
  const bool is_used = std::ranges::any_of(plan.targets, [&](const Target& one) {
    return !one.services.empty() && is_wanted(restore, restore.manifest.entries[one.entry].item);
  });
  for (const Target& target : plan.targets) {
    const Item& item = restore.manifest.entries[target.entry].item;
    if (!target.services.empty() || !item.node || model::names_a_bind(item.name)) continue;
    for (const data::DataRow& row : data::named(restore.view, target.name)) {
      const auto user = std::ranges::find_if(row->mounts, [&](const model::ServiceMount& mount) {
        return data::is_still_mounted(restore.view, mount);
      });
      if (user == row->mounts.end() || is_filled(row)) continue;
      const std::string text = fmt::format(
          "no service mounts {}; service {} has another of that name, which --as {}@{} fills",
          target.title(), user->service, row->name, row->hostname);
      if (!is_used && restore.wish.volume == item.name)
        return fail(ErrorKind::conflict, fmt::format("{}; for the unused one, write --volume {}@{}",
                                                     text, item.name, item.hostname));
      plan.note(text);
      break;
    }
  }
  return {};
}

void put_in_order(const Restore& restore, std::vector<Target>& targets) {
  std::ranges::stable_sort(targets, {}, [](const Target& one) {
    return folder_of(one).empty() ? one.name : folder_of(one);
  });
  for (auto one = targets.begin(); one != targets.end(); ++one) {
    one->overlaps = std::any_of(targets.begin(), one, [&](const Target& earlier) {
      return earlier.node == one->node
                 ? model::is_in_folder(folder_of(*one), folder_of(earlier))
                 : earlier.name == one->name &&
                       restore.manifest.entries[one->entry].item.reported_shared;
    });
  }
}

}  // namespace skep::backup
