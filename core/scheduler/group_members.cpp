// Finds who is in a placement group, by a search from services to their ties and back.
//
// A label or a network namespace always ties. Data ties only those who can have one copy of it. Its users
// are *parted* if their constraints exclude each other, or if they have data under that name on several
// nodes already. Each then stays with those of its own part, so nobody is taken from its data, or led into
// another's.
// SPDX-License-Identifier: Apache-2.0
#include <fmt/core.h>

#include <algorithm>
#include <array>

#include "core/base/text.hpp"
#include "core/rules/modes.hpp"
#include "core/rules/mounts.hpp"
#include "core/rules/platforms.hpp"
#include "core/scheduler/groups.hpp"
#include "core/store/volumes.hpp"

namespace skep::scheduler {
namespace {

using model::Tie;
using model::VolumeClaim;
using Members = std::vector<PlacementGroup::Member>;

std::set<std::string> constraints_of(const model::ServiceSpec& spec) {
  if (!spec.task.placement) return {};
  return {spec.task.placement->constraints.begin(), spec.task.placement->constraints.end()};
}

// One member's constraint.
struct Need {
  model::Constraint constraint;
  std::string service, text;
};

// Two constraints that no node can meet together, if there are any.
std::optional<std::pair<Need, Need>> contradiction_among(const Members& members) {
  std::vector<Need> needs;
  std::map<std::string, Need> required;  // by key: the first constraint with "=="
  for (const PlacementGroup::Member& member : members) {
    for (const std::string& text : constraints_of(*member.spec)) {
      const Result<model::Constraint> constraint = model::parse_constraint(text);
      if (!constraint) continue;  // the spec's validation refuses it
      needs.push_back({*constraint, member.spec->name, text});
      if (constraint->equal) required.emplace(constraint->key, needs.back());
    }
  }
  for (const Need& need : needs) {
    const auto found = required.find(need.constraint.key);
    if (found != required.end() && model::rules_out(found->second.constraint, need.constraint))
      return std::pair(found->second, need);
  }
  return std::nullopt;
}

// Whether no node can meet the constraints of all `members`: for certain, or as the nodes are labelled, although
// each member has one.
bool exclude_each_other(const store::View& view, const Members& members) {
  std::map<std::set<std::string>, const model::TaskSpec*> kinds;
  for (const PlacementGroup::Member& member : members)
    kinds[constraints_of(*member.spec)] = &member.spec->task;
  kinds.erase(std::set<std::string>());
  if (kinds.size() < 2) return false;
  const auto has_node = [&](const auto& wanted) {
    return view.first<model::Node>([&](const model::Node& node) {
      return std::ranges::all_of(wanted, [&](const auto& kind) {
        return model::satisfies_constraints(node, *kind.second);
      });
    }) != nullptr;
  };
  return contradiction_among(members) ||
         (!has_node(kinds) &&
          std::ranges::all_of(kinds, [&](const auto& one) { return has_node(std::array{one}); }));
}

// The tags of the services that `tie` may bind. Paths inside each other are one tree.
std::vector<std::string> tags_for(const Tie& tie) {
  if (!tie.is_bind()) return {store::tie_tag(tie)};
  std::vector<std::string> tags;
  for (const Tie::Kind kind : {Tie::Kind::folder, Tie::Kind::reading}) {
    if (kind == Tie::Kind::reading && tie.kind == kind) continue;
    tags.push_back(store::tie_tag({kind, tie.name}));
    tags.push_back(store::inner_tie_tag({kind, tie.name}));
    for (const std::string& folder : model::folders_above(tie))
      tags.push_back(store::tie_tag({kind, folder}));
  }
  return tags;
}

// Collects the members and the ties that can be reached from one spec.
class GroupSearch {
 public:
  GroupSearch(const store::View& view, const model::ServiceSpec& first)
      : view_(view), first_(first) {}

  // Constraints may also meet by way of several ties, as through a service that reads all of /srv.
  PlacementGroup run() {
    search();
    if (queue_.size() > 2 && exclude_each_other(view_, queue_)) {
      parts_by_constraints_ = true;
      search();
    }
    if (group_.ties.empty()) return {};
    return std::move(group_);
  }

 private:
  void search() {
    group_ = {};
    queue_.clear();
    seen_.clear();
    add({view_.service_by_name(first_.name), &first_});
    for (size_t next = 0; next < queue_.size(); ++next) {
      const PlacementGroup::Member member = queue_[next];
      for (const Tie& tie : model::ties_of(*member.spec)) follow(tie, member);
      follow(model::network_tie(member.spec->name), member);
    }
  }

  void add(const PlacementGroup::Member& member) {
    if (group_.members.emplace(member.spec->name, member).second) queue_.push_back(member);
  }

