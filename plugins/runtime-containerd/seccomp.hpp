// Seccomp profiles in Docker's format, and their translation into the filter of an OCI spec.
//
// Docker's format is the OCI one plus conditions: a rule may include or exclude architectures,
// capabilities and kernel versions. The built-in profile and a service's own take the same path.
// runc compiles the filter for every container and every exec, so each rule costs start time.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <set>
#include <string>

#include "skep/cpp/driver.hpp"

namespace skep::containerd {

// The facts about a machine and a container that decide which rules of a seccomp profile apply.
struct SeccompTarget {
  std::string machine;                 // as `uname -m`
  std::string kernel;                  // as `uname -r`
  std::set<std::string> capabilities;  // the container's bounding set: "CAP_CHOWN", ...
};

// The default profile, for containers that don't request another.
sdk::json default_seccomp_profile();

// The field linux.seccomp of an OCI spec. Throws Failure(SKEP_E_INVALID) for a malformed profile.
sdk::json seccomp_filter(const sdk::json& profile, const SeccompTarget& target);

// The filter that a create request asks for on this machine; null if it asks for none.
sdk::json requested_seccomp_filter(const sdk::json& request, std::set<std::string> capabilities);

}  // namespace skep::containerd
