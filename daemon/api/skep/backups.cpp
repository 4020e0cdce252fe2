// The endpoints of `skep backup`, and its schedule. None of them returns the credentials.
//
//   GET    /skep/v1/backups           the settings, and how the last run went
//   DELETE /skep/v1/backups           turns backups off, and forgets the credentials
//   GET    /skep/v1/backups/volumes   the targets of core/backup/backups.hpp
//   POST   /skep/v1/backups/jobs      runs the job {"Action", "Repository", ..}
//
// The work is done by a child process (cli/backup/job.hpp), which is killed if the client leaves.
// A job's response is framed like a container's output: stderr has the child's lines for the user,
// and stdout has its result as JSON. The action "init" also stores its "Repository", "Schedule" and
// "Keep", and "run" also stores its outcome.
// SPDX-License-Identifier: Apache-2.0
#include "core/backup/backups.hpp"

#include <boost/asio/posix/stream_descriptor.hpp>
#include <nlohmann/json.hpp>

#include "core/base/time_text.hpp"
#include "core/store/volumes.hpp"
#include "daemon/api/handler/context.hpp"
#include "daemon/api/handler/json_text.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/log.hpp"
#include "daemon/base/time_zones.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/files.hpp"
#include "sdk/os/json.hpp"
#include "sdk/os/pidfd.hpp"
#include "sdk/os/process.hpp"
#include "sdk/os/sockets.hpp"

