// `skep user`: manages the accounts of the people and programs that may use the API over TCP.
//
// `user add` writes an archive for `docker context import`, with the only copy of the user's
// private key. So the file is created before the account, is readable only by the file's owner, and
// never overwrites another file.
// SPDX-License-Identifier: Apache-2.0
#include <archive.h>
#include <archive_entry.h>
#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <memory>
#include <nlohmann/json.hpp>

#include "cli/clock.hpp"
#include "cli/commands/commands.hpp"
#include "cli/output/listing.hpp"
#include "cli/values.hpp"
#include "core/base/time_text.hpp"
#include "core/rules/roles.hpp"
#include "sdk/os/descriptor.hpp"

namespace skep::cli {
namespace {

constexpr char kUsersPath[] = "/skep/v1/users";

// `first`, which is a manager's tcp://ADDRESS:PORT, and then the other managers' addresses with that port.
Result<Strings> hosts_of_managers(const Daemon& daemon, const std::string& first) {
  SKEP_TRY_ASSIGN(const Json nodes, daemon.get("/nodes"));
  Strings hosts = {first};
  for (const Json& node : nodes) {
    const std::string address = text_at(node, "/ManagerStatus/Addr");
    const std::string host =
        "tcp://" + address.substr(0, address.rfind(':')) + first.substr(first.rfind(':'));
    if (!address.empty() && host != first) hosts.push_back(host);
  }
  std::sort(hosts.begin() + 1, hosts.end());
  return hosts;
}

// Writes a docker context as a tar archive. `issued` is the daemon's response, with the user's key.
Status write_docker_context(int file, const std::string& name, const Strings& hosts,
                            const Json& issued) {
  const std::pair<const char*, std::string> members[] = {
      {"meta.json", context_json({.name = name, .hosts = hosts})},
      {"tls/docker/ca.pem", text_at(issued, "/CA")},
      {"tls/docker/cert.pem", text_at(issued, "/Certificate")},
      {"tls/docker/key.pem", text_at(issued, "/Key")}};
  const std::unique_ptr<archive, decltype(&archive_write_free)> tar(archive_write_new(),
                                                                    &archive_write_free);
  bool good = archive_write_set_format_ustar(tar.get()) == ARCHIVE_OK &&
              archive_write_open_fd(tar.get(), file) == ARCHIVE_OK;
  for (const auto& [path, text] : members) {
    const std::unique_ptr<archive_entry, decltype(&archive_entry_free)> entry(archive_entry_new(),
                                                                              &archive_entry_free);
    archive_entry_set_pathname(entry.get(), path);
    archive_entry_set_mode(entry.get(), AE_IFREG | 0600);
    archive_entry_set_size(entry.get(), static_cast<la_int64_t>(text.size()));
    good = good && archive_write_header(tar.get(), entry.get()) == ARCHIVE_OK &&
           archive_write_data(tar.get(), text.data(), text.size()) >= 0;
  }
  if (good && archive_write_close(tar.get()) == ARCHIVE_OK) return {};
  return fail(ErrorKind::internal, std::string("can't write the context (") +
                                       std::strerror(archive_errno(tar.get())) + "); remove user " +
                                       name + " and add it again");
}

// The stacks and grants of `user add`, `grant` and `revoke`.
struct ScopeOptions {
  Strings stacks, names, grants;

