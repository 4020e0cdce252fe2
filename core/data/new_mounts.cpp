// Compares a spec's mounts with its last ones and with the rows of data, and asks the scheduler where its
// tasks would go.
// SPDX-License-Identifier: Apache-2.0
#include "core/data/new_mounts.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <array>

#include "core/base/text.hpp"
#include "core/data/bound_paths.hpp"
#include "core/data/changes.hpp"
#include "core/data/elsewhere.hpp"
#include "core/data/owners.hpp"
#include "core/data/replicas.hpp"
#include "core/model/stack.hpp"
#include "core/rules/constraint.hpp"
#include "core/rules/modes.hpp"
#include "core/rules/mounts.hpp"
#include "core/rules/project_folders.hpp"
#include "core/rules/volume_devices.hpp"
#include "core/scheduler/groups.hpp"
#include "core/store/tags.hpp"
#include "core/store/volumes.hpp"
#include "core/templates/template.hpp"

namespace skep::data {
namespace {

using model::ServiceSpec;

bool is_within_reach(const store::View& view, const model::Data& row) {
  return row.state == model::Data::State::live && !is_lost(view, row);
}

model::VolumeDriverConfig driver_in(const model::Mount& mount) {
  return mount.volume ? mount.volume->driver.value_or(model::VolumeDriverConfig())
                      : model::VolumeDriverConfig();
}

// Whether the volume of `row` is what `wanted` asks for. A share's other options, such as its password, hold
// for each node that has yet to create it.
bool is_as_wanted(const model::Data& row, const model::VolumeDriverConfig& wanted) {
  const model::VolumeDriverConfig present = row.driver.value_or(model::VolumeDriverConfig());
  if (model::is_plain_volume(present) && model::is_plain_volume(wanted)) return true;
  if (model::volume_driver_name(present.name) != model::volume_driver_name(wanted.name))
    return false;
  const auto is_template = [](const auto& option) { return templates::is_template(option.second); };
  if (std::ranges::any_of(wanted.options, is_template)) return true;
  return row.shared ? model::share_address(present) == model::share_address(wanted)
                    : present.options == wanted.options;
}

// Whether the mount says how its volume is to be made, and says something else than in `before`.
bool asks_anew(const ServiceSpec* before, const model::Mount& mount) {
  if (mount.type != model::MountType::volume || !mount.volume) return false;
  const std::vector<model::Mount> none;
  const std::vector<model::Mount>& mounts = before ? before->task.container.mounts : none;
  const auto old = std::ranges::find(mounts, mount.source, &model::Mount::source);
  if (old == mounts.end()) return mount.volume->driver.has_value();
  // Without options, only a stack's own volume says anything: that it is a plain one.
  return driver_in(*old) != driver_in(mount) &&
         (mount.volume->driver || mount.volume->labels.contains(model::kStackLabel));
}

bool may_lose_data(const ServiceSpec& spec) {
  return spec.settings.volume_policy == model::VolumePolicy::move;
}

std::string node_names(const store::View& view, const std::vector<model::NodeId>& nodes) {
  constexpr size_t kNamedMax = 5;
  std::vector<std::string> names;
  for (const model::NodeId id : nodes) {
    if (const store::Row<model::Node> node = view.node(id))
      names.push_back(safe_name_of(view, *node));
  }
  std::ranges::sort(names);
  if (names.size() <= kNamedMax) return model::join(names, ", ");
  names.resize(kNamedMax);
  return model::join(names, ", ") + " and others";
}

tl::unexpected<Error> ask_for_node(const store::View& view, const std::string& name,
                                   const std::vector<model::NodeId>& nodes) {
  return fail(
      ErrorKind::conflict,
      fmt::format("{} is on several nodes ({}), each with its own files; choose one with "
                  "the constraint node.hostname==NODE, or add the label skep.volumes=pin "
                  "if each replica is to have its own",
                  model::names_a_bind(name) ? name : "volume " + name, node_names(view, nodes)));
}

// The volumes and writable binds that `spec` adds, if the managers have no record of their data.
std::set<std::string> unknown_data(const store::View& view, const ServiceSpec* before,
                                   const ServiceSpec& spec) {
  std::set<std::string> may_be_data;
  for (const model::Mount& mount : spec.task.container.mounts) {
    if (mount.is_volume() || !mount.read_only) may_be_data.insert(first_name_at(spec, mount));
  }
  const auto is_only_read = [](const DataRow& row) {
    return row->unwritten && model::names_a_bind(row->name);
  };
  std::set<std::string> names = added_names(before, spec);
  std::erase_if(names, [&](const std::string& name) {
    return !may_be_data.contains(name) || !std::ranges::all_of(named(view, name), is_only_read) ||
           store::volume_named(view, name);
  });
  return names;
}

std::set<model::NodeId> nodes_with_files(const Sightings& seen, const std::string& path) {
  std::set<model::NodeId> nodes;
  const auto found = seen.find(path);
  if (found == seen.end()) return nodes;
  for (const auto& [node, sighting] : found->second) {
    if (sighting != Sighting::empty_folder) nodes.insert(node);
  }
  return nodes;
}

// If no node has files at a path, an empty folder counts, because a task can't start where that is missing.
std::set<model::NodeId> nodes_for_reader(const ServiceSpec& spec, const Sightings& seen,
                                         const std::string& path) {
  std::set<model::NodeId> nodes = nodes_with_files(seen, path);
  const auto creates_it = [&](const model::Mount& mount) {
    return mount.bind && mount.bind->create_mountpoint && model::clean_path(mount.source) == path;
  };
  if (!nodes.empty() || !seen.contains(path) ||
      std::ranges::any_of(spec.task.container.mounts, creates_it))
    return nodes;
  for (const auto& [node, sighting] : seen.at(path)) nodes.insert(node);
  return nodes;
}

// The nodes on which `name` is to get a row. A path that all suitable nodes have is a part of the machines.
Result<std::vector<model::NodeId>> nodes_to_note(const store::View& view, const ServiceSpec& spec,
                                                 const std::string& name,
                                                 const std::map<model::NodeId, Sighting>& seen) {
  const bool is_bind = model::names_a_bind(name);
  const auto suits = [&](const store::Row<model::Node>& node) {
    return node && (!is_bind || model::satisfies_constraints(*node, spec.task));
  };
  std::map<Sighting, std::vector<model::NodeId>> nodes;
  for (const auto& [node, sighting] : seen) {
    if (suits(view.node(node))) nodes[sighting].push_back(node);
  }
  // A file server has as its own folder what the others have as a share.
  if (nodes.contains(Sighting::share) && (is_bind || nodes.size() == 1))
    return std::vector{nodes[Sighting::share].front()};
  const bool has_files = nodes.contains(Sighting::files);
  const std::vector<model::NodeId>& best =
      nodes[has_files ? Sighting::files : Sighting::empty_folder];
  if (best.size() > 1 && !model::shares_volumes(spec)) return std::vector<model::NodeId>();
  if (!is_bind) return best;
  size_t suitable = 0;
  view.each_node([&](const store::Row<model::Node>& node) {
    suitable += suits(node) && !store::is_silent(view, node->id);
  });
  if (best.size() > 1 && best.size() < suitable && has_files) return ask_for_node(view, name, best);
  return best.size() == 1 && suitable > 1 ? best : std::vector<model::NodeId>();
}

std::vector<std::string> constraints_of(const ServiceSpec& spec) {
  return spec.task.placement ? spec.task.placement->constraints : std::vector<std::string>();
}

// Fails if new constraints would make a replica wait for ever. A driver's disk may follow its task, and the data of a
// node that is down may be about to be restored.
Status check_not_ruled_out(const store::View& view, const ServiceSpec& before,
                           const ServiceSpec& spec) {
  for (const DataRow& row : mounted_by(view, spec.name)) {
    const store::Row<model::Node> node = node_of(view, *row);
    const auto is_of_replica = [&](const ClaimRow& claim) {
      return claim->service == spec.name && is_current(view, *claim);
    };
    if (!is_within_reach(view, *row) || !node || store::is_silent(view, node->id) || row->shared ||
        row->reported_shared || row->unwritten ||
        (row->driver && !model::is_plain_volume(*row->driver)) ||
        !model::satisfies_constraints(*node, before.task) ||
        model::satisfies_constraints(*node, spec.task) ||
        std::ranges::none_of(claims_on(view, row->id), is_of_replica))
      continue;
    const std::string move =
        model::names_a_bind(row->name)
            ? "copy its files, and add the label skep.volumes=move"
            : "run `skep volume move " + row->name + " NODE` first" +
                  (constraints_of(before).empty() ? ""
                                                  : ", while no constraint rules out either node");
    return fail(ErrorKind::conflict,
                fmt::format("its data in {} is on {}, which the new constraints rule out; {}",
                            row->name, safe_name_of(view, *node), move));
  }
  return {};
}

// Fails if a bind has its files on another node than `held`, which may be null, or than another bind, and either
// is new. A placement group knows only the binds that its own members have written to.
Status check_binds_are_with(const store::View& view, const ServiceSpec& spec,
                            const std::set<std::string>& names, DataRow held) {
  for (const std::string& path : model::data_binds(spec.task, spec.labels)) {
    const std::string name = model::data_name(path);
    const bool meets_anew = names.contains(name) || (held && names.contains(held->name));
    if (!meets_anew || !model::shares_volumes(spec) || is_known_as_share(view, name)) continue;
    const std::vector<DataRow> rows = in_tree_of(view, name);
    const auto is_elsewhere = [&](const DataRow& row) { return row->node != rows.front()->node; };
    if (rows.empty() || std::ranges::any_of(rows, is_elsewhere)) continue;
    if (!held) held = rows.front();
    if (node_of(view, *held) == node_of(view, *rows.front())) continue;
    return fail(
        ErrorKind::conflict,
        fmt::format("{} is on {}, but {} is on {}; bring them to one node, or mount only one", name,
                    node_names(view, {rows.front()->node}), held->name,
                    node_names(view, {held->node})));
  }
  return {};
}

// Fails if the files of a path that the service newly reads are only where its tasks can't run.
Status check_read_paths(const store::View& view, const ServiceSpec& spec,
                        const std::set<std::string>& names) {
  for (const std::string& path : read_paths(spec)) {
    if (!names.contains(path)) continue;
    std::set<model::NodeId> nodes = holders_of_path(view, {model::Tie::Kind::reading, path});
    if (nodes.empty()) continue;
    const std::string holders = node_names(view, {nodes.begin(), nodes.end()});
    const scheduler::PlacementGroup group = scheduler::group_of(view, spec);
    const std::optional<scheduler::VolumeNode> held = scheduler::site_of(view, group).data;
    const PathHolders others = nodes_for_binds(view, spec);
    std::erase_if(nodes, [&](model::NodeId id) {
      const store::Row<model::Node> node = view.node(id);
      const auto lacks = [&](const auto& other) { return !other.second.contains(id); };
      return !node || !model::satisfies_constraints(*node, spec.task) || !group.allows(*node) ||
             (held && held->node != node) || std::ranges::any_of(others, lacks);
    });
    const auto is_kept_away = [&](const DataRow& own) {
      return !nodes.contains(own->heir ? own->heir : own->node) &&
             std::ranges::any_of(claims_on(view, own->id), [&](const ClaimRow& claim) {
               return claim->service == spec.name && is_current(view, *claim);
             });
    };
    if (!nodes.empty() && std::ranges::none_of(mounted_by(view, spec.name), is_kept_away)) continue;
    return fail(
        ErrorKind::conflict,
        fmt::format("{} has files only on {}, but the service's constraints or its other data keep "
                    "it from there; copy the files to its node, or add the label skep.volumes=pin "
                    "to read what that node has",
                    path, holders.empty() ? "a node that was removed" : holders));
  }
  return {};
}

// Fails if the tasks would wait for ever for the data of `names`.
Status check_reachable(const store::View& view, const ServiceSpec& spec,
                       const std::set<std::string>& names) {
  const scheduler::PlacementGroup group = scheduler::group_of(view, spec);
  if (group.members.empty()) return {};
  const scheduler::GroupSite site = scheduler::site_of(view, group);
  for (const auto& [name, volume] : site.volumes) {
    const scheduler::VolumeNode& place = volume.place;
    if (!names.contains(name)) continue;
    if (place.apart) {
      std::vector<model::NodeId> nodes;
      for (const DataRow& row : with_files(view, name)) nodes.push_back(row->node);
      return ask_for_node(view, name, nodes);
    }
    if (!is_in_cluster(place.node) || model::satisfies_constraints(*place.node, spec.task))
      continue;
    const bool is_bind = model::names_a_bind(name);
    return fail(ErrorKind::conflict,
                fmt::format("{}{} is on {}, which the constraints rule out; {}, or add the label "
                            "skep.volumes=pin for other files under that name",
                            is_bind ? "" : "volume ", name, safe_name_of(view, *place.node),
                            is_bind ? "change those" : "run `skep volume move " + name + " NODE`"));
  }
  SKEP_TRY(check_binds_are_with(view, spec, names, site.data ? site.data->data : nullptr));
  if (!site.other_data) return {};
  // A running task's data holds the group too, even if the next task won't mount it.
  const auto is_new = [&](const DataRow& row) {
    return std::ranges::any_of(names,
                               [&](const auto& name) { return are_one_tree(name, row->name); });
  };
  const auto stays = [&](const DataRow& row) {
    return is_new(row) || std::ranges::any_of(row->mounts, [&](const model::ServiceMount& mount) {
             return is_still_mounted(view, mount);
           });
  };
  const std::array rows = {site.data->data, site.other_data};
  // A new mount may also bring two services together whose other data is apart.
  const bool joins =
      std::ranges::any_of(names, [&](const auto& name) { return site.volumes.contains(name); });
  return (joins || std::ranges::any_of(rows, is_new)) && std::ranges::all_of(rows, stays)
             ? fail(ErrorKind::conflict, site.why_apart(view))
             : Status();
}

}  // namespace

std::string first_name_at(const ServiceSpec& spec, const model::Mount& mount) {
  const bool is_bind =
      mount.type == model::MountType::bind && !model::is_machine_path(mount.source);
  if (!is_bind && mount.type != model::MountType::volume) return "";
  const model::Task first{.service_name = spec.name, .slot = model::is_job(spec.mode) ? 0U : 1U};
  const std::string name = model::data_name(model::mount_text(mount.source, first, spec, nullptr));
  return model::validate_data_name(name) ? name : "";
}

std::set<std::string> added_names(const ServiceSpec* before, const ServiceSpec& spec) {
  std::set<std::string> names;
  for (const model::Mount& mount : spec.task.container.mounts)
    names.insert(first_name_at(spec, mount));
  for (size_t i = 0; before && i < before->task.container.mounts.size(); ++i)
    names.erase(first_name_at(*before, before->task.container.mounts[i]));
  names.erase("");
  return names;
}

bool concerns_data(const ServiceSpec* before, const ServiceSpec& spec) {
  const bool is_scaled_up = before != nullptr && model::concurrent_tasks(*before) <= 1 &&
                            model::concurrent_tasks(spec) > 1;
  return !added_names(is_scaled_up ? nullptr : before, spec).empty() ||
         model::insists_on_sharing(spec) || !read_paths(spec).empty() ||
         (before && (model::shares_volumes(*before) != model::shares_volumes(spec) ||
                     constraints_of(*before) != constraints_of(spec)));
}

std::set<std::string> names_to_seek(const store::View& view, const ServiceSpec* before,
                                    const ServiceSpec& spec) {
  std::set<std::string> names = unknown_data(view, before, spec);
  names.merge(read_paths(spec));
  return names;
}

Status check_volume_options(const store::View& view, const ServiceSpec* before,
                            const ServiceSpec& spec) {
  for (const model::Mount& mount : spec.task.container.mounts) {
    if (!asks_anew(before, mount)) continue;
    for (const DataRow& row : named(view, mount.source)) {
      const bool is_own =
          std::ranges::count(row->mounts, spec.name, &model::ServiceMount::service) > 0 ||
          (!row->owner.empty() && row->owner == spec.owner);
      const store::Row<model::Node> node = view.node(row->node);
      if (!is_own || !node || !is_within_reach(view, *row) || is_as_wanted(*row, driver_in(mount)))
        continue;
      return fail(
          ErrorKind::conflict,
          fmt::format(
              "volume {0} on {1} was made with another driver or other options, and would "
              "keep them; give it a new name, and take the data along with `skep volume "
              "backup` and `restore`; to start empty, stop its services and run `skep --node {1} "
              "volume rm {0}`",
              mount.source, safe_name_of(view, *node)));
    }
  }
  return {};
}

Result<std::vector<model::VolumeNews>> admit_mounts(store::Draft& after, const ServiceSpec* before,
                                                    const ServiceSpec& spec, const Sightings& seen,
                                                    model::IdSource& ids) {
  std::vector<model::VolumeNews> news;
  const std::set<std::string> names = added_names(before, spec);
  if (may_lose_data(spec) || !is_migrated(after)) return news;
  if (model::is_global(spec.mode))
    return check_replicas(after, before, spec).map([&] { return news; });
  if (before && constraints_of(*before) != constraints_of(spec))
    SKEP_TRY(check_not_ruled_out(after, *before, spec));
  for (const std::string& name : unknown_data(after, before, spec)) {
    const auto found = seen.find(name);
    if (found == seen.end()) continue;
    SKEP_TRY_ASSIGN(const std::vector<model::NodeId> nodes,
                    nodes_to_note(after, spec, name, found->second));
    for (const model::NodeId node : nodes) {
      const bool is_share = found->second.at(node) == Sighting::share;
      news.push_back({model::VolumeNews::Kind::made,
                      {.name = name, .node = node, .reported_shared = is_share}});
      SKEP_TRY(note(after, news.back(), ids, {}));
    }
  }
  for (const std::string& path : read_paths(spec)) {
    for (model::VolumeNews& one :
         news_of_read_path(after, path, nodes_for_reader(spec, seen, path))) {
      SKEP_TRY(note(after, one, ids, {}));
      news.push_back(std::move(one));
    }
  }
  SKEP_TRY(check_replicas(after, before, spec));
  if (!names.empty() && !model::insists_on_sharing(spec))
    SKEP_TRY(check_reachable(after, spec, names));
  SKEP_TRY(check_read_paths(after, spec, names));
  return news;
}

}  // namespace skep::data
