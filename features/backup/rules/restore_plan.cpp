// Plans the data of a restore in three passes. Each wanted entry gets a target. Replicas that wait
// for a lost node follow their volumes. Then each service is added if all its data is in place.
// SPDX-License-Identifier: Apache-2.0
#include "features/backup/rules/restore_plan.hpp"

#include <fmt/core.h>

#include <algorithm>

#include "core/base/text.hpp"
#include "core/data/changes.hpp"
#include "core/data/owners.hpp"
#include "core/requests/stack_requests.hpp"
#include "core/rules/modes.hpp"
#include "core/rules/mounts.hpp"
#include "core/rules/project_folders.hpp"
#include "core/rules/volume_devices.hpp"
#include "core/scheduler/groups.hpp"
#include "core/store/volumes.hpp"
#include "features/backup/rules/restore_homes.hpp"
#include "features/backup/rules/restore_owners.hpp"
#include "features/backup/rules/restore_targets.hpp"

namespace skep::backup {
namespace {

using model::ServiceMount;
using model::VolumeClaim;
using NodeRow = store::Row<model::Node>;

class RestorePlanner {
 public:
  RestorePlanner(const Restore& restore, const Substitutes& substitutes)
      : restore_(restore),
        saved_(restore.saved),
        view_(restore.view),
        entries_(restore.manifest.entries),
        wish_(restore.wish),
        substitutes_(substitutes),
        homes_(restore),
        objects_(restore, substitutes, plan_) {}

  Result<RestorePlan> run(model::IdSource& ids) {
    if (!wish_.stack.empty() && requests::read_stack(saved_, wish_.stack).services.empty())
      return fail(ErrorKind::not_found, "no backup has a stack " + wish_.stack);
    std::vector<size_t> wanted;
    for (size_t index = 0; index < entries_.size(); ++index) {
      if (is_wanted(restore_, entries_[index].item)) wanted.push_back(index);
    }
    if (!wish_.volume.empty() && wanted.empty())
      return fail(ErrorKind::not_found,
                  "no backup has a volume " + wish_.volume + "; " + advice_on_name());
    if (!wish_.as.empty()) {
      SKEP_TRY_ASSIGN(const Target target, staging_target(restore_, homes_, substitutes_, wanted));
      plan_.targets = {target};
      return std::move(plan_);
    }
    substitutes_.remember(plan_);
    // The cluster that made the backup may have removed a user or a label on purpose since.
    if (wish_.is_whole() && saved_.cluster()->id != view_.cluster()->id) objects_.add_settings();
    objects_.add_prerequisites();
    std::ranges::stable_sort(wanted, {}, [&](size_t index) { return rank(index); });
    for (const size_t index : wanted) place(index);
    for (const size_t index : wanted) follow_from_lost_node(index);
    for (const size_t index : wanted) recall_free_replicas(index);
    saved_.each_service([&](const store::Row<model::Service>& service) {
      if (objects_.is_wanted(service->name, saved_.spec_of(*service)->labels))
        add_service(*service);
    });
    add_targets();
    if (!wish_.volume.empty()) SKEP_TRY(check_namesakes(restore_, plan_));
    put_in_order(restore_, plan_.targets);
    objects_.finish(ids);
    return std::move(plan_);
  }

 private:
  // A Compose file names its volumes without the prefix that their stack adds.
  std::string advice_on_name() const {
    for (const Entry& entry : entries_) {
      if (entry.item.name.ends_with("_" + wish_.volume))
        return "did you mean " + entry.item.name + "?";
    }
    return "see `skep backup volumes`";
  }

  bool is_filled(size_t index) const {
    return targets_.contains(index) && std::ranges::count(wish_.failed, index) == 0;
  }

  // --- targets

  // Of two copies with one name, a node takes that which comes first: a replica's, its own, that of
  // its namesake, and then the one that the user has chosen.
  std::tuple<bool, bool, bool, bool> rank(size_t index) const {
    const Item& item = entries_[index].item;
    const NodeRow node = substitutes_.node_for(homes_[index].node);
    const auto is_saved = [&](const Holder& one) {
      return saved_.service_by_name(one.service) != nullptr;
    };
    return {std::ranges::none_of(item.holders, is_saved), !node || node->id != item.node,
            !node || node != ready_node(view_, item.hostname),
            !wish_.substitutes.contains(item.hostname)};
  }

