// Creates the API's Unix socket, or takes it over from skep-socket, the helper process that keeps
// it open across restarts. It blocks only while skepd starts or stops, when that is harmless.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/socket/api_socket.hpp"

#include <fmt/core.h>
#include <grp.h>
#include <poll.h>
#include <sys/stat.h>
#include <sys/un.h>

#include <cerrno>

#include "daemon/api/socket/handover.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/base/companion.hpp"
#include "daemon/base/link.hpp"
#include "daemon/base/log.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/sockets.hpp"

namespace skep::api {
namespace {

constexpr int kKeeperWaitSeconds = 2;
// The helper process skep-socket keeps the API socket open while skepd is down. A starting skepd
// waits this long for the helper to hand the socket over. The time is long because the helper first
// reads the mounts of all containers, which is slow on a busy node.
constexpr int kHandoverWaitSeconds = 20;
// How many times skepd tries to take the API socket over from the helper process skep-socket. A try
// can fail because the helper is exiting, or turns us away before our handover request arrives.
constexpr int kHandoverAttempts = 3;
constexpr std::chrono::seconds kKeeperCheckPeriod{1};
constexpr std::chrono::milliseconds kLauncherPollPause{20};
constexpr std::chrono::minutes kLauncherWaitMax{2};

// Whether the other end of `link` closes within this time.
bool closes_within(const Descriptor& link, int seconds) {
  pollfd closed{link.get(), POLLIN, 0};
  return poll(&closed, 1, seconds * 1000) > 0;
}

// Asks the helper skep-socket for the API's listening socket, over the connection `link`. Returns
// an empty Descriptor if the peer isn't skep-socket.
Descriptor ask_for_listener(const Descriptor& link) {
  if (!peer_is_same_user(link.get()) ||
      !base::send_on_link(link.get(), std::string(kHandoverRequest)))
    return Descriptor();
  auto answer = base::receive_on_link(link.get(), kHandoverWaitSeconds * 1000);
  return answer ? std::move(answer->socket) : Descriptor();
}

}  // namespace

ApiSocket::~ApiSocket() {
  if (!listener_) return;
  if (!link_ || closes_within(link_, 0)) {
    unlink(settings_.path.c_str());
    return;
  }
  shutdown(link_.get(), SHUT_WR);
  if (!closes_within(link_, kKeeperWaitSeconds)) {
    base::log_warning("api", "skep-socket doesn't answer; " + settings_.path + " may stay");
  }
}

Status ApiSocket::open() {
  const std::string& path = settings_.path;
  if (path.size() >= sizeof(sockaddr_un::sun_path)) {
    return fail(ErrorKind::invalid,
                fmt::format("the socket path {} is {} bytes long, Unix allows 107; set a shorter "
                            "run_dir or api.socket in skepd.toml",
                            path, path.size()));
  }
  SKEP_TRY(take_over_or_create());
  // Always set the group: a socket file from the previous skepd may have an outdated one.
  const group* found = settings_.group.empty() ? nullptr : getgrnam(settings_.group.c_str());
  if (chown(path.c_str(), static_cast<uid_t>(-1), found ? found->gr_gid : getegid()) != 0) {
    return fail_errno("give " + path + " to group " + settings_.group);
  }
  if (chmod(path.c_str(), settings_.mode) != 0) return fail_errno("set the mode of " + path);
  if (!link_) finish_launch(launch_keeper());
  return {};
}

Status ApiSocket::take_over_or_create() {
  const std::string& path = settings_.path;
  for (int attempt = 0; attempt < kHandoverAttempts; ++attempt) {
    struct stat found {};
    if (lstat(path.c_str(), &found) != 0) return create();
    if (!S_ISSOCK(found.st_mode)) {
      return fail(
          ErrorKind::conflict,
          path + " exists and is not a socket; remove it, or set another api.socket in skepd.toml");
    }
    os::Result<Descriptor> link =
        os::connect_unix(path, SOCK_STREAM, std::chrono::seconds(kKeeperWaitSeconds));
    if (!link) {
      const int number = link.error().number;
      if (number == EAGAIN) break;  // its backlog is full
      if (number != ECONNREFUSED && number != ENOENT) return fail(link.error());
      if (unlink(path.c_str()) != 0 && errno != ENOENT) return fail_errno("remove " + path);
      return create();
    }
    listener_ = ask_for_listener(*link);
    if (!listener_) continue;
    link_ = std::move(*link);
    return {};
  }
  return fail(ErrorKind::conflict, "another daemon listens on " + path +
                                       "; stop it, or set another api.socket in skepd.toml");
}

Status ApiSocket::create() {
  SKEP_TRY_ASSIGN(listener_, os::listen_unix(settings_.path, SOCK_STREAM | SOCK_NONBLOCK));
  return {};
}

Result<os::Child> ApiSocket::launch_keeper() {
  SKEP_TRY_ASSIGN(os::SocketPair link, os::socket_pair(SOCK_STREAM));
  link_ = std::move(link.ours);
  const base::CompanionOptions keeper{.program = settings_.keeper,
                                      .path = settings_.path,
                                      .link = link.theirs.get(),
                                      .errors = os::kNullDevice};
  return base::start_companion(keeper, listener_.get());
}

void ApiSocket::finish_launch(Result<os::Child> launcher) {
  const Status done = launcher ? base::await_companion(*launcher, settings_.keeper)
                               : Status(fail(launcher.error()));
  if (done) return;
  link_ = Descriptor();
  base::log_warning("api", "containers that have " + settings_.path +
                               " mounted will lose it when skepd stops: " + done.error().message);
}

boost::asio::awaitable<void> ApiSocket::replace_lost_keepers() {
  while (link_) {
    co_await async::sleep_for(base::until_next(kKeeperCheckPeriod));
    if (!closes_within(link_, 0)) continue;
    base::log_warning("api", "skep-socket has ended; starting it again");
    Result<os::Child> launcher = launch_keeper();
    // The launcher may be systemd-run, which takes seconds if systemd is busy.
    const auto deadline = base::mono_time() + kLauncherWaitMax;
    while (launcher && !launcher->wait_for(std::chrono::milliseconds(0)).has_value()) {
      if (base::mono_time() >= deadline) {
        finish_launch(fail(ErrorKind::deadline, "skep-socket didn't start in time"));
        co_return;
      }
      co_await async::sleep_for(kLauncherPollPause);
    }
    finish_launch(std::move(launcher));
  }
}

}  // namespace skep::api
