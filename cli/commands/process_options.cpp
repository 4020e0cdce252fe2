// Signals arrive through a descriptor, so that one poll waits for them and for the streams.
// SPDX-License-Identifier: Apache-2.0
#include "cli/commands/process_options.hpp"

#include <signal.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include <cstdio>
#include <nlohmann/json.hpp>

#include "cli/client/framed_stream.hpp"
#include "cli/commands/service_options.hpp"
#include "cli/output/terminal.hpp"
#include "sdk/os/files.hpp"

namespace skep::cli {
namespace {

constexpr OptionRow kProcessOptions[] = {
    {"-u,--user", Takes::text, "/User", "Username or UID (format: \"<name|uid>[:<group|gid>]\")"},
    {"-w,--workdir", Takes::text, "/WorkingDir", "Working directory inside the container"},
};

Status write_output(int file, std::string_view bytes) {
  if (os::write_all(file, bytes, "the output")) return {};
  return fail(ErrorKind::cancelled, "the output was closed");
}

void send_size(const Daemon& daemon, const std::string& object) {
  const auto size = terminal_size(STDOUT_FILENO);
  if (!size || size->rows == 0) return;
  // A failed resize only affects the layout, so it doesn't fail the command.
  const Result<Json> told = daemon.post(object + "/resize?h=" + std::to_string(size->rows) +
                                        "&w=" + std::to_string(size->columns));
  (void)told;
}

void send_signal(const Daemon& daemon, const std::string& object, uint32_t number) {
  const Result<Json> sent = daemon.post(object + "/kill?signal=" + std::to_string(number));
  if (!sent) std::fprintf(stderr, "%s\n", sent.error().message.c_str());
}

}  // namespace

void ProcessOptions::declare(const Command& command) {
  table.declare(command, kProcessOptions);
  command.flag("-i,--interactive", interactive, "Keep STDIN open even if not attached");
  command.flag("-t,--tty", tty, "Allocate a pseudo-TTY");
  command.flag("-d,--detach", detach, "Detached mode: run command in the background");
  command.flag("--privileged", privileged, "Give extended privileges to the command");
  command.list("-e,--env", env, "list", "Set environment variables");
  command.list("--env-file", env_files, "list", "Read in a file of environment variables");
}

Result<Json> ProcessOptions::body(const Words& arguments) const {
  Words all;  // the variables of the files, then the others
  for (const std::string& file : env_files) {
    SKEP_TRY_ASSIGN(const Words some, variables_of_file(file));
    all.insert(all.end(), some.begin(), some.end());
  }
  for (const std::string& variable : env) all.push_back(resolved_variable(variable));
  Json json = {{"Cmd", Words(arguments.begin() + 1, arguments.end())},
               {"Env", all},
               {"User", ""},
               {"WorkingDir", ""},
               {"Tty", tty},
               {"AttachStdin", interactive && !detach},
               {"AttachStdout", !detach},
               {"AttachStderr", !detach}};
  SKEP_TRY(table.apply(json));
  return json;
}

Status ProcessOptions::check_terminal() const {
  if (!tty || !interactive || detach || is_terminal(STDIN_FILENO)) return {};
  return fail(ErrorKind::invalid, "the input device is not a TTY");
}

Result<bool> copy_streams(const Daemon& daemon, const ProcessOptions& options,
                          const std::string& object, HijackedConnection& connection) {
  std::optional<RawMode> raw;
  if (options.tty && options.interactive) {
    SKEP_TRY_ASSIGN(RawMode entered, RawMode::enter(STDIN_FILENO));
    raw.emplace(std::move(entered));
  }
  sigset_t taken;
  sigemptyset(&taken);
  if (options.tty) sigaddset(&taken, SIGWINCH);
  if (!raw && object.starts_with("/containers/")) {
    for (const int number : {SIGINT, SIGTERM, SIGHUP, SIGQUIT}) sigaddset(&taken, number);
  }
  const Descriptor signals(signalfd(-1, &taken, SFD_NONBLOCK | SFD_CLOEXEC));
  if (!signals) return fail(ErrorKind::internal, "can't watch for signals");
  sigprocmask(SIG_BLOCK, &taken, nullptr);
  if (options.tty) send_size(daemon, object);
  FramedStream frames;
  std::string typed;  // the last piece of input, and the byte before it
  HijackedConnection::Pump pump;
  pump.input_file = options.interactive ? STDIN_FILENO : -1;
  pump.alarm_file = signals.get();
  pump.on_alarm = [&] {
    for (signalfd_siginfo got{}; ::read(signals.get(), &got, sizeof(got)) > 0;) {
      if (got.ssi_signo == SIGWINCH) send_size(daemon, object);
      if (got.ssi_signo != SIGWINCH) send_signal(daemon, object, got.ssi_signo);
    }
  };
  bool detached = false;
  pump.on_input = [&](std::string_view bytes) {
    typed = typed.substr(typed.empty() ? 0 : typed.size() - 1) + std::string(bytes);
    detached = detached || (raw && typed.find("\x10\x11") != std::string::npos);
  };
  pump.on_output = [&](std::string_view bytes) -> Status {
    if (options.tty) return write_output(STDOUT_FILENO, bytes);
    Status written;
    SKEP_TRY(frames.feed(bytes, [&](OutputStream stream, std::string_view payload) {
      const int file = stream == OutputStream::standard_error ? STDERR_FILENO : STDOUT_FILENO;
      if (written) written = write_output(file, payload);
    }));
    return written;
  };
  const Status ended = connection.run(pump);
  sigprocmask(SIG_UNBLOCK, &taken, nullptr);
  SKEP_TRY(ended);
  return detached;
}

}  // namespace skep::cli
