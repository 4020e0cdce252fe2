// skep_sim_fences: one night for each seed, with three managers and either a replica with a standby or a share's only
// writer. The planner and the rules of fences and standbys are the real ones. It checks that:
//
//   - two containers can never write at once, whatever fails;
//   - in a *calm* night, when the writer's node is sound and reaches one witness's machine, it can always write;
//   - when the faults end, one container writes, and its fence is armed again.
//
// `--broken` breaks one rule after another, and fails unless some seed notices each.
// SPDX-License-Identifier: Apache-2.0
#include <fmt/core.h>

#include <algorithm>

#include "core/data/fences.hpp"
#include "features/fence/rules/requests.hpp"
#include "tests/sim/data/standbys.hpp"
#include "tests/sim/fences/site.hpp"
#include "tests/sim/seeds.hpp"

namespace skep::sim {
namespace {

using namespace std::chrono_literals;
using Phase = model::Fence::Phase;

constexpr size_t kAll = Site::kMachines;
constexpr int kFaultyTicks = 120, kLastTicksMax = 800, kTicksUntilDown = 6;
constexpr uint64_t kSeedsForBrokenMax = 5000;

class Night {
 public:
  Night(uint64_t seed, Broken broken, bool traces, Counts& counts)
      : random_(seed),
        site_(cluster_, random_, broken),
        broken_(broken),
        traces_(traces),
        counts_(counts) {}

  std::optional<std::string> run() {
    deploy();
    for (int tick = 0; tick < kLastTicksMax && !is_whole(); ++tick) step();
    home_ = world().index_of(cluster_.containers.begin()->second.task.node);
    friend_ = (home_ + 1 + random_.below(2)) % kAll;
    site_.is_reliable = [this](size_t a, size_t b) {
      return is_calm_ && is_sound(a) && is_sound(b);
    };
    // Most takeovers need a quiet while, and most mistakes a busy one.
    const uint64_t fault_rate = random_.between(10, 120);
    const auto blow_at = static_cast<int>(random_.below(30));
    is_faulty_ = true;
    for (int tick = 0; tick < kFaultyTicks && !failure_; ++tick) {
      if (tick == blow_at) cause_fault(home_, random_.per_mille(300) ? 0 : 4);
      if (random_.per_mille(fault_rate)) cause_fault(random_.below(kAll), random_.below(13));
      step();
    }
    is_faulty_ = false;
    site_.is_reliable = [](size_t, size_t) { return true; };
    site_.cut_links.clear();
    for (Site::Machine& one : site_.machines) one.is_on = one.has_skepd = true;
    for (int tick = 0; tick < kLastTicksMax && !failure_ && (tick < 4 || !is_whole()); ++tick)
      step();
    if (!failure_ && !is_whole()) return "it isn't armed and writing again";
    return failure_;
  }

 private:
  test::World& world() { return cluster_.world(); }
  void trace(const std::string& what) const {
    if (traces_) fmt::print("{:5.1f} {}\n", ticks_ / 2.0, what);
  }
  bool is_sound(size_t index) const { return index == home_ || index == friend_; }

  void deploy() {
    make_managers(world());
    model::ServiceSpec spec = test::World::spec("db", 1);
    spec.task.container.mounts = {mount_of_kind(has_share_ ? "nfs" : "named", "data")};
    spec.labels = has_share_ ? model::Labels{{"skep.node-loss-grace", "10s"}}
                             : model::Labels{{"skep.standby", "1m"},
                                             {"skep.standby.promote-after", "10s"},
                                             {"skep.standby.promotions-per-day", "100"}};
    world().create(spec);
    standbys_.on_hand_over = [this](auto&...) { ++counts_["promotions"]; };
    standbys_.trace = [this](const std::string& what) { trace(what); };
    cluster_.next_fault = [this] {
      return is_faulty_ && random_.per_mille(100) ? Fault::lost : Fault::none;
    };
  }

