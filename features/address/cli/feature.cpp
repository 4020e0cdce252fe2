// `skep address` and its subcommands. Each waits until the leader says that its change has had its effect.
// SPDX-License-Identifier: Apache-2.0
#include "features/address/feature.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "cli/client/user_files.hpp"
#include "cli/clock.hpp"
#include "cli/commands/task_rows.hpp"
#include "cli/features.hpp"
#include "cli/output/converge.hpp"
#include "cli/output/listing.hpp"
#include "cli/output/terminal.hpp"
#include "core/base/printable.hpp"

namespace skep::address {
namespace {

using cli::Command, cli::Daemon, cli::Json, cli::ProgressEnd, cli::ProgressStep, cli::Strings,
    cli::text_at;

const std::string kPath = "/skep/v1/addresses";
constexpr std::chrono::minutes kWaitMax{4};  // a job may take three
constexpr std::chrono::seconds kReleaseWaitMax{20};

// Null if there is none.
Result<Json> read_address(const Daemon& daemon, const std::string& name) {
  SKEP_TRY_ASSIGN(const Json all, daemon.get(kPath));
  const auto own = std::find_if(all.begin(), all.end(),
                                [&](const Json& one) { return text_at(one, "/Name") == name; });
  return own == all.end() ? Json() : *own;
}

bool leads_to(const Json& address, const std::string& node) {
  const Json& nodes = cli::array_at(address, "/NodeIDs");
  return std::find(nodes.begin(), nodes.end(), node) != nodes.end();
}

// Prints the last lines of the job that has failed, which only an administrator can read.
void show_job(const Daemon& daemon, const Json& address) {
  const std::string job = text_at(address, "/Job");
  const Result<std::string> filters = cli::filters_value({"service=" + job});
  const Result<Json> tasks =
      job.empty() ? Json::array() : daemon.get("/tasks?filters=" + filters.value_or(""));
  if (tasks) std::fputs(cli::last_failures_text(daemon, *tasks, {}).c_str(), stderr);
}

// Returns the address once it is in place. Errors: conflict if an attempt fails; cancelled after Ctrl-C.
Result<Json> await_address(const Daemon& daemon, const std::string& name) {
  const model::WallTime deadline = cli::now() + kWaitMax;
  Json address;
  const auto poll = [&]() -> Result<ProgressStep> {
    SKEP_TRY_ASSIGN(address, read_address(daemon, name));
    const std::string state = text_at(address, "/State");
    if (state == "moving" && cli::now() < deadline)
      return ProgressStep{
          {{name, "moving to " + model::printable(text_at(address, "/Nodes")), {}}}};
    return ProgressStep{.end = ProgressEnd::succeeded};
  };
  SKEP_TRY_ASSIGN(const ProgressEnd end, cli::show_progress(poll, {}));
  const std::string state = text_at(address, "/State");
  if (state == "ok") return address;
  if (end == ProgressEnd::waiting || state == "moving")
    return fail(ErrorKind::cancelled,
                "address " + name + " is still moving; see `skep address ls`");
  show_job(daemon, address);
  return fail(ErrorKind::conflict, state == "failed"
                                       ? text_at(address, "/Problem")
                                       : "address " + name + " was removed meanwhile");
}

int tell(const Json& address) {
  cli::say(text_at(address, "/Address") + " leads to " + text_at(address, "/Nodes") + ".");
  return 0;
}

struct AddOptions {
  std::optional<std::string> ip, dns, provider, image, keys_file;
  bool is_on_lan = false;
  Strings constraints;
};

Result<int> add_address(const Daemon& daemon, const AddOptions& options, const Strings& arguments) {
  const std::string& name = arguments[0];
  Json body = {{"Name", name},
               {"IP", options.ip.value_or("")},
               {"DNS", options.dns.value_or("")},
               {"LAN", options.is_on_lan},
               {"Provider", options.provider.value_or("")},
               {"Image", options.image.value_or("")},
               {"Command", Strings(arguments.begin() + 1, arguments.end())},
               {"Constraints", options.constraints}};
  if (options.keys_file) {
    SKEP_TRY_ASSIGN(body["Keys"], cli::read_provider_keys(*options.keys_file));
  }
  SKEP_TRY_ASSIGN(const Json before, read_address(daemon, name));
  SKEP_TRY(daemon.post(kPath, body));
  const Result<Json> address = await_address(daemon, name);
  if (address) return tell(*address);
  const bool is_new = before.is_null() || text_at(before, "/State") == "removing";
  if (address.error().kind != ErrorKind::conflict) return fail(address.error());
  if (!is_new)
    return fail(address.error().within("address " + name + " goes back to its earlier settings"));
  SKEP_TRY_ASSIGN(const Json failed, read_address(daemon, name));
  SKEP_TRY(daemon.del(kPath + "/" + cli::url_escape(name)));
  return fail(ErrorKind::conflict,
              "address " + name + " wasn't added: " +
                  (text_at(failed, "/Job").empty() ? address.error().message
                                                   : "its job has failed, as shown above"));
}

Result<int> inspect_addresses(const Daemon& daemon, const Strings& names,
                              const std::optional<std::string>& format) {
  std::vector<Json> found;
  for (const std::string& name : names) {
    SKEP_TRY_ASSIGN(found.emplace_back(), read_address(daemon, name));
    if (found.back().is_null())
      return fail(ErrorKind::not_found, "no such address: " + name + "; see `skep address ls`");
  }
  return cli::print_objects(found, format).map([] { return 0; });
}

Result<int> move_address(const Daemon& daemon, const Strings& arguments) {
  SKEP_TRY_ASSIGN(const Json answer, daemon.post(kPath + "/" + cli::url_escape(arguments[0]) +
                                                 "/move?to=" + cli::url_escape(arguments[1])));
  SKEP_TRY_ASSIGN(const Json address, await_address(daemon, arguments[0]));
  if (leads_to(address, text_at(answer, "/To"))) return tell(address);
  return fail(ErrorKind::conflict, arguments[1] + " couldn't take it, so it leads to " +
                                       text_at(address, "/Nodes") +
                                       "; check that both are on one LAN");
}

Result<int> remove_address(const Daemon& daemon, const Strings& arguments) {
  const std::string& name = arguments[0];
  SKEP_TRY_ASSIGN(Json address, read_address(daemon, name));
  SKEP_TRY(daemon.del(kPath + "/" + cli::url_escape(name)));
  if (cli::integer_at(address, "/TTL") > 0)
    cli::say("The records of " + text_at(address, "/Address") + " stay as they are.");
  const model::WallTime deadline = cli::now() + kReleaseWaitMax;
  const auto poll = [&]() -> Result<ProgressStep> {
    SKEP_TRY_ASSIGN(address, read_address(daemon, name));
    return ProgressStep{.end = address.is_null() || cli::now() > deadline ? ProgressEnd::succeeded
                                                                          : ProgressEnd::waiting};
  };
  SKEP_TRY(cli::show_progress(poll, {.quiet = true}));
  if (!address.is_null())
    return fail(
        ErrorKind::conflict,
        text_at(address, "/Former") +
            " may still have the address, and drops it once it is back; see `skep node ls`");
  cli::say(name);
  return 0;
}

void add_address_commands(Command root, const Daemon& daemon) {
  const Command group = root.group("address", "Keep an address on a node that is up");
  const Command add =
      group.command("add", "Add an address, or give one new settings", "NAME [COMMAND...]");
  AddOptions& options = add.own<AddOptions>();
  add.text("--ip", options.ip, "ip", "An IPv4 address that moves from node to node");
  add.text("--dns", options.dns, "name", "A name that gets an A record for each fit node");
  add.flag("--lan", options.is_on_lan, "The nodes share a LAN, and answer ARP for the address");
  add.text("--provider", options.provider, "string",
           "hetzner with --ip; lexicon's name for your provider with --dns");
  add.text("--image", options.image, "string",
           "The image that runs COMMAND, or another image of the provider's program");
  add.text("--keys-file", options.keys_file, "file",
           "The provider's variables, as lines of NAME=VALUE; - for standard input");
  add.list("--constraint", options.constraints, "list",
           "Which nodes may have it, as for a service");
  add.run([&](const Strings& arguments) { return add_address(daemon, options, arguments); });

  const Command ls = group.command("ls", "List the addresses, and where they lead").alias("list");
  cli::ListingOptions& listing = ls.own<cli::ListingOptions>();
  ls.list_format(listing.format);
  ls.run([&](const Strings&) -> Result<int> {
    SKEP_TRY_ASSIGN(const Json all, daemon.get(kPath));
    SKEP_TRY(cli::print_listing({{"NAME", "Name"},
                                 {"ADDRESS", "Address"},
                                 {"BY", "By"},
                                 {"NODES", "Nodes"},
                                 {"STATE", "State"},
                                 {"PROBLEM", "Problem"}},
                                {all.begin(), all.end()}, listing));
    return 0;
  });
  const Command inspect = group.command(
      "inspect", "Display detailed information on one or more addresses", "NAME [NAME...]");
  auto& format = inspect.own<std::optional<std::string>>();
  inspect.text("-f,--format", format, "string", "Format output: 'json' or a Go template");
  inspect.run([&](const Strings& names) { return inspect_addresses(daemon, names, format); });
  group.command("move", "Move an address to another node", "NAME NODE")
      .run([&](const Strings& arguments) { return move_address(daemon, arguments); });
  group.command("rm", "Remove an address", "NAME")
      .alias("remove")
      .run([&](const Strings& arguments) { return remove_address(daemon, arguments); });
}

// An address that has no other node stays, and is down with this one.
Status move_addresses_off(const Daemon& daemon, const std::string& node,
                          CliFeature::Outage outage) {
  const Result<Json> all = daemon.get(kPath);
  if (!all && all.error().kind == ErrorKind::not_found)
    return {};  // the manager is yet to be upgraded
  SKEP_TRY(all);
  if (all->empty()) return {};
  SKEP_TRY(daemon.post(kPath + "-spare?node=" + node));
  std::chrono::seconds cached{};
  for (const Json& before : *all) {
    if (!leads_to(before, node)) continue;
    const std::string name = text_at(before, "/Name");
    const Result<Json> address = await_address(daemon, name);
    if (!address) return fail(address.error().within("address " + name + " must move first"));
    if (leads_to(*address, node)) {
      cli::say("WARNING: no other node can have address " + name + ", so it stays on this one.",
               stderr);
      continue;
    }
    tell(*address);
    cached = std::max(cached, std::chrono::seconds(cli::integer_at(*address, "/TTL")));
  }
  // Visitors who have the old records are served until the machine stops.
  if (outage == CliFeature::Outage::of_skepd || cached.count() == 0) return {};
  const model::WallTime end = cli::now() + cached;
  const auto poll = [&]() -> Result<ProgressStep> {
    return ProgressStep{{{"DNS", "waiting for cached records to expire", {}}},
                        cli::now() < end ? ProgressEnd::waiting : ProgressEnd::succeeded};
  };
  SKEP_TRY_ASSIGN(const ProgressEnd waited, cli::show_progress(poll, {}));
  return waited == ProgressEnd::succeeded ? Status() : fail(ErrorKind::cancelled, "interrupted");
}

constexpr char kExamples[] = R"text(
# Keep a free address of your LAN on a node that is up
skep address add shop --ip 192.0.2.100 --lan
# The same with a floating IP of Hetzner Cloud
skep address add shop --ip 203.0.113.7 --provider hetzner --keys-file hetzner.env
# Keep a record in DNS for each node that is up
skep address add shop --dns shop.example.com --provider cloudflare --keys-file cloudflare.env
# See where each leads
skep address ls
# Print one address's node
skep address inspect --format '{{.Nodes}}' shop
# Take it to another node
skep address move shop node2
# Give it up
skep address rm shop
)text";

}  // namespace

constinit const CliFeature kCli = {.add_commands = &add_address_commands,
                                   .examples = kExamples,
                                   .spare_node = &move_addresses_off};

}  // namespace skep::address
