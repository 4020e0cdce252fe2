// Inspects a playground node through /proc, and controls it by signals and its init's socket.
// SPDX-License-Identifier: Apache-2.0
#include "cli/playground/node.hpp"

#include <fcntl.h>
#include <sched.h>
#include <signal.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <fstream>
#include <map>
#include <system_error>
#include <vector>

#include "cli/client/engine_client.hpp"
#include "cli/playground/network.hpp"
#include "cli/playground/node_config.hpp"
#include "cli/playground/node_init.hpp"
#include "cli/playground/process.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/files.hpp"
#include "sdk/os/linux/pidfd.hpp"
#include "sdk/os/process.hpp"
#include "sdk/os/sockets.hpp"

namespace skep::cli::playground {
namespace {

namespace fs = std::filesystem;

// How long to wait for a cgroup to empty: a killed process stays in it until it is torn down.
constexpr milliseconds kEmptyLimit{5'000};

std::vector<fs::path> hierarchies() {
  const fs::path root = "/sys/fs/cgroup";
  std::vector<fs::path> all = {root};  // v2 only
  std::error_code error;
  for (const fs::directory_entry& entry : fs::directory_iterator(root, error)) {
    if (entry.is_directory(error) && !entry.is_symlink(error)) all.push_back(entry.path());
  }
  return all;
}

// Returns true if the directory is gone. The kernel owns a cgroup's files, so only rmdir works.
bool remove_tree(const fs::path& path) {
  std::error_code error;
  std::vector<fs::path> below;
  // A range-for would throw if the directory vanished during iteration, as when a dying shim
  // removes it.
  for (fs::directory_iterator at(path, error), end; !error && at != end; at.increment(error)) {
    std::error_code ignored;
    if (at->is_directory(ignored)) below.push_back(at->path());
  }
  for (const fs::path& child : below) remove_tree(child);
  return rmdir(path.c_str()) == 0 || errno == ENOENT;
}

// On two busy cores, containerd can take up to ten seconds to start.
constexpr milliseconds kStartLimit{30'000};
constexpr milliseconds kKillLimit{15'000};
constexpr milliseconds kThawInterval{500};
constexpr milliseconds kSignalLimit{15'000};

std::string base_name(const Process& process) {
  return process.arguments.empty() ? "" : fs::path(process.arguments[0]).filename().string();
}

std::string value_after(const Process& process, std::string_view flag) {
  const auto at = std::ranges::find(process.arguments, flag);
  if (at == process.arguments.end() || at + 1 == process.arguments.end()) return "";
  return *(at + 1);
}

// Reads the id of the process's container from its cgroup path, /skep/NODE/CONTAINER.
std::string container_id(const Process& process) {
  std::ifstream lines("/proc/" + std::to_string(process.pid) + "/cgroup");
  for (std::string line; std::getline(lines, line);) {
    const std::string path = line.substr(line.rfind(':') + 1);
    if (path.starts_with("/skep/")) return path.substr(path.rfind('/') + 1);
  }
  return "";
}

bool is_shim(const Process& process) {
  return base_name(process).starts_with("containerd-shim-runc");
}

std::string label_of(const Process& process, const Process& init, const Process* parent) {
  const std::string name = base_name(process);
  const bool outermost = process.pid_namespace == init.pid_namespace;
  if (outermost && process.parent == init.pid &&
      (name == "containerd" || name == "rclone" || name == "skepd"))
    return name;
  if (is_shim(process)) return "shim:" + value_after(process, "-id");
  if (!outermost && parent != nullptr && is_shim(*parent)) {
    const std::string id = container_id(process);
    return "container:" + (id.empty() ? value_after(*parent, "-id") : id);
  }
  return "process:" + (name.empty() ? "?" : name);
}

bool answers(const fs::path& socket_path) {
  return os::connect_unix(socket_path, SOCK_STREAM).has_value();
}

// Waits until `ready` returns true or `program` dies. The node's init process is asked whether
// `program` is alive. Searching /proc would be unreliable: during exec a process shows no arguments
// there, and so can't be recognised.
Status await_program(const Node& node, const std::string& program,
                     const std::function<bool()>& ready) {
  bool died = false;
  const bool done = wait_until(kStartLimit, [&] {
    if (ready()) return true;
    died = !ask_node_init(node, "alive " + program);
    return died;
  });
  if (done && !died) return {};
  show_log_tail(node.log(program));
  return fail(died ? ErrorKind::internal : ErrorKind::deadline,
              node.name + ": " + program + (died ? " ended at once" : " does not answer in time"));
}

// Stops or continues all of the node's processes, and waits for that. Parents are stopped first: a
// parent in vfork can't stop until its child calls exec, which a stopped child never does. A
// process blocked on a Ceph volume (state D) isn't waited for: it stops only when rbd-fuse answers.
Status signal_all(const Layout& layout, const Node& node, int signal, bool wanted_stopped) {
  const bool done = wait_until(kSignalLimit, [&] {
    thaw_node_cgroups(node.name);
    std::map<pid_t, Process> remaining;
    for (const LabelledProcess& one : node_processes(layout, node)) {
      const bool blocked = layout.settings.ceph && one.process.state == 'D';
      // A process in uninterruptible sleep (`blocked`) isn't waited for below, so signal it here.
      // When resuming the node, send SIGCONT even to running processes, to cancel any SIGSTOP that
      // is still pending.
      if ((blocked || !wanted_stopped) && !send_signal(one.process, signal)) return false;
      if (blocked || (one.process.state == 'T') == wanted_stopped) continue;
      remaining[one.process.pid] = one.process;
    }
    for (const auto& [pid, process] : remaining) {
      if (wanted_stopped && remaining.contains(process.parent)) continue;
      // If the signal can't be sent, try again; a lasting failure is reported as a timeout.
      if (!send_signal(process, signal)) return false;
    }
    return remaining.empty();
  });
  if (done) return {};
  return fail(ErrorKind::deadline,
              node.name + ": not every process took signal " + std::to_string(signal));
}

}  // namespace

std::optional<Process> find_init(const Layout& layout, const Node& node) {
  return find_own_process(node.netns, node_init_arguments(layout, node));
}

std::vector<LabelledProcess> members_of(const Process& init, const std::vector<Process>& all) {
  std::map<pid_t, const Process*> by_pid;
  for (const Process& process : all) by_pid[process.pid] = &process;
  const auto parent_of = [&](const Process& process) -> const Process* {
    const auto found = by_pid.find(process.parent);
    return found == by_pid.end() ? nullptr : found->second;
  };
  const auto beside_init = [&](const Process& process) {
    return process.pid == init.pid ||
           (!init.pid_namespace.empty() && process.pid_namespace == init.pid_namespace);
  };
  std::vector<LabelledProcess> members = {{"init", init}};
  for (const Process& process : all) {
    if (process.pid == init.pid) continue;
    bool inside = beside_init(process);
    // Bound the walk: parents read at different moments could in theory form a cycle.
    const Process* above = &process;
    for (int depth = 0; !inside && above != nullptr && depth < 64; ++depth) {
      above = parent_of(*above);
      inside = above != nullptr && beside_init(*above);
    }
    if (inside) members.push_back({label_of(process, init, parent_of(process)), process});
  }
  return members;
}

std::vector<LabelledProcess> node_processes(const Layout& layout, const Node& node) {
  const std::optional<Process> init = find_init(layout, node);
  return init ? members_of(*init, list_processes()) : std::vector<LabelledProcess>();
}

Status boot_node(const Layout& layout, const Node& node) {
  const std::optional<Process> init = find_init(layout, node);
  if (init && init->state == 'T') SKEP_TRY(resume_node(layout, node));
  if (!init) {
    SKEP_TRY(remove_node_cgroups(node.name));
    SKEP_TRY(write_node_config(layout, node));
    SKEP_TRY(ensure_node_network(node));
    DetachedOptions options{.arguments = node_init_arguments(layout, node),
                            .log = node.log("init"),
                            .netns = node.netns,
                            .own_namespaces = true};
    options.arguments.insert(options.arguments.begin(), layout.bin_dir() / "skep");
    std::error_code error;
    fs::remove(node.control_socket(), error);
    SKEP_TRY(spawn_detached(options));
  } else {
    SKEP_TRY(ensure_node_network(node));
  }
  if (wait_until(kStartLimit, [&] { return answers(node.control_socket()); })) return {};
  show_log_tail(node.log("init"));
  return fail(ErrorKind::deadline, node.name + ": its init process does not answer");
}

Status start_containerd(const Node& node) {
  SKEP_TRY(ask_node_init(node, "start containerd"));
  return await_program(node, "containerd", [&] { return answers(node.containerd_socket()); });
}

Status start_rclone(const Layout& layout, const Node& node) {
  const std::optional<Process> init = find_init(layout, node);
  if (!init)
    return fail(ErrorKind::conflict, node.name + " is down; start it with `skep playground start`");
  SKEP_TRY(ask_node_init(node, "start rclone"));
  const fs::path socket_path = "/proc/" + std::to_string(init->pid) + "/root" + kRcloneSocket;
  return await_program(node, "rclone", [&] { return answers(socket_path); });
}

Status start_skepd(const Node& node) {
  SKEP_TRY(ask_node_init(node, "start skepd"));
  SKEP_TRY_ASSIGN(const EngineClient client, EngineClient::open(node.api_socket().string()));
  RequestOptions options{.timeout = milliseconds(2'000)};
  return await_program(node, "skepd", [&] {
    const Result<Response> pong = client.request(Method::get, "/_ping", {}, options);
    return pong && pong->status == 200;
  });
}

Status kill_node(const Layout& layout, const Node& node) {
  // A node has several init processes only if two commands raced. Kill them all.
  for (const Process& init : find_processes(node_init_arguments(layout, node))) {
    // Hold the node's mount namespace open, so that this process is the last to release it and so
    // unmounts the volumes. If that fell to rbd-fuse, which serves the Ceph volumes, it would
    // deadlock on a FUSE request to itself.
    const Descriptor mounts(
        open(("/proc/" + std::to_string(init.pid) + "/ns/mnt").c_str(), O_RDONLY | O_CLOEXEC));
    Status ended;
    wait_until(kKillLimit, [&] {
      ended = kill_and_wait(init, kThawInterval);
      if (!ended) thaw_node_cgroups(node.name);
      return ended.has_value();
    });
    SKEP_TRY(std::move(ended));
  }
  return {};
}

Status crash_node(const Layout& layout, const Node& node) {
  if (link_state(node) == Link::up) SKEP_TRY(set_link(node, Link::down));
  SKEP_TRY(kill_node(layout, node));
  return remove_node_network(node);
}

Status shut_down_node(const Layout& layout, const Node& node) {
  SKEP_TRY(start_skepd(node));
  for (const LabelledProcess& one : node_processes(layout, node)) {
    if (one.label == "skepd") SKEP_TRY(send_signal(one.process, SIGPWR));
  }
  if (!wait_until(std::chrono::minutes(5), [&] { return !ask_node_init(node, "alive skepd"); }))
    return fail(ErrorKind::deadline,
                node.name + " is still stopping its containers; `skep playground crash` ends them");
  return crash_node(layout, node);
}

Status kill_skepd(const Layout& layout, const Node& node) {
  for (const LabelledProcess& one : node_processes(layout, node)) {
    if (one.label == "skepd") return kill_and_wait(one.process, kKillLimit);
  }
  return fail(ErrorKind::conflict, node.name + " runs no skepd");
}

Status pause_node(const Layout& layout, const Node& node) {
  if (!find_init(layout, node))
    return fail(ErrorKind::conflict, node.name + " is down; start it with `skep playground start`");
  return signal_all(layout, node, SIGSTOP, /*wanted_stopped=*/true);
}

Status resume_node(const Layout& layout, const Node& node) {
  if (!find_init(layout, node))
    return fail(ErrorKind::conflict, node.name + " is down; start it with `skep playground start`");
  return signal_all(layout, node, SIGCONT, /*wanted_stopped=*/false);
}

Result<int> run_in_node(const Layout& layout, const Node& node,
                        const std::vector<std::string>& arguments) {
  const std::optional<Process> init = find_init(layout, node);
  if (!init)
    return fail(ErrorKind::conflict, node.name + " is down; start it with `skep playground start`");
  const Descriptor pidfd(pidfd_open(init->pid, 0));
  if (!pidfd || setns(pidfd.get(), CLONE_NEWNET | CLONE_NEWNS | CLONE_NEWUTS | CLONE_NEWPID) != 0)
    return fail_errno("can't enter " + node.name);
  setenv("DOCKER_HOST", ("unix://" + node.api_socket().string()).c_str(), 1);
  setenv("CONTAINERD_ADDRESS", node.containerd_socket().c_str(), 1);
  setenv("CONTAINERD_NAMESPACE", "k8s.io", 1);
  if (layout.settings.ceph) setenv("CEPH_CONF", layout.ceph_config().c_str(), 1);
  os::Result<os::Child> child = os::spawn({.arguments = arguments, .inherits_files = true});
  if (child) return child->wait();
  std::fprintf(stderr, "skep playground: %s\n", child.error().message().c_str());
  return 127;  // as in a shell
}

Status remove_node_cgroups(const std::string& node_name) {
  thaw_node_cgroups(node_name);  // a killed process ends only once it is thawed
  for (const fs::path& hierarchy : hierarchies()) {
    const fs::path path = hierarchy / "skep" / node_name;
    if (!wait_until(kEmptyLimit, [&] { return remove_tree(path); })) {
      return fail(ErrorKind::deadline,
                  "the cgroup " + path.string() + " still has processes in it");
    }
    // The parent cgroup stays if another node or the host's own skepd is using it.
    rmdir((hierarchy / "skep").c_str());
  }
  return {};
}

void thaw_node_cgroups(const std::string& node_name) {
  std::error_code ignored;  // a vanished cgroup has nothing to thaw
  const fs::path top = "/sys/fs/cgroup/freezer/skep/" + node_name;
  for (fs::recursive_directory_iterator at(top, ignored), end; at != end; at.increment(ignored)) {
    if (at->path().filename() == "freezer.state") (void)os::write_file(at->path(), "THAWED");
  }
}

}  // namespace skep::cli::playground
