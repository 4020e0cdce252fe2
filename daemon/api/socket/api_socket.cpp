// skepd's side of handover.hpp. It uses blocking calls: nothing else runs at the start and the end.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/socket/api_socket.hpp"

#include <fcntl.h>
#include <grp.h>
#include <poll.h>
#include <spawn.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <sys/wait.h>

#include <cerrno>
#include <cstring>

#include "daemon/api/socket/handover.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/log.hpp"

namespace skep::api {
namespace {

constexpr int kKeeperWaitSeconds = 2;
// A keeper may be exiting, or may refuse a connection whose request it hasn't seen yet.
constexpr int kHandoverAttempts = 3;
constexpr std::chrono::seconds kKeeperCheckPeriod{1};

tl::unexpected<Error> socket_failure(const std::string& what, int error) {
  return fail(ErrorKind::internal, what + ": " + std::strerror(error));
}

// Requires: the path fits.
sockaddr_un address_of(const std::string& path) {
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  path.copy(address.sun_path, path.size());
  return address;
}

// Whether the other end of `link` closes within this time.
bool closes_within(const Descriptor& link, int seconds) {
  pollfd closed{link.get(), POLLIN, 0};
  return poll(&closed, 1, seconds * 1000) > 0;
}

// None if the process at the other end is not a keeper.
Descriptor ask_for_listener(const Descriptor& link) {
  HandoverMessage message;
  Descriptor listener;
  if (!peer_is_same_user(link.get()) ||
      send(link.get(), kHandoverRequest.data(), kHandoverRequest.size(), MSG_NOSIGNAL) < 0 ||
      recvmsg(link.get(), &message.header, MSG_CMSG_CLOEXEC) != 1) {
    return listener;
  }
  const cmsghdr* attached = CMSG_FIRSTHDR(&message.header);
  if (!attached || attached->cmsg_type != SCM_RIGHTS) return listener;
  int number = -1;
  std::memcpy(&number, CMSG_DATA(attached), sizeof number);
  return Descriptor(number);
}

// Returns the link to the new keeper.
Result<Descriptor> spawn_keeper(ApiSocket::Settings settings, int listener) {
  int ends[2];
  if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0) {
    return socket_failure("socketpair", errno);
  }
  Descriptor link(ends[0]);
  const Descriptor other_end(ends[1]);
  posix_spawn_file_actions_t files;
  posix_spawn_file_actions_init(&files);
  posix_spawn_file_actions_adddup2(&files, listener, kKeeperListener);
  posix_spawn_file_actions_adddup2(&files, other_end.get(), kKeeperLink);
  posix_spawn_file_actions_addopen(&files, STDERR_FILENO, "/dev/null", O_WRONLY, 0);
  posix_spawn_file_actions_addclosefrom_np(&files, STDERR_FILENO + 1);
  char* arguments[] = {settings.keeper.data(), settings.path.data(), nullptr};
  pid_t launcher = 0;
  const int error = posix_spawn(&launcher, arguments[0], &files, nullptr, arguments, environ);
  posix_spawn_file_actions_destroy(&files);
  if (error != 0) return socket_failure("starting " + settings.keeper, error);
  // It forks and exits at once.
  int status = 0;
  while (waitpid(launcher, &status, 0) < 0 && errno == EINTR) {
  }
  if (status != 0) return fail(ErrorKind::internal, settings.keeper + " failed at its start");
  return link;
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
    return fail(ErrorKind::invalid, "the socket path " + path + " is " +
                                        std::to_string(path.size()) +
                                        " bytes long, Unix allows 107");
  }
  SKEP_TRY(take_over_or_create());
  // A file that was taken over may have a group that the configuration no longer names.
  const group* found = settings_.group.empty() ? nullptr : getgrnam(settings_.group.c_str());
  if (chown(path.c_str(), static_cast<uid_t>(-1), found ? found->gr_gid : getegid()) != 0) {
    return socket_failure("give " + path + " to group " + settings_.group, errno);
  }
  if (chmod(path.c_str(), settings_.mode) != 0)
    return socket_failure("set the mode of " + path, errno);
  if (!link_) start_keeper();
  return {};
}

Status ApiSocket::take_over_or_create() {
  const std::string& path = settings_.path;
  const sockaddr_un address = address_of(path);
  for (int attempt = 0; attempt < kHandoverAttempts; ++attempt) {
    struct stat found {};
    if (lstat(path.c_str(), &found) != 0) return create();
    if (!S_ISSOCK(found.st_mode)) {
      return fail(ErrorKind::conflict, path + " exists and is not a socket");
    }
    Descriptor link(socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0));
    const timeval limit{kKeeperWaitSeconds, 0};
    for (const int option : {SO_RCVTIMEO, SO_SNDTIMEO}) {
      if (setsockopt(link.get(), SOL_SOCKET, option, &limit, sizeof limit) != 0) {
        return socket_failure("open a Unix socket", errno);
      }
    }
    if (connect(link.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0) {
      if (errno == EAGAIN) break;  // its backlog is full
      if (errno != ECONNREFUSED && errno != ENOENT) return socket_failure(path, errno);
      if (unlink(path.c_str()) != 0 && errno != ENOENT) {
        return socket_failure("remove " + path, errno);
      }
      return create();
    }
    listener_ = ask_for_listener(link);
    if (!listener_) continue;
    link_ = std::move(link);
    return {};
  }
  return fail(ErrorKind::conflict, "another daemon listens on " + path);
}

Status ApiSocket::create() {
  const std::string& path = settings_.path;
  const sockaddr_un address = address_of(path);
  Descriptor listener(socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
  if (!listener) return socket_failure("open a Unix socket", errno);
  // The file inherits the descriptor's mode, so it is never accessible to others.
  if (fchmod(listener.get(), 0600) != 0) return socket_failure("set the mode of the socket", errno);
  if (bind(listener.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0) {
    return socket_failure("bind " + path, errno);
  }
  listener_ = std::move(listener);
  if (listen(listener_.get(), SOMAXCONN) != 0) return socket_failure("listen on " + path, errno);
  return {};
}

void ApiSocket::start_keeper() {
  Result<Descriptor> link = spawn_keeper(settings_, listener_.get());
  link_ = link ? std::move(*link) : Descriptor();
  if (link) return;
  base::log_warning("api", "containers that have " + settings_.path +
                               " mounted will lose it when skepd stops: " + link.error().message);
}

boost::asio::awaitable<void> ApiSocket::replace_lost_keepers() {
  while (link_) {
    co_await async::sleep_for(kKeeperCheckPeriod);
    if (!closes_within(link_, 0)) continue;
    base::log_warning("api", "skep-socket has ended; starting it again");
    start_keeper();
  }
}

}  // namespace skep::api
