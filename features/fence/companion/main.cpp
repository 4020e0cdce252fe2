// skep-fence: the companion (daemon/base/companion.hpp) that gives and needs a fence's promises. It outlives skepd, so
// that a cluster without managers stops nothing.
//
// It ends when it has had no duty for a while, or when its socket's file is removed or replaced.
// SPDX-License-Identifier: Apache-2.0
#include <poll.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/socket.h>

#include <list>

#include "daemon/base/companion.hpp"
#include "features/fence/companion/posts.hpp"
#include "sdk/os/files.hpp"

namespace skep::fence {
namespace {

constexpr std::chrono::milliseconds kTickPeriod{100};
constexpr std::chrono::seconds kIdleMax{10};
constexpr int kNiceness = -15;

struct Caller {
  Descriptor link;
  std::string line{};
};

// Returns whether the connection is over. A reply is small, so it fits into the socket's buffer.
bool serve(Caller& caller, Companion& companion, Reply reply) {
  std::array<char, 16 << 10> piece{};
  ssize_t got = 0;
  while (caller.line.size() < kMessageBytesMax &&
         (got = recv(caller.link.get(), piece.data(), piece.size(), 0)) > 0)
    caller.line.append(piece.data(), static_cast<size_t>(got));
  if (!caller.line.ends_with('\n')) return got >= 0 || errno != EAGAIN;
  const Result<Telling> telling = decode<Telling>(caller.line);
  if (!telling) return true;
  reply.report = companion.take(*telling);
  reply.stopping = companion.stopping();
  const std::string text = encode(reply);
  send(caller.link.get(), text.data(), text.size(), 0);  // skepd repeats a call that gets no answer
  return true;
}

void run(const std::string& path, const std::string& own_socket) {
  const Reply reply{.program = os::file_identity("/proc/self/exe"),
                    .started_at = boot_time().count()};
  Companion companion;
  std::list<Caller> callers;
  for (Instant needed_at = boot_time(), next_tick{}; boot_time() - needed_at < kIdleMax;) {
    std::vector<pollfd> files = {{base::kCompanionListener, POLLIN}, {companion.socket(), POLLIN}};
    for (const Caller& caller : callers) files.push_back({caller.link.get(), POLLIN});
    poll(files.data(), files.size(), kTickPeriod.count());
    companion.read_datagrams();
    while (Descriptor link{
        accept4(base::kCompanionListener, nullptr, nullptr, SOCK_NONBLOCK | SOCK_CLOEXEC)})
      callers.push_back({std::move(link)});
    callers.remove_if([&](Caller& caller) { return serve(caller, companion, reply); });
    if (boot_time() < next_tick) continue;
    next_tick = boot_time() + kTickPeriod / 2;
    if (os::file_identity(path) != own_socket) return;
    companion.tick();
    if (companion.has_duties() || !callers.empty()) needed_at = boot_time();
  }
}

}  // namespace
}  // namespace skep::fence

int main(int argc, char** argv) {
  const std::string path = skep::base::companion_path(argc, argv);
  const std::string own_socket = skep::os::file_identity(path);
  skep::base::become_companion();
  // A machine that is short of time or memory must not lose its promises. A container may forbid each of these.
  setpriority(PRIO_PROCESS, 0, skep::fence::kNiceness);
  std::ignore = skep::os::write_file("/proc/self/oom_score_adj", "-1000", 0);
  mlockall(MCL_CURRENT | MCL_ONFAULT);
  skep::fence::run(path, own_socket);
}
