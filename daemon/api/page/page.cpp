// The server of the web UI. It opens and closes the UI's port, limits connections, checks each
// request's origin and login, and periodically closes the connections of ended logins.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/page/page.hpp"

#include <algorithm>
#include <boost/asio/local/connect_pair.hpp>
#include <boost/asio/redirect_error.hpp>
#include <boost/asio/use_awaitable.hpp>

#include "core/rules/scopes.hpp"
#include "daemon/api/docker_json/same_word.hpp"
#include "daemon/api/server/server.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/async/spawn.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/base/log.hpp"
#include "daemon/storage/file_system.hpp"
#include "daemon/transport/address.hpp"

namespace skep::api {
namespace {

constexpr uint16_t kPagePort = 7537;
constexpr size_t kPageFileBytesMax = 8 << 20;  // holds all logins of all users
constexpr std::chrono::milliseconds kLoginCheckPeriod{250};
constexpr std::chrono::seconds kUsersConfirmPeriod{1};
constexpr std::chrono::seconds kUsersTrustedFor{10};  // outlasts an election
constexpr std::chrono::seconds kPageStrangerMax{20};  // to load the files and log in
constexpr transport::SlotLimits kPageStrangerSlots{128, 64, 8, std::chrono::milliseconds(2000)};
constexpr transport::SlotLimits kPageLoginSlots{512, 256, 16, std::nullopt};

// Returns the key by which web UI connections are counted against their limit: the user's name and
// role. The role is included because an admin can give someone a read-only login URL. That person
// is then logged in under the admin's name, and must not be able to use up the admin's own
// connections.
std::string quota_of(const model::Principal& who) {
  return who.name + " " + std::string(model::role_name(who.role));
}

// Reads up to kPageFileBytesMax bytes of a file, blocking. Errors: not_found, unavailable.
Result<std::string> read_small_file(const std::string& path) {
  SKEP_TRY_ASSIGN(const auto file, storage::machine_files()->open(path));
  return file->read(0, kPageFileBytesMax);
}

// Loads the web UI's TLS certificate and key, blocking. No root CA is set, so browsers aren't asked
// for a client certificate.
Result<transport::TlsContext> load_page_certificate(const base::UiSection& settings) {
  pki::NodeCredentials own;
  SKEP_TRY_ASSIGN(own.certificate_pem, read_small_file(settings.certificate));
  SKEP_TRY_ASSIGN(own.key_pem, read_small_file(settings.key));
  SKEP_TRY_ASSIGN(transport::TlsContext context, transport::server_context(own));
  if (SSL_CTX_check_private_key(context->native_handle()) == 1) return context;
  return fail(ErrorKind::invalid, "the key doesn't belong to the certificate");
}

}  // namespace

// The Router of one browser connection. It passes each request to the web UI's server (Page), which
// authenticates it and finds its route.
class Page::Gate final : public Router {
 public:
  Gate(Page& page, Client& client) : page_(page), client_(client) {}

  Result<const Route*> admit(Request& request, std::string_view target) const override {
    return page_.admit(client_, request, target);
  }

  // Security headers for every response. The web UI's terminal emulator needs inline styles.
  std::map<std::string, std::string> response_fields() const override {
    return {{"Content-Security-Policy",
             "default-src 'none'; script-src 'self'; style-src 'self' 'unsafe-inline'; "
             "img-src 'self' data:; connect-src 'self'; base-uri 'none'; form-action 'none'; "
             "frame-ancestors 'none'"},
            {"Cross-Origin-Opener-Policy", "same-origin"},
            {"Cross-Origin-Resource-Policy", "same-origin"},
            {"Referrer-Policy", "same-origin"},
            {"X-Content-Type-Options", "nosniff"},
            {"Cache-Control", "no-store"}};
  }

