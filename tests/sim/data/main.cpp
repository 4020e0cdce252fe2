// skep_sim_data: random days of a cluster with data, checked against a model of what its user expects.
//
// The steps: deploy, edit, roll back, scale, drain, move, rename, remove, crash, back up, lose a node,
// lose the cluster, restore. Volumes are of every kind (machines.hpp). The model knows nothing of the record. It checks:
//
//   1. A backup that says complete has every token that was written, unless the user has given it up.
//   2. A replica that is to stay with its data never starts without the tokens that it had. After a
//      restore, those are the tokens that it had when the backup was made.
//   3. A restore that leaves nothing out puts all tokens of the backup somewhere.
//   4. A replica whose only mount is a folder to which nobody has ever written doesn't wait for a node.
//
// Each seed has a second day, on which most services have a standby. Containers then go on writing while their
// node is cut off, leaders stall in the middle of a job, and requests are lost or late. A switch changes none of the
// promises above, and a promotion gives up only the tokens that are newer than the age which skep showed. Also:
//
//   5. No job deletes the last volume that has a token, or replaces the files of a live volume.
//   6. When the faults end, each standby catches up or says why it can't.
// SPDX-License-Identifier: Apache-2.0
#include <fmt/core.h>

#include <algorithm>
#include <cinttypes>
#include <csignal>
#include <random>

#include "core/base/text.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/rules/modes.hpp"
#include "core/rules/project_folders.hpp"
#include "core/scheduler/outages.hpp"
#include "core/store/volume_records.hpp"
#include "core/store/volumes.hpp"
#include "features/standby/rules/standing.hpp"
#include "tests/sim/data/machines.hpp"
#include "tests/sim/data/promises.hpp"
#include "tests/sim/data/standbys.hpp"
#include "tests/sim/random.hpp"

namespace skep::sim {
namespace {

constexpr int kSteps = 40;
constexpr size_t kServicesMax = 3, kNodesMax = 6;
constexpr const char* kKinds[] = {"named",  "anonymous", "by-slot", "by-node", "bind",  "device",
                                  "plugin", "nfs",       "cloud",   "folder",  "folder"};
constexpr const char* kStandbyKinds[] = {"named",   "by-slot",   "by-slot", "anonymous", "named",
                                         "by-slot", "anonymous", "nfs",     "plugin",    "bind"};

struct Counts {
  uint64_t complete = 0, partial = 0, whole_restores = 0, other_restores = 0, starts = 0;
  uint64_t switches = 0, promotions = 0;
};

class Day {
 public:
  enum class Kind : uint8_t { plain, with_standbys };

  Day(uint64_t seed, Kind kind, bool traces, Counts& counts)
      : random_(seed),
        has_standbys_(kind == Kind::with_standbys),
        traces_(traces),
        counts_(counts) {
    standbys_.trace = [this](const std::string& text) { trace("  " + text); };
    standbys_.next_fault = [this] {
      return static_cast<Standbys::Fault>(
          random_.per_mille(faults_per_mille_) ? random_.between(1, 4) : 0);
    };
    standbys_.steps_before_crash = [this](size_t steps) { return random_.below(steps + 1); };
    standbys_.on_overwrite = std::bind_front(&Day::check_overwrite, this);
    standbys_.on_hand_over = std::bind_front(&Day::follow_hand_over, this);
    machines_.on_create = [this](const Place& place) { owed_.erase(place); };
    machines_.writes_to_folder = [this] { return random_.per_mille(150); };
    machines_.on_mount = std::bind_front(&Day::check_start, this);
    machines_.on_write = [this](const model::Task& task, const model::Mount& mount,
                                const Place& place) {
      const Tokens& tokens = machines_.disks[place];
      owed_[place].insert(*tokens.rbegin());
      writers_.insert(task.service_name);
      const Use use{task.service_name, task.slot.number, mount.target};
      if (!task.wanted() && is_too_late(task, place, promised_[use])) return;
      if (!task.slot.node) promised_[last_writers_[place] = use] = tokens;
    };
  }

