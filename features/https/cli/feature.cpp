// `skep https`: sets up HTTPS for the services that have the label skep.https, and shows its state.
// Also prints the URLs of a stack's sites after its deploy.
// SPDX-License-Identifier: Apache-2.0
#include "features/https/feature.hpp"

#include <fmt/core.h>

#include <cstdio>
#include <nlohmann/json.hpp>
#include <set>

#include "cli/client/user_files.hpp"
#include "cli/clock.hpp"
#include "cli/commands/commands.hpp"
#include "cli/features.hpp"
#include "cli/output/converge.hpp"
#include "cli/output/listing.hpp"
#include "cli/output/terminal.hpp"
#include "core/base/text.hpp"
#include "features/https/rules/label.hpp"

namespace skep::https {
namespace {

using namespace cli;

constexpr char kHttpsPath[] = "/skep/v1/https";
constexpr char kCertificatesPath[] = "/skep/v1/https/certificates";
constexpr char kOpenAccess[] = "everybody";
constexpr model::Nanoseconds kPendingNamesWaitMax = std::chrono::seconds(30);  // for a usual order

struct SetupOptions {
  std::optional<bool> agrees, skip_check, proxy_protocol;
  std::optional<std::string> email, directory, directory_ca, image, dns, dns_keys, dns_image,
      eab_id, eab_key;
  Strings private_domains, entry_nodes, trusted, dns_domains, dns_resolvers;
};

// The body of POST /skep/v1/https/settings, with the settings that the user has named.
Result<Json> named_settings(SetupOptions options) {
  Json body = Json::object();
  for (const auto& [key, flag] : {std::pair("AgreeTOS", options.agrees),
                                  {"SkipCheck", options.skip_check},
                                  {"ProxyProtocol", options.proxy_protocol}}) {
    if (flag) body[key] = *flag;
  }
  for (const auto& [key, text] : {std::pair("Email", options.email),
                                  {"Directory", options.directory},
                                  {"Image", options.image},
                                  {"DNSProvider", options.dns},
                                  {"DNSImage", options.dns_image},
                                  {"EABKeyID", options.eab_id}}) {
    if (text) body[key] = *text;
  }
  for (const auto& [key, file] : {std::pair("DirectoryCA", options.directory_ca),
                                  {"DNSKeys", options.dns_keys},
                                  {"EABKey", options.eab_key}}) {
    if (!file) continue;
    SKEP_TRY_ASSIGN(const std::string text, file->empty() ? std::string()
                                            : key == std::string_view("DNSKeys")
                                                ? cli::read_provider_keys(*file)
                                                : cli::read_text_file(*file));
    body[key] = std::string(model::trimmed(text));
  }
  // A CDN publishes its ranges one to a line.
  if (!options.trusted.empty())
    options.trusted =
        model::split(model::replace_all(model::join(options.trusted, ","), "\n", ","), ',');
  for (auto [key, list] : {std::pair("PrivateDomains", options.private_domains),
                           {"EntryNodes", options.entry_nodes},
                           {"Trust", options.trusted},
                           {"DNSDomains", options.dns_domains},
                           {"DNSResolvers", options.dns_resolvers}}) {
    if (std::erase(list, "") > 0 || !list.empty()) body[key] = list;
  }
  if (body.empty())
    return fail(ErrorKind::invalid, "name a setting; for Let's Encrypt, --agree-tos is enough");
  return body;
}

void add_https_setup(const Command& group, const Daemon& daemon) {
  const Command command =
      group.command("setup", "Set the ACME account, or change the settings that you name");
  SetupOptions& options = command.own<SetupOptions>();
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
  command.list("--trust", options.trusted, "list",
               "The addresses of a CDN or load balancer, whose word on a visitor's address counts");
  command.flag(
      "--proxy-protocol", options.proxy_protocol,
      "Expect the PROXY protocol from the addresses in --trust, instead of X-Forwarded-For");
  command.text("--dns", options.dns, "provider",
               "lego's name for your DNS provider, for the challenge DNS-01");
  command.text("--dns-keys", options.dns_keys, "file",
               "The DNS provider's variables, as lines of NAME=VALUE");
  command.list("--dns-domain", options.dns_domains, "list",
               "A domain whose names DNS-01 proves; those of *.DOMAIN share one certificate");
  command.list("--dns-resolver", options.dns_resolvers, "list",
               "A resolver that sees the public DNS, if the managers' doesn't");
  command.text("--dns-image", options.dns_image, "string", "Another image of lego");
  command.text("--eab-id", options.eab_id, "string",
               "The key ID of the CA's external account binding");
  command.text("--eab-key-file", options.eab_key, "file",
               "The HMAC key of the CA's external account binding");
  command.run([&](const Strings&) -> Result<int> {
    SKEP_TRY_ASSIGN(const Json body, named_settings(options));
    SKEP_TRY(daemon.post(std::string(kHttpsPath) + "/settings", body));
    std::puts("Saved. `skep https ls` shows the names of the services with the label skep.https.");
    return 0;
  });
}

// Says who may reach a name, as in "everybody; /admin: password". Empty for a name without a service.
std::string access_text(const Json& name) {
  std::string text;
  for (const Json& at : array_at(name, "/Access")) {
    Strings checks;
    if (const Json& allow = array_at(at, "/Allow"); !allow.empty())
      checks.push_back(allow.size() == 1 ? text_at(allow[0], "")
                                         : fmt::format("{} ranges", allow.size()));
    if (flag_at(at, "/Password")) checks.emplace_back("password");
    if (!text_at(at, "/Login").empty()) checks.push_back("login at " + text_at(at, "/Login"));
    const std::string path = text_at(at, "/Path");
    model::append_item(text, "; ",
                       (path.empty() ? "" : path + ": ") +
                           (checks.empty() ? kOpenAccess : model::join(checks, " and ")));
  }
  return text;
}

bool is_protected(const Json& name) {
  return std::ranges::any_of(array_at(name, "/Access"), [](const Json& at) {
    return !array_at(at, "/Allow").empty() || flag_at(at, "/Password") ||
           !text_at(at, "/Login").empty();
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
      row["Access"] = access_text(row);
      row["ExpiresAt"] = text_at(row, "/ExpiresAt");
      row["ID"] = text_at(row, "/Name");
      rows.push_back(std::move(row));
    }
    if (const std::string fallback = text_at(all, "/Fallback"); !fallback.empty() && !options.quiet)
      rows.push_back({{"Name", "(all others)"},
                      {"Services", fallback},
                      {"Access", ""},
                      {"State", ""},
                      {"Issuer", ""},
                      {"ExpiresAt", ""},
                      {"Problem", ""}});
    const std::vector<Column> columns = {
        {"NAME", "Name"},     {"SERVICES", "Services"}, {"ACCESS", "Access"},  {"STATE", "State"},
        {"ISSUER", "Issuer"}, {"EXPIRES", "ExpiresAt"}, {"PROBLEM", "Problem"}};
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
          SKEP_TRY_ASSIGN(const std::string text, cli::read_text_file(file));
          pem += text + "\n";
        }
        SKEP_TRY(daemon.upload(kCertificatesPath, pem));
        return 0;
      });
  group.command("rm", "Remove the imported certificates that list a name", "NAME [NAME...]")
      .alias("remove")
      .run([&](const Strings& names) { return remove_each(daemon, kCertificatesPath, names); });
  group.command("rotate", "Replace the ACME account, the private CA and the keys of all sites")
      .run([&](const Strings&) -> Result<int> {
        SKEP_TRY(daemon.post(std::string(kHttpsPath) + "/rotate"));
        std::puts(
            "Replaced. New certificates are on their way. Give the clients of private names the "
            "new root from `skep https ca`,\n"
            "and make them distrust the old one. Replace imported certificates and the DNS "
            "provider's keys yourself.");
        return 0;
      });
  group.command("renew", "Order a new certificate now", "NAME [NAME...]")
      .run([&](const Strings& names) {
        return request_each(names, [&](const std::string& name) {
          return daemon.post(fmt::format("{}/{}/renew", kCertificatesPath, url_escape(name)));
        });
      });
}

