// The endpoints specific to the web UI: static files, login URLs, login and logout, and WebSockets.
//
// A browser opens only six HTTP connections to a server, for all tabs together, and can't use them
// for raw two-way streams as exec needs. So the UI can send an API request over a WebSocket
// instead. docs/reference/page.md#the-api lists the messages.
// SPDX-License-Identifier: Apache-2.0
#include <fmt/format.h>

#include <nlohmann/json.hpp>

#include "core/rules/roles.hpp"
#include "daemon/api/handler/json_text.hpp"
#include "daemon/api/http/stream_exchange.hpp"
#include "daemon/api/http/websocket.hpp"
#include "daemon/api/page/files.hpp"
#include "daemon/api/page/page.hpp"
#include "sdk/os/json.hpp"

namespace skep::api {
namespace {

constexpr std::chrono::seconds kLoginLife = std::chrono::hours(12);
constexpr std::chrono::seconds kLoginLifeMax = std::chrono::days(30);
constexpr uint64_t kPassRequestBytesMax = 8 * 1024;  // a ticket's request is kept in memory
constexpr size_t kRelayedBytes = 32 * 1024;
constexpr char kBuiltWithoutPage[] = "this skepd was built without the page; `./dev build` adds it";
constexpr std::pair<std::string_view, const char*> kPageFileTypes[] = {
    {".html", "text/html; charset=utf-8"},
    {".js", "text/javascript; charset=utf-8"},
    {".css", "text/css; charset=utf-8"},
    {".svg", "image/svg+xml"},
};

using TextFields = std::map<std::string, std::string>;

Result<TextFields> text_fields(const Request& request) {
  try {
    return parse_json(request.body).get<TextFields>();
  } catch (const nlohmann::json::exception&) {
    return fail(ErrorKind::invalid, "the body must be a JSON object whose fields are strings");
  }
}

// Sends a static file of the web UI. It is always gzipped, since every browser accepts gzip.
Answer send_page_file(Context&, const Request& request, Exchange& exchange) {
  if (page_file("index.html").empty()) co_return fail(ErrorKind::not_found, kBuiltWithoutPage);
  const std::string name = request.parameters.empty() ? "index.html" : request.parameter("name");
  Response response = Response::text(std::string(page_file(name)));
  if (response.body.empty()) co_return fail(ErrorKind::not_found, "page not found");
  for (const auto& [ending, type] : kPageFileTypes) {
    if (name.ends_with(ending)) response.content_type = type;
  }
  exchange.set_header("Content-Encoding", "gzip");
  co_return response;
}

// Assigns `login` to the user `name`. The login gets the lower of its own role and the user's.
Status bind_to_user(Login& login, const model::Cluster& cluster, const std::string& name) {
  const auto user = std::ranges::find(cluster.users, name, &model::User::name);
  if (user == cluster.users.end())
    return fail(ErrorKind::not_found, "user " + name + " not found; see `skep user ls`");
  login.users[name] = user->created_at.unix_ns;
  login.principal = {"user:" + name, std::min(user->role, login.principal.role)};
  return {};
}

// Builds the login that a new login URL ("link") for the web UI grants. It has the rights of the
// requesting user, which the query's parameters can only lower.
Result<Login> login_for_link(const Context& context, const Request& request) {
  // A web UI login may not create login URLs, or it could renew itself forever. A forwarded request
  // is refused too, because it may have come from the web UI of another manager.
  if (!request.login.empty() || request.forwarded) {
    return fail(ErrorKind::denied, "a link can't be made from the page or through another node");
  }
  SKEP_TRY_ASSIGN(const store::View* store, need_whole_store(context));
  const model::Principal& maker = request.principal;
  Login login{.principal = maker, .node = context.control.membership().node.str()};
  if (maker.name.starts_with("user:")) {
    SKEP_TRY(bind_to_user(login, *store->cluster(), maker.name.substr(maker.name.find(':') + 1)));
  } else {
    SKEP_TRY(model::admin_only(maker, "a link that belongs to no user"));
  }
  if (const std::string user(request.query_value("user")); !user.empty()) {
    SKEP_TRY(model::admin_only(maker, "naming the user of a link"));
    SKEP_TRY(bind_to_user(login, *store->cluster(), user));
  }
  if (const std::string_view word = request.query_value("role"); !word.empty()) {
    const std::optional<Role> role = model::parse_role(word);
    if (!role) return fail(ErrorKind::invalid, "the role must be read, deploy or admin");
    if (*role > login.principal.role) {
      return fail(ErrorKind::denied,
                  fmt::format("{} doesn't have the role {}", login.principal.name, word));
    }
    login.principal.role = *role;
  }
  SKEP_TRY_ASSIGN(const std::optional<int64_t> seconds, request.query_number("seconds"));
  const std::chrono::seconds life(seconds.value_or(kLoginLife.count()));
  if (life.count() < 1 || life > kLoginLifeMax) {
    return fail(ErrorKind::invalid, "a login must be valid for 1 s to 30 days");
  }
  login.expires = context.options.now() + life;
  return login;
}

Answer create_link(Context& context, const Request& request, Exchange&) {
  Page& page = context.page;
  if (request.principal.name.starts_with("user:") || !request.query_value("user").empty()) {
    SKEP_CO_TRY(need_store(context));
    SKEP_CO_TRY(co_await page.confirm_users());
  }
  Pass pass{PassKind::code};
  SKEP_CO_TRY_ASSIGN(pass.login, login_for_link(context, request));
  if (!page.is_on() && request.principal.role != Role::admin)
    co_return fail(
        ErrorKind::denied,
        "turning the page on needs the role admin; ask an administrator to run `skep ui` once");
  SKEP_CO_TRY(co_await page.turn_on());
  SKEP_CO_TRY_ASSIGN(const std::string code, page.logins().issue(pass, context.options.now()));
  nlohmann::json answer;
  answer["Link"] = page.url() + "/#code=" + code;
  if (page_file("index.html").empty()) answer["Warning"] = kBuiltWithoutPage;
  co_return Response::json(json_text(answer)).about("for", pass.login.principal.name);
}

asio::awaitable<void> copy_from_page(Stream& page, Exchange& exchange) {
  std::string bytes(kRelayedBytes, '\0');
  while (true) {
    const size_t count = co_await page.read_some(asio::buffer(bytes));
    if (count == 0) break;
    if (!co_await exchange.write_raw(bytes.substr(0, count))) break;
  }
}

asio::awaitable<void> copy_to_page(Stream& page, Exchange& exchange) {
  while (true) {
    const std::optional<std::string> bytes = co_await exchange.read_raw();
    if (!bytes) break;
    if (!co_await page.write(*bytes)) co_return;
  }
  page.close();
}

// Proxies this connection to the web UI's port, for `skep ui` on another machine. Only users who
// may create login URLs may call this. The connection doesn't inherit their rights: the browser
// must still log in.
Answer connect_to_page(Context& context, const Request& request, Exchange& exchange) {
  SKEP_CO_TRY(login_for_link(context, request));
  SKEP_CO_TRY_ASSIGN(const std::unique_ptr<Stream> page,
                     context.page.connect("via:" + request.principal.name));
  if (co_await exchange.hijack("application/octet-stream"))
    co_await exchange.until_first_ends(copy_from_page(*page, exchange),
                                       copy_to_page(*page, exchange));
  co_return Response::sent();
}

Answer turn_page_off(Context& context, const Request&, Exchange&) {
  SKEP_CO_TRY(co_await context.page.turn_off());
  co_return Response::empty(204);
}

Answer log_in_to_page(Context& context, const Request& request, Exchange&) {
  Logins& logins = context.page.logins();
  const model::WallTime now = context.options.now();
  SKEP_CO_TRY_ASSIGN(TextFields asked, text_fields(request));
  SKEP_CO_TRY_ASSIGN(Pass pass, logins.take(PassKind::code, asked["Code"], now));
  SKEP_CO_TRY(context.page.check_login(pass.login));
  pass.kind = PassKind::token;
  nlohmann::json answer;
  SKEP_CO_TRY_ASSIGN(answer["Token"], logins.issue(pass, now));
  SKEP_CO_TRY(co_await context.page.commit());
  const model::Principal& who = pass.login.principal;
  const std::string role(model::role_name(who.role));
  audit(Request{who}, "logs in to the page as " + role + " from " + request.principal.name);
  answer["User"] = who.name;
  answer["Role"] = role;
  if (const auto scope = context.page.scope_of(pass.login)) answer["Stacks"] = scope->stacks;
  co_return Response::json(json_text(answer));
}

Result<Login> need_login(Context& context, const Request& request) {
  if (const Login* login = context.page.logins().login(request.login, context.options.now()))
    return *login;
  return fail(ErrorKind::unauthenticated,
              "this needs a login to the page; `skep ui` prints a link that logs in");
}

Answer log_out_of_page(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY(need_login(context, request));
  context.page.logins().end(request.login);
  SKEP_CO_TRY(co_await context.page.commit());
  co_return Response::empty(204);
}

// A browser opens a WebSocket with a single-use ticket, which was issued for one particular API
// request. This fills in `request` with that request, and returns its route.
Result<const Route*> admit_ticket(const Page& page, const Pass& ticket, Request& request) {
  // Refuse spaces, control and non-ASCII bytes in the ticket's URL path (`target`). No HTTP parser
  // has checked it, and it may be copied into an HTTP request that is forwarded to another node.
  if (std::ranges::any_of(ticket.target, [](unsigned char c) { return c <= ' ' || c > '~'; })) {
    return fail(ErrorKind::invalid, "the path is badly escaped");
  }
  request.method = ticket.method;
  request.body = ticket.body;
  SKEP_TRY_ASSIGN(const Route* route, page.admit_as(ticket.login, request, ticket.target));
  if (route->body_max != kStreamedBody) return route;
  return fail(ErrorKind::invalid, "an upload can't be sent over a socket");
}

Answer create_ticket(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY_ASSIGN(const Login login, need_login(context, request));
  SKEP_CO_TRY_ASSIGN(TextFields asked, text_fields(request));
  const Pass ticket{PassKind::ticket, login, asked["Method"], asked["Path"], asked["Body"]};
  Request trial;
  SKEP_CO_TRY(admit_ticket(context.page, ticket, trial));
  nlohmann::json answer;
  SKEP_CO_TRY_ASSIGN(answer["Ticket"], context.page.logins().issue(ticket, context.options.now()));
  co_return Response::json(json_text(answer));
}

// Sends a response over a WebSocket: a text message with the status, then the body in binary
// messages.
class SocketExchange final : public StreamExchange {
 public:
  explicit SocketExchange(WebSocket& socket) : StreamExchange(socket), socket_(socket) {}

