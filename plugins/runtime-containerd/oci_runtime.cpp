// Decides from crun's version, its build options and the node's cgroups whether crun can be used.
// A trial container would prove less: an old crun starts it, and then fails in rarer cases.
// SPDX-License-Identifier: Apache-2.0
#include "runtime-containerd/oci_runtime.hpp"

#include <string.h>
#include <unistd.h>

#include <cstdlib>
#include <sstream>

#include "sdk/os/files.hpp"
#include "sdk/os/linux/systemd.hpp"
#include "sdk/os/process.hpp"
#include "skep/cpp/driver.hpp"

namespace skep::containerd {

namespace {

// docs/internals/containers.md#crun lists what earlier versions do wrong.
constexpr const char* kCrunVersionMin = "1.21";

// Why the node can't use crun, or "" if it can.
std::string why_crun_is_unusable(const CrunFacts& crun) {
  constexpr std::string_view kHeading = "crun version ";
  if (crun.program.empty()) return "crun is not installed";
  if (!crun.version.starts_with(kHeading)) return crun.program + " doesn't print its version";
  const std::string number =
      crun.version.substr(0, crun.version.find('\n')).substr(kHeading.size());
  if (strverscmp(number.c_str(), kCrunVersionMin) < 0)
    return crun.program + " is version " + number + ", but skep needs " + kCrunVersionMin +
           " or later";
  // crun needs these to confine a container's capabilities, system calls and devices.
  std::vector<std::string> features = {"CAP", "SECCOMP", "EBPF"};
  if (crun.systemd_cgroups) features.emplace_back("SYSTEMD");
  for (const std::string& feature : features) {
    if (crun.version.find("+" + feature) == std::string::npos)
      return crun.program + " was built without " + feature;
  }
  return crun.hybrid_cgroups ? "crun doesn't support this node's mix of cgroup v1 and v2" : "";
}

}  // namespace

CrunFacts probe_crun() {
  CrunFacts crun;
  crun.hybrid_cgroups = !os::read_or_empty("/sys/fs/cgroup/unified/cgroup.controllers").empty();
  crun.systemd_cgroups = os::systemd_owns_cgroups();
  // The shim needs the whole path, because containerd's PATH may differ from ours.
  const char* const path = std::getenv("PATH");
  std::istringstream folders(path != nullptr ? path : "");
  for (std::string folder; crun.program.empty() && std::getline(folders, folder, ':');) {
    const std::string program = folder + "/crun";
    if (folder.starts_with('/') && access(program.c_str(), X_OK) == 0) crun.program = program;
  }
  if (crun.program.empty()) return crun;
  const auto ended = os::run({.arguments = {crun.program, "--version"}, .output = os::kCaptured},
                             {.timeout = std::chrono::seconds(5)});
  if (ended) crun.version = ended->output;
  return crun;
}

OciRuntime choose_oci_runtime(const std::string& wanted, const std::string& shim,
                              const CrunFacts& crun) {
  const auto refusal = [](const std::string& text) {
    return sdk::Failure(SKEP_E_INVALID, "config.oci_runtime: " + text);
  };
  if (wanted != "auto" && wanted != "runc" && wanted != "crun")
    throw refusal("must be auto, runc or crun");
  if (shim != kRuncShim) {
    if (wanted != "auto")
      throw refusal("the shim " + shim + " has its own runtime; remove the setting");
    return {.name = shim};
  }
  if (wanted == "runc") return {};
  const std::string reason = why_crun_is_unusable(crun);
  if (reason.empty()) return {.name = "crun", .program = crun.program};
  if (wanted == "crun") throw refusal(reason + "; remove the setting to use runc");
  return {.note = crun.program.empty() ? "" : "containers run with runc: " + reason};
}

}  // namespace skep::containerd