  void cause_fault(size_t index, uint64_t kind) {
    const size_t other = (index + 1 + random_.below(2)) % kAll;
    Site::Machine& own = site_.machines[index];
    const bool is_spared = is_calm_ && is_sound(index);
    // A dead companion pauses nothing, which is a documented limit. So a share's comes back at once, and for good.
    const bool may_die = !has_share_ || (own.has_skepd && own.companions == 0);
    trace(fmt::format("fault {} for node{} (and node{})", kind, index + 1, other + 1));
    if (kind == 0 && !is_spared) site_.power_off(index);
    if (kind == 1 && (!has_share_ || own.has_companion)) own.has_skepd = false;
    if (kind == 2 && !is_spared && may_die) site_.kill_companion(index);
    if (kind == 3 && !(is_spared && is_sound(other))) site_.cut_links.emplace(index, other);
    for (size_t one = 0; (kind == 4 || kind == 5) && !is_spared && one < kAll; ++one)
      site_.cut_links.insert({{index, one}, {one, index}});
    if (kind == 6)
      std::erase_if(site_.cut_links,
                    [&](const auto& link) { return link.first == index || link.second == index; });
    if (kind == 7 || kind == 8) own.is_on = own.has_skepd = true;
    if (kind == 9) world().forget_and_replan();
    if (kind == 12 && own.has_skepd && own.has_companion && !has_share_)
      site_.restart_containers(index);
    // The leader may be wrong about a node, and about how long that has been down.
    if ((kind == 10 || kind == 11) && has_quorum() && !(is_calm_ && index == home_)) {
      world().lose(index);
      unheard_[index] = -static_cast<int>(random_.below(60));
      if (kind == 11 && !is_calm_) world().pass(61s);
    }
  }

  bool are_linked(size_t a, size_t b) const {
    return site_.machines[a].has_skepd && site_.machines[b].has_skepd &&
           (a == b || (!site_.cut_links.contains({a, b}) && !site_.cut_links.contains({b, a})));
  }
  bool has_quorum() const {
    return are_linked(leader_, (leader_ + 1) % kAll) || are_linked(leader_, (leader_ + 2) % kAll);
  }

  void follow_nodes() {
    for (size_t index = 0; index < kAll; ++index) {
      const bool is_heard = are_linked(leader_, index) && unheard_[index] >= 0,
                 is_down = cluster_.node(index)->is_down();
      unheard_[index] = is_heard ? 0 : unheard_[index] + 1;
      if (is_heard && is_down) cluster_.regain(index);
      if (unheard_[index] >= kTicksUntilDown && !is_down && !(is_calm_ && index == home_))
        world().lose(index);
    }
    std::vector<model::TaskId> due;
    cluster_.view().each_task([&](const store::Row<model::Task>& task) {
      if (task->node && !task->ended() && are_linked(leader_, world().index_of(task->node)))
        due.push_back(task->id);
    });
    // A node may be slow to stop a task.
    for (const model::TaskId id : due) {
      if (!is_faulty_ || random_.per_mille(400)) cluster_.obey(id);
    }
    site_.admit_containers();
  }

  void run_round(const model::Fence& row) {
    fence::Answers answers;
    for (const fence::Order& order : fence::orders_for(cluster_.view(), row)) {
      const size_t index = world().index_of(order.node);
      if (is_faulty_ && random_.per_mille(200)) late_orders_.push_back(order);
      if (are_linked(leader_, index) && (!is_faulty_ || random_.per_mille(900)))
        answers.emplace(order.node, site_.obey(index, order.duty));
    }
    if (broken_ == Broken::one_release_is_enough && row.phase == Phase::revoking)
      answers[row.witnesses[0]] = fence::Report{fence::Step::stop};
    const auto change =
        fence::conclude(cluster_.view(), row, answers, fence::Lateness::in_time, world().now());
    if (!change) return;
    if (is_faulty_ && random_.per_mille(300)) return late_changes_.push_back(*change);
    write(*change);
  }

