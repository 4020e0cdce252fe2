// skep_sim_deploys: deploys good and bad versions of a stack, and checks each outcome.
//
// A seed is a story: a stack, a few deploys, and a node that may be down during one. An image's name says how its
// program behaves. The story runs twice: once with one leader, and once with leaders that die at any step, with or
// without their last decision. Both must end with the same history. No client takes part, because a client only
// reads once the leader has its request.
// SPDX-License-Identifier: Apache-2.0
#include <fmt/core.h>

#include <algorithm>
#include <array>

#include "core/requests/stack_requests.hpp"
#include "core/store/releases.hpp"
#include "tests/sim/random.hpp"
#include "tests/sim/seeds.hpp"
#include "tests/unit/planner/world.hpp"

namespace skep::sim {
namespace {

using namespace std::chrono_literals;
using model::TaskState;
using Outcome = model::Deploy::Outcome;

constexpr auto kStep = 1s, kTimeout = 60s, kOutage = 100s;
constexpr size_t kNodes = 3;
// The first two are good. `dies` runs for two seconds, and `hangs` never passes its health check.
constexpr std::array kPrograms = {"quick", "slow", "crashes", "dies", "hangs"};

std::string program_of(const std::string& image) {
  return image.substr(0, image.find(':'));
}
bool is_good(const std::string& image) {
  return program_of(image) == "quick" || program_of(image) == "slow";
}

struct Release {
  std::map<std::string, std::string> images;  // by service
  bool is_overtaken = false;                  // the next one begins at once
  bool has_outage = false;                    // the node of app_db is down when it begins
};

struct Story {
  explicit Story(Random& random) {
    const auto add = [&](const char* name, uint64_t replicas) -> model::ServiceSpec& {
      return services.emplace_back(test::World::spec(name, replicas));
    };
    add("app_web", random.between(1, 3));
    if (random.per_mille(500)) add("app_worker", random.between(1, 2));
    for (model::ServiceSpec& spec : services) {
      if (!random.per_mille(500)) continue;
      spec.update.emplace().order = model::UpdateOrder::start_first;
      spec.as_given = {{"/UpdateConfig/FailureAction", ""}};
    }
    const bool has_db = random.per_mille(600);
    if (has_db) add("app_db", 1).task.container.mounts = {{.source = "data", .target = "/data"}};
    if (random.per_mille(400))
      add("app_migrate", 1).task.restart.emplace().condition = model::RestartCondition::none;

    Release next;
    for (uint64_t number = 1, last = random.between(3, 5); number <= last; ++number) {
      const size_t surely = random.below(services.size());
      for (size_t i = 0; i < services.size(); ++i) {
        std::string& image = next.images[services[i].name];
        if (number > 1 && i != surely && is_good(image) && random.per_mille(500)) continue;
        const bool is_bad = number > 1 && random.per_mille(300);
        image =
            fmt::format("{}:{}", kPrograms[is_bad ? 2 + random.below(3) : random.below(2)], number);
      }
      next.is_overtaken = number > 1 && number < last && random.per_mille(150);
      next.has_outage =
          number > 1 && has_db && !next.is_overtaken && random.per_mille(150) &&
          std::ranges::all_of(next.images, [](auto& one) { return is_good(one.second); });
      releases.push_back(next);
    }
  }

  std::vector<model::ServiceSpec> services;
  std::vector<Release> releases;
};

class Telling {
 public:
  // Without `kills`, the leader lives.
  Telling(const Story& story, Random* kills, bool traces)
      : story_(story),
        kills_(kills),
        traces_(traces),
        world_(kNodes, kills ? 40 : planner::kBatchReads) {}

  // Returns each revision's outcome, and the images at the end.
  std::string history() {
    for (const Release& release : story_.releases) play(release);
    for (const auto& [name, image] : images()) history_ += fmt::format("{} {}\n", name, image);
    return history_;
  }

  std::optional<std::string> failure;
  Counts counts;

