// Plans a restore in four passes: nodes, volumes, services, and the other objects.
// SPDX-License-Identifier: Apache-2.0
#include "core/planner/restore_plan.hpp"

#include <fmt/core.h>

#include <algorithm>

#include "core/base/text.hpp"
#include "core/orchestrator/restart.hpp"
#include "core/planner/volumes/leases.hpp"
#include "core/requests/file_requests.hpp"
#include "core/requests/image_requests.hpp"
#include "core/requests/network_requests.hpp"
#include "core/requests/stack_requests.hpp"
#include "core/rules/constraint.hpp"
#include "core/rules/files.hpp"
#include "core/rules/image_reference.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/rules/networks.hpp"
#include "core/rules/system_objects.hpp"
#include "core/store/volumes.hpp"

namespace skep::planner {
namespace {

using model::Node;
using model::VolumeClaim;

class RestorePlanner {
 public:
  RestorePlanner(const store::View& saved, const store::View& view, const RestoreWish& wish)
      : saved_(saved), view_(view), wish_(wish) {}

  Result<RestorePlan> run(model::WallTime now) {
    if (!wish_.stack.empty() && requests::read_stack(saved_, wish_.stack).services.empty())
      return fail(ErrorKind::not_found, "no backup has a stack " + wish_.stack);
    find_data();
    SKEP_TRY(choose_substitutes());
    // The cluster that made the backup may have removed a user or a label on purpose since.
    if (is_whole() && saved_.cluster()->id != view_.cluster()->id) {
      add_settings();
      add_features(now);
    }
    for (size_t index = 0; index < wish_.volumes.size(); ++index) {
      if (is_wanted(wish_.volumes[index])) SKEP_TRY(add_volume(index));
    }
    if (!wish_.volume.empty() && plan_.volumes.empty() && plan_.left_out.empty())
      return fail(ErrorKind::not_found, "no backup has a volume " + wish_.volume);
    Status added;
    saved_.each_service([&](const store::Row<model::Service>& service) {
      if (added && is_wanted(*saved_.spec_of(*service))) added = add_service(*service);
    });
    SKEP_TRY(added);
    add_missing<model::Network>(plan_.networks);
    // An automatic subnet must not take the range that a later network asks for.
    std::ranges::stable_sort(plan_.networks, {}, [](const auto& one) { return !one.subnet; });
    add_missing<model::Config>(plan_.configs);
    add_missing<model::Secret>(plan_.secrets);
    add_images();
    return std::move(plan_);
  }

 private:
  bool is_whole() const { return wish_.stack.empty() && wish_.volume.empty(); }
  bool is_wanted(const auto& spec) const {
    if (model::is_system_name(spec.name) || !wish_.volume.empty()) return false;
    return is_whole() || model::stack_name(spec.labels) == wish_.stack;
  }
  bool is_wanted(const SavedVolume& volume) const {
    return is_whole() || wish_.volume == volume.name ||
           wish_.volume == volume.name + "@" + volume.hostname ||
           std::ranges::any_of(volume.services, [&](const std::string& name) {
             const store::Row<model::Service> service = saved_.service_by_name(name);
             return service && is_wanted(*saved_.spec_of(*service));
           });
  }
  void note(std::string text) {
    if (std::ranges::count(plan_.notes, text) == 0) plan_.notes.push_back(std::move(text));
  }
  void leave_out(const std::string& text) {
    if (std::ranges::count(plan_.left_out, text) == 0) plan_.left_out.push_back(text);
  }

  // --- nodes

  // Fills data_. A global service has no claims, so its entries have no id.
  void find_data() {
    saved_.each<VolumeClaim>([&](const store::Row<VolumeClaim>& claim) {
      const store::Row<model::Service> service = saved_.service_by_name(claim->service);
      if (!service) return;
      const model::Task task = orchestrator::make_task(*service, claim->slot, {}, {});
      if (std::ranges::count(store::slot_volumes(saved_, task), claim->volume) > 0)
        data_.push_back(*claim);
    });
    saved_.each_task([&](const store::Row<model::Task>& task) {
      const store::Row<Node> node = saved_.node(task->slot.node);
      if (!node || !task->wanted() || !saved_.service(task->service)) return;
      for (const std::string& name : model::shareable_volumes(*saved_.spec_of(*task))) {
        if (store::volume_named(saved_, name)) continue;
        data_.push_back({{}, {}, task->service_name, 0, name, node->id, host(*node)});
      }
    });
  }

