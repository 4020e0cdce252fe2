// How the kernel confines a container's processes: seccomp, AppArmor and SELinux.
//
// Plain values, and a part of ContainerSpec (objects.hpp). The runtime driver applies them.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <string>

namespace skep::model {

// `unset` acts like `builtin`; the API shows which of them was given.
enum class SeccompMode : uint8_t { unset, builtin, unconfined, custom };
enum class AppArmorMode : uint8_t { unset, builtin, disabled };

// The parts of a container's SELinux label. If all are empty it gets no label; otherwise an empty
// part has the runtime's default.
struct SelinuxContext {
  bool disable = false;  // no label, whatever the parts say
  std::string user;
  std::string role;
  std::string type;
  std::string level;
  bool operator==(const SelinuxContext&) const = default;
};

// How a container's processes are confined.
struct Privileges {
  SeccompMode seccomp = SeccompMode::unset;
  std::string seccomp_profile;  // JSON in Docker's format; only with SeccompMode::custom
  AppArmorMode apparmor = AppArmorMode::unset;
  bool no_new_privileges = false;
  SelinuxContext selinux{};
  bool operator==(const Privileges&) const = default;
};

}  // namespace skep::model
