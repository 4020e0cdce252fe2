// `skep machine upgrade` and `reboot`: restart one node after the other, while the cluster is healthy.
//
// The managers' view lags behind a restart: a node stays Ready for as long as its lease lasts. So
// the machine itself must say that it is back, before the managers are asked.
// SPDX-License-Identifier: Apache-2.0
#include <nlohmann/json.hpp>

#include "cli/clock.hpp"
#include "cli/commands/swarm_lock.hpp"
#include "cli/features.hpp"
#include "cli/machine/cluster_lock.hpp"
#include "cli/machine/commands.hpp"
#include "cli/output/terminal.hpp"
#include "core/base/time_text.hpp"
#include "sdk/os/files.hpp"

namespace skep::cli::machine {
namespace {

// The cluster must be healthy in this many checks in a row, a second apart. Together they take
// longer than a node's heartbeat timeout and a round of network probes, and so catch a daemon or
// task that fails right after its start.
constexpr int kHealthyChecks = 7;

// `machine upgrade` and `machine reboot` share the code that restarts the nodes one by one. This
// struct holds the steps and settings in which the two commands differ.
struct Restart {
  // Returns whether the machine needs the restart, or an error that says why it can't be restarted.
  // Changes nothing.
  std::function<Result<bool>(Machine&)> is_needed;
  std::function<Status()> prepare;  // if set, it runs once, before the first restart
  std::function<Status(Machine&)> run;
  bool may_pause_cluster = false;  // if it has so few managers that this can't be avoided
  bool stops_tasks = false;
  bool awaits_jobs = false;  // of the node, because the restart would end them
  std::string advice;        // after a failure; the nodes that weren't restarted follow it
};

// Upgrades or reboots nodes one after the other. The constructor's arguments must outlive this
// object.
class Rolling {
 public:
  Rolling(const Daemon& manager, ClusterLock& lock, const Options& options, const Restart& restart)
      : manager_(manager), lock_(lock), options_(options), restart_(restart) {}

  Status run(const Nodes& nodes) {
    SKEP_TRY(ask_for_key(nodes));
    SKEP_TRY_ASSIGN(const Context context, manager_.context());
    SKEP_TRY_ASSIGN(Machines machines, reach_nodes(context, nodes, options_.timeout));
    SKEP_TRY_ASSIGN(start_, read_health(manager_));
    SKEP_TRY_ASSIGN(const Nodes all, read_nodes(manager_));
    Strings pending(nodes.size());  // each node's name, for as long as it needs a restart
    SKEP_TRY(on_each(machines, [&](Machine& machine, size_t i) -> Status {
      SKEP_TRY_ASSIGN(const bool is_needed, restart_.is_needed(machine));
      if (is_needed) pending[i] = nodes[i].name;
      if (is_needed && has_few_managers(all)) SKEP_TRY(can_spare(all, nodes[i]));
      return unlock(machine, nodes[i]);  // an interrupted run may have left it locked
    }));
    for (size_t i = 0; i < nodes.size(); ++i) {
      if (pending[i].empty()) continue;
      Status status = await_turn(machines[i], nodes[i]);
      if (status && !std::exchange(has_begun_, true) && restart_.prepare)
        SKEP_TRY(restart_.prepare());
      if (status && restart_.stops_tasks) status = vacate(nodes[i]);
      if (status)
        status = spare_node(
            manager_, nodes[i].id,
            restart_.stops_tasks ? CliFeature::Outage::of_machine : CliFeature::Outage::of_skepd);
      if (status) status = machines[i].expect([&] { return lock_.renew(); });
      if (status) {
        pending[i].clear();
        status = restart(machines[i], nodes[i]);
      }
      if (!status) return stop(status.error().within(nodes[i].name), pending);
    }
    // Check the cluster's health even if no node needed a restart: an earlier run of this command
    // may have stopped after restarting the last node.
    return has_begun_ ? Status() : machines.at(0).expect([&] { return may_go_on(); });
  }

 private:
  // Asks the user for the unlock key, although an administrator can read it from the API. This
  // makes sure that the user has a copy, because a restart may lock the last manager that could
  // show the key.
  Status ask_for_key(const Nodes& nodes) {
    SKEP_TRY_ASSIGN(const Json answer, manager_.get("/swarm/unlockkey"));
    const std::string key = text_at(answer, "/UnlockKey");
    if (key.empty() || std::ranges::none_of(nodes, &Node::is_manager)) return {};
    SKEP_TRY_ASSIGN(unlock_key_, read_unlock_key(STDIN_FILENO));
    if (unlock_key_ == key) return {};
    return fail(
        ErrorKind::denied,
        "restarted managers need the unlock key: enter the one that `skep swarm unlock-key` shows");
  }

  Status unlock(Machine& machine, const Node& node) const {
    // Send the unlock key only to managers. A worker could claim to be locked in order to get the
    // key.
    if (!node.is_manager || machine.facts().state != "locked") return {};
    machine.report("unlocking");
    SKEP_TRY(machine.run("skep swarm unlock", unlock_key_));
    return machine.survey();
  }