  std::optional<std::string> run() {
    using Step = void (Day::*)();
    constexpr std::pair<int, Step> kWeights[] = {
        {6, &Day::deploy},        {3, &Day::scale},        {3, &Day::drain},
        {3, &Day::move},          {1, &Day::rename},       {2, &Day::remove_service},
        {2, &Day::crash},         {8, &Day::back_up},      {3, &Day::toggle_node},
        {1, &Day::destroy_node},  {2, &Day::give_up},      {1, &Day::delete_on_node},
        {4, &Day::restore_stack}, {2, &Day::lose_cluster}, {1, &Day::elect},
        {3, &Day::edit},          {1, &Day::roll_back},    {1, &Day::write}};
    constexpr std::pair<int, Step> kStandbyWeights[] = {
        {4, &Day::deploy},   {14, &Day::write_data}, {6, &Day::switch_over},
        {10, &Day::promote}, {5, &Day::toggle_node}, {2, &Day::toggle_label},
        {2, &Day::convert},  {1, &Day::harm_volume}};
    std::vector<Step> steps;
    for (const auto& [weight, step] : kWeights) steps.insert(steps.end(), weight, step);
    for (const auto& [weight, step] : kStandbyWeights)
      steps.insert(steps.end(), has_standbys_ ? weight : 0, step);
    for (int done = 0; done < kSteps && !failure_; ++done) {
      const std::map<Place, Tokens> before =
          has_standbys_ ? machines_.disks : std::map<Place, Tokens>();
      (this->*steps[random_.below(steps.size())])();
      for (const auto& [place, tokens] : before) {
        const auto now = machines_.disks.find(place);
        if (now == machines_.disks.end() || !std::ranges::includes(now->second, tokens))
          given_up_.insert(tokens.begin(), tokens.end());
      }
      if (has_standbys_) run_jobs();
      if (!has_standbys_ || random_.per_mille(600)) machines_.settle();
      if (!has_standbys_) check_free_replicas();
    }
    if (has_standbys_ && !failure_) check_recovery();
    return failure_;
  }

 private:
  test::World& world() { return machines_.world(); }
  const store::View& view() const { return machines_.view(); }
  void trace(const std::string& text) const {
    if (traces_) fmt::print("{}\n", text);
  }
  void check(bool holds, const std::string& what) {
    if (!holds && !failure_) failure_ = what;
  }
  std::string text_of(const Place& place) const {
    const store::Row<model::Node> node = view().node(place.node);
    return place.name + "@" +
           (node         ? node->description.hostname
            : place.node ? "(removed)"
                         : "(share)");
  }

  // --- choices

  store::Row<model::Service> some_service() {
    return view().service_by_name(fmt::format("s{}", random_.below(kServicesMax)));
  }
  // The index of a node that is still in the cluster. The manager is the first.
  size_t some_node() {
    const size_t index = random_.below(world().nodes());
    return machines_.node(index) ? index : 0;
  }
  std::optional<Place> some_place(const std::map<Place, Tokens>& among) {
    if (among.empty()) return std::nullopt;
    const Place& place =
        std::next(among.begin(), static_cast<long>(random_.below(among.size())))->first;
    return place.node ? std::optional(place) : std::nullopt;
  }
  Machines::Fails some_failures() {
    const uint64_t per_mille = random_.per_mille(250) ? 300 : 0;
    return [this, per_mille](const std::string&) { return random_.per_mille(per_mille); };
  }
  bool has_task_on(const Place& place) const {
    bool found = false;
    view().each_task_of_node(place.node, [&](const store::Row<model::Task>& task) {
      found = found || (!task->ended() && place.name.starts_with(task->service_name));
    });
    return found;
  }
  bool is_mounted(const Place& place) const {
    bool found = false;
    view().each_task_of_node(place.node, [&](const store::Row<model::Task>& task) {
      found = found || (!task->ended() && store::mounts_volume(view(), *task, place.name));
    });
    // A task from before a rename still has the old name.
    return found || (place.name.find("by-node") != place.name.npos && has_task_on(place));
  }

  // A task that is stopping may write after its replica has left. The replica returns to that, unless
  // it has other data by then, or runs and can't go back. Only backups then have the write.
  bool is_too_late(const model::Task& task, const Place& place, const Tokens& promised) {
    const auto stays = [&](const store::Row<model::Task>& other) {
      const auto folder = machines_.disks.find({other->node, place.name});
      return other->node != task.node && other->status.state >= model::TaskState::starting &&
             other->meta.created_at > task.meta.created_at &&
             (view().node(task.node)->is_drained() ||
              (folder != machines_.disks.end() && !folder->second.empty()));
    };
    // A restore's folder is other data even if it has only the upload.
    const auto is_restored = [&](const auto& one) {
      return one.first.name == place.name && one.first.node != place.node &&
             one.second >= task.meta.created_at;
    };
    return !std::ranges::includes(machines_.disks[place], promised) ||
           std::ranges::any_of(filled_at_, is_restored) ||
           std::ranges::any_of(view().tasks_of_slot(task.service, task.slot), stays);
  }