  // `from`, and then the other services that have the tie.
  Members users_of(const Tie& tie, const PlacementGroup::Member& from) const {
    std::vector<store::Row<model::Service>> services;
    for (const std::string& tag : tags_for(tie))
      std::ranges::copy(view_.tagged<model::Service>(tag), std::back_inserter(services));
    if (tie.kind == Tie::Kind::network) services.push_back(view_.service_by_name(tie.name));
    Members users = {from};
    // The first service's stored spec doesn't count, because `first_` may be about to replace it.
    std::set<std::string> names = {from.spec->name, first_.name};
    for (const store::Row<model::Service>& one : services) {
      if (one && !model::is_global(view_.spec_of(*one)->mode) && names.insert(one->name).second)
        users.push_back({one, view_.spec_of(*one).get()});
    }
    return users;
  }

  // Adds the services that `tie` binds to the member `from`.
  void follow(const Tie& tie, const PlacementGroup::Member& from) {
    if (!seen_.insert(tie).second) return;
    Members users = users_of(tie, from);
    if ((tie.kind == Tie::Kind::network || tie.kind == Tie::Kind::reading) && users.size() == 1)
      return;
    if (tie.is_data() && !is_on_one_node(tie, users)) return;
    if (tie.is_data()) users = part_of(tie, users);
    for (const PlacementGroup::Member& user : users) {
      group_.ties[tie].insert(user.spec->name);
      add(user);
    }
  }

  // Those of `users` that have one copy of the data with the first of them. Empty if that one's own
  // replicas have several.
  Members part_of(const Tie& tie, const Members& users) {
    const auto insists = [&](const PlacementGroup::Member& user) {
      return tie.kind == Tie::Kind::volume && model::insists_on_sharing(*user.spec);
    };
    std::map<std::string, std::set<model::NodeId>> nodes;  // by service
    std::set<model::NodeId> all;
    for (const PlacementGroup::Member& user : users) {
      std::set<model::NodeId>& own = nodes[user.spec->name];
      for (const std::string& name : claimed_names(*user.spec, tie))
        std::ranges::copy(nodes_claimed(name)[user.spec->name], std::inserter(own, own.end()));
      all.insert(own.begin(), own.end());
    }
    const model::ServiceSpec& from = *users.front().spec;
    const bool is_contradictory = parts_by_constraints_ || exclude_each_other(view_, users);
    // Until the migration, no claim is written that would show where the others are.
    const bool may_be_inferred = data::is_migrated(view_) && nodes[from.name].size() <= 1;
    Members part;
    std::ranges::copy_if(users, std::back_inserter(part), [&](const auto& user) {
      if (insists(user) && insists(users.front())) return true;
      return may_be_inferred && (all.size() <= 1 || nodes[user.spec->name] == nodes[from.name]) &&
             (!is_contradictory || constraints_of(*user.spec) == constraints_of(from));
    });
    return part;
  }

  // By service, the nodes on which its replicas have data under this name.
  std::map<std::string, std::set<model::NodeId>>& nodes_claimed(const std::string& name) {
    const auto [entry, is_new] = claimed_.try_emplace(name);
    if (!is_new) return entry->second;
    for (const data::ClaimRow& claim : view_.tagged<VolumeClaim>(store::claim_tag(name))) {
      if (const data::DataRow row = data::of(view_, *claim))
        entry->second[claim->service].insert(row->heir ? row->heir : row->node);
    }
    return entry->second;
  }

  // False for a cluster volume, and for data that is on a file server.
  bool is_on_one_node(const Tie& tie, const Members& users) {
    const std::string& name = tie.name;
    if (tie.is_bind()) {
      return std::ranges::none_of(users, [&](const PlacementGroup::Member& user) {
        return std::ranges::any_of(claimed_names(*user.spec, tie), [&](const std::string& path) {
          return data::is_known_as_share(view_, model::clean_path(path));
        });
      });
    }
    const auto is_remote = [&](const model::Mount& mount) {
      return mount.source == name && !data::may_be_local(view_, mount);
    };
    if (store::volume_named(view_, name) ||
        std::ranges::any_of(users.front().spec->task.container.mounts, is_remote))
      return false;
    const auto reports = [&](const auto& user) { return nonlocal_of(user).contains(name); };
    if (!data::is_known_as_share(view_, name) && std::ranges::none_of(users, reports)) return true;
    std::set<std::string> names;
    for (const PlacementGroup::Member& user : users) names.insert(user.spec->name);
    return std::ranges::any_of(view_.tagged<VolumeClaim>(store::claim_tag(name)),
                               [&](const auto& one) { return is_claim_of(view_, *one, names); });
  }

