// Sets up network interfaces for conformance cases by running `ip`. It is started from a thread
// inside the target namespace, which it inherits.
// SPDX-License-Identifier: Apache-2.0
#include "lib/conformance/network/wiring.hpp"

#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cstdio>
#include <fstream>

#include "lib/conformance/network/network_kind.hpp"

namespace skep::conformance {
namespace {

std::string shell_word(const std::string& text) {
  std::string word = "'";
  for (const char letter : text) word += letter == '\'' ? "'\\''" : std::string(1, letter);
  return word + "'";
}

Status run_shell(const std::string& command) {
  FILE* const output = popen(("exec 2>&1; " + command).c_str(), "re");
  if (output == nullptr) return fail(ErrorKind::internal, "the kit can't start a shell");
  std::string printed;
  for (int letter = 0; (letter = fgetc(output)) != EOF;) printed += static_cast<char>(letter);
  if (pclose(output) == 0) return {};
  return fail(ErrorKind::internal, fmt::format("the kit's own `{}` failed: {}", command, printed));
}

}  // namespace

Status wiring_possible(Run& run) {
  SKEP_TRY(network_possible(run));
  if (run_shell("command -v ip && command -v nsenter")) return {};
  return run.skip("it needs the programs ip (iproute2) and nsenter (util-linux)");
}

Result<std::string> scratch_netns(const Run& run, const std::string& name) {
  std::string path = fmt::format("{}/netns-{}", run.scratch(), name);
  SKEP_TRY(make_netns(path));
  return path;
}

Status run_ip(const std::string& netns, const std::string& commands) {
  return inside_netns(
      netns, [&] { return run_shell("exec ip -batch - <<'END'\n" + commands + "\nEND\n"); });
}

Status set_net_switch(const std::string& netns, const std::string& name, int value) {
  return inside_netns(netns, [&]() -> Status {
    const std::string path = "/proc/sys/net/" + name;
    if (access(path.c_str(), F_OK) != 0 || std::ofstream(path) << value << std::flush) return {};
    return fail(ErrorKind::denied, "the kit can't write " + path);
  });
}

Result<Station> connect_neighbour(const Run& run) {
  SKEP_TRY_ASSIGN(const std::string netns, scratch_netns(run, "neighbour"));
  SKEP_TRY(
      run_ip(kNodeNetns, fmt::format("link add uplink up type veth peer name eth0 netns \"{}\"\n"
                                     "address add {}/24 dev uplink",
                                     netns, kNodeAddress)));
  SKEP_TRY(run_ip(netns, fmt::format("link set lo up\n"
                                     "link set eth0 up\n"
                                     "address add {}/24 dev eth0",
                                     kNeighbourAddress)));
  return Station{netns, kNeighbourAddress};
}

// Writes a script that runs the driver's helper process in `netns`. The helper can't simply inherit
// the namespace from this thread, because a different thread forks all helper processes
// (lib/host/spawner.hpp).
Result<std::string> host_program_in(Run& run, const std::string& netns) {
  std::string path = netns + "-host";
  std::ofstream(path) << fmt::format("#!/bin/sh\nexec nsenter --net={} {} \"$@\"\n",
                                     shell_word(netns), shell_word(run.plugin().host_program));
  if (chmod(path.c_str(), S_IRWXU) != 0 || access(path.c_str(), X_OK) != 0) {
    SKEP_TRY(run.skip("no program can run from the scratch folder; name another with --scratch"));
  }
  return path;
}

}  // namespace skep::conformance