  // Where the replica has its data in this cluster: by its claim, or else by its task.
  model::NodeId present_node_of(const Holder& replica) const {
    const store::Row<model::Service> service = view_.service_by_name(replica.service);
    if (const data::ClaimRow claim = claim_of(view_, replica))
      return data::is_current(view_, *claim) ? data::place_of(view_, *claim).node : model::NodeId();
    model::NodeId node;
    if (service && replica.claimed.empty()) {
      view_.each_task_of_slot(service->id, replica.slot, [&](const store::Row<model::Task>& task) {
        if (task->wanted()) node = task->node;
      });
    }
    return node;
  }

  // A share is filled on a node that has mounted it, or that could get its options anyway.
  NodeRow node_for_share(const Item& item) {
    for (const store::View* state : {&view_, &saved_}) {
      for (const auto& row : data::named(*state, item.name)) {
        const bool is_other =
            row->driver && item.driver &&
            model::share_address(*row->driver) != model::share_address(*item.driver);
        if (const NodeRow node =
                row->shared && !is_other ? substitutes_.node_for(row->node) : nullptr)
          return node;
      }
    }
    const auto may_run = [&](const model::Node& node) {
      return node.is_ready() && std::ranges::any_of(item.mounts, [&](const ServiceMount& mount) {
               const auto spec = service_of(restore_, mount).second;
               return spec && objects_.fits(node, *spec);
             });
    };
    const NodeRow node = view_.first<model::Node>(may_run);
    return node ? node : view_.first<model::Node>([](const model::Node& one) {
      return one.manager && one.is_ready();
    });
  }

  // Gives the entry a target, or says why it has none.
  void place(size_t index) {
    const Item& item = entries_[index].item;
    const Home& home = homes_[index];
    if (!tried_.insert(index).second) return;
    const auto leave_out = [&](const std::string& why) {
      plan_.leave_out(item.title() + ": " + why);
    };
    // skep doesn't create a cluster volume by itself: the storage may still have one of that name,
    // which another cluster may be using.
    const bool is_cluster_volume = store::volume_named(view_, item.name) != nullptr;
    if (item.kind == Item::Kind::cluster && !is_cluster_volume)
      return leave_out("create it with `skep volume create`, and repeat this command");
    if (item.kind != Item::Kind::cluster && is_cluster_volume)
      return leave_out("a cluster volume has its name now; choose another with --as");
    if (is_cluster_volume && is_left_to_others(restore_, item, {}, plan_)) {
      used_as_it_is_[index] = nullptr;
      return;
    }
    if (is_cluster_volume) {
      targets_[index] = {.entry = index, .name = item.name};
      return;
    }
    // A worker may have named the path, so only a service's spec or a person leads files there.
    const std::string& named = restore_.wish.volume;
    if (model::names_a_bind(item.name) && !is_bound_by_a_service(restore_, item) &&
        named != item.name && !named.starts_with(item.name + "@"))
      return leave_out("no service binds it; to restore it all the same, name it with --volume");
    const bool is_share = item.kind == Item::Kind::shared;
    const NodeRow node = is_share ? node_for_share(item) : substitutes_.node_for(home.node);
    if (!node) return leave_out(is_share ? "no node is ready" : substitutes_.advice(home.node));
    Target target = target_on(restore_, index, *node);
    if (const Status own = check_owner(restore_, objects_, target, item); !own)
      return leave_out(own.error().message);
    if (is_left_to_others(restore_, item, node->id, plan_)) {
      if (is_share || data::at(view_, node->id, item.name)) used_as_it_is_[index] = node;
      return;
    }
    if (const std::string inner = foreign_data_in(restore_, target, item); !inner.empty())
      return leave_out(
          "that would also replace " + inner +
          "; restore both with --all if the backup has both, or take a copy with --as");
    if (!taken_.emplace(node->id, target.name).second) {
      surplus_.insert(index);
      return leave_out(fmt::format(
          "{2} takes another copy; add a node, and restore with --volume {0}@{1} --substitute "
          "{1}=NODE, or choose another name with --as",
          item.name, item.hostname, target.hostname));
    }
    const std::string former = substitutes_.hostname(home.node);
    if (!is_share && former != node->description.hostname)
      plan_.note(target.hostname + " takes the place of " + former +
                 (wish_.substitutes.contains(former) ? "" : "; --substitute chooses another node"));
    for (const Holder& one : home.holders) {
      const NodeRow now = view_.node(present_node_of(one));
      if (now && now->id != home.node && now->id != target.node) {
        leave_out(fmt::format(
            "replica {}.{} now has another volume on {}; fill that with --volume and --as",
            one.service, one.slot, now->description.hostname));
      }
    }
    if (target.name != item.name) plan_.note(item.title() + " gets the name " + target.name);
    targets_[index] = std::move(target);
  }