  static const std::string& host(const Node& node) { return node.description.hostname; }
  store::Row<Node> ready_node(const std::string& hostname) const {
    return view_.first<Node>(
        [&](const Node& one) { return one.is_ready() && host(one) == hostname; });
  }

  // Counts the data of `old` whose service couldn't run on `next`, even as its substitute.
  size_t misfits(const Node& old, Node next) const {
    next.id = old.id;
    next.description.hostname = host(old);
    if (is_whole()) next.spec.labels.insert(old.spec.labels.begin(), old.spec.labels.end());
    return std::ranges::count_if(data_, [&](const VolumeClaim& data) {
      return data.node == old.id &&
             !model::satisfies_constraints(
                 next, saved_.spec_of(*saved_.service_by_name(data.service))->task);
    });
  }

  // The user's choice comes first, then the node itself or one of its name. Each other node gets
  // the best fit. A node that is only down gets none, because it may return with newer data.
  Status choose_substitutes() {
    std::map<std::string, Node> old;  // by host name
    for (const VolumeClaim& data : data_) old[data.hostname].id = data.node;
    for (const SavedVolume& one : wish_.volumes) old[one.hostname].id = one.node;
    saved_.each_node([&](const store::Row<Node>& node) {
      if (!node->has_left()) old[host(*node)] = *node;
    });
    view_.each<VolumeClaim>([&](const store::Row<VolumeClaim>& claim) {
      if (store::is_silent(view_, claim->node)) old.emplace(claim->hostname, Node{claim->node});
    });
    old.erase("");
    for (const auto& [from, to] : wish_.substitutes) {
      if (!old.contains(from) || !store::is_silent(view_, old[from].id))
        return fail(ErrorKind::invalid, "--substitute: " + from + " isn't a node that was lost");
      if (!ready_node(to))
        return fail(ErrorKind::invalid, "--substitute: " + to + " isn't a node that is ready");
    }
    std::map<model::NodeId, size_t> taken;
    std::vector<Node> open;
    for (auto& [name, node] : old) {
      node.description.hostname = name;
      store::Row<Node> next = view_.node(node.id);
      const bool may_return = next && !next->has_left();
      if (!next || !next->is_ready())
        next = ready_node(wish_.substitutes.contains(name) ? wish_.substitutes.at(name) : name);
      if (next) ++taken[(substitutes_[name] = next)->id];
      if (!next && !may_return) open.push_back(node);
    }
    std::ranges::stable_sort(open, {}, [&](const Node& node) {  // those with data choose first
      return std::ranges::count(data_, node.id, &VolumeClaim::node) == 0;
    });
    for (const Node& node : open) {
      std::map<std::tuple<size_t, size_t, bool, std::string>, store::Row<Node>> ranked;
      view_.each_node([&](const store::Row<Node>& next) {
        if (!next->is_ready() || next->spec.availability != model::NodeAvailability::active) return;
        ranked[{misfits(node, *next), taken[next->id], next->role != node.role, host(*next)}] =
            next;
      });
      if (!ranked.empty()) ++taken[(substitutes_[host(node)] = ranked.begin()->second)->id];
    }
    return {};
  }

  // Returns this cluster's record of the same data, which may have moved since the backup.
  VolumeClaim current(const VolumeClaim& data) const {
    const store::Row<VolumeClaim> known = view_.get(data.id);
    return known ? *known : data;
  }

  Result<store::Row<Node>> node_for(const VolumeClaim& data) {
    if (!store::is_silent(view_, data.node)) return view_.node(data.node);
    if (!substitutes_.contains(data.hostname)) {
      return fail(ErrorKind::conflict,
                  fmt::format("volume {0} belongs on {1}, which is down; if that node is lost for "
                              "good, add --substitute {1}=NODE",
                              data.volume, data.hostname));
    }
    const store::Row<Node> next = substitutes_[data.hostname];
    if (host(*next) != data.hostname) note(host(*next) + " takes the place of " + data.hostname);
    return next;
  }

  void add_claim(const VolumeClaim& data, const Node& node) {
    if (data.id && std::ranges::count(plan_.claims, data.id, &VolumeClaim::id) == 0)
      plan_.claims.push_back(
          {data.id, {}, data.service, data.slot, data.volume, node.id, host(node)});
  }

