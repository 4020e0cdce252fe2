// Starts the program skep-backup, for a user or for the schedule, and stores what it reports.
//
// A job is killed if its client leaves, except for a restore, which alone can't be cut short without harm.
// Its response is framed like a container's output: stderr has the job's lines for the user, and stdout has
// its JobReport. See docs/internals/volumes.md#backups.
// SPDX-License-Identifier: Apache-2.0
#include <boost/asio/posix/stream_descriptor.hpp>

#include "core/requests/stack_requests.hpp"
#include "core/rules/scopes.hpp"
#include "daemon/api/remote/node_client.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/base/log.hpp"
#include "daemon/base/time_zones.hpp"
#include "features/backup/daemon/api.hpp"
#include "features/backup/json.hpp"
#include "features/backup/rules/save_plan.hpp"
#include "features/backup/rules/state.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/files.hpp"
#include "sdk/os/linux/pidfd.hpp"
#include "sdk/os/process.hpp"
#include "sdk/os/sockets.hpp"

namespace skep::backup {
namespace {

using api::Context;
using api::Exchange;
using JobAnswer = asio::awaitable<Result<JobReport>>;

constexpr size_t kJobReportBytesMax = 16 << 20;
constexpr size_t kProgressBytesMax = 200;
constexpr std::chrono::seconds kProgressPeriod{30};  // between two writes of it to the cluster
constexpr std::chrono::seconds kRetryDelay{1};
// The schedule is in wall time, and nothing reports that the clock was set.
constexpr std::chrono::minutes kScheduleWaitMax{1};
constexpr int kOutcomeTriesMax = 30;                 // a second apart, which outlasts an election
const std::string kTurn = "backups";                 // the lock of the job that runs on this node
const std::string kRestoreTurn = "backups/restore";  // held as well if that job is a restore

// Completes a user's request with what the job needs of this node and its cluster.
Result<Job> job_for(const Context& context, JobRequest request) {
  const model::ClusterId cluster = context.control.membership().cluster;
  Job job{.request = std::move(request),
          .cluster = cluster ? cluster.str() : "",
          .data_dir = context.options.data_dir,
          .programs_dir = context.options.programs_dir,
          .socket = context.options.admin_socket};
  if (!job.request.repository.location.empty()) return job;
  SKEP_TRY_ASSIGN(const model::Backups backups, stored_backups(context));
  if (backups.location.empty() && job.request.action == Action::restore)
    return fail(ErrorKind::precondition,
                "this cluster has no repository; name the one to restore from");
  if (backups.location.empty())
    return fail(ErrorKind::precondition, "backups are off; first run `skep backup init`");
  if (backups.folder_node && backups.folder_node != context.control.membership().node)
    return fail(ErrorKind::precondition, "the repository is a folder on another node");
  SKEP_TRY_ASSIGN(job.request.repository, decode_text<Repository>(backups.access));
  job.retention = backups.keep;
  return job;
}

Result<os::Child> start_job(const Job& job, int lines, int result) {
  SKEP_TRY_ASSIGN(const Descriptor input, os::memory_file(encode_text(job)));
  os::Command command{{job.programs_dir + "/skep-backup"}, input.get(), lines, lines, {result}};
  command.own_session = true;
  return or_error(ErrorKind::internal, os::spawn(command));
}

// Whether the run that this manager has begun by storing `revision` is still its to make.
bool owns_run(const Context& context, uint64_t revision) {
  const Result<model::Backups> now = stored_backups(context);
  return now && (now->revision <= revision || now->running_on == context.control.membership().node);
}

// Stores the last line of progress in `output`, so that a scheduled backup can be watched too.
asio::awaitable<void> publish_progress(Context& context, std::string output) {
  const size_t mark = ("\n" + output).rfind(std::string("\n") + kProgressMark);
  Result<model::Backups> state = stored_backups(context);
  if (mark == output.npos || !state || !state->running_on || !context.control.leader()) co_return;
  state->progress =
      output.substr(mark + 1, std::min(output.find('\n', mark) - mark - 1, kProgressBytesMax));
  std::ignore = co_await store_backups(context, *state);  // the next line will try again
}

// Runs a job to its end. Its lines go to `client`, unless that is null. If `run` is given, the job
// is killed when owns_run() no longer holds for it.
JobAnswer run_job(Context& context, Job job, Exchange* client, std::optional<uint64_t> run) {
  SKEP_CO_TRY_ASSIGN(os::SocketPair lines, os::socket_pair(SOCK_STREAM));
  SKEP_CO_TRY_ASSIGN(const Descriptor result, os::memory_file());
  SKEP_CO_TRY_ASSIGN(os::Child child, start_job(job, lines.theirs.get(), result.get()));
  const int pidfd = pidfd_open(child.pid(), 0);
  if (pidfd < 0) co_return fail_errno("can't watch the backup job");
  asio::posix::stream_descriptor process(context.loop, pidfd);
  asio::posix::stream_descriptor output(context.loop, lines.ours.release());
  // One wait serves the job's output, its end, and the changes that matter to owns_run().
  async::Signal& news = context.control.cluster_changes();
  const auto wake = [&news](const boost::system::error_code& error) {
    if (!error) news.notify();
  };
  base::MonoTime published_at = base::mono_time();
  for (std::string buffer(16 << 10, '\0');;) {
    process.async_wait(asio::posix::stream_descriptor::wait_read, wake);
    output.async_wait(asio::posix::stream_descriptor::wait_read, wake);
    co_await news.changed();
    process.cancel();
    output.cancel();
    const bool ended = child.wait_for(std::chrono::milliseconds(0)).has_value();
    const ssize_t size = ::recv(output.native_handle(), buffer.data(), buffer.size(), MSG_DONTWAIT);
    if (size <= 0 && ended) break;
    const std::string piece = buffer.substr(0, static_cast<size_t>(std::max<ssize_t>(size, 0)));
    if (size > 0 && client) co_await client->write(api::framed(/*is_stderr=*/true, piece));
    if (run && !owns_run(context, *run))
      co_return fail(ErrorKind::cancelled,
                     "the repository was changed, or this manager was cut off");
    if (run && size > 0 && base::mono_time() - published_at > kProgressPeriod) {
      published_at = base::mono_time();
      co_await publish_progress(context, piece);
    }
  }
  SKEP_CO_TRY_ASSIGN(const std::string text,
                     os::read_up_to(result.get(), kJobReportBytesMax, "the job's result", 0));
  const Result<JobReport> report = decode_text<JobReport>(text);
  if (report) co_return report;
  co_return fail(ErrorKind::internal, "the job died with status " + std::to_string(child.wait()));
}

// Like run_job(), but also kills the job if its client leaves.
JobAnswer attend_job(Context& context, const Job& job, Exchange* client,
                     std::optional<uint64_t> run = std::nullopt) {
  JobAnswer work = run_job(context, job, client, run);
  if (!client) return work;
  return api::while_connected(*client, std::move(work));
}

// Stores `begun`, which has this node in `running_on`, makes a backup, and stores the outcome.
JobAnswer make_backup(Context& context, model::Backups begun, Exchange* client) {
  const JobRequest request{Action::run};
  SKEP_CO_TRY_ASSIGN(Job job, job_for(context, request));
  job.is_scheduled = client == nullptr;
  SKEP_CO_TRY(co_await store_backups(context, begun));
  const model::WallTime started_at = context.options.now();
  const Result<JobReport> made = co_await attend_job(context, job, client, begun.revision);
  const JobReport report = made ? *made : JobReport{.failure = made.error().message};
  model::BackupRun run = report.run.value_or(model::BackupRun());
  run.started_at = started_at;
  run.ended_at = context.options.now();
  run.failure = report.failure;
  if (run.failure.empty()) {
    base::log_info("backup", "a backup is complete");
  } else {
    base::log_warning("backup", "a backup has failed: " + run.failure);
  }
  for (const Item& one : report.gone) {
    const model::VolumeNews news{model::VolumeNews::Kind::gone,
                                 {.id = one.data, .name = one.name, .node = one.node}};
    std::ignore = co_await context.control.write(news);  // the next backup finds it again
  }
  // If no try succeeds, advance() records the run as failed.
  for (int tried = 0; tried < kOutcomeTriesMax && owns_run(context, begun.revision); ++tried) {
    if (tried > 0) co_await async::sleep_for(kRetryDelay);
    SKEP_CO_TRY_ASSIGN(model::Backups ended, stored_backups(context));
    note_run(ended, run);
    if (report.copies) {
      ended.copies = *report.copies;
      ended.pauses = report.pauses;
    }
    const Status stored = co_await store_backups(context, ended);
    if (stored) break;
  }
  co_return report;
}

// Returns the stored state with the settings that the action `init` names.
Result<model::Backups> with_settings(const Context& context, const JobRequest& request) {
  SKEP_TRY_ASSIGN(model::Backups next, stored_backups(context));
  if (next.schedule.empty()) {
    next.schedule = "0 3 * * *";
    next.keep = "last=3,daily=7,weekly=4,monthly=6";
  }
  if (const std::string& location = request.repository.location; !location.empty()) {
    const model::NodeId node =
        location.starts_with('/') ? context.control.membership().node : model::NodeId();
    if (location != next.location || node != next.folder_node) {
      next = {.revision = next.revision,
              .location = location,
              .folder_node = node,
              .schedule = next.schedule,
              .keep = next.keep,
              .substitutes = next.substitutes};
    }
    next.access = encode_text(request.repository);
  }
  next.schedule = request.schedule.value_or(next.schedule);
  next.keep = request.keep.value_or(next.keep);
  SKEP_TRY(validate(next));
  SKEP_TRY_ASSIGN(const model::Schedule schedule, model::parse_schedule(next.schedule));
  SKEP_TRY_ASSIGN(const model::TimeZone zone, base::find_time_zone(schedule.zone));
  if (request.schedule || !next.times.next) {
    next.times.next = {};
    advance_schedule(next.times, schedule, zone, context.options.now(), model::LastRun::ended);
  }
  return next;
}

JobAnswer set_up(Context& context, JobRequest request, Exchange& client) {
  SKEP_CO_TRY(with_settings(context, request));  // before a repository is created
  if (!request.repository.location.empty()) {
    SKEP_CO_TRY_ASSIGN(const Job job, job_for(context, request));
    SKEP_CO_TRY_ASSIGN(const JobReport report, co_await attend_job(context, job, &client));
    if (!report.failure.empty()) co_return report;
  }
  SKEP_CO_TRY_ASSIGN(const model::Backups next, with_settings(context, request));
  SKEP_CO_TRY(co_await store_backups(context, next));
  co_return JobReport();
}

// Runs a restore to its end. The log gets the outcome, because the client may have left by then.
JobAnswer see_restore_through(Context& context, Job job, Exchange& client) {
  const async::NameLocks::Guard turn = co_await context.shared.feature_locks.hold(kRestoreTurn);
  const Result<JobReport> report = co_await run_job(context, job, &client, std::nullopt);
  const std::string failure = report ? report->failure : report.error().message;
  if (!failure.empty()) {
    base::log_warning("backup", "a restore has failed: " + failure);
    co_return report;
  }
  for (const std::string& text : report->left_out)
    base::log_warning("backup", "not restored: " + text);
  base::log_info("backup", "a restore has ended");
  co_return report;
}

JobAnswer carry_out(Context& context, JobRequest request, Exchange& client) {
  if (request.action == Action::init) co_return co_await set_up(context, request, client);
  SKEP_CO_TRY_ASSIGN(const Job job, job_for(context, request));
  if (request.action == Action::ls) co_return co_await attend_job(context, job, &client);
  if (context.shared.feature_locks.is_held(kRestoreTurn))
    co_return fail(ErrorKind::busy,
                   "a restore is running, and goes on without its command; this manager's log will "
                   "have its outcome");
  const auto busy =
      fail(ErrorKind::busy, "a backup or a check is running; try again when it has ended");
  if (context.shared.feature_locks.is_held(kTurn)) co_return busy;
  const async::NameLocks::Guard turn = co_await context.shared.feature_locks.hold(kTurn);
  if (request.action == Action::restore && request.dry_run)
    co_return co_await attend_job(context, job, &client);
  if (request.action == Action::restore)
    co_return co_await see_restore_through(context, job, client);
  SKEP_CO_TRY_ASSIGN(model::Backups state, stored_backups(context));
  if (state.running_on) co_return busy;
  if (request.action == Action::run) {
    state.running_on = context.control.membership().node;
    co_return co_await make_backup(context, state, &client);
  }
  SKEP_CO_TRY_ASSIGN(const JobReport report, co_await attend_job(context, job, &client));
  if ((!report.copies && !report.is_damaged) || job.retention.empty()) co_return report;
  SKEP_CO_TRY_ASSIGN(state, stored_backups(context));
  state.copies = report.copies.value_or(state.copies);
  if (report.is_damaged && !state.runs.empty()) state.runs.back().failure = report.failure;
  state.succeeded_at = report.last_complete.value_or(state.succeeded_at);
  SKEP_CO_TRY(co_await store_backups(context, state));
  co_return report;
}

// A stack's backup takes its turn like any other, but doesn't count as the cluster's.
JobAnswer save_stack(Context& context, std::string stack, Exchange* client) {
  const JobRequest request{Action::run};
  SKEP_CO_TRY_ASSIGN(Job job, job_for(context, request));
  job.stack = stack;
  SKEP_CO_TRY_ASSIGN(model::Backups state, stored_backups(context));
  if (context.shared.feature_locks.is_held(kTurn) || state.running_on)
    co_return fail(ErrorKind::busy, "another backup is running; try again when it has ended");
  const async::NameLocks::Guard turn = co_await context.shared.feature_locks.hold(kTurn);
  state.running_on = context.control.membership().node;
  SKEP_CO_TRY(co_await store_backups(context, state));
  const Result<JobReport> made = co_await attend_job(context, job, client, state.revision);
  for (int tried = 0; tried < kOutcomeTriesMax && owns_run(context, state.revision); ++tried) {
    if (tried > 0) co_await async::sleep_for(kRetryDelay);
    SKEP_CO_TRY_ASSIGN(model::Backups ended, stored_backups(context));
    ended.running_on = {};
    ended.progress.clear();
    if (co_await store_backups(context, ended)) break;
  }
  const std::string failure = made ? made->failure : made.error().message;
  if (failure.empty()) co_return JobReport{.run = model::BackupRun{.backup = made->run->backup}};
  base::log_warning("backup", "the backup of stack " + stack + " has failed: " + failure);
  co_return fail(ErrorKind::unavailable,
                 client ? failure : "an administrator finds why in the manager's log");
}

// Ends the stream of a job with its report.
api::Answer send_report(Context& context, Exchange& exchange, Result<JobReport> done) {
  context.control.cluster_changes().notify();  // a scheduled backup may be waiting for its turn
  if (done && !done->failure.empty()) done = fail(ErrorKind::unavailable, done->failure);
  const std::string last = done ? api::framed(/*is_stderr=*/false, encode_text(*done))
                                : api::error_frame(done.error().message);
  co_await exchange.write(last);
  SKEP_CO_TRY(done);
  co_return api::Response::sent();
}

// Does what the schedule asks of this node now. Returns how long the next call can wait, unless the
// cluster changes.
asio::awaitable<model::Nanoseconds> look_at_schedule(Context& context) {
  const store::View* store = context.control.store();
  const bool is_on = store && store->cluster() && !store->cluster()->backups.location.empty();
  if (!is_on || context.shared.feature_locks.is_held(kTurn)) co_return kScheduleWaitMax;
  if (!context.control.leader()) co_return kRetryDelay;
  const Observer observer{context.control.membership().node, context.control.leader(),
                          context.options.now(), &base::find_time_zone};
  const model::Backups next = advance(*store, observer);
  if (next == store->cluster()->backups) {
    if (next.times.next <= observer.now) co_return kScheduleWaitMax;  // this node can't start it
    co_return std::min<model::Nanoseconds>(next.times.next - observer.now, kScheduleWaitMax);
  }
  // A write that fails is tried again in the next call, and make_backup() stores its own outcome.
  if (next.running_on == observer.self) {
    const async::NameLocks::Guard turn = co_await context.shared.feature_locks.hold(kTurn);
    std::ignore = co_await make_backup(context, next, nullptr);
  } else {
    std::ignore = co_await store_backups(context, next);
  }
  co_return kRetryDelay;
}

}  // namespace

api::Answer post_job(Context& context, const api::Request& request, Exchange& exchange) {
  SKEP_CO_TRY_ASSIGN(const JobRequest asked, decode_text<JobRequest>(request.body));
  api::audit(request, "starts the backup job " + encode(asked.action).get<std::string>());
  if (!co_await exchange.begin_stream(200, api::kMultiplexed)) co_return api::Response::sent();
  const Result<JobReport> done = co_await carry_out(context, asked, exchange);
  co_return co_await send_report(context, exchange, done);
}

api::Answer post_stack_backup(Context& context, const api::Request& request, Exchange& exchange) {
  const std::string stack = request.parameter("name");
  SKEP_CO_TRY(requests::check_stack_name(stack));
  SKEP_CO_TRY(model::may_use_stack(request.principal, stack));
  Context whole = context;
  whole.scope = nullptr;
  SKEP_CO_TRY_ASSIGN(const model::Backups state, stored_backups(whole));
  if (state.folder_node && state.folder_node != context.control.membership().node)
    co_return co_await api::relay_to_node(whole, request, state.folder_node,
                                          "/skep/v1/stacks/" + stack + "/backup", exchange, {});
  if (state.location.empty())
    co_return fail(ErrorKind::precondition,
                   "backups are off; an administrator turns them on with `skep backup init`");
  SKEP_CO_TRY_ASSIGN(const store::View* store, api::need_store(whole));
  SKEP_CO_TRY(check_covered(*store, stack));
  if (!co_await exchange.begin_stream(200, api::kMultiplexed)) co_return api::Response::sent();
  // The job's lines name the repository, and the volumes of other stacks that share a moment.
  Exchange* const client = request.principal.role == api::Role::admin ? &exchange : nullptr;
  const Result<JobReport> done = co_await save_stack(whole, stack, client);
  co_return co_await send_report(context, exchange, done);
}

asio::awaitable<void> follow_schedule(Context& context) {
  for (model::Nanoseconds wait = kRetryDelay;;) {
    co_await context.control.cluster_changes().changed_within(wait);
    wait = co_await look_at_schedule(context);
  }
}

}  // namespace skep::backup