  // --- the checks

  void check_start(const model::Task& task, const model::Mount& mount, const Place& place) {
    trace(
        fmt::format("  {}.{} starts with {}", task.service_name, task.slot.number, text_of(place)));
    const Use use{task.service_name, task.slot.number, mount.target};
    unseen_.erase(use);
    unseen_places_.erase(place);
    const bool follows_restore = just_restored_.erase(use) > 0;
    const bool is_pinned = model::volume_policy(*view().spec_of(task)) == model::VolumePolicy::pin;
    // A volume that is named after its node is meant to be another one on each.
    if (task.slot.node ||
        (place.node && (!is_pinned || (mount.target == "/by-node" && !follows_restore))))
      return;
    ++counts_.starts;
    check(
        std::ranges::includes(machines_.disks[place], promised_[use]),
        fmt::format("{}.{} starts without its data, on {}", use.service, use.slot, text_of(place)));
  }

  // When nodes come up after all were away, any replica may wait a little for its own.
  void check_free_replicas() {
    if (!free_replica_that_waits()) return;
    world().pass(scheduler::kReturnGrace);
    machines_.settle();
    if (const store::Row<model::Task> task = free_replica_that_waits())
      check(false,
            model::task_name(*task) + " has no data, but " + task->status.conditions.error());
  }

  store::Row<model::Task> free_replica_that_waits() const {
    store::Row<model::Task> found;
    bool has_room = false;
    view().each_node(
        [&](const auto& node) { has_room |= node->is_ready() && !node->is_drained(); });
    view().each_task([&](const store::Row<model::Task>& task) {
      if (!has_room || !task->wanted() || task->slot.node || writers_.contains(task->service_name))
        return;
      if (unseen_.contains({task->service_name, task->slot.number, "/folder"})) return;
      if (std::ranges::count(unseen_places_, task->service_name + "_folder", &Place::name) > 0)
        return;
      const auto is_folder = [](const model::Mount& mount) { return mount.target == "/folder"; };
      if (!std::ranges::all_of(view().spec_of(*task)->task.container.mounts, is_folder)) return;
      if (!task->node) found = task;
    });
    return found;
  }

  // The user knows that these tokens are no longer where they were.
  void release(const Tokens& tokens) {
    for (auto& one : promised_)
      std::erase_if(one.second, [&](uint64_t token) { return tokens.contains(token); });
  }

  // --- standbys

  void check_overwrite(const Place& place) {
    const store::Row<model::Standby> row = store::standby_of(view(), place.node, place.name);
    check(!row || row->id.str() != machines_.extras[place].mark.standby,
          "a job overwrites the live volume " + text_of(place));
    check(!machines_.is_mounted(place), "a job overwrites the mounted volume " + text_of(place));
    for (const uint64_t token : machines_.is_copy(place) ? Tokens() : machines_.disks[place]) {
      const auto has_it = [&](const auto& one) {
        return one.first != place && one.second.contains(token) && !machines_.is_copy(one.first);
      };
      check(given_up_.contains(token) || std::ranges::any_of(machines_.disks, has_it),
            fmt::format("a job deletes token {} of {}", token, text_of(place)));
    }
  }

  void follow_hand_over(const standby::Set& before, const model::StandbyChange& job) {
    const bool is_promotion = job.job == model::StandbyChange::Job::promote;
    ++(is_promotion ? counts_.promotions : counts_.switches);
    for (const store::Row<model::Standby>& row : before.rows) {
      const Place from{row->node, row->name}, to{job.node, row->name};
      Tokens tokens = owed_[from], lost;
      for (uint64_t token = 1; is_promotion && token < machines_.written_at.size(); ++token) {
        // A restore writes tokens that are older than itself.
        const model::WallTime time = std::max(machines_.written_at[token], filled_at_[from]);
        if (time >= shown_.at(row->id) && !machines_.disks[to].contains(token) &&
            (tokens.erase(token) ||
             (machines_.disks.contains(from) && machines_.disks[from].contains(token))))
          lost.insert(token);
      }
      release(lost);
      owed_.erase(from);
      filled_at_[to] = filled_at_[from];
      owed_[to] = common(tokens, machines_.disks[to]);
      for (const uint64_t token : tokens)
        check(owed_[to].contains(token) || given_up_.contains(token),
              fmt::format("{} lacks token {}", text_of(to), token));
    }
  }

