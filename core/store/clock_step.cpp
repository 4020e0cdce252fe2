// Adjusts the timestamps in the store's rows after a jump of the leader's clock. A row is copied
// only if one of its timestamps changes.
// SPDX-License-Identifier: Apache-2.0
#include "core/store/clock_step.hpp"

#include <algorithm>
#include <cmath>

namespace skep::store {
namespace {

// When the leader's clock jumps, stored timestamps that are no older than this are shifted by the
// size of the jump, so that delays measured from them keep their length. Nearly all such delays are
// shorter than this.
constexpr model::Nanoseconds kMovingSpan = std::chrono::hours(1);

// Adjusts `time` for a jump of the clock. A time in the future or within the last `span` shifts
// with the clock. An older time is unchanged, unless it would then come after the shifted times. In
// that case, a time that was N nanoseconds before the start of the span is placed sqrt(N)
// nanoseconds before the span's shifted start. This keeps the times in order and compresses 30
// years into a second. IEEE 754 defines sqrt exactly, so all managers get the same result.
model::WallTime after_step(const ClockStep& step, model::WallTime time, model::Nanoseconds span) {
  if (!time) return time;
  const model::Nanoseconds before_span = step.from - time - span;
  if (before_span.count() < 0) return time + (step.to - step.from);
  const model::Nanoseconds packed(std::llround(std::sqrt(before_span.count())));
  return std::min(time, step.to + (-span - packed));
}

// Updates each row's timestamps. `times(row, set)` must call `set(member, new value)` for each one.
template <class Key, class T, class Times>
void move_times(Table<Key, Row<T>>& table, Times times) {
  const Table<Key, Row<T>> before = table;
  before.each([&](const Key& key, const Row<T>& row) {
    bool moves = false;
    times(*row, [&](model::WallTime time, model::WallTime to) { moves = moves || time != to; });
    if (!moves) return;
    const auto copy = std::make_shared<T>(*row);
    times(*copy, [](model::WallTime& time, model::WallTime to) { time = to; });
    table.at(key) = copy;
  });
}

}  // namespace

model::WallTime ClockStep::timer(model::WallTime time) const {
  return after_step(*this, time, kMovingSpan);
}

model::WallTime ClockStep::date(model::WallTime time) const {
  return after_step(*this, time, {});
}

void ClockStep::move(TableOf<model::Task>& tasks) const {
  move_times(tasks, [this](auto& task, auto set) {
    for (auto* time :
         {&task.meta.created_at, &task.meta.updated_at, &task.status.applied_at, &task.start_at})
      set(*time, timer(*time));
  });
}

void ClockStep::move(TableOf<model::Service>& services) const {
  move_times(services, [this](auto& service, auto set) {
    for (auto* time : {&service.meta.created_at, &service.meta.updated_at}) set(*time, date(*time));
    for (auto& one : service.log_nodes) set(one.until, timer(one.until));
    if (service.job) set(service.job->last_execution, timer(service.job->last_execution));
    if (auto& update = service.rollout) {
      for (auto* time : {&update->started_at, &update->completed_at}) set(*time, timer(*time));
    }
  });
}

void ClockStep::move(TableOf<model::Node>& nodes) const {
  move_times(nodes, [this](auto& node, auto set) {
    for (auto* time : {&node.meta.created_at, &node.meta.updated_at, &node.status.down_since,
                       &node.status.away_until})
      set(*time, timer(*time));
  });
}

void ClockStep::move(TableOf<model::Data>& all) const {
  move_times(all, [this](auto& data, auto set) { set(data.since, timer(data.since)); });
}

void ClockStep::move(TableOf<model::Operation>& holds) const {
  move_times(holds, [this](auto& hold, auto set) { set(hold.expires_at, timer(hold.expires_at)); });
}

void ClockStep::move(TableOf<model::Standby>& standbys) const {
  // A copy must never look younger than it is, so its time moves however old it is.
  const auto shifted = [this](model::WallTime time) { return time ? time + (to - from) : time; };
  move_times(standbys, [&](auto& row, auto set) {
    for (auto* time : {&row.meta.created_at, &row.begun_at, &row.ended_at})
      set(*time, shifted(*time));
    for (auto& copy : row.copies) {
      for (auto* time : {&copy.taken_at, &copy.failed_at}) set(*time, shifted(*time));
    }
    for (auto& time : row.promoted_at) set(time, shifted(time));
  });
}

void ClockStep::move(TableOf<model::StackRevision>& revisions) const {
  move_times(revisions, [this](auto& revision, auto set) {
    auto& deploy = revision.deploy;
    for (auto* time : {&deploy.begun_at, &deploy.deadline, &deploy.failed_at})
      set(*time, timer(*time));
  });
}

void ClockStep::move(Table<uint64_t, Row<AnsweredRequest>>& answers) const {
  move_times(answers, [this](auto& answer, auto set) { set(answer.at, timer(answer.at)); });
}

}  // namespace skep::store
