// PID 1 of a playground node: sets up its mounts, then starts programs on request and reaps them.
// SPDX-License-Identifier: Apache-2.0
#include "cli/playground/node_init.hpp"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/mount.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <map>
#include <optional>
#include <system_error>

#include "cli/playground/node_config.hpp"
#include "cli/playground/process.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/linux/mounts.hpp"
#include "sdk/os/process.hpp"
#include "sdk/os/sockets.hpp"

namespace skep::cli::playground {
namespace {

namespace fs = std::filesystem;

constexpr std::chrono::seconds kControlTimeout{10};  // to send or read a line
constexpr size_t kLineBytesMax = 200;

// Unmounts /run/netns/*, which this node's mount namespace inherited from the host. Otherwise these
// mounts would keep the network namespace of a deleted node alive.
Status unmount_namespaces() {
  SKEP_TRY_ASSIGN(const std::vector<std::string> points, os::mounts_below("/run/netns"));
  for (auto point = points.rbegin(); point != points.rend(); ++point) {
    // Ignore a mount that another program has removed meanwhile, or that a later mount hides.
    if (*point != "/run/netns" && umount2(point->c_str(), MNT_DETACH) != 0 && errno != ENOENT &&
        errno != EINVAL)
      return fail_errno("unmounting " + *point);
  }
  return {};
}

Status mount_over(const char* type, const fs::path& target, const char* options) {
  if (mount(type, target.c_str(), type, MS_NOSUID | MS_NODEV, options) != 0) {
    return fail_errno("mounting " + target.string());
  }
  return {};
}

Status bind_file(const fs::path& source, const fs::path& target) {
  std::error_code error;
  if (!fs::exists(target, error)) return {};
  // Resolve `target`: it may be a symlink into the host's /run, as resolv.conf often is.
  if (mount(source.c_str(), fs::weakly_canonical(target, error).c_str(), nullptr, MS_BIND,
            nullptr) != 0) {
    return fail_errno("binding " + target.string());
  }
  return {};
}

// Lets the node use the programs of the archive that the playground was made from, if it was. They and the drivers
// look for their libraries where the installer would put them.
Status use_bundled_programs(const Layout& layout) {
  std::error_code error;
  if (!fs::exists(layout.bundled_dir(), error)) return {};
  SKEP_TRY(mount_over("tmpfs", "/opt", "mode=0755"));
  SKEP_TRY(make_folders("/opt/skep"));
  if (symlink(layout.library_dir().c_str(), "/opt/skep/lib") != 0)
    return fail_errno("/opt/skep/lib");
  setenv("PATH", (layout.bundled_dir().string() + ":" + std::getenv("PATH")).c_str(), 1);
  return {};
}

Status boot(const Layout& layout, const Node& node) {
  if (mount(nullptr, "/", nullptr, MS_REC | MS_PRIVATE, nullptr) != 0) {
    return fail_errno("making mounts private");
  }
  SKEP_TRY(unmount_namespaces());
  std::string hosts = "127.0.0.1 localhost\n::1 localhost\n";
  for (const Node& one : layout.nodes()) hosts += one.address + " " + one.name + "\n";
  SKEP_TRY(write_file(node.dir / "hosts", hosts));
  SKEP_TRY(write_file(node.dir / "hostname", node.name + "\n"));
  SKEP_TRY(write_file(node.dir / "resolv.conf", "# a playground node asks no outside server\n"));
  SKEP_TRY(bind_file(node.dir / "hosts", "/etc/hosts"));
  SKEP_TRY(bind_file(node.dir / "hostname", "/etc/hostname"));
  SKEP_TRY(bind_file(node.dir / "resolv.conf", "/etc/resolv.conf"));
  SKEP_TRY(mount_over("proc", "/proc", ""));
  SKEP_TRY(mount_over("tmpfs", "/run", "mode=0755"));
  SKEP_TRY(mount_over("tmpfs", node.run_dir(), "mode=0755"));
  SKEP_TRY(use_bundled_programs(layout));
  // Make all mounts shared, as systemd does, because a container's bind mount with a propagation
  // option such as rshared requires that. Nothing propagates to the host, because the mounts were
  // first made private above.
  if (mount(nullptr, "/", nullptr, MS_REC | MS_SHARED, nullptr) != 0) {
    return fail_errno("making mounts shared");
  }
  if (mkdir("/run/netns", 0755) != 0) return fail_errno("/run/netns");
  if (sethostname(node.name.data(), node.name.size()) != 0) return fail_errno("sethostname");
  return {};
}

std::optional<std::string> read_line(int fd) {
  std::string line;
  for (char c = 0; line.size() < kLineBytesMax;) {
    if (read(fd, &c, 1) != 1) return std::nullopt;
    if (c == '\n') return line;
    line += c;
  }
  return std::nullopt;
}

bool write_line(int fd, const std::string& line) {
  const std::string text = line + "\n";
  return send(fd, text.data(), text.size(), MSG_NOSIGNAL) == static_cast<ssize_t>(text.size());
}

// Starts a node's programs on request, and reaps them. `children_` holds the running ones.
class Init {
 public:
  Init(const Layout& layout, const Node& node) : node_(node) {
    commands_["containerd"] = {"containerd", "--config", node.containerd_config()};
    commands_["rclone"] = rclone_command(node);
    commands_["skepd"] = {layout.bin_dir() / "skepd", "--config", node.skepd_config()};
  }

