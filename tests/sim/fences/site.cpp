// Has as little logic as features/fence/companion/posts.cpp and features/fence/daemon/node.cpp have themselves.
// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/fences/site.hpp"

#include <algorithm>

namespace skep::sim {

using fence::Duty, fence::Instant, fence::Step;

Site::Site(Machines& cluster, Random& random, Broken broken)
    : cluster_(cluster), random_(random), broken_(broken) {
  for (Machine& one : machines)
    one.rate_per_mille = static_cast<int64_t>(random_.between(970, 1030));
}

void Site::tick() {
  ++ticks_;
  for (Machine& one : machines) one.clock += Instant(kTick) * one.rate_per_mille / 1000;
  for (size_t index = 0; index < kMachines; ++index) {
    Machine& own = machines[index];
    if (own.has_skepd && !std::exchange(own.has_companion, true)) {
      for (const auto& [id, duty] : own.stored) tell(index, duty);
    }
    for (const auto& [id, promises] : own.promises) {
      const Duty& duty = promises.duty();
      for (size_t witness = 0; witness < duty.witnesses.size() && duty.step <= Step::guard;
           ++witness)
        send({false, index, (duty.witnesses[witness].bits & 0xff) - 1, witness, id, own.companions,
              own.clock});
    }
  }
  for (const Datagram& one : std::exchange(under_way_, {}))
    one.due_tick <= ticks_ ? deliver(one) : under_way_.push_back(one);
  for (size_t index = 0; index < kMachines; ++index) {
    for (const auto& [id, promises] : machines[index].promises) keep_containers(index, promises);
  }
}

void Site::send(Datagram datagram) {
  if (cut_links.contains({datagram.from, datagram.to})) return;
  const bool is_sure = is_reliable(datagram.from, datagram.to);
  datagram.due_tick = ticks_ + random_.below(60);
  if (!is_sure && random_.per_mille(100)) under_way_.push_back(datagram);
  if (is_sure || random_.per_mille(800)) deliver(datagram);
}

void Site::deliver(Datagram datagram) {
  Machine& own = machines[datagram.to];
  const auto found = own.promises.find(datagram.fence);
  if (found == own.promises.end() || (broken_ == Broken::promises_end_with_skepd && !own.has_skepd))
    return;
  if (datagram.is_promise) {
    if (datagram.asker == own.companions)
      found->second.take_promise(
          datagram.witness,
          broken_ == Broken::a_promise_counts_from_its_answer ? own.clock : datagram.asked_at);
  } else if (found->second.take_question(own.clock)) {
    datagram.is_promise = true;
    std::swap(datagram.from, datagram.to);
    send(datagram);
  }
}

void Site::keep_containers(size_t index, const fence::Promises& promises) {
  Machine& own = machines[index];
  const Duty& duty = promises.duty();
  if (duty.step != Step::guard && duty.step != Step::lift) return;
  if (promises.must_pause(own.clock)) own.paused.insert(duty.task);
  if (duty.step == Step::lift || promises.lease_end() > own.clock) own.paused.erase(duty.task);
  for (const auto& [id, container] : cluster_.containers) {
    if (duty.task || container.task.node != cluster_.world().node(index)) continue;
    Instant& open_until = own.gates[{id, duty.id}];
    if (promises.lease_end() > own.clock) open_until = promises.lease_end();
    if (duty.step == Step::lift) own.gates.erase({id, duty.id});
  }
}

void Site::admit_containers() {
  for (const auto& [id, container] : cluster_.containers) {
    if (!admitted_.insert(id).second) continue;
    const size_t index = cluster_.world().index_of(container.task.node);
    for (const auto& [fence, duty] : machines[index].stored) {
      if (duty.step != Step::guard) continue;
      tell(index, duty);
      if (broken_ == Broken::a_new_container_begins_open && !duty.task)
        machines[index].gates[{id, fence}] = Instant::max();
    }
  }
}

bool Site::can_write(const Machines::Container& container) const {
  const Machine& own = machines[cluster_.world().index_of(container.task.node)];
  if (broken_ == Broken::a_process_shuts_the_gate && !own.has_companion) return true;
  return !own.paused.contains(container.task.id) &&
         std::ranges::none_of(own.gates, [&](const auto& gate) {
           return gate.first.first == container.task.id && gate.second <= own.clock;
         });
}

fence::Report Site::tell(size_t index, const Duty& duty) {
  Machine& own = machines[index];
  fence::Promises& promises = own.promises.try_emplace(duty.id, duty, own.clock).first->second;
  promises.follow(duty);
  keep_containers(index, promises);
  fence::Report report = promises.report(own.clock);
  if (broken_ == Broken::a_release_does_not_wait) report.holds = false;
  if (broken_ == Broken::gated_before_any_promise && !report.is_settled) report.unheard.clear();
  if (duty.step == Step::done) own.promises.erase(duty.id);
  return report;
}

fence::Report Site::obey(size_t index, const Duty& order) {
  Machine& own = machines[index];
  if (broken_ == Broken::late_orders_are_obeyed && own.stored.contains(order.id) &&
      own.stored[order.id].step == Step::stop) {
    own.stored.erase(order.id);
    own.promises.erase(order.id);
  }
  std::optional<Duty> stored =
      own.stored.contains(order.id) ? std::optional(own.stored[order.id]) : std::nullopt;
  for (std::optional<fence::Report> seen;; seen = tell(index, *stored)) {
    const Duty next = fence::advance(stored, order, seen);
    if (seen && next == stored) return *seen;
    stored = next;
    if (broken_ != Broken::a_restart_forgets_the_stop || next.step != Step::stop)
      own.stored[order.id] = next;
  }
}

void Site::kill_companion(size_t index) {
  machines[index].has_companion = false;
  machines[index].promises.clear();
  ++machines[index].companions;
}

void Site::restart_containers(size_t index) {
  for (const auto& [id, container] : cluster_.containers) {
    // A node starts no task again that it has been told to stop.
    const store::Row<model::Task> task = cluster_.view().task(id);
    const bool is_told = !cluster_.node(index)->is_down() && (!task || !task->wanted());
    if (container.task.node != cluster_.world().node(index) || is_told) continue;
    admitted_.erase(id);
    std::erase_if(machines[index].gates,
                  [own = id](const auto& gate) { return gate.first.first == own; });
  }
  admit_containers();
}

void Site::power_off(size_t index) {
  kill_companion(index);
  machines[index].is_on = machines[index].has_skepd = false;
  std::erase_if(cluster_.containers, [&](const auto& one) {
    return one.second.task.node == cluster_.world().node(index);
  });
}

}  // namespace skep::sim
