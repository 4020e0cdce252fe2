// The endpoints of `docker exec`: create, start, resize and inspect.
//
// The start request takes over its HTTP connection for the process's input and output. The exit
// code is recorded before that connection closes, because clients ask for it right afterwards.
// SPDX-License-Identifier: Apache-2.0
#include <nlohmann/json.hpp>
#include <utility>

#include "core/rules/roles.hpp"
#include "daemon/api/docker_json/docker_json.hpp"
#include "daemon/api/handler/context.hpp"
#include "daemon/api/handler/json_text.hpp"
#include "daemon/api/handler/process_streams.hpp"
#include "daemon/api/http/http.hpp"
#include "daemon/api/views/container_view.hpp"

namespace skep::api {
namespace {

using Json = nlohmann::ordered_json;

Result<agent::ExecConfig> parse_config(const Request& request) {
  SKEP_TRY_ASSIGN(docker_json::ExecCreate asked, docker_json::parse_exec_create(request.body));
  if (asked.command.empty() || asked.command.front().empty()) {
    return fail(ErrorKind::invalid, "No exec command specified");
  }
  SKEP_TRY(DetachKeys::parse(asked.detach_keys));
  agent::ExecConfig config;
  config.argv = std::move(asked.command);
  config.env = std::move(asked.env);
  config.user = std::move(asked.user);
  config.working_dir = std::move(asked.working_dir);
  config.tty = asked.tty;
  config.attach_stdin = asked.attach_stdin;
  config.attach_stdout = asked.attach_stdout;
  config.attach_stderr = asked.attach_stderr;
  config.privileged = asked.privileged;
  config.detach_keys = std::move(asked.detach_keys);
  config.rows = asked.console.rows;
  config.columns = asked.console.columns;
  return config;
}

// Checks that the user may run this exec. Called both when the exec is created and when it is
// started. Without the second check, any user could read the id of an administrator's exec from the
// event stream, and start it.
Status may_exec(const Context& context, const Request& request, const agent::ExecConfig& config) {
  if (request.principal.role == Role::admin) return {};
  if (config.privileged) return model::admin_only(request.principal, "a privileged exec");
  SKEP_TRY_ASSIGN(const auto container, context.containers.find(config.container_id));
  return may_enter(context, request, *container, "an exec in");
}

Answer create_exec(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY_ASSIGN(const auto container, context.containers.find(request.parameter("id")));
  SKEP_CO_TRY_ASSIGN(agent::ExecConfig config, parse_config(request));
  if (!container->takes_exec()) {
    const std::string_view state = container_state(*container);
    std::string why = "not running";
    if (state == "paused") why = "paused, unpause the container before exec";
    if (state == "restarting") why = "restarting, wait until the container is running";
    co_return fail(ErrorKind::conflict, "container " + container->id + " is " + why);
  }
  config.container_id = container->id;
  SKEP_CO_TRY(may_exec(context, request, config));
  SKEP_CO_TRY_ASSIGN(const std::string id, context.containers.exec_create(config));
  co_return Response::json(Json{{"Id", id}}.dump(), 201).about("user", config.user);
}

Answer start(Context& context, const Request& request, Exchange& exchange) {
  const std::string id = request.parameter("id");
  SKEP_CO_TRY_ASSIGN(const docker_json::ExecStart asked,
                     docker_json::parse_exec_start(request.body));
  SKEP_CO_TRY_ASSIGN(const agent::ExecState state, context.containers.exec_inspect(id));
  if (state.started) co_return fail(ErrorKind::conflict, "exec command " + id + " has already run");
  SKEP_CO_TRY(may_exec(context, request, state.config));
  SKEP_CO_TRY_ASSIGN(const DetachKeys keys, DetachKeys::parse(state.config.detach_keys));
  audit(request,
        "runs in " + state.config.container_id + " " + json_text(Json(state.config.shown_argv)));
  const docker_json::ConsoleSize console = asked.console;
  if (console.rows != 0 && console.columns != 0) {
    SKEP_CO_TRY(co_await context.containers.exec_resize(id, console.rows, console.columns));
  }
  if (asked.detach) {
    // The returned streams are discarded, which leaves the process running in the background.
    SKEP_CO_TRY(co_await context.containers.exec_start(id));
    co_return Response::empty(200);
  }
  // The start request's Tty field selects the stream format, whatever Tty the exec was created
  // with.
  const bool raw = asked.tty;
  // As in Docker, the process starts after the headers are sent, because docker-py loses output
  // that arrives together with them. A failed start is therefore reported in the stream.
  if (!co_await exchange.hijack(raw ? kRawStream : kMultiplexed)) co_return Response::sent();
  const Result<std::unique_ptr<agent::ExecStreams>> started =
      co_await context.containers.exec_start(id);
  if (!started) {
    std::string text = started.error().message + "\r\n";
    co_await exchange.write_raw(raw ? std::move(text) : framed(/*is_stderr=*/true, text));
    co_return Response::sent();
  }
  StreamRules rules{.raw = raw, .input = state.config.attach_stdin};
  if (state.config.tty) rules.keys = keys;
  const bool detached = co_await relay_streams(**started, rules, exchange);
  if (detached) (*started)->leave_input_open();
  co_return Response::sent();
}

Answer resize(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY_ASSIGN(const auto size, terminal_size_query(request));
  SKEP_CO_TRY(
      co_await context.containers.exec_resize(request.parameter("id"), size.first, size.second));
  co_return Response::empty(200);
}

Answer inspect_exec(Context& context, const Request& request, Exchange&) {
  const std::string& id = request.parameter("id");
  SKEP_CO_TRY_ASSIGN(const agent::ExecState state, context.containers.exec_inspect(id));
  const agent::ExecConfig& config = state.config;
  Json process = {
      {"tty", config.tty},
      {"entrypoint", config.argv.front()},
      {"arguments", std::vector<std::string>(config.argv.begin() + 1, config.argv.end())},
      {"privileged", config.privileged}};
  if (!config.user.empty()) process["user"] = config.user;
  Json json = {{"ID", id},
               {"ContainerID", config.container_id},
               {"Running", state.running},
               {"ExitCode", state.exit_code ? Json(*state.exit_code) : Json(nullptr)},
               {"Pid", state.pid},
               {"ProcessConfig", std::move(process)},
               {"OpenStdin", config.attach_stdin},
               {"OpenStdout", config.attach_stdout},
               {"OpenStderr", config.attach_stderr},
               {"CanRemove", false},
               {"DetachKeys", config.detach_keys}};
  co_return Response::json(json_text(json));
}

}  // namespace

const Routes kExecRoutes = {
    {"POST", "/containers/{id}/exec", &create_exec, kStackDeployOnNode},
    {"POST", "/exec/{id}/start", &start, kStackDeployOnNode},
    {"POST", "/exec/{id}/resize", &resize, kStackDeployOnNode},
    {"GET", "/exec/{id}/json", &inspect_exec, kStackDeployOnNode},
};

}  // namespace skep::api
