// skep, the command line: declares every family of commands, then runs the one that was named.
//
// Syntax and columns match docker's, so `skep` can be typed in its place. This file only lists the
// families; each declares its own grammar, in a file of commands/ that is named after it. New commands
// are only those of the cluster and those that docker lacks; the rest is left to the docker client.
// SPDX-License-Identifier: Apache-2.0
#include <cstdio>
#include <nlohmann/json.hpp>

#include "cli/commands/commands.hpp"
#include "cli/grammar/grammar.hpp"
#include "cli/output/terminal.hpp"
#include "cli/playground/commands.hpp"
#include "core/model/printable.hpp"

int main(int argc, char** argv) {
  using namespace skep::cli;
  escape_standard_streams();
  Session session;
  Grammar grammar("skep", "A container cluster", "skep version " SKEP_VERSION);
  const Command root = grammar.root();
  root.text("-H,--host", session.host, "string",
            "Daemon socket to connect to (default SKEP_HOST, then DOCKER_HOST, then "
            "unix:///run/skep/skep.sock)");
  root.text("--node", session.node, "string",
            "Have the daemon, a manager, send the command to this node");
  add_system_commands(root, session);
  add_swarm_commands(root, session);
  add_snapshot_commands(root, session);
  add_node_commands(root, session);
  add_service_commands(root, session);
  add_stack_commands(root, session);
  add_import_commands(root, session);
  add_network_commands(root, session);
  add_net_commands(root, session);
  add_volume_commands(root, session);
  add_file_commands(root, session);
  add_user_commands(root, session);
  add_ui_command(root, session);
  add_plugin_commands(root, session);
  add_inspect_commands(root, session);
  add_event_commands(root, session);
  add_stats_command(root, session);
  add_status_command(root, session);
  add_image_commands(root, session);

  add_container_list(root, "ps", session);
  add_container_commands(root, session);
  add_log_command(root, session);
  add_exec_command(root, session);
  add_run_command(root, session);
  const Command containers = root.group("container", "Manage containers");
  add_container_list(containers, "ls", session);
  add_container_commands(containers, session);
  add_log_command(containers, session);
  add_exec_command(containers, session);
  add_run_command(containers, session);
  add_inspect_of(containers, "container", session);

  const std::string of_containers =
      "attach commit cp create diff export pause port rename restart start top unpause "
      "update";
  containers.leave_to_docker(of_containers + " prune stats");
  root.leave_to_docker(of_containers +
                       " build builder buildx checkpoint compose context history "
                       "load login logout manifest push save search tag trust");

  add_playground_commands(grammar.library_app());
  try {
    return grammar.parse_and_run(argc, argv);
  } catch (const nlohmann::json::exception& wrong) {  // with --node, a worker writes the answer
    std::fprintf(stderr, "the daemon's answer can't be read: %s\n",
                 skep::model::printable(wrong.what()).c_str());
    return 1;
  }
}
