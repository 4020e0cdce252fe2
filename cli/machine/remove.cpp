// `skep machine rm`: drains and demotes nodes, has them leave, and uninstalls skep.
//
// A node's row is removed last, because a second run needs its ssh target.
// SPDX-License-Identifier: Apache-2.0
#include <nlohmann/json.hpp>

#include "cli/client/contexts.hpp"
#include "cli/commands/stored_images.hpp"
#include "cli/features.hpp"
#include "cli/machine/cluster_lock.hpp"
#include "cli/machine/commands.hpp"
#include "cli/machine/known_machines.hpp"
#include "cli/output/terminal.hpp"
#include "cli/values.hpp"

namespace skep::cli::machine {
namespace {

std::string short_list(const Strings& names) {
  constexpr size_t kCharactersMax = 300;
  return ellipsis(model::join(names, ", "), kCharactersMax);
}

// Fails with `precondition` if removing the node would lose data that only this node has, or if the
// node's volumes can't be listed.
Status check_volumes(const Daemon& manager, const Node& node, const Options& options) {
  if (options.abandon_volumes || node.is_absent) return {};
  const Result<Json> volumes = manager.on_node(node.id).get("/volumes");
  if (!volumes) {
    return fail(ErrorKind::precondition, "its volumes can't be listed (" + volumes.error().message +
                                             "): bring it back, or pass --abandon-volumes");
  }
  SKEP_TRY_ASSIGN(const Json records, manager.get("/skep/v1/volume-records?node=" + node.id));
  Strings names = volumes_at_stake(records, *volumes);
  for (const VolumeKeeper* keeper : volume_keepers()) {
    SKEP_TRY_ASSIGN(const Strings covered, keeper->covers(manager, node.id));
    for (const std::string& name : covered) std::erase(names, name);
  }
  if (names.empty()) return {};
  return fail(ErrorKind::precondition, "it has local volumes or writable bind mounts (" +
                                           short_list(names) +
                                           "): move volumes with `skep volume move`, delete spare "
                                           "ones with `skep volume rm`, or leave the "
                                           "data behind with --abandon-volumes");
}

// Fails with `precondition` if the node has standalone containers (from `docker run`), because
// uninstalling skep would remove them.
Status check_containers(Machine& machine, const Options& options) {
  if (options.force || machine.facts().installed == Installed::no) return {};
  const Result<std::string> listed = machine.run(R"(skep ps -a --format 'any={{.Names}}'
      skep ps -a --format 'task={{.Names}}' --filter label=com.docker.swarm.task.id)");
  if (!listed) {
    return fail(ErrorKind::precondition, "its containers can't be listed (" +
                                             listed.error().message +
                                             "): start skepd, or pass --force");
  }
  Strings names = values_of(*listed, "any");
  for (const std::string& task : values_of(*listed, "task")) std::erase(names, task);
  if (names.empty()) return {};
  return fail(ErrorKind::precondition, "it has standalone containers (" + short_list(names) +
                                           "): remove them, or pass --force to have that done");
}

// Returns a manager that isn't among the nodes being removed (`leaving`). Prefers `selected`.
Result<Daemon> lasting_manager(const Daemon& selected, const Nodes& all, const Nodes& leaving) {
  SKEP_TRY_ASSIGN(const Json info, selected.get("/info"));
  if (!find_node(leaving, text_at(info, "/Swarm/NodeID"))) {
    SKEP_TRY(selected.stay_on_machine());  // a failover could choose a manager that is leaving
    return selected;
  }
  SKEP_TRY_ASSIGN(const auto known, selected.context().and_then(&known_machines));
  for (const Node& node : all) {
    const Result<SshTarget> target = SshTarget::parse(node.ssh_target);
    if (node.is_reachable && target && known.contains(target->url()) &&
        !find_node(leaving, node.id))
      return Daemon{.host = target->url()};
  }
  return fail(
      ErrorKind::precondition,
      "this computer could reach no manager afterwards: remove the workers first, or promote "
      "one of them, or introduce another manager with `skep machine add`");
}

// Succeeds once the node holds no cluster volume, and runs only tasks of services with the label
// skep.on-drain=stay.
Status is_vacated(const Daemon& manager, const Node& node) {
  SKEP_TRY_ASSIGN(const Json tasks, read_tasks(manager, node));
  SKEP_TRY_ASSIGN(const std::string label, filters_value({"label=skep.on-drain=stay"}));
  SKEP_TRY_ASSIGN(const Json services, manager.get("/services?filters=" + label));
  std::set<std::string> staying;
  for (const Json& service : services) staying.insert(text_at(service, "/ID"));
  for (const Json& task : tasks) {
    if (staying.contains(text_at(task, "/ServiceID"))) continue;
    if (model::is_among(text_at(task, "/Status/State"), "starting running"))
      return fail(ErrorKind::busy, "it still runs tasks: see `skep node ps " + node.id + "`");
  }
  SKEP_TRY_ASSIGN(const Json volumes, manager.get("/volumes"));
  for (const Json& volume : array_at(volumes, "/Volumes")) {
    for (const Json& use : array_at(volume, "/ClusterVolume/PublishStatus")) {
      if (text_at(use, "/NodeID") == node.id)
        return fail(ErrorKind::busy,
                    "it still has a cluster volume: see `skep volume ls --cluster`");
    }
  }
  return {};
}

Status drain(const Daemon& manager, Machine& machine, const Node& node) {
  if (!node.is_ready) return {};
  machine.report("draining");
  SKEP_TRY(set_node_field(manager, node.id, "Availability", "drain"));
  return machine.wait_until([&] { return is_vacated(manager, node); });
}

// Fails while a stored image may be only on this node. The managers check that too, but they wait
// only briefly, and not for an unreachable node. Its copies aren't counted in the list.
Status has_no_last_copy(const Daemon& manager, const Node& node) {
  if (!node.is_manager) return {};
  SKEP_TRY_ASSIGN(const Json images, manager.get(kStoredImagesPath));
  for (const Json& image : images) {
    if (integer_at(image, "/Copies") != (node.is_reachable ? 1 : 0)) continue;
    return fail(ErrorKind::busy, "it may have the only copy of the stored image " +
                                     text_at(image, "/Name") +
                                     ": push that image again, or pass --force");
  }
  return {};
}

// Demotes the node if it is a manager, and waits until it is a worker. The quorum needn't be
// checked here, because the managers refuse a demotion that would break it.
Status demote(const Daemon& manager, Machine& machine, const Node& node) {
  if (!node.is_manager) return {};
  machine.report("demoting");
  SKEP_TRY(machine.expect([&] { return set_node_field(manager, node.id, "Role", "worker"); }));
  return machine.wait_until([&]() -> Status {
    SKEP_TRY_ASSIGN(const Node seen, read_node(manager, node.id));
    if (!seen.is_manager) return {};
    return fail(ErrorKind::busy, "it is still a manager: see `skep status`");
  });
}

// Leaves the cluster and uninstalls skep in a single script, so that both steps finish even if the
// ssh connection is lost.
Status leave_and_uninstall(Machine& machine) {
  const Facts& facts = machine.facts();
  std::string script;
  if (facts.state == "stopped") script += "systemctl start skepd\n";
  if (facts.is_member()) script += "said=$(skep swarm leave --force)\n";
  if (facts.installed == Installed::archive) script += "said=$(/opt/skep/uninstall)\n";
  if (facts.installed == Installed::package) script += "said=$(dpkg --purge skep)\n";
  machine.report("leaving and uninstalling");
  SKEP_TRY(machine.run(script));
  return {};
}

// Returns the id of the node that goes last if no other nodes than `leaving` exist, and "" otherwise.
std::string last_node_of(const Nodes& all, const Nodes& leaving) {
  const bool all_leave = std::ranges::all_of(
      all, [&](const Node& one) { return find_node(leaving, one.id) != nullptr; });
  return all_leave ? leaving.back().id : "";
}

// One run of the command.
struct Removal {
  Status remove(Machine& machine, const Node& node, ClusterLock& lock) const {
    SKEP_TRY(machine.expect([&] { return lock.renew(); }));
    SKEP_TRY_ASSIGN(const Health before, read_health(manager));
    for (const VolumeKeeper* keeper : volume_keepers()) {
      const Status moved = keeper->vacate(manager, node.id, VolumeKeeper::Absence::for_good);
      if (!moved && !abandon_volumes)
        return fail(moved.error().kind,
                    moved.error().message + "; or leave the data behind with --abandon-volumes");
      if (!moved) say("WARNING: " + moved.error().message, stderr);
    }
    if (node.id != last_node)
      SKEP_TRY(spare_node(manager, node.id, CliFeature::Outage::of_machine));
    SKEP_TRY(drain(manager, machine, node));
    if (node.id == last_node) {
      lock.release();  // while there still is a manager
      return leave_and_uninstall(machine);
    }
    if (last_node.empty() && node.is_ready) SKEP_TRY(await_replacements(machine, node, before));
    if (!force) SKEP_TRY(machine.wait_until([&] { return has_no_last_copy(manager, node); }));
    SKEP_TRY(machine.expect([&] { return lock.renew(); }));
    // Remove the node from the CLI context before demoting it. If the context still pointed at a
    // demoted manager, the user couldn't run this command again after a failure.
    SKEP_TRY_ASSIGN(Nodes after, read_nodes(manager));
    for (Node& one : after) one.is_manager &= one.id != node.id;
    SKEP_TRY(refresh_context(context.name, after));
    SKEP_TRY(demote(manager, machine, node));
    SKEP_TRY(leave_and_uninstall(machine));
    SKEP_TRY(manager.del("/nodes/" + url_escape(node.id) + "?force=1"));
    return {};
  }