  // --- replicas that wait for a lost node

  // The entry that has the data of a slot's `claim`, which is of either cluster.
  std::optional<size_t> entry_of(const VolumeClaim& claim) const {
    const Holder holder{claim.service, claim.slot, claim.volume};
    std::optional<size_t> found;
    for (size_t index = 0; index < entries_.size(); ++index) {
      const Home& home = homes_[index];
      if (std::ranges::count(entries_[index].item.holders, holder) > 0) return index;
      if (claim.data == home.saved || (!found && home.row && claim.data == home.row->id))
        found = index;
    }
    return found;
  }

  // This cluster's claims that must stay on one node with those on `home`: the other volumes
  // of the same replicas, and those of their placement groups.
  std::vector<VolumeClaim> companions(const Home& home) const {
    std::vector<VolumeClaim> rest, found;
    view_.each<VolumeClaim>([&](const store::Row<VolumeClaim>& claim) {
      if (data::place_of(view_, *claim).node == home.node && is_in_use(view_, *claim))
        rest.push_back(*claim);
    });
    const auto take = [&](const auto& belongs) {
      const auto others = std::ranges::stable_partition(rest, std::not_fn(belongs));
      found.insert(found.end(), others.begin(), others.end());
      rest.erase(others.begin(), others.end());
    };
    take([&](const VolumeClaim& one) { return home.row && one.data == home.row->id; });
    for (size_t next = 0; next < found.size(); ++next) {
      const VolumeClaim claim = found[next];
      const store::Row<model::Service> service = view_.service_by_name(claim.service);
      const scheduler::PlacementGroup group =
          service ? scheduler::group_of(view_, *view_.spec_of(*service))
                  : scheduler::PlacementGroup();
      take([&](const VolumeClaim& one) {
        return one.data == claim.data || group.members.contains(one.service) ||
               (one.service == claim.service && one.slot == claim.slot);
      });
    }
    return found;
  }

  void follow_from_lost_node(size_t index) {
    const Item& item = entries_[index].item;
    const model::NodeId lost = homes_[index].node;
    if (!targets_.contains(index) || !lost || !store::is_silent(view_, lost)) return;
    const NodeRow node = view_.node(targets_[index].node);
    std::vector<VolumeClaim> claims = companions(homes_[index]);
    // A removed service's volume may have a successor elsewhere, which nobody has asked to replace.
    std::erase_if(claims, [&](const VolumeClaim& claim) {
      const std::optional<size_t> other = entry_of(claim);
      return other && homes_[*other].node != lost && !view_.service_by_name(claim.service);
    });
    std::string obstacle;
    bool is_whole = true;
    for (const VolumeClaim& claim : claims) {
      const store::Row<model::Service> service = view_.service_by_name(claim.service);
      if (!service) continue;  // add_service() decides about one that the restore creates
      if (!objects_.fits(*node, *view_.spec_of(*service)))
        obstacle = fmt::format(
            "service {} can't run on {}; change its constraints, or choose "
            "another substitute",
            claim.service, node->description.hostname);
      if (!entry_of(claim) && !may_start_empty(view_, claim))
        obstacle = "it is used together with " + claim.volume +
                   ", which has no backup; to do without, add --allow-empty";
    }
    if (!obstacle.empty()) {
      targets_.erase(index);
      return plan_.leave_out(item.title() + ": " + obstacle);
    }
    for (const VolumeClaim& claim : claims) {
      const std::optional<size_t> other = entry_of(claim);
      if (other) place(*other);
      is_whole &= !other || is_filled(*other);
    }
    if (!is_whole) {
      stranded_.insert(index);
      return;
    }
    // A volume that is named after its node has no claim, and gets one under its new name.
    const size_t claims_before = plan_.claims.size();
    for (const Holder& one : homes_[index].holders) {
      if (one.claimed.empty() && is_filled(index) && view_.service_by_name(one.service) &&
          store::is_silent(view_, present_node_of(one)))
        add_claim(one.service, one.slot, targets_[index].name, *node);
    }
    if (claims.empty() && plan_.claims.size() == claims_before) return;
    for (const VolumeClaim& claim : claims) {
      // Nobody has yet decided that a removed service does without a volume that has no backup.
      if (entry_of(claim) || view_.service_by_name(claim.service))
        add_claim(claim.service, claim.slot, claim.volume, *node);
    }
    evict(item.name, lost);
    for (const VolumeClaim& claim : claims) evict(model::data_name(claim.volume), lost);
  }