 private:
  void check(bool holds, const std::string& rule) {
    if (!holds && !failure) failure = rule;
  }
  store::Row<model::StackRevision> newest() const {
    return store::newest_revision(world_.store(), "app");
  }
  std::map<std::string, std::string> images() const {
    std::map<std::string, std::string> images;
    for (const auto& [name, service] : requests::read_stack(world_.store(), "app").services)
      images[name] = world_.store().spec_of(*service)->task.container.image;
    return images;
  }

  void play(const Release& release) {
    const store::Row<model::Service> db = world_.store().service_by_name("app_db");
    const auto db_nodes = release.has_outage ? world_.spread(db->id) : std::map<size_t, size_t>();
    for (const auto& node : db_nodes) world_.lose(node.first);
    settle();
    const uint64_t number = deploy(release);
    settle();
    if (release.is_overtaken) return;
    for (const auto& node : db_nodes) {
      for (auto waited = 0s; waited < kOutage; waited += kStep) step();
      world_.regain(node.first);
      settle();
      ++counts["outages"];
    }
    for (auto waited = 0s; newest()->deploy.outcome == Outcome::running && !failure;
         waited += kStep) {
      check(waited < 20min, "a deploy has no outcome");
      step();
    }
    judge(release, number);
  }

  uint64_t deploy(const Release& release) {
    model::StackChange change{
        .stack = "app", .services = story_.services, .timeout = kTimeout, .goes_back = true};
    for (model::ServiceSpec& spec : change.services)
      spec.task.container.image = release.images.at(spec.name);
    check(requests::plan_deploy(world_.store(), change) &&
              world_.ask(requests::change_stack, change, world_.ids(), world_.now()),
          "a deploy is refused");
    if (traces_) fmt::print("== revision {}\n", newest()->number);
    return newest()->number;
  }

  void judge(const Release& release, uint64_t number) {
    const bool is_all_good =
        std::ranges::all_of(release.images, [](auto& one) { return is_good(one.second); });
    std::map<std::string, std::string> expected = is_all_good ? release.images : last_good_;
    bool keeps_db = false;
    const bool had_hung = expected.contains("app_db") && !is_good(expected["app_db"]);
    for (const auto& revision : requests::read_stack(world_.store(), "app").revisions) {
      const model::Deploy& deploy = revision->deploy;
      if (revision->number <= judged_) continue;
      judged_ = revision->number;
      const std::string outcome(model::kOutcomeNames[static_cast<size_t>(deploy.outcome)]);
      ++counts[outcome];
      history_ += fmt::format("{} {}: {}\n", revision->number, revision->reason, outcome);
      if (traces_)
        fmt::print("== {} {}: {} {}\n", revision->number, revision->reason, outcome, deploy.why);
      const Outcome right = revision->number < number                    ? Outcome::superseded
                            : revision->number == number && !is_all_good ? Outcome::rolled_back
                                                                         : Outcome::good;
      const bool was_kept = keeps_db;
      keeps_db = !deploy.kept.empty() || (was_kept && deploy.outcome != Outcome::rolled_back);
      const bool is_db_bad = (was_kept || keeps_db) ? !is_good(release.images.at("app_db"))
                                                    : had_hung && revision->number > number;
      check(deploy.outcome == right || is_db_bad,
            fmt::format("revision {} is {}: {}", judged_, outcome, deploy.why));
      check(deploy.kept.empty() || deploy.kept == std::vector<std::string>{"app_db"},
            "a service without data is kept");
    }
    if (keeps_db) {
      const std::string image = expected["app_db"] = release.images.at("app_db");
      check(is_good(image) || program_of(image) == "hangs", "a database that has crashed is kept");
      ++counts["databases kept"];
    }
    std::map<std::string, std::string> present = images();
    if (!is_all_good && present.contains("app_migrate") && spared_.contains(present["app_migrate"]))
      present["app_migrate"] = expected["app_migrate"];
    check(present == expected, "the last good version isn't what runs");
    last_good_ = expected;
  }

