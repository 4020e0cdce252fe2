// Makes and keeps the connections to a daemon, and chooses among a context's managers.
//
// A remote connection is handed out only just after the daemon has answered on it, if need be to a
// ping. So a manager that is down is skipped before it can have seen the request. The first manager
// that is in touch with a leader is used for as long as it answers. See
// docs/internals/builds.md#the-client.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <atomic>
#include <map>
#include <mutex>
#include <set>

#include "cli/client/connection.hpp"
#include "cli/client/ssh.hpp"

namespace skep::cli {

struct DaemonAddress {
  enum class Scheme : uint8_t { local, tcp, ssh };
  Scheme scheme = Scheme::local;
  std::string url{};                 // with its scheme
  SshTarget machine{};               // for tcp, only a host and a port
  std::string socket{};              // a path; for ssh, empty means the default
  std::optional<TlsSettings> tls{};  // only for tcp

  // Parses unix:///PATH, /PATH, tcp://HOST[:PORT], HOST:PORT or ssh://[USER@]HOST[:PORT][/PATH].
  // Errors: invalid.
  static Result<DaemonAddress> parse(std::string_view text,
                                     const std::optional<TlsSettings>& tls = {});
  // The value of a request's Host header.
  std::string authority() const { return scheme == Scheme::tcp ? machine.str() : "localhost"; }
};

enum class DaemonKind : uint8_t {
  skep,    // ssh runs `skep system dial-stdio`
  docker,  // ssh runs `docker system dial-stdio`
  unsure,  // as skep, but the address wasn't given to skep, so any other daemon is refused
};

// Provides connections to the daemon, and may be used from any thread. take() blocks, and opens
// only one remote connection at a time.
class Dialer {
 public:
  // Whether an error of take() begins by naming the daemon that can't be reached.
  enum class Wording : uint8_t { whole, cause_only };

  struct Link {
    Connection connection;
    const DaemonAddress* address;  // lives as long as the Dialer
  };

  // `addresses` must not be empty. `cluster` is the id of the expected cluster (Context::cluster).
  // Unless it is empty, a manager of any other cluster is refused.
  Dialer(std::vector<DaemonAddress> addresses, DaemonKind kind, std::string cluster)
      : addresses_(std::move(addresses)),
        kind_(kind),
        cluster_(std::move(cluster)),
        may_switch_(addresses_.size() > 1) {}

  // Returns a connection for one request. Warns on standard error of each manager that it skips.
  // Errors: unavailable, denied, unauthenticated, invalid, precondition.
  Result<Link> take(Wording wording = Wording::whole);
  // Keeps a connection for a later request. Requires: its last response has just ended.
  void put_back(Link link);
  // Turns off failover to other managers: all later connections go to the current address().
  void stay() { may_switch_ = false; }
  // Turns off the warnings about skipped managers, for a command that restarts them itself.
  void expect_outages() { warns_ = false; }

  // The address in use, which is the first until a request has been made.
  const DaemonAddress& address() const { return addresses_[current_]; }
  // Whether the daemon may be on another machine.
  bool is_remote() const { return address().scheme != DaemonAddress::Scheme::local; }

 private:
  bool is_direct() const;
  Result<Connection> reuse_or_dial();
  Result<Connection> choose();
  Result<Connection> dial(const DaemonAddress& address, std::chrono::seconds timeout);
  Result<Connection> dial_any(const DaemonAddress& address, std::chrono::seconds timeout);
  Result<Connection> dial_ssh(const DaemonAddress& address, std::chrono::seconds timeout);

  const std::vector<DaemonAddress> addresses_;
  const DaemonKind kind_;
  const std::string cluster_;
  std::atomic<bool> may_switch_;
  std::atomic<bool> warns_ = true;
  std::atomic<size_t> current_ = 0;
  std::mutex mutex_;  // guards the rest
  bool has_chosen_ = false;
  std::set<std::string> warnings_;                           // each is printed once
  std::map<std::string, std::shared_ptr<SshLogin>> logins_;  // by URL
  std::vector<std::pair<Connection, Deadline>> idle_;  // to address(); after the time, ping first
};

}  // namespace skep::cli