// The state of the URLs of some services.
struct UrlStates {
  std::vector<std::string> lines;
  bool is_settled = true;     // no name is merely waiting for the proxy or its certificate
  std::string unprotected{};  // a name whose rules about access some proxy hasn't read, and why
};

// `answer` is that of GET /skep/v1/https.
UrlStates url_states(const Json& answer, const std::set<std::string>& sites) {
  UrlStates urls;
  for (const Json& name : array_at(answer, "/Names")) {
    const std::string state = text_at(name, "/State"), problem = text_at(name, "/Problem");
    std::string text = !problem.empty()   ? "needs attention: " + problem
                       : state == "valid" ? "has a valid certificate."
                                          : "is " + state + "; see `skep https ls`.";
    if (is_protected(name) && problem.empty()) text += " Access: " + access_text(name) + ".";
    const bool is_applied = flag_at(name, "/Applied");
    for (const Json& route : array_at(name, "/Routes")) {
      if (!sites.contains(text_at(route, "/Service"))) continue;
      urls.lines.push_back("https://" + text_at(name, "/Name") + text_at(route, "/Path") + " " +
                           text);
      if (problem.empty() && (state == "pending" || !is_applied)) urls.is_settled = false;
      if (is_protected(name) && !is_applied)
        urls.unprotected = text_at(name, "/Name") + " yet: " +
                           (problem.empty() ? "see `skep service ps skep-system-https`" : problem);
    }
  }
  return urls;
}