  Status can_spare(const Nodes& nodes, const Node& node) const {
    return restart_.may_pause_cluster && has_few_managers(nodes) ? Status()
                                                                 : keeps_quorum(nodes, node.id);
  }

  Status check_health() const {
    SKEP_TRY_ASSIGN(const Health health, read_health(manager_));
    return is_healthy(health, start_,
                      options_.ignore_problems ? OldProblems::ignore : OldProblems::count);
  }

  Status may_go_on() const {
    return check_health().map_error([](const Error& error) {
      return Error{error.kind, error.message + ": mend that first, or pass --ignore-problems"};
    });
  }

  Status runs_no_job(const Node& node) const {
    SKEP_TRY_ASSIGN(const Json tasks, read_tasks(manager_, node));
    for (const Json& task : tasks) {
      if (task.contains("JobIteration") &&
          model::is_among(text_at(task, "/Status/State"), "starting running"))
        return fail(ErrorKind::busy, "it runs a job: raise --timeout, or end the job with --force");
    }
    return {};
  }

  Status await_turn(Machine& machine, const Node& node) const {
    if (restart_.awaits_jobs && node.is_ready)
      SKEP_TRY(machine.wait_until([&] { return runs_no_job(node); }));
    return machine.expect([&]() -> Status {
      SKEP_TRY(machine.survey());  // the login may have ended while other nodes had their turn
      SKEP_TRY_ASSIGN(const Nodes nodes, read_nodes(manager_));
      SKEP_TRY(can_spare(nodes, node));
      // If the node is already down, don't require a healthy cluster: restarting the node can't
      // make anything worse.
      const Node* current = find_node(nodes, node.id);
      return current && !current->is_ready ? Status() : may_go_on();
    });
  }

  Status vacate(const Node& node) const {
    for (const VolumeKeeper* keeper : volume_keepers())
      SKEP_TRY(keeper->vacate(manager_, node.id, VolumeKeeper::Absence::reboot));
    return {};
  }

  Status is_back(Machine& machine, const Node& node) const {
    SKEP_TRY(machine.survey());
    SKEP_TRY(unlock(machine, node));
    const Error away{ErrorKind::unavailable,
                     "it isn't back in the cluster: see `journalctl -u skepd` on it"};
    if (machine.facts().state != "active") return fail(away);
    // On a manager, this command succeeds only once the manager has caught up with the leader.
    if (node.is_manager && !machine.run("skep node inspect self")) return fail(away);
    SKEP_TRY_ASSIGN(const Node seen, read_node(manager_, node.id));
    return is_up(seen) ? Status() : fail(away);
  }

  Status restart(Machine& machine, const Node& node) const {
    SKEP_TRY_ASSIGN(const EngineClient engine, manager_.client());
    engine.dialer().expect_outages();
    SKEP_TRY(restart_.run(machine));
    SKEP_TRY(machine.wait_until([&] { return is_back(machine, node); }));
    int passed = 0;
    SKEP_TRY(machine.wait_until([&]() -> Status {
      const Status health = check_health();
      passed = health ? passed + 1 : 0;
      if (!health) return health;
      if (passed >= kHealthyChecks) return is_back(machine, node);
      return fail(ErrorKind::unavailable,
                  "the cluster must stay healthy for a moment: see `skep status`");
    }));
    machine.report("healthy");
    return {};
  }

  Status stop(const Error& error, Strings pending) const {
    Strings lines = {error.message};
    std::erase(pending, "");
    if (has_begun_) lines.push_back(restart_.advice);
    if (has_begun_ && !pending.empty())
      lines.push_back("Remaining nodes: " + model::join(pending, " "));
    return refuse_if_any(lines);
  }

