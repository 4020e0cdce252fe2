// `skep exec`: runs a command in a container with our input and output, and exits with its code.
//
// The exit code is known only once the daemon has closed the connection.
// SPDX-License-Identifier: Apache-2.0
#include <unistd.h>

#include <nlohmann/json.hpp>

#include "cli/commands/commands.hpp"
#include "cli/commands/process_options.hpp"
#include "cli/output/terminal.hpp"

namespace skep::cli {
namespace {

Result<Json> request_body(const ProcessOptions& options, const Words& words) {
  SKEP_TRY_ASSIGN(Json body, options.body(words));
  body["Detach"] = options.detach;
  body["Privileged"] = options.privileged;
  const auto size = options.tty ? terminal_size(STDOUT_FILENO) : std::nullopt;
  if (size) body["ConsoleSize"] = {size->rows, size->columns};
  return body;
}

Result<int> exec(const ProcessOptions& options, const Words& words, const Session& session) {
  SKEP_TRY(options.check_terminal());
  SKEP_TRY_ASSIGN(const Json body, request_body(options, words));
  SKEP_TRY_ASSIGN(const Daemon daemon, session.daemon());
  SKEP_TRY_ASSIGN(const Json made,
                  daemon.post("/containers/" + url_escape(words[0]) + "/exec", body));
  const std::string exec_path = "/exec/" + url_escape(text_at(made, "/Id"));
  if (options.detach) {
    SKEP_TRY(daemon.post(exec_path + "/start", Json{{"Detach", true}, {"Tty", options.tty}}));
    return 0;
  }
  const Json start = {{"Detach", false}, {"Tty", options.tty}};
  SKEP_TRY_ASSIGN(HijackedConnection connection,
                  hijack(daemon, exec_path + "/start", compact(start)));
  SKEP_TRY_ASSIGN(const bool detached, copy_streams(daemon, options, exec_path, connection));
  if (detached) return 0;
  SKEP_TRY_ASSIGN(const Json ended, daemon.get(exec_path + "/json"));
  if (!value_at(ended, "/ExitCode").is_number()) {
    return fail(ErrorKind::unavailable, "the connection ended before the command did");
  }
  return static_cast<int>(integer_at(ended, "/ExitCode"));
}

}  // namespace

void add_exec_command(Command parent, const Session& session) {
  const Command command = parent.command("exec", "Execute a command in a running container",
                                         "CONTAINER COMMAND [ARG...]");
  ProcessOptions& options = command.own<ProcessOptions>();
  options.declare(command);
  command.run([&](const Words& words) { return exec(options, words, session); });
}

}  // namespace skep::cli