  asio::awaitable<Result<std::optional<std::string>>> read_body() override {
    co_return fail(ErrorKind::internal, "admit_ticket() refuses uploads");
  }
  void set_header(std::string name, std::string value) override { head_["Header"][name] = value; }
  asio::awaitable<bool> begin_stream(int status, std::string content_type) override {
    if (std::exchange(begun_, true)) co_return true;
    head_["Status"] = status;
    head_["ContentType"] = content_type;
    const std::string text = json_text(head_);
    co_return co_await socket_.write_text(text);
  }
  asio::awaitable<bool> write(std::string bytes) override { return write_raw(std::move(bytes)); }
  asio::awaitable<bool> hijack(std::string content_type) override {
    return begin_stream(200, std::move(content_type));
  }

  // Sends the API handler's `response` over the WebSocket. If the handler has already begun to
  // stream, sends nothing more, but aborts the stream if `response` is an error.
  asio::awaitable<void> finish(Response response) {
    if (begun_ && response.status >= 400) abort();
    if (begun_ || response.already_sent) co_return;
    if (co_await begin_stream(response.status, response.content_type))
      co_await write(std::move(response.body));
  }

 private:
  WebSocket& socket_;
  nlohmann::json head_;
  bool begun_ = false;
};

Answer run_ticket(Context& context, const Request& upgrade, Exchange& connection) {
  if (upgrade.websocket_key.empty()) co_return fail(ErrorKind::invalid, "this needs a WebSocket");
  SKEP_CO_TRY_ASSIGN(const Pass ticket,
                     context.page.logins().take(PassKind::ticket, upgrade.query_value("ticket"),
                                                context.options.now()));
  Request request;
  SKEP_CO_TRY_ASSIGN(const Route* route, admit_ticket(context.page, ticket, request));
  const auto answer = [&](WebSocket& socket) -> asio::awaitable<void> {
    SocketExchange exchange(socket);
    Response response = co_await run_handler(*route, context, request, exchange);
    co_await exchange.finish(std::move(response));
  };
  co_await serve_websocket(upgrade, connection, answer);
  co_return Response::sent();
}

}  // namespace

const Routes kPageRoutes = {
    {"POST", "/skep/v1/ui/links", &create_link, kStackRead},
    {"POST", "/skep/v1/ui/connections", &connect_to_page, kStackRead},
    {"DELETE", "/skep/v1/ui", &turn_page_off, Role::admin},
    {"POST", kPageLogoutPath, &log_out_of_page, kStackRead},
    {"POST", "/skep/v1/ui/tickets", &create_ticket, kStackRead, Fresh::no, kPassRequestBytesMax},
};

const Routes kOpenPageRoutes = {
    {"GET", "/", &send_page_file, Role::read},
    {"GET", "/ui/{name}", &send_page_file, Role::read},
    {"POST", "/skep/v1/ui/login", &log_in_to_page, Role::read, Fresh::no, kPassRequestBytesMax},
    {"GET", kPageSocketPath, &run_ticket, Role::read},
};

}  // namespace skep::api