  void step() {
    std::vector<store::Row<model::Task>> all;
    world_.store().each_task([&](const auto& task) { all.push_back(task); });
    for (const auto& task : all) {
      const store::Row<model::Task> present = world_.store().task(task->id);
      if (present && present->node && !present->ended() &&
          !world_.store().node(present->node)->is_down())
        act(*present);
    }
    world_.pass(kStep);
    settle();
  }

  // Lets the planner finish. Its leader may die before any batch.
  void settle() {
    do {
      if (kills_ && kills_->per_mille(40)) {
        kills_->per_mille(500) ? world_.forget_and_replan() : world_.plan_without_commit();
        ++counts["leaders killed"];
      }
      world_.pass(0s);
    } while (world_.unfinished());
  }

  // Does what the task's node would.
  void act(const model::Task& task) {
    const std::string image = world_.store().spec_of(task)->task.container.image,
                      program = program_of(image);
    const TaskState state = task.status.state;
    const model::Nanoseconds age = world_.now() - task.status.timestamp;
    const auto report = [&](TaskState next) {
      if (traces_)
        fmt::print("{} {}.{} {} {}\n", (world_.now() - begun_) / 1s, task.service_name,
                   task.slot.str(), image, model::task_state_name(next));
      model::TaskStatus status{
          .state = next, .timestamp = world_.now(), .container = task.status.container};
      if (next == TaskState::running && task.service_name == "app_migrate") spared_.insert(image);
      if (next == TaskState::starting) status.container.emplace();
      if (next == TaskState::failed)
        status.conditions.set({model::ConditionKind::failed, "exit 1"});
      world_.report_status(task, status);
      settle();
    };
    if (state == TaskState::running && task.service_name == "app_migrate")
      check(task.wanted() || newest()->rollback_to == 0, "a rollback cuts a migration short");
    if (!task.wanted()) return report(TaskState::shutdown);
    if (state < TaskState::ready) return report(TaskState::ready);
    if (state == TaskState::ready && task.desired == TaskState::running) {
      const bool is_undo = newest()->rollback_to != 0;
      check(!is_undo || !finished_.contains(image) || task.service_name != "app_migrate",
            "a rollback repeats a finished job");
      return report(TaskState::starting);
    }
    if (state == TaskState::starting && program == "crashes") return report(TaskState::failed);
    if (state == TaskState::starting && program != "hangs" && (program != "slow" || age >= 8s))
      return report(TaskState::running);
    if (state == TaskState::running && program == "dies" && age >= 2s)
      return report(TaskState::failed);
    if (state == TaskState::running && task.service_name == "app_migrate" && is_good(image)) {
      finished_.insert(image);
      report(TaskState::complete);
    }
  }

  const Story& story_;
  Random* const kills_;
  const bool traces_;
  test::World world_;
  const model::WallTime begun_ = world_.now();
  std::map<std::string, std::string>
      last_good_;                   // or the last image that has run on the database's files
  std::set<std::string> finished_;  // the images with which app_migrate has
  std::set<std::string>
      spared_;           // those with which it has been at work, so a rollback may leave them
  uint64_t judged_ = 0;  // the last revision
  std::string history_;
};

std::optional<std::string> run_story(uint64_t seed, bool traces, Counts& counts) {
  Random random(seed);
  const Story story(random);
  Telling calm(story, nullptr, traces), rough(story, &random, traces);
  const std::string expected = calm.history();
  if (calm.failure) return calm.failure;
  const std::string history = rough.history();
  for (const auto& [name, count] : rough.counts) counts[name] += count;
  if (rough.failure) return "with leaders that die, " + *rough.failure;
  if (history == expected) return std::nullopt;
  return fmt::format("with one leader:\n{}with leaders that die:\n{}", expected, history);
}

}  // namespace
}  // namespace skep::sim

int main(int argc, char** argv) {
  return skep::sim::run_each_seed("skep_sim_deploys", &skep::sim::run_story, argc, argv);
}
