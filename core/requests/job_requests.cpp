// The requests for scheduled jobs. They change only the service's row; the planner makes the tasks.
// SPDX-License-Identifier: Apache-2.0
#include "core/requests/job_requests.hpp"

#include "core/requests/requests.hpp"

namespace skep::requests {

void start_run(store::Draft& draft, model::Service service) {
  const store::Row<model::ServiceSpec> spec = draft.spec_of(service);
  model::JobStatus& job = *service.job;
  job.iteration = ++service.spec_version;
  ++job.runs;
  job.last_execution = {};
  job.idle = job.skipped = false;
  begin_wait(service, *spec);
  draft.put_spec({service.id, service.spec_version}, *spec);
  draft.put(std::move(service));
}

Status run_job(store::Draft& draft, model::ServiceId id, IfRunning if_running) {
  const store::Row<model::Service> row = draft.service(id);
  if (!row) return fail(ErrorKind::not_found, "service " + id.str() + " not found");
  if (!row->is_scheduled()) {
    return fail(ErrorKind::invalid, "service " + row->name +
                                        " has no label skep.schedule; `skep service update "
                                        "--force` runs any other service again");
  }
  if (!row->job->idle && if_running == IfRunning::refuse) {
    return fail(ErrorKind::conflict, "the last run of " + row->name +
                                         " is still going; wait for it, or stop it with --replace");
  }
  model::Service service = *row;
  service.job->schedule->skipped = service.job->schedule->discarded = {};
  start_run(draft, std::move(service));
  return {};
}

void change_schedule(const store::View& view, model::Service& service,
                     const model::ServiceSpec& spec) {
  model::JobStatus& job = *service.job;
  if (!job.schedule) {
    // The run of a job without a schedule has no recorded end, so its tasks must tell.
    job.idle = true;
    view.each_task_of_service(service.id, [&](const store::Row<model::Task>& task) {
      if (task->wanted()) job.idle = false;
    });
    if (job.idle) service.wait.reset();
    if (service.rollout) job.failure = service.rollout->note;
    service.rollout.reset();
    job.schedule.emplace();
  } else if (spec.settings.schedule.empty()) {
    job.schedule.reset();
    job.failure.clear();
    job.schedule_error.clear();
  } else if (spec.settings.schedule != view.spec_of(service)->settings.schedule) {
    job.schedule->next = {};
  }
}

}  // namespace skep::requests
