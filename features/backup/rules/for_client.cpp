// The names and sentences of item.hpp and manifest.hpp that the commands print too. They need no store, which the client lacks.
// SPDX-License-Identifier: Apache-2.0
#include "core/base/text.hpp"
#include "core/base/time_text.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/rules/volume_devices.hpp"
#include "features/backup/rules/manifest.hpp"

namespace skep::backup {

std::string Item::title() const {
  return (model::names_a_bind(name) ? "folder " : "volume ") + name +
         (kind == Kind::local ? " of " + hostname : "");
}

std::vector<std::string> Item::services() const {
  std::vector<std::string> names;
  for (const model::ServiceMount& mount : mounts) names.push_back(mount.service);
  return names;
}

bool is_machines_own(const std::string& path) {
  // The folders above these count too, but not what lies beside them, such as /etc/letsencrypt.
  constexpr char kOwn[] =
      "/bin /boot /lib /lib64 /sbin /usr/bin /usr/lib /usr/libexec /usr/local/bin /usr/sbin "
      "/etc/fstab /etc/group /etc/gshadow /etc/hostname /etc/hosts /etc/machine-id /etc/os-release "
      "/etc/passwd /etc/pki /etc/resolv.conf /etc/shadow /etc/skep /etc/ssh /etc/ssl /etc/sudoers "
      "/etc/systemd /opt/skep /root/.ssh /var/lib/containerd /var/lib/skep";
  return std::ranges::any_of(model::split(kOwn, ' '), [&](const std::string& own) {
    return model::is_in_folder(path, own) || model::is_in_folder(own, path);
  });
}

std::string uncovered_text(const std::string& name) {
  return "Not saved: " + name +
         ". Give its service the label skep.backup=pause, or skep.backup=off.";
}

std::string second_text(model::WallTime time) {
  return model::replace_all(model::time_text(time).substr(0, 19), "T", " ") + " UTC";
}

}  // namespace skep::backup
