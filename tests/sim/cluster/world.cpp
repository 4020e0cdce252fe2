// The phases of a run. The daemon's log goes into the trace, and an error in it fails the run.
// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/cluster/world.hpp"

#include <spdlog/sinks/base_sink.h>
#include <spdlog/spdlog.h>

namespace skep::sim::cluster {
namespace {

using namespace std::chrono_literals;

constexpr Time kFormingMax = 30s;
// Long enough to update six slots one at a time, each with the longest delay and the slowest steps,
// twice.
constexpr Time kSettlingMax = 6min;

// A group of managers takes many more steps than a single manager, so half of the runs have a
// single manager.
size_t draw_managers(Random& random) {
  constexpr size_t kCounts[] = {1, 1, 1, 1, 1, 1, 3, 3, 3, 3, 3, 5};
  return kCounts[random.below(std::size(kCounts))];
}

class TraceSink final : public spdlog::sinks::base_sink<spdlog::details::null_mutex> {
 public:
  explicit TraceSink(Checks& checks) : checks_(checks) {}

 private:
  void sink_it_(const spdlog::details::log_msg& message) override {
    const std::string line(message.payload.begin(), message.payload.end());
    Machines::get().note(What::log, Machines::get().running()->host, line);
    if (message.level >= spdlog::level::err) checks_.fail("an error was logged: " + line);
  }
  void flush_() override {}

  Checks& checks_;
};

}  // namespace

World::World(const RunOptions& options, TraceRing& ring, Focus focus)
    : options_(options),
      random_(options.seed),
      trace_(ring, options.print_trace),
      has_volumes_(focus == Focus::none ? random_.per_mille(333) : focus == Focus::volumes),
      managers_(draw_managers(random_)),
      machines_(
          std::max<size_t>(managers_ + random_.below(managers_ == 1 ? 5 : 3), has_volumes_ ? 3 : 1),
          random_, trace_),
      checks_(machines_),
      users_(machines_, nodes_, checks_, has_volumes_),
      faults_(machines_, nodes_, checks_, managers_) {
  if (focus == Focus::restarts) faults_.only_restart();
  spdlog::default_logger()->sinks() = {std::make_shared<TraceSink>(checks_)};
  for (size_t host = 0; host < machines_.count(); ++host) {
    machines_.host(host).clock_ahead = machines_.draw(0s, 500ms);
    nodes_.push_back(std::make_unique<Node>(machines_, checks_, host, managers_));
    machines_.after(host == 0 ? 0s : machines_.draw(0s, 1s),
                    [this, host] { nodes_[host]->start(); });
    checks_.excuse(host, 0s);
  }
}

World::~World() {
  spdlog::default_logger()->sinks().clear();
}

RunResult World::run() {
  await(kFormingMax, [this] { return unfinished(); });
  const Time end = machines_.now() + manager::kTick * options_.ticks;
  users_.begin(end);
  faults_.begin(end);
  if (has_volumes_) faults_.silence_holders();
  run_until(end);
  checks_.storage().end_faults();
  if (!checks_.failure()) machines_.note(What::phase, {}, "the faults end");
  await(kSettlingMax, [this] {
    users_.repair();
    return unfinished();
  });
  result_.failure = checks_.failure();
  result_.trace_hash = trace_.hash();
  result_.happened = trace_.counts();
  result_.committed = checks_.index();
  result_.operations = users_.writes();
  return result_;
}

void World::run_until(Time end) {
  while (!checks_.failure() && machines_.step(end)) {
    ++result_.steps;
    for (size_t host = 0; host < managers_; ++host) {
      manager::Manager* const manager = nodes_[host]->manager();
      if (!manager) continue;
      checks_.observe(host, manager->queue().store());
      const raft::Term term = manager->queue().member().raft().term();
      if (!manager->queue().leading() || term <= term_) continue;
      term_ = term;
      checks_.note_election();
      ++result_.leaders;
    }
  }
}

void World::await(Time limit, const std::function<std::optional<std::string>()>& unfinished) {
  const Time end = machines_.now() + limit;
  while (!checks_.failure()) {
    run_until(machines_.now() + 1s);
    const std::optional<std::string> what = unfinished();
    if (!what) return;
    if (machines_.now() >= end) checks_.fail("the cluster doesn't come to rest: " + *what);
  }
}

std::optional<std::string> World::unfinished() const {
  if (!leader_of(nodes_)) return "there is no leader";
  for (size_t host = 0; host < nodes_.size(); ++host) {
    manager::Manager* const manager = nodes_[host]->manager();
    if (host < managers_ && (!manager || !manager->votes() ||
                             manager->queue().store().applied_index() < checks_.index())) {
      return "a manager is behind";
    }
    if (auto what = checks_.unfinished(host, nodes_[host]->tasks())) return what;
  }
  return checks_.unfinished();
}

}  // namespace skep::sim::cluster
