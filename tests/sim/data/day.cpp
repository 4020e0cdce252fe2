// The first node is the manager, and is never lost but with the whole cluster.
// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/data/day.hpp"

#include <fmt/core.h>

#include <algorithm>

#include "core/data/moves.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/store/volumes.hpp"
#include "features/standby/rules/standing.hpp"
#include "tests/sim/data/stacks.hpp"
#include "tests/sim/data/standbys.hpp"

namespace skep::sim {
namespace {

using model::NodeAvailability;
using model::Operation;

constexpr int kSteps = 50;
constexpr size_t kNodesMax = 7;

class Day {
 public:
  Day(uint64_t seed, bool traces, Counts& counts) : random_(seed), counts_(counts) {
    if (traces) machines_.trace = [](const std::string& text) { fmt::print("{}\n", text); };
    machines_.writes_by_chance = [this] { return random_.per_mille(200); };
    machines_.next_fault = [this] {
      return static_cast<Fault>(random_.per_mille(faults_per_mille_) ? random_.between(1, 4) : 0);
    };
    standbys_.trace = [this](const std::string& text) { trace("  " + text); };
    standbys_.steps_before_crash = [this](size_t steps) { return random_.below(steps + 1); };
    standbys_.on_hand_over = std::bind_front(&Day::follow_hand_over, this);
    operations_.on_found = std::bind_front(&Ledger::follow_move, &ledger_);
    operations_.on_commit = std::bind_front(&Day::follow_operation, this);
    backups_.meanwhile = std::bind_front(&Day::meanwhile, this);
    list_steps();
  }

  std::optional<std::string> run() {
    for (int done = 0; done < kSteps && !ledger_.failure(); ++done) {
      faults_per_mille_ = random_.per_mille(300) ? 200 : 0;
      take_step(steps_.size());
      if (random_.per_mille(400)) {
        go_on(random_.below(8));
      } else {
        go_on(60);
        if (random_.per_mille(600)) machines_.settle();
      }
      ledger_.check_all();
    }
    if (!ledger_.failure()) check_recovery();
    counts_["starts"] += ledger_.checked_starts;
    return ledger_.failure();
  }

 private:
  test::World& world() { return machines_.world(); }
  const store::View& view() const { return machines_.view(); }
  void trace(const std::string& text) const { machines_.trace(text); }
  std::string name_of(size_t index) const { return machines_.node(index)->description.hostname; }

  // --- the course of a day

  void list_steps() {
    const auto add = [&](int weight, auto step, auto* object) {
      steps_.insert(steps_.end(), weight, std::bind_front(step, object));
    };
    for (const auto& [weight, step] : {std::pair(8, &Stacks::deploy),
                                       {4, &Stacks::rename_service},
                                       {2, &Stacks::edit},
                                       {3, &Stacks::scale},
                                       {1, &Stacks::roll_back},
                                       {1, &Stacks::remove},
                                       {3, &Stacks::remove_with_volumes},
                                       {2, &Stacks::toggle_guest},
                                       {4, &Stacks::run_command},
                                       {6, &Stacks::end_command},
                                       {has_standbys_ ? 2 : 0, &Stacks::toggle_standby}})
      add(weight, step, &stacks_);
    for (const auto& [weight, step] : {std::pair(8, &Day::write),
                                       {2, &Day::crash_task},
                                       {5, &Day::change_availability},
                                       {2, &Day::fill_disk},
                                       {1, &Day::rename_node},
                                       {5, &Day::toggle_node},
                                       {2, &Day::replace_node},
                                       {2, &Day::elect},
                                       {7, &Day::move},
                                       {1, &Day::call_off},
                                       {1, &Day::start_anew},
                                       {2, &Day::remove_volume},
                                       {1, &Day::harm_volume},
                                       {2, &Day::abandon_restore},
                                       {has_standbys_ ? 5 : 0, &Day::switch_over},
                                       {has_standbys_ ? 6 : 0, &Day::promote},
                                       {has_standbys_ ? 3 : 0, &Day::convert}})
      add(weight, step, this);
    steps_beside_jobs_ = steps_.size();
    for (const auto& [weight, step] : {std::pair(8, &Day::back_up),
                                       {7, &Day::restore},
                                       {1, &Day::lose_cluster},
                                       {2, &Day::start_over},
                                       {2, &Day::check_resumption}})
      add(weight, step, this);
  }

