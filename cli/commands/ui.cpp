// `skep ui`: prints a URL that logs a browser in to skep's web UI.
//
// Standard output has only the URL, so `xdg-open "$(skep ui)"` works. Advice on its use is printed
// only on a terminal.
// SPDX-License-Identifier: Apache-2.0
#include <unistd.h>

#include <cstdio>
#include <nlohmann/json.hpp>

#include "cli/commands/commands.hpp"

namespace skep::cli {
namespace {

struct UiOptions {
  std::optional<std::string> role;
  std::optional<std::string> user;
  std::optional<int64_t> valid_ns;
  bool off = false;
};

void advise_on_link(const std::string& link) {
  constexpr std::string_view kPlain = "http://";
  std::fputs("The link works once, within ten minutes. `skep ui --off` ends all logins.\n", stderr);
  if (!link.starts_with(kPlain)) return;
  const std::string address = link.substr(kPlain.size(), link.rfind('/') - kPlain.size());
  std::fprintf(stderr, "On another computer, first run: ssh -NL %s:%s THIS_MACHINE\n",
               address.substr(address.rfind(':') + 1).c_str(), address.c_str());
}

Result<int> print_link(const Daemon& daemon, const UiOptions& options) {
  // Reject empty values, or `--role "$UNSET"` in a script would give an administrator's login URL.
  if (options.role == "" || options.user == "")
    return fail(ErrorKind::invalid, "--role and --user can't be empty");
  std::string path = "/skep/v1/ui/links?role=" + url_escape(options.role.value_or("")) +
                     "&user=" + url_escape(options.user.value_or(""));
  if (options.valid_ns) path += "&seconds=" + std::to_string(*options.valid_ns / 1'000'000'000);
  SKEP_TRY_ASSIGN(const Json made, daemon.post(path));
  const std::string link = text_at(made, "/Link");
  const std::string warning = text_at(made, "/Warning");
  if (!warning.empty()) std::fprintf(stderr, "WARNING: %s\n", warning.c_str());
  std::puts(link.c_str());
  if (isatty(STDOUT_FILENO) != 0) advise_on_link(link);
  return 0;
}

}  // namespace

void add_ui_command(Command root, const Daemon& daemon) {
  const Command command = root.command("ui", "Serve the web page, and print a link that logs in");
  UiOptions& options = command.own<UiOptions>();
  command.text("--role", options.role, "string", "Log in with a lower role: read or deploy");
  command.text("--user", options.user, "string", "Log in as this user of `skep user ls`");
  command.duration("--valid-for", options.valid_ns, "How long the login lasts (default 12h)");
  command.flag("--off", options.off, "Stop serving the page, and end all logins");
  command.run([&](const Strings&) -> Result<int> {
    if (!options.off) return print_link(daemon, options);
    if (options.role || options.user || options.valid_ns) {
      return fail(ErrorKind::invalid, "--off ends all logins, and takes no other option");
    }
    SKEP_TRY(daemon.del("/skep/v1/ui"));
    return 0;
  });
}

}  // namespace skep::cli