  void evict(const std::string& volume, model::NodeId node) {
    const model::Operation hold{.volumes = {volume},
                                .node = node,
                                .purpose = "a restore",
                                .stops_users = true,
                                .writes = true};
    if (view_.node(node) && std::ranges::count(plan_.evictions, hold) == 0)
      plan_.evictions.push_back(hold);
  }

  // A replica has no claim if it hasn't been placed yet, if its project folder is unwritten by now, or if it was
  // removed with its volumes. It may then run anywhere, but must come to the restored data.
  void recall_free_replicas(size_t index) {
    if (!is_filled(index) || stranded_.contains(index)) return;
    const Target& target = targets_[index];
    for (const Holder& one : homes_[index].holders) {
      if (one.claimed != target.name || claim_of(view_, one)) continue;
      const store::Row<model::Service> service = view_.service_by_name(one.service);
      size_t reads = 0;
      // add_service() decides about a service that the restore may create. Nor may a removed one's new claim
      // displace another's as that which a renamed service inherits.
      if (!service && (wish_.volume.empty() ||
                       data::nearest_claim(view_, {.slot = one.slot}, one.claimed, reads)))
        continue;
      add_claim(one.service, one.slot, target.name, *view_.node(target.node));
      if (!service) continue;
      for (const store::Row<model::Task>& task : view_.tasks_of_slot(service->id, one.slot)) {
        if (task->wanted() && task->node != target.node) evict(target.name, task->node);
      }
    }
  }

  void add_claim(const std::string& service, uint64_t slot, const std::string& volume,
                 const model::Node& node) {
    const model::VolumeClaimId id =
        model::claim_id({.service_name = service, .slot = slot}, volume);
    if (std::ranges::count(plan_.claims, id, &VolumeClaim::id) == 0)
      plan_.claims.push_back(
          {id, {}, service, slot, volume, {}, {node.id, node.description.hostname}});
  }

  // --- services

  // Whether the user does without the data of `claim`, which is one of the cluster `state`.
  bool may_start_empty(const store::View& state, const VolumeClaim& claim) const {
    const store::Row<model::Service> service = state.service_by_name(claim.service);
    ServiceMount mount{claim.service, claim.slot, "", claim.volume};
    if (const auto row = data::of(state, claim)) {
      const auto own = std::ranges::find(row->mounts, claim.service, &ServiceMount::service);
      if (own != row->mounts.end()) mount = *own;
    }
    mount.labels = data::labels_of(*state.spec_of(*service), mount);
    return wish_.allow_empty || choice_of(mount, claim.volume).method == Method::off;
  }

  // Whether a replica of `spec` will start in the slot with this number.
  bool has_slot(const model::Service& service, const model::ServiceSpec& spec,
                uint64_t slot) const {
    const auto* replicated = std::get_if<model::Replicated>(&spec.mode);
    return !replicated || slot <= std::max<uint64_t>(replicated->replicas, 1) ||
           std::ranges::any_of(saved_.tasks_of_slot(service.id, slot),
                               [](const auto& task) { return task->wanted(); });
  }

