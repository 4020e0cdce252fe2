// Connects to daemons by Unix socket, TCP, TLS and ssh, and says why that has failed.
// SPDX-License-Identifier: Apache-2.0
#include "cli/client/dialer.hpp"

#include <fmt/core.h>
#include <netdb.h>
#include <netinet/tcp.h>

#include <cstdio>
#include <cstring>

#include <nlohmann/json.hpp>

#include "cli/client/destination.hpp"
#include "cli/client/http.hpp"
#include "cli/json.hpp"
#include "core/base/printable.hpp"
#include "core/base/text.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/files.hpp"
#include "sdk/os/json.hpp"
#include "sdk/os/platform.hpp"
#include "sdk/os/sockets.hpp"

namespace skep::cli {
namespace {

using Scheme = DaemonAddress::Scheme;
using std::chrono::seconds;

constexpr size_t kSocketPathBytesMax = 107;  // sockaddr_un::sun_path less its final zero
constexpr uint16_t kPlainPort = 2375, kTlsPort = 2376;
constexpr seconds kHastyTimeout{3};     // for each step, while another manager can be tried
constexpr seconds kPatientTimeout{30};  // otherwise
constexpr seconds kDirectTimeout{5};    // one LAN round trip with a few lost packets
constexpr std::chrono::milliseconds kAnswerIsFresh{200};    // so a burst of requests needs no pings
constexpr int kKeepAliveSeconds = 5, kKeepAliveProbes = 3;  // a dead link ends a stream in 20 s
constexpr int kCommandNotFound = 127;

Result<Descriptor> connect_local(const std::string& path, seconds timeout) {
  os::Result<Descriptor> socket = os::connect_unix(path, SOCK_STREAM, timeout);
  if (socket) return std::move(*socket);
  if (socket.error().number == EACCES || socket.error().number == EPERM)
    return fail(ErrorKind::denied,
                "permission denied; the account must be root or in the socket's group");
  return fail(ErrorKind::unavailable, socket.error().reason() + ". Is the daemon running?");
}

// Returns 0 or an errno, which is EINPROGRESS after the timeout. On macOS a socket's own timeout doesn't limit connect().
int connect_within(int socket, const addrinfo& to, seconds timeout) {
  ::fcntl(socket, F_SETFL, O_NONBLOCK);
  if (::connect(socket, to.ai_addr, to.ai_addrlen) != 0 && errno != EINPROGRESS) return errno;
  pollfd end{socket, POLLOUT, 0};
  int ready = 0;
  do {
    ready = ::poll(&end, 1, static_cast<int>(std::chrono::milliseconds(timeout).count()));
  } while (ready < 0 && errno == EINTR);
  if (ready <= 0) return ready == 0 ? EINPROGRESS : errno;
  int error = 0;
  socklen_t size = sizeof error;
  return ::getsockopt(socket, SOL_SOCKET, SO_ERROR, &error, &size) == 0 ? error : errno;
}

Result<Descriptor> connect_tcp(const SshTarget& machine, seconds timeout) {
  const addrinfo wanted{.ai_socktype = SOCK_STREAM};
  addrinfo* found = nullptr;
  const std::string port = std::to_string(machine.port);
  if (const int error = ::getaddrinfo(machine.host.c_str(), port.c_str(), &wanted, &found))
    return fail(ErrorKind::unavailable, ::gai_strerror(error));
  const std::unique_ptr<addrinfo, void (*)(addrinfo*)> owner(found, &::freeaddrinfo);
  int error = 0;
  for (; found != nullptr; found = found->ai_next) {
    Descriptor socket = os::open_socket(found->ai_family, SOCK_STREAM);
    const auto set = [&](int level, int option, int value) {
      return ::setsockopt(socket.get(), level, option, &value, sizeof value) == 0;
    };
    const bool is_ready = socket && set(IPPROTO_TCP, TCP_NODELAY, 1) &&
                          set(SOL_SOCKET, SO_KEEPALIVE, 1) &&
                          set(IPPROTO_TCP, os::kKeepAliveIdle, kKeepAliveSeconds) &&
                          set(IPPROTO_TCP, TCP_KEEPINTVL, kKeepAliveSeconds) &&
                          set(IPPROTO_TCP, TCP_KEEPCNT, kKeepAliveProbes);
    error = is_ready ? connect_within(socket.get(), *found, timeout) : errno;
    if (error == 0) return socket;
  }
  if (error == EINPROGRESS) return fail(ErrorKind::deadline, "it did not answer in time");
  return fail(
      ErrorKind::unavailable,
      std::strerror(error) +
          std::string(
              ". Is the daemon running? A manager listens only while the cluster has users."));
}

Result<Connection> connect_socket(const DaemonAddress& address, seconds timeout) {
  SKEP_TRY_ASSIGN(Descriptor socket, address.scheme == Scheme::tcp
                                         ? connect_tcp(address.machine, timeout)
                                         : connect_local(address.socket, timeout));
  Connection connection(std::move(socket));
  if (address.tls)
    SKEP_TRY(connection.start_tls(*address.tls, address.machine.host, deadline_after(timeout)));
  return connection;
}

// Tests `connection` with a GET of `path`, and returns the connection if the daemon answers with
// success. If `kind` is DaemonKind::unsure, the response's Server header must also identify skepd.
Result<Connection> probed(Connection connection, const DaemonAddress& address, DaemonKind kind,
                          seconds timeout, const char* path = "/_ping") {
  HttpCall call(std::move(connection), address.authority(), Method::get, path, {},
                {.timeout = timeout});
  SKEP_TRY(call.read_all());
  SKEP_TRY(success_of(call.response()));
  if (kind == DaemonKind::unsure &&
      !call.response().header("Server").value_or("").starts_with("skep/"))
    return fail(ErrorKind::precondition, "it isn't skepd");
  return call.release();
}

// One connection to a remote daemon: an ssh process that runs `system dial-stdio` there. That
// command connects its standard input and output to the daemon's socket.
struct SshSession {
  std::shared_ptr<SshLogin> login;
  os::Child process;
};

}  // namespace

Result<DaemonAddress> DaemonAddress::parse(std::string_view text,
                                           const std::optional<TlsSettings>& tls) {
  const auto malformed =
      fail(ErrorKind::invalid, fmt::format("the daemon's address \"{}\" must be unix:///PATH, "
                                           "ssh://[USER@]HOST[:PORT] or tcp://HOST:PORT",
                                           text));
  std::string scheme = text.starts_with('/') ? "unix" : text.find(':') != text.npos ? "tcp" : "";
  if (const size_t end = text.find("://"); end != text.npos) {
    scheme = text.substr(0, end);
    text.remove_prefix(end + 3);
  }
  while (text.ends_with('/')) text.remove_suffix(1);
  const size_t slash = std::min(text.find('/'), text.size());
  DaemonAddress address{.url = fmt::format("{}://{}", scheme, text),
                        .socket = std::string(text.substr(slash))};
  if (address.socket.size() > kSocketPathBytesMax)
    return fail(ErrorKind::invalid, fmt::format("the socket path {} is longer than {} bytes",
                                                address.socket, kSocketPathBytesMax));
  if (scheme == "unix" && text.starts_with('/')) return address;
  const Result<SshTarget> machine = SshTarget::parse(text.substr(0, slash));
  if (!machine) return malformed;
  address.machine = *machine;
  if (scheme == "ssh" && model::is_alphanumeric(address.socket, "/._-")) {  // a shell reads it
    address.scheme = Scheme::ssh;
    return address;
  }
  if (scheme != "tcp" || !machine->user.empty() || !address.socket.empty()) return malformed;
  address.scheme = Scheme::tcp;
  address.tls = tls;
  if (machine->port == 0) address.machine.port = tls ? kTlsPort : kPlainPort;
  address.url = "tcp://" + address.machine.str();
  return address;
}

// Whether each request gets a new connection instead of reusing one. That is so if connecting is
// cheap (no ssh or TLS), there is only one address, and the kind of daemon is known.
bool Dialer::is_direct() const {
  return addresses_.size() == 1 && address().scheme != Scheme::ssh && !address().tls &&
         kind_ != DaemonKind::unsure;
}

Result<Dialer::Link> Dialer::take(Wording wording) {
  std::unique_lock lock(mutex_, std::defer_lock);
  if (!is_direct()) lock.lock();
  Result<Connection> made = lock ? reuse_or_dial() : connect_socket(address(), kDirectTimeout);
  if (made) return Link{std::move(*made), &address()};
  if (may_switch_) return fail(made.error());
  Error error = made.error();
  if (wording == Wording::whole)
    error =
        error.within(fmt::format("Cannot connect to the {} daemon at {}",
                                 kind_ == DaemonKind::docker ? "Docker" : "skep", address().url));
  if (error.kind == ErrorKind::deadline) error.kind = ErrorKind::unavailable;  // nothing was sent
  if (kind_ == DaemonKind::unsure)
    error.message += " (that is Docker's current context; choose another with --context or -H)";
  if (address().url == kLocalHost && !is_on_node())
    error.message += " To set up a cluster on other machines, run `skep machine add USER@HOST`.";
  if (addresses_.size() > 1)
    error.message += " (this command concerns one machine, so no other manager was tried)";
  return fail(error);
}

void Dialer::put_back(Link link) {
  const Deadline fresh_until = deadline_after(kAnswerIsFresh);
  const std::lock_guard lock(mutex_);
  if (!is_direct() && link.address == &address())
    idle_.emplace_back(std::move(link.connection), fresh_until);
}

Result<Connection> Dialer::reuse_or_dial() {
  if (may_switch_ && !has_chosen_) return choose();
  const seconds timeout = may_switch_ ? kHastyTimeout : kPatientTimeout;
  if (!idle_.empty()) {
    auto [kept, fresh_until] = std::move(idle_.back());
    idle_.pop_back();
    if (Deadline::clock::now() < fresh_until) return std::move(kept);
    if (Result<Connection> alive = probed(std::move(kept), address(), kind_, timeout)) return alive;
    idle_.clear();
    if (may_switch_) return choose();
  }
  Result<Connection> made = dial(address(), timeout);
  if (made || !may_switch_) return made;
  return choose();
}

// Tries each manager with a short timeout. If none can reach the cluster's leader, uses any daemon
// that answers, so that the daemon can report what is wrong.
Result<Connection> Dialer::choose() {
  const auto adopt = [&](size_t index, const Result<Connection>& made) {
    if (made) {
      current_ = index;
      return has_chosen_ = true;
    }
    const std::string warning = addresses_[index].url + ": " + made.error().message;
    if (warns_ && warnings_.insert(warning).second)
      std::fprintf(stderr, "WARNING: skipping %s\n", model::printable(warning).c_str());
    return false;
  };
  // The services with the id "-". It needs a leader, and every user may ask for it.
  constexpr const char* kProbe = "/services?filters=%7B%22id%22%3A%5B%22-%22%5D%7D";
  enum class Chance : uint8_t { leaderless, refusing, silent };  // the best first
  std::multimap<Chance, size_t> again;
  for (size_t step = 0; step < addresses_.size(); ++step) {
    const size_t index = (current_ + step) % addresses_.size();
    Result<Connection> made = dial(addresses_[index], kHastyTimeout);
    const bool is_up = made.has_value();
    if (is_up) made = probed(std::move(*made), addresses_[index], kind_, kHastyTimeout, kProbe);
    if (adopt(index, made)) return made;
    if (made.error().kind == ErrorKind::deadline) {
      again.emplace(is_up ? Chance::leaderless : Chance::silent, index);
    } else if (is_up) {
      again.emplace(Chance::refusing, index);
    }
  }
  for (const auto& [chance, index] : again) {
    Result<Connection> made = dial(addresses_[index], kPatientTimeout);
    if (!adopt(index, made)) continue;
    if (warns_) std::fprintf(stderr, "WARNING: using %s after all\n", address().url.c_str());
    return made;
  }
  return fail(ErrorKind::unavailable,
              fmt::format("Cannot connect to any of the context's {} managers", addresses_.size()));
}

// Connects with dial_any(). If the expected cluster's id (`cluster_`) is known, fails if the
// machine at `address` now manages a different cluster.
Result<Connection> Dialer::dial(const DaemonAddress& address, seconds timeout) {
  Result<Connection> made = dial_any(address, timeout);
  if (!made || cluster_.empty()) return made;
  HttpCall call(std::move(*made), address.authority(), Method::get, "/info", {},
                {.timeout = timeout});
  SKEP_TRY(call.read_all());
  const std::string found = text_at(parse_json<Json>(call.response().body), "/Swarm/Cluster/ID");
  if (found.empty() || found == cluster_) return call.release();
  return fail(ErrorKind::precondition,
              "it now manages another cluster; run `skep context rm`, then `skep context create`");
}

Result<Connection> Dialer::dial_any(const DaemonAddress& address, seconds timeout) {
  if (address.scheme == Scheme::ssh) return dial_ssh(address, timeout);
  SKEP_TRY_ASSIGN(Connection connection, connect_socket(address, timeout));
  return probed(std::move(connection), address, kind_, timeout);
}

Result<Connection> Dialer::dial_ssh(const DaemonAddress& address, seconds timeout) {
  std::shared_ptr<SshLogin>& login = logins_[address.url];
  const bool is_new = !login;
  if (is_new) {
    SKEP_TRY_ASSIGN(login, SshLogin::open(address.machine, timeout));
  }
  const std::string program = kind_ == DaemonKind::docker ? "docker" : "skep";
  const std::string option = address.socket.empty() ? "" : " --host unix://" + address.socket;
  os::Command command = login->command(program + option + " system dial-stdio");
  SKEP_TRY_ASSIGN(os::SocketPair ends, os::socket_pair(SOCK_STREAM));
  SKEP_TRY_ASSIGN(const Descriptor errors, os::memory_file());
  command.input = command.output = ends.theirs.get();
  command.errors = errors.get();
  SKEP_TRY_ASSIGN(os::Child process, os::spawn(command));
  ends.theirs.reset();
  const auto session = std::make_shared<SshSession>(SshSession{login, std::move(process)});
  // An exit status of 128 or more means death by a signal, or a failure of ssh itself (kSshFailed).
  const auto failed = [session] { return session->process.wait_for(kHastyTimeout) >= 128; };
  Result<Connection> made =
      probed(Connection(std::move(ends.ours), failed), address, kind_, timeout);
  if (made || made.error().kind != ErrorKind::unavailable) return made;

  const int status = session->process.wait_for(kHastyTimeout).value_or(0);
  const std::string printed = printed_to(errors);
  if (status == kSshFailed) {  // the login has ended, or sshd allows it no more sessions
    login.reset();
    if (!is_new) return dial_ssh(address, timeout);
    return fail(explain_ssh_failure(address.machine, printed));
  }
  if (status == kCommandNotFound)
    return fail(ErrorKind::precondition, program + " isn't installed there, or isn't in the PATH");
  if (status == 0 || printed.empty()) return made;
  return fail(ErrorKind::unavailable, last_printed_line(printed));
}

}  // namespace skep::cli
