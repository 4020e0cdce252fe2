// `skep stack run`. It attaches to the task's container first, and then waits for its exit, which is what
// lets the process start.
// SPDX-License-Identifier: Apache-2.0
#include "features/one_off/feature.hpp"

#include <unistd.h>

#include <cstdio>
#include <nlohmann/json.hpp>
#include <thread>

#include "cli/clock.hpp"
#include "cli/commands/process.hpp"
#include "cli/features.hpp"
#include "cli/output/terminal.hpp"
#include "core/base/printable.hpp"
#include "core/model/stack.hpp"

namespace skep::one_off {
namespace {

using cli::Daemon, cli::Json, cli::Strings, cli::text_at;

constexpr int kRunFailed = 125;  // as for `docker run`: the command didn't get to its end
constexpr std::chrono::seconds kUnplacedMax{10};

struct Options {
  cli::ProcessOptions process;
  std::optional<std::string> entrypoint;
  bool no_tty = false;
  bool unused = false;
};

// The id of the stack's service that has this name in the Compose file, or else this full name.
Result<std::string> service_in(const Daemon& daemon, const std::string& stack,
                               const std::string& name) {
  SKEP_TRY_ASSIGN(const std::string filter,
                  cli::filters_value({std::string("label=") + model::kStackLabel + "=" + stack}));
  SKEP_TRY_ASSIGN(const Json services, daemon.get("/services?filters=" + filter));
  for (const std::string& wanted : {stack + "_" + name, name}) {
    for (const Json& service : services) {
      if (text_at(service, "/Spec/Name") == wanted) return text_at(service, "/ID");
    }
  }
  if (services.empty())
    return fail(ErrorKind::not_found,
                "stack " + stack + " not found; name the stack, and then its service");
  return fail(
      ErrorKind::not_found,
      "stack " + stack + " has no service " + name +
          "; to have one only for commands, deploy it without `profiles` and with `scale: 0`");
}

// The copy's task; null if it has none yet.
Result<Json> task_of(const Daemon& daemon, const std::string& copy) {
  SKEP_TRY_ASSIGN(const std::string filter, cli::filters_value({"service=" + copy}));
  SKEP_TRY_ASSIGN(const Json tasks, daemon.get("/tasks?fold=1&filters=" + filter));
  return tasks.empty() ? Json() : tasks.front();
}

// Polls until the copy's task has a container, and returns the task's id. Fails if no node takes
// the task within kUnplacedMax, unless it waits for an operation on its data, such as a move. The
// managers end a preparation that lasts over an hour.
Result<std::string> await_container(const Daemon& daemon, const std::string& copy) {
  model::WallTime began = cli::now();
  std::string shown;
  for (;; std::this_thread::sleep_for(std::chrono::milliseconds(50))) {
    SKEP_TRY_ASSIGN(const Json task, task_of(daemon, copy));
    const std::string state = text_at(task, "/Status/State"),
                      error = model::printable(text_at(task, "/Status/Err"));
    if (model::is_among(state, "ready starting")) return text_at(task, "/ID");
    const bool is_placed = !text_at(task, "/NodeID").empty();
    const bool awaits_data =
        cli::condition_text(task, model::ConditionKind::awaits_operation).has_value();
    if (awaits_data) began = cli::now();
    if (is_placed ? text_at(task, "/DesiredState") != "running" : cli::now() - began > kUnplacedMax)
      return fail(ErrorKind::unavailable,
                  "the command can't start: " + (error.empty() ? "its task was stopped" : error));
    if ((is_placed || awaits_data) && !error.empty() && std::exchange(shown, error) != error)
      cli::say(error, stderr);
  }
}

Result<int> attend(const Daemon& daemon, const cli::ProcessOptions& process,
                   const std::string& copy) {
  SKEP_TRY_ASSIGN(const std::string task, await_container(daemon, copy));
  const std::string object = "/containers/" + task;
  SKEP_TRY_ASSIGN(cli::Connection streams,
                  hijack(daemon, object + "/attach?stream=1&stdout=1&stderr=1&stdin=1", ""));
  SKEP_TRY_ASSIGN(cli::HttpCall wait, daemon.begin_post(object + "/wait?condition=next-exit"));
  SKEP_TRY_ASSIGN(const bool detached, copy_streams(daemon, process, object, streams));
  if (detached)
    return fail(ErrorKind::cancelled, "the command was stopped, since it can't run detached");
  const Result<int> code = awaited_exit(wait);
  constexpr int kBySignal = 128;
  if (code.value_or(0) > kBySignal)
    cli::say("the command was ended by signal " + std::to_string(*code - kBySignal) +
                 "; a drain, a restore, `volume backup --stop` or a lack of memory can do that",
             stderr);
  if (code && daemon.get(object + "/json")
                  .transform([](const Json& found) { return found.contains("State"); })
                  .value_or(false))
    return code;
  // The container is gone if its program couldn't be started, and the task then says why.
  const std::string why = text_at(task_of(daemon, copy).value_or(Json()), "/Status/Err");
  return why.empty() ? code : fail(ErrorKind::invalid, model::printable(why));
}

Result<int> run(Options& options, const Strings& arguments, const Daemon& daemon) {
  const std::string &stack = arguments[0], &name = arguments[1];
  options.process.interactive = true;
  options.process.tty =
      !options.no_tty && cli::is_terminal(STDIN_FILENO) && cli::is_terminal(STDOUT_FILENO);
  SKEP_TRY_ASSIGN(Json body, options.process.body({arguments.begin() + 1, arguments.end()}));
  if (options.entrypoint) body["Entrypoint"] = Strings{*options.entrypoint};
  SKEP_TRY_ASSIGN(const std::string service, service_in(daemon, stack, name));
  SKEP_TRY_ASSIGN(const Json made,
                  daemon.post("/skep/v1/services/" + cli::url_escape(service) + "/one-off", body));
  const Result<int> code = attend(daemon, options.process, text_at(made, "/ID"));
  std::ignore =
      daemon.del("/services/" + text_at(made, "/ID"));  // else the managers remove it soon
  return code;
}

void add_run(cli::Command group, const Daemon& daemon) {
  const cli::Command command =
      group.command("run", "Run one command with a service's image, settings and data",
                    "STACK SERVICE [COMMAND] [ARG...]");
  Options& options = command.own<Options>();
  options.process.declare(command);
  command.text("--entrypoint", options.entrypoint, "string", "Replace the image's entrypoint");
  command.flag("-T,--no-tty", options.no_tty, "Use no terminal, even if this command has one");
  for (const char* always_so : {"--rm", "-i,--interactive", "-t,--tty"})
    command.flag(always_so, options.unused, "The default");
  command.hide_options({"--rm", "--interactive", "--tty"});
  command.run([&](const Strings& arguments) -> Result<int> {
    const Result<int> code = run(options, arguments, daemon);
    if (!code) cli::say(code.error().message, stderr);
    return code.value_or(kRunFailed);
  });
}

}  // namespace

const CliFeature kCli{.add_stack_commands = &add_run,
                      .examples = R"(# Migrate a database, with the settings of the service web
skep stack run shop web python manage.py migrate
# Open psql in the stack's network
skep stack run shop db psql -h db -U postgres
)"};

}  // namespace skep::one_off
