// Finds the Docker plugins of this machine by their files.
//
// skepd needs only their names. For each it runs an instance of the shipped bridge driver, which
// reads the file and speaks the protocol.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <set>
#include <string>
#include <string_view>
#include <vector>

namespace skep::drivers {

// The bridge's plugin id. Users know each of its instances by its name alone.
inline constexpr std::string_view kDockerVolumeBridge = "volume-rexray";

// Each NAME for which one of `directories`, or its subdirectory NAME, has NAME.sock, NAME.spec or
// NAME.json. Skips unreadable directories, names with unusual characters, and the local driver's.
std::set<std::string> find_docker_plugins(const std::vector<std::string>& directories);

// The bridge's configuration for one plugin. `section` is the operator's part, a JSON object.
std::string bridge_config(const std::string& name, const std::vector<std::string>& directories,
                          std::string_view section);

}  // namespace skep::drivers
