// The functions that register skep's commands with the command-line parser (Grammar), one for each
// group of commands, such as `skep node ...`. Their `daemon` argument must outlive the Grammar.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "cli/client/daemon.hpp"
#include "cli/grammar/grammar.hpp"
#include "cli/output/listing.hpp"

namespace skep::cli {

// The options that every `ls` has: --quiet, --filter and --format.
struct LsOptions {
  ListingOptions listing;
  Strings filters;

  void declare(const Command& command, std::string_view about_quiet = "Only display IDs") {
    command.flag("-q,--quiet", listing.quiet, about_quiet);
    command.filters(filters);
    command.list_format(listing.format);
  }
};

void add_connection_flags(Command root, Daemon& daemon);         // --host, --context, --tls...
void add_context_commands(Command root, const Daemon& daemon);   // context ...
void add_system_commands(Command root, const Daemon& daemon);    // version, info
void add_swarm_commands(Command root, const Daemon& daemon);     // swarm ...
void add_snapshot_commands(Command root, const Daemon& daemon);  // snapshot save, restore
void add_node_commands(Command root, const Daemon& daemon);      // node ...
void add_machine_commands(Command root, const Daemon& daemon);   // machine ...
void add_service_commands(Command root, const Daemon& daemon);   // service ...
void add_stack_commands(Command root, const Daemon& daemon);     // stack ...
void add_import_commands(Command root, const Daemon& daemon);    // import ...
void add_plugin_commands(Command group, const Daemon& daemon);   // plugin ...
void add_network_commands(Command root, const Daemon& daemon);   // network ls, inspect
void add_net_commands(Command root, const Daemon& daemon);       // net check, trace
void add_volume_commands(Command root, const Daemon& daemon);    // volume ...
void add_file_commands(Command root, const Daemon& daemon);      // config ..., secret ...
void add_user_commands(Command root, const Daemon& daemon);      // user ...
void add_ui_command(Command root, const Daemon& daemon);         // ui
void add_event_commands(Command root, const Daemon& daemon);     // events
void add_inspect_commands(Command root, const Daemon& daemon);   // inspect
void add_volume_copy_commands(const Command& group,
                              const Daemon& daemon);  // backup, restore, move
// Adds an "inspect" that searches only one kind of object, e.g. "image".
void add_inspect_of(Command parent, std::string_view kind, const Daemon& daemon);
// These commands exist at the top level and, as in docker, under "container" and "image" too.
void add_container_commands(Command parent, const Daemon& daemon);  // stop, kill, rm, wait
void add_container_list(Command parent, std::string_view name, const Daemon& daemon);
void add_log_command(Command parent, const Daemon& daemon);
void add_service_logs(const Command& group, const Daemon& daemon);  // service logs
// Gives `command` the options of `service logs`. Returns an action that prints the logs of the
// services that its arguments name.
Action declare_service_logs(const Command& command, const Daemon& daemon);
// Prints services as `service ls` does. Returns the exit code.
Result<int> list_services(const LsOptions& options, const Daemon& daemon);
void add_stats_command(Command root, const Daemon& daemon);
void add_status_command(Command root, const Daemon& daemon);
void add_copy_command(Command parent, const Daemon& daemon);
void add_exec_command(Command parent, const Daemon& daemon);
void add_run_command(Command parent, const Daemon& daemon);
// Implements `snapshot save`. If `passphrase_file` is unset, it asks the user for the passphrase.
Status save_snapshot(const Daemon& daemon, const std::string& path,
                     const std::optional<std::string>& passphrase_file);
// Pulls the image named `text`, which the node lacks, and reports that on standard error.
Status pull_missing_image(const Daemon& daemon, const std::string& text);
void add_image_commands(Command root, const Daemon& daemon);  // images, pull, rmi, image ...
// Gives each command the examples for its --help. Call it after all commands have been added.
void add_help_examples(Grammar& grammar);

// Saves the cluster's state to `path`, and returns its size in bytes. `body` is the API's request.
Result<uint64_t> download_snapshot(const Daemon& daemon, const Json& body, const std::string& path);

}  // namespace skep::cli
