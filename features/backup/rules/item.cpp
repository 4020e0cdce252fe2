// Merges the rows of the record into items. Methods come from the services' present specs, so a new
// label also counts for a volume that exists already.
// SPDX-License-Identifier: Apache-2.0
#include "features/backup/rules/item.hpp"

#include <fmt/core.h>

#include <algorithm>

#include "core/base/text.hpp"
#include "core/data/owners.hpp"
#include "core/data/where.hpp"
#include "core/orchestrator/restart.hpp"
#include "core/rules/features.hpp"
#include "core/rules/modes.hpp"
#include "core/rules/mounts.hpp"
#include "core/rules/roles.hpp"
#include "core/rules/system_objects.hpp"
#include "core/rules/volume_devices.hpp"
#include "core/store/volumes.hpp"

namespace skep::backup {
namespace {

using model::Data;
using model::ServiceMount;
using Holdings = std::map<std::string, Holding>;

// Adds `item`, or its mounts to the item with the same key.
Holding& add_item(const store::View& view, Holdings& all, Item item) {
  const std::vector<ServiceMount> mounts = std::exchange(item.mounts, {});
  Holding& holding = all.try_emplace(item.key(), Holding{item}).first->second;
  holding.item.labels.merge(item.labels);
  for (ServiceMount mount : mounts) {
    mount.labels = data::labels_of(view, mount);
    if (std::ranges::count(holding.item.mounts, mount.service, &ServiceMount::service) == 0)
      holding.item.mounts.push_back(std::move(mount));
  }
  return holding;
}

// What the present spec of the mount's service would mount in that slot on `node`.
std::vector<Data> declared_by(const store::View& view, const model::Service& service, uint64_t slot,
                              model::NodeId node) {
  const store::Row<model::ServiceSpec> spec = view.spec_of(service);
  model::Task task = orchestrator::make_task(service, slot, {}, {});
  task.node = node;
  if (model::is_global(spec->mode)) task.slot = node;
  return data::declared_by(view, task, *spec);
}

// A share's options are its service's present ones, because its password may have changed.
std::optional<model::VolumeDriverConfig> driver_of(const store::View& view, const Data& row) {
  for (const ServiceMount& mount : row.mounts) {
    const auto service = row.shared ? view.service_by_name(mount.service) : nullptr;
    if (!service) continue;
    for (const Data& now : declared_by(view, *service, mount.slot, row.node)) {
      if (now.name == row.name && now.shared && now.driver &&
          (!row.driver || model::share_address(*now.driver) == model::share_address(*row.driver)))
        return now.driver;
    }
  }
  return row.driver;
}

// Whether a restore wrote the claim, to lead a replica to a volume that is named after its node.
bool is_named_after_node(const store::View& view, const model::VolumeClaim& claim) {
  const store::Row<model::Service> service = view.service_by_name(claim.service);
  return service && data::is_named_after_node(
                        view, orchestrator::make_task(*service, claim.slot, {}, {}), claim);
}

// A volume that is named after its node has no claim. It is held by the replicas that run with it, and
// by its last one if that has started with no other since.
void add_holders_by_name(const store::View& view, const Data& row, const ServiceMount& mount,
                         std::vector<Holder>& holders) {
  const store::Row<model::Service> service = view.service_by_name(mount.service);
  if (!service || !mount.used_at || model::is_global(view.spec_of(*service)->mode)) return;
  const auto is_later = [&](const store::Row<Data>& other) {
    const auto same = std::ranges::find(other->mounts, mount.service, &ServiceMount::service);
    return same->slot == mount.slot && same->source == mount.source &&
           same->used_at > mount.used_at;
  };
  std::set<uint64_t> slots;
  if (std::ranges::none_of(data::mounted_by(view, mount.service), is_later))
    slots.insert(mount.slot);
  view.each_task_of_slot(service->id, mount.slot, [&](const store::Row<model::Task>& task) {
    if (task->node != row.node && task->status.state == model::TaskState::running && task->wanted())
      slots.clear();
  });
  // A restore's claim is newer than any start, because a start removes it.
  for (const auto& claim :
       data::slot_claims(view, {.service_name = mount.service, .slot = mount.slot})) {
    if (is_named_after_node(view, *claim)) slots.clear();
  }
  for (const store::Row<model::Task>& task : data::tasks_using(view, row)) {
    if (task->service == service->id && task->wanted()) slots.insert(task->slot.number);
  }
  // The node may have been renamed since these started, so their specs no longer give that name.
  view.each_task_of_node(row.node, [&](const store::Row<model::Task>& task) {
    if (task->service == service->id && task->wanted() &&
        task->status.state == model::TaskState::running && task->status.applied_at <= mount.used_at)
      slots.insert(task->slot.number);
  });
  for (const uint64_t slot : slots) holders.push_back({mount.service, slot});
}

// An unwritten project folder has no claims. It is held by the replicas that run with it, and by a
// stopped one whose other volumes are on its node.
void add_holders_of_folder(const store::View& view, const Data& row, std::vector<Holder>& holders) {
  const auto add = [&](const std::string& service, uint64_t slot) {
    const Holder holder{service, slot, row.name};
    if (std::ranges::count(holders, holder) == 0) holders.push_back(holder);
  };
  for (const store::Row<model::Task>& task : data::tasks_using(view, row)) {
    if (task->wanted() && !task->slot.node) add(task->service_name, task->slot.number);
  }
  for (const ServiceMount& mount : row.mounts) {
    const auto claims =
        data::slot_claims(view, {.service_name = mount.service, .slot = mount.slot});
    const auto is_here = [&](const auto& claim) {
      return data::place_of(view, *claim).node == row.node;
    };
    if (data::is_still_mounted(view, mount) && !claims.empty() &&
        std::ranges::all_of(claims, is_here))
      add(mount.service, mount.slot);
  }
}

std::vector<Holder> holders_of(const store::View& view, const Data& row) {
  std::vector<Holder> holders;
  std::set<std::string> names = {row.name};  // a claim has a bind's path as it was written
  for (const ServiceMount& mount : row.mounts) {
    if (model::names_a_bind(mount.source))
      names.insert(mount.source.substr(0, model::kVolumeNameLengthMax));
    add_holders_by_name(view, row, mount, holders);
  }
  for (const std::string& name : names) {
    for (const auto& claim : view.tagged<model::VolumeClaim>(store::claim_tag(name))) {
      if (data::place_of(view, *claim).node != row.node) continue;
      holders.push_back(
          {claim->service, claim->slot, is_named_after_node(view, *claim) ? "" : name});
    }
  }
  if (row.unwritten) add_holders_of_folder(view, row, holders);
  return holders;
}

void add_row(const store::View& view, Holdings& all, const Data& row) {
  const store::Row<model::Node> node = view.node(row.node);
  Item item{.name = row.name,
            .kind = row.shared ? Item::Kind::shared : Item::Kind::local,
            .driver = driver_of(view, row),
            .labels = row.labels,
            .mounts = row.mounts};
  if (!row.shared) {
    item.node = row.node;
    item.hostname = node ? node->description.hostname : row.hostname;
    item.reported_shared = row.reported_shared;
    item.holders = holders_of(view, row);
    if (data::is_migrated(view)) item.data = row.id;
  }
  Holding& holding = add_item(view, all, std::move(item));
  if (node) holding.nodes.push_back(row.node);
  holding.is_lost = !row.shared && data::is_lost(view, row);
  holding.is_confirmed |= row.state != Data::State::expected;
  holding.is_filled |= row.filled;
  holding.epoch = row.epoch;
}

// Adds the service's cluster volumes, and the shares that it declares even if it has never run. Of
// the names that depend on the slot, only those of the first replica and of present tasks are known.
void add_declared(const store::View& view, Holdings& all, const model::Service& service) {
  const store::Row<model::ServiceSpec> spec = view.spec_of(service);
  const std::vector<model::Mount>& mounts = spec->task.container.mounts;
  if (std::ranges::none_of(mounts, &model::Mount::is_volume)) return;
  const auto add_cluster_volume = [&](const std::string& name, const model::Mount& mount) {
    if (!store::volume_named(view, name)) return;
    ServiceMount own{service.name, 0, model::stack_name(spec->labels), mount.source};
    for (const model::Mount& one : mounts) {
      if (one.source == mount.source) model::append_item(own.target, ",", one.target);
    }
    add_item(view, all, {.name = name, .kind = Item::Kind::cluster, .mounts = {own}});
  };
  const uint64_t first = service.job ? 0 : 1;
  const model::Task task = orchestrator::make_task(service, first, {}, {});
  for (const model::Mount& mount : mounts) {
    if (mount.is_volume())
      add_cluster_volume(model::mount_text(mount.source, task, *spec, nullptr), mount);
  }
  view.each_task_of_service(service.id, [&](const store::Row<model::Task>& one) {
    for (const model::TaskVolume& volume : one->volumes)
      add_cluster_volume(volume.name, view.spec_of(*one)->task.container.mounts.at(volume.mount));
  });
  for (const Data& row : data::declared_by(view, task, *spec)) {
    const auto stored = data::named(view, row.name);
    if (row.shared && row.driver && stored.empty()) add_row(view, all, row);
    // An administrator has made this one for the service, which hasn't run with it yet.
    for (const store::Row<Data>& made : stored) {
      if (!made->mounts.empty() || !(made->shared || made->filled)) continue;
      Data mounted = *made;
      mounted.mounts = row.mounts;
      add_row(view, all, mounted);
    }
  }
}

// A project's folder that is unwritten needs no backup. But a running program may write to it at any
// moment, and a restore must reset it with its replica's other volumes. So it is saved if a label asks for that.
bool may_matter(const store::View& view, const Data& row) {
  const auto is_guarded = [&](const ServiceMount& mount) {
    return model::guards_data(data::labels_of(view, mount));
  };
  return !row.unwritten ||
         (std::ranges::any_of(row.mounts, is_guarded) && !store::is_silent(view, row.node) &&
          (!data::tasks_using(view, row).empty() || !holders_of(view, row).empty()));
}

// A service's method comes before the volume's own label, but its `off` doesn't: that may be the word of
// a helper that has only borrowed the volume. A command in the own label has no task to run in.
Method method_of(const Item& item) {
  Method method = Method::none;
  for (const ServiceMount& mount : item.mounts)
    method = std::max(method, choice_of(mount, item.name).method);
  if (method > Method::off) return method;
  const Choice own = parse_choice(model::label_value(item.labels, kBackupLabel)).value_or(Choice());
  return std::max(method, own.command.empty() ? own.method : Method::pause);
}

// Whether all who have kept data in the item do without its backup. A one-off command keeps none of its own.
bool has_opted_out(const store::View& view, const Item& item) {
  const auto relies_on_default = [&](const ServiceMount& mount) {
    const store::Row<model::Service> service = data::service_of(view, mount);
    return choice_of(mount, item.name).method == Method::none &&
           !(service &&
             view.spec_of(*service)->labels.contains(std::string(model::kAttendedLabel)));
  };
  return item.method == Method::off && (item.labels.contains(std::string(kBackupLabel)) ||
                                        std::ranges::none_of(item.mounts, relies_on_default));
}

// Whether the local item holds nothing that anybody would want back.
bool is_dispensable(const store::View& view, const Item& item) {
  const auto ends_with_its_task = [&](const ServiceMount& mount) {
    const store::Row<model::Service> service = data::service_of(view, mount);
    return service && model::is_named_by_task(mount.source,
                                              orchestrator::make_task(*service, mount.slot, {}, {}),
                                              *view.spec_of(*service));
  };
  const std::string folder = item.folder();
  const data::DataRow row = data::at(view, item.node, item.name);
  return (row && row->unwritten) ||
         (!folder.empty() && (!model::is_data_path(folder) || model::is_scratch_path(folder))) ||
         model::is_in_folder(folder, repository_on(view, item.node)) ||
         std::ranges::any_of(item.mounts, ends_with_its_task);
}

// Gives a method to a local item for which no label asks.
void apply_default(const store::View& view, Holding& holding) {
  Item& item = holding.item;
  if (item.kind != Item::Kind::local || item.is_saved() || has_opted_out(view, item)) return;
  if (is_dispensable(view, item)) {
    item.method = Method::off;
  } else if (saves_unasked(view) && !item.reported_shared &&
             !model::is_machines_own(item.folder())) {
    item.method = Method::pause;
    holding.is_unasked = true;
  }
}

}  // namespace

bool saves_unasked(const store::View& view) {
  return view.cluster() && view.cluster()->feature_level >= model::FeatureLevel::safe_defaults;
}

bool is_used(const store::View& view, const Item& item) {
  return std::ranges::any_of(
      item.mounts, [&](const ServiceMount& one) { return data::is_still_mounted(view, one); });
}

std::string repository_on(const store::View& view, model::NodeId node) {
  const store::Row<model::Cluster> cluster = view.cluster();
  return node && cluster && cluster->backups.folder_node == node
             ? model::clean_path(cluster->backups.location)
             : "";
}

std::string Item::key() const {
  if (kind == Kind::local) return name + "@" + node.str();
  if (kind == Kind::cluster || !driver) return name;
  // Two shares may have one name. The options may hold a password, so only their hash is shown.
  std::string text = model::volume_driver_name(driver->name);
  for (const auto& [option, value] : driver->options) text += "\n" + option + "=" + value;
  return fmt::format("{}#{:016x}", name, model::fnv1a(text));
}

std::string Item::folder() const {
  return model::names_a_bind(name) ? name : driver ? model::bound_folder(*driver) : "";
}

std::vector<Holding> holdings(const store::View& view) {
  Holdings all;
  data::each(view, [&](const store::Row<Data>& row) {
    const auto is_skeps = [](const ServiceMount& one) {
      return model::is_system_name(one.service);
    };
    if ((row->mounts.empty() || !std::ranges::all_of(row->mounts, is_skeps)) &&
        may_matter(view, *row))
      add_row(view, all, *row);
  });
  view.each_service([&](const store::Row<model::Service>& service) {
    if (!model::is_system_name(service->name)) add_declared(view, all, *service);
  });
  view.each<model::ClusterVolume>([&](const store::Row<model::ClusterVolume>& volume) {
    const Item item{.name = volume->spec.name,
                    .kind = Item::Kind::cluster,
                    .labels = model::data_labels_in(volume->spec.labels)};
    add_item(view, all, item).is_confirmed = true;
  });
  std::vector<Holding> list;
  for (auto& one : all) {
    one.second.item.method = method_of(one.second.item);
    apply_default(view, one.second);
    std::ranges::sort(one.second.nodes);  // so that a replica's shares are read on one node
    list.push_back(std::move(one.second));
  }
  return list;
}

std::string outer_bind(const store::View& view, const std::string& name) {
  for (size_t end = name.find('/', 1); end != name.npos; end = name.find('/', end + 1)) {
    if (!std::ranges::all_of(data::named(view, name.substr(0, end)), &Data::unwritten))
      return name.substr(0, end);
  }
  return "";
}

}  // namespace skep::backup