  // --- volumes

  // The index of the backup's copy of `data`.
  std::optional<size_t> copy_of(const VolumeClaim& data) const {
    for (size_t index = 0; index < wish_.volumes.size(); ++index) {
      const SavedVolume& one = wish_.volumes[index];
      if (one.name == data.volume && one.hostname == data.hostname) return index;
    }
    // The volume may have moved between its copy and the saving of the state.
    const auto is_elsewhere = [&](const VolumeClaim& other) {
      return other.volume == data.volume && other.node != data.node;
    };
    const auto found = std::ranges::find(wish_.volumes, data.volume, &SavedVolume::name);
    if (found == wish_.volumes.end() || std::ranges::any_of(data_, is_elsewhere) ||
        std::ranges::count(found->services, data.service) == 0)
      return std::nullopt;
    return found - wish_.volumes.begin();
  }

  // skep doesn't create a cluster volume by itself: the storage may still have one of that name,
  // which another cluster may be using.
  bool lacks_cluster_volume(const std::string& name) {
    if (!store::volume_named(saved_, name) || store::volume_named(view_, name)) return false;
    leave_out("cluster volume " + name +
              " and its services: create it with `skep volume create`, and repeat "
              "this command");
    return true;
  }

  // Whether `volume` is a global service's or a leftover, and `node` takes another copy of it: a
  // replica's, its own, the one that the user has chosen, or one that was in use.
  bool is_surplus(const SavedVolume& volume, const Node& node) const {
    const auto is_global = [&](const SavedVolume& one) {
      return !one.services.empty() &&
             std::ranges::all_of(one.services, [&](const std::string& name) {
               const store::Row<model::Service> service = saved_.service_by_name(name);
               return service &&
                      std::holds_alternative<model::Global>(saved_.spec_of(*service)->mode);
             });
    };
    const auto rank = [&](const SavedVolume& one) {
      return std::tuple(is_global(one) || one.is_leftover, one.node != node.id,
                        one.hostname != host(node), !wish_.substitutes.contains(one.hostname),
                        one.is_leftover, one.hostname);
    };
    return std::ranges::any_of(wish_.volumes, [&](const SavedVolume& other) {
      return other.name == volume.name &&
             (volume.is_leftover ||
              (is_global(volume) && (is_global(other) || other.is_leftover))) &&
             rank(other) < rank(volume) && is_wanted(other) &&
             substitutes_.contains(other.hostname) &&
             substitutes_.at(other.hostname)->id == node.id;
    });
  }

  Status add_volume(size_t index) {
    const SavedVolume& volume = wish_.volumes[index];
    if (plan_.volumes.contains(index) || lacks_cluster_volume(volume.name)) return {};
    VolumeTarget& target = plan_.volumes[index];
    if (!volume.node) return {};
    VolumeClaim place{.volume = volume.name, .node = volume.node, .hostname = volume.hostname};
    for (const VolumeClaim& data : data_) {
      if (data.volume == volume.name && copy_of(data) == index && !view_.get(place.id))
        place = current(data);
    }
    const Result<store::Row<Node>> found = node_for(place);
    if (!found && volume.is_leftover) {  // no service needs it, so it must not hold up the others
      plan_.volumes.erase(index);
      leave_out(found.error().message);
      return {};
    }
    if (!found) return fail(found.error());
    const store::Row<Node> node = *found;
    if (is_surplus(volume, *node)) {
      plan_.volumes.erase(index);
      leave_out(
          fmt::format("volume {0} of {1}: {2} takes another copy; add a node, and restore with "
                      "--volume {0}@{1} --substitute {1}=NODE",
                      volume.name, volume.hostname, host(*node)));
      return {};
    }
    for (const auto& [other, there] : plan_.volumes) {
      if (there.node != node->id || wish_.volumes[other].name != volume.name) continue;
      return fail(
          ErrorKind::conflict,
          fmt::format("{} and {} each had a volume {}, and {} can't take both; add a node, "
                      "or choose others with --substitute",
                      wish_.volumes[other].hostname, volume.hostname, volume.name, host(*node)));
    }
    target.node = node->id;
    for (const std::string& name : volume.services) {
      const store::Row<model::Service> service = saved_.service_by_name(name);
      if (!service) continue;
      for (const model::Mount& mount : saved_.spec_of(*service)->task.container.mounts) {
        if (mount.source == volume.name && mount.volume) target.driver = mount.volume->driver;
      }
    }
    return place.node == node->id ? Status() : move_from_lost_node(place, *node);
  }