  void take_step(size_t among) {
    steps_[random_.below(among)]();
    ledger_.check_all();
  }

  // Returns whether anything has changed, or a job is running.
  bool tick() {
    const uint64_t entries = world().entries();
    std::vector<model::TaskId> tasks;
    view().each_task([&](const store::Row<model::Task>& task) {
      if (!task->ended()) tasks.push_back(task->id);
    });
    bool is_busy = false;
    for (const model::TaskId id : tasks) {
      const store::Row<model::Task> task = view().task(id);
      const bool is_slow = task && task->status.state < task->desired &&
                           !store::is_silent(view(), task->node) && random_.per_mille(300);
      is_busy |= is_slow;
      if (!is_slow) machines_.obey(id);
    }
    is_busy |= operations_.step();
    is_busy |= has_standbys_ && standbys_.step();
    is_busy |= entries != world().entries();
    if (is_busy) ledger_.check_all();
    return is_busy;
  }

  void go_on(uint64_t ticks) {
    for (; ticks > 0 && !ledger_.failure() && tick(); --ticks) {
      if (random_.per_mille(60)) write();
      if (random_.per_mille(faults_per_mille_ / 4)) elect();
      if (random_.per_mille(40)) deliver_late_requests();
    }
  }

  void deliver_late_requests() {
    operations_.resume();
    standbys_.resume();
  }

  bool meanwhile() {
    if (faults_per_mille_ == 0) return true;
    if (random_.per_mille(200)) take_step(steps_beside_jobs_);
    go_on(random_.below(6));
    return !random_.per_mille(40);
  }

  void come_to_rest() {
    faults_per_mille_ = 0;
    for (int round = 0; round < 2; ++round) {
      for (int left = 200; left > 0 && tick();) --left;
      machines_.settle();
    }
  }

  // --- choices

  template <class Range>
  const auto& some_of(const Range& range) {
    return *std::next(range.begin(), static_cast<long>(random_.below(range.size())));
  }
  // The index of a node that is still in the cluster.
  size_t some_node() {
    const size_t index = random_.below(world().nodes());
    return machines_.node(index) && !machines_.node(index)->has_left() ? index : 0;
  }
  // A volume on a node, or nullopt.
  std::optional<Place> some_place() {
    if (machines_.disks.empty()) return std::nullopt;
    const Place& place = some_of(machines_.disks).first;
    return place.node ? std::optional(place) : std::nullopt;
  }
  data::DataRow some_lost_data() {
    std::vector<data::DataRow> rows;
    data::each(view(), [&](const data::DataRow& row) {
      if (!row->shared && store::is_silent(view(), row->node)) rows.push_back(row);
    });
    return rows.empty() ? nullptr : some_of(rows);
  }
  std::optional<standby::Set> some_set(const std::function<bool(const standby::Set&)>& fits) {
    std::vector<standby::Set> sets = standby::sets_in(view());
    std::erase_if(sets,
                  [&](const standby::Set& set) { return set.latest().retired || !fits(set); });
    return sets.empty() ? std::nullopt : std::optional(some_of(sets));
  }
  Backups::Fails some_failures() {
    const uint64_t per_mille = faults_per_mille_;
    return [this, per_mille](const std::string&) { return random_.per_mille(per_mille); };
  }

  // --- containers

  void write() {
    if (!machines_.containers.empty()) machines_.write_data(some_of(machines_.containers).first);
  }

  void crash_task() {
    if (machines_.containers.empty()) return;
    const model::Task task = some_of(machines_.containers).second.task;
    if (store::is_silent(view(), task.node)) return;
    trace("crash " + model::task_name(task));
    machines_.containers.erase(task.id);
    machines_.obey(task.id);
  }

  // --- nodes

  void change_availability() {
    const size_t index = some_node();
    NodeAvailability next = NodeAvailability::active;
    if (machines_.node(index)->spec.availability == next)
      next = random_.per_mille(600) ? NodeAvailability::drain : NodeAvailability::pause;
    trace((next == NodeAvailability::active  ? "activate "
           : next == NodeAvailability::drain ? "drain "
                                             : "pause ") +
          name_of(index));
    must(world().set_availability(index, next));
  }

