// The API's TLS listener. A periodic timer closes the connections of users who are no longer
// allowed. It polls the store instead of following events, so it also notices when a snapshot is
// restored, or this manager is demoted or loses its raft log.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/server/tls_listener.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <boost/asio/redirect_error.hpp>
#include <boost/asio/use_awaitable.hpp>

#include "core/base/text.hpp"
#include "core/rules/scopes.hpp"
#include "daemon/api/server/routing.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/async/spawn.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/base/log.hpp"

namespace skep::api {
namespace {

using boost::system::error_code;

constexpr uint16_t kTlsPort = 2376;  // Docker's
constexpr std::chrono::milliseconds kUserCheckPeriod{100};
constexpr std::chrono::seconds kCatchUpPeriod{1};
constexpr std::chrono::seconds kBehindMax{10};    // outlasts an election
constexpr std::chrono::seconds kStrangerMax{20};  // for a handshake, catching up and a refusal
constexpr transport::SlotLimits kStrangerSlots{256, 64, 8, std::chrono::milliseconds(2000)};
constexpr transport::SlotLimits kUserSlots{1024, 256, 16, std::nullopt};

// The user whose certificate has this digest, or null.
const model::User* user_with(const store::Row<model::Cluster>& cluster, const std::string& digest) {
  if (!cluster) return nullptr;
  const auto found = std::ranges::find(cluster->users, digest, &model::User::certificate_digest);
  return found == cluster->users.end() ? nullptr : &*found;
}

// Answers any request with `error`, without parsing it. It waits for the request's first byte,
// because Go's clients drop an answer that arrives before they have asked.
asio::awaitable<void> turn_away(Stream& stream, Error error) {
  char first = 0;
  if (co_await stream.read_some(asio::buffer(&first, 1)) == 0) co_return;
  const Response response = error_response(error);
  const std::string text = fmt::format(
      "HTTP/1.1 {} Refused\r\nContent-Type: application/json\r\nConnection: close\r\n"
      "Content-Length: {}\r\n\r\n{}",
      response.status, response.body.size(), response.body);
  if (co_await stream.write(text)) co_await stream.linger();
}

}  // namespace

Result<asio::ip::tcp::endpoint> user_endpoint(const Options& options) {
  if (options.listen == kPortOff)
    return fail(
        ErrorKind::precondition,
        "this manager has `listen = \"off\"` under [api] in its skepd.toml; use another one");
  return parse_listen_address("api.listen", options.listen.empty() ? "0.0.0.0" : options.listen,
                              kTlsPort);
}

Result<std::vector<transport::HostPort>> listener_addresses(const Options& options,
                                                            const manager::Control& control) {
  SKEP_TRY_ASSIGN(const asio::ip::tcp::endpoint endpoint, user_endpoint(options));
  std::vector<std::string> hosts = options.names;
  if (!endpoint.address().is_unspecified()) hosts.push_back(endpoint.address().to_string());
  hosts.insert(hosts.end(),
               {control.membership().node_address, options.hostname, "localhost", "127.0.0.1"});
  std::vector<transport::HostPort> addresses;
  for (const std::string& host : hosts) {
    if (!host.empty()) addresses.push_back({host, endpoint.port()});
  }
  return addresses;
}

TlsListener::TlsListener(asio::io_context& loop, manager::Control& control, ApiServer& server,
                         Options options)
    : loop_(loop),
      control_(control),
      server_(server),
      options_(std::move(options)),
      acceptor_(loop, std::bind_front(&TlsListener::serve, this)),
      strangers_(kStrangerSlots),
      users_(kUserSlots),
      log_([](std::string_view line) { base::log_info("api", line); }) {}

Status TlsListener::start() {
  if (options_.listen == kPortOff) return {};
  SKEP_TRY_ASSIGN(const asio::ip::tcp::endpoint endpoint, user_endpoint(options_));
  const auto wanted = [this, endpoint] {
    const store::Row<model::Cluster> row = stopped_ ? nullptr : cluster();
    return row && !row->users.empty() ? std::optional(endpoint) : std::nullopt;
  };
  if (options_.listen.empty()) {
    async::spawn(loop_.get_executor(),
                 acceptor_.follow("api.listen", wanted, control_.cluster_changes(),
                                  server_.port_error("api")));
  } else {
    SKEP_TRY(acceptor_.open("api.listen", endpoint));
  }
  async::spawn(loop_.get_executor(), keep_up());
  async::spawn(loop_.get_executor(), close_unwanted());
  return {};
}

void TlsListener::stop() {
  stopped_ = true;
  acceptor_.close();
  for (const auto& client : clients_) client.first->close();
}

store::Row<model::Cluster> TlsListener::cluster() const {
  const store::Store* state = control_.store();
  return state ? state->cluster() : nullptr;
}

// Returns the server's TLS context, issuing a new certificate if the root CA or the addresses have
// changed. The key is never saved: clients trust the root CA, so they accept a new key.
Result<transport::TlsContext> TlsListener::tls_context() {
  const store::Row<model::Cluster> row = cluster();
  if (!row) return fail(ErrorKind::precondition, "this node is not a running manager");
  if (row->users.empty())
    return fail(ErrorKind::precondition, "the cluster has no users; add one with `skep user add`");
  SKEP_TRY_ASSIGN(const auto addresses, listener_addresses(options_, control_));
  std::vector<std::string> hosts;
  for (const transport::HostPort& address : addresses) hosts.push_back(address.host);
  for (const model::User& user : row->users) {
    if (!user.address.empty() && std::ranges::count(hosts, user.address) == 0)
      hosts.push_back(user.address);
  }
  std::string wanted = row->user_root_pem + model::join(hosts, " ");
  if (wanted == context_made_for_) return context_;
  const pki::KeyAndCertificate root{row->user_root_key_pem, row->user_root_pem};
  SKEP_TRY_ASSIGN(const pki::KeyAndCertificate own,
                  pki::make_api_certificate(root, "skep-api", hosts));
  pki::NodeCredentials credentials;
  credentials.root_pem = root.certificate_pem;
  credentials.certificate_pem = own.certificate_pem;
  credentials.key_pem = own.key_pem;
  SKEP_TRY_ASSIGN(context_, transport::server_context(credentials));
  context_made_for_ = std::move(wanted);
  return context_;
}

asio::awaitable<void> TlsListener::serve(asio::ip::tcp::socket socket, std::string source) {
  const auto note = [&](const std::string& why) { log_.write("refused " + source + ": " + why); };
  const Result<transport::TlsContext> context = tls_context();
  if (!context) {
    note(context.error().message);
    co_return;
  }
  auto owned = std::make_unique<transport::TlsStream>(std::move(socket), **context);
  transport::TlsStream& tls = *owned;
  std::unique_ptr<Stream> stream = Stream::over(std::move(owned));
  Stream* const key = stream.get();
  const auto evict = [key] { key->close(); };
  const auto as_stranger = strangers_.acquire(source, base::mono_time(), evict);
  if (!as_stranger) co_return;
  clients_[key].since = base::mono_time();
  client_added_.notify();

  Result<model::User> user = co_await async::catching(identify(tls));
  std::optional<transport::ConnectionSlots::Id> as_user;
  if (user) as_user = users_.acquire(user->name, base::mono_time(), evict);
  if (user && !as_user)
    user = fail(ErrorKind::unavailable,
                "user " + user->name + " has too many connections; close some of them");
  if (!user) {
    note(user.error().message);
    if (SSL_is_init_finished(tls.native_handle()) == 1) co_await turn_away(*stream, user.error());
  }
  strangers_.release(*as_stranger);
  if (user) {
    clients_[key].certificate_digest = user->certificate_digest;
    clients_[key].scope = user->scope;
    co_await server_.serve(std::move(stream), model::principal_of(*user));
    users_.release(*as_user);
  }
  clients_.erase(key);
}

asio::awaitable<Result<model::User>> TlsListener::identify(transport::TlsStream& tls) {
  error_code error;
  co_await tls.async_handshake(asio::ssl::stream_base::server,
                               asio::redirect_error(asio::use_awaitable, error));
  if (error) co_return fail(ErrorKind::unauthenticated, "no TLS handshake: " + error.message());
  SKEP_CO_TRY_ASSIGN(const std::string digest, transport::peer_digest(tls));
  const Status caught_up = co_await catch_up();
  const store::Row<model::Cluster> row = cluster();
  const model::User* user = user_with(row, digest);
  if (user && (caught_up || user->role == model::Role::admin)) co_return *user;
  SKEP_CO_TRY(caught_up);
  co_return fail(ErrorKind::unauthenticated,
                 "the user of this certificate was removed; an administrator can add it again with "
                 "`skep user add`");
}

asio::awaitable<Status> TlsListener::catch_up() {
  const base::MonoTime asked_at = base::mono_time();
  SKEP_CO_TRY(co_await control_.fresh());
  caught_up_at_ = std::max(caught_up_at_, asked_at);
  co_return Status();
}

asio::awaitable<void> TlsListener::keep_up() {
  while (!stopped_) {
    if (clients_.empty()) co_await client_added_.changed();
    co_await async::sleep_for(base::until_next(kCatchUpPeriod));
    if (clients_.empty() || stopped_) continue;
    const Status caught_up = co_await async::catching(catch_up());
    if (!caught_up) log_.write("can't confirm the users: " + caught_up.error().message);
  }
}

asio::awaitable<void> TlsListener::close_unwanted() {
  while (!stopped_) {
    if (clients_.empty()) co_await client_added_.changed();
    co_await async::sleep_for(kUserCheckPeriod);
    if (clients_.empty() || stopped_) continue;
    const base::MonoTime now = base::mono_time();
    const store::Row<model::Cluster> row = cluster();
    for (const auto& [stream, client] : clients_) {
      const std::string& digest = client.certificate_digest;
      const model::User* user = user_with(row, digest);
      const bool wanted = user && user->scope == client.scope &&
                          (now - caught_up_at_ <= kBehindMax || user->role == model::Role::admin);
      if (digest.empty() ? now - client.since > kStrangerMax : !wanted) stream->close();
    }
  }
}

}  // namespace skep::api