  void run_jobs() {
    faults_per_mille_ = random_.per_mille(300) ? 200 : 0;
    for (uint64_t left = random_.per_mille(300) ? random_.below(8) : 60;
         left > 0 && standbys_.step(); --left) {
      if (random_.per_mille(300)) machines_.obey();
      if (random_.per_mille(100)) write_data();
      if (random_.per_mille(faults_per_mille_ / 4)) standbys_.abandon();
      if (random_.per_mille(50)) standbys_.resume();
    }
  }

  void check_recovery() {
    trace("the faults end");
    const model::WallTime calm_since = world().now() + std::chrono::minutes(5);
    faults_per_mille_ = 0;
    standbys_.resume();
    for (size_t index = 0; index < world().nodes(); ++index) {
      if (machines_.node(index) && machines_.node(index)->is_down()) machines_.regain(index);
    }
    for (int round = 0; round < 5; ++round) {
      machines_.settle();
      world().pass(std::chrono::minutes(5));
      for (int left = 200; left > 0 && standbys_.step(); --left) machines_.obey();
    }
    for (const standby::Set& set : standby::sets_in(view())) {
      const model::Standby& row = set.latest();
      check(!row.retired, "the retired standby of " + row.set + " stays");
      if (row.retired) continue;
      const standby::Standing standing = standby::standing_of(view(), set, world().now());
      const bool has_reason =
          standing.problem && (row.failure || standing.state != standby::Standing::State::behind ||
                               !standby::choose_target(view(), set, world().now()));
      check(standing.state == standby::Standing::State::ok || has_reason,
            row.set + " stays " +
                std::string(standby::kStateNames[static_cast<size_t>(standing.state)]));
      check(row.ended_at < calm_since || store::is_silent(view(), row.node) ||
                row.failure.kind != model::StandbyFailure::Kind::other ||
                row.failure.text.find("with other data") != std::string::npos,
            row.set + " keeps failing: " + row.failure.text);
    }
  }

  std::optional<standby::Set> some_set(
      const std::function<bool(const standby::Set&)>& fits = nullptr) {
    std::vector<standby::Set> sets = standby::sets_in(view());
    std::erase_if(sets, [&](const standby::Set& set) {
      return set.latest().retired || (fits && !fits(set));
    });
    return sets.empty() ? std::nullopt : std::optional(sets[random_.below(sets.size())]);
  }

  void write_data() {
    if (machines_.containers.empty()) return;
    const auto chosen = std::next(machines_.containers.begin(),
                                  static_cast<long>(random_.below(machines_.containers.size())));
    trace(fmt::format("write {} as {} on {}", machines_.written_at.size(),
                      model::task_name(chosen->second.task),
                      text_of({chosen->second.task.node, ""})));
    machines_.write_data(chosen->first);
  }

  void switch_over() {
    const size_t index = some_node();
    if (const auto set = some_set())
      trace(fmt::format("switch {} to {}: {}", set->latest().set,
                        machines_.node(index)->shown_name(),
                        test::outcome(standbys_.wish(*set, world().node(index)))));
  }

  void promote() {
    if (random_.per_mille(500)) {
      const auto victim = some_set([&](const standby::Set& one) {
        return one.latest().node != world().node(0) && standby::is_up(view(), one.latest().node);
      });
      if (victim) trace("lose " + victim->latest().hostname);
      if (victim) world().lose(world().index_of(victim->latest().node));
    }
    const auto set =
        some_set([&](const standby::Set& one) { return standby::may_be_promoted(view(), one); });
    if (!set) return;
    const standby::Standing standing = standby::standing_of(view(), *set, world().now());
    const store::Row<model::Node> node = view().node(set->latest().node);
    const Status begun = standbys_.promote(*set);
    trace("promote " + set->latest().set + ": " + test::outcome(begun));
    for (const auto& row : begun ? set->rows : decltype(set->rows)())
      shown_[row->id] =
          (node && node->status.down_since ? node->status.down_since : world().now()) +
          -standing.age;
  }

  void toggle_label() {
    const store::Row<model::Service> service = some_service();
    if (!service) return;
    model::ServiceSpec spec = *view().spec_of(*service);
    if (spec.labels.erase("skep.standby") == 0) spec.labels["skep.standby"] = "1m";
    trace("toggle the standby of " + spec.name + ": " +
          test::outcome(world().update(service->id, spec)));
  }