  // Lets the services that wait for a lost node follow their volume. Their other volumes go along.
  Status move_from_lost_node(const VolumeClaim& place, const Node& node) {
    SKEP_TRY_ASSIGN(const std::vector<std::string> names,
                    volumes_to_move(view_, place.volume, place.node, node.id));
    view_.each<VolumeClaim>([&](const store::Row<VolumeClaim>& claim) {
      if (claim->node == place.node && std::ranges::count(names, claim->volume) > 0)
        add_claim(*claim, node);
    });
    if (view_.node(place.node)) {
      plan_.evictions.push_back({.volumes = {place.volume},
                                 .node = place.node,
                                 .purpose = "a restore",
                                 .stops_users = true});
    }
    for (const std::string& name : names) {
      const auto data = std::ranges::find_if(data_, [&](const VolumeClaim& one) {
        return one.volume == name && current(one).node == place.node;
      });
      if (const auto index = data == data_.end() ? std::nullopt : copy_of(*data)) {
        SKEP_TRY(add_volume(*index));
      } else if (name != place.volume && !wish_.allow_empty) {
        return fail(ErrorKind::conflict,
                    "volume " + place.volume + " is used together with " + name +
                        ", which has no backup; to do without, add --allow-empty");
      }
    }
    return {};
  }

  // --- services

  void rewrite_constraint(const std::string& service, std::string& text) {
    const model::Constraint rule = model::parse_constraint(text).value_or(model::Constraint());
    if (!model::is_among(rule.key, "node.hostname node.id")) return;
    const store::Row<Node> old = saved_.first<Node>(
        [&](const Node& one) { return model::matches(rule, one) == rule.equal; });
    if (!old || !substitutes_.contains(host(*old))) return;
    const Node& next = *substitutes_[host(*old)];
    if (model::matches(rule, next) == rule.equal) return;
    const std::string before =
        std::exchange(text, (rule.equal ? "node.hostname==" : "node.hostname!=") + host(next));
    note(fmt::format("service {} gets the constraint {} for {}; change that in your own files too",
                     service, text, before));
  }

  bool fits(const Node& node, const model::ServiceSpec& spec) const {
    const auto changed = plan_.nodes.find(node.id);
    return model::satisfies_constraints(changed == plan_.nodes.end() ? node : changed->second,
                                        spec.task);
  }

  // Ties the service's replicas to the nodes with their data. Returns why the service must not be
  // created yet, or "".
  Result<std::string> place_data(const model::ServiceSpec& spec) {
    std::vector<std::pair<VolumeClaim, store::Row<Node>>> places;
    const auto* replicated = std::get_if<model::Replicated>(&spec.mode);
    for (const VolumeClaim& data : data_) {
      if (data.service != spec.name) continue;
      const std::optional<size_t> index = copy_of(data);
      const bool is_scaled_away =
          replicated && data.slot > std::max<uint64_t>(replicated->replicas, 1);
      if (is_scaled_away && (!index || !plan_.volumes.contains(*index))) continue;
      SKEP_TRY_ASSIGN(store::Row<Node> node, node_for(current(data)));
      if (index) {
        SKEP_TRY(add_volume(*index));
        const auto target = plan_.volumes.find(*index);
        if (target != plan_.volumes.end() && target->second.node)
          node = view_.node(target->second.node);
      } else if (node->id != current(data).node && !wish_.allow_empty &&
                 model::label_value(spec.labels, model::kBackupLabel) != "off") {
        return fmt::format(
            "{} has no backup; to start with what {} has there, or with nothing, "
            "add --allow-empty",
            data.volume, host(*node));
      } else if (node->id == current(data).node) {
        note(fmt::format(
            "{} has no backup, so service {} starts with what {} has there, if anything",
            data.volume, spec.name, host(*node)));
      }
      if (data.id && !is_scaled_away && !fits(*node, spec) &&
          view_.first<Node>([&](const Node& other) { return fits(other, spec); })) {
        return fmt::format(
            "its constraints rule out {}, which gets {}; change that node, or add "
            "--substitute {}=NODE",
            host(*node), data.volume, data.hostname);
      }
      places.emplace_back(data, node);
    }
    for (const auto& [data, node] : places) add_claim(data, *node);
    return "";
  }