  void write(const model::FenceChange& change) {
    trace(fmt::format("fence {} from {} to {}", change.id.bits.low, static_cast<int>(change.from),
                      static_cast<int>(change.to)));
    must(world().ask(model::apply_feature_request, fence::request_for(change), world().ids(),
                     world().now()));
    if (change.to != change.from && change.to == Phase::armed) ++counts_["armings"];
    if (change.to == Phase::released) ++counts_["releases"];
    // A crash right after a decision is the one that a forgotten write shows in.
    if (is_faulty_ && change.to != change.from && random_.per_mille(300))
      cause_fault(random_.below(kAll), 2);
  }

  void lead() {
    follow_nodes();
    for (const data::FenceRow& row : fences()) run_round(*row);
    if (!late_changes_.empty() && random_.per_mille(100))
      write(late_changes_[random_.below(late_changes_.size())]);
    if (!has_share_) standbys_.step();
    world().pass(Site::kTick);
  }

  void step() {
    ++ticks_;
    site_.tick();
    for (size_t tries = 0; tries < kAll && !has_quorum(); ++tries) leader_ = (leader_ + 1) % kAll;
    if (has_quorum()) lead();
    if (!late_orders_.empty() && random_.per_mille(300)) {
      const fence::Order& order = late_orders_[random_.below(late_orders_.size())];
      const size_t index = world().index_of(order.node);
      if (site_.machines[index].has_skepd) site_.obey(index, order.duty);
    }
    if (writers() > 1) failure_ = "two containers can write";
    if (is_calm_ && is_faulty_ && writers() == 0)
      failure_ = "the writer is stopped although a witness is there";
  }

  std::vector<data::FenceRow> fences() const {
    std::vector<data::FenceRow> all;
    cluster_.view().each<model::Fence>([&](const data::FenceRow& row) { all.push_back(row); });
    return all;
  }
  ptrdiff_t writers() const {
    return std::ranges::count_if(cluster_.containers,
                                 [&](const auto& one) { return site_.can_write(one.second); });
  }
  bool is_whole() const {
    return cluster_.containers.size() == 1 && writers() == 1 && fences().size() == 1 &&
           fences()[0]->phase == Phase::armed;
  }

  Random random_;
  Machines cluster_{kAll};
  Standbys standbys_{cluster_};
  Site site_;
  const Broken broken_;
  const bool traces_;
  Counts& counts_;
  const bool has_share_ = random_.per_mille(500), is_calm_ = random_.per_mille(250);
  size_t home_ = 0, friend_ = 0, leader_ = 0;
  std::array<int, kAll> unheard_{};  // ticks; negative while the leader is wrong
  bool is_faulty_ = false;
  int ticks_ = 0;
  std::vector<fence::Order> late_orders_;
  std::vector<model::FenceChange> late_changes_;
  std::optional<std::string> failure_;
};

std::optional<std::string> run_night(uint64_t seed, bool traces, Counts& counts) {
  return Night(seed, Broken::none, traces, counts).run();
}

int notice_broken_rules() {
  int missed = 0;
  Counts counts;
  for (size_t rule = 1; rule < kBrokenNames.size(); ++rule) {
    std::optional<std::string> failure;
    uint64_t seed = 0;
    while (!failure && seed < kSeedsForBrokenMax)
      failure = Night(++seed, static_cast<Broken>(rule), /*traces=*/false, counts).run();
    fmt::print("if {}: {} (seed {})\n", kBrokenNames[rule], failure.value_or("NOT NOTICED"), seed);
    missed += !failure;
  }
  return missed;
}

}  // namespace
}  // namespace skep::sim

int main(int argc, char** argv) {
  if (argc == 2 && std::string_view(argv[1]) == "--broken") return skep::sim::notice_broken_rules();
  return skep::sim::run_each_seed("skep_sim_fences", &skep::sim::run_night, argc, argv);
}