  void convert() {
    const auto set = some_set([](const standby::Set& one) { return !one.is_checked(); });
    for (const auto& row : set ? set->rows : decltype(set->rows)()) {
      trace("convert " + text_of({row->node, row->name}));
      machines_.extras[{row->node, row->name}].can_send = true;
    }
  }

  // A full disk costs a mounted volume its snapshots. A lost database costs any volume its mark.
  void harm_volume() {
    const std::optional<Place> place = some_place(machines_.disks);
    if (!place || machines_.is_copy(*place) || !machines_.is_mounted(*place)) return;
    const bool is_full = random_.per_mille(500);
    trace((is_full ? "delete the snapshots of " : "forget the mark of ") + text_of(*place));
    if (is_full) machines_.extras[*place].snapshots.clear();
    if (!is_full) machines_.extras[*place].mark = {};
  }

  // --- the steps

  void deploy() {
    const std::string name = fmt::format("s{}", random_.below(kServicesMax));
    if (view().service_by_name(name)) return;
    if (!specs_.contains(name)) {
      model::ServiceSpec& spec = specs_[name] = test::World::spec(name, random_.between(1, 3));
      if (random_.per_mille(200)) spec.mode = model::Global();
      spec.labels = {{model::kStackLabel, name},
                     {"skep.anonymous-volumes", "keep"},
                     {"skep.backup", std::array{"pause", "stop", "live"}[random_.below(3)]}};
      if (!model::is_global(spec.mode))
        spec.labels["skep.volumes"] = random_.per_mille(750) ? "pin" : "move";
      std::set<std::string> kinds;
      for (uint64_t left = random_.between(1, 2); left > 0; --left)
        kinds.insert(kKinds[random_.below(std::size(kKinds))]);
      if (has_standbys_) {
        kinds = {kStandbyKinds[random_.below(4)],
                 kStandbyKinds[random_.below(std::size(kStandbyKinds))]};
        spec.mode = model::Replicated{random_.per_mille(750) ? 1U : 2U};
        spec.labels["skep.volumes"] = "pin";
        if (random_.per_mille(850)) spec.labels["skep.standby"] = "1m";
      }
      for (const std::string& kind : kinds)
        spec.task.container.mounts.push_back(mount_of_kind(kind, name + "_" + kind));
    }
    const model::ServiceSpec& spec = specs_[name];
    std::string mounts;
    for (const model::Mount& mount : spec.task.container.mounts) mounts += " " + mount.target;
    trace(fmt::format("deploy {} {} {}{}", name, model::mode_name(spec.mode),
                      model::label_value(spec.labels, "skep.volumes"), mounts));
    world().create(spec);
  }

  // Deploys the service with a new upload of its folder.
  void edit() {
    const store::Row<model::Service> service = some_service();
    if (!service) return;
    model::ServiceSpec spec = *view().spec_of(*service);
    const auto folder = std::ranges::find_if(spec.task.container.mounts, &model::is_observed);
    if (folder == spec.task.container.mounts.end()) return;
    folder->volume->labels[model::kStackFilesLabel] = fmt::format("files:{}", ++uploads_);
    trace("edit " + service->name);
    check(world().update(service->id, spec).has_value(), "a folder can't be edited");
  }

  void roll_back() {
    if (const store::Row<model::Service> service = some_service())
      trace("roll back " + service->name + ": " + test::outcome(world().roll_back(service->id)));
  }

  void write() {
    const store::Row<model::Service> service = some_service();
    for (const auto& task : service ? world().tasks(service->id) : decltype(world().tasks({}))()) {
      if (task->status.state != model::TaskState::running || store::is_silent(view(), task->node))
        continue;
      trace("write as " + service->name + "." + task->slot.str());
      return machines_.write_to_folder(*task);
    }
  }

  void scale() {
    const store::Row<model::Service> service = some_service();
    if (!service || model::is_global(view().spec_of(*service)->mode)) return;
    const uint64_t replicas = random_.below(4);
    trace(fmt::format("scale {} to {}", service->name, replicas));
    check(world().scale(service->id, replicas).has_value(), "a service can't be scaled");
  }

  void drain() {
    const size_t index = some_node();
    const bool drains = !machines_.node(index)->is_drained();
    trace((drains ? "drain " : "activate ") + machines_.node(index)->description.hostname);
    check(world()
              .set_availability(
                  index, drains ? model::NodeAvailability::drain : model::NodeAvailability::active)
              .has_value(),
          "a node can't be drained");
  }