  // Ties the service's replicas to the targets of the entry. Returns why it must not be created, or "".
  std::string use_entry(const model::Service& service, const model::ServiceSpec& spec, size_t index,
                        const ServiceMount& mount) {
    const Item& item = entries_[index].item;
    if (!mount.source.empty() && !data::mount_in(spec, mount)) return "";
    const auto is_current = [&](const Holder& one) {
      return one.service == spec.name && has_slot(service, spec, one.slot);
    };
    if (const auto kept = used_as_it_is_.find(index); kept != used_as_it_is_.end()) {
      for (const Holder& one : item.holders) {
        if (one.service == spec.name && !one.claimed.empty())
          add_claim(spec.name, one.slot, one.claimed, *kept->second);
      }
      return "";
    }
    const bool is_global = model::is_global(spec.mode);
    const bool is_held = std::ranges::any_of(item.holders, is_current);
    const bool is_needed = is_held || item.kind != Item::Kind::local || item.reported_shared ||
                           (is_global && !surplus_.contains(index));
    if (!is_filled(index)) {
      // A global service does without a node that it has lost, if it has its data on others.
      const bool is_optional = is_global && !targets_.contains(index) && has_filled(spec.name);
      if (!is_needed || is_optional || wish_.allow_empty) return "";
      return item.title() + " isn't restored; to start without it, add --allow-empty";
    }
    const Target& target = targets_[index];
    const NodeRow node = view_.node(target.node);
    if (!node) return "";
    // The restored service has a new id, which a template may put into the name.
    const std::string name = name_on(mount, spec, model::ServiceId{{1, 1}}, *node);
    if (is_needed && item.kind == Item::Kind::local && !name.empty() && name != target.name &&
        !wish_.allow_empty) {
      return fmt::format(
          "it would mount another volume than {}, which has its data; create it with "
          "that name in place of {}",
          target.name, mount.source);
    }
    const auto suits = [&](const model::Node& one) { return objects_.fits(one, spec); };
    if (is_held && !suits(*node) && view_.first<model::Node>(suits)) {
      return fmt::format(
          "its constraints rule out {}, which gets {}; change that node, or add "
          "--substitute {}=NODE",
          target.hostname, target.name, item.hostname);
    }
    for (const Holder& one : item.holders) {
      if (one.service == spec.name)
        add_claim(spec.name, one.slot, one.claimed.empty() ? target.name : one.claimed, *node);
    }
    return "";
  }

  // A renamed service that has yet to start in a slot would inherit the data of its former name. Ties it to
  // that entry's target. Returns why it must not be created, or "".
  std::string inherit_entry(const model::Service& service, const model::ServiceSpec& spec,
                            size_t index) {
    const Item& item = entries_[index].item;
    for (const Holder& one : item.holders) {
      // An earlier restore may have given it a claim on data that it has never mounted.
      const bool has_claim =
          one.service == spec.name && !one.claimed.empty() &&
          std::ranges::count(item.mounts, spec.name, &ServiceMount::service) == 0 &&
          data::is_current(saved_,
                           {.service = one.service, .slot = one.slot, .volume = one.claimed});
      if (!has_claim && !would_inherit(saved_, saved_, service, one)) continue;
      if (is_filled(index)) {
        add_claim(spec.name, one.slot, one.claimed, *view_.node(targets_[index].node));
      } else if (has_slot(service, spec, one.slot) && !wish_.allow_empty &&
                 is_wanted(restore_, item) && !used_as_it_is_.contains(index)) {
        return item.title() + " isn't restored; to start without it, add --allow-empty";
      }
    }
    return "";
  }

  bool has_filled(const std::string& service) const {
    return std::ranges::any_of(targets_, [&](const auto& one) {
      return is_filled(one.first) && std::ranges::count(entries_[one.first].item.mounts, service,
                                                        &ServiceMount::service) > 0;
    });
  }

  // The local data of the service that the backup's state knows, as claims. Those of a global service
  // and of volumes that are named after their node have no id.
  std::vector<VolumeClaim> saved_data(const model::Service& service) {
    if (!claims_by_service_) {
      claims_by_service_.emplace();
      saved_.each<VolumeClaim>([&](const store::Row<VolumeClaim>& claim) {
        if (is_in_use(saved_, *claim)) (*claims_by_service_)[claim->service].push_back(*claim);
      });
    }
    std::vector<VolumeClaim> all = (*claims_by_service_)[service.name];
    saved_.each_task_of_service(service.id, [&](const store::Row<model::Task>& task) {
      if (!task->wanted() || !task->node) return;
      const store::Row<model::ServiceSpec> spec = saved_.spec_of(*task);
      for (const model::Data& row : data::declared_by(saved_, *task, *spec)) {
        const auto stored = data::at(saved_, row.node, row.name);
        const std::string& source = row.mounts[0].source;
        if (!stored || stored->shared || stored->reported_shared || stored->unwritten ||
            model::is_named_by_task(source, *task, *spec) ||
            saved_.get(model::claim_id(*task, row.name)) ||
            saved_.get(model::claim_id(*task, source)))
          continue;
        all.push_back({{}, {}, service.name, task->slot.number, row.name, stored->id});
      }
    });
    return all;
  }

