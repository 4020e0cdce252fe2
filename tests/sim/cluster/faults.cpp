// Injects the faults of the cluster simulator, with one function for each kind.
// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/cluster/faults.hpp"

#include "tests/sim/cluster/names.hpp"

namespace skep::sim::cluster {

using namespace std::chrono_literals;

// After a fault has ended, there is a leader and every node has found it within this time.
constexpr Time kRecoveryMax = 5s;

Faults::Faults(Machines& machines, Nodes& nodes, Checks& checks, size_t managers)
    : machines_(machines),
      random_(machines.random()),
      nodes_(nodes),
      checks_(checks),
      managers_(managers),
      pause_max_(machines.draw(5s, 40s)),
      hit_(machines.count()),
      unannounced_until_(machines.count()) {
  constexpr Kind kAll[] = {{"power cut", &Faults::lose_power, true},
                           {"reboot", &Faults::reboot, true},
                           {"crash", &Faults::crash, true},
                           {"restart", &Faults::restart, true},
                           {"rolling restart", &Faults::restart_all, false},
                           {"all machines are off", &Faults::switch_all_off, false},
                           {"lost database", &Faults::lose_database, true},
                           {"stall", &Faults::stall, true},
                           {"hand-over", &Faults::hand_over, true},
                           {"no link", &Faults::isolate, false},
                           {"flapping link", &Faults::flap, false},
                           {"one link is cut", &Faults::cut_one_link, false},
                           {"slow link", &Faults::slow_link, false},
                           {"stuck disk", &Faults::stick_disk, false},
                           {"full disk", &Faults::fill_disk, false},
                           {"wrong clock", &Faults::set_clock, false},
                           {"containers die", &Faults::kill_containers, false},
                           {"no registry", &Faults::lose_registry, false}};
  for (const Kind& kind : kAll) {
    if (random_.per_mille(500)) kinds_.push_back(kind);
  }
}

void Faults::only_restart() {
  kinds_ = {{"rolling restart", &Faults::restart_all, false}};
}

void Faults::begin(Time end) {
  end_ = end;
  if (!kinds_.empty()) plan_next();
}

void Faults::plan_next() {
  const Time time = machines_.now() + machines_.draw(0s, pause_max_);
  if (time >= end_) return;
  at(time, [this] {
    const Kind& kind = kinds_[random_.below(kinds_.size())];
    const size_t any = random_.below(nodes_.size());
    const size_t host = random_.per_mille(350) ? leader_of(nodes_).value_or(any) : any;
    constexpr Time kLongest[] = {2s, 5s, 5s, 15s, 50s};
    const Time length = machines_.draw(100ms, kLongest[random_.below(std::size(kLongest))]);
    if (!kind.needs_process || !hit_[host]) {
      machines_.note(What::fault, host,
                     std::string(kind.name) + " for " + std::to_string(length / 1ms) + " ms");
      (this->*kind.cause)(host, std::min(machines_.now() + length, end_));
    }
    plan_next();
  });
}

void Faults::silence_holders() {
  const Time time = machines_.now() + machines_.draw(2s, 25s);
  if (time >= end_) return;
  at(time, [this] {
    silence_holders();
    std::vector<size_t> hosts;
    checks_.rows().each<model::ClusterVolume>([&](const store::Row<model::ClusterVolume>& volume) {
      for (const model::VolumeAttachment& one : volume->attachments) {
        if (host_of(one.node) != 0 || managers_ > 1) hosts.push_back(host_of(one.node));
      }
    });
    if (hosts.empty()) return;
    const size_t host = hosts[random_.below(hosts.size())];
    const bool stalls = !hit_[host] && random_.per_mille(500);
    const Time until = std::min(machines_.now() + machines_.draw(3s, 20s), end_);
    machines_.note(What::fault, host, stalls ? "stall, with a volume" : "no link, with a volume");
    stalls ? stall(host, until) : isolate(host, until);
  });
}

void Faults::start_at(size_t host, Time time) {
  hit_[host] = true;
  at(time, [this, host] {
    machines_.note(What::fault, host, "skepd starts");
    nodes_[host]->start();
    hit_[host] = false;
  });
}

void Faults::stop_unannounced(size_t host, Time until) {
  unannounced_until_[host] = until + kRecoveryMax;
  if (machines_.now() < managers_hit_until_) checks_.excuse(host, until);
}

void Faults::hit_managers(size_t host, Time until) {
  if (host >= managers_) return;
  managers_hit_until_ = std::max(managers_hit_until_, until + kRecoveryMax);
  for (size_t other = 0; other < nodes_.size(); ++other) {
    if (machines_.now() < unannounced_until_[other]) checks_.excuse(other, machines_.now());
  }
}

void Faults::cut_off(size_t host, Time until) {
  for (size_t other = 0; other < nodes_.size(); ++other) machines_.cut(host, other, until);
}

// The peers learn that their connections are gone only when the machine is back.
void Faults::switch_off(size_t host, Time until) {
  cut_off(host, until);
  nodes_[host]->kill();
  nodes_[host]->tasks().kill(1000);
  checks_.storage().lose_power(host);
  start_at(host, until);
}

void Faults::lose_power(size_t host, Time until) {
  checks_.excuse(host, until);
  hit_managers(host, until);
  switch_off(host, until);
}

// No process sees the months pass, so only the wall clocks move. The machines boot in any order.
void Faults::switch_all_off(size_t, Time until) {
  if (std::ranges::count(hit_, true) > 0) return;
  for (size_t host = 0; host < nodes_.size(); ++host) {
    const Time back = machines_.draw(std::max(machines_.now(), until - 15s), until);
    switch_off(host, back);
    stop_unannounced(host, until);
    machines_.host(host).clock_ahead += std::chrono::days(100);
  }
}

// The machine goes off at any stage of its tasks' moves, even before the leader has heard of it.
void Faults::reboot(size_t host, Time until) {
  hit_[host] = true;
  nodes_[host]->announce_shutdown();
  at(machines_.draw(machines_.now(), until), [this, host, until] {
    nodes_[host]->tasks().interrupt();
    lose_power(host, std::max(until, machines_.now()));
  });
}

void Faults::crash(size_t host, Time until) {
  checks_.excuse(host, until);
  hit_managers(host, until);
  nodes_[host]->kill();
  start_at(host, until);
}

void Faults::lose_database(size_t host, Time until) {
  crash(host, until);
  nodes_[host]->tasks().lose_database();
}

// A node that restarts keeps its lease for 30 s, and needs no excuse within 20 s.
void Faults::restart(size_t host, Time until) {
  hit_[host] = true;
  if (until > machines_.now() + 20s) checks_.excuse(host, until);
  nodes_[host]->stop([this, host, until](const Status& announced) {
    const Time back = std::max(until, machines_.now());
    if (!announced) stop_unannounced(host, back);
    start_at(host, back);
  });
}

// An upgrade of slow machines: the managers first, and no daemon waits for the one before.
void Faults::restart_all(size_t, Time) {
  const Time gap_max = random_.per_mille(500) ? 200ms : 4s;
  Time time = machines_.now();
  for (size_t host = 0; host < nodes_.size() && time < end_; ++host) {
    const Time back = std::min(time + machines_.draw(500ms, 15s), end_);
    machines_.host(host).disk_slow_until = back + kRecoveryMax;
    at(time, [this, host, back] {
      if (hit_[host]) return;
      machines_.note(What::fault, host, "skepd is stopped");
      restart(host, back);
    });
    time += machines_.draw(0s, gap_max);
  }
}

// A single manager's lag stops all leases, also that of its own node. A leader that was replaced
// meanwhile still answers its own node's heartbeat, until it hears of that.
void Faults::stall(size_t host, Time until) {
  hit_managers(host, until);
  if (host != 0 || managers_ > 1) checks_.excuse(host, host < managers_ ? until + 1s : until);
  hit_[host] = machines_.host(host).process->stalled = true;
  at(until, [this, host] {
    machines_.note(What::fault, host, "the stall ends");
    machines_.resume(host);
    hit_[host] = false;
  });
}

// Other managers replace a leader without a link. A single manager can only wait longer when most
// nodes fall silent together: for that it needs two silent nodes, and a cut that doesn't outlast
// the wait.
void Faults::isolate(size_t host, Time until) {
  size_t healthy = 0;
  for (size_t other = 1; other < nodes_.size(); ++other) {
    healthy += !checks_.excused(other) && !hit_[other] && checks_.rows().node(node_id(other));
  }
  const Time length = until - machines_.now();
  // Nodes take seconds to connect again, so a cut soon after another prolongs the same silence.
  const bool is_new = machines_.now() > isolated_until_ + kRecoveryMax;
  const bool noticed = is_new && healthy == nodes_.size() - 1 && healthy >= 2 && length < 8s;
  for (size_t other = 0; other < nodes_.size(); ++other) {
    if (other == host || (host == 0 && managers_ == 1 && !noticed)) checks_.excuse(other, until);
  }
  if (host == 0 && managers_ == 1) checks_.excuse_last_worker(until + kRecoveryMax);
  hit_managers(host, until);
  if (host == 0) isolated_until_ = std::max(isolated_until_, until);
  cut_off(host, until);
}

void Faults::flap(size_t host, Time until) {
  const Time back = std::min(machines_.now() + machines_.draw(200ms, 4s), until);
  isolate(host, back);
  const Time again = back + machines_.draw(200ms, 4s);
  if (again >= until) return;
  at(again, [this, host, until] {
    machines_.note(What::fault, host, "the link is gone again");
    flap(host, until);
  });
}

void Faults::cut_one_link(size_t host, Time until) {
  const size_t other = random_.below(managers_);
  machines_.note(What::fault, host, "it is the link to " + host_name(other));
  machines_.cut(host, other, until);
  hit_managers(host, until);
  checks_.excuse(host, until);
  checks_.excuse(other, until);
}

// A handshake takes two round trips, so a node may not get through to a very slow manager.
void Faults::slow_link(size_t host, Time until) {
  const bool mild = random_.per_mille(500);
  const Time delay = mild ? machines_.draw(5ms, 50ms) : machines_.draw(100ms, 1500ms);
  machines_.note(What::fault, host, "by up to " + std::to_string(delay / 1ms) + " ms");
  for (size_t other = 0; other < nodes_.size() && !mild; ++other) {
    if (other == host || host < managers_) checks_.excuse(other, until + delay);
  }
  if (!mild) hit_managers(host, until);
  machines_.host(host).link_delay += delay;
  at(until, [this, host, delay] { machines_.host(host).link_delay -= delay; });
}

void Faults::stick_disk(size_t host, Time until) {
  hit_managers(host, until);
  Time& stuck = machines_.host(host).disk_stuck_until;
  stuck = std::max(stuck, until);
}

// A leader with a full disk hands over.
void Faults::fill_disk(size_t host, Time until) {
  if (managers_ > 1) hit_managers(host, until);
  Time& full = machines_.host(host).disk_full_until;
  full = std::max(full, until);
}

// A wrong clock excuses no node. The checks measure waits in the cluster's time.
void Faults::set_clock(size_t host, Time until) {
  constexpr Time kLargest[] = {20s, 2h, std::chrono::years(1)};
  const Time largest = kLargest[random_.below(std::size(kLargest))];
  const Time error = machines_.draw(-largest, largest);
  machines_.note(What::fault, host, "by " + std::to_string(error / 1s) + " s");
  machines_.host(host).clock_ahead += error;
  at(until, [this, host, error] { machines_.host(host).clock_ahead -= error; });
  // Otherwise a manager would rarely begin to lead while its clock is wrong.
  const std::optional<size_t> leader = leader_of(nodes_);
  if (host < managers_ && leader && !hit_[*leader] && random_.per_mille(300)) {
    machines_.note(What::fault, *leader, "hand-over");
    hand_over(*leader, until);
  }
}

void Faults::hand_over(size_t host, Time) {
  hit_managers(host, machines_.now());
  manager::Manager* const manager = nodes_[host]->manager();
  if (manager) machines_.run(host, [manager] { manager->hand_over(); });
}

void Faults::kill_containers(size_t host, Time) {
  nodes_[host]->tasks().kill(500);
}

void Faults::lose_registry(size_t, Time until) {
  for (const auto& node : nodes_) node->tasks().lose_registry(until);
}

}  // namespace skep::sim::cluster