  void move() {
    const std::optional<Place> from = some_place(machines_.disks);
    const store::Row<model::Node> to = machines_.node(some_node());
    if (!from || model::names_a_bind(from->name) || store::is_silent(view(), from->node) ||
        !to->is_ready() || to->id == from->node || !owed_.contains(*from))
      return;
    if (const auto row = store::standby_of(view(), from->node, from->name);
        row && standby::set_of(view(), row).is_checked())
      return switch_over();
    const auto moved = machines_.move(*from, to->id);
    trace(fmt::format("move {} to {}: {}", text_of(*from), to->description.hostname,
                      test::outcome(moved)));
    for (const std::string& name : moved.value_or(std::vector<std::string>())) {
      owed_.erase({to->id, name});
      if (auto tokens = owed_.extract({from->node, name})) owed_[{to->id, name}] = tokens.mapped();
    }
    // The user has taken a volume away from the node that it is named after.
    if (moved && from->name.find("by-node") != from->name.npos)
      release(machines_.disks[{to->id, from->name}]);
  }

  void rename() {
    const size_t index = some_node();
    const std::string name = fmt::format("node{}", random_.between(1, kNodesMax));
    trace("rename " + machines_.node(index)->description.hostname + " to " + name);
    machines_.rename(index, name);
    just_restored_.clear();
  }

  void remove_service() {
    if (const store::Row<model::Service> service = some_service()) {
      trace("remove " + service->name);
      check(world().remove(service->id).has_value(), "a service can't be removed");
    }
  }

  void crash() {
    const store::Row<model::Service> service = some_service();
    for (const auto& task : service ? world().tasks(service->id) : decltype(world().tasks({}))()) {
      if (task->status.state != model::TaskState::running || store::is_silent(view(), task->node))
        continue;
      trace("crash " + service->name + "." + task->slot.str());
      model::TaskStatus status = task->status;
      status.state = model::TaskState::failed;
      return world().report_status(*task, status);
    }
  }

  void elect() {
    world().forget_and_replan();
    standbys_.abandon();
  }

  void toggle_node() {
    const size_t index = some_node();
    if (index == 0) return;
    const bool is_down = machines_.node(index)->is_down();
    trace((is_down ? "regain " : "lose ") + machines_.node(index)->description.hostname);
    is_down ? machines_.regain(index) : world().lose(index);
  }

  void destroy_node() {
    const size_t index = some_node();
    if (index == 0 || world().nodes() == kNodesMax) return;
    const model::NodeId id = world().node(index);
    trace("destroy " + machines_.node(index)->description.hostname);
    check(world().ask(requests::remove_node, id, /*force=*/true, world().now()).has_value(),
          "a node can't be removed");
    std::erase_if(machines_.disks, [&](const auto& one) { return one.first.node == id; });
    just_restored_
        .clear();  // a volume that is named after its node doesn't hold a replica once that is gone
    machines_.join();
  }

  // Removes a volume through a manager, or forgets one that is lost.
  void give_up() {
    const std::optional<Place> place = some_place(owed_);
    if (!place ||
        (view().node(place->node) && (view().node(place->node)->is_down() || is_mounted(*place))))
      return;
    trace("give up " + text_of(*place));
    if (machines_.disks.contains(*place)) release(machines_.disks[*place]);
    release(owed_.at(*place));
    check(machines_.remove(*place, /*keeps_files=*/false).has_value(), "a volume can't be removed");
    owed_.erase(*place);
  }

  // The managers don't hear of it.
  void delete_on_node() {
    const std::optional<Place> place = some_place(machines_.disks);
    if (!place || is_mounted(*place)) return;
    trace("delete " + text_of(*place) + " on its node");
    release(machines_.disks.extract(*place).mapped());
  }

