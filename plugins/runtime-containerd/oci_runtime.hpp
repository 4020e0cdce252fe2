// Chooses the OCI runtime: the program, runc or crun, with which containerd's shim sets up a
// container. crun takes less CPU time, so it is preferred where it works.
//
// The choice applies when a container starts. Its shim remembers the program, so a running
// container is unaffected if the driver later chooses the other one.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

namespace skep::containerd {

// The shim that runs both runc and crun. Other shims, such as gVisor's, bring their own runtime.
inline constexpr const char* kRuncShim = "io.containerd.runc.v2";

// The result of choose_oci_runtime().
struct OciRuntime {
  std::string name = "runc";  // for `docker info`: "runc", "crun", or the name of another shim
  std::string program = {};   // an absolute path; empty: the shim's default
  std::string note = {};      // for the log: why an installed crun isn't used
  bool operator==(const OciRuntime&) const = default;
};

// The facts about a node that decide whether it can use crun.
struct CrunFacts {
  std::string program = {};      // crun's absolute path; empty if it isn't in PATH
  std::string version = {};      // the output of `crun --version`; empty if that failed
  bool hybrid_cgroups = false;   // cgroup v1 and v2 both have controllers
  bool systemd_cgroups = false;  // systemd manages the containers' cgroups
};

// Examines this node. Blocks while `crun --version` runs, for 5 s at most.
CrunFacts probe_crun();

// Applies the setting `wanted`, which is "auto", "runc" or "crun". Throws Failure(SKEP_E_INVALID)
// with the reason if that runtime can't be used.
OciRuntime choose_oci_runtime(const std::string& wanted, const std::string& shim,
                              const CrunFacts& crun);

}  // namespace skep::containerd
