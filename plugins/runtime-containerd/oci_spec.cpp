// Builds a container's OCI specification by combining Docker's defaults with the create request. As
// in Docker, a container shares the node's cgroup namespace with cgroup v1, and gets a private one
// with v2. Networking isn't set up here: the request's network namespace path is used unchanged.
// SPDX-License-Identifier: Apache-2.0
#include "runtime-containerd/oci_spec.hpp"

#include <glob.h>
#include <linux/magic.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <map>
#include <set>
#include <sstream>

#include "runtime-containerd/cgroup.hpp"
#include "runtime-containerd/seccomp.hpp"
#include "runtime-containerd/text.hpp"
#include "sdk/os/linux/systemd.hpp"
#include "sdk/os/text.hpp"

namespace skep::containerd {

using sdk::Failure;
using sdk::json;

namespace {

constexpr int64_t kCpuPeriodUs = 100'000;
constexpr uint64_t kOpenFilesMax = 1'048'576;
constexpr const char* kDefaultPath =
    "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

// All capabilities, in the order of their numbers.
constexpr const char* kAllCapabilities[] = {"CHOWN",
                                            "DAC_OVERRIDE",
                                            "DAC_READ_SEARCH",
                                            "FOWNER",
                                            "FSETID",
                                            "KILL",
                                            "SETGID",
                                            "SETUID",
                                            "SETPCAP",
                                            "LINUX_IMMUTABLE",
                                            "NET_BIND_SERVICE",
                                            "NET_BROADCAST",
                                            "NET_ADMIN",
                                            "NET_RAW",
                                            "IPC_LOCK",
                                            "IPC_OWNER",
                                            "SYS_MODULE",
                                            "SYS_RAWIO",
                                            "SYS_CHROOT",
                                            "SYS_PTRACE",
                                            "SYS_PACCT",
                                            "SYS_ADMIN",
                                            "SYS_BOOT",
                                            "SYS_NICE",
                                            "SYS_RESOURCE",
                                            "SYS_TIME",
                                            "SYS_TTY_CONFIG",
                                            "MKNOD",
                                            "LEASE",
                                            "AUDIT_WRITE",
                                            "AUDIT_CONTROL",
                                            "SETFCAP",
                                            "MAC_OVERRIDE",
                                            "MAC_ADMIN",
                                            "SYSLOG",
                                            "WAKE_ALARM",
                                            "BLOCK_SUSPEND",
                                            "AUDIT_READ",
                                            "PERFMON",
                                            "BPF",
                                            "CHECKPOINT_RESTORE"};
constexpr const char* kDefaultCapabilities[] = {
    "CHOWN",   "DAC_OVERRIDE", "FSETID",           "FOWNER",
    "MKNOD",   "NET_RAW",      "SETGID",           "SETUID",
    "SETFCAP", "SETPCAP",      "NET_BIND_SERVICE", "SYS_CHROOT",
    "KILL",    "AUDIT_WRITE"};

std::string capability_name(std::string_view given) {
  const std::string text = upper_case(given);
  return text.starts_with("CAP_") || text == "ALL" ? text : "CAP_" + text;
}

// The capabilities in the request's list `field`, by their full names.
std::set<std::string> listed_capabilities(const json& request, const char* field) {
  std::set<std::string> names;
  for (const std::string& text : text_list(request, field)) {
    const std::string name = capability_name(text);
    const auto matches = [&](const char* known) { return capability_name(known) == name; };
    if (name != "ALL" && std::ranges::none_of(kAllCapabilities, matches))
      throw Failure(SKEP_E_INVALID,
                    "unknown capability: " + name + "; expected a name such as NET_ADMIN");
    names.insert(name);
  }
  return names;
}

// The capabilities that "ALL" stands for. runc can't grant one that the node itself lacks, as
// happens when the node is a container too.
std::set<std::string> available_capabilities() {
  std::set<std::string> names;
  for (size_t number = 0; number < std::size(kAllCapabilities); ++number) {
    if (prctl(PR_CAPBSET_READ, number) == 1)
      names.insert(capability_name(kAllCapabilities[number]));
  }
  return names;
}

std::set<std::string> capabilities(const json& request) {
  if (request.value("privileged", false)) return available_capabilities();
  std::set<std::string> chosen;
  for (const char* name : kDefaultCapabilities) chosen.insert(capability_name(name));
  std::set<std::string> added = listed_capabilities(request, "cap_add");
  const std::set<std::string> dropped = listed_capabilities(request, "cap_drop");
  // Apply ALL before single names: "drop ALL, add X" must leave X, and "add ALL, drop X" all but X.
  if (added.erase("ALL") != 0) chosen = available_capabilities();
  if (dropped.contains("ALL")) chosen.clear();
  chosen.merge(added);
  for (const std::string& name : dropped) chosen.erase(name);
  return chosen;
}

// The OCI capability sets. Only root keeps capabilities across exec, so other users get only the
// bounding set, which limits what they can gain from setuid programs or file capabilities.
json capability_sets(const std::set<std::string>& names, uint32_t uid) {
  json sets = {{"bounding", names}};
  if (uid == 0) {
    sets["effective"] = names;
    sets["permitted"] = names;
  }
  return sets;
}

// Merges "K=V" lists. A later entry replaces an earlier one of the same name in place. A name
// without "=" unsets the variable, as with `docker service create -e NAME`.
void merge_env(std::vector<std::string>& env, const std::vector<std::string>& more) {
  std::map<std::string, size_t> places;
  for (size_t at = 0; at < env.size(); ++at)
    places.emplace(env[at].substr(0, env[at].find('=')), at);
  for (const std::string& item : more) {
    const std::string name = item.substr(0, item.find('='));
    if (name == item) {
      if (const auto place = places.extract(name)) env[place.mapped()].clear();
    } else if (const auto [place, is_new] = places.emplace(name, env.size()); is_new) {
      env.push_back(item);
    } else {
      env[place->second] = item;
    }
  }
  std::erase(env, "");
}

std::vector<std::string> arguments(const json& request, const json& image) {
  std::vector<std::string> argv = text_list(request, "command");
  std::vector<std::string> tail = text_list(request, "args");
  if (argv.empty()) {
    argv = text_list(image, "Entrypoint");
    if (tail.empty()) tail = text_list(image, "Cmd");
  }
  if (argv == std::vector<std::string>{""}) argv.clear();  // Docker's way to say "no entrypoint"
  argv.insert(argv.end(), tail.begin(), tail.end());
  if (argv.empty())
    throw Failure(SKEP_E_INVALID,
                  "No command specified; the image has none, so give one after its name");
  return argv;
}

// The limit on open files: Docker's default, capped at our own hard limit. runc can't exceed that
// without the privilege to raise limits.
uint64_t open_files_limit() {
  rlimit own{};
  if (getrlimit(RLIMIT_NOFILE, &own) != 0) return kOpenFilesMax;
  return std::min<uint64_t>(kOpenFilesMax, own.rlim_max);
}

json user_field(const User& user) {
  json field = {{"uid", user.uid}, {"gid", user.gid}};
  if (!user.groups.empty()) field["additionalGids"] = user.groups;
  return field;
}

json limits(const json& request) {
  json list = json::array();
  std::set<std::string> seen;
  for (const json& limit : request.value("ulimits", json::array())) {
    std::string name = upper_case(limit.at("name").get<std::string>());
    if (!name.starts_with("RLIMIT_")) name.insert(0, "RLIMIT_");
    // Docker writes "unlimited" as -1, while runc expects the largest uint64_t. The cast converts
    // one into the other.
    const auto value = [&](const char* field) {
      return static_cast<uint64_t>(limit.at(field).get<int64_t>());
    };
    seen.insert(name);
    list.push_back({{"type", name}, {"soft", value("soft")}, {"hard", value("hard")}});
  }
  if (!seen.contains("RLIMIT_NOFILE")) {
    const uint64_t files = open_files_limit();
    list.push_back({{"type", "RLIMIT_NOFILE"}, {"soft", files}, {"hard", files}});
  }
  return list;
}

json process_field(const json& request, const json& image, const User& user) {
  const bool tty = request.value("tty", false);
  std::vector<std::string> env = {kDefaultPath};
  if (const std::string host = request.value("hostname", std::string()); !host.empty()) {
    env.push_back("HOSTNAME=" + host);
  }
  if (tty) env.emplace_back("TERM=xterm");
  merge_env(env, text_list(image, "Env"));
  merge_env(env, text_list(request, "env"));
  std::string directory = request.value("working_dir", std::string());
  if (directory.empty()) directory = image.value("WorkingDir", std::string());
  if (directory.empty()) directory = "/";
  if (!directory.starts_with('/')) {
    throw Failure(SKEP_E_INVALID, "the working directory '" + directory + "' is not absolute");
  }
  json process = {{"terminal", tty},
                  {"user", user_field(user)},
                  {"args", arguments(request, image)},
                  {"env", env},
                  {"cwd", directory},
                  {"capabilities", capability_sets(capabilities(request), user.uid)},
                  {"rlimits", limits(request)},
                  {"noNewPrivileges", request.value("no_new_privileges", false)}};
  if (request.contains("oom_score_adj")) process["oomScoreAdj"] = request.at("oom_score_adj");
  return process;
}

// Formats permission bits as a mount option, such as "mode=1770".
std::string octal_mode(int64_t bits) {
  std::ostringstream text;
  text << "mode=" << std::oct << bits;
  return text.str();
}

// Returns the mount option that makes submounts read-only too. With plain "ro", a bind mount of "/"
// would leave /run and /dev writable, for example.
const char* recursive_read_only() {
  if (mount_setattr(-1, "", 0, nullptr, 0) != 0 && errno == ENOSYS) {
    throw Failure(SKEP_E_UNIMPLEMENTED, "read-only mounts need Linux 5.12 or later");
  }
  return "rro";
}

// Refuses a mount on or below /proc, as runc does and crun doesn't. The exceptions are another proc
// file system, and the files that LXCFS replaces to show a container its own limits.
void check_mount_in_proc(const std::string& target, const std::string& source) {
  static const std::set<std::string> replaceable = {"cpuinfo/", "diskstats/", "loadavg/",
                                                    "meminfo/", "net/dev/",   "slabinfo/",
                                                    "stat/",    "swaps/",     "uptime/"};
  constexpr std::string_view kProc = "/proc/";
  const std::string path = std::filesystem::path(target + "/").lexically_normal().string();
  if (!path.starts_with(kProc) || replaceable.contains(path.substr(kProc.size()))) return;
  struct statfs about {};
  if (path == kProc && statfs(source.c_str(), &about) == 0 && about.f_type == PROC_SUPER_MAGIC)
    return;
  throw Failure(SKEP_E_INVALID, "the mount target '" + target + "' is in /proc; choose another");
}

json user_mount(const json& mount) {
  const std::string type = mount.value("type", std::string("bind"));
  const std::string target = mount.at("target").get<std::string>();
  const std::string mode = mount.value("read_only", false) ? "ro" : "rw";
  if (!target.starts_with('/')) {
    throw Failure(SKEP_E_INVALID, "the mount target '" + target + "' is not absolute");
  }
  check_mount_in_proc(target, mount.value("source", std::string()));
  if (type == "bind") {
    const bool recursive = !mount.value("non_recursive", false);
    std::string propagation = mount.value("propagation", std::string("rprivate"));
    // With a recursive propagation such as "rprivate", crun would bind recursively too.
    if (!recursive && propagation.starts_with('r')) propagation.erase(0, 1);
    std::vector<std::string> options = {recursive ? "rbind" : "bind", propagation, mode};
    if (mode == "ro" && !mount.value("writable_below", false))
      options.push_back(recursive_read_only());
    return oci_mount(target, "bind", mount.at("source").get<std::string>(), options);
  }
  if (type == "tmpfs") {
    std::vector<std::string> options = {mount.value("exec", false) ? "exec" : "noexec", "nosuid",
                                        "nodev", mode};
    if (const int64_t bytes = mount.value("size_bytes", int64_t{0}); bytes > 0) {
      options.push_back("size=" + std::to_string(bytes));
    }
    if (const int64_t bits = mount.value("mode", int64_t{0}); bits > 0) {
      options.push_back(octal_mode(bits));
    }
    return oci_mount(target, "tmpfs", "tmpfs", options);
  }
  throw Failure(SKEP_E_UNIMPLEMENTED, "mounts of type '" + type + "' are not supported");
}

json mounts(const json& request) {
  const char* const mode = request.value("privileged", false) ? "rw" : "ro";
  json list = {
      oci_mount("/proc", "proc", "proc", {"nosuid", "noexec", "nodev"}),
      oci_mount("/dev", "tmpfs", "tmpfs", {"nosuid", "strictatime", "mode=755", "size=65536k"}),
      oci_mount("/dev/pts", "devpts", "devpts",
                {"nosuid", "noexec", "newinstance", "ptmxmode=0666", "mode=0620", "gid=5"}),
      oci_mount("/sys", "sysfs", "sysfs", {"nosuid", "noexec", "nodev", mode}),
      oci_mount("/sys/fs/cgroup", "cgroup", "cgroup", {"nosuid", "noexec", "nodev", mode}),
      oci_mount("/dev/mqueue", "mqueue", "mqueue", {"nosuid", "noexec", "nodev"}),
      oci_mount("/dev/shm", "tmpfs", "shm",
                {"nosuid", "noexec", "nodev", "mode=1777", "size=65536k"}),
  };
  for (const json& extra : request.value("mounts", json::array())) {
    json wanted = user_mount(extra);
    // A user's mount replaces a default mount at the same destination.
    for (auto it = list.begin(); it != list.end();) {
      it = (*it)["destination"] == wanted["destination"] ? list.erase(it) : it + 1;
    }
    list.push_back(std::move(wanted));
  }
  return list;
}

json device_rules(bool privileged) {
  if (privileged) return {{{"allow", true}, {"access", "rwm"}}};
  const auto allow = [](const char* type, int major, int minor, const char* access) {
    json rule = {{"allow", true}, {"type", type}, {"access", access}};
    if (major >= 0) rule["major"] = major;
    if (minor >= 0) rule["minor"] = minor;
    return rule;
  };
  return {
      {{"allow", false}, {"access", "rwm"}},
      allow("c", -1, -1, "m"),  // mknod is harmless without the right to open the device
      allow("b", -1, -1, "m"),
      allow("c", 1, 5, "rwm"),     // zero
      allow("c", 1, 3, "rwm"),     // null
      allow("c", 1, 8, "rwm"),     // random
      allow("c", 1, 9, "rwm"),     // urandom
      allow("c", 1, 7, "rwm"),     // full
      allow("c", 5, 0, "rwm"),     // tty
      allow("c", 5, 1, "rwm"),     // console
      allow("c", 5, 2, "rwm"),     // ptmx
      allow("c", 136, -1, "rwm"),  // pts
      allow("c", 10, 200, "rwm"),  // net/tun, which also needs NET_ADMIN
  };
}

// Creates the symlink /dev/char/MAJOR:MINOR if it is missing; udev creates none for NVIDIA's
// devices. runc before 1.1.7 needs the symlink to tell systemd about the device. Otherwise the
// container loses access to the device at `systemctl daemon-reload`.
void link_for_systemd(const std::filesystem::path& device, const struct stat& about) {
  const std::string link = (S_ISCHR(about.st_mode) ? "/dev/char/" : "/dev/block/") +
                           std::to_string(major(about.st_rdev)) + ":" +
                           std::to_string(minor(about.st_rdev));
  if (access(link.c_str(), F_OK) == 0 || !os::systemd_owns_cgroups()) return;
  // ENOENT: the machine has no udev, and so no such folder.
  if (symlink(device.c_str(), link.c_str()) != 0 && errno != EEXIST && errno != ENOENT)
    throw Failure(SKEP_E_INTERNAL,
                  "can't create " + link + ": " + std::generic_category().message(errno));
}

// Adds the device file `source` to `field`, the OCI spec's "linux" object. If `source` is a folder,
// adds all devices in it. `source` may be a symlink, but symlinks inside it are skipped, because
// /dev is full of them.
void add_devices(const std::filesystem::path& source, const std::string& target,
                 const std::string& permissions, json& field) {
  struct stat about {};
  if (stat(source.c_str(), &about) != 0) return;
  if (S_ISCHR(about.st_mode) || S_ISBLK(about.st_mode)) {
    link_for_systemd(source, about);
    const json which = {{"type", S_ISCHR(about.st_mode) ? "c" : "b"},
                        {"major", major(about.st_rdev)},
                        {"minor", minor(about.st_rdev)}};
    json node = {{"path", target},
                 {"fileMode", about.st_mode & 0777},
                 {"uid", about.st_uid},
                 {"gid", about.st_gid}};
    json rule = {{"allow", true}, {"access", permissions}};
    node.update(which);
    rule.update(which);
    field["devices"].push_back(std::move(node));
    field["resources"]["devices"].push_back(std::move(rule));
  }
  static const std::set<std::string> containers_own = {"console", "mqueue", "ptmx", "pts", "shm"};
  std::error_code error;
  for (std::filesystem::directory_iterator at(source, error), end; !error && at != end;
       at.increment(error)) {
    const std::string name = at->path().filename().string();
    if (at->is_symlink(error) || containers_own.contains(name)) continue;
    add_devices(at->path(), target + "/" + name, permissions, field);
  }
}

void add_devices(const json& request, json& field) {
  field["devices"] = json::array();
  for (const json& device : request.value("devices", json::array())) {
    add_device(device.at("source"), device.at("target"), device.at("permissions"), field);
  }
  const bool privileged = request.value("privileged", false);
  if (!privileged) return;
  add_devices("/dev", "/dev", "rwm", field);
  // A privileged container has one rule that allows all devices, so drop the rules added above.
  field["resources"]["devices"] = device_rules(privileged);
}

// The paths hidden from containers. They include the interrupt, power and CPU throttling counters,
// from which a container could infer what other processes are doing.
json masked_paths() {
  json paths = {"/proc/acpi",        "/proc/asound",  "/proc/interrupts",
                "/proc/kcore",       "/proc/keys",    "/proc/latency_stats",
                "/proc/sched_debug", "/proc/scsi",    "/proc/timer_list",
                "/proc/timer_stats", "/sys/firmware", "/sys/devices/virtual/powercap"};
  glob_t found{};
  if (glob("/sys/devices/system/cpu/cpu[0-9]*/thermal_throttle", 0, nullptr, &found) == 0) {
    for (size_t i = 0; i < found.gl_pathc; ++i) paths.push_back(found.gl_pathv[i]);
  }
  globfree(&found);
  return paths;
}

bool is_own_network(const std::string& netns) {
  struct stat named {};
  struct stat own {};
  return stat(netns.c_str(), &named) == 0 && stat("/proc/thread-self/ns/net", &own) == 0 &&
         named.st_dev == own.st_dev && named.st_ino == own.st_ino;
}

json linux_field(const json& request) {
  json namespaces = {{{"type", "pid"}}, {{"type", "ipc"}}, {{"type", "uts"}}, {{"type", "mount"}}};
  if (request.value("host_pid", false)) namespaces.erase(namespaces.begin());
  json network = {{"type", "network"}};
  if (const std::string path = request.value("netns", std::string()); !path.empty()) {
    network["path"] = path;
  }
  namespaces.push_back(network);
  if (is_unified()) namespaces.push_back({{"type", "cgroup"}});

  // These sysctls affect only the container: any user in it may bind any port and use ping.
  json sysctl = {{"net.ipv4.ip_unprivileged_port_start", "0"},
                 {"net.ipv4.ping_group_range", "0 2147483647"}};
  // If the container uses the host's network namespace, omit these default sysctls, because they
  // would change the host's settings.
  if (is_own_network(network.value("path", std::string()))) sysctl.clear();
  sysctl.update(request.value("sysctls", json::object()));

  json field = {{"namespaces", namespaces},
                {"sysctl", sysctl},
                {"resources", cgroup_limits(request.value("resources", json::object()))},
                {"cgroupsPath", request.value("cgroup_parent", std::string("/skep")) + "/" +
                                    request.at("id").get<std::string>()}};
  field["resources"]["devices"] = device_rules(request.value("privileged", false));
  add_devices(request, field);
  // A mount with shared or slave propagation requires the same of the container's root. Shared
  // serves both. By default, runc makes the root a slave, but crun makes it private.
  for (const json& mount : request.value("mounts", json::array())) {
    const std::string propagation = mount.value("propagation", std::string());
    if (propagation.ends_with("shared")) field["rootfsPropagation"] = "shared";
    if (propagation.ends_with("slave")) field.emplace("rootfsPropagation", "rslave");
  }
  if (!request.value("privileged", false)) {
    field["maskedPaths"] = masked_paths();
    field["readonlyPaths"] = {"/proc/bus", "/proc/fs", "/proc/irq", "/proc/sys",
                              "/proc/sysrq-trigger"};
  }
  if (json filter = requested_seccomp_filter(request, capabilities(request)); !filter.is_null()) {
    field["seccomp"] = std::move(filter);
  }
  return field;
}

// Adds SELinux labels to the OCI spec. Parts of a label (user, role and so on) that `parts` doesn't
// set get the defaults of the container-selinux policy.
void add_selinux_labels(const json& parts, json& spec) {
  const auto part = [&](const char* name, const char* otherwise) {
    return parts.value(name, std::string(otherwise));
  };
  const std::string user = part("user", "system_u");
  const std::string level = part("level", "s0");
  spec["process"]["selinuxLabel"] =
      user + ":" + part("role", "system_r") + ":" + part("type", "container_t") + ":" + level;
  spec["linux"]["mountLabel"] = user + ":object_r:container_file_t:" + level;
}

}  // namespace

void add_device(const std::string& source, const std::string& target,
                const std::string& permissions, json& field) {
  const size_t before = field["devices"].size();
  add_devices(source, target, permissions, field);
  if (field["devices"].size() > before) return;
  throw Failure(SKEP_E_INVALID, "this node has no device at " + source +
                                    "; correct the path, or use a node that has the device");
}

json oci_mount(const std::string& target, const char* type, const std::string& source,
               const std::vector<std::string>& options) {
  return {{"destination", target}, {"type", type}, {"source", source}, {"options", options}};
}

std::vector<std::string> text_list(const json& object, const char* field) {
  const auto found = object.find(field);
  if (found == object.end() || found->is_null()) return {};
  return found->get<std::vector<std::string>>();
}

std::string user_text(const json& request, const json& image) {
  const std::string wanted = request.value("user", std::string());
  return wanted.empty() ? image.value("User", std::string()) : wanted;
}

json container_spec(const json& request, const json& image, const User& user) {
  json spec = {{"ociVersion", "1.0.2"},
               {"process", process_field(request, image, user)},
               {"root", {{"path", "rootfs"}, {"readonly", request.value("read_only", false)}}},
               {"mounts", mounts(request)},
               {"linux", linux_field(request)}};
  if (const std::string host = request.value("hostname", std::string()); !host.empty()) {
    spec["hostname"] = host;
  }
  if (request.contains("selinux") && access("/sys/fs/selinux/enforce", F_OK) == 0) {
    add_selinux_labels(request.at("selinux"), spec);
  }
  return spec;
}

json cgroup_limits(const json& wanted) {
  json out = json::object();
  if (const int64_t cpus = wanted.value("nano_cpus", int64_t{0}); cpus > 0) {
    const int64_t quota_us = std::max<int64_t>(cpus / (1'000'000'000 / kCpuPeriodUs), 1000);
    out["cpu"] = {{"period", kCpuPeriodUs}, {"quota", quota_us}};
  }
  if (const int64_t bytes = wanted.value("memory_bytes", int64_t{0}); bytes > 0) {
    out["memory"] = {{"limit", bytes}};
    // As in Docker, the swap limit defaults to the memory limit. runc's "swap" is the sum of both.
    const int64_t swap = wanted.value("swap_bytes", bytes);
    if (swap <= INT64_MAX - bytes && can_limit_swap())
      out["memory"]["swap"] = swap < 0 ? int64_t{-1} : bytes + swap;
  }
  if (wanted.contains("swappiness") && !is_unified())
    out["memory"]["swappiness"] = wanted.at("swappiness");
  if (wanted.contains("reservation_bytes"))
    out["memory"]["reservation"] = wanted.at("reservation_bytes");
  if (wanted.contains("cpu_shares")) out["cpu"]["shares"] = wanted.at("cpu_shares");
  if (wanted.contains("cpuset")) out["cpu"]["cpus"] = wanted.at("cpuset");
  if (const int64_t pids = wanted.value("pids", int64_t{0}); pids > 0) {
    out["pids"] = {{"limit", pids}};
  }
  return out;
}

std::string unenforced_limits(const json& request) {
  const json wanted = request.value("resources", json::object());
  std::string text;
  if (wanted.value("swap_bytes", int64_t{-1}) >= 0 && !can_limit_swap()) {
    text = "the swap limit has no effect: this node's kernel doesn't count swap";
  }
  if (wanted.contains("swappiness") && is_unified()) {
    os::append_item(text, "; ", "the swappiness has no effect with cgroup v2");
  }
  return text;
}

json exec_process(const json& request, const json& spec, const User& user) {
  json process = spec.at("process");
  const bool tty = request.value("tty", false);
  process["terminal"] = tty;
  process["args"] = request.at("argv");
  if (!process["args"].is_array() || process["args"].empty()) {
    throw Failure(SKEP_E_INVALID, "No exec command specified");
  }
  std::vector<std::string> env = text_list(process, "env");
  if (tty) merge_env(env, {"TERM=xterm"});
  merge_env(env, text_list(request, "env"));
  process["env"] = env;
  if (const std::string directory = request.value("working_dir", std::string());
      !directory.empty()) {
    process["cwd"] = directory;
  }
  process["user"] = user_field(user);
  std::set<std::string> names =
      process.at("capabilities").at("bounding").get<std::set<std::string>>();
  if (request.value("privileged", false)) names = available_capabilities();
  process["capabilities"] = capability_sets(names, user.uid);
  if (tty && request.value("rows", 0) > 0 && request.value("cols", 0) > 0) {
    process["consoleSize"] = {{"height", request.at("rows")}, {"width", request.at("cols")}};
  }
  return process;
}

}  // namespace skep::containerd