  void back_up() {
    const bool has_previous =
        !safe_.empty() && machines_.backups.back().state->cluster()->id == view().cluster()->id;
    const backup::Manifest& manifest = machines_.back_up(some_failures()).manifest;
    trace(fmt::format("backup {}", safe_.size()));
    Tokens saved;
    for (const backup::Entry& entry : manifest.entries) {
      saved.insert(machines_.tokens_of(entry).begin(), machines_.tokens_of(entry).end());
      std::string holders;
      for (const backup::Holder& one : entry.item.holders)
        holders += fmt::format(" {}.{}", one.service, one.slot);
      trace(fmt::format("  has {} (snapshot {}){}", entry.item.title(), entry.copy.snapshot,
                        holders));
    }
    for (const backup::Failure& one : manifest.failures)
      trace("  lacks " + one.what + ": " + one.why);
    ++(manifest.is_complete() ? counts_.complete : counts_.partial);
    Promises safe = promised_;
    for (auto& [use, tokens] : safe) {
      if (!manifest.is_complete())
        tokens = has_previous ? common(tokens, safe_.back()[use]) : Tokens();
      tokens = common(tokens, all_owed());
      if (use.target == "/by-node" && !has_a_node(use)) tokens.clear();
      // A replica that has changed to another node's volume gets that one's older copy. Restores may have
      // put the same tokens into both volumes since.
      if (use.target == "/by-node" && !manifest.is_complete() && has_previous &&
          volume_by_node(manifest, use) !=
              volume_by_node(machines_.backups.end()[-2].manifest, use))
        tokens.clear();
    }
    safe_.push_back(std::move(safe));
    for (const auto& [place, tokens] : owed_) {
      check(!manifest.is_complete() || std::ranges::includes(saved, tokens),
            "a complete backup lacks data of " + text_of(place));
    }
  }

  // A volume that is named after its node ties no replica. One that doesn't run would start anywhere,
  // so only the last that wrote to such a volume counts as its owner.
  bool has_a_node(const Use& use) const {
    const store::Row<model::Service> service = view().service_by_name(use.service);
    const auto runs = [&](const auto& task) {
      return task->wanted() && task->status.state == model::TaskState::running;
    };
    const auto wrote_last = [&](const auto& one) {
      return one.second == use && owed_.contains(one.first) && !promised_.at(use).empty() &&
             owed_.at(one.first).contains(*promised_.at(use).rbegin());
    };
    return (service && std::ranges::any_of(view().tasks_of_slot(service->id, use.slot), runs)) ||
           std::ranges::any_of(last_writers_, wrote_last);
  }

  Tokens all_owed() const {
    Tokens all;
    for (const auto& one : owed_) all.insert(one.second.begin(), one.second.end());
    return all;
  }

  void restore(size_t index, const backup::RestoreWish& wish) {
    const StoredBackup& from = machines_.backups[index];
    const std::map<Place, Tokens> before = machines_.disks;
    std::vector<bool> failed;  // for each target
    const auto fails = [&, chance = some_failures()](const std::string& name) -> bool {
      return failed.emplace_back(chance(name));
    };
    const Result<backup::RestorePlan> plan = machines_.restore(from, wish, fails);
    trace(fmt::format("restore {} from backup {}: {}", wish.is_whole() ? "all" : wish.stack, index,
                      test::outcome(plan)));
    if (!plan) return;
    for (const std::string& text : plan->left_out) trace("  left out: " + text);
    const bool is_whole = plan->left_out.empty();
    ++(is_whole ? counts_.whole_restores : counts_.other_restores);
    for (const model::VolumeNews& news : plan->records) {
      if (news.kind != model::VolumeNews::Kind::removed) continue;
      // The user has named a substitute for the lost node, and so does without its newer data.
      if (auto lost = owed_.extract({news.record.node, news.record.name})) release(lost.mapped());
    }
    for (const backup::Target& target : plan->targets) {
      const Place place = Machines::place_of(target);
      trace("  fills " + text_of(place) + " from " +
            from.manifest.entries[target.entry].item.title());
      unseen_places_.insert(place);
      for (uint64_t slot = 1; slot <= 3 && target.name.ends_with("_folder"); ++slot)
        unseen_.insert({target.name.substr(0, target.name.find('_')), slot, "/folder"});
      const Tokens& tokens = machines_.tokens_of(from.manifest.entries[target.entry]);
      const bool is_filled = !failed[&target - plan->targets.data()] && !machines_.is_copy(place) &&
                             machines_.disks[place] == tokens;
      check(is_filled || !is_whole,
            "a restore that left nothing out didn't fill " + text_of(place));
      if (is_filled) owed_[place] = tokens;
      if (is_filled) filled_at_[place] = world().now();
      if (is_filled && before.contains(place)) release(before.at(place));
    }
    std::set<std::string> created;
    for (const model::StackChange& stack : plan->stacks) created.insert(stack.services[0].name);
    for (const auto& [use, tokens] : safe_[index]) {
      const bool is_in_scope = wish.is_whole() || use.service == wish.stack;
      if (!created.contains(use.service) &&
          !(is_whole && is_in_scope && view().service_by_name(use.service)))
        continue;
      if (!has_slot(*from.state, use)) continue;
      promised_[use] = tokens;
      if (created.contains(use.service)) just_restored_.insert(use);
    }
  }

