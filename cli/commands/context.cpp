// `skep context`, and the global flags that choose a daemon. The contexts are docker's own. These
// commands exist because docker can't give a context several managers, and may not be installed.
// SPDX-License-Identifier: Apache-2.0
#include <archive.h>
#include <archive_entry.h>

#include <nlohmann/json.hpp>

#include "cli/commands/commands.hpp"
#include "cli/output/terminal.hpp"

namespace skep::cli {
namespace {

constexpr size_t kContextMemberBytesMax = 1 << 20;

// Reads the archive that `skep user add` or `docker context export` has written.
Result<Context> read_context_archive(const std::string& path) {
  const std::unique_ptr<archive, decltype(&archive_read_free)> tar(archive_read_new(),
                                                                   &archive_read_free);
  archive_read_support_format_tar(tar.get());
  std::string meta;
  TlsSettings tls;
  archive_entry* entry = nullptr;
  int status = archive_read_open_filename(tar.get(), path == "-" ? nullptr : path.c_str(), BUFSIZ);
  while (status == ARCHIVE_OK &&
         (status = archive_read_next_header(tar.get(), &entry)) == ARCHIVE_OK) {
    std::string text(kContextMemberBytesMax, '\0');
    const la_ssize_t size = archive_read_data(tar.get(), text.data(), text.size());
    if (size != archive_entry_size(entry) || archive_entry_pathname(entry) == nullptr) break;
    text.resize(static_cast<size_t>(size));
    const std::string name = archive_entry_pathname(entry);
    if (name == "meta.json") meta = text;
    for (const auto& [file, pem] : kTlsFiles) {
      if (name == std::string("tls/docker/") + file) tls.*pem = text;
    }
  }
  Result<Context> context = parse_context(meta);
  if (status != ARCHIVE_EOF || !context)
    return fail(ErrorKind::invalid,
                "can't read " + path + " as a context; `skep user add` writes one");
  tls.verify = !context->tls;
  if (!tls.ca.empty() || !tls.key.empty()) context->tls = tls;
  return context;
}

Result<int> add_context(const std::string& name, Context context) {
  if (read_context(name))
    return fail(ErrorKind::conflict,
                "the context " + name + " exists; `skep context rm` removes it");
  context.name = name;
  for (std::string& host : context.hosts) {
    SKEP_TRY_ASSIGN(const DaemonAddress address, DaemonAddress::parse(host, context.tls));
    host = address.url;
  }
  SKEP_TRY(save_context(context));
  say(name);
  return 0;
}

Result<int> print_contexts(const Daemon& daemon, const ListingOptions& listing) {
  SKEP_TRY_ASSIGN(std::vector<Context> all, list_contexts());
  const Result<Context> used = daemon.context();
  if (!used) say("WARNING: " + used.error().message, stderr);
  const bool uses_none = used && used->name == kDefaultContext;
  all.insert(all.begin(), uses_none ? *used : Context{kDefaultContext, {kLocalHost}});
  std::vector<Json> rows;
  for (const Context& context : all) {
    const bool is_used = used && used->name == context.name;
    rows.push_back({{"ID", context.name},
                    {"Name", context.name + (is_used && !listing.format ? " *" : "")},
                    {"Current", is_used},
                    {"Description", context.description},
                    {"Hosts", model::join(context.hosts, ",")}});
  }
  SKEP_TRY(print_listing({{"NAME", "Name"}, {"DESCRIPTION", "Description"}, {"HOSTS", "Hosts"}},
                         rows, listing));
  return 0;
}

Result<int> switch_context(const std::string& name) {
  SKEP_TRY(use_context(name));
  say(name);
  for (const char* variable : {"SKEP_HOST", "DOCKER_HOST", "DOCKER_CONTEXT"}) {
    if (environment_value(variable).empty()) continue;
    say(std::string("WARNING: ") + variable + " is set, and overrides the current context", stderr);
    return 0;
  }
  SKEP_TRY_ASSIGN(const Context used, Daemon().context());
  if (used.name != name)
    say("WARNING: on a node, skep needs --context for a context that docker has made", stderr);
  return 0;
}

}  // namespace

void add_connection_flags(Command root, Daemon& daemon) {
  ConnectionFlags& flags = daemon.flags;
  root.text("-H,--host", daemon.host, "string",
            "Daemon to connect to: unix://, ssh:// or tcp:// (default SKEP_HOST, DOCKER_HOST, the "
            "context, or unix:///run/skep/skep.sock)");
  root.text("-c,--context", flags.context, "string",
            "Context to use (default DOCKER_CONTEXT, or that of `skep context use`)");
  root.flag("--tls", flags.tls, "Use TLS; implied by --tlsverify");
  root.flag("--tlsverify", flags.tls_verify, "Use TLS, and verify the daemon's certificate");
  root.text("--tlscacert", flags.tls_files[0], "string",
            "Trust only this CA (default ca.pem in DOCKER_CERT_PATH or ~/.docker)");
  root.text("--tlscert", flags.tls_files[1], "string", "Your certificate (default cert.pem there)");
  root.text("--tlskey", flags.tls_files[2], "string", "Your key (default key.pem there)");
}

void add_context_commands(Command root, const Daemon& daemon) {
  const Command group = root.group("context", "Manage the clusters that you can connect to");
  group.leave_to_docker("export inspect show update");

  const Command create =
      group.command("create", "Create a context with these managers", "NAME HOST [HOST...]");
  auto& description = create.own<std::optional<std::string>>();
  create.text("--description", description, "string", "Description of the context");
  create.run([&](const Strings& words) -> Result<int> {
    Context context{.hosts = Strings(words.begin() + 1, words.end()),
                    .description = description.value_or("")};
    for (const std::string& host : context.hosts) {
      SKEP_TRY_ASSIGN(const Destination one, choose_destination(host, daemon.flags));
      if (one.context.tls) context.tls = one.context.tls;
    }
    return add_context(words[0], context);
  });

  group
      .command("import", "Create a context from a user's file, with its manager or with these",
               "NAME FILE|- [HOST...]")
      .run([](const Strings& words) -> Result<int> {
        SKEP_TRY_ASSIGN(Context context, read_context_archive(words[1]));
        if (words.size() > 2) context.hosts.assign(words.begin() + 2, words.end());
        return add_context(words[0], context);
      });

  const Command list = group.command("ls", "List contexts").alias("list");
  ListingOptions& listing = list.own<ListingOptions>();
  list.flag("-q,--quiet", listing.quiet, "Only display names");
  list.list_format(listing.format);
  list.run([&](const Strings&) { return print_contexts(daemon, listing); });

  group.command("use", "Set the current context of skep and docker", "NAME")
      .run([](const Strings& words) { return switch_context(words[0]); });
  group.command("rm", "Remove contexts, and their keys", "NAME [NAME...]")
      .alias("remove")
      .run([](const Strings& names) {
        return request_each(names, [](const std::string& name) -> Result<Json> {
          SKEP_TRY(remove_context(name));
          return Json();
        });
      });
}

}  // namespace skep::cli
