// Starts a companion: a helper process, such as skep-dns, that outlives skepd. The functions that
// skepd calls come first, then those that the companion's main() calls.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/base/companion.hpp"

#include <sys/stat.h>

#include <csignal>
#include <cstdio>
#include <filesystem>

#include "daemon/base/random_ids.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/linux/systemd.hpp"
#include "sdk/os/sockets.hpp"

namespace skep::base {

Result<os::Child> start_companion(const CompanionOptions& options, int listener) {
  std::vector<std::string> arguments;
  if (os::is_systemd_service()) {
    // A companion process, such as skep-dns, must keep running while skepd is stopped. So give it
    // its own systemd scope unit: in skepd's cgroup, systemd would treat it as a leftover process.
    // DefaultDependencies=no keeps the unit running during a machine shutdown, when containers
    // still need the companion.
    const std::string name = std::filesystem::path(options.program).filename();
    arguments = {"systemd-run",
                 "--scope",
                 "--quiet",
                 "--collect",
                 "--property=DefaultDependencies=no",
                 "--unit=" + name + "-" + model::id_text(RandomIds().next())};
  }
  arguments.insert(arguments.end(), {options.program, options.path});
  return or_error(ErrorKind::internal, os::spawn({.arguments = std::move(arguments),
                                                  .input = os::kNullDevice,
                                                  .output = os::kNullDevice,
                                                  .errors = options.errors,
                                                  .more_files = {listener, options.link}}));
}

Result<LinkedCompanion> replace_companion(const CompanionOptions& options, int type) {
  unlink(options.path.c_str());
  SKEP_TRY_ASSIGN(const Descriptor listener, os::listen_unix(options.path, type | SOCK_NONBLOCK));
  SKEP_TRY_ASSIGN(Descriptor link, os::connect_unix(options.path, type | SOCK_NONBLOCK));
  SKEP_TRY_ASSIGN(os::Child launcher, start_companion(options, listener.get()));
  return LinkedCompanion{std::move(link), std::move(launcher)};
}

Status await_companion(os::Child& launcher, const std::string& program) {
  const int status = launcher.wait();
  return status == 0 ? Status() : fail_errno("can't start " + program, status);
}

std::string companion_path(int argc, char** argv) {
  if (argc == 2 && isfdtype(kCompanionListener, S_IFSOCK) == 1)
    return std::filesystem::absolute(argv[1]);
  std::fprintf(stderr, "%s is started by skepd, not by hand\n", program_invocation_short_name);
  _exit(2);
}

void become_companion() {
  std::signal(SIGPIPE, SIG_IGN);
  os::raise_limit(RLIMIT_NOFILE);
  if (daemon(/*nochdir=*/0, /*noclose=*/1) == 0) return;
  const int number = errno;
  std::perror(program_invocation_short_name);
  _exit(number);
}

}  // namespace skep::base
