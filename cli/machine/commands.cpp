// Declares `skep machine` and its options.
// SPDX-License-Identifier: Apache-2.0
#include "cli/machine/commands.hpp"

namespace skep::cli {

void add_machine_commands(Command root, const Daemon& daemon) {
  const Command group = root.group("machine", "Install, upgrade, reboot and remove nodes over ssh");
  machine::Options& options = group.own<machine::Options>();
  auto& timeout_ns = group.own<std::optional<int64_t>>();
  const auto declare = [&](const char* name, const char* about, const char* usage, auto* action) {
    const Command command = group.command(name, about, usage);
    command.duration("--timeout", timeout_ns, "Time for each step on each machine (default 10m)");
    command.run([&daemon, &options, &timeout_ns, action](const Strings& arguments) -> Result<int> {
      if (timeout_ns) options.timeout = model::Nanoseconds(*timeout_ns);
      if (options.timeout.count() <= 0)
        return fail(ErrorKind::invalid, "--timeout must be positive");
      if (daemon.node)
        return fail(ErrorKind::invalid, "--node doesn't apply: name machines as arguments");
      SKEP_TRY(action(daemon, options, arguments));
      return 0;
    });
    return command;
  };

  const Command add = declare("add", "Install skep on machines, and form or join a cluster",
                              "USER@HOST [USER@HOST...]", &machine::add_machines);
  add.text(
      "--advertise-addr", options.choices.advertise, "string",
      "Network between the nodes: an interface, a subnet, or \"public\" (default: that of ssh)");
  add.text("--context-name", options.context_name, "string",
           "Context of the cluster; a new name forms a new cluster (default: the current one, or "
           "\"skep\")");
  add.list("--default-addr-pool", options.choices.address_pools, "list",
           "Addresses for a new cluster's overlay networks (default 10.0.0.0/8)");
  add.text("--role", options.choices.role, "string",
           "Role of the joining nodes: \"manager\" or \"worker\" (default: three managers in all)");

  const Command upgrade = declare("upgrade", "Install another version of skep, node by node",
                                  "[NODE...]", &machine::upgrade_machines);
  upgrade.text("--snapshot", options.snapshot, "string",
               "Save the cluster's state to this file first (default \"skep-TIME.snapshot\")");
  upgrade.text("--passphrase-file", options.passphrase_file, "string",
               "Take the snapshot's passphrase from the first line of this file");

  const Command reboot =
      declare("reboot", "Reboot machines, node by node", "[NODE...]", &machine::reboot_machines);
  reboot.flag("--force", options.force,
              "Don't wait for jobs, and reboot one of fewer than three managers");

  const Command remove = declare("rm", "Take nodes out of the cluster, and uninstall skep",
                                 "NODE [NODE...]", &machine::remove_machines);
  remove.alias("remove");
  remove.flag("--abandon-volumes", options.abandon_volumes,
              "Remove nodes that have local volumes or writable bind mounts");
  remove.flag("--force", options.force,
              "Go on despite standalone containers, tasks that can't move, or the cluster's end");

  for (const Command& command : {add, upgrade}) {
    command.list("--archive", options.archives, "list",
                 "Archive to install, one for each architecture (default: this version's)");
  }
  for (const Command& command : {upgrade, reboot}) {
    command.flag("--ignore-problems", options.ignore_problems,
                 "Go on despite the problems that the cluster has at the start");
  }
}

}  // namespace skep::cli