// Prints each URL of the deployed services with its state, after a short wait for pending names. Fails
// if it can't be sure that every proxy has the rules about access.
Status print_urls(const Daemon& daemon, const Deployed& deployed) {
  std::set<std::string> sites;
  for (const Json& spec : deployed.services) {
    if (!text_at(spec, "/Labels/" + std::string(kHttpsLabel)).empty())
      sites.insert(text_at(spec, "/Name"));
  }
  if (sites.empty()) return {};
  const model::WallTime deadline = now() + kPendingNamesWaitMax;
  UrlStates urls;
  const auto poll = [&]() -> Result<ProgressStep> {
    SKEP_TRY_ASSIGN(const Json answer, daemon.get(kHttpsPath));
    urls = url_states(answer, sites);
    if (urls.unprotected.empty() ? urls.is_settled || now() > std::min(deadline, deployed.deadline)
                                 : now() > deadline)
      return ProgressStep{.end = ProgressEnd::succeeded};
    return ProgressStep{{{"HTTPS", "waiting for the proxy and the certificates", {}}}};
  };
  if (const Result<ProgressEnd> end = show_progress(poll, {deployed.quiet}); !end)
    return fail(end.error().within("the stack is deployed, but the state of its sites is unknown"));
  if (!urls.unprotected.empty())
    return fail(ErrorKind::unavailable,
                "the stack is deployed, but not every proxy has the rules of " + urls.unprotected);
  for (const std::string& line : urls.lines) say(line);
  return {};
}

constexpr char kExamples[] = R"text(
# Get certificates from Let's Encrypt for all services with the label skep.https
skep https setup --agree-tos --email admin@example.com
# Sign the names below home.arpa with the cluster's private CA
skep https setup --private-domain home.arpa
# Believe the load balancer in front about the visitors' addresses
skep https setup --trust 10.0.0.2
# Get one certificate for the names of a home network, without opening a port
skep https setup --dns cloudflare --dns-keys dns.env --dns-domain '*.home.example.com'
# See each name's access rules and the state of its certificate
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
# Replace all keys after a manager was compromised
skep https rotate
)text";

}  // namespace

constinit const CliFeature kCli = {
    .add_commands = &add_https_commands,
    .examples = kExamples,
    .after_deploy = &print_urls,
};

}  // namespace skep::https
