// The TCP proxy of `skep playground forward`, from 127.0.0.1 to a port of the playground's nodes.
//
// It uses blocking sockets: one process per connection, one thread per direction. That is enough
// for a browser, but not for benchmarks. The number of connections is limited. At the limit, a new
// connection replaces the connection that has been idle longest, so idle connections can't lock
// others out.
// SPDX-License-Identifier: Apache-2.0
#include "cli/playground/forward.hpp"

#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cerrno>
#include <cstring>
#include <new>
#include <thread>
#include <utility>

#include "cli/playground/process.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/linux/namespaces.hpp"
#include "sdk/os/process.hpp"

namespace skep::cli::playground {
namespace {

constexpr size_t kRelayedConnectionsMax = 128;
// Connect timeout. A live node answers within a millisecond, or after 1 s if a SYN is lost.
constexpr timeval kNodeConnectLimit{.tv_sec = 1, .tv_usec = 500'000};
constexpr milliseconds kRelayProcessLimit{10'000};  // to start or stop

// The relay's connections. This table is in memory that the relay shares with its child processes.
struct RelayedConnections {
  struct Slot {
    pid_t process = 0;               // 0: free
    std::atomic<uint64_t> last_use;  // a value of `uses`; 0: free
  };

  void use(Slot& slot) { slot.last_use = ++uses; }

  // Returns a free slot. If there is none, ends the connection that has been idle longest.
  Slot& take() {
    for (Slot& slot : slots) {
      if (slot.process > 0 && waitpid(slot.process, nullptr, WNOHANG) > 0) {
        slot.process = 0;
        slot.last_use = 0;
      }
    }
    Slot& idlest =
        *std::ranges::min_element(slots, {}, [](const Slot& slot) { return slot.last_use.load(); });
    if (const pid_t process = std::exchange(idlest.process, 0); process > 0) {
      kill(process, SIGKILL);
      waitpid(process, nullptr, 0);
    }
    use(idlest);
    return idlest;
  }

  std::array<Slot, kRelayedConnectionsMax> slots;
  std::atomic<uint64_t> uses;
};

sockaddr_in tcp_address(const std::string& host, uint16_t port) {
  return {.sin_family = AF_INET, .sin_port = htons(port), .sin_addr = {inet_addr(host.c_str())}};
}

std::vector<std::string> relay_arguments(const Layout& layout, Forward forward) {
  std::vector<std::string> arguments = {kRelayCommand, "--dir", layout.settings.dir.string(),
                                        std::to_string(forward.port),
                                        std::to_string(forward.local_port)};
  if (!forward.node.empty()) arguments.push_back(forward.node);
  return arguments;
}

// Returns the port that the socket is bound to.
Result<uint16_t> listen_on_loopback(int fd, uint16_t port) {
  sockaddr_in address = tcp_address("127.0.0.1", port);
  socklen_t size = sizeof address;
  const int on = 1;
  if (setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) == 0 &&
      bind(fd, reinterpret_cast<sockaddr*>(&address), size) == 0 && listen(fd, SOMAXCONN) == 0 &&
      getsockname(fd, reinterpret_cast<sockaddr*>(&address), &size) == 0) {
    return ntohs(address.sin_port);
  }
  const int error = errno;
  const std::string place = "127.0.0.1:" + std::to_string(port);
  if (error == EADDRINUSE) {
    return fail(ErrorKind::conflict,
                place + " is in use; name another local port after the port, or 0 for a free one");
  }
  return fail(ErrorKind::internal, "can't listen on " + place + ": " + std::strerror(error));
}

// Copies one direction of a connection. The end of the stream is passed on, and the other direction
// continues. An error ends both directions.
void relay_stream(int from, int to, const std::function<void()>& on_data) {
  const int on = 1;  // without TCP_NODELAY, a body waits 40 ms for its header's acknowledgement
  setsockopt(to, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
  char buffer[16 * 1024];
  ssize_t count = 0;
  do {
    count = read(from, buffer, sizeof buffer);
    if (count > 0) on_data();
  } while (count > 0 && send(to, buffer, static_cast<size_t>(count), MSG_NOSIGNAL) == count);
  shutdown(to, count == 0 ? SHUT_WR : SHUT_RDWR);
}

void relay_connection(const Layout& layout, const Descriptor& client, const Forward& forward,
                      const std::function<void()>& on_data) {
  const bool inside = !forward.node.empty();
  for (const Node& node : layout.nodes()) {
    if (inside && node.name != forward.node) continue;
    // The namespace is entered anew for each connection, because a crash replaces a node's
    // namespace.
    if (inside && !os::enter_namespace("/run/netns/" + node.netns)) continue;
    const Descriptor server(socket(AF_INET, SOCK_STREAM, 0));
    const sockaddr_in address = tcp_address(inside ? "127.0.0.1" : node.address, forward.port);
    setsockopt(server.get(), SOL_SOCKET, SO_SNDTIMEO, &kNodeConnectLimit, sizeof(timeval));
    if (connect(server.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0)
      continue;
    const timeval unlimited{};
    setsockopt(server.get(), SOL_SOCKET, SO_SNDTIMEO, &unlimited, sizeof unlimited);
    const std::jthread requests(relay_stream, client.get(), server.get(), on_data);
    relay_stream(server.get(), client.get(), on_data);
    return;
  }
}

}  // namespace

Result<uint16_t> start_forward(const Layout& layout, Forward forward) {
  if (geteuid() != 0)
    return fail(
        ErrorKind::denied,
        "forwarding needs root: it enters the playground's network; run the command with sudo");
  const auto runs = [&] {
    return find_own_process(kNetworkNamespace, relay_arguments(layout, forward)).has_value();
  };
  if (runs()) return forward.local_port;
  const Descriptor listener(socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
  SKEP_TRY_ASSIGN(forward.local_port, listen_on_loopback(listener.get(), forward.local_port));
  DetachedOptions options{.arguments = relay_arguments(layout, forward),
                          .log = layout.forward_log(),
                          .netns = kNetworkNamespace,
                          .input = listener.get()};
  options.arguments.insert(options.arguments.begin(), layout.bin_dir() / "skep");
  SKEP_TRY(spawn_detached(options));
  if (wait_until(kRelayProcessLimit, runs)) return forward.local_port;
  show_log_tail(options.log);
  return fail(ErrorKind::internal, "the relay did not start");
}

Status stop_forwards(const Layout& layout) {
  const std::vector<std::string> pattern = relay_arguments(layout, {});
  for (const Process& process : list_processes()) {
    // Match any relay of this playground: ignore the program's path, the two ports and the node.
    if (process.arguments.size() > pattern.size() &&
        std::equal(pattern.begin(), pattern.end() - 2, process.arguments.begin() + 1)) {
      SKEP_TRY(kill_and_wait(process, kRelayProcessLimit));
    }
  }
  return {};
}

Status run_relay(const Layout& layout, const Forward& forward) {
  const pid_t relay = getpid();
  void* const shared = mmap(nullptr, sizeof(RelayedConnections), PROT_READ | PROT_WRITE,
                            MAP_SHARED | MAP_ANONYMOUS, -1, 0);
  if (shared == MAP_FAILED) return fail_errno("mmap");
  RelayedConnections& connections = *new (shared) RelayedConnections();
  while (true) {
    const Descriptor client(accept(STDIN_FILENO, nullptr, nullptr));
    if (client.get() < 0) {
      if (errno == ECONNABORTED) continue;
      return fail_errno("accept");
    }
    RelayedConnections::Slot& slot = connections.take();
    os::Result<os::Child> child = os::fork_child([&] {
      close(STDIN_FILENO);
      prctl(PR_SET_PDEATHSIG, SIGKILL);  // `down` may have listed the processes before the fork
      if (getppid() == relay)
        relay_connection(layout, client, forward, [&] { connections.use(slot); });
      return 0;
    });
    if (child) {
      slot.process = child->release();
    } else {
      slot.last_use = 0;
    }
  }
}

}  // namespace skep::cli::playground
