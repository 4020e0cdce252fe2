// The endpoints that back up and restore this node's volumes, under /skep/v1/volumes/NAME.
//
//   POST /backup?users=&lease=   sends the volume's files as an archive
//   POST /measure?users=         like /backup, but only counts the bytes and files
//   POST /restore?users=&lease=&replace=&like=&bytes=&files=&filled-from=   extracts the body
//   POST /check                  runs only the initial checks of /restore, with the same query
//
// `users` says what to do about containers that mount the volume. `warn` asks for a brief pause, in place of
// which a node of skep 1.0 warns. `lease` is a volume lease's id.
// NAME may be the escaped path of a bind; a restore takes it for a file if `file=1`. With `plain=1`,
// the archive of a restore is a tar without zstd. `outer` is VolumeCopy::outer_bind.
// `like` is the JSON with which to create a volume that is missing. With `planned=1`, the managers
// don't yet take the files for lost data of that name.
// agent::VolumeCopy explains the rest.
//
// A backup is framed like a container's stdout and stderr, so that an error can follow partial
// data. Stdout is the archive. Stderr has JSON lines: {"Bytes", "Files"} so far, or {"Warning"}.
//
// All need the role admin: an archive can hold anybody's data, devices and set-user-ID programs.
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>
#include <nlohmann/json.hpp>

#include "core/base/text.hpp"
#include "core/rules/project_folders.hpp"
#include "core/rules/roles.hpp"
#include "daemon/agent/volumes/volumes.hpp"
#include "daemon/api/docker_json/docker_json.hpp"
#include "daemon/api/handler/context.hpp"
#include "daemon/api/handler/json_text.hpp"
#include "daemon/api/http/http.hpp"
#include "daemon/api/skep/volume_records.hpp"