  const std::set<std::string>& nonlocal_of(const PlacementGroup::Member& user) {
    const auto entry = nonlocal_.try_emplace(user.spec->name);
    std::set<std::string>& volumes = entry.first->second;
    if (entry.second && user.service) {
      view_.each_task_of_service(user.service->id, [&](const store::Row<model::Task>& task) {
        volumes.insert(task->status.nonlocal_volumes.begin(), task->status.nonlocal_volumes.end());
      });
    }
    return volumes;
  }

  const store::View& view_;
  const model::ServiceSpec& first_;
  PlacementGroup group_;
  Members queue_;
  std::set<Tie> seen_;
  bool parts_by_constraints_ = false;
  std::map<std::string, std::set<std::string>> nonlocal_;  // by service; a cache
  std::map<std::string, std::map<std::string, std::set<model::NodeId>>> claimed_;  // a cache
};

}  // namespace

std::vector<std::string> claimed_names(const model::ServiceSpec& spec, const Tie& tie) {
  if (!tie.is_bind()) return {tie.name};
  std::vector<std::string> paths = model::data_binds(spec.task, spec.labels);
  std::erase_if(paths, [&](const std::string& path) {
    return !data::are_one_tree(model::clean_path(path), tie.name);
  });
  for (std::string& path : paths) path.resize(std::min(path.size(), model::kVolumeNameLengthMax));
  return paths;
}

bool is_claim_of(const store::View& view, const VolumeClaim& claim,
                 const std::set<std::string>& services) {
  const auto service =
      services.contains(claim.service) ? view.service_by_name(claim.service) : nullptr;
  return service && std::ranges::any_of(
                        view.tasks_of_slot(service->id, claim.slot),
                        [](const auto& task) { return task->desired != model::TaskState::remove; });
}

std::string PlacementGroup::names() const {
  constexpr size_t kShownMax = 5;
  std::string text;
  size_t shown = 0;
  for (const auto& [name, member] : members) {
    if (shown++ == kShownMax)
      return fmt::format("{} and {} more", text, members.size() - kShownMax);
    model::append_item(text, ", ", name);
  }
  return text;
}

bool PlacementGroup::only_shares_volumes() const {
  return std::ranges::all_of(ties, [](const auto& one) { return one.first.is_data(); });
}

bool PlacementGroup::allows(const model::Node& node) const {
  return std::ranges::all_of(members, [&](const auto& entry) {
    const model::TaskSpec& task = entry.second.spec->task;
    return !task.placement ||
           (model::satisfies_constraints(node, task) &&
            model::allows_platform(task.placement->platforms, node.description.platform));
  });
}

bool has_ties(const store::View& view, const model::ServiceSpec& spec) {
  if (model::is_global(spec.mode)) return false;
  return !model::ties_of(spec).empty() ||
         !view.tagged<model::Service>(store::tie_tag(model::network_tie(spec.name))).empty();
}

PlacementGroup group_of(const store::View& view, const model::ServiceSpec& spec) {
  return has_ties(view, spec) ? GroupSearch(view, spec).run() : PlacementGroup();
}

std::vector<PlacementGroup> groups_in(const store::View& view, const std::string& stack) {
  std::vector<PlacementGroup> groups;
  std::set<std::string> seen;
  const auto add = [&](const store::Row<model::Service>& service) {
    if (seen.contains(service->name)) return;
    PlacementGroup group = group_of(view, *view.spec_of(*service));
    for (const auto& entry : group.members) seen.insert(entry.first);
    if (!group.members.empty()) groups.push_back(std::move(group));
  };
  if (stack.empty()) {
    view.each_service(add);
  } else {
    for (const auto& service : view.tagged<model::Service>(store::stack_tag(stack))) add(service);
  }
  return groups;
}

Status check_group(const PlacementGroup& group) {
  if (group.members.size() < 2) return {};
  Members members;
  for (const auto& [name, member] : group.members) {
    members.push_back(member);
    store::Totals asked;
    asked.count(member.spec, 1);
    if (asked.replicas > kTasksPerNodeMax) {
      return fail(ErrorKind::invalid,
                  fmt::format("{} must run on one node, so {} can have at most {} replicas",
                              group.names(), name, kTasksPerNodeMax));
    }
  }
  const std::optional<std::pair<Need, Need>> needs = contradiction_among(members);
  if (!needs) return {};
  const Need &one = needs->first, &other = needs->second;
  const auto direct = std::ranges::find_if(group.ties, [&](const auto& tie) {
    return tie.second.contains(one.service) && tie.second.contains(other.service);
  });
  return fail(
      ErrorKind::invalid,
      fmt::format("{} needs {} and {} needs {}, but they must run on one node, because "
                  "they {}; remove one of these constraints",
                  one.service, one.text, other.service, other.text,
                  direct == group.ties.end() ? "are in the placement group of " + group.names()
                                             : model::describe(direct->first)));
}

}  // namespace skep::scheduler
