// `skep https`: sets up HTTPS for the services that have the label skep.https, and shows its state.
// Also prints the URLs of a stack's sites after its deploy.
// SPDX-License-Identifier: Apache-2.0
#include "features/https/feature.hpp"

#include <fmt/core.h>

#include <cstdio>
#include <nlohmann/json.hpp>
#include <set>

#include "cli/clock.hpp"
#include "cli/commands/commands.hpp"
#include "cli/features.hpp"
#include "cli/output/converge.hpp"
#include "cli/output/listing.hpp"
#include "cli/output/terminal.hpp"
#include "features/https/rules/label.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/files.hpp"

namespace skep::https {
namespace {

using namespace cli;

constexpr char kHttpsPath[] = "/skep/v1/https";
constexpr char kCertificatesPath[] = "/skep/v1/https/certificates";
constexpr model::Nanoseconds kPendingNamesWaitMax = std::chrono::seconds(30);  // for a usual order

void add_https_setup(const Command& group, const Daemon& daemon) {
  struct Options {
    std::optional<bool> agrees, skip_check;
    std::optional<std::string> email, directory, directory_ca, image;
    Strings private_domains, entry_nodes;
  };
  const Command command =
      group.command("setup", "Set the ACME account, or change the settings that you name");
  Options& options = command.own<Options>();
  command.flag("--agree-tos", options.agrees, "Accept the CA's terms of service");
  command.text("--email", options.email, "string", "The address at which the CA can reach you");
  command.text("--directory", options.directory, "url", "The ACME CA (default Let's Encrypt)");
  command.text("--directory-ca", options.directory_ca, "file",
               "The root certificate of that URL, if the managers don't trust it");
  command.flag("--skip-check", options.skip_check,
               "Order certificates without checking that the names lead to this cluster");
  command.list("--private-domain", options.private_domains, "list",
               "A domain whose names the cluster's private CA signs");
  command.list("--entry-nodes", options.entry_nodes, "list",
               "A constraint for the nodes that run the proxy (default: the managers)");
  command.text("--image", options.image, "string", "Another image of HAProxy for the proxy");
  command.run([&](const Strings&) -> Result<int> {
    Json body = Json::object();
    if (options.agrees) body["AgreeTOS"] = *options.agrees;
    if (options.skip_check) body["SkipCheck"] = *options.skip_check;
    if (options.email) body["Email"] = *options.email;
    if (options.directory) body["Directory"] = *options.directory;
    if (options.image) body["Image"] = *options.image;
    if (options.directory_ca == "") {
      body["DirectoryCA"] = "";
    } else if (options.directory_ca) {
      SKEP_TRY_ASSIGN(body["DirectoryCA"], os::read_file(*options.directory_ca));
    }
    for (auto [key, list] : {std::pair("PrivateDomains", options.private_domains),
                             std::pair("EntryNodes", options.entry_nodes)}) {
      if (std::erase(list, "") > 0 || !list.empty()) body[key] = list;
    }
    if (body.empty())
      return fail(ErrorKind::invalid, "name a setting; for Let's Encrypt, --agree-tos is enough");
    SKEP_TRY(daemon.post(std::string(kHttpsPath) + "/settings", body));
    std::puts("Saved. `skep https ls` shows the names of the services with the label skep.https.");
    return 0;
  });
}

void add_https_list(const Command& group, const Daemon& daemon) {
  const Command command =
      group.command("ls", "List the names, with their certificates and problems").alias("list");
  ListingOptions& options = command.own<ListingOptions>();
  command.flag("-q,--quiet", options.quiet, "Only display names");
  command.list_format(options.format);
  command.run([&](const Strings&) -> Result<int> {
    SKEP_TRY_ASSIGN(const Json all, daemon.get(kHttpsPath));
    std::vector<Json> rows;
    for (Json row : array_at(all, "/Names")) {
      std::string services;
      for (const Json& to : array_at(row, "/Routes")) {
        model::append_item(services, ", ",
                           fmt::format("{}:{}{}", text_at(to, "/Service"), integer_at(to, "/Port"),
                                       text_at(to, "/Path")));
      }
      row["Services"] = services;
      row["ExpiresAt"] = text_at(row, "/ExpiresAt");
      row["ID"] = text_at(row, "/Name");
      rows.push_back(std::move(row));
    }
    const std::vector<Column> columns = {{"NAME", "Name"},         {"SERVICES", "Services"},
                                         {"STATE", "State"},       {"ISSUER", "Issuer"},
                                         {"EXPIRES", "ExpiresAt"}, {"PROBLEM", "Problem"}};
    SKEP_TRY(print_listing(columns, rows, options));
    return 0;
  });
}

void add_https_commands(Command root, const Daemon& daemon) {
  const Command group = root.group("https", "Manage HTTPS for services");
  add_https_setup(group, daemon);
  add_https_list(group, daemon);
  group.command("inspect", "Display the settings").run([&](const Strings&) -> Result<int> {
    SKEP_TRY_ASSIGN(const Json all, daemon.get(kHttpsPath));
    std::puts(indented(value_at(all, "/Settings")).c_str());
    return 0;
  });
  group.command("ca", "Print the root certificate of the private CA")
      .run([&](const Strings&) -> Result<int> {
        SKEP_TRY_ASSIGN(const Json all, daemon.get(kHttpsPath));
        const std::string pem = text_at(all, "/PrivateCA");
        if (pem.empty())
          return fail(ErrorKind::precondition,
                      "first run `skep https setup --private-domain NAME`");
        std::fputs(pem.c_str(), stdout);
        return 0;
      });
  group.command("import", "Use a certificate of your own for the names in it", "CHAIN [KEY]")
      .run([&](const Strings& files) -> Result<int> {
        std::string pem;
        for (const std::string& file : files) {
          SKEP_TRY_ASSIGN(const std::string text, os::read_file(file));
          pem += text + "\n";
        }
        SKEP_TRY(daemon.upload(kCertificatesPath, pem));
        return 0;
      });
  group.command("rm", "Remove the imported certificates that list a name", "NAME [NAME...]")
      .alias("remove")
      .run([&](const Strings& names) { return remove_each(daemon, kCertificatesPath, names); });
  group.command("renew", "Order a new certificate now", "NAME [NAME...]")
      .run([&](const Strings& names) {
        return request_each(names, [&](const std::string& name) {
          return daemon.post(fmt::format("{}/{}/renew", kCertificatesPath, url_escape(name)));
        });
      });
}

// One line for each URL of the services `sites`, from the answer of GET /skep/v1/https. The step is
// `waiting` while a name is pending and has no problem.
ProgressStep url_states(const Json& answer, const std::set<std::string>& sites) {
  ProgressStep step{.end = ProgressEnd::succeeded};
  for (const Json& name : array_at(answer, "/Names")) {
    const std::string state = text_at(name, "/State"), problem = text_at(name, "/Problem");
    const std::string text = !problem.empty()   ? "needs attention: " + problem
                             : state == "valid" ? "has a valid certificate."
                                                : "is " + state + "; see `skep https ls`.";
    for (const Json& route : array_at(name, "/Routes")) {
      if (!sites.contains(text_at(route, "/Service"))) continue;
      step.lines.push_back(
          {"https://" + text_at(name, "/Name") + text_at(route, "/Path"), text, {}});
      if (state == "pending" && problem.empty()) step.end = ProgressEnd::waiting;
    }
  }
  return step;
}

// Prints each URL of the deployed services with its state, after a short wait for pending names. A
// failure is only printed, because the deploy has succeeded.
void print_urls(const Daemon& daemon, const Deployed& deployed) {
  std::set<std::string> sites;
  for (const Json& spec : deployed.services) {
    if (!text_at(spec, "/Labels/" + std::string(kHttpsLabel)).empty())
      sites.insert(text_at(spec, "/Name"));
  }
  if (sites.empty()) return;
  const model::WallTime deadline = std::min(deployed.deadline, now() + kPendingNamesWaitMax);
  ProgressStep urls;
  const auto poll = [&]() -> Result<ProgressStep> {
    SKEP_TRY_ASSIGN(const Json answer, daemon.get(kHttpsPath));
    urls = url_states(answer, sites);
    if (urls.end == ProgressEnd::succeeded || now() > deadline)
      return ProgressStep{.end = ProgressEnd::succeeded};
    return ProgressStep{{{"HTTPS", "waiting for the proxy and the certificates", {}}}};
  };
  if (const Result<ProgressEnd> end = show_progress(poll, {deployed.quiet}); !end)
    say("WARNING: can't read the state of the stack's URLs: " + end.error().message, stderr);
  for (const ProgressLine& line : urls.lines) say(line.name + " " + line.text);
}

constexpr char kExamples[] = R"text(
# Get certificates from Let's Encrypt for all services with the label skep.https
skep https setup --agree-tos --email admin@example.com
# Sign the names below home.arpa with the cluster's private CA
skep https setup --private-domain home.arpa
# See when each certificate expires, or why there is none
skep https ls
# See which CA is set
skep https inspect
# Print the root that the clients of private names must trust
skep https ca
# Use a wildcard certificate that you have bought
skep https import fullchain.pem key.pem
# Go back to certificates that skep orders
skep https rm '*.example.com'
# Try again now that port 80 is open
skep https renew shop.example.com
)text";

}  // namespace

constinit const CliFeature kCli = {
    .add_commands = &add_https_commands,
    .examples = kExamples,
    .ports_label = kHttpsLabel,
    .after_deploy = &print_urls,
};

}  // namespace skep::https
