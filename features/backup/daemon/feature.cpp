// What backups add to skepd: the schedule, the metrics, and these routes below /skep/v1/backups. Their
// bodies are the structs of messages.hpp. None of them returns the repository's credentials.
//
//   GET    /           Settings
//   DELETE /           turns backups off, and forgets the credentials
//   GET    /volumes    [Coverage]
//   POST   /jobs       runs a JobRequest (jobs.cpp)
//   GET    /plan       SavePlan; with ?first=1, once the nodes have looked for first writes
//   POST   /merge      a MergeRequest on one line, and then a plain snapshot; answers a MergeAnswer
//   GET    /restores   [RestoreMark]; POST adds one, and answers it with its ID
//   POST   /capture    on any node: reads its volumes as of one moment (capture.cpp)
//   GET    /room       on any node: {"Bytes"} that are free for staging copies
//
// POST /skep/v1/stacks/NAME/backup saves one stack's data, and answers like /jobs.
// SPDX-License-Identifier: Apache-2.0
#include "features/backup/feature.hpp"

#include "daemon/api/metrics/exposition.hpp"
#include "daemon/base/async/coroutine_group.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/features.hpp"
#include "features/backup/daemon/api.hpp"
#include "features/backup/json.hpp"
#include "features/backup/rules/state.hpp"

namespace skep::backup {
namespace {

using api::Fresh;
using api::Role;

constexpr uint64_t kJobRequestBytesMax = 64 << 10;      // the credentials join the cluster's row
constexpr uint64_t kRestoreMarkBytesMax = 512 << 10;    // it becomes one row
constexpr uint64_t kMergeBytesMax = uint64_t{4} << 30;  // as for /snapshot/restore

api::Answer get_settings(api::Context& context, const api::Request& request, api::Exchange&) {
  SKEP_CO_TRY_ASSIGN(const model::Backups state, stored_backups(context));
  const Settings settings{.is_on = !state.location.empty(),
                          .repository = request.principal.role == Role::admin ? state.location : "",
                          .folder_node = state.folder_node,
                          .schedule = state.schedule,
                          .keep = state.keep,
                          .next_run = state.times.next,
                          .running_on = state.running_on,
                          .progress = state.progress,
                          .last_success = state.succeeded_at,
                          .failure = last_failure(state),
                          .runs = state.runs,
                          .pauses = state.pauses,
                          .revision = state.revision};
  co_return api::Response::json(encode_text(settings));
}

api::Answer turn_off(api::Context& context, const api::Request&, api::Exchange&) {
  SKEP_CO_TRY_ASSIGN(const model::Backups state, stored_backups(context));
  const model::Backups off{.revision = state.revision, .substitutes = state.substitutes};
  SKEP_CO_TRY(co_await store_backups(context, off));
  co_return api::Response::empty(204);
}

Result<api::List> select_coverage(const store::View& store, const api::Request&) {
  if (!store.cluster()) return api::List();
  const KnownCopies copies(store.cluster()->backups);
  return api::list_of(holdings(store), [&store, copies](const Holding& holding) {
    const Item& item = holding.item;
    const model::BackupCopy copy = copies.of(item);
    const auto has_command = [&](const model::ServiceMount& mount) {
      return !choice_of(mount, item.name).command.empty();
    };
    return encode_text(Coverage{item.name, item.kind, item.node, item.hostname, item.services(),
                                item.method, std::ranges::any_of(item.mounts, has_command),
                                is_uncovered(store, holding), holding.is_lost, copy.time,
                                copy.bytes, copy.lacked_room, holding.is_unasked});
  });
}

Result<api::List> select_marks(const store::View& store, const api::Request&) {
  std::vector<RestoreMark> marks;
  store.each<model::Operation>([&](const store::Row<model::Operation>& lease) {
    if (lease->lasting)
      marks.push_back(
          {lease->id.str(), lease->purpose, lease->volumes, has_running_restore(store, *lease)});
  });
  return api::list_of(std::move(marks), &encode_text<RestoreMark>);
}

api::Answer post_mark(api::Context& context, const api::Request& request, api::Exchange&) {
  SKEP_CO_TRY(api::need_store(context));
  SKEP_CO_TRY_ASSIGN(RestoreMark mark, decode_text<RestoreMark>(request.body));
  const manager::LeaseVolumes write{
      {.volumes = mark.volumes, .purpose = mark.options, .lasting = true}};
  SKEP_CO_TRY_ASSIGN(mark.id, co_await context.control.write(write));
  co_return api::Response::json(encode_text(mark));
}

const api::Routes kRoutes = {
    {"GET", "/skep/v1/backups", &get_settings, Role::read, Fresh::preferred},
    {"DELETE", "/skep/v1/backups", &turn_off, Role::admin, Fresh::required},
    {"GET", "/skep/v1/backups/volumes", &api::list_route<select_coverage>, Role::read,
     Fresh::preferred},
    {"POST", "/skep/v1/backups/jobs", &post_job, Role::admin, Fresh::preferred,
     kJobRequestBytesMax},
    {"POST", "/skep/v1/stacks/{name}/backup", &post_stack_backup, api::kStackDeploy,
     Fresh::required},
    {"GET", "/skep/v1/backups/plan", &get_plan, Role::admin, Fresh::required},
    {"POST", "/skep/v1/backups/merge", &post_merge, Role::admin, Fresh::required, kMergeBytesMax},
    {"GET", "/skep/v1/backups/restores", &api::list_route<select_marks>, Role::admin,
     Fresh::required},
    {"POST", "/skep/v1/backups/restores", &post_mark, Role::admin, Fresh::no, kRestoreMarkBytesMax},
    {"POST", "/skep/v1/backups/capture", &post_capture, Role::admin},
    {"GET", "/skep/v1/backups/room", &get_room, Role::admin},
};

void add_backup_metrics(api::Exposition& out, const store::View& store) {
  if (!store.cluster()) return;
  const model::Backups& backups = store.cluster()->backups;
  // Labels: none
  out.add({},
          {{"skep_backup_last_success_timestamp_seconds", backups.succeeded_at.unix_ns / 1e9,
            "When the last complete backup ended, or 0."},
           {"skep_backup_failed", !last_failure(backups).empty(), "1 if the last backup failed."},
           {"skep_backup_overdue", !why_overdue(backups, base::wall_now()).empty(),
            "1 if a scheduled backup is more than an hour late."},
           {"skep_backup_uncovered_volumes", uncovered(store, holdings(store)).size(),
            "Volumes that `skep status` reports as not covered by a backup."}});
  for (const model::BackupPause& pause : backups.pauses) {
    // Labels: service
    out.add(api::MetricLabels().with("service", pause.service),
            {{"skep_backup_pause_seconds", pause.duration.count() / 1e9,
              "How long the last backup has paused or stopped the service."}});
  }
}

void start_schedule(api::Context& context, async::CoroutineGroup& group) {
  group.start(follow_schedule(context));
}

}  // namespace

Result<model::Backups> stored_backups(const api::Context& context) {
  SKEP_TRY_ASSIGN(const store::View* store, api::need_store(context));
  return store->cluster() ? store->cluster()->backups : model::Backups();
}

asio::awaitable<Status> store_backups(api::Context& context, model::Backups backups) {
  const model::FeatureRequest write = request_for(backups);
  SKEP_CO_TRY(co_await context.control.write(write));
  co_return Status();
}

constinit const DaemonFeature kDaemon = {
    .rules = &kRules,
    .routes = &kRoutes,
    .add_metrics = &add_backup_metrics,
    .start_with_api = &start_schedule,
};

}  // namespace skep::backup