  void declare(const Command& command) {
    command.list("--stack", stacks, "list",
                 "A stack of the user, or a pattern such as 'shop-pr-*'");
    command.list("--https", names, "list",
                 "A name that those stacks may serve, such as '*.example.com'");
  }
  std::string query() const {
    std::string text;
    for (const std::string& stack : stacks) text += "&stack=" + url_escape(stack);
    for (const std::string& name : names)
      text += "&grant=https:" + url_escape(model::lower_case(name));
    for (const std::string& grant : grants) text += "&grant=" + url_escape(grant);
    return text;
  }
};

void add_scope_command(const Command& group, const Daemon& daemon, const char* verb,
                       const char* about) {
  const Command command = group.command(verb, about, "NAME [GRANT...]");
  ScopeOptions& scope = command.own<ScopeOptions>();
  scope.declare(command);
  command.run([&daemon, &scope, verb](const Strings& arguments) -> Result<int> {
    scope.grants.assign(arguments.begin() + 1, arguments.end());
    if (scope.query().empty())
      return fail(ErrorKind::invalid, "name a grant such as port:8080, or use --stack or --https");
    return request_each({arguments[0]}, [&](const std::string& name) {
      return daemon.post(std::string(kUsersPath) + "/" + url_escape(name) + "/" + verb + "?" +
                         scope.query());
    });
  });
}

void add_user_add(const Command& group, const Daemon& daemon) {
  struct Options {
    std::optional<std::string> role;
    std::optional<std::string> output;
    std::optional<std::string> address;
    ScopeOptions scope;
  };
  const Command command =
      group.command("add", "Add a user, and write a docker context for it", "NAME");
  Options& options = command.own<Options>();
  command.text("--role", options.role, "string", "read, deploy or admin (required)");
  options.scope.declare(command);
  command.list("--grant", options.scope.grants, "list",
               "Something else that those stacks may use, such as port:8080 or network:shared");
  command.text("--address", options.address, "string",
               "The host name at which the user reaches a manager (default: this one's address)");
  command.text("-o,--output", options.output, "string",
               "The file to create (default NAME.dockercontext)");
  command.run([&](const Strings& arguments) -> Result<int> {
    const std::string& name = arguments[0];
    SKEP_TRY(model::validate_user_name(name));
    if (!model::parse_role(options.role.value_or(""))) {
      return fail(ErrorKind::invalid, "--role must be read, deploy or admin");
    }
    const std::string path = options.output.value_or(name + ".dockercontext");
    const Descriptor file(::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
    if (!file)
      return fail(ErrorKind::invalid, "can't create " + path + ": " + std::strerror(errno));
    const Result<Json> issued =
        daemon.post(std::string(kUsersPath) + "/" + name + "?role=" + *options.role +
                    options.scope.query() + "&address=" + url_escape(options.address.value_or("")));
    Strings hosts;
    const Status written = issued.and_then([&](const Json& key) {
      hosts = {text_at(key, "/Host")};
      // This is the only copy of the key, so it is written even if the others can't be listed.
      if (!options.address) hosts = hosts_of_managers(daemon, hosts[0]).value_or(hosts);
      return write_docker_context(file.get(), name, hosts, key);
    });
    if (!written) ::unlink(path.c_str());
    SKEP_TRY(written);
    std::printf(
        "%s holds the key of %s, who must be able to reach %s. To use it, run this with skep or "
        "docker:\n\n    skep context import skep-%s %s\n",
        path.c_str(), name.c_str(), model::join(hosts, " or ").c_str(), name.c_str(), path.c_str());
    return 0;
  });
}

void add_user_list(const Command& group, const Daemon& daemon) {
  const Command command = group.command("ls", "List users").alias("list");
  ListingOptions& options = command.own<ListingOptions>();
  command.flag("-q,--quiet", options.quiet, "Only display names");
  command.list_format(options.format);
  command.run([&](const Strings&) -> Result<int> {
    SKEP_TRY_ASSIGN(const Json users, daemon.get(kUsersPath));
    std::vector<Json> rows(users.begin(), users.end());
    for (Json& row : rows) {
      const auto created = model::parse_time(text_at(row, "/CreatedAt")).value_or(now());
      row["CreatedAt"] = human_duration(now() - created) + " ago";
      row["ID"] = text_at(row, "/Name");
      for (const char* list : {"Stacks", "Grants"})
        row[list] = model::join(array_at(row, std::string("/") + list).get<Strings>(), ", ");
    }
    const std::vector<Column> columns = {{"NAME", "Name"},
                                         {"ROLE", "Role"},
                                         {"STACKS", "Stacks"},
                                         {"GRANTS", "Grants"},
                                         {"CREATED", "CreatedAt"}};
    SKEP_TRY(print_listing(columns, rows, options));
    return 0;
  });
}

}  // namespace

void add_user_commands(Command root, const Daemon& daemon) {
  const Command group = root.group("user", "Manage the users of the API's TCP listener");
  add_user_add(group, daemon);
  add_user_list(group, daemon);
  add_scope_command(group, daemon, "grant", "Let a user of some stacks use more");
  add_scope_command(group, daemon, "revoke", "Take a grant or a stack away from a user");
  group.command("rm", "Remove users, and end their connections", "NAME [NAME...]")
      .alias("remove")
      .run([&](const Strings& names) { return remove_each(daemon, kUsersPath, names); });
}

}  // namespace skep::cli