namespace skep::api {
namespace {

using JobAnswer = asio::awaitable<Result<nlohmann::json>>;

constexpr uint64_t kJobRequestBytesMax = 64 << 10;  // the credentials join the cluster's row
constexpr size_t kJobResultBytesMax = 4 << 20;
constexpr size_t kBackupFailureBytesMax = 1000;
constexpr std::chrono::seconds kBackupRetryDelay{1};
// The schedule is in wall time, and nothing reports that the clock was set.
constexpr std::chrono::minutes kScheduleWaitMax{1};
constexpr int kOutcomeTriesMax = 30;  // a second apart, which outlasts an election

// The text at `key`; empty if there is none.
std::string job_text(const nlohmann::json& json, const char* key) {
  return json.contains(key) && json[key].is_string() ? json[key].get<std::string>() : "";
}

Result<model::Backups> stored_backups(const Context& context) {
  SKEP_TRY_ASSIGN(const store::View* store, need_store(context));
  return store->cluster() ? store->cluster()->backups : model::Backups();
}

// Adds the cluster's repository to a job's request.
Status add_own_repository(const Context& context, nlohmann::json& job) {
  SKEP_TRY_ASSIGN(const model::Backups backups, stored_backups(context));
  if (backups.location.empty() && job_text(job, "Action") == "restore")
    return fail(ErrorKind::precondition,
                "this cluster has no repository; name the one to restore from");
  if (backups.location.empty())
    return fail(ErrorKind::precondition, "backups are off; first run `skep backup init`");
  if (backups.folder_node && backups.folder_node != context.control.membership().node)
    return fail(ErrorKind::precondition, "the repository is a folder on another node");
  job["Repository"] = parse_json(backups.access);
  job["Keep"] = backups.keep;
  return {};
}

Result<os::Child> start_job(const Context& context, nlohmann::json job, int lines, int result) {
  if (!job.contains("Repository")) SKEP_TRY(add_own_repository(context, job));
  const model::ClusterId cluster = context.control.membership().cluster;
  job["Cluster"] = cluster ? cluster.str() : "";
  job["ImageFolder"] = context.options.data_dir + "/stored-images";
  job["Folder"] = context.options.data_dir + "/backup";
  SKEP_TRY_ASSIGN(const Descriptor input, os::memory_file(json_text(job)));
  os::Command command{context.options.own_client, input.get(), lines, lines, {result}};
  command.arguments.insert(command.arguments.end(), {"backup", "job"});
  command.own_session = true;
  return or_error(ErrorKind::internal, os::spawn(command));
}

// Whether the run that this manager has begun by storing `revision` is still its to make.
bool owns_run(const Context& context, uint64_t revision) {
  const Result<model::Backups> now = stored_backups(context);
  return now && (now->revision <= revision || now->running_on == context.control.membership().node);
}

// Runs a job to its end. Its lines go to `client`, unless that is null. If `run` is given, the job
// is killed when owns_run() no longer holds for it.
JobAnswer run_job(Context& context, nlohmann::json job, Exchange* client,
                  std::optional<uint64_t> run) {
  SKEP_CO_TRY_ASSIGN(os::SocketPair lines, os::socket_pair(SOCK_STREAM));
  SKEP_CO_TRY_ASSIGN(const Descriptor result, os::memory_file());
  SKEP_CO_TRY_ASSIGN(os::Child child, start_job(context, job, lines.theirs.get(), result.get()));
  const int pidfd = pidfd_open(child.pid(), 0);
  if (pidfd < 0) co_return fail_errno("can't watch the backup job");
  asio::posix::stream_descriptor process(context.loop, pidfd);
  asio::posix::stream_descriptor output(context.loop, lines.ours.release());
  // One wait serves the job's output, its end, and the changes that matter to owns_run().
  async::Signal& news = context.control.cluster_changes();
  const auto wake = [&news](const boost::system::error_code& error) {
    if (!error) news.notify();
  };
  for (std::string piece(16 << 10, '\0');;) {
    process.async_wait(asio::posix::stream_descriptor::wait_read, wake);
    output.async_wait(asio::posix::stream_descriptor::wait_read, wake);
    co_await news.changed();
    process.cancel();
    output.cancel();
    const bool ended = child.wait_for(std::chrono::milliseconds(0)).has_value();
    const ssize_t size = ::recv(output.native_handle(), piece.data(), piece.size(), MSG_DONTWAIT);
    if (size <= 0 && ended) break;
    if (size > 0 && client)
      co_await client->write(
          framed(/*is_stderr=*/true, piece.substr(0, static_cast<size_t>(size))));
    if (run && !owns_run(context, *run))
      co_return fail(ErrorKind::cancelled,
                     "the repository was changed, or this manager was cut off");
  }
  SKEP_CO_TRY_ASSIGN(const std::string text,
                     os::read_up_to(result.get(), kJobResultBytesMax, "the job's result", 0));
  nlohmann::json answer = parse_json(text);
  if (answer.is_discarded())
    co_return fail(ErrorKind::internal, "the job died with status " + std::to_string(child.wait()));
  if (child.wait() != 0) co_return fail(ErrorKind::unavailable, job_text(answer, "Failure"));
  co_return answer;
}

// Like run_job(), but also kills the job if its client leaves.
JobAnswer attend_job(Context& context, const nlohmann::json& job, Exchange* client,
                     std::optional<uint64_t> run = std::nullopt) {
  JobAnswer work = run_job(context, job, client, run);
  if (!client) return work;
  return while_connected(*client, std::move(work));
}

void note_outcome(model::Backups& backups, const Result<nlohmann::json>& made,
                  model::WallTime now) {
  backups.running_on = {};
  backups.failure =
      (made ? job_text(*made, "Failure") : made.error().message).substr(0, kBackupFailureBytesMax);
  if (!made) return;
  made->at("Labelled").get_to(backups.labelled);
  if (made->at("Complete").get<bool>()) backups.succeeded_at = now;
}

// Stores `begun`, which has this node in `running_on`, makes a backup, and stores the outcome.
JobAnswer make_backup(Context& context, model::Backups begun, Exchange* client) {
  const nlohmann::json job = {{"Action", "run"}, {"Scheduled", client == nullptr}};
  SKEP_CO_TRY(co_await context.control.write(begun));
  const Result<nlohmann::json> made = co_await attend_job(context, job, client, begun.revision);
  note_outcome(begun, made, context.options.now());
  if (begun.failure.empty()) {
    base::log_info("backup", "a backup is complete");
  } else {
    base::log_warning("backup", "a backup has failed: " + begun.failure);
  }
  // If no try succeeds, backup::advance() records the run as failed.
  for (int tried = 0; tried < kOutcomeTriesMax && owns_run(context, begun.revision); ++tried) {
    SKEP_CO_TRY_ASSIGN(model::Backups ended, stored_backups(context));
    note_outcome(ended, made, context.options.now());
    const Result<std::string> stored = co_await context.control.write(ended);
    if (stored) break;
    co_await async::sleep_for(kBackupRetryDelay);
  }
  if (!begun.failure.empty()) co_return fail(ErrorKind::unavailable, begun.failure);
  co_return made;
}

// Returns the stored state with the settings that the job "init" names.
Result<model::Backups> with_backup_settings(const Context& context, const nlohmann::json& job) {
  SKEP_TRY_ASSIGN(model::Backups next, stored_backups(context));
  if (next.location.empty()) {
    next.schedule = "0 3 * * *";
    next.keep = "last=3,daily=7,weekly=4,monthly=6";
  }
  if (job.contains("Repository")) {
    const std::string location = job_text(job["Repository"], "Location");
    const model::NodeId node =
        location.starts_with('/') ? context.control.membership().node : model::NodeId();
    if (location != next.location || node != next.folder_node)
      next = {next.revision, location, "", node, next.schedule, next.keep};
    next.access = json_text(job["Repository"]);
  }
  if (job.contains("Schedule")) next.schedule = job_text(job, "Schedule");
  if (job.contains("Keep")) next.keep = job_text(job, "Keep");
  SKEP_TRY(backup::validate(next));
  SKEP_TRY_ASSIGN(const model::Schedule schedule, model::parse_schedule(next.schedule));
  SKEP_TRY_ASSIGN(const model::TimeZone zone, base::find_time_zone(schedule.zone));
  if (job.contains("Schedule") || !next.times.next) {
    next.times.next = {};
    advance_schedule(next.times, schedule, zone, context.options.now(), model::LastRun::ended);
  }
  return next;
}

JobAnswer set_up_backups(Context& context, nlohmann::json job, Exchange& client) {
  SKEP_CO_TRY(with_backup_settings(context, job));  // before a repository is created
  if (job.contains("Repository")) SKEP_CO_TRY(co_await attend_job(context, job, &client));
  SKEP_CO_TRY_ASSIGN(const model::Backups next, with_backup_settings(context, job));
  SKEP_CO_TRY(co_await context.control.write(next));
  co_return nlohmann::json::object();
}

JobAnswer carry_out_job(Context& context, nlohmann::json job, Exchange& client) {
  const std::string action = job_text(job, "Action");
  if (action == "init") co_return co_await set_up_backups(context, job, client);
  if (action == "ls") co_return co_await attend_job(context, job, &client);
  const auto busy = fail(ErrorKind::busy,
                         "a backup, a check or a restore is running; try again when it has ended");
  if (!context.backup_turn.expired()) co_return busy;
  const auto turn = std::make_shared<bool>();
  context.backup_turn = turn;
  if (action != "run") co_return co_await attend_job(context, job, &client);
  SKEP_CO_TRY(add_own_repository(context, job));
  SKEP_CO_TRY_ASSIGN(model::Backups begun, stored_backups(context));
  if (begun.running_on) co_return busy;
  begun.running_on = context.control.membership().node;
  co_return co_await make_backup(context, begun, &client);
}

Answer post_backup_job(Context& context, const Request& request, Exchange& exchange) {
  const nlohmann::json job = parse_json(request.body);
  if (!job.is_object()) co_return fail(ErrorKind::invalid, "the body is not a JSON object");
  audit(request, "starts the backup job " + job_text(job, "Action"));
  if (!co_await exchange.begin_stream(200, kMultiplexed)) co_return Response::sent();
  const Result<nlohmann::json> done = co_await carry_out_job(context, job, exchange);
  context.control.cluster_changes().notify();  // a scheduled backup may be waiting for its turn
  const std::string last =
      done ? framed(/*is_stderr=*/false, json_text(*done)) : error_frame(done.error().message);
  co_await exchange.write(last);
  SKEP_CO_TRY(done);
  co_return Response::sent();
}

Answer show_backups(Context& context, const Request&, Exchange&) {
  SKEP_CO_TRY_ASSIGN(const model::Backups backups, stored_backups(context));
  nlohmann::ordered_json json;
  json["Repository"] = backups.location;
  json["FolderNode"] = backups.folder_node ? backups.folder_node.str() : "";
  json["Schedule"] = backups.schedule;
  json["Keep"] = backups.keep;
  json["NextRun"] = backups.times.next ? model::time_text(backups.times.next) : "";
  json["RunningOn"] = backups.running_on ? backups.running_on.str() : "";
  json["LastSuccess"] = backups.succeeded_at ? model::time_text(backups.succeeded_at) : "";
  json["Failure"] = backups.failure;
  co_return Response::json(json_text(json));
}

Answer turn_backups_off(Context& context, const Request&, Exchange&) {
  SKEP_CO_TRY_ASSIGN(const model::Backups backups, stored_backups(context));
  const model::Backups off{.revision = backups.revision};
  SKEP_CO_TRY(co_await context.control.write(off));
  co_return Response::empty(204);
}

Result<List> select_backup_targets(const store::View& store, const Request&) {
  return list_of(backup::targets(store), [&store](const backup::Target& target) {
    const store::Row<model::Node> node = store.node(target.node);
    nlohmann::json row = {{"Name", target.name},
                          {"Kind", target.is_local                           ? "local"
                                   : store::volume_named(store, target.name) ? "cluster"
                                                                             : "shared"},
                          {"Node", target.node ? target.node.str() : ""},
                          {"Hostname", node ? node->description.hostname : ""},
                          {"Services", target.services},
                          {"Replicas", target.replicas},
                          {"Stack", target.stack},
                          {"Method", target.method}};
    for (const auto& [task, command] : target.commands)
      row["Commands"].push_back({{"Task", task.str()}, {"Command", command}});
    if (target.is_starting) row["Starting"] = true;
    if (!target.node && job_text(row, "Kind") == "shared") {
      for (const store::Row<model::Node>& reader : backup::readers_of(store, target))
        row["Readers"].push_back(reader->id.str());
      if (target.driver)
        row["Declared"] = {{"Driver", target.driver->name}, {"DriverOpts", target.driver->options}};
    }
    return json_text(row);
  });
}

// Does what the schedule asks of this node now. Returns how long the next call can wait, unless the
// cluster changes.
asio::awaitable<model::Nanoseconds> follow_backup_schedule(Context& context) {
  const store::View* store = context.control.store();
  const bool is_on = store && store->cluster() && !store->cluster()->backups.location.empty();
  if (!is_on || !context.backup_turn.expired()) co_return kScheduleWaitMax;
  if (!context.control.leader()) co_return kBackupRetryDelay;
  const backup::Observer observer{context.control.membership().node, context.control.leader(),
                                  context.options.now(), &base::find_time_zone};
  const model::Backups next = backup::advance(*store, observer);
  if (next == store->cluster()->backups) {
    if (next.times.next <= observer.now) co_return kScheduleWaitMax;  // this node can't start it
    co_return std::min<model::Nanoseconds>(next.times.next - observer.now, kScheduleWaitMax);
  }
  // A write that fails is tried again in the next call, and make_backup() stores its own outcome.
  if (next.running_on == observer.self) {
    const auto turn = std::make_shared<bool>();
    context.backup_turn = turn;
    std::ignore = co_await make_backup(context, next, nullptr);
  } else {
    std::ignore = co_await context.control.write(next);
  }
  co_return kBackupRetryDelay;
}

}  // namespace

asio::awaitable<void> make_scheduled_backups(Context& context) {
  for (model::Nanoseconds wait = kBackupRetryDelay;;) {
    co_await context.control.cluster_changes().changed_within(wait);
    wait = co_await follow_backup_schedule(context);
  }
}

const Routes kBackupRoutes = {
    {"GET", "/skep/v1/backups", &show_backups, Role::admin, Fresh::preferred},
    {"DELETE", "/skep/v1/backups", &turn_backups_off, Role::admin, Fresh::required},
    {"GET", "/skep/v1/backups/volumes", &list_route<select_backup_targets>, Role::admin,
     Fresh::required},
    {"POST", "/skep/v1/backups/jobs", &post_backup_job, Role::admin, Fresh::preferred,
     kJobRequestBytesMax},
};

}  // namespace skep::api
