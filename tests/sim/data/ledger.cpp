// A restore or a move puts one token into several volumes. Giving up one of them gives up the token everywhere,
// until a container that has it writes again.
// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/data/ledger.hpp"

#include <fmt/format.h>

#include <algorithm>

#include "core/data/check.hpp"
#include "core/data/where.hpp"
#include "core/requests/stack_requests.hpp"
#include "core/rules/modes.hpp"
#include "core/rules/project_folders.hpp"
#include "core/store/volumes.hpp"

namespace skep::sim {
namespace {

bool is_main(const model::ServiceSpec& spec) {
  return spec.task.container.labels.contains(kMainLabel);
}

void subtract(Tokens& tokens, const Tokens& others) {
  std::erase_if(tokens, [&](uint64_t token) { return others.contains(token); });
}

std::string missing_in(const Tokens& found, Tokens wanted) {
  subtract(wanted, found);
  return fmt::format("{}", fmt::join(wanted, " "));
}

bool mounts(const model::ServiceSpec& spec, const std::string& source) {
  return std::ranges::count(spec.task.container.mounts, source, &model::Mount::source) > 0;
}

}  // namespace

Ledger::Ledger(Machines& machines, Backups& backups) : machines_(machines), backups_(backups) {
  machines.on_mount = std::bind_front(&Ledger::check_start, this);
  machines.on_write = std::bind_front(&Ledger::follow_write, this);
  machines.on_overwrite = std::bind_front(&Ledger::check_overwrite, this);
  // backups.md: a new volume ends a loss if it is there before a backup has noticed that.
  machines.on_create = [this](const Place& place) {
    const Tokens lost = std::exchange(owed_[place], {});
    for (auto& [other, tokens] : owed_) {  // the machine may have been another node before
      const store::Row<model::Node> node = view().node(other.node);
      if (other.node && (!node || node->has_left())) subtract(tokens, lost);
    }
  };
  // backups.md: whoever names a substitute for a lost node does without its newer data.
  backups.on_give_up = std::bind_front(&Ledger::give_up, this);
}

void Ledger::check(bool holds, const std::string& what) {
  if (holds || failure_) return;
  failure_ = what;
  machines_.trace("BROKEN: " + what);
}

std::string Ledger::text_of(const Place& place) const {
  const store::Row<model::Node> node = view().node(place.node);
  if (!node) return place.name + (place.node ? "@(removed)" : "@(share)");
  return place.name + "@" + node->description.hostname + (node->has_left() ? "(left)" : "");
}

bool Ledger::is_heard(const Machines::Container& container) const {
  const store::Row<model::Task> task = view().task(container.task.id);
  return task && task->wanted() && !task->ended() && !store::is_silent(view(), task->node);
}

// --- replicas

// Nullopt where semantics.md#local-volumes ties no replica to its data: in a global service, with the label
// skep.volumes=move, and for a volume that is named after its node. A one-off command is like its service.
std::optional<Ledger::Use> Ledger::use_of(const Machines::Container& container,
                                          const model::Mount& mount, const Place& place) const {
  const model::ServiceSpec& spec = *container.spec;
  if (!place.node) return Use{.target = place.name};
  const store::Row<model::Service> attended =
      view().service_by_name(model::label_value(spec.labels, model::kAttendedLabel));
  const model::ServiceSpec& principal = attended ? *view().spec_of(*attended) : spec;
  if (model::is_global(principal.mode) ||
      model::volume_policy(principal) == model::VolumePolicy::move || mount.target == "/by-node")
    return std::nullopt;
  if (model::shares_volumes(spec) && mount.is_volume() && !mount.source.empty() &&
      mount.target != "/by-slot")
    return Use{.target = place.name};
  Use use{spec.owner, spec.name, container.task.slot.number, mount.target};
  if (is_one_off(spec)) use.service = spec.labels.at(std::string(model::kAttendedLabel));
  return use;
}

// The use that stands for `use` now, if a service has it. An anonymous volume is named after its service
// (semantics.md#anonymous-volumes), so it stays behind at a renaming.
std::optional<Ledger::Use> Ledger::present_use(Use use) {
  if (use.service.empty()) {
    const auto has_it = [&](const model::Service& one) {
      return mounts(*view().spec_of(one), use.target) && !is_one_off(*view().spec_of(one));
    };
    return view().first<model::Service>(has_it) ? std::optional(use) : std::nullopt;
  }
  const auto exists = [&] {
    const store::Row<model::Service> service = view().service_by_name(use.service);
    return service && view().spec_of(*service)->owner == use.stack;
  };
  if (!exists() && use.target != "/anonymous") use.service = main_service_of(use.stack);
  return exists() ? std::optional(use) : std::nullopt;
}

std::string Ledger::main_service_of(const std::string& stack) {
  std::string& last = main_services_[stack];
  const requests::Stack present = requests::read_stack(view(), stack);
  for (const auto& [name, service] : present.services) {
    if (!present.services.contains(last) && is_main(*view().spec_of(*service))) last = name;
  }
  return last;
}

// semantics.md#local-volumes: a slot's node is kept under its service's name, and only a slot without one inherits.
// So a service that gets a former name back returns to what it had then. Slot 0 stands for any.
bool Ledger::keeps_other_node(const Use& use, const Place& home) const {
  return std::ranges::any_of(kept_, [&](const auto& one) {
    return one.first.stack == use.stack && one.first.service == use.service &&
           (use.slot == 0 || one.first.slot == use.slot) && one.second.node != home.node;
  });
}

void Ledger::follow_rename(const std::string& stack, const std::string& from,
                           const std::string& to) {
  main_services_[stack] = to;
  if (from == to) return;
  const auto is_passed = [&](const Use& use, const std::string& service) {
    return use.stack == stack && use.service == service && use.target != "/anonymous";
  };
  std::erase_if(promised_, [&](const auto& one) { return is_passed(one.first, to); });
  for (const auto& [use, promise] : std::map(promised_)) {
    if (use.service.empty() && promise.home.node && !promise.tokens.empty() &&
        tokens_[*promise.tokens.begin()].stack == stack &&
        keeps_other_node({stack, to}, promise.home))
      promised_.erase(use);
    if (!is_passed(use, from)) continue;
    promised_.erase(use);
    if (keeps_other_node({stack, to, use.slot}, promise.home)) continue;
    promised_[{stack, to, use.slot, use.target}] = {promise.tokens, promise.home, true};
    const store::Row<model::Node> node = view().node(promise.home.node);
    if (!node || node->has_left()) follow_leaving(promise.home.node);
  }
}

void Ledger::check_found(const Machines::Container& container, const model::Mount& mount,
                         const Place& place) {
  const std::optional<Use> use = use_of(container, mount, place);
  const auto promise = use ? promised_.find(*use) : promised_.end();
  if (promise == promised_.end() || forked_.contains(place.name)) return;
  const Tokens& found = machines_.disks.at(place);
  if (std::ranges::includes(found, promise->second.tokens)) return;
  check(false,
        fmt::format("{} runs with {}, without the tokens {} of {}",
                    model::task_name(container.task), text_of(place),
                    missing_in(found, promise->second.tokens), text_of(promise->second.home)));
}

void Ledger::check_all() {
  if (const Status sound = data::check(view()); !sound) check(false, sound.error().message);
  for (const auto& [id, container] : machines_.containers) {
    if (!is_heard(container)) continue;
    // semantics.md#local-volumes: a running task stays with its own data, even if a folder that it shares is
    // first written on another node.
    const bool has_own_data = std::ranges::any_of(container.mounts, [&](const auto& one) {
      const std::optional<Use> use = use_of(container, one.first, one.second);
      return use && !use->service.empty() && !machines_.disks.at(one.second).empty();
    });
    for (const auto& [mount, place] : container.mounts) {
      if (!has_own_data || !model::shares_volumes(*container.spec) || !model::is_observed(mount) ||
          !machines_.disks.at(place).empty())
        check_found(container, mount, place);
    }
  }
}

// Replicas of one service that meet on a node share its volumes, as in Swarm. On a share, a container that is
// stopping or cut off can't be kept from writing (volumes.md).
void Ledger::check_writers(const Machines::Container& container, const Place& place) {
  for (const auto& [id, other] : machines_.containers) {
    const bool is_there =
        std::ranges::any_of(other.mounts, [&](const auto& one) { return one.second == place; });
    if (!is_there || id == container.task.id || !is_main(*container.spec) ||
        !is_main(*other.spec) || (!place.node && !is_heard(other)))
      continue;
    check(other.task.service == container.task.service && other.task.slot != container.task.slot,
          fmt::format("{} and {} both write to {}", model::task_name(other.task),
                      model::task_name(container.task), text_of(place)));
  }
}

void Ledger::check_start(const model::Task& task, const model::Mount& mount, const Place& place) {
  const Machines::Container& container = machines_.containers.at(task.id);
  const Tokens& found = machines_.disks.at(place);
  machines_.trace(fmt::format("  {} starts with {} [{}]", model::task_name(task), text_of(place),
                              fmt::join(found, " ")));
  ++checked_starts;
  check_found(container, mount, place);
  check_writers(container, place);
  const std::string& stack = container.spec->owner;
  const auto has_key = [&](const std::string& name) {
    return std::ranges::count(view().cluster()->users, name, &model::User::name) > 0;
  };
  for (const uint64_t token : found) {
    // access.md: as in Docker, administrators' stacks that give a volume the same name share it.
    if (!mount.source.empty() && !has_key(stack) && !has_key(tokens_[token].stack)) continue;
    if (stack == "guest" || tokens_[token].stack == stack || tokens_[token].stack == "guest")
      continue;
    check(false,
          fmt::format("stack {} reads token {} of stack {}", stack, token, tokens_[token].stack));
  }
}

// compose.md#volumes-and-binds: a task that is or was cut off may write first to its folder, after the managers have
// let others start with a new one. If those write too, the folder has two copies.
void Ledger::follow_first_write(const Machines::Container& container, const Place& place) {
  for (const auto& [other, time] : written_unheard_) {
    if (other.name == place.name && other.node != place.node &&
        container.task.meta.created_at <= time)
      forked_.insert(place.name);
  }
  if (!is_heard(container) || abandoned_.contains({container.task.id, place}))
    written_unheard_[place] = machines_.world().now();
}

void Ledger::follow_write(const model::Task& task, const model::Mount& mount, const Place& place) {
  const Machines::Container& container = machines_.containers.at(task.id);
  const Tokens& tokens = machines_.disks.at(place);
  tokens_.push_back({container.spec->owner, machines_.world().now()});
  stacks_with_data_.insert(container.spec->owner);
  machines_.trace(fmt::format("  {} writes {} to {}", model::task_name(task), *tokens.rbegin(),
                              text_of(place)));
  if (model::is_observed(mount) && tokens.size() == 1) follow_first_write(container, place);
  if (doomed_.contains({task.id, place})) given_up_.insert(*tokens.rbegin());
  if (abandoned_.contains({task.id, place}) && !is_heard(container)) return;
  subtract(given_up_, tokens);
  owed_[place] = tokens;
  if (container.spec->labels.contains("skep.backup")) guarded_.insert(place);
  std::optional<Use> use = use_of(container, mount, place);
  if (!use) return;
  if (place.node)
    kept_[{container.spec->owner, task.service_name, task.slot.number, mount.target}] = place;
  if (!is_heard(container)) {
    const std::string& stack = container.spec->owner;
    if (place.node && main_service_of(stack) != task.service_name &&
        keeps_other_node({stack, main_service_of(stack), use->slot}, place))
      return;
    use = present_use(*use).value_or(*use);
  }
  Promise& promise = promised_[*use];
  promise.tokens.insert(tokens.begin(), tokens.end());
  promise.home = place;
  promise.is_inherited &= !is_heard(container);
}

// --- what is given up

void Ledger::release(const Tokens& tokens) {
  for (auto& one : promised_) subtract(one.second.tokens, tokens);
  for (auto& one : owed_) subtract(one.second, tokens);
}

void Ledger::abandon_writers(const Place& place) {
  for (const auto& [id, container] : machines_.containers) abandoned_.emplace(id, place);
}

void Ledger::give_up(const Place& place) {
  machines_.trace("  given up: " + text_of(place));
  Tokens tokens = owed_[place];
  if (const auto found = machines_.disks.find(place); found != machines_.disks.end())
    tokens.insert(found->second.begin(), found->second.end());
  given_up_.insert(tokens.begin(), tokens.end());
  release(tokens);
  abandon_writers(place);
  follow_removal(place);
  guarded_.erase(place);
}

void Ledger::follow_removal(const Place& place) {
  std::erase_if(kept_, [&](const auto& one) { return one.second == place; });
}

void Ledger::order_removal(const std::string& stack, const Place& place) {
  const auto shared = promised_.find({.target = place.name});
  check(shared == promised_.end() || shared->second.home != place ||
            shared->second.tokens.empty() || !present_use(shared->first),
        "another service mounts " + text_of(place) + ", which is being removed");
  for (const uint64_t token : owed_[place]) {
    check(tokens_[token].stack == stack || tokens_[token].stack == "guest",
          fmt::format("stack {} removes token {} of stack {}", stack, token, tokens_[token].stack));
  }
  // volumes.md#remove-or-forget-a-volume: the spare copies go too, with what a cut-off task has written to them.
  if (const data::DataRow row = data::at(view(), place.node, place.name)) {
    for (const model::DataCopy& copy : row->copies) {
      const auto spare = machines_.disks.find({copy.node, place.name});
      if (spare != machines_.disks.end() && copy.state == model::DataCopy::State::spare)
        given_up_.insert(spare->second.begin(), spare->second.end());
    }
  }
  const std::map<Use, Place> kept = kept_;
  give_up(place);
  if (data::is_in_cluster(view().node(place.node))) kept_ = kept;  // the removal may yet fail
  for (const auto& [id, container] : machines_.containers) doomed_.emplace(id, place);
}

void Ledger::check_overwrite(const Place& place) {
  check(!machines_.is_mounted(place), "skep overwrites the mounted volume " + text_of(place));
  if (machines_.is_copy(place) || !machines_.disks.contains(place)) return;
  for (const uint64_t token : machines_.disks.at(place)) {
    const auto has_it = [&](const auto& one) {
      return one.first != place && one.second.contains(token) && !machines_.is_copy(one.first);
    };
    if (!given_up_.contains(token) && std::ranges::none_of(machines_.disks, has_it))
      check(false, fmt::format("skep deletes token {} of {}", token, text_of(place)));
  }
}

// --- what happens

// semantics.md#local-volumes: if a volume is gone from its node, the next task there gets a new one. A machine
// that is gone has no next task, so its replicas must wait.
void Ledger::lose_files(const Place& place) {
  const Tokens& tokens = machines_.disks.at(place);
  given_up_.insert(tokens.begin(), tokens.end());
  const store::Row<model::Node> node = view().node(place.node);
  if (!node || node->has_left()) return;
  for (auto& one : promised_) subtract(one.second.tokens, tokens);
}

// compose.md#volumes-and-binds: if a node is lost before it has reported a first write to a folder, the replica
// leaves, and may stay away.
void Ledger::follow_loss(model::NodeId node) {
  for (const auto& [id, container] : machines_.containers) {
    const store::Row<model::Task> task = view().task(id);
    for (const auto& [mount, place] : container.mounts) {
      if (place.node != node || !task) continue;
      if (!model::is_unwritten(task->status, place.name)) {
        stacks_with_data_.insert(
            container.spec->owner);  // before its node's first look, a folder may have some
        continue;
      }
      release(machines_.disks.at(place));
      abandon_writers(place);
    }
  }
}

// semantics.md#local-volumes: a renamed service doesn't inherit a node that has left the cluster.
void Ledger::follow_leaving(model::NodeId node) {
  std::erase_if(promised_, [&](const auto& one) {
    return one.second.is_inherited && one.second.home.node == node;
  });
}

void Ledger::follow_new_cluster() {
  written_unheard_.clear();
  forked_.clear();
  promised_.clear();
  kept_.clear();
  owed_.clear();
  guarded_.clear();
  for (uint64_t token = 1; token < tokens_.size(); ++token) given_up_.insert(token);
}

void Ledger::follow_move(const Place& from, model::NodeId to) {
  const Place place{to, from.name};
  owed_[place].merge(owed_[from]);
  owed_.erase(from);
  if (guarded_.erase(from) > 0) guarded_.insert(place);
  for (auto& one : promised_) {
    if (one.second.home == from) one.second.home = place;
  }
  for (auto& one : kept_) {
    if (one.second == from) one.second = place;
  }
}

void Ledger::follow_promotion(const standby::Set& before, model::NodeId to, model::WallTime shown) {
  const model::NodeId from = before.latest().node;
  for (const std::string& name : before.names()) {
    Tokens lost = owed_[{from, name}];
    std::erase_if(lost, [&](uint64_t token) { return tokens_[token].time < shown; });
    if (const auto found = machines_.disks.find({to, name}); found != machines_.disks.end())
      subtract(lost, found->second);
    release(lost);
    abandon_writers({from, name});
    follow_move({from, name}, to);
  }
  // standby.md#a-promotion: a project folder whose first write came too late for a copy stays behind.
  const auto is_left = [&](const Place& place) {
    return place.node == from && place.name.ends_with("_folder");
  };
  for (auto& one : promised_) {
    if (is_left(one.second.home)) one.second.tokens.clear();
  }
  for (const auto& one : machines_.disks) {
    if (is_left(one.first)) abandon_writers(one.first);
  }
}

// --- backups

// volumes.md#the-record-of-volumes: lost data keeps its entry only for a label, a copy, or a replica that waits for it.
bool Ledger::is_passed_over(const Place& place) {
  const bool is_lost = place.node && (!data::is_in_cluster(view().node(place.node)) ||
                                      !machines_.disks.contains(place));
  const auto is_awaited = [&](const auto& one) {
    const Use& use = one.first;
    const store::Row<model::Service> service = view().service_by_name(use.service);
    const store::Row<model::ServiceSpec> spec = service ? view().spec_of(*service) : nullptr;
    return one.second == place && spec && spec->owner == use.stack &&
           model::volume_policy(*spec) == model::VolumePolicy::pin &&
           std::ranges::count(spec->task.container.mounts, use.target, &model::Mount::target) > 0;
  };
  // A restore leaves a replica's place as it is, even if it brings files that the replica has never had.
  const auto is_promised = [&](const auto& one) {
    return one.second.home == place && !one.second.tokens.empty();
  };
  return is_lost && !guarded_.contains(place) &&
         (std::ranges::none_of(kept_, is_awaited) || std::ranges::none_of(promised_, is_promised));
}

const StoredBackup& Ledger::back_up(const Backups::Fails& fails) {
  const std::map<Use, Promise> promised = promised_;
  const uint64_t tokens_before = tokens_.size();
  std::map<Place, Tokens> owed = owed_;
  const StoredBackup& made = backups_.back_up(fails);
  Tokens saved;
  auto& holders = holders_.emplace_back();
  for (const backup::Entry& entry : made.manifest.entries) {
    const Tokens& tokens = backups_.tokens_of(entry);
    machines_.trace(fmt::format("  has {} [{}]", entry.item.title(), fmt::join(tokens, " ")));
    saved.insert(tokens.begin(), tokens.end());
    if (entry.item.node) guarded_.insert({entry.item.node, entry.item.name});
    holders.emplace_back();
    for (const auto& [use, promise] : promised) {
      if (promise.home == place_of(entry.item.node, entry.item.name, entry.item.driver) &&
          !promise.tokens.empty())
        holders.back().push_back(use);
    }
  }
  for (const backup::Failure& one : made.manifest.failures)
    machines_.trace("  lacks " + one.what + ": " + one.why);
  Tokens owed_before;
  for (auto& one : owed) owed_before.merge(one.second);
  for (auto [place, tokens] : made.manifest.is_complete() ? owed_ : decltype(owed_)()) {
    std::erase_if(tokens, [&](uint64_t token) {
      return token >= tokens_before || !owed_before.contains(token);
    });
    if (!std::ranges::includes(saved, tokens) && !is_passed_over(place))
      check(false, fmt::format("a complete backup lacks the tokens {} of {}",
                               missing_in(saved, tokens), text_of(place)));
  }
  return made;
}

Result<backup::RestorePlan> Ledger::restore(size_t backup, const backup::RestoreWish& wish,
                                            const Backups::Fails& fails) {
  const StoredBackup& from = backups_.stored[backup];
  const std::vector<backup::Entry>& entries = from.manifest.entries;
  std::map<size_t, Place> filled;
  std::set<Place> unlabelled;
  backups_.on_fill = [&](const Place& place, size_t entry) {
    machines_.trace("  fills " + text_of(place) + " from " + entries[entry].item.title());
    if (owed_[place].empty()) unlabelled.insert(place);
    const std::map<Use, Place> kept = kept_;
    give_up(place);
    kept_ = kept;
    filled[entry] = place;
    for (const uint64_t token : owed_[place] = backups_.tokens_of(entries[entry]))
      tokens_[token].time = machines_.world().now();
    for (const model::ServiceMount& mount : entries[entry].item.mounts)
      stacks_with_data_.insert(mount.stack);
  };
  bool is_written = false;
  backups_.on_written = [&](const backup::RestorePlan& plan) {
    is_written = true;
    follow_restore(backup, filled, &plan);
  };
  const Result<backup::RestorePlan> plan = backups_.restore(from, wish, fails);
  check(!plan || !plan->left_out.empty() || !wish.is_whole() || filled.size() == entries.size(),
        "a restore of everything has left a volume out, and doesn't say so");
  if (is_written) return plan;
  // backups.md#choosing-volumes: a new volume is saved once a label asks for that. A restore that fails
  // has brought back none.
  for (const Place& place : unlabelled) {
    if (!machines_.is_mounted(place)) owed_.erase(place);
  }
  follow_restore(backup, filled, nullptr);
  return plan;
}

// `plan` is null if the restore has failed before its writes.
void Ledger::follow_restore(size_t backup, const std::map<size_t, Place>& filled,
                            const backup::RestorePlan* plan) {
  const auto is_restored = [&](const Use& use) {
    return plan &&
           (plan->left_out.empty() ||
            std::ranges::any_of(plan->stacks, [&](const model::StackChange& stack) {
              return std::ranges::count(stack.services, use.service, &model::ServiceSpec::name) > 0;
            }));
  };
  for (const auto& [entry, place] : filled) {
    // A replica whose folder is unwritten follows the restored one, whatever it writes as it stops.
    for (const auto& [other, tokens] : machines_.disks) {
      if (plan && other != place && other.name == place.name && tokens.empty())
        abandon_writers(other);
    }
    const backup::Item& item = backups_.stored[backup].manifest.entries[entry].item;
    for (const model::ServiceMount& mount : item.mounts) {
      for (const backup::Holder& one : item.holders) {
        if (plan && one.service == mount.service)
          kept_[{mount.stack, one.service, one.slot, item.name}] = place;
      }
    }
    for (const Use& saved : holders_[backup][entry]) {
      // The person has asked for the replica to go back to the backup, wherever it has written since.
      const std::optional<Use> use = present_use(saved);
      Promise& promise = promised_[use.value_or(saved)];
      if (promise.home != place) {
        abandon_writers(promise.home);
        promise = {};
      }
      if (!use || !is_restored(*use)) continue;
      for (const auto& [id, container] : machines_.containers) {
        for (const auto& [mount, other] : container.mounts) {
          if (other != place && present_use(use_of(container, mount, other).value_or(Use())) == use)
            abandoned_.emplace(id, other);
        }
      }
      // What was given up or lost since the fill is no longer promised.
      promise = {machines_.disks.contains(place) ? owed_[place] : Tokens(), place};
      if (place.node && !use->service.empty()) kept_[*use] = place;
    }
  }
}

}  // namespace skep::sim
