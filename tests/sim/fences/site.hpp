// Plays what features/fence does outside its rules, on three machines: skepd with its file of duties, the companion, the
// kernel's gates, and the network between them. Each machine's clock has a rate of its own.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <array>

#include "features/fence/rules/orders.hpp"
#include "tests/sim/data/machines.hpp"
#include "tests/sim/random.hpp"

namespace skep::sim {

// A rule that is broken on purpose, to show that the checks notice.
enum class Broken : uint8_t {
  none,
  one_release_is_enough,
  a_release_does_not_wait,
  a_promise_counts_from_its_answer,
  a_restart_forgets_the_stop,
  a_new_container_begins_open,
  a_process_shuts_the_gate,
  late_orders_are_obeyed,
  gated_before_any_promise,
  promises_end_with_skepd,
};
inline constexpr std::array kBrokenNames = {"nothing",
                                            "one release is enough",
                                            "a release doesn't wait",
                                            "a promise counts from its answer",
                                            "a restart forgets the stop",
                                            "a new container begins open",
                                            "a process, not the kernel, shuts the gate",
                                            "late orders are obeyed",
                                            "gated before any promise",
                                            "the promises end with skepd"};

class Site {
 public:
  static constexpr size_t kMachines = 3;
  static constexpr std::chrono::milliseconds kTick{500};

  struct Machine {
    bool is_on = true, has_skepd = true, has_companion = true;
    int64_t rate_per_mille = 1000;
    fence::Instant clock = std::chrono::hours(1);
    std::map<model::FenceId, fence::Duty> stored{};
    std::map<model::FenceId, fence::Promises> promises{};
    uint64_t companions = 0;  // that have ended
    std::map<std::pair<model::TaskId, model::FenceId>, fence::Instant>
        gates{};  // until when each is open
    std::set<model::TaskId> paused{};
  };

  Site(Machines& cluster, Random& random, Broken broken);

  // The clocks go on, and the companions ask, promise, and keep their containers.
  void tick();
  // As DaemonFeature::before_start, for the containers that have started since the last call.
  void admit_containers();
  bool can_write(const Machines::Container& container) const;

  // As the route of orders.
  fence::Report obey(size_t index, const fence::Duty& order);
  void kill_companion(size_t index);
  // Its containers start anew, in new namespaces, and without the managers.
  void restart_containers(size_t index);
  void power_off(size_t index);

  std::array<Machine, kMachines> machines;
  std::set<std::pair<size_t, size_t>> cut_links;  // from, to
  // Datagrams between these two come at once, and those of others at any time or never.
  std::function<bool(size_t, size_t)> is_reliable = [](size_t, size_t) { return true; };

 private:
  struct Datagram {
    bool is_promise;
    size_t from, to, witness;
    model::FenceId fence;
    uint64_t asker;
    fence::Instant asked_at;
    uint64_t due_tick = 0;
  };

  fence::Report tell(size_t index, const fence::Duty& duty);
  void keep_containers(size_t index, const fence::Promises& promises);
  void send(Datagram datagram);
  void deliver(Datagram datagram);

  Machines& cluster_;
  Random& random_;
  const Broken broken_;
  uint64_t ticks_ = 0;
  std::vector<Datagram> under_way_;
  std::set<model::TaskId> admitted_;
};

}  // namespace skep::sim
