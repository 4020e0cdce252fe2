// `skep notify` and its subcommands. A URL may be a secret, so `add` can read it from standard input.
// SPDX-License-Identifier: Apache-2.0
#include "features/notify/feature.hpp"

#include <unistd.h>

#include <nlohmann/json.hpp>

#include "cli/features.hpp"
#include "cli/output/listing.hpp"
#include "cli/output/terminal.hpp"
#include "core/base/units.hpp"

namespace skep::notify {
namespace {

using cli::Command, cli::Daemon, cli::Json, cli::Strings, cli::text_at;

const std::string kPath = "/skep/v1/notifications";

void add_add(const Command& group, const Daemon& daemon) {
  struct Options {
    std::optional<std::string> name, format, from;
    Strings to;
  };
  const Command command = group.command(
      "add", "Send lasting problems to a URL; with -, read it from standard input", "URL");
  Options& options = command.own<Options>();
  command.text("--format", options.format, "string",
               "json (default), ntfy, slack, or ping for a request every minute");
  command.text("--name", options.name, "string", "The receiver's name (default: its format)");
  command.list("--to", options.to, "list", "An address that gets the mail, for a URL with smtp://");
  command.text("--from", options.from, "string",
               "The mail's sender (default: its first recipient)");
  command.run([&](const Strings& arguments) -> Result<int> {
    Json body = {{"URL", arguments[0]}, {"To", options.to}};
    if (arguments[0] == "-") {
      SKEP_TRY_ASSIGN(body["URL"], cli::is_terminal(STDIN_FILENO)
                                       ? cli::read_hidden_line(STDIN_FILENO, "URL: ")
                                       : cli::read_line(STDIN_FILENO));
    }
    if (options.name) body["Name"] = *options.name;
    if (options.format) body["Format"] = *options.format;
    if (options.from) body["From"] = *options.from;
    SKEP_TRY_ASSIGN(const Json added, daemon.post(kPath, body));
    const std::string name = text_at(added, "/Name");
    cli::say("Added the receiver " + name + ". Try it with `skep notify test " + name + "`.");
    if (!options.format && options.to.empty())
      cli::say(
          "It gets skep's own JSON. For ntfy, Slack, Discord or Mattermost, add it with --format "
          "instead.");
    return 0;
  });
}

Result<int> set_delay(const Daemon& daemon, const std::string& text) {
  const auto delay = model::parse_duration(text);
  if (!delay) return fail(ErrorKind::invalid, "write a duration such as 30s or 5m");
  SKEP_TRY(
      daemon.exchange(cli::Method::put, kPath, cli::compact(Json{{"Delay", delay->count()}}), {}));
  return 0;
}

void add_list(const Command& group, const Daemon& daemon) {
  const Command command =
      group.command("ls", "List the receivers, and whether they are reached").alias("list");
  cli::ListingOptions& options = command.own<cli::ListingOptions>();
  command.flag("-q,--quiet", options.quiet, "Only display names");
  command.list_format(options.format);
  command.run([&](const Strings&) -> Result<int> {
    SKEP_TRY_ASSIGN(const Json answer, daemon.get(kPath));
    std::vector<Json> rows;
    for (Json row : cli::array_at(answer, "/Receivers")) {
      row["ID"] = text_at(row, "/Name");
      row["To"] = model::join(cli::array_at(row, "/To").get<Strings>(), ", ");
      row["Waiting"] = cli::compact(row["Waiting"]);
      row["Delay"] = model::format_duration(model::Nanoseconds(cli::integer_at(answer, "/Delay")));
      rows.push_back(std::move(row));
    }
    SKEP_TRY(cli::print_listing({{"NAME", "Name"},
                                 {"FORMAT", "Format"},
                                 {"HOST", "Host"},
                                 {"TO", "To"},
                                 {"DELAY", "Delay"},
                                 {"WAITING", "Waiting"},
                                 {"FAILURE", "Failure"}},
                                rows, options));
    return 0;
  });
}

Result<int> test_receivers(const Daemon& daemon, Strings names) {
  if (names.empty()) {
    SKEP_TRY_ASSIGN(const Json answer, daemon.get(kPath));
    for (const Json& one : cli::array_at(answer, "/Receivers"))
      names.push_back(text_at(one, "/Name"));
  }
  if (names.empty())
    return fail(ErrorKind::not_found, "there is no receiver; add one with `skep notify add`");
  return cli::request_each(names, [&](const std::string& name) {
    return daemon.post(kPath + "/" + cli::url_escape(name) + "/test");
  });
}

void add_notify_commands(Command root, const Daemon& daemon) {
  const Command group = root.group("notify", "Be told when something breaks");
  add_add(group, daemon);
  add_list(group, daemon);
  group
      .command("delay",
               "Set how long a problem must last before it is told (default 1m; `ls` shows it)",
               "DURATION")
      .run([&](const Strings& words) { return set_delay(daemon, words[0]); });
  group.command("test", "Send a test message, by default to all receivers", "[NAME...]")
      .run([&](const Strings& names) { return test_receivers(daemon, names); });
  group.command("rm", "Remove receivers", "NAME [NAME...]")
      .alias("remove")
      .run([&](const Strings& names) { return cli::remove_each(daemon, kPath, names); });
}

constexpr char kExamples[] = R"text(
# Make your phone ring
skep notify add --format ntfy https://ntfy.sh/my-secret-topic
# Send mail, with the server's password out of the shell's history
skep notify add --to ops@example.com - < smtp-url.txt
# Let an outside service complain when the whole cluster is gone
skep notify add --format ping https://hc-ping.com/my-check
# See whether each receiver is reached
skep notify ls
# Hear only of problems that last five minutes
skep notify delay 5m
# Send a test message to all
skep notify test
# Stop the mail
skep notify rm mail
)text";

}  // namespace

constinit const CliFeature kCli = {.add_commands = &add_notify_commands, .examples = kExamples};

}  // namespace skep::notify