  void fill_disk() {
    const size_t index = some_node();
    trace((machines_.check_room(world().node(index)) ? "fill the disk of " : "make room on ") +
          name_of(index));
    machines_.toggle_full_disk(index);
  }

  void rename_node() {
    const size_t index = some_node();
    const std::string name = fmt::format("node{}", random_.between(1, kNodesMax));
    trace("rename " + name_of(index) + " to " + name);
    machines_.rename(index, name);
  }

  void lose(size_t index) {
    const bool has_power = random_.per_mille(600);
    trace((has_power ? "cut off " : "power off ") + name_of(index));
    ledger_.follow_loss(world().node(index));
    has_power ? world().lose(index) : machines_.power_off(index);
  }

  void toggle_node() {
    const size_t index = some_node();
    if (index == 0) return;
    if (!machines_.node(index)->is_down()) return lose(index);
    trace("regain " + name_of(index));
    machines_.regain(index);
  }

  // A node leaves or is removed. Its machine joins again, or a new one does, perhaps under its host name.
  void replace_node() {
    const size_t index = some_node();
    if (index == 0 || world().nodes() == kNodesMax) return;
    const model::NodeId id = world().node(index);
    const bool is_same = random_.per_mille(500), is_removed = random_.per_mille(600);
    const std::string hostname = is_same || random_.per_mille(500) ? name_of(index) : "";
    trace(fmt::format("{} {}, and {} joins{}", name_of(index), is_removed ? "is removed" : "leaves",
                      is_same ? "it" : "a new machine",
                      hostname.empty() ? "" : " under that name"));
    ledger_.follow_loss(id);
    ledger_.follow_leaving(id);
    if (is_removed) must(world().ask(requests::remove_node, id, /*force=*/true, world().now()));
    if (!is_removed) world().ask(requests::node_left, id);
    if (is_same) return machines_.rejoin(index, hostname);
    std::erase_if(machines_.containers,
                  [&](const auto& one) { return one.second.task.node == id; });
    std::erase_if(machines_.disks, [&](const auto& one) {
      if (one.first.node == id) ledger_.lose_files(one.first);
      return one.first.node == id;
    });
    machines_.join(hostname);
  }

  void elect() {
    trace("elect a leader");
    world().forget_and_replan();
    operations_.abandon();
    standbys_.abandon();
  }

  // --- volumes

  void follow_operation(const Operation& operation) {
    const bool is_move = operation.kind == Operation::Kind::move;
    ++counts_[is_move                                     ? "moves"
              : operation.kind == Operation::Kind::remove ? "removals"
                                                          : "conversions"];
    for (const std::string& name : is_move ? operation.volumes : std::vector<std::string>())
      ledger_.follow_move({operation.node, name}, operation.to);
    if (operation.kind == Operation::Kind::remove)
      ledger_.follow_removal({operation.node, operation.volumes[0]});
  }

  void move() {
    const std::optional<Place> from = some_place();
    const size_t to = some_node();
    if (!from || model::names_a_bind(from->name) || machines_.is_spare(*from) ||
        machines_.is_copy(*from))
      return;
    const auto begun = operations_.begin({.volumes = {from->name},
                                          .node = from->node,
                                          .kind = Operation::Kind::move,
                                          .to = world().node(to)});
    trace(fmt::format("move {} to {}: {}", ledger_.text_of(*from), name_of(to),
                      test::outcome(begun)));
  }

  void call_off() {
    const auto running = view().first<Operation>(
        [](const Operation& one) { return one.kind != Operation::Kind::hold && !one.has_ended(); });
    if (running)
      trace("call off " + running->purpose + ": " +
            test::outcome(operations_.call_off(running->id)));
  }