  // Decides about data that has no backup. Returns why the service must not be created, or "".
  std::string do_without(const model::Service& service, const model::ServiceSpec& spec,
                         const VolumeClaim& data) {
    if (entry_of(data) || !has_slot(service, spec, data.slot)) return "";
    const store::Row<VolumeClaim> present = view_.get(data.id);
    const data::DataRow own = view_.get(present ? present->data : data.data);
    const model::NodeId home = own ? own->node : data::place_of(saved_, data).node;
    const NodeRow node = substitutes_.node_for(home);
    // A bind without a claim or a label may be a folder for logs, or one that a program keeps in sync.
    // A new machine has its own system files.
    const bool is_loose_bind = model::names_a_bind(data.volume) &&
                               !model::guards_data(spec.labels) &&
                               (!data.id || model::is_machines_own(data.volume));
    const store::Row<model::Data> row = data::at(view_, home, data.volume);
    const bool is_there = model::names_a_bind(data.volume) || (row && !data::is_lost(view_, *row));
    if ((node && node->id == home && is_there) || is_loose_bind) {
      if (!may_start_empty(saved_, data))
        plan_.note(fmt::format(
            "{} has no copy in this backup, so service {} starts with what its node has "
            "there, if anything",
            data.volume, spec.name));
    } else if (!may_start_empty(saved_, data)) {
      return data.volume +
             " has no copy in this backup; to start without its data, add --allow-empty";
    } else if (present && !node) {
      return data.volume + ": " + substitutes_.advice(home);
    }
    if (data.id && node) add_claim(spec.name, data.slot, data.volume, *node);
    return "";
  }

  // A cluster volume must exist before its service, whether or not it has a backup.
  std::string missing_cluster_volume(const model::Service& service,
                                     const model::ServiceSpec& spec) {
    std::set<std::string> names;
    for (const model::Mount& mount : spec.task.container.mounts) names.insert(mount.source);
    saved_.each_task_of_service(service.id, [&](const store::Row<model::Task>& task) {
      for (const model::TaskVolume& one : task->volumes) {
        if (task->wanted()) names.insert(one.name);
      }
    });
    for (const std::string& name : names) {
      if (store::volume_named(saved_, name) && !store::volume_named(view_, name))
        return "create the cluster volume " + name +
               " with `skep volume create`, and repeat this command";
    }
    return "";
  }

  // Says what a service that exists has from after the backup, or lacks from then on.
  void keep_service(const model::Service& saved, const model::Service& present) {
    plan_.note("service " + saved.name + " exists, and keeps its settings");
    if (!has_filled(saved.name)) return;
    for (const auto& row : data::mounted_by(view_, saved.name)) {
      const auto is_it = [&](const Entry& one) { return one.item.name == row->name; };
      const auto is_used = [&](const ServiceMount& mount) {
        return mount.service == saved.name && data::is_still_mounted(view_, mount) &&
               choice_of(mount, row->name).method != Method::off;
      };
      if (!row->unwritten && std::ranges::any_of(row->mounts, is_used) &&
          std::ranges::none_of(entries_, is_it))
        plan_.note(fmt::format("{} isn't in this backup, so service {} keeps its newer files there",
                               row->name, saved.name));
    }
    const auto uploads = [](const store::Row<model::ServiceSpec>& spec) {
      std::set<std::string> images;
      for (const model::Mount& mount : spec->task.container.mounts) {
        if (!mount.source.empty()) images.insert(model::files_image_of(mount));
      }
      images.erase("");
      return images;
    };
    if (!std::ranges::includes(uploads(saved_.spec_of(saved)), uploads(view_.spec_of(present))))
      plan_.note("the restored folders may lack later edits; `skep service restart " + saved.name +
                 "` brings those");
  }

