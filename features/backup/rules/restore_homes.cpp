// Decides by claims and specs, and never by tasks or by what a row says of its files. A restore changes
// those between its two plans, which must have the same targets.
// SPDX-License-Identifier: Apache-2.0
#include "features/backup/rules/restore_homes.hpp"

#include <fmt/core.h>

#include <algorithm>

#include "core/base/text.hpp"
#include "core/data/owners.hpp"
#include "core/orchestrator/restart.hpp"
#include "core/rules/constraint.hpp"
#include "core/rules/modes.hpp"
#include "core/rules/mounts.hpp"
#include "core/rules/project_folders.hpp"
#include "core/rules/ties.hpp"
#include "core/store/volumes.hpp"

namespace skep::backup {
namespace {

using model::ServiceMount;

// Two mounts with the same sample name lead to the same data wherever their tasks meet. "" if no other
// service can mount it.
std::string sample_name(const model::ServiceSpec& spec, const model::Mount& mount) {
  if (!mount.is_volume() && mount.type != model::MountType::bind) return "";
  const model::Node node{.id = {{1, 1}}, .description = {.hostname = "NODE"}};
  return name_on({.slot = 1, .source = mount.source}, spec, {{1, model::fnv1a(spec.name)}}, node);
}

// Maps the sample names of the mounts of `spec` to the mounts. Of two, one that writes counts.
std::map<std::string, model::Mount> mounts_by_name(const model::ServiceSpec& spec) {
  std::map<std::string, model::Mount> all;
  for (const model::Mount& mount : spec.task.container.mounts)
    all.try_emplace(sample_name(spec, mount), mount).first->second.read_only &= mount.read_only;
  all.erase("");
  return all;
}

// The rows that the replicas claim, each once. An imported claim may have no node yet.
std::vector<data::DataRow> claimed_by(const store::View& view, const std::vector<Holder>& replicas,
                                      bool (*counts)(const store::View&,
                                                     const model::VolumeClaim&)) {
  std::vector<data::DataRow> rows;
  for (const Holder& one : replicas) {
    const data::ClaimRow claim = claim_of(view, one);
    const data::DataRow row = claim && counts(view, *claim) ? data::of(view, *claim) : nullptr;
    if (row && row->node && std::ranges::count(rows, row->id, &model::Data::id) == 0)
      rows.push_back(row);
  }
  return rows;
}

// The node on which the replica has any volume, or none.
model::NodeId node_of_slot(const store::View& view, const Holder& replica) {
  for (const data::ClaimRow& claim :
       data::slot_claims(view, {.service_name = replica.service, .slot = replica.slot})) {
    const model::NodeId node = data::place_of(view, *claim).node;
    if (node && is_in_use(view, *claim)) return node;
  }
  return {};
}

bool is_claimed_on(const store::View& view, model::NodeId node, const std::string& volume) {
  return std::ranges::any_of(
      view.tagged<model::VolumeClaim>(store::claim_tag(volume)),
      [&](const data::ClaimRow& claim) { return data::place_of(view, *claim).node == node; });
}

// Whether the two services are to see the same files under `name` (core/rules/ties.hpp).
bool would_share(const store::View& view, const model::ServiceSpec& one,
                 const model::ServiceSpec& other, const std::string& name) {
  const auto is_tied = [&](const model::ServiceSpec& spec) {
    return std::ranges::any_of(model::ties_of(spec), [&](const model::Tie& tie) {
      return tie.is_data() && tie.name == name;
    });
  };
  return is_tied(one) && is_tied(other) && view.first<model::Node>([&](const model::Node& node) {
    return model::satisfies_constraints(node, one.task) &&
           model::satisfies_constraints(node, other.task);
  });
}

}  // namespace

std::string name_on(const ServiceMount& mount, const model::ServiceSpec& spec,
                    model::ServiceId service, const model::Node& node) {
  model::Task task{
      .service = service, .service_name = spec.name, .slot = mount.slot, .node = node.id};
  if (model::is_global(spec.mode)) task.slot = node.id;
  if (model::is_named_by_task(mount.source, task, spec)) return "";
  const std::string name = model::mount_text(mount.source, task, spec, &node);
  return model::names_a_bind(name) ? model::clean_path(name) : name;
}

data::ClaimRow claim_of(const store::View& view, const Holder& replica) {
  return view.get(
      model::claim_id({.service_name = replica.service, .slot = replica.slot}, replica.claimed));
}

bool is_in_use(const store::View& view, const model::VolumeClaim& claim) {
  return !view.service_by_name(claim.service) || data::is_current(view, claim);
}

bool would_inherit(const store::View& saved, const store::View& view, const model::Service& service,
                   const Holder& holder) {
  const store::Row<model::ServiceSpec> spec = view.spec_of(service);
  const model::Task task = orchestrator::make_task(service, holder.slot, {}, {});
  size_t reads = 0;
  const data::ClaimRow claim = data::nearest_claim(saved, task, holder.claimed, reads);
  return claim && claim->service == holder.service && holder.service != service.name &&
         !data::is_current(saved, *claim) && !model::is_global(spec->mode) &&
         std::ranges::count(model::slot_volumes(task, *spec), holder.claimed) > 0;
}

Homes::Homes(const Restore& restore) : restore_(restore) {
  restore.view.each_service([&](const store::Row<model::Service>& service) {
    const store::Row<model::ServiceSpec> spec = restore.view.spec_of(*service);
    std::map<std::string, model::Mount> before;
    if (const store::Row<model::Service> saved = restore.saved.service_by_name(service->name))
      before = mounts_by_name(*restore.saved.spec_of(*saved));
    for (const auto& [name, mount] : mounts_by_name(*spec)) {
      const auto old = before.find(name);
      if (old == before.end() || (old->second.read_only && !mount.read_only))
        newcomers_[name].push_back({spec, mount, old != before.end()});
    }
  });
  for (const Entry& entry : restore.manifest.entries)
    homes_.push_back(entry.item.kind == Item::Kind::local ? find(entry.item) : Home());
}

std::vector<Holder> Homes::successors(const Item& item) const {
  std::vector<Holder> all;
  for (const Holder& holder : item.holders) {
    const auto mount = std::ranges::find(item.mounts, holder.service, &ServiceMount::service);
    if (mount == item.mounts.end() || data::is_still_mounted(restore_.view, *mount)) continue;
    // Services outside stacks have nothing in common but the volume's name, so the user must give that.
    if (mount->stack.empty() && restore_.wish.volume.empty()) continue;
    for (const auto& service :
         restore_.view.tagged<model::Service>(store::stack_tag(mount->stack))) {
      if (would_inherit(restore_.saved, restore_.view, *service, holder))
        all.push_back({service->name, holder.slot, holder.claimed});
    }
    const store::Row<model::Service> saved = data::service_of(restore_.saved, *mount);
    const auto found = newcomers_.find(
        saved ? sample_name(*restore_.saved.spec_of(*saved), {.source = mount->source})
              : item.name);
    if (found == newcomers_.end()) continue;
    for (const Newcomer& one : found->second) {
      const bool is_respelled = model::names_a_bind(item.name) && one.mount.source != mount->source;
      const Holder next{one.spec->name, holder.slot,
                        is_respelled ? one.mount.source : holder.claimed};
      if (!one.had_mount && model::stack_name(one.spec->labels) == mount->stack &&
          !model::is_global(one.spec->mode) && std::ranges::count(all, next) == 0)
        all.push_back(next);
    }
  }
  return all;
}

// The slots' numbers decide. If they differ, only one volume then and one now leave no doubt. A partial
// backup may lack some, so its state is asked.
data::DataRow Homes::only_claimed(const Item& item, const std::vector<Holder>& successors) const {
  const store::View& view = restore_.view;
  std::vector<data::DataRow> rows = claimed_by(view, successors, &data::is_current);
  const auto was_held = [&](const data::DataRow& one) {
    return !data::claims_on(restore_.saved, one->id).empty();
  };
  if (rows.empty() && !successors.empty() &&
      std::ranges::count_if(data::named(restore_.saved, item.name), was_held) == 1) {
    std::vector<Holder> replicas;
    for (const auto& claim : view.tagged<model::VolumeClaim>(store::claim_tag(item.name))) {
      if (std::ranges::count(successors, claim->service, &Holder::service) > 0)
        replicas.push_back({claim->service, claim->slot, claim->volume});
    }
    rows = claimed_by(view, replicas, &data::is_current);
  }
  return rows.size() == 1 ? rows.front() : nullptr;
}

// An unwritten project folder has no claim, and goes where its replica's other volumes are.
model::NodeId Homes::node_of_folder(const Item& item, const std::vector<Holder>& holders) const {
  for (const Holder& one : holders) {
    const store::View& state =
        restore_.view.service_by_name(one.service) ? restore_.view : restore_.saved;
    const store::Row<model::Service> service = state.service_by_name(one.service);
    const store::Row<model::ServiceSpec> spec = service ? state.spec_of(*service) : nullptr;
    const model::Mount* own = spec ? data::mount_in(*spec, {.source = item.name}) : nullptr;
    if (!own || !model::is_observed(*own)) continue;
    if (const model::NodeId node = node_of_slot(restore_.view, one)) return node;
  }
  return {};
}

Home Homes::find(const Item& item) const {
  const store::View& view = restore_.view;
  Home home{.saved = item.data, .holders = successors(item)};
  // A manifest from before data had ids leaves them to its state.
  if (const auto row = item.data ? nullptr : data::at(restore_.saved, item.node, item.name))
    home.saved = row->id;
  const data::DataRow own = view.get(home.saved);
  const auto own_or_first = [&](const std::vector<data::DataRow>& rows) -> data::DataRow {
    if (std::ranges::count(rows, home.saved, &model::Data::id) > 0) return own;
    return rows.empty() ? nullptr : rows.front();
  };
  const auto is_current = [&](const data::ClaimRow& claim) {
    return data::is_current(view, *claim);
  };
  home.row = own_or_first(claimed_by(view, item.holders, &data::is_current));
  if (!home.row && own && std::ranges::any_of(data::claims_on(view, own->id), is_current))
    home.row = own;
  if (!home.row) home.row = only_claimed(item, home.holders);
  if (!home.row) home.node = node_of_folder(item, home.holders);
  if (!home.row && !home.node)
    home.row = own_or_first(claimed_by(view, item.holders, [](auto&, auto&) { return true; }));
  if (!home.row && !home.node) home.node = node_of_folder(item, item.holders);
  if (!home.row && !home.node && own && !own->is_removed()) home.row = own;
  for (const Holder& one : item.holders) {
    const model::NodeId node = home.row || home.node ? model::NodeId() : node_of_slot(view, one);
    if (node && !one.claimed.empty() && !is_claimed_on(view, node, item.name)) home.node = node;
  }
  if (!home.node) home.node = home.row ? home.row->node : item.node;
  if (!home.row) home.row = data::at(view, home.node, item.name);
  home.holders.insert(home.holders.begin(), item.holders.begin(), item.holders.end());
  return home;
}

std::string Homes::rival_of(const model::ServiceSpec& spec,
                            const std::set<model::NodeId>& nodes) const {
  const store::View& view = restore_.view;
  const std::vector<std::string> binds = model::data_binds(spec.task, spec.labels);
  for (const auto& [name, mount] : mounts_by_name(spec)) {
    const auto found = newcomers_.find(name);
    if (found == newcomers_.end()) continue;
    const bool writes =
        !mount.read_only && (mount.is_volume() || std::ranges::count(binds, mount.source) > 0);
    for (const Newcomer& other : found->second) {
      std::vector<data::DataRow> rows = data::mounted_by(view, other.spec->name);
      std::erase_if(rows, [&](const data::DataRow& row) {
        const auto own = std::ranges::find(row->mounts, other.spec->name, &ServiceMount::service);
        return own->source != other.mount.source;
      });
      // The data of a lost node may come to any other, and so may a replica that nothing ties to its data.
      const auto is_apart = [&](const data::DataRow& row) {
        const bool stays = model::is_global(other.spec->mode) ||
                           (model::volume_policy(*other.spec) != model::VolumePolicy::move &&
                            !data::claims_on(view, row->id).empty());
        return stays && !nodes.empty() && !nodes.contains(row->node) && !row->shared &&
               !store::is_silent(view, row->node);
      };
      const auto is_elsewhere = [&](const data::DataRow& row) {
        return !nodes.empty() && !nodes.contains(row->node) && !row->shared &&
               !data::claims_on(view, row->id).empty();
      };
      const std::string way_out =
          fmt::format("; to have {} in its place, remove {} and repeat this command", spec.name,
                      other.spec->name);
      if (writes && !other.mount.read_only &&
          (rows.empty() || !std::ranges::all_of(rows, is_apart)))
        return fmt::format("service {} writes to {} now, and a second writer could corrupt that{}",
                           other.spec->name, mount.source, way_out);
      if (!rows.empty() && std::ranges::all_of(rows, is_elsewhere) &&
          would_share(view, spec, *other.spec, name))
        return fmt::format("service {} has other files under the name {} now, on {}{}",
                           other.spec->name, mount.source, rows.front()->hostname, way_out);
    }
  }
  return "";
}

}  // namespace skep::backup
