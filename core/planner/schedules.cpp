// Starts the runs of scheduled jobs when they are due (core/base/schedule.hpp).
//
// A run and the schedule's new state are one change of the service's row, so a new leader finds
// either both or neither. The module sleeps until the earliest next run. After a jump of the clock
// the planner is loaded again, which checks every schedule. services.cpp records a run's end.
//
// The rules: docs/reference/semantics.md#scheduled-jobs
// SPDX-License-Identifier: Apache-2.0
#include <set>
#include <utility>

#include "core/planner/module.hpp"
#include "core/requests/job_requests.hpp"

namespace skep::planner {
namespace {

class Schedules final : public Module {
 public:
  explicit Schedules(model::FindTimeZone find_zone) : find_zone_(find_zone) {}

  std::string_view name() const override { return "schedules"; }
  std::optional<model::WallTime> next_deadline() const override {
    return by_time_.empty() ? std::nullopt : std::optional(by_time_.begin()->first);
  }

  void on_service(const store::View&, const Change<model::Service>& change) override {
    const auto& [before, after] = change;
    if (before && before->is_scheduled()) by_time_.erase({before->job->schedule->next, before->id});
    if (after && after->is_scheduled()) due_.insert(after->id);
  }

  void decide(store::Draft& draft, model::WallTime now, Batch& batch) override {
    while (!by_time_.empty() && by_time_.begin()->first <= now)
      due_.insert(by_time_.extract(by_time_.begin()).value().second);
    due_.work_off(draft, batch, [&](model::ServiceId id, store::Budget& budget) {
      const store::Row<model::Service> service = draft.service(id);
      if (!service || !service->is_scheduled()) return true;
      budget.charge(kReadsPerCheck);
      check(draft, *service, now);
      return true;
    });
  }

 private:
  // Parsing a schedule and finding its next time take about as long as this many reads of a row.
  static constexpr size_t kReadsPerCheck = 20;

  void check(store::Draft& draft, model::Service service, model::WallTime now) {
    model::JobStatus& job = *service.job;
    if (draft.spec_of(service)->settings.schedule == model::kScheduleOff) {
      job.schedule.emplace();
      job.schedule_error.clear();
      return draft.put(std::move(service));
    }
    const Result<bool> starts = advance(job, draft.spec_of(service)->settings.schedule, now);
    // The manager that accepted the spec knew its time zone, but this one may not.
    job.schedule_error = starts ? "" : starts.error().message;
    if (starts) by_time_.emplace(job.schedule->next, service.id);
    if (starts && *starts && !draft.spec_of(service)->settings.is_stopped)
      return requests::start_run(draft, std::move(service));
    draft.put(std::move(service));
  }

  Result<bool> advance(model::JobStatus& job, const std::string& text, model::WallTime now) const {
    SKEP_TRY_ASSIGN(const model::Schedule schedule, model::parse_schedule(text));
    SKEP_TRY_ASSIGN(const model::TimeZone zone, find_zone_(schedule.zone));
    return model::advance_schedule(*job.schedule, schedule, zone, now,
                                   job.idle ? model::LastRun::ended : model::LastRun::running);
  }

  model::FindTimeZone find_zone_;
  DueSet<model::ServiceId> due_;
  std::set<std::pair<model::WallTime, model::ServiceId>> by_time_;  // each job's next run
};

}  // namespace

std::unique_ptr<Module> make_schedules(model::FindTimeZone find_zone) {
  return std::make_unique<Schedules>(find_zone);
}

}  // namespace skep::planner
