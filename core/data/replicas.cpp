// Compares how a spec and its predecessor place their replicas with the data that those have.
// SPDX-License-Identifier: Apache-2.0
#include "core/data/replicas.hpp"

#include <algorithm>

#include "core/base/text.hpp"
#include "core/data/new_mounts.hpp"
#include "core/data/owners.hpp"
#include "core/rules/constraint.hpp"
#include "core/rules/modes.hpp"
#include "core/rules/mounts.hpp"
#include "core/rules/project_folders.hpp"
#include "core/scheduler/groups.hpp"
#include "core/store/tags.hpp"
#include "core/store/volumes.hpp"
#include "core/templates/template.hpp"

namespace skep::data {
namespace {

using model::ServiceSpec;

// Whether `spec` spreads tasks that have run together, and no label says what is to become of their data. A replica
// whose spec has always asked for company on other nodes may get it.
bool parts_replicas(const ServiceSpec& before, const ServiceSpec& spec) {
  if (!model::shares_volumes(before) || model::shares_volumes(spec) ||
      spec.labels.contains(std::string(model::kVolumesLabel)))
    return false;
  ServiceSpec scaled = before;
  scaled.mode = spec.mode;
  return model::concurrent_tasks(before) > 1 || model::is_global(spec.mode) ||
         model::shares_volumes(scaled);
}

// Whether the label keeps more replicas together than the spec lets one node have.
bool crowds_one_node(const ServiceSpec& spec) {
  const uint64_t tasks = model::concurrent_tasks(spec);
  const uint64_t limit = model::has_one_replica_per_node(spec) ? 1
                         : spec.task.placement ? spec.task.placement->max_replicas_per_node
                                               : 0;
  return model::insists_on_sharing(spec) && limit != 0 && limit < tasks &&
         !model::shareable_volumes(spec).empty();
}

// Fails if replicas that have one volume would each get their own.
Status check_not_parted(const store::View& view, const ServiceSpec& spec) {
  std::string targets;
  for (const model::Mount& mount : spec.task.container.mounts) {
    const std::vector<DataRow> rows = with_files(view, model::data_name(mount.source));
    if (rows.size() == 1 &&
        std::ranges::count(rows[0]->mounts, spec.name, &model::ServiceMount::service) > 0 &&
        first_name_at(spec, mount) == model::data_name(mount.source))
      model::append_item(targets, " and ", mount.target);
  }
  if (targets.empty()) return {};
  return fail(ErrorKind::conflict,
              "its replicas share " + targets +
                  ", and this would spread them to nodes that lack those files; add the label "
                  "skep.volumes=pin if each node is to have its own");
}

// Whether nothing but a preference to spread parts the replicas, and no label says what that means for their data.
bool only_prefers_to_part(const ServiceSpec& spec) {
  if (!spec.task.placement || spec.task.placement->spread_over.empty() ||
      spec.labels.contains(std::string(model::kVolumesLabel)) || !model::runs_apart(spec))
    return false;
  // One that names the nodes themselves is how Swarm's files give each member of a cluster its own.
  for (const std::string& key : spec.task.placement->spread_over) {
    if (key == "node.id" || key == "node.hostname") return false;
  }
  ServiceSpec without = spec;
  without.task.placement->spread_over.clear();
  return !model::runs_apart(without);
}

// Such replicas may or may not meet on a node, so chance would decide who sees which files.
Status check_preference(const store::View& view, const ServiceSpec* before,
                        const ServiceSpec& spec) {
  if (!only_prefers_to_part(spec)) return {};
  const std::set<std::string> names =
      added_names(before && model::runs_apart(*before) ? before : nullptr, spec);
  for (const model::Mount& mount : spec.task.container.mounts) {
    const std::string name = model::data_name(mount.source);
    if (mount.read_only || model::is_observed(mount) || !names.contains(name) ||
        (mount.type != model::MountType::bind && !may_be_local(view, mount)) ||
        is_known_as_share(view, name) || with_files(view, name).size() > 1)
      continue;
    return fail(
        ErrorKind::conflict,
        "its replicas write to " + mount.target +
            ", and the preference to spread would give each node other files there; "
            "add the label skep.volumes=pin if each node is to have its own, as a database does, "
            "or "
            "skep.volumes=move if those may be lost; without the preference, all share one node's");
  }
  return {};
}

// Fails if replicas that stay on different nodes are now to see the same files in a mount, because that is new, or
// the label skep.volumes is gone.
Status check_can_meet(const store::View& view, const ServiceSpec* before, const ServiceSpec& spec) {
  if (!model::shares_volumes(spec) || !are_replicas_apart(view, spec)) return {};
  const std::set<std::string> names =
      added_names(before && model::shares_volumes(*before) ? before : nullptr, spec);
  for (const model::Mount& mount : spec.task.container.mounts) {
    const std::string name = model::data_name(mount.source);
    const bool is_data = mount.type == model::MountType::bind
                             ? !mount.read_only
                             : may_be_local(view, mount) && !store::volume_named(view, name) &&
                                   !(mount.read_only && model::is_observed(mount));
    const auto is_own = [&](const DataRow& row) {
      return std::ranges::count(row->mounts, spec.name, &model::ServiceMount::service) > 0;
    };
    // Under a name that they have on several nodes already, each stays with its own.
    if (!is_data || !names.contains(name) || is_known_as_share(view, name) ||
        std::ranges::count_if(with_files(view, name), is_own) > 1)
      continue;
    return fail(ErrorKind::conflict,
                "its replicas have their own data on different nodes, so they can't share " +
                    mount.target +
                    "; use a network share there, or add the label skep.volumes=pin if each is to "
                    "have its own");
  }
  return {};
}

// Whether a second replica of the service has used the data, as before the service was stopped.
bool has_had_several(const store::View& view, const ServiceSpec& spec, const model::Data& row) {
  return std::ranges::any_of(claims_on(view, row.id), [&](const ClaimRow& claim) {
    return claim->service == spec.name && claim->slot > 1;
  });
}

bool differs_by_replica(const model::Mount& mount) {
  if (!mount.volume) return false;
  const auto is_template = [](const auto& option) { return templates::is_template(option.second); };
  return templates::is_template(mount.volume->subpath) ||
         (mount.volume->driver && std::ranges::any_of(mount.volume->driver->options, is_template));
}

// A new database has no files yet by which its node could know it, so the paths of the usual images decide.
Status check_no_new_database(const store::View& view, const ServiceSpec* before,
                             const ServiceSpec& spec) {
  constexpr char kDatabasePaths[] =
      "/var/lib/mysql /var/lib/postgresql /var/lib/postgresql/data /data/db /consul/data "
      "/var/lib/cassandra /usr/share/elasticsearch/data /bitnami/mariadb /bitnami/mysql "
      "/bitnami/postgresql";
  if (model::concurrent_tasks(spec) <= 1 || model::insists_on_sharing(spec)) return {};
  const std::set<std::string> names =
      added_names(before && model::concurrent_tasks(*before) > 1 ? before : nullptr, spec);
  for (const model::Mount& mount : spec.task.container.mounts) {
    const std::string name = model::data_name(mount.source);
    if (mount.read_only || !names.contains(name) ||
        !model::is_among(model::clean_path(mount.target), kDatabasePaths))
      continue;
    // A share has the same files on every node, so it doesn't help to part the replicas.
    const bool is_share =
        is_known_as_share(view, name) ||
        (mount.volume && mount.volume->driver &&
         storage_of(view, *mount.volume->driver, mount.volume->labels) == model::Storage::shared);
    if (is_share && !differs_by_replica(mount)) {
      return fail(
          ErrorKind::conflict,
          mount.target +
              " has a database, whose files can't serve several replicas, and all would get "
              "the same ones from its share; keep one replica, or use a local volume with "
              "the label skep.volumes=pin; skep.volumes=share lets all write to the same "
              "files");
    }
    const std::vector<DataRow> rows = with_files(view, name);
    if (!is_share && model::shares_volumes(spec) &&
        (rows.empty() || (rows.size() == 1 && !has_had_several(view, spec, *rows.front()))))
      return fail(replicated_database(mount.target));
  }
  return {};
}

// Fails if a new mount keeps more replicas together than any node has room for, although each would fit somewhere.
Status check_room(const store::View& view, const ServiceSpec* before, const ServiceSpec& spec) {
  const uint64_t tasks = model::concurrent_tasks(spec);
  if (tasks <= 1 || !spec.task.reservations) return {};
  const auto some_node_fits = [&](uint64_t count) {
    const auto fits = [&](int64_t each, int64_t total) {
      return each <= total / static_cast<int64_t>(count);
    };
    return view.first<model::Node>([&](const model::Node& node) {
      const model::Resources& total = node.description.resources;
      return model::satisfies_constraints(node, spec.task) &&
             fits(spec.task.reservations->nano_cpus, total.nano_cpus) &&
             fits(spec.task.reservations->memory_bytes, total.memory_bytes);
    }) != nullptr;
  };
  if (some_node_fits(tasks) || !some_node_fits(1)) return {};
  const std::set<std::string> names =
      added_names(before && model::concurrent_tasks(*before) > 1 ? before : nullptr, spec);
  const scheduler::PlacementGroup group = scheduler::group_of(view, spec);
  for (const auto& [tie, users] : group.ties) {
    if (!tie.is_data() || !names.contains(tie.name)) continue;
    return fail(ErrorKind::conflict,
                "its replicas must run on one node, because they " + model::describe(tie) +
                    ", but no node has room for all their reservations; mount a path :ro if "
                    "nothing writes to it, or add the label skep.volumes=pin if each node is to "
                    "have its own files");
  }
  return {};
}

// Says that another service mounts a volume of one of the `names`, but can't have the same files. Else "".
std::string note_on_namesakes(const store::View& view, const ServiceSpec& spec,
                              const std::set<std::string>& names) {
  if (names.empty() || !model::shares_volumes(spec)) return "";
  const scheduler::PlacementGroup group = scheduler::group_of(view, spec);
  for (const auto& [tie, users] : group.ties) {
    if (tie.kind != model::Tie::Kind::volume || !names.contains(tie.name)) continue;
    for (const auto& other : view.tagged<model::Service>(store::tie_tag(tie))) {
      if (!users.contains(other->name) && other->name != spec.name &&
          view.spec_of(*other)->owner == spec.owner)
        return "it has other files in volume " + tie.name + " than " + other->name +
               ", because their constraints or their data keep them on different nodes";
    }
  }
  return "";
}

}  // namespace

Status check_replicas(const store::View& view, const ServiceSpec* before, const ServiceSpec& spec) {
  if (before && parts_replicas(*before, spec)) SKEP_TRY(check_not_parted(view, spec));
  if (model::is_global(spec.mode)) return {};
  if (crowds_one_node(spec) && !(before && crowds_one_node(*before)))
    return fail(ErrorKind::conflict,
                "skep.volumes=share keeps its replicas on one node, but a limit for each node or a "
                "host-mode port allows fewer there; remove one of the two");
  SKEP_TRY(check_can_meet(view, before, spec));
  SKEP_TRY(check_no_new_database(view, before, spec));
  SKEP_TRY(check_room(view, before, spec));
  return check_preference(view, before, spec);
}

std::vector<DataRow> data_of_only_replica(const store::View& view, const ServiceSpec* before,
                                          const ServiceSpec& spec) {
  if (model::concurrent_tasks(spec) <= 1 ||
      spec.labels.contains(std::string(model::kVolumesLabel)) ||
      (before && model::concurrent_tasks(*before) > 1))
    return {};
  std::vector<DataRow> rows = mounted_by(view, spec.name);
  std::erase_if(rows, [&](const DataRow& row) {
    const auto own = std::ranges::find(row->mounts, spec.name, &model::ServiceMount::service);
    const model::Mount* mount = mount_in(spec, *own);
    if (row->state != model::Data::State::live || is_lost(view, *row) || row->unwritten ||
        row->shared || row->reported_shared || with_files(view, row->name).size() > 1 ||
        own->slot > 1 || has_had_several(view, spec, *row))
      return true;
    if (own->source.empty())
      return !model::observes_anonymous_volumes(spec) || !added_names(nullptr, spec).empty();
    return !mount || mount->read_only || templates::is_template(own->source) ||
           !model::shares_volumes(spec) || (mount->volume && !mount->volume->subpath.empty());
  });
  return rows;
}

Status check_can_be_shared(const ServiceSpec& spec, const model::Data& row) {
  const auto own = std::ranges::find(row.mounts, spec.name, &model::ServiceMount::service);
  if (!own->source.empty()) return {};
  return fail(ErrorKind::conflict,
              "its replica has written to the anonymous volume " + row.name +
                  ", which further replicas wouldn't see; mount a named one instead to share the "
                  "files, or add the label skep.volumes=pin if each is to have its own, or "
                  "skep.volumes=move if those may be lost");
}

Error replicated_database(const std::string& place) {
  return {ErrorKind::conflict,
          place +
              " has a database, whose files can't serve several replicas; keep one replica, or add "
              "the label skep.volumes=pin and --replicas-max-per-node 1 to give each its own data; "
              "skep.volumes=share lets all write to the same files"};
}

std::string note_on_replicas(const store::View& view, const ServiceSpec* before,
                             const ServiceSpec& spec) {
  const auto has_replicas_with_data = [](const ServiceSpec& one) {
    return model::concurrent_tasks(one) > 1 && !added_names(nullptr, one).empty();
  };
  if (!has_replicas_with_data(spec) || spec.labels.contains(std::string(model::kVolumesLabel)) ||
      (before && has_replicas_with_data(*before) &&
       model::shares_volumes(*before) == model::shares_volumes(spec)))
    return note_on_namesakes(view, spec, added_names(before, spec));
  std::vector<model::Mount> mounts = spec.task.container.mounts;
  std::ranges::stable_partition(mounts, std::not_fn(&model::is_observed));
  const scheduler::PlacementGroup group = scheduler::group_of(view, spec);
  for (const model::Mount& mount : mounts) {
    const std::string name = model::data_name(mount.source);
    const bool is_bind = mount.type == model::MountType::bind;
    if (model::runs_apart(spec) && !mount.read_only && name == first_name_at(spec, mount) &&
        (is_bind || may_be_local(view, mount)) && !is_known_as_share(view, name)) {
      return "each node has its own files in " + mount.target +
             ", because the spec spreads the replicas; the label skep.volumes=pin says that you "
             "mean that";
    }
    using Kind = model::Tie::Kind;
    const model::Tie tie{!is_bind          ? Kind::volume
                         : mount.read_only ? Kind::reading
                                           : Kind::folder,
                         name};
    if (!group.ties.contains(tie)) continue;
    const std::string why = "its replicas run on one node, because they ";
    if (model::is_observed(mount) && mount.read_only)
      return why + "read " + mount.target +
             ", to which another mount may write; if all have :ro, they spread";
    if (model::is_observed(mount))
      return why + "may write to " + mount.target + "; with :ro they spread";
    if (mount.volume && mount.volume->driver && !model::is_plain_volume(*mount.volume->driver))
      return why + model::describe(tie) +
             "; if all nodes see the same files there, give that volume "
             "the label skep.shared=true";
    return why + model::describe(tie) +
           "; that is right for uploads. If each needs its own files, as a database does, add the "
           "label skep.volumes=pin, or skep.volumes=move if those may be lost";
  }
  return "";
}

}  // namespace skep::data