  // Names the bind mounts that tie no replica to a node, and that place_data() therefore misses.
  void note_binds(const model::ServiceSpec& spec) {
    if (model::label_value(spec.labels, model::kBackupLabel) == "off") return;
    for (const model::Mount& mount : spec.task.container.mounts) {
      const auto is_placed = [&](const VolumeClaim& data) {
        return data.service == spec.name && data.volume == mount.source;
      };
      if (mount.type == model::MountType::bind && !mount.read_only &&
          model::is_data_path(mount.source) && std::ranges::none_of(data_, is_placed))
        note(
            fmt::format("the bind mount {} has no backup, so service {} gets what its node has "
                        "there, if anything",
                        mount.source, spec.name));
    }
  }

  // Replaces the ids in `spec`, which mean nothing in another cluster, by names.
  void use_names(model::ServiceSpec& spec) {
    for (model::NetworkAttachment& attachment : spec.task.networks) {
      const store::Row<model::Network> network = saved_.network(model::network_of(attachment));
      if (network) used_.insert(std::exchange(attachment.target, network->spec.name));
    }
    for (const model::FileKind* kind : model::kFileKinds) {
      for (model::FileReference& reference : spec.task.container.*kind->references)
        used_.insert(std::exchange(reference.id, ""));
    }
    for (const std::string& reference : requests::images_of(spec)) {
      if (const auto* image = requests::find_stored_image(saved_.cluster()->images, reference))
        used_.insert(image->digest);
    }
  }

  Status add_service(const model::Service& service) {
    if (view_.service_by_name(service.name)) {
      note("service " + service.name + " exists, and keeps its settings");
      return {};
    }
    // A canary's spec was only on trial, and one that waited for a dependency had not run yet.
    const auto former = saved_.spec({service.id, service.previous_spec_version});
    model::ServiceSpec spec =
        former && model::keeps_old_version(service) ? *former : *saved_.spec_of(service);
    bool lacks = false;
    for (const model::Mount& mount : spec.task.container.mounts)
      lacks |= lacks_cluster_volume(mount.source);
    saved_.each_task_of_service(service.id, [&](const store::Row<model::Task>& task) {
      for (const model::TaskVolume& one : task->volumes)
        lacks |= task->wanted() && lacks_cluster_volume(one.name);
    });
    if (lacks) return {};
    if (spec.task.placement) {
      for (std::string& text : spec.task.placement->constraints)
        rewrite_constraint(spec.name, text);
    }
    SKEP_TRY_ASSIGN(const std::string obstacle, place_data(spec));
    if (!obstacle.empty()) {
      plan_.left_out.push_back("service " + spec.name + ": " + obstacle);
      return {};
    }
    if (!view_.first<Node>([&](const Node& node) { return fits(node, spec); })) {
      note("no node meets the constraints of service " + spec.name +
           "; use `skep node update`, or `skep service update --constraint-rm`");
    }
    note_binds(spec);
    use_names(spec);
    const std::string stack = model::stack_name(spec.labels);
    auto change = std::ranges::find(plan_.stacks, stack, &model::StackChange::stack);
    if (stack.empty() || change == plan_.stacks.end()) {
      plan_.stacks.push_back({.stack = stack,
                              .base = requests::read_stack(view_, stack).fingerprint,
                              .skips_jobs = true});
      change = plan_.stacks.end() - 1;
    }
    change->services.push_back(std::move(spec));
    return {};
  }

  // --- other objects

  template <class Object>
  void add_missing(std::vector<decltype(Object::spec)>& specs) {
    saved_.each<Object>([&](const store::Row<Object>& one) {
      if (!is_wanted(one->spec) && !used_.contains(one->id.str())) return;
      const store::Row<Object> present = view_.by_name<Object>(one->spec.name);
      if constexpr (std::is_same_v<Object, model::Network>) {
        if (one->ingress) return;
        if (present && present->spec != one->spec)
          note("network " + one->spec.name + " exists with other settings, and is used as it is");
      } else if (present && present->spec.data != one->spec.data) {
        note(fmt::format("{} {} exists with other data, and is used as it is",
                         model::kKindOf<Object>.noun, one->spec.name));
      }
      if (!present) specs.push_back(one->spec);
    });
  }