  // Whether the backup's service had that replica. The data of others is restored if there is room.
  static bool has_slot(const store::View& saved, const Use& use) {
    const store::Row<model::Service> service = saved.service_by_name(use.service);
    return service && std::ranges::any_of(saved.tasks_of_slot(service->id, use.slot),
                                          [](const auto& task) { return task->wanted(); });
  }

  void restore_stack() {
    if (safe_.empty()) return;
    const size_t index = safe_.size() - 1 - random_.below(std::min<size_t>(safe_.size(), 3));
    backup::RestoreWish wish{.stack = fmt::format("s{}", random_.below(kServicesMax))};
    for (const backup::Entry& entry : machines_.backups[index].manifest.entries) {
      const store::Row<model::Node> next = machines_.node(some_node());
      if (entry.item.node && store::is_silent(view(), entry.item.node) && next->is_ready() &&
          random_.per_mille(800))
        wish.substitutes.emplace(entry.item.hostname, next->description.hostname);
    }
    for (const auto& [from, to] : wish.substitutes) trace("substitute " + from + "=" + to);
    restore(index, wish);
  }

  void lose_cluster() {
    if (safe_.empty()) return;
    trace("lose the cluster");
    machines_.replace_cluster(random_.between(2, 4), random_.per_mille(500) ? "node" : "new");
    if (random_.per_mille(500)) machines_.disks.clear();  // the shares too
    owed_.clear();
    promised_.clear();
    just_restored_.clear();
    restore(safe_.size() - 1, {});
  }

  Random random_;
  bool has_standbys_;
  bool traces_;
  Counts& counts_;
  Machines machines_{3};
  Standbys standbys_{machines_};
  uint64_t faults_per_mille_ = 0;
  Tokens given_up_;  // that the user has deleted, replaced or lost somewhere
  std::map<model::StandbyId, model::WallTime> shown_;  // a promotion may lose what is newer
  std::map<Place, model::WallTime> filled_at_;         // by a restore
  std::map<std::string, model::ServiceSpec> specs_;
  std::map<Place, Tokens> owed_;  // what a complete backup must have, even if its disk is gone
  Promises promised_;             // what each replica must find at its next start
  std::vector<Promises> safe_;    // what each backup can give back
  std::set<Use> just_restored_;
  std::map<Place, Use> last_writers_;
  std::set<std::string> writers_;  // the services that have ever written
  std::set<Use> unseen_;  // a restored folder counts as data until its replica has started with it
  std::set<Place> unseen_places_;  // and until some task has
  uint64_t uploads_ = 0;
  std::optional<std::string> failure_;
};

char seed_line[64];

}  // namespace
}  // namespace skep::sim

int main(int argc, char** argv) {
  using namespace skep::sim;
  uint64_t from = (uint64_t{std::random_device()()} << 16) % 1'000'000'000'000, seeds = 1000;
  bool traces = false;
  for (int i = 1; i < argc; ++i) {
    const std::string_view word = argv[i];
    traces |= word == "--trace";
    if (word == "--trace") continue;
    const bool is_named = (word == "--seeds" || word == "--from") && i + 1 < argc;
    const auto number = skep::model::parse_number<uint64_t>(is_named ? argv[++i] : word);
    if (!number) {
      std::fputs("usage: skep_sim_data [SEED] [--seeds N] [--from BASE] [--trace]\n", stderr);
      return 2;
    }
    (word == "--seeds" ? seeds : from) = *number;
    if (!is_named) seeds = 1;
  }
  std::signal(SIGABRT, [](int) { std::fputs(seed_line, stderr); });
  Counts counts;
  for (uint64_t seed = from; seed < from + seeds; ++seed) {
    std::snprintf(seed_line, sizeof seed_line, "again: skep_sim_data %" PRIu64 " --trace\n", seed);
    for (const Day::Kind kind : {Day::Kind::plain, Day::Kind::with_standbys}) {
      if (traces) fmt::print("--- a new day\n");
      if (const auto failure = Day(seed, kind, traces, counts).run()) {
        fmt::print("{}\n{}", *failure, seed_line);
        return 1;
      }
    }
  }
  fmt::print(
      "{} seeds from {} on: {} complete and {} partial backups, {} whole and {} other restores, "
      "{} checked starts, {} switches, {} promotions\n",
      seeds, from, counts.complete, counts.partial, counts.whole_restores, counts.other_restores,
      counts.starts, counts.switches, counts.promotions);
  return 0;
}
