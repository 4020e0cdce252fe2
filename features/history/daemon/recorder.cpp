// Samples are aligned to the wall clock, so that all nodes take them at about the same moment, and a
// task that moves between nodes isn't counted twice.
// SPDX-License-Identifier: Apache-2.0
#include "features/history/daemon/recorder.hpp"

#include <pthread.h>

#include <algorithm>
#include <set>

#include "daemon/api/usage/container_usage.hpp"
#include "daemon/api/views/container_view.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/log.hpp"
#include "features/history/rules/timeline.hpp"

namespace skep::history {
namespace {

constexpr std::chrono::seconds kEventsWait{1};
constexpr std::chrono::minutes kWritePeriod{1};
constexpr size_t kWaitingEventsMax = 20'000;       // bounds the memory while the disk hangs
constexpr std::chrono::seconds kTimerEarlyMax{1};  // by the wall clock, which may be slewed

// Those of containers are many, and have their labels.
bool is_archived(const api::Event& event) {
  return event.scope == "swarm" || event.type == api::kAuditEvent;
}

Status nothing_more(Database&) {
  return {};
}

// So that `top -H` and the benchmark show what the history costs.
Status name_thread(Database&) {
  pthread_setname_np(pthread_self(), "skepd-history");
  return {};
}

}  // namespace

void Recorder::start(api::Context& context, async::CoroutineGroup& group) {
  auto recorder = std::make_unique<Recorder>(context);
  group.start(recorder->keep_writing());
  group.start(recorder->keep_sampling());
  context.events.archive = std::move(recorder);
}

Result<Recorder*> Recorder::of(const api::Context& context) {
  auto* recorder = dynamic_cast<Recorder*>(context.events.archive.get());
  if (!recorder) return fail(ErrorKind::unavailable, "this node keeps no history");
  return recorder;
}

Recorder::Recorder(api::Context& context)
    : context_(context),
      started_at_(context.options.now()),
      has_events_(context.loop.get_executor()),
      database_(context.options.data_dir + "/history.db", {}) {
  // If all managers have stopped at once, no other has seen it. This must precede all writes.
  if (!context.control.membership().is_manager) return;
  const Result<model::WallTime> seen = database_.last_sign_of_life();
  if (!seen) base::log_warning("history", "can't be read: " + seen.error().message);
  if (!seen || !*seen || *seen > started_at_) return;
  const Entry entry = tell_sudden_stop(context.options.hostname, *seen, started_at_);
  api::Event event{api::kTimelineEvent, "create", entry.id, entry.attributes(), "swarm", *seen};
  event.attributes["name"] = entry.name;
  waiting_.events.push_back(std::make_shared<const api::Event>(std::move(event)));
}

Recorder::~Recorder() {
  thread_.reset();
  waiting_.now = base::wall_now();
  waiting_.is_last = true;
  const Status written = database_.write(waiting_);
  if (!written) base::log_warning("history", "its end is lost: " + written.error().message);
}

void Recorder::add(std::shared_ptr<const api::Event> event) {
  if (!is_archived(*event) || waiting_.events.size() >= kWaitingEventsMax) return;
  waiting_.events.push_back(std::move(event));
  has_events_.notify();
}

Batch Recorder::take_batch() {
  Batch batch = std::exchange(waiting_, {});
  const model::ClusterId cluster = context_.control.membership().cluster;
  batch.cluster = cluster ? cluster.str() : "";
  batch.now = context_.options.now();
  // A clock that has jumped ahead must not make the history expire.
  const model::WallTime steady_now = started_at_ + (base::mono_time() - started_by_mono_);
  batch.forget_before = std::max(std::min(batch.now, steady_now) + -kKeptFor, model::WallTime());
  return batch;
}

asio::awaitable<Status> Recorder::with_database(std::function<Status(Database&)> work) {
  const Batch batch = take_batch();
  Status written;
  const auto write_and_work = [&] {
    written = database_.write(batch);
    return work(database_);
  };
  const Status done = co_await thread_->run(write_and_work);
  const std::string problem = written ? "" : written.error().message;
  if (std::exchange(problem_, problem) != problem && !written)
    base::log_warning("history", "isn't being saved: " + problem);
  co_return done;
}

asio::awaitable<Status> Recorder::add_copies(api::Events entries) {
  waiting_.copies = std::move(entries);
  SKEP_CO_TRY(co_await with_database(nothing_more));
  if (!problem_.empty()) co_return fail(ErrorKind::unavailable, problem_);
  co_return Status();
}

asio::awaitable<api::Events> Recorder::past(api::EventSpan span, std::vector<std::string> types,
                                            api::Events kept) {
  api::Events all;
  const auto read = [&](Database& database) -> Status {
    SKEP_TRY_ASSIGN(all, database.events(span, types));
    std::set<uint64_t> stored;
    for (const auto& event : all) stored.insert(key_of(*event));
    for (const auto& event : kept) {
      if (!is_archived(*event) || !stored.contains(key_of(*event))) all.push_back(event);
    }
    std::ranges::stable_sort(all, {}, &api::Event::time);
    return {};
  };
  const Status done = co_await with_database(read);
  if (done) co_return all;
  base::log_warning("history", "can't be read: " + done.error().message);
  co_return kept;
}

asio::awaitable<Status> Recorder::take_sample() {
  const api::ContainerRows containers = context_.containers.list();
  const uint64_t step = kHour.step_at(context_.options.now() + kTimerEarlyMax);
  Sample sample;
  const auto read = [&] {
    std::vector<Sampler::Reading> readings;
    for (const api::ContainerRow& container : containers) {
      const auto service = model::ServiceId::parse(api::task_label(*container, "service.id"));
      if (!service) continue;
      if (const auto usage = api::read_container_usage(*container, api::UsageDetail::load))
        readings.push_back({container->id, *service, usage->cpu_ns, usage->active_memory_bytes()});
    }
    sample = sampler_.sample(readings, base::mono_now());
    return Status();
  };
  SKEP_CO_TRY(co_await thread_->run(read));
  for (const auto& [service, count] : std::exchange(context_.shared.records.requests, {}))
    sample[series_of(service)].add({.requests = count.requests, .failures = count.failures});
  if (!sample.empty()) waiting_.samples[step] = std::move(sample);
  co_return Status();
}

asio::awaitable<void> Recorder::keep_sampling() {
  while (true) {
    const Status taken = co_await take_sample();
    if (!taken) base::log_warning("history", "reading the tasks' usage: " + taken.error().message);
    const model::Nanoseconds soon((context_.options.now() + kTimerEarlyMax).unix_ns);
    co_await async::sleep_for(kStep - soon % kStep + kTimerEarlyMax);
  }
}

asio::awaitable<void> Recorder::keep_writing() {
  while (true) {
    const Status done = co_await with_database(name_thread);
    if (!done) base::log_warning("history", done.error().message);
    if (waiting_.events.empty()) co_await has_events_.changed_within(kWritePeriod - kEventsWait);
    co_await async::sleep_for(kEventsWait);
  }
}

}  // namespace skep::history