  // A name that is taken stays with its build. Services find theirs by its digest.
  void add_images() {
    const std::vector<model::StoredImage>& present = view_.cluster()->images;
    for (model::StoredImage image : saved_.cluster()->images) {
      if (model::is_system_name(model::familiar_image_name(image.name))) continue;
      image.replaced |= requests::find_stored_image(present, image.name) != nullptr;
      image.extends.clear();
      const bool is_used = used_.contains(image.digest);
      if (image.replaced ? is_used && !requests::find_stored_image(present, "@" + image.digest)
                         : is_used || is_whole())
        plan_.images.push_back(std::move(image));
    }
    // Adding a current build drops the replaced ones that no service uses yet.
    std::ranges::stable_sort(plan_.images, {}, &model::StoredImage::replaced);
  }

  // Adds the cluster's settings, the nodes' labels and the users.
  void add_settings() {
    const model::Cluster &old = *saved_.cluster(), &own = *view_.cluster();
    model::ClusterSpec spec = old.spec;
    spec.force_rotate = own.spec.force_rotate;
    spec.auto_lock_managers = own.spec.auto_lock_managers;
    spec.network_key_generation = own.spec.network_key_generation;
    spec.hold_feature_level = own.spec.hold_feature_level;
    if (!spec.encrypt_networks.value_or(false)) spec.encrypt_networks = own.spec.encrypt_networks;
    if (spec != own.spec && view_.totals().slots() == 0) plan_.settings = spec;
    if (spec != own.spec && !plan_.settings)
      note("this cluster has services, and keeps its own settings of `skep swarm update`");
    if (old.spec.auto_lock_managers && !spec.auto_lock_managers)
      note("the managers were locked; to lock these too, run `skep swarm update --autolock`");
    saved_.each_node([&](const store::Row<Node>& node) {
      if (node->spec.labels.empty() || !substitutes_.contains(host(*node))) return;
      const Node& next = *substitutes_[host(*node)];
      model::Labels& labels = plan_.nodes.emplace(next.id, next).first->second.spec.labels;
      labels.insert(node->spec.labels.begin(), node->spec.labels.end());
    });
    for (const model::User& user : old.users) {
      if (std::ranges::count(own.users, user.name, &model::User::name) > 0) continue;
      if (own.users.empty() || own.user_root_pem == old.user_root_pem) {
        plan_.users.push_back({user, old.user_root_pem, old.user_root_key_pem});
      } else {
        note("this cluster has users of its own, so user " + user.name + " must be added again");
      }
    }
  }

  void add_features(model::WallTime now) {
    const RestoreContext context{saved_, view_, now, std::bind_front(&RestorePlanner::note, this),
                                 std::bind_front(&RestorePlanner::rewrite_constraint, this)};
    for (const model::FeatureRules* feature : model::feature_rules()) {
      if (feature->restore)
        std::ranges::move(feature->restore(context), std::back_inserter(plan_.features));
    }
  }

  const store::View& saved_;
  const store::View& view_;
  const RestoreWish& wish_;
  std::vector<VolumeClaim> data_;  // where the saved services had their local volumes and binds
  std::map<std::string, store::Row<Node>> substitutes_;  // by the old node's host name
  std::set<std::string> used_;  // the ids and digests of what the restored services refer to
  RestorePlan plan_;
};

}  // namespace

Result<RestorePlan> plan_restore(const store::View& saved, const store::View& view,
                                 const RestoreWish& wish, model::WallTime now) {
  return RestorePlanner(saved, view, wish).run(now);
}

Status try_restore(const store::View& view, const RestorePlan& plan, model::IdSource& ids) {
  store::Draft draft(view);
  for (const model::NetworkSpec& spec : plan.networks) {
    if (const auto made = requests::create_network(draft, spec, ids); !made)
      return fail(made.error().within("create network " + spec.name + " yourself"));
  }
  for (const auto& spec : plan.configs)
    SKEP_TRY(requests::create_file<model::Config>(draft, spec, ids));
  for (const auto& spec : plan.secrets)
    SKEP_TRY(requests::create_file<model::Secret>(draft, spec, ids));
  for (const model::StackChange& change : plan.stacks)
    SKEP_TRY(requests::change_stack(draft, change, ids));
  return {};
}

}  // namespace skep::planner
