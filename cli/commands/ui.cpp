// `skep ui`: prints a URL that logs a browser in to skep's web UI.
//
// Standard output has only the URL, so `xdg-open "$(skep ui)"` works. Advice on its use is printed
// only on a terminal. A remote manager serves the page on its own loopback address, so the command
// then stays, and relays a local port to it through the API.
// SPDX-License-Identifier: Apache-2.0
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cstdio>
#include <future>
#include <list>
#include <nlohmann/json.hpp>

#include "cli/commands/commands.hpp"
#include "cli/output/terminal.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/files.hpp"
#include "sdk/os/sockets.hpp"

namespace skep::cli {
namespace {

constexpr size_t kBrowserConnectionsMax = 64;  // each takes a thread

struct UiOptions {
  std::optional<std::string> role;
  std::optional<std::string> user;
  std::optional<int64_t> valid_ns;
  std::optional<uint64_t> port;
  bool off = false;
};

void show_link(const std::string& link) {
  say(link);
  if (is_terminal(STDOUT_FILENO))
    say("The link works once, within ten minutes. `skep ui --off` ends all logins.", stderr);
}

void relay_browser(const Daemon& daemon, Descriptor socket) {
  Connection::Pump pump{.input_file = socket.get()};
  Connection browser(std::move(socket));
  pump.on_output = [&](std::string_view bytes) { return browser.send(bytes); };
  Result<Connection> page = hijack(daemon, "/skep/v1/ui/connections", "");
  if (!page) return say(page.error().message, stderr);
  std::ignore = page->run(pump);  // browsers drop connections all the time
}

// Listens on `port` of 127.0.0.1, and forwards browser connections to the manager's web UI. Prints
// the login URL `link`, rewritten to point to that local port. Returns only on failure.
Result<int> forward_page(const Daemon& daemon, const std::string& link, uint16_t port) {
  SKEP_TRY(daemon.stay_on_machine());  // a login belongs to one manager
  const Descriptor listener = os::open_socket(AF_INET, SOCK_STREAM);
  sockaddr_in local{
      .sin_family = AF_INET, .sin_port = htons(port), .sin_addr = {htonl(INADDR_LOOPBACK)}};
  auto* const address = reinterpret_cast<sockaddr*>(&local);
  socklen_t size = sizeof local;
  const int on = 1;
  if (::setsockopt(listener.get(), SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) != 0 ||
      ::bind(listener.get(), address, size) != 0 || ::listen(listener.get(), SOMAXCONN) != 0 ||
      ::getsockname(listener.get(), address, &size) != 0)
    return fail_errno("can't listen on port " + std::to_string(port));
  show_link("http://127.0.0.1:" + std::to_string(ntohs(local.sin_port)) +
            link.substr(link.rfind('/')));
  say("Forwarding the page until you press Ctrl-C.", stderr);
  std::list<std::future<void>> relays;
  while (true) {
    Descriptor browser = os::close_on_exec(::accept(listener.get(), nullptr, nullptr));
    if (!browser && errno != EINTR && errno != ECONNABORTED)
      return fail_errno("can't accept a browser's connection");
    relays.remove_if([](const std::future<void>& relay) {
      return relay.wait_for(std::chrono::seconds(0)) == std::future_status::ready;
    });
    if (browser && relays.size() < kBrowserConnectionsMax)
      relays.push_back(std::async(std::launch::async, &relay_browser, daemon, std::move(browser)));
  }
}

Result<int> print_link(const Daemon& daemon, const UiOptions& options) {
  // Reject empty values, or `--role "$UNSET"` in a script would give an administrator's login URL.
  if (options.role == "" || options.user == "")
    return fail(ErrorKind::invalid, "--role and --user can't be empty");
  if (options.port > uint64_t{UINT16_MAX})
    return fail(ErrorKind::invalid, "--port must be below 65536");
  std::string path = "/skep/v1/ui/links?role=" + url_escape(options.role.value_or("")) +
                     "&user=" + url_escape(options.user.value_or(""));
  if (options.valid_ns) path += "&seconds=" + std::to_string(*options.valid_ns / 1'000'000'000);
  SKEP_TRY_ASSIGN(const Json made, daemon.post(path));
  const std::string link = text_at(made, "/Link");
  const std::string warning = text_at(made, "/Warning");
  if (!warning.empty()) std::fprintf(stderr, "WARNING: %s\n", warning.c_str());
  if (daemon.is_remote() && link.starts_with("http://"))
    return forward_page(daemon, link, static_cast<uint16_t>(options.port.value_or(0)));
  if (options.port)
    return fail(ErrorKind::invalid, "this page needs no forwarding: leave out --port");
  show_link(link);
  return 0;
}

}  // namespace

void add_ui_command(Command root, const Daemon& daemon) {
  const Command command = root.command("ui", "Serve the web page, and print a link that logs in");
  UiOptions& options = command.own<UiOptions>();
  command.text("--role", options.role, "string", "Log in with a lower role: read or deploy");
  command.text("--user", options.user, "string", "Log in as this user of `skep user ls`");
  command.duration("--valid-for", options.valid_ns, "How long the login lasts (default 12h)");
  command.number("--port", options.port,
                 "The local port for a remote manager's page (default: a free one)");
  command.flag("--off", options.off, "Stop serving the page, and end all logins");
  command.run([&](const Strings&) -> Result<int> {
    if (!options.off) return print_link(daemon, options);
    if (options.role || options.user || options.valid_ns || options.port) {
      return fail(ErrorKind::invalid, "--off ends all logins, and takes no other option");
    }
    SKEP_TRY(daemon.stay_on_machine());
    SKEP_TRY(daemon.del("/skep/v1/ui"));
    return 0;
  });
}

}  // namespace skep::cli
