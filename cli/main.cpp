// The entry point of the `skep` CLI: registers all commands, then runs the one that the user named.
//
// Syntax and output match docker's, so `skep` can be typed in its place. This file only lists the
// command groups; each declares its options in its own file in commands/. Add a command only if it
// concerns the cluster or docker lacks it; the rest is left to the docker client.
// SPDX-License-Identifier: Apache-2.0
#include <cstdio>
#include <nlohmann/json.hpp>

#include "cli/commands/commands.hpp"
#include "cli/features.hpp"
#include "cli/grammar/grammar.hpp"
#include "cli/linux_tools.hpp"
#include "cli/output/terminal.hpp"
#include "core/base/printable.hpp"

namespace skep::cli {
namespace {

// The commands on containers, which Docker has both at the top and in a group.
void add_docker_commands(const Command& root, Daemon& daemon) {
  add_container_list(root, "ps", daemon);
  add_container_commands(root, daemon);
  add_log_command(root, daemon);
  add_exec_command(root, daemon);
  add_run_command(root, daemon);
  add_copy_command(root, daemon);
  const Command containers = root.group("container", "Manage containers");
  add_container_list(containers, "ls", daemon);
  add_container_commands(containers, daemon);
  add_log_command(containers, daemon);
  add_exec_command(containers, daemon);
  add_run_command(containers, daemon);
  add_copy_command(containers, daemon);
  add_inspect_of(containers, "container", daemon);

  const std::string of_containers =
      "attach commit create diff export pause port rename restart start top unpause "
      "update";
  containers.leave_to_docker(of_containers + " prune stats");
  root.leave_to_docker(of_containers +
                       " build builder buildx checkpoint compose history "
                       "load login logout manifest push save search tag trust");
}

}  // namespace
}  // namespace skep::cli

int main(int argc, char** argv) {
  using namespace skep::cli;
  escape_standard_streams();
  Daemon daemon;
  Grammar grammar("skep", "A container cluster", "skep version " SKEP_VERSION);
  const Command root = grammar.root();
  add_connection_flags(root, daemon);
  root.text("--node", daemon.node, "string",
            "Have the daemon, a manager, send the command to this node");
  add_system_commands(root, daemon);
  add_context_commands(root, daemon);
  add_swarm_commands(root, daemon);
  add_snapshot_commands(root, daemon);
  add_node_commands(root, daemon);
  add_machine_commands(root, daemon);
  add_service_commands(root, daemon);
  add_stack_commands(root, daemon);
  add_import_commands(root, daemon);
  add_network_commands(root, daemon);
  add_net_commands(root, daemon);
  add_volume_commands(root, daemon);
  add_file_commands(root, daemon);
  add_user_commands(root, daemon);
  for (const skep::CliFeature* feature : skep::cli_features()) {
    if (feature->add_commands) feature->add_commands(root, daemon);
  }
  add_ui_command(root, daemon);
  const Command plugins = root.group("plugin", "Manage and develop plugins");
  for (const skep::CliFeature* feature : skep::cli_features()) {
    if (feature->add_plugin_commands) feature->add_plugin_commands(plugins, daemon);
  }
  add_plugin_commands(plugins, daemon);
  add_inspect_commands(root, daemon);
  add_event_commands(root, daemon);
  add_stats_command(root, daemon);
  add_status_command(root, daemon);
  add_image_commands(root, daemon);
  add_docker_commands(root, daemon);
  const std::string_view tool_examples = add_linux_tools(grammar, plugins);
  add_help_examples(grammar);
  grammar.add_examples(tool_examples);
  for (const skep::CliFeature* feature : skep::cli_features())
    grammar.add_examples(feature->examples);
  try {
    return grammar.parse_and_run(argc, argv);
  } catch (const nlohmann::json::exception& wrong) {  // with --node, a worker writes the answer
    std::fprintf(stderr, "the daemon's answer can't be read: %s\n",
                 skep::model::printable(wrong.what()).c_str());
    return 1;
  }
}
