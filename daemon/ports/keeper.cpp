// skepd makes the link's listening socket, so it can connect before the process is ready.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/ports/keeper.hpp"

#include <fcntl.h>
#include <spawn.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <sys/wait.h>

#include <cerrno>
#include <cstring>

#include "daemon/base/link.hpp"
#include "daemon/ports/protocol.hpp"

namespace skep::ports {
namespace {

// Calls bind() or connect() on a new socket. None, with errno set, if that fails.
Descriptor open_link_end(const std::string& path, int (*call)(int, const sockaddr*, socklen_t)) {
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  errno = ENAMETOOLONG;
  if (path.copy(address.sun_path, sizeof address.sun_path - 1) < path.size()) return Descriptor();
  Descriptor end(::socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
  // The file inherits this mode.
  if (!end || ::fchmod(end.get(), 0600) != 0 ||
      call(end.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0) {
    return Descriptor();
  }
  return end;
}

}  // namespace

std::vector<Descriptor> Keeper::adopt() {
  if (!connect_link()) return {};
  return ask("list");
}

Result<bool> Keeper::ensure_current() {
  const std::string on_disk = program_identity(program_);
  if (sync() && (running_ == on_disk || on_disk.empty())) return false;
  SKEP_TRY(launch());
  return true;
}

void Keeper::tell(std::string text, int socket) {
  if (link_ && !base::send_on_link(link_.get(), std::move(text), socket)) link_.reset();
}

bool Keeper::sync() {
  ask("sync");
  predecessor_.reset();
  return static_cast<bool>(link_);
}

void Keeper::dismiss() {
  if (sync()) ::unlink(path_.c_str());
  link_.reset();
}

bool Keeper::connect_link() {
  allow_many_sockets();
  link_ = open_link_end(path_, &::connect);
  return static_cast<bool>(link_);
}

Status Keeper::launch() {
  const auto failure = [this](int code) {
    return fail(ErrorKind::internal, "can't start " + program_ + ": " + std::strerror(code));
  };
  predecessor_ = std::move(link_);
  ::unlink(path_.c_str());
  const Descriptor listener = open_link_end(path_, &::bind);
  if (!listener || ::listen(listener.get(), 1) != 0 || !connect_link()) return failure(errno);
  posix_spawn_file_actions_t actions;
  posix_spawn_file_actions_init(&actions);
  posix_spawn_file_actions_adddup2(&actions, listener.get(), STDIN_FILENO);
  posix_spawn_file_actions_addopen(&actions, STDOUT_FILENO, "/dev/null", O_WRONLY, 0);
  posix_spawn_file_actions_addclosefrom_np(&actions, STDERR_FILENO + 1);
  char* words[] = {program_.data(), path_.data(), nullptr};
  pid_t child = 0;
  const int code = posix_spawn(&child, words[0], &actions, nullptr, words, environ);
  posix_spawn_file_actions_destroy(&actions);
  // The child forks and exits at once, with errno as its status.
  int status = 0;
  while (code == 0 && ::waitpid(child, &status, 0) < 0 && errno == EINTR) {
  }
  if (code == 0 && status == 0) return {};
  link_.reset();
  return failure(code != 0 ? code : WEXITSTATUS(status));
}

std::vector<Descriptor> Keeper::ask(const char* question) {
  constexpr std::string_view kDone = "done ";
  std::vector<Descriptor> sockets;
  tell(question);
  while (link_) {
    std::optional<base::LinkMessage> answer = base::receive_on_link(link_.get());
    if (!answer) {
      link_.reset();
    } else if (answer->text.starts_with(kDone)) {
      running_ = answer->text.substr(kDone.size());
      break;
    } else {
      sockets.push_back(std::move(answer->socket));
    }
  }
  return sockets;
}

}  // namespace skep::ports
