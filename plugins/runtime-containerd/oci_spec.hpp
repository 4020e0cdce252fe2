// The OCI runtime specification (runc's config.json) for a container or an exec process. It follows
// from the host's request, the image's config, the resolved user and the node's devices. The
// defaults are Docker's: capabilities, masked paths, devices and mounts.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <vector>

#include "runtime-containerd/user.hpp"
#include "skep/cpp/driver.hpp"

namespace skep::containerd {

// Builds a container's OCI runtime spec from the create `request`. `image` is the image's run
// configuration (Env, Cmd, ...). Throws Failure(SKEP_E_INVALID or SKEP_E_UNIMPLEMENTED).
sdk::json container_spec(const sdk::json& request, const sdk::json& image, const User& user);

// Adds the node's device `source`, or those in that folder, to the specification's "linux" object.
// Throws Failure(SKEP_E_INVALID) if there is none.
void add_device(const std::string& source, const std::string& target,
                const std::string& permissions, sdk::json& field);

// One entry of the specification's "mounts".
sdk::json oci_mount(const std::string& target, const char* type, const std::string& source,
                    const std::vector<std::string>& options);

// Converts the "resources" of a request into runc's format.
sdk::json cgroup_limits(const sdk::json& wanted);

// A warning about the resource limits that this node can't enforce; usually empty.
std::string unenforced_limits(const sdk::json& request);

// Builds the OCI "process" object for an exec: a copy of the container's, with the request's
// overrides.
sdk::json exec_process(const sdk::json& request, const sdk::json& container_spec, const User& user);

// A container's user string: the request's, or else the image's.
std::string user_text(const sdk::json& request, const sdk::json& image);

// Reads a list of strings; empty if the field is absent or null.
std::vector<std::string> text_list(const sdk::json& object, const char* field);

}  // namespace skep::containerd