  void add_service(const model::Service& service) {
    const std::string title = "service " + service.name;
    const store::Row<model::Service> present = view_.service_by_name(service.name);
    const Status own = present ? objects_.check_owner("its name", saved_.spec_of(service)->owner,
                                                      view_.spec_of(*present)->owner)
                               : objects_.check_owners(objects_.spec_for(service));
    if (!own) return plan_.leave_out(title + ": " + own.error().message);
    if (present) return keep_service(service, *present);
    const model::ServiceSpec spec = objects_.spec_for(service);
    const size_t claims_before = plan_.claims.size(), notes_before = plan_.notes.size();
    std::string obstacle = missing_cluster_volume(service, spec);
    for (size_t index = 0; index < entries_.size(); ++index) {
      for (const ServiceMount& mount : entries_[index].item.mounts) {
        if (obstacle.empty() && mount.service == spec.name)
          obstacle = use_entry(service, spec, index, mount);
      }
      if (obstacle.empty()) obstacle = inherit_entry(service, spec, index);
    }
    for (const VolumeClaim& data : saved_data(service)) {
      if (obstacle.empty()) obstacle = do_without(service, spec, data);
    }
    std::set<model::NodeId> nodes;
    for (const VolumeClaim& claim : plan_.claims) {
      if (claim.service == spec.name) nodes.insert(claim.place.node);
    }
    if (obstacle.empty()) obstacle = homes_.rival_of(spec, nodes);
    if (obstacle.empty()) return objects_.add_service(spec);
    plan_.claims.resize(claims_before);
    plan_.notes.resize(notes_before);
    plan_.leave_out(title + ": " + obstacle);
  }

  // --- the result

  void add_targets() {
    for (auto& [index, target] : targets_) {
      const Item& item = entries_[index].item;
      add_users(restore_, homes_, target);
      for (const auto& row : data::named(view_, target.name)) {
        const bool is_same = item.kind == Item::Kind::shared
                                 ? row->shared
                                 : item.reported_shared && row->reported_shared;
        if (is_same && row->node != target.node && !store::is_silent(view_, row->node))
          target.other_nodes.push_back(row->node);
      }
      if (is_filled(index) && target.node) add_record(item, target);
      plan_.targets.push_back(target);
    }
  }

  // The record gets the restored volume, so that later backups save it even if no task mounts it.
  // That settles the row of a lost node.
  void add_record(const Item& item, const Target& target) {
    using Kind = model::VolumeNews::Kind;
    plan_.records.push_back({Kind::restored,
                             {.name = target.name,
                              .node = target.node,
                              .driver = item.driver,
                              .labels = item.labels,
                              .mounts = item.mounts,
                              .owner = owner_of(restore_, item)}});
    const data::DataRow& home = homes_[target.entry].row;
    if (home && !home->is_removed() && store::is_silent(view_, home->node))
      plan_.records.push_back(
          {Kind::removed, {.id = home->id, .name = home->name, .node = home->node}});
  }

  const Restore& restore_;
  const store::View& saved_;
  const store::View& view_;
  const std::vector<Entry>& entries_;
  const RestoreWish& wish_;
  const Substitutes& substitutes_;
  const Homes homes_;
  RestorePlan plan_;
  RestoreObjects objects_;
  std::map<size_t, Target> targets_;  // by entry
  std::map<size_t, NodeRow>
      used_as_it_is_;  // others' entries that exist, each with its node if any
  std::set<size_t> tried_;
  std::set<size_t> stranded_;  // the entries whose replicas must wait for another of their volumes
  std::set<size_t> surplus_;   // the entries whose node takes another copy of the same name
  std::set<std::pair<model::NodeId, std::string>> taken_;
  std::optional<std::map<std::string, std::vector<VolumeClaim>>> claims_by_service_;  // of saved_
};

}  // namespace

Result<RestorePlan> plan_restore(const Restore& restore, model::IdSource& ids) {
  if (!data::is_migrated(restore.view))
    return fail(ErrorKind::precondition,
                "the managers are being upgraded; finish that first (see `skep status`)");
  store::Draft saved(restore.saved);
  if (!data::is_migrated(saved)) data::migrate(saved, ids);
  const Restore migrated{saved, restore.manifest, restore.view, restore.wish, restore.now};
  SKEP_TRY_ASSIGN(const Substitutes substitutes, Substitutes::choose(migrated));
  return RestorePlanner(migrated, substitutes).run(ids);
}

}  // namespace skep::backup