  Status serve();

 private:
  void reap();
  std::string answer(const std::string& line);
  std::string start(const std::string& program);

  Node node_;
  std::map<std::string, std::vector<std::string>> commands_;
  std::map<std::string, pid_t> children_;
};

void Init::reap() {
  int status = 0;
  for (pid_t pid = 0; (pid = waitpid(-1, &status, WNOHANG)) > 0;) {
    for (auto child = children_.begin(); child != children_.end(); ++child) {
      if (child->second != pid) continue;
      std::printf("%s (process %d of this node) ended: %s %d\n", child->first.c_str(), pid,
                  WIFSIGNALED(status) ? "signal" : "exit code",
                  WIFSIGNALED(status) ? WTERMSIG(status) : WEXITSTATUS(status));
      children_.erase(child);
      break;
    }
  }
}

std::string Init::start(const std::string& program) {
  if (children_.contains(program)) return "ok";
  const Descriptor log(
      open(node_.log(program).c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0644));
  const int output = log ? log.get() : STDOUT_FILENO;  // the node's disk may be full
  // The program inherits our plain_environment().
  os::Result<os::Child> child =
      os::spawn({.arguments = commands_[program], .output = output, .errors = output});
  if (!child) return "error " + child.error().message();
  children_[program] = child->release();  // reap() waits for it, and for the node's orphans too
  return "ok";
}

std::string Init::answer(const std::string& line) {
  reap();  // so "start" sees an exit that poll has not reported yet
  const size_t blank = line.find(' ');
  const std::string verb = line.substr(0, blank);
  const std::string program = blank == std::string::npos ? "" : line.substr(blank + 1);
  if (!commands_.contains(program)) return "error unknown program \"" + program + "\"";
  if (verb == "start") return start(program);
  if (verb == "alive")
    return children_.contains(program) ? "ok" : "error " + program + " has ended";
  return "error unknown word \"" + verb + "\"";
}

Status Init::serve() {
  sigset_t deaths;
  sigemptyset(&deaths);
  sigaddset(&deaths, SIGCHLD);
  sigprocmask(SIG_BLOCK, &deaths, nullptr);
  const int signals = signalfd(-1, &deaths, SFD_CLOEXEC | SFD_NONBLOCK);
  if (signals < 0) return fail_errno("signalfd");
  SKEP_TRY_ASSIGN(const Descriptor listener, os::listen_unix(node_.control_socket(), SOCK_STREAM));
  while (true) {
    pollfd wait[2] = {{signals, POLLIN, 0}, {listener.get(), POLLIN, 0}};
    if (poll(wait, 2, -1) < 0 && errno != EINTR) return fail_errno("poll");
    if ((wait[0].revents & POLLIN) != 0) {
      signalfd_siginfo told;
      while (read(signals, &told, sizeof told) == sizeof told) {
      }
      reap();
    }
    if ((wait[1].revents & POLLIN) == 0) continue;
    const Descriptor peer(accept4(listener.get(), nullptr, nullptr, SOCK_CLOEXEC));
    if (!peer || !os::set_timeout(peer.get(), kControlTimeout)) continue;
    if (const auto line = read_line(peer.get())) write_line(peer.get(), answer(*line));
  }
}

}  // namespace

std::vector<std::string> node_init_arguments(const Layout& layout, const Node& node) {
  return {"playground-node", "--dir", layout.settings.dir.string(), "--node", node.name};
}

Status run_node_init(const Layout& layout, const Node& node) {
  if (getpid() != 1)
    return fail(ErrorKind::invalid, "playground-node is started by the playground");
  std::setvbuf(stdout, nullptr, _IOLBF, 0);  // so that each line reaches init.log at once
  std::error_code error;
  for (const fs::path& stale : {node.control_socket(), node.containerd_socket(), node.api_socket(),
                                fs::path(node.containerd_socket().string() + ".ttrpc")}) {
    fs::remove(stale, error);
  }
  SKEP_TRY(boot(layout, node));
  return Init(layout, node).serve();
}

Status ask_node_init(const Node& node, const std::string& line) {
  const auto init = os::connect_unix(node.control_socket(), SOCK_STREAM, kControlTimeout);
  std::optional<std::string> heard;
  if (init && write_line(init->get(), line)) heard = read_line(init->get());
  if (!heard) return fail(ErrorKind::unavailable, node.name + " is down or paused");
  if (*heard == "ok") return {};
  return fail(ErrorKind::internal, node.name + ": " + heard->substr(heard->find(' ') + 1));
}

}  // namespace skep::cli::playground
