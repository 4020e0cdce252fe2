// Containers as the generic cases see them, and the helpers shared by the runtime.h cases.
//
// The profile's "runtime" member supplies what the kit can't know: {"image": REF that is already
// present and has sh, sleep, cat, head and true; "pull_image": REF that can be pulled and isn't
// present yet; "cgroup_parent": "/somewhere"; "parallel": N containers to create at once}. The
// contract defines the rest: the kit creates the namespace, and counts processes in the container's
// cgroup.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <sys/types.h>

#include <string>
#include <string_view>
#include <vector>

#include "sdk/conformance/case.hpp"

namespace skep::conformance {

const Kind& runtime_kind();

// The cases of runtime.h, by part of the contract.
std::vector<Case> runtime_run_cases();
std::vector<Case> runtime_stop_cases();
std::vector<Case> runtime_watch_cases();
std::vector<Case> runtime_exec_cases();
std::vector<Case> runtime_access_cases();
std::vector<Case> runtime_image_cases();
std::vector<Case> runtime_restart_cases();
std::vector<Case> runtime_crash_cases();

// Operations by name.
const host::Operation& runtime(std::string_view name);
const host::Operation& runtime_exec(std::string_view name);
const host::Operation& runtime_images(std::string_view name);

// Skips the case unless it runs as root and the profile names an image.
Status runtime_possible(Run& run);
// 64 hex digits, stable for a given run and number.
std::string container_id(const Run& run, int number);
// A create request for `sh -c SCRIPT`. Also creates the container's namespace and log directory.
// The directory marks(run, number) is mounted at /marks in the container.
Result<json> container_request(Run& run, int number, const std::string& script);
std::string marks(const Run& run, int number);
// Waits until the container has created the file /marks/NAME.
Status await_mark(Run& run, int number, const std::string& name);

// Creates and starts a container from container_request. Returns its id.
Result<std::string> run_container(Run& run, Driver& driver, int number, const std::string& script);
// The reply to inspect, or an error if it fails.
Result<json> inspected(Run& run, Driver& driver, const std::string& id);
// Calls wait with a timeout.
Outcome waited(Driver& driver, const std::string& id, int64_t patience_ms = 20'000);
// Force-removes the container and checks that nothing is left in list or in its cgroup.
Status remove_container(Run& run, Driver& driver, const std::string& id);
Status nothing_left(Run& run, Driver& driver, const std::string& id);

// The processes in the container's cgroup, across all hierarchies, in ascending order.
std::vector<pid_t> processes_of(const Run& run, const std::string& id);
// The container's existing cgroup directories.
std::vector<std::string> cgroups_of(const Run& run, const std::string& id);

}  // namespace skep::conformance
