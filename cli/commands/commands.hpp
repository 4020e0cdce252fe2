// The command families. Each function adds one to the grammar; `session` must outlive the grammar.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "cli/client/daemon.hpp"
#include "cli/grammar/grammar.hpp"
#include "cli/output/listing.hpp"

namespace skep::cli {

void add_system_commands(Command root, const Session& session);    // version, info
void add_swarm_commands(Command root, const Session& session);     // swarm ...
void add_snapshot_commands(Command root, const Session& session);  // snapshot save, restore
void add_node_commands(Command root, const Session& session);      // node ...
void add_service_commands(Command root, const Session& session);   // service ...
void add_stack_commands(Command root, const Session& session);     // stack ...
void add_import_commands(Command root, const Session& session);    // import ...
void add_plugin_commands(Command root, const Session& session);    // plugin ...
void add_network_commands(Command root, const Session& session);   // network ls, inspect
void add_net_commands(Command root, const Session& session);       // net check, trace
void add_volume_commands(Command root, const Session& session);    // volume ...
void add_file_commands(Command root, const Session& session);      // config ..., secret ...
void add_user_commands(Command root, const Session& session);      // user ...
void add_ui_command(Command root, const Session& session);         // ui
void add_event_commands(Command root, const Session& session);     // events
void add_inspect_commands(Command root, const Session& session);   // inspect
void add_volume_copy_commands(const Command& group,
                              const Session& session);  // backup, restore, move
// Adds an "inspect" that searches only one kind of object, e.g. "image".
void add_inspect_of(Command parent, std::string_view kind, const Session& session);
// These are available at the root and, as in docker, under "container" and "image" too.
void add_container_commands(Command parent, const Session& session);  // stop, kill, rm, wait
void add_container_list(Command parent, std::string_view name, const Session& session);
void add_log_command(Command parent, const Session& session);
void add_service_logs(const Command& group, const Session& session);  // service logs
// Gives `command` the options of `service logs`. The action prints those of all services that it gets.
Action declare_service_logs(const Command& command, const Session& session);
// As `service ls`. Returns the exit code.
Result<int> list_services(const ListingOptions& listing, const Words& filters,
                          const Session& session);
void add_stats_command(Command root, const Session& session);
void add_status_command(Command root, const Session& session);
void add_exec_command(Command parent, const Session& session);
void add_run_command(Command parent, const Session& session);
// Pulls the image, and says so on standard error.
Status pull_missing_image(const Daemon& daemon, const std::string& text);
void add_image_commands(Command root, const Session& session);  // images, pull, rmi, image ...

}  // namespace skep::cli