  Status await_replacements(Machine& machine, const Node& node, const Health& before) const {
    // Problems that the cluster had before this command began are normally ignored. Count them if
    // the node is already drained, because an earlier run of this command may have caused them by
    // draining it.
    const OldProblems old = node.is_drained ? OldProblems::count : OldProblems::ignore;
    const auto have_moved = [&]() -> Status {
      SKEP_TRY_ASSIGN(const Health health, read_health(manager));
      return is_healthy(health, before, old);
    };
    const Status moved = force ? machine.expect(have_moved) : machine.wait_until(have_moved);
    if (moved) return {};
    if (force) {
      say("WARNING: " + moved.error().message, stderr);
      return {};
    }
    return fail(ErrorKind::precondition,
                "without it, " + moved.error().message +
                    ": pass --force, or keep it with `skep node update --availability active " +
                    node.id + "`");
  }

  Daemon manager;
  Context context;
  std::string last_node;  // its id, if the whole cluster ends
  bool force = false;
  bool abandon_volumes = false;
};

}  // namespace

Status remove_machines(const Daemon& selected, const Options& options, const Strings& names) {
  SKEP_TRY_ASSIGN(Nodes nodes, select_nodes(selected, names));
  SKEP_TRY_ASSIGN(Nodes all, select_nodes(selected, {}));
  Removal removal{.last_node = last_node_of(all, nodes),
                  .force = options.force,
                  .abandon_volumes = options.abandon_volumes};
  const bool ends_cluster = !removal.last_node.empty();
  if (ends_cluster && !options.force) {
    return fail(ErrorKind::precondition,
                "without these nodes the cluster ends, with all its services and secrets: pass "
                "--force if you want that");
  }
  SKEP_TRY_ASSIGN(removal.context, selected.context());
  SKEP_TRY_ASSIGN(removal.manager,
                  lasting_manager(selected, all, Nodes(nodes.begin(), nodes.end() - ends_cluster)));
  ClusterLock lock(removal.manager);
  SKEP_TRY(lock.acquire("rm"));
  // The nodes may have changed during the wait for the lock.
  SKEP_TRY_ASSIGN(nodes, select_nodes(selected, names));
  SKEP_TRY_ASSIGN(all, select_nodes(selected, {}));
  if (last_node_of(all, nodes) != removal.last_node)
    return fail(ErrorKind::conflict, "the cluster's nodes have just changed: try again");
  Result<Machines> machines = reach_nodes(removal.context, nodes, options.timeout);
  if (!machines) {
    return fail(
        machines.error().kind,
        machines.error().message + "\nFor a machine that is gone for good, use `skep node rm`.");
  }
  SKEP_TRY(on_each(*machines, [&](Machine& machine, size_t i) -> Status {
    SKEP_TRY(check_volumes(removal.manager, nodes[i], options));
    return check_containers(machine, options);
  }));

  for (const Node& node : nodes) {  // no task may move to a node that is removed next
    if (!node.is_drained)
      SKEP_TRY(set_node_field(removal.manager, node.id, "Availability", "pause"));
  }
  for (size_t i = 0; i < nodes.size(); ++i) {
    const Status removed = removal.remove((*machines)[i], nodes[i], lock);
    if (!removed) return refuse_if_any({removed.error().within(nodes[i].name).message});
    SKEP_TRY(forget_machine((*machines)[i].target().url()));
    (*machines)[i].report("removed");
  }
  std::erase_if(all, [&](const Node& one) { return find_node(nodes, one.id) != nullptr; });
  if (std::ranges::count_if(all, &Node::is_manager) == 2) say(advice_on_few_managers(all));
  const Context& context = removal.context;
  if (!ends_cluster || context.name == kDefaultContext || !context.made_by_skep) return {};
  return remove_context(context.name);
}

}  // namespace skep::cli::machine