  // As docs/reference/backups.md#when-a-node-is-lost-for-good says for data without a backup.
  void start_anew() {
    const data::DataRow lost = some_lost_data();
    if (!lost || model::names_a_bind(lost->name)) return;
    const model::NodeId to = lost->heir ? lost->heir : world().node(some_node());
    const auto names = data::volumes_to_move(view(), lost->name, lost->node, to);
    if (!names || store::is_silent(view(), to)) return;
    trace("start anew with " + ledger_.text_of({to, lost->name}) + " for " +
          ledger_.text_of({lost->node, lost->name}));
    for (const std::string& name : *names) {
      for (const data::DataRow& row : data::named(view(), name)) {
        if (row->node == lost->node || row->heir == to) ledger_.give_up({row->node, name});
      }
      must(machines_.create({to, name}));
    }
    if (lost->heir) return;
    const auto done = operations_.begin(
        {.volumes = {lost->name}, .node = lost->node, .kind = Operation::Kind::redirect, .to = to});
    trace("  " + test::outcome(done));
    counts_["redirects"] += done.has_value();
  }

  void remove_volume() {
    if (const data::DataRow lost = random_.per_mille(300) ? some_lost_data() : nullptr) {
      const Place place{lost->node, lost->name};
      trace("forget " + ledger_.text_of(place));
      ledger_.give_up(place);
      return must(machines_.remove(place, /*keeps_files=*/true));
    }
    const std::optional<Place> place = some_place();
    if (!place || machines_.is_mounted(*place) || model::names_a_bind(place->name)) return;
    trace("remove " + ledger_.text_of(*place));
    ledger_.give_up(*place);
    machines_.remove_on_node(*place);
  }

  // A disk may lose a volume. A full one costs a mounted volume its snapshots, and a lost database its marks.
  void harm_volume() {
    const std::optional<Place> place = some_place();
    if (!place) return;
    Machines::Extras& extras = machines_.extras[*place];
    if (!machines_.is_mounted(*place)) {
      trace("lose the files of " + ledger_.text_of(*place));
      ledger_.lose_files(*place);
      machines_.disks.erase(*place);
    } else if (random_.per_mille(500)) {
      trace("delete the snapshots of " + ledger_.text_of(*place));
      extras.snapshots.clear();
    } else {
      trace("forget the marks of " + ledger_.text_of(*place));
      extras.mark = {};
      extras.data = {};
    }
  }

  // --- standbys

  void follow_hand_over(const standby::Set& before, const model::StandbyChange& job) {
    const bool is_promotion = job.job == model::StandbyChange::Job::promote;
    ++counts_[is_promotion ? "promotions" : "switches"];
    if (is_promotion)
      return ledger_.follow_promotion(before, job.node, shown_.at(before.rows[0]->id));
    for (const std::string& name : before.names())
      ledger_.follow_move({before.latest().node, name}, job.node);
  }

  void switch_over() {
    const size_t index = some_node();
    if (const auto set = some_set([](const standby::Set&) { return true; }))
      trace(fmt::format("switch {} to {}: {}", set->latest().set, name_of(index),
                        test::outcome(standbys_.wish(*set, world().node(index)))));
  }

  void promote() {
    const auto victim = some_set([&](const standby::Set& one) {
      return one.latest().node != world().node(0) && standby::is_up(view(), one.latest().node);
    });
    if (victim && random_.per_mille(500)) lose(world().index_of(victim->latest().node));
    const auto set =
        some_set([&](const standby::Set& one) { return standby::may_be_promoted(view(), one); });
    if (!set) return;
    const standby::Standing standing = standby::standing_of(view(), *set, world().now());
    const store::Row<model::Node> node = view().node(set->latest().node);
    const Status begun = standbys_.promote(*set);
    trace("promote " + set->latest().set + ": " + test::outcome(begun));
    if (begun)
      shown_[set->rows[0]->id] =
          (node && node->status.down_since ? node->status.down_since : world().now()) +
          -standing.age;
  }

  void convert() {
    const auto set = some_set([](const standby::Set& one) { return !one.is_checked(); });
    if (!set) return;
    const auto begun = operations_.begin(
        {.volumes = set->names(), .node = set->latest().node, .kind = Operation::Kind::convert});
    trace("convert " + set->latest().set + ": " + test::outcome(begun));
  }

  // --- backups

  void back_up() {
    trace(fmt::format("backup {}", backups_.stored.size()));
    machines_.obey();  // compose.md: a node takes a few seconds to see a first write to a folder
    const bool is_complete = ledger_.back_up(some_failures()).manifest.is_complete();
    ++counts_[is_complete ? "complete backups" : "partial backups"];
  }

