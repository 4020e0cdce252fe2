// Looks up users and groups in a container's /etc/passwd and /etc/group. The topmost image layer
// that has the file wins. The search also ends where a layer has deleted the file, which overlayfs
// marks with a whiteout (a character device 0/0) or an opaque /etc.
//
// The files are untrusted and may be devices, and we are root on the node: opening a device is
// enough to arm a watchdog or rewind a tape. So each path is first inspected with O_PATH.
// SPDX-License-Identifier: Apache-2.0
#include "runtime-containerd/user.hpp"

#include <fcntl.h>
#include <linux/magic.h>
#include <linux/openat2.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <algorithm>
#include <map>
#include <optional>
#include <string_view>

#include "sdk/os/files.hpp"
#include "sdk/os/text.hpp"
#include "skep/cpp/driver.hpp"

namespace skep::containerd {

namespace {

constexpr size_t kFileBytesMax = 1u << 20;  // of /etc/passwd; more is not read

// Returns an O_PATH descriptor for `path`, resolved as if `root` were "/": no symlink can escape.
Descriptor locate_inside(int root, const char* path, int flags) {
  open_how how{};
  how.flags = static_cast<uint64_t>(flags | O_PATH | O_CLOEXEC);
  how.resolve = RESOLVE_IN_ROOT | RESOLVE_NO_MAGICLINKS;
  return Descriptor(static_cast<int>(syscall(SYS_openat2, root, path, &how, sizeof how)));
}

bool is_whiteout(int root, const char* path) {
  const Descriptor file = locate_inside(root, path, O_NOFOLLOW);
  struct stat about {};
  return file && fstat(file.get(), &about) == 0 && S_ISCHR(about.st_mode) &&
         about.st_rdev == makedev(0, 0);
}

// Whether this is a regular file outside /proc and /sys. A container's /etc/passwd could be a
// symlink to a file such as /proc/kmsg, which we must not read on its behalf.
bool holds_plain_data(const Descriptor& file) {
  struct stat about {};
  struct statfs system {};
  return fstat(file.get(), &about) == 0 && S_ISREG(about.st_mode) &&
         fstatfs(file.get(), &system) == 0 && system.f_type != PROC_SUPER_MAGIC &&
         system.f_type != SYSFS_MAGIC;
}

// Reads /etc/passwd or /etc/group (`name` is "passwd" or "group") from the image's layers. Returns
// "" if no layer has the file, or if it isn't a regular file.
std::string read_etc(const RootLayers& layers, const char* name) {
  const std::string path = std::string("etc/") + name;
  for (const std::filesystem::path& layer : layers) {
    const Descriptor root(open(layer.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC));
    if (!root) continue;
    if (is_whiteout(root.get(), "etc") || is_whiteout(root.get(), path.c_str())) return {};
    if (const Descriptor found = locate_inside(root.get(), path.c_str(), 0)) {
      if (!holds_plain_data(found)) return {};
      const std::string same = "/proc/self/fd/" + std::to_string(found.get());
      const Descriptor file(open(same.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC));
      if (!file) throw sdk::Failure(SKEP_E_INTERNAL, "can't read the container's /" + path);
      return os::must(os::read_up_to(file.get(), kFileBytesMax, "the container's /" + path));
    }
    const std::string etc = layer / "etc";
    char value = 0;
    if (lgetxattr(etc.c_str(), "trusted.overlay.opaque", &value, 1) == 1 && value == 'y') return {};
  }
  return {};
}

// The parts of `text` between the separators, empty ones too.
std::vector<std::string_view> split_at(std::string_view text, char separator) {
  std::vector<std::string_view> parts;
  for (size_t end; (end = text.find(separator)) != text.npos; text.remove_prefix(end + 1))
    parts.push_back(text.substr(0, end));
  parts.push_back(text);
  return parts;
}

// Calls `use` with the fields of each line that has at least `fields_min`, until it returns true.
template <class Use>
void for_each_entry(std::string_view text, size_t fields_min, Use use) {
  for (const std::string_view line : split_at(text, '\n')) {
    const std::vector<std::string_view> fields = split_at(line, ':');
    if (fields.size() >= fields_min && use(fields)) return;
  }
}

struct PasswdEntry {
  std::string name;
  uint32_t uid = 0;
  uint32_t gid = 0;
};

std::optional<PasswdEntry> find_user(std::string_view passwd, std::string_view wanted) {
  std::optional<PasswdEntry> found;
  const std::optional<uint32_t> wanted_id = os::parse_number<uint32_t>(wanted);
  for_each_entry(passwd, 4, [&](const std::vector<std::string_view>& fields) {
    const auto uid = os::parse_number<uint32_t>(fields[2]);
    const auto gid = os::parse_number<uint32_t>(fields[3]);
    if (!uid || !gid || (fields[0] != wanted && uid != wanted_id)) return false;
    found = PasswdEntry{std::string(fields[0]), *uid, *gid};
    return true;
  });
  return found;
}

using GroupIds = std::map<std::string_view, uint32_t>;

GroupIds group_ids(std::string_view group_file) {
  GroupIds ids;
  for_each_entry(group_file, 3, [&](const std::vector<std::string_view>& fields) {
    if (const auto gid = os::parse_number<uint32_t>(fields[2])) ids.emplace(fields[0], *gid);
    return false;
  });
  return ids;
}

uint32_t find_group(const GroupIds& ids, const std::string& wanted) {
  if (const auto gid = os::parse_number<uint32_t>(wanted)) return *gid;
  if (const auto found = ids.find(wanted); found != ids.end()) return found->second;
  throw sdk::Failure(SKEP_E_INVALID,
                     "unable to find group " + wanted + ": no matching entries in group file");
}

std::vector<uint32_t> groups_of(std::string_view group_file, const std::string& name) {
  std::vector<uint32_t> found;
  for_each_entry(group_file, 4, [&](const std::vector<std::string_view>& fields) {
    const auto gid = os::parse_number<uint32_t>(fields[2]);
    const std::vector<std::string_view> users = split_at(fields[3], ',');
    if (gid && !name.empty() && std::count(users.begin(), users.end(), name) > 0)
      found.push_back(*gid);
    return false;
  });
  return found;
}

}  // namespace

User resolve_user(const std::string& text, const std::vector<std::string>& groups,
                  const RootLayers& layers) {
  const size_t colon = text.find(':');
  const std::string name = text.empty() ? "0" : text.substr(0, colon);
  const std::string passwd = read_etc(layers, "passwd");
  const std::string group_file = read_etc(layers, "group");
  const GroupIds ids = group_ids(group_file);
  User user;
  const std::optional<PasswdEntry> entry = find_user(passwd, name);
  if (entry) {
    user.uid = entry->uid;
    user.gid = entry->gid;
  } else if (const auto uid = os::parse_number<uint32_t>(name)) {
    user.uid = *uid;
  } else {
    throw sdk::Failure(SKEP_E_INVALID,
                       "unable to find user " + name + ": no matching entries in passwd file");
  }
  if (colon != std::string::npos && colon + 1 < text.size()) {
    user.gid = find_group(ids, text.substr(colon + 1));
  } else if (entry) {
    user.groups = groups_of(group_file, entry->name);
  }
  for (const std::string& group : groups) user.groups.push_back(find_group(ids, group));
  // Also list the primary group as a supplementary group. Otherwise the user could leave that group
  // by running a set-group-id program, and so open files whose permissions deny access to the group
  // (CVE-2022-36109).
  std::erase(user.groups, user.gid);
  user.groups.insert(user.groups.begin(), user.gid);
  // This is runc's range. crun has none, and would run the user 4294967295 as root: to the kernel
  // that number means "leave the id unchanged".
  if (std::max(user.uid, std::ranges::max(user.groups)) > uint32_t{INT32_MAX})
    throw sdk::Failure(SKEP_E_INVALID, "user and group ids must be between 0 and 2147483647");
  return user;
}

}  // namespace skep::containerd