namespace skep::api {
namespace {

using CopyAction = agent::VolumeCopy::Action;

constexpr uint64_t kListBytesMax = 32 << 20;  // for the 100 000 files of an upload

// Parses the query parameters common to a volume's backup, measure, restore and check.
Result<agent::VolumeCopy> asked_copy(CopyAction action, const Request& request,
                                     Exchange& exchange) {
  using enum agent::VolumeUsers;
  std::map<std::string_view, agent::VolumeUsers> rules = {{"refuse", refuse}, {"stop", stop}};
  if (action == CopyAction::measure || action == CopyAction::backup)
    rules.insert({{"ignore", ignore}, {"warn", pause_briefly}, {"pause", pause}});
  const auto rule = rules.find(request.query_value("users"));
  if (rule == rules.end()) return fail(ErrorKind::invalid, "query users: unknown or missing");
  agent::VolumeCopy copy;
  copy.action = action;
  copy.volume.name = request.parameter("name");
  copy.users = rule->second;
  copy.plain = request.query_flag("plain");
  copy.is_file = request.query_flag("file");
  copy.outer_bind = request.query_value("outer");
  copy.lease = request.query_value("lease");
  if (!copy.lease.empty() && !model::TaskId::parse(copy.lease))
    return fail(ErrorKind::invalid, "query lease: not an id");
  copy.while_wanted = [&exchange](asio::awaitable<Status> work) {
    return while_connected(exchange, std::move(work));
  };
  return copy;
}

template <CopyAction Action>
Answer read_volume(Context& context, const Request& request, Exchange& exchange) {
  SKEP_CO_TRY_ASSIGN(agent::VolumeCopy copy, asked_copy(Action, request, exchange));
  const auto note = [&exchange](const nlohmann::json& line) {
    return exchange.write(framed(/*is_stderr=*/true, json_line(line)));
  };
  copy.data = [&](std::string piece) { return exchange.write(framed(/*is_stderr=*/false, piece)); };
  copy.warning = [&](std::string text) { return note({{"Warning", text}}); };
  copy.progress = [&](agent::VolumeSize size) {
    return note({{"Bytes", size.bytes}, {"Files", size.files}});
  };
  // Audit now: the usual audit line is written when the request ends, which the client can delay.
  if (Action == CopyAction::backup) audit(request, "copies from volume " + copy.volume.name);
  if (!co_await exchange.begin_stream(200, kMultiplexed)) co_return Response::sent();
  const Status done = co_await context.copies.run(std::move(copy));
  if (done) co_return Response::sent();
  co_await exchange.write(error_frame(done.error().message));
  co_return fail(done.error());
}

template <CopyAction Action>
Answer write_volume(Context& context, const Request& request, Exchange& exchange) {
  SKEP_CO_TRY_ASSIGN(agent::VolumeCopy copy, asked_copy(Action, request, exchange));
  SKEP_CO_TRY_ASSIGN(const std::optional<int64_t> bytes, request.query_number("bytes"));
  SKEP_CO_TRY_ASSIGN(const std::optional<int64_t> files, request.query_number("files"));
  copy.needs = {static_cast<uint64_t>(bytes.value_or(0)), static_cast<uint64_t>(files.value_or(0))};
  copy.replace = request.query_flag("replace");
  copy.upload = request.query_value("upload");
  const std::string_view settings = request.query_value("like");
  if (!settings.empty()) {
    SKEP_CO_TRY_ASSIGN(const docker_json::VolumeCreate like,
                       docker_json::parse_volume_create(settings));
    copy.volume = {copy.volume.name, like.driver, like.options, like.labels};
    copy.volume.labels[agent::kMovedHereLabel] = "";
  }
  copy.source = [&exchange] { return exchange.read_body(); };
  SKEP_CO_TRY(co_await context.copies.run(std::move(copy)));
  co_return Response::empty(204);
}

// A restore that can only replace the files of a project's folder, and so needs no administrator. The
// query `upload` is VolumeCopy::upload.
Answer refill_folder(Context& context, const Request& request, Exchange& exchange) {
  SKEP_CO_TRY_ASSIGN(const agent::Volume volume, context.volumes.find(request.parameter("name")));
  if (request.query.size() != 1 || request.query_value("upload").empty())
    co_return fail(ErrorKind::invalid, "a refill takes only the query upload");
  if (!volume.labels.contains(model::kStackFolderLabel) || !volume.options.empty())
    SKEP_CO_TRY(model::admin_only(request.principal, "refilling a volume that is no plain folder"));
  Request restore = request;
  restore.query.emplace_back("users", "stop");
  restore.query.emplace_back("replace", "1");
  co_return co_await write_volume<CopyAction::restore>(context, restore, exchange);
}

// The query `upload` is an EditOrder, and the body a list of files (lib/archive/upload_list.hpp).
Answer list_conflicts(Context& context, const Request& request, Exchange&) {
  const std::string order(request.query_value("upload"));
  SKEP_CO_TRY_ASSIGN(const std::string found, co_await context.copies.conflicts(
                                                  request.parameter("name"), order, request.body));
  std::vector<std::string> paths = model::split(found, '\0');
  std::erase(paths, "");
  co_return Response::json(json_text(nlohmann::json(paths)));
}

}  // namespace

const Routes kVolumeCopyRoutes = {
    {"POST", "/skep/v1/volumes/{name}/backup", &read_volume<CopyAction::backup>, Role::admin},
    {"POST", "/skep/v1/volumes/{name}/measure", &read_volume<CopyAction::measure>, Role::admin},
    {"POST", "/skep/v1/volumes/{name}/restore", &write_volume<CopyAction::restore>, Role::admin,
     Fresh::no, kStreamedBody, &record_filled_volume},
    {"POST", "/skep/v1/volumes/{name}/refill", &refill_folder, kStackDeployOnNode, Fresh::no,
     kStreamedBody, &record_filled_volume},
    {"POST", "/skep/v1/volumes/{name}/check", &write_volume<CopyAction::check>, Role::admin},
    {"POST", "/skep/v1/volumes/{name}/conflicts", &list_conflicts, kStackDeployOnNode, Fresh::no,
     kListBytesMax},
};

}  // namespace skep::api