  void restore_from(size_t backup, const backup::RestoreWish& wish) {
    trace(fmt::format("restore {} from backup {}",
                      wish.is_whole() ? "all" : wish.stack + wish.volume, backup));
    for (const auto& [from, to] : wish.substitutes) trace("  with " + to + " for " + from);
    const Result<backup::RestorePlan> plan = ledger_.restore(backup, wish, some_failures());
    trace("  restore: " + test::outcome(plan));
    if (!plan) return;
    for (const model::StackChange& stack : plan->stacks) {
      for (const model::ServiceSpec& spec : stack.services) trace("  created " + spec.name);
    }
    for (const std::string& text : plan->notes) trace("  note: " + text);
    for (const std::string& text : plan->left_out) trace("  left out: " + text);
    ++counts_[plan->left_out.empty() ? "whole restores" : "other restores"];
  }

  void restore() {
    const size_t count = backups_.stored.size();
    if (count == 0) return;
    const size_t backup = count - 1 - random_.below(std::min<size_t>(count, 3));
    const std::vector<backup::Entry>& entries = backups_.stored[backup].manifest.entries;
    backup::RestoreWish wish;
    if (entries.empty() || random_.per_mille(550)) {
      wish.stack = stacks_.some_stack();
    } else if (random_.per_mille(850)) {
      wish.volume = some_of(entries).item.name;
    }
    for (const backup::Entry& entry : entries) {
      const store::Row<model::Node> next = machines_.node(some_node());
      if (entry.item.node && store::is_silent(view(), entry.item.node) && next->is_ready() &&
          random_.per_mille(800))
        wish.substitutes.emplace(entry.item.hostname, next->description.hostname);
    }
    restore_from(backup, wish);
  }

  // A user removes a stack with its volumes, deploys it anew, and wants a volume back. By chance, these steps
  // would rarely meet on one stack.
  void start_over() {
    back_up();
    const std::vector<backup::Entry>& entries = backups_.stored.back().manifest.entries;
    if (entries.empty()) return;
    const backup::Item item = some_of(entries).item;
    stacks_.focus = item.mounts.empty() ? "" : item.mounts.front().stack;
    for (const auto step : {&Stacks::remove_with_volumes, &Stacks::rename_service}) {
      (stacks_.*step)();
      go_on(60);
      take_step(steps_beside_jobs_);
    }
    stacks_.focus.clear();
    restore_from(backups_.stored.size() - 1, {.volume = item.name});
  }

  void abandon_restore() {
    const auto mark = view().first<Operation>([](const Operation& one) { return one.lasting; });
    if (!mark) return;
    trace("abandon a restore");
    must(machines_.write(data::end_hold, mark->id));
  }

  void lose_cluster() {
    if (backups_.stored.empty()) return;
    trace("lose the cluster");
    operations_.abandon();
    standbys_.abandon();
    machines_.replace_cluster(random_.between(2, 4), random_.per_mille(500) ? "node" : "new");
    if (random_.per_mille(500)) machines_.disks.clear();  // the shares too
    ledger_.follow_new_cluster();
    restore_from(backups_.stored.size() - 1, {});
  }

  // --- that things go on

  std::set<std::string> running_replicas() const {
    std::set<std::string> names;
    for (const auto& [id, container] : machines_.containers) {
      if (ledger_.is_heard(container))
        names.insert(container.spec->name + "." + container.task.slot.str());
    }
    return names;
  }

  void check_resumption() {
    come_to_rest();
    const std::set<std::string> before = running_replicas();
    const bool moves = random_.per_mille(500);
    trace("all is at rest");
    faults_per_mille_ = moves ? 100 : 0;
    moves ? move() : back_up();
    while (operations_.step()) machines_.obey();
    come_to_rest();
    const std::set<std::string> after = running_replicas();
    view().each_task([&](const store::Row<model::Task>& task) {
      if (task->wanted() && !task->node)
        trace("  " + model::task_name(*task) + ": " + task->status.conditions.error());
    });
    for (const std::string& name : before)
      ledger_.check(after.contains(name) || name.find("-run-") != name.npos,
                    name + " doesn't start again");
  }

