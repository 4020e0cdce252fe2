// skep-socket: keeps the API socket open while skepd is down, and passes it to the next skepd.
//
// A container that mounts the socket file stays bound to that inode, and an inode whose socket was
// closed can never listen again. While skepd runs, this program only sleeps. While skepd is down,
// it answers every request with 503. It never has to be stopped: once skepd is down and no process
// has the file mounted, it removes the file and exits.
// SPDX-License-Identifier: Apache-2.0
#include <poll.h>

#include <filesystem>
#include <set>
#include <string>
#include <vector>

#include "daemon/api/socket/handover.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/base/companion.hpp"
#include "daemon/base/link.hpp"
#include "sdk/os/files.hpp"
#include "sdk/os/linux/mounts.hpp"

namespace skep::api {
namespace {

namespace fs = std::filesystem;

// How often to check whether any container still has the API socket's file mounted, and to
// disconnect clients that have sent nothing.
constexpr std::chrono::milliseconds kCheckPeriod{2000};
constexpr size_t kSilentClientsMax = 256;

constexpr std::string_view kRefusal =
    "HTTP/1.1 503 Service Unavailable\r\nContent-Type: application/json\r\nConnection: close\r\n"
    "Content-Length: 34\r\n\r\n{\"message\":\"skepd is not running\"}";

// Whether any process has `file` mounted. Only the file name is compared, because a stat() inside a
// container could hang. A false match is harmless: it only keeps skep-socket from exiting.
bool is_mounted(const fs::path& file) {
  // This also matches a mount that covers the file (agent/lifecycle/own_folders.hpp). The kernel
  // would drop that mount with the file, and the container would see the next skepd's socket.
  const std::string name = "/" + file.filename().string();
  std::set<fs::path> namespaces;
  std::error_code error;
  for (fs::directory_iterator at("/proc", error), end; at != end; at.increment(error)) {
    const fs::path own = fs::read_symlink(at->path() / "ns/mnt", error);
    if (!error && !namespaces.insert(own).second) continue;
    for (const os::Mount& one : os::mounts_of(at->path()).value_or(std::vector<os::Mount>())) {
      if (one.root.ends_with(name) || one.point.ends_with(name)) return true;
    }
  }
  return false;
}

// Answers with 503. A failed send is ignored, because it means that the client has left.
void refuse(Descriptor client) {
  send(client.get(), kRefusal.data(), kRefusal.size(), MSG_NOSIGNAL | MSG_DONTWAIT);
}

// Whether the client is in our PID namespace. Only such a client may take over the API socket.
// Checking the user id wouldn't be enough: root in a container has the same id as skepd, even if
// the container is allowed only read-only API access.
bool peer_is_outside_containers(const Descriptor& client) {
  const std::optional<ucred> peer = peer_credentials(client.get());
  std::error_code unreadable;  // an error makes equivalent() return false
  return peer && fs::equivalent("/proc/" + std::to_string(peer->pid) + "/ns/pid",
                                "/proc/self/ns/pid", unreadable);
}

// If `client` is a new skepd that asks for the listening socket, sends it and returns true.
bool hand_over(const Descriptor& client) {
  char request[4096];
  const ssize_t size = recv(client.get(), request, sizeof request, MSG_DONTWAIT);
  if (size <= 0 || std::string_view(request, static_cast<size_t>(size)) != kHandoverRequest ||
      !peer_is_same_user(client.get()) || !peer_is_outside_containers(client)) {
    return false;
  }
  return base::send_on_link(client.get(), "+", base::kCompanionListener);
}

// Answers clients with 503 for kCheckPeriod, or until a new skepd takes over the listening socket.
// Returns the connection to that skepd, if any.
Descriptor stand_in() {
  const base::MonoTime end = base::mono_time() + kCheckPeriod;
  std::vector<Descriptor> clients;
  Descriptor link;
  while (!link && base::mono_time() < end && clients.size() < kSilentClientsMax) {
    std::vector<pollfd> waits;
    for (const Descriptor& client : clients) waits.push_back({client.get(), POLLIN, 0});
    waits.push_back({base::kCompanionListener, POLLIN, 0});
    if (poll(waits.data(), waits.size(), kCheckPeriod.count()) <= 0) continue;
    for (size_t i = 0; i < clients.size() && !link; ++i) {
      if (waits[i].revents == 0) continue;
      if (hand_over(clients[i])) {
        link = std::move(clients[i]);
      } else {
        refuse(std::move(clients[i]));
      }
    }
    if (!link) clients.emplace_back(accept(base::kCompanionListener, nullptr, nullptr));
    std::erase_if(clients, [](const Descriptor& client) { return !client; });
  }
  for (Descriptor& client : clients) refuse(std::move(client));
  return link;
}

// Holds the API socket open until skepd is down and the socket file `file` is no longer mounted
// anywhere. Then removes the file, and only afterwards closes `link`, the connection to skepd. An
// exiting skepd waits for `link` to close, so the file is gone by the time it exits.
void keep(const fs::path& file, const std::string& identity) {
  Descriptor link(base::kCompanionLink);
  while (true) {
    pollfd gone{link.get(), POLLIN, 0};
    if (link && poll(&gone, 1, -1) < 0) continue;
    const bool mounted = is_mounted(file);
    if (os::file_identity(file) != identity) return;
    if (!mounted) break;
    link.reset();
    link = stand_in();
  }
  unlink(file.c_str());
}

}  // namespace
}  // namespace skep::api

int main(int argc, char** argv) {
  const std::string file = skep::base::companion_path(argc, argv);
  const std::string identity = skep::os::file_identity(file);
  skep::base::become_companion();
  skep::api::keep(file, identity);
}
