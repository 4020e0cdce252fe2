// skep-ports: a helper process that keeps published ports bound while skepd is down, and relays
// IPv6 clients to the ports' IPv4 side.
//
// skepd starts it (base/companion.hpp) and creates its sockets, so it needs no privileges. It has
// one thread and no state on disk, and never has to be stopped. While skepd is disconnected, it
// closes its sockets if its control socket's file is deleted, and exits once it has no socket or
// connection.
//
// skepd sends these messages on the control socket (base/link.hpp). ID is a socket's inode number.
//
//   hold ID [TARGET PORT [KEY] CIDR...]
//                              Keep the attached socket. Clients of an IPv6 socket that are in
//                              these ranges are relayed to TARGET (IPv4): to the same port if PORT
//                              is 0, and otherwise to PORT, with a PROXY header that has KEY.
//   drop ID                    Close it.
//   sync                       Reply "done PROGRAM", with this executable's file_identity().
//   list                       Send one message "socket" for each socket, then reply as to sync.
//
// After an upgrade, skepd fetches the sockets from the old skep-ports and then replaces it. So
// `list` and its reply must never change.
// SPDX-License-Identifier: Apache-2.0
#include <fcntl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <boost/asio/io_context.hpp>
#include <cerrno>
#include <cstdio>
#include <sstream>

#include "daemon/base/companion.hpp"
#include "daemon/base/link.hpp"
#include "daemon/base/sandbox.hpp"
#include "daemon/ports/relay.hpp"
#include "sdk/os/files.hpp"

namespace skep::ports {
namespace {

namespace asio = boost::asio;

constexpr std::chrono::seconds kTick{1};

class PortKeeper {
 public:
  PortKeeper(Descriptor link_file, std::string program)
      : link_file_(std::move(link_file)), program_(std::move(program)) {}

  // Drops privileges and serves until the process exits. Returns only if they can't be dropped.
  Status run() {
    SKEP_TRY(base::enter_sandbox(base::SandboxUser::relay));
    start(loop_.get_executor(), serve_daemons());
    start(loop_.get_executor(), tick());
    loop_.run();
    return {};
  }

 private:
  asio::awaitable<void> tick() {
    while (true) {
      co_await rest_for(kTick);
      relay_.expire();
      if (!linked_) leave_if_unneeded();
    }
  }

  void leave_if_unneeded() {
    struct stat file {};
    // A raw fstat, because libc's wrapper uses a system call that our seccomp filter refuses.
    if (::syscall(SYS_fstat, link_file_.get(), &file) == 0 && file.st_nlink == 0) {
      for (const auto& socket : relay_.sockets()) relay_.drop(socket.first);
    }
    if (relay_.idle()) ::_exit(0);
  }

  // Accepts connections from skepd and executes their commands, one connection at a time. So after
  // a restart of skepd, all commands of the old process run before any of the new one.
  asio::awaitable<void> serve_daemons() {
    while (co_await ready(listener_, Watched::wait_read)) {
      Watched link = watch(loop_.get_executor(),
                           Descriptor(::accept(base::kCompanionListener, nullptr, nullptr)));
      linked_ = true;
      while (co_await ready(link, Watched::wait_read)) {
        if (!obey(link.native_handle())) break;
      }
      linked_ = false;
      leave_if_unneeded();
    }
  }

  // Reads and executes one command from skepd. Returns false if the connection has ended.
  bool obey(int link) {
    if (char next = 0; ::recv(link, &next, 1, MSG_PEEK | MSG_DONTWAIT) < 0 && errno == EAGAIN)
      return true;  // the loop has reported the previous message twice
    std::optional<base::LinkMessage> message = base::receive_on_link(link);
    if (!message) return false;
    std::istringstream words(message->text);
    std::string verb;
    uint64_t id = 0;
    words >> verb >> id;
    if (verb == "hold") {
      relay_.hold(id, std::move(message->socket), read_rule(words));
    } else if (verb == "drop") {
      relay_.drop(id);
    } else {
      if (verb == "list") {
        for (const auto& socket : relay_.sockets()) {
          if (!base::send_on_link(link, "socket", socket.second)) return false;
        }
      }
      return base::send_on_link(link, "done " + program_);
    }
    return true;
  }

  // Parses the arguments of a `hold` command that follow the ID.
  // skepd has validated them, so parsing just stops at a malformed word.
  static Relay::Rule read_rule(std::istream& words) {
    Relay::Rule rule;
    boost::system::error_code error;
    std::string word;
    if (words >> word) rule.target = asio::ip::make_address_v4(word, error);
    if (words >> rule.proxy_port && rule.proxy_port != 0) words >> rule.proxy_key;
    while (!error && words >> word) {
      const asio::ip::network_v6 range = asio::ip::make_network_v6(word, error);
      if (!error) rule.clients.push_back(range);
    }
    return rule;
  }

  Descriptor link_file_;
  std::string program_;
  asio::io_context loop_{1};
  Watched listener_ = watch(loop_.get_executor(), Descriptor(base::kCompanionListener));
  Relay relay_{loop_.get_executor()};
  bool linked_ = true;  // the skepd that started it has connected already
};

}  // namespace
}  // namespace skep::ports

int main(int argc, char** argv) {
  const std::string path = skep::base::companion_path(argc, argv);
  // Access the executable and the control socket's file now, before privileges are dropped.
  std::string program = skep::os::file_identity("/proc/self/exe");
  skep::Descriptor link_file(::open(path.c_str(), O_PATH | O_CLOEXEC));
  if (!link_file) return errno;
  skep::base::become_companion();
  const skep::Status ended =
      skep::ports::PortKeeper(std::move(link_file), std::move(program)).run();
  if (!ended) std::fprintf(stderr, "skep-ports: %s\n", ended.error().message.c_str());
  return 1;
}