  void check_free_replicas() {
    if (!view().first<model::Node>([](const model::Node& node) {
          return node.is_ready() && node.spec.availability == NodeAvailability::active;
        }))
      return;
    view().each_task([&](const store::Row<model::Task>& task) {
      const store::Row<model::ServiceSpec> spec = view().spec_of(*task);
      const auto is_folder = [](const model::Mount& mount) { return mount.target == "/folder"; };
      // semantics.md#placement-groups: a group stays on a node that is paused.
      const auto holds_group = [&](const auto& one) {
        return one.second.spec->owner == spec->owner && model::shares_volumes(*spec) &&
               view().node(one.second.task.node)->spec.availability == NodeAvailability::pause;
      };
      // backups.md: only a person deletes the spare copy that their move has left.
      const auto has_spare = [&](const model::Mount& mount) {
        return std::ranges::any_of(
            data::copies_in_the_way(view(), mount.source),
            [](const auto& one) { return one.second.state == model::DataCopy::State::spare; });
      };
      if (task->wanted() && !task->node && !task->slot.node && !is_one_off(*spec) &&
          std::ranges::none_of(spec->task.container.mounts, has_spare) &&
          std::ranges::none_of(machines_.containers, holds_group) &&
          !ledger_.has_had_data(spec->owner) &&
          std::ranges::all_of(spec->task.container.mounts, is_folder))
        ledger_.check(false, model::task_name(*task) + " has no data, but " +
                                 task->status.conditions.error());
    });
  }

  void check_standby(const standby::Set& set, model::WallTime calm_since) {
    const model::Standby& row = set.latest();
    ledger_.check(!row.retired, "the retired standby of " + row.set + " stays");
    if (row.retired) return;
    const standby::Standing standing = standby::standing_of(view(), set, world().now());
    const bool has_reason =
        standing.problem && (row.failure || standing.state != standby::Standing::State::behind ||
                             !standby::choose_target(view(), set, world().now()));
    ledger_.check(standing.state == standby::Standing::State::ok || has_reason,
                  row.set + " stays " +
                      std::string(standby::kStateNames[static_cast<size_t>(standing.state)]));
    // standby.md: a copy never replaces other data of its name.
    ledger_.check(row.ended_at < calm_since || store::is_silent(view(), row.node) ||
                      row.failure.kind != model::StandbyFailure::Kind::other ||
                      row.failure.text.find("with other data") != std::string::npos,
                  row.set + " keeps failing: " + row.failure.text);
  }

  void check_recovery() {
    trace("the faults end");
    deliver_late_requests();
    while (view().first<Operation>(std::mem_fn(&Operation::lasting))) abandon_restore();
    for (size_t index = 0; index < world().nodes(); ++index) {
      const store::Row<model::Node> node = machines_.node(index);
      if (!node || node->has_left()) continue;
      if (!machines_.check_room(node->id)) machines_.toggle_full_disk(index);
      if (node->is_down()) machines_.regain(index);
    }
    const model::WallTime calm_since = world().now() + std::chrono::minutes(5);
    come_to_rest();
    for (int round = has_standbys_ ? 5 : 1; round > 0; --round) {
      world().pass(std::chrono::minutes(5));
      for (int left = 200; left > 0 && tick();) --left;
    }
    ledger_.check_all();
    view().each<Operation>([&](const store::Row<Operation>& one) {
      ledger_.check(one->has_ended(), one->purpose + " doesn't end");
    });
    for (const standby::Set& set : standby::sets_in(view())) check_standby(set, calm_since);
    check_free_replicas();
  }

  Random random_;
  Counts& counts_;
  const bool has_standbys_ = random_.per_mille(500);
  Machines machines_{3};
  Operations operations_{machines_};
  Standbys standbys_{machines_};
  Backups backups_{machines_};
  Ledger ledger_{machines_, backups_};
  Stacks stacks_{machines_, ledger_, operations_, random_, has_standbys_};
  std::vector<std::function<void()>> steps_;  // each as often as its weight says
  size_t steps_beside_jobs_ = 0;  // so many of them may come during a backup or a restore
  uint64_t faults_per_mille_ = 0;
  std::map<model::StandbyId, model::WallTime> shown_;  // a promotion may lose what is newer
};

}  // namespace

std::optional<std::string> run_day(uint64_t seed, bool traces, Counts& counts) {
  return Day(seed, traces, counts).run();
}

}  // namespace skep::sim