 private:
  Page& page_;
  Client& client_;
};

Page::Page(asio::io_context& loop, manager::Control& control, const Options& options,
           const Router& api)
    : loop_(loop),
      control_(control),
      options_(options),
      api_(api),
      open_routes_(kOpenPageRoutes),
      file_(options.data_dir + "/page-logins.json"),
      listener_(loop, std::bind_front(&Page::serve, this)),
      strangers_(kPageStrangerSlots),
      known_(kPageLoginSlots) {}

asio::awaitable<Status> Page::start(ApiServer& server, base::UiSection settings) {
  SKEP_CO_TRY_ASSIGN(endpoint_, parse_listen_address("ui.listen", settings.listen, kPagePort));
  if (!endpoint_.address().is_loopback() && settings.certificate.empty()) {
    co_return fail(ErrorKind::invalid,
                   "ui.listen: " + settings.listen +
                       " is not on loopback, so it needs TLS: set certificate, key and names");
  }
  for (const std::string& name : settings.names) {
    const Result<transport::HostPort> parts = transport::parse_host_port(name);
    if (!parts || parts->host != name || name.find_first_of("*/ ") != std::string::npos) {
      co_return fail(ErrorKind::invalid,
                     "ui.names: '" + name + "' is not a host name or an address");
    }
  }
  hosts_ = settings.names;
  if (hosts_.empty()) hosts_ = {endpoint_.address().to_string(), "localhost", "127.0.0.1", "::1"};
  settings_ = std::move(settings);
  server_ = &server;
  const Status restored = co_await restore();
  if (!restored) base::log_warning("api", "the page stays off: " + restored.error().message);
  co_return Status();
}

asio::awaitable<Status> Page::restore() {
  const Result<std::string> text = read_small_file(file_);
  if (!text && text.error().kind == ErrorKind::not_found) co_return Status();
  Result<Logins> saved = text.and_then(&Logins::parse);
  if (!saved) {
    base::log_warning("api", file_ + ": " + saved.error().message +
                                 "; the page is off until `skep ui` makes a new login");
    co_return Status();
  }
  logins_ = std::move(*saved);
  co_return co_await turn_on();
}

void Page::stop() {
  server_ = nullptr;
  listener_.close();
  close_unwanted();
}

asio::awaitable<Status> Page::turn_on() {
  if (!settings_.certificate.empty()) {
    const auto loaded = std::make_shared<transport::TlsContext>();
    const auto load = [loaded, settings = settings_]() -> Status {
      SKEP_TRY_ASSIGN(*loaded, load_page_certificate(settings));
      return {};
    };
    const Status read = co_await disk_.run(load);
    if (!read)
      co_return fail(ErrorKind::precondition, "ui.certificate and ui.key: " + read.error().message);
    tls_ = *loaded;
  }
  if (!server_) co_return fail(ErrorKind::unavailable, "skepd is stopping");
  if (is_on()) co_return Status();
  SKEP_CO_TRY(listener_.open("ui.listen", endpoint_));
  base::log_info("api", "the page is served at " + url());
  if (!std::exchange(timers_run_, true)) {
    async::spawn(loop_.get_executor(), keep_closing());
    async::spawn(loop_.get_executor(), keep_confirming());
  }
  co_return co_await commit();
}

asio::awaitable<Status> Page::turn_off() {
  listener_.close();
  logins_ = {};
  return commit();
}

std::string Page::url() const {
  return scheme() + transport::HostPort{hosts_.front(), endpoint_.port()}.str();
}

asio::awaitable<Status> Page::commit() {
  if (!server_) co_return fail(ErrorKind::unavailable, "skepd is stopping");
  close_unwanted();
  const auto save = [path = file_, on = is_on(), text = logins_.text()]() -> Status {
    const std::unique_ptr<storage::FileSystem> files = storage::machine_files();
    if (on) {
      const Status saved = storage::replace_file(*files, path, text);
      if (saved) return {};
      base::log_warning("api", "a restart will turn the page off: " + saved.error().message);
    }
    SKEP_TRY(files->remove(path));
    return files->sync_folder(storage::folder_of(path));
  };
  co_return co_await disk_.run(save);
}

asio::awaitable<void> Page::serve(asio::ip::tcp::socket socket, std::string source) {
  const transport::TlsContext certificate = tls_;  // turn_on() may replace it
  auto owned = certificate ? std::make_unique<transport::TlsStream>(std::move(socket), *certificate)
                           : nullptr;
  transport::TlsStream* const tls = owned.get();
  std::unique_ptr<Stream> stream =
      tls ? Stream::over(std::move(owned)) : Stream::over(std::move(socket));
  co_await serve_stream(std::move(stream), tls, std::move(source));
}

Result<std::unique_ptr<Stream>> Page::connect(std::string source) {
  if (!is_on() || tls_)
    return fail(ErrorKind::precondition, "the page is off, or has TLS: run `skep ui` again");
  asio::local::stream_protocol::socket ours(loop_), theirs(loop_);
  boost::system::error_code error;
  asio::local::connect_pair(ours, theirs, error);
  if (error) return fail(ErrorKind::exhausted, "can't connect to the page: " + error.message());
  async::spawn(loop_.get_executor(),
               serve_stream(Stream::over(std::move(ours)), nullptr, std::move(source)));
  return Stream::over(std::move(theirs));
}

asio::awaitable<void> Page::serve_stream(std::unique_ptr<Stream> stream, transport::TlsStream* tls,
                                         std::string source) {
  const auto client = clients_.insert(clients_.end(), Client{*stream, source});
  client_added_.notify();
  const Status placed = assign(*client, nullptr);
  boost::system::error_code no_handshake;  // the browser tells its user why
  if (placed && tls) {
    co_await tls->async_handshake(asio::ssl::stream_base::server,
                                  asio::redirect_error(asio::use_awaitable, no_handshake));
  }
  if (placed && !no_handshake && is_on()) {
    const Gate gate(*this, *client);
    const model::Principal stranger{source, Role::read};
    co_await server_->serve(std::move(stream), stranger, gate);
  }
  release(*client);
  clients_.erase(client);
}

Status Page::assign(Client& client, const Login* login) {
  const std::string id = login ? login->id : "";
  if (client.slot && client.login == id) return {};
  release(client);
  client.login = id;
  client.since = base::mono_time();
  const auto evict = [&client] { client.stream.close(); };
  client.slot = login ? known_.acquire(quota_of(login->principal), client.since, evict)
                      : strangers_.acquire(client.source, client.since, evict);
  if (client.slot) return {};
  evict();
  return fail(ErrorKind::exhausted, "too many connections");
}

void Page::release(Client& client) {
  if (client.slot) (client.login.empty() ? strangers_ : known_).release(*client.slot);
}

Result<const Route*> Page::admit(Client& client, Request& request, std::string_view target) {
  SKEP_TRY(check_site(request));
  const Result<const Route*> open = open_routes_.admit(request, target);
  if (open && (*open)->pattern != kPageSocketPath) {
    SKEP_TRY(assign(client, nullptr));
    return open;
  }
  const model::WallTime now = options_.now();
  SKEP_TRY_ASSIGN(const Pass pass,
                  open ? logins_.find(PassKind::ticket, request.query_value("ticket"), now)
                       : logins_.find(PassKind::token, request.bearer_token, now));
  // A logout is special in two ways. It skips check_login(), so that it works even without a
  // leader. And its connection counts as anonymous: ending a login closes all of that login's
  // connections, but this one must stay open for the response.
  const bool leaves = target == kPageLogoutPath;
  if (!leaves) SKEP_TRY(check_login(pass.login));
  SKEP_TRY(assign(client, leaves ? nullptr : &pass.login));
  if (const auto scope = scope_of(pass.login)) client.scope = *scope;
  return open ? open : admit_as(pass.login, request, target);
}

Result<const Route*> Page::admit_as(const Login& login, Request& request,
                                    std::string_view target) const {
  request.principal = login.principal;
  request.principal.scope = scope_of(login);
  request.login = login.id;
  return api_.admit(request, target);
}

std::shared_ptr<const model::UserScope> Page::scope_of(const Login& login) const {
  const store::Row<model::Cluster> cluster =
      control_.store() ? control_.store()->cluster() : nullptr;
  for (const auto& named : login.users) {
    if (!cluster || std::ranges::count(cluster->users, named.first, &model::User::name) == 0)
      return std::make_shared<const model::UserScope>();
    const auto user = std::ranges::find(cluster->users, named.first, &model::User::name);
    if (const auto scope = model::principal_of(*user).scope) return scope;
  }
  return nullptr;
}

Status Page::check_site(const Request& request) const {
  const Result<transport::HostPort> named = transport::parse_host_port(request.host);
  const auto is_named = [&](const std::string& own) {
    return docker_json::same_word(own, named->host);
  };
  if (!named || std::ranges::none_of(hosts_, is_named)) {
    return fail(ErrorKind::denied,
                "the page isn't served under this host name; use the one that `skep ui` prints");
  }
  if (request.origin.empty() && request.websocket_key.empty()) return {};
  if (request.origin == scheme() + request.host) return {};
  return fail(ErrorKind::denied, "requests from another origin are refused");
}

Status Page::check_login(const Login& login) const {
  if (!control_.store())
    return fail(ErrorKind::unavailable,
                "this node isn't a manager now; run `skep ui` on a manager");
  if (login.node != control_.membership().node.str())
    return fail(ErrorKind::unauthenticated,
                "this node has left the cluster of your login; run `skep ui` for a new link");
  if (login.users.empty()) return {};
  const store::Row<model::Cluster> cluster = control_.store()->cluster();
  if (!cluster || base::mono_time() > users_trusted_until_) {
    return fail(ErrorKind::unavailable,
                "this node can't confirm its users without a leader; a link from `skep ui` without "
                "--user works without one");
  }
  for (const auto& [name, created_ns] : login.users) {
    const auto user = std::ranges::find(cluster->users, name, &model::User::name);
    if (user == cluster->users.end() || user->created_at.unix_ns != created_ns) {
      return fail(ErrorKind::unauthenticated, "the user " + name + " was removed");
    }
  }
  return {};
}

asio::awaitable<Status> Page::confirm_users() {
  const base::MonoTime until = base::mono_time() + kUsersTrustedFor;
  SKEP_CO_TRY(co_await async::catching(control_.fresh()));
  users_trusted_until_ = std::max(users_trusted_until_, until);
  co_return Status();
}

void Page::close_unwanted() {
  for (Client& client : clients_) {
    const Login* login = logins_.login(client.login, options_.now());
    const bool wanted = client.login.empty() ? base::mono_time() - client.since < kPageStrangerMax
                                             : login && check_login(*login);
    const auto scope = login ? scope_of(*login) : nullptr;
    if (!wanted || !is_on() || (scope && *scope != client.scope)) client.stream.close();
  }
}

asio::awaitable<void> Page::keep_closing() {
  while (server_) {
    close_unwanted();
    if (clients_.empty()) co_await client_added_.changed();
    co_await async::sleep_for(kLoginCheckPeriod);
  }
}

asio::awaitable<void> Page::keep_confirming() {
  while (server_) {
    // Catch up with the leader, to learn which users were removed. An error is ignored here: if it
    // persists, check_login() reports it.
    if (logins_.names_users(options_.now())) std::ignore = co_await confirm_users();
    co_await async::sleep_for(base::until_next(kUsersConfirmPeriod));
  }
}

}  // namespace skep::api