  const Daemon& manager_;
  ClusterLock& lock_;
  const Options& options_;
  const Restart& restart_;
  std::string unlock_key_;
  Health start_;
  bool has_begun_ = false;
};

// Takes the lock for `command`, and returns the named nodes as they are afterwards: the command that
// held the lock may have changed them.
Result<Nodes> lock_and_select(ClusterLock& lock, const std::string& command, const Daemon& manager,
                              const Strings& names) {
  SKEP_TRY(select_nodes(manager, names));  // refuses a wrong daemon or name before any change
  SKEP_TRY(lock.acquire(command));
  return select_nodes(manager, names);
}

Status hold_feature_level(ClusterLock& lock, bool holds) {
  return lock.update_spec([&](Json& spec) { spec["Orchestration"]["HoldFeatureLevel"] = holds; });
}

// Refuses a downgrade to a version that can't read the cluster's state. Also refuses a downgrade
// without an explicit --archive, because the user may not have meant it.
Status check_downgrade(const Archive& archive, const Json& swarm, const Nodes& nodes,
                       const Options& options) {
  if (archive.feature_level < integer_at(swarm, "/FeatureLevel")) {
    return fail(ErrorKind::precondition,
                "skep " + archive.version +
                    " can't read this cluster's state any more: name a newer --archive");
  }
  for (const Node& node : nodes) {
    if (!options.archives.empty() || !is_older(archive.version, node.version)) continue;
    return refuse_if_any({node.name + " runs skep " + node.version +
                          ", which is newer than this one: to go back, pass --archive " +
                          archive.path});
  }
  return {};
}

std::string snapshot_name() {
  const std::string time = model::time_text_nine(now());
  return "skep-" + model::replace_all(time.substr(0, time.find('.')), ":", "") + ".snapshot";
}

Status reboot(Machine& machine) {
  const std::string ending = machine.facts().boot_id;
  machine.report("rebooting");
  const Result<std::string> asked = machine.run("systemctl reboot");
  // The reboot may end the connection before the answer arrives.
  if (!asked && asked.error().kind != ErrorKind::unknown_outcome) return fail(asked.error());
  return machine.wait_until([&]() -> Status {
    SKEP_TRY_ASSIGN(const std::string boot_id, machine.run("cat /proc/sys/kernel/random/boot_id"));
    if (!boot_id.starts_with(ending)) return {};
    return fail(ErrorKind::unavailable, "it is shutting down: see `systemctl list-jobs` on it");
  });
}

}  // namespace

Status upgrade_machines(const Daemon& selected, const Options& options, const Strings& names) {
  Archives archives;
  SKEP_TRY(archives.read(options.archives));
  ClusterLock lock(selected);
  SKEP_TRY_ASSIGN(const Nodes nodes, lock_and_select(lock, "upgrade", selected, names));
  SKEP_TRY_ASSIGN(const Json swarm, selected.get("/swarm"));
  const auto check_archives = [&]() -> Status {
    for (const Archive& archive : archives.all())
      SKEP_TRY(check_downgrade(archive, swarm, nodes, options));
    return {};
  };
  SKEP_TRY(check_archives());
  Restart upgrade{.may_pause_cluster = true,  // for a few seconds, and no container stops
                  .advice =
                      "The upgrade has stopped. Run it again to go on, or go back with `skep "
                      "machine upgrade --ignore-problems --archive OLD`."};
  upgrade.is_needed = [&](Machine& machine) -> Result<bool> {
    if (machine.facts().installed == Installed::package)
      return fail(ErrorKind::precondition,
                  "it has skep's .deb: upgrade it with apt and name only other nodes, or switch it "
                  "to the archive");
    SKEP_TRY(machine.check());
    SKEP_TRY_ASSIGN(const Archive archive, archives.obtain(machine.facts().architecture));
    if (archive.build != machine.facts().build) return true;
    machine.report("already runs " + archive.path);
    return false;
  };
  upgrade.prepare = [&]() -> Status {
    SKEP_TRY(check_archives());  // again, for those that were downloaded
    for (const CliFeature* feature : cli_features()) {
      if (feature->before_upgrade)
        SKEP_TRY(feature->before_upgrade(selected, archives.all().front().feature_level));
    }
    const std::string path = options.snapshot.value_or(snapshot_name());
    if (flag_at(swarm, "/Spec/Orchestration/HoldFeatureLevel") && access(path.c_str(), F_OK) == 0) {
      say("This upgrade has begun earlier, so " + path + " stays as it is.");
      return {};
    }
    SKEP_TRY(save_snapshot(selected, path, options.passphrase_file));
    return hold_feature_level(lock, /*holds=*/true);
  };
  upgrade.run = [&](Machine& machine) -> Status {
    SKEP_TRY_ASSIGN(const Archive archive, archives.obtain(machine.facts().architecture));
    return machine.install(archive);
  };
  SKEP_TRY(Rolling(selected, lock, options, upgrade).run(nodes));
  if (!names.empty()) {
    say("To finish the upgrade, run the command without names. Until then each node can go back.");
    return {};
  }
  SKEP_TRY(hold_feature_level(lock, /*holds=*/false));
  say("All nodes run skep " + archives.all().front().version + ".");
  return {};
}

Status reboot_machines(const Daemon& selected, const Options& options, const Strings& names) {
  const std::string own_boot = os::read_or_empty("/proc/sys/kernel/random/boot_id");
  const auto is_needed = [&](Machine& machine) -> Result<bool> {
    if (own_boot.starts_with(machine.facts().boot_id))
      return fail(ErrorKind::precondition,
                  "its reboot would end this command: run it on another computer");
    if (options.ignore_problems) return true;
    const Result<std::string> checked = machine.run("PATH=$PATH:/opt/skep/bin skepd --check 2>&1");
    if (checked) return true;
    return fail(checked.error().kind,
                checked.error().message + "; mend that first, or pass --ignore-problems");
  };
  const Restart restart{
      .is_needed = is_needed,
      .run = &reboot,
      .may_pause_cluster = options.force,
      .stops_tasks = true,
      .awaits_jobs = !options.force,
      .advice = "The reboots have stopped. To go on, name the nodes that remain."};
  ClusterLock lock(selected);
  SKEP_TRY_ASSIGN(const Nodes nodes, lock_and_select(lock, "reboot", selected, names));
  SKEP_TRY(Rolling(selected, lock, options, restart).run(nodes));
  say("Tasks don't move back by themselves: `skep service rebalance SERVICE` spreads them again.");
  return {};
}

}  // namespace skep::cli::machine
