// `skep import --take-over`: moves one machine's volumes and services from Docker to skep.
//
// Volumes are copied, so the user can return to Docker, and Docker and skep never share a folder.
// Each copy is renamed into place when it is complete. After the last copy, the node gets the label
// `left-swarm`, without which no imported task runs there.
// SPDX-License-Identifier: Apache-2.0
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <nlohmann/json.hpp>

#include "cli/import/steps.hpp"
#include "cli/output/terminal.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/json.hpp"
#include "sdk/os/process.hpp"

namespace skep::cli {
namespace {

// Whether one of the service's mounts has `volume` as its source, or has a template such as
// "data-{{.Task.Slot}}" that could expand to that name.
bool may_mount(const Json& service, const std::string& volume) {
  return std::ranges::any_of(array_at(service, "/Spec/TaskTemplate/ContainerSpec/Mounts"),
                             [&](const Json& mount) {
                               const std::string source = text_at(mount, "/Source");
                               if (source.find("{{") == source.npos) return source == volume;
                               return volume.starts_with(source.substr(0, source.find("{{"))) &&
                                      volume.ends_with(source.substr(source.rfind('}') + 1));
                             });
}

Status copy_folder(const std::string& from, const std::string& to) {
  const std::string partial = to + ".import";
  std::fflush(stdout);
  // Copy to a temporary folder, sync it, and rename it. The rename fails unless `to` is empty.
  for (const Strings& arguments :
       {Strings{"rm", "-rf", "--", partial},
        Strings{"cp", "-a", "--reflink=auto", "--", from + "/.", partial},
        Strings{"sync", "-f", partial}, Strings{"mv", "-T", "--", partial, to},
        Strings{"sync", "-f", to}}) {
    const os::Command command{.arguments = arguments, .output = STDERR_FILENO};
    SKEP_TRY_ASSIGN(const os::Exit exit, or_error(ErrorKind::precondition, os::run(command)));
    if (exit.status == 0) continue;
    SKEP_TRY(os::run({.arguments = {"rm", "-rf", "--", partial}}));
    return fail(ErrorKind::internal,
                "can't copy " + from + "; mend the cause above, and run this again");
  }
  return {};
}

class TakeOver {
 public:
  TakeOver(const Daemon& docker, const Daemon& skep) : docker_(docker), skep_(skep) {}

  Status run(const Assurances& assured) {
    SKEP_TRY(find_machine());
    Strings stopped;  // by name, also if the user gave an id
    for (const std::string& reference : assured.stopped) {
      SKEP_TRY_ASSIGN(const Json service, skep_.get("/services/" + url_escape(reference)));
      stopped.push_back(text_at(service, "/Spec/Name"));
    }
    if (!assured.lost.empty()) SKEP_TRY(forget(assured.lost));
    SKEP_TRY(copy_volumes());
    if (taken_.insert(host_).second) {
      const Json before = parse_json<Json>(machines_.value(host_, ""));
      // Read the node again: copying the volumes can take hours, so our version of it is stale.
      SKEP_TRY_ASSIGN(node_, skep_.get("/nodes/" + text_at(node_, "/ID")));
      Json spec = node_["Spec"];
      for (const auto& label : value_at(before, "/Labels").items())
        spec["Labels"][label.key()] = label.value();
      spec["Labels"][kTakenOverLabel] = "true";
      spec["Availability"] = text_at(before, "/Availability");
      SKEP_TRY(update_spec(skep_, "nodes", node_, spec));
      if (text_at(before, "/Role") == "worker" && text_at(spec, "/Role") != "worker")
        say(host_ + " was a worker; `skep node demote " + host_ + "` makes it one again.");
    }
    // Start no service while any machine is both a skep node and still in the Docker swarm: the
    // swarm may hold the ports that skep would publish there.
    for (const std::string& other : joined_) {
      if (taken_.contains(other) || !machines_.contains(other)) continue;
      say("Nothing starts before " + other +
          " is taken over too: it is a node, and the swarm may hold its ports.");
      return {};
    }
    Strings remaining;
    for (const auto& machine : machines_.items()) {
      if (!taken_.contains(machine.key())) remaining.push_back(machine.key());
    }
    SKEP_TRY_ASSIGN(const Json services, skep_.get("/services"));
    Status all;  // if skep refuses one service, the other services still start
    for (const Json& service : services) {
      if (const Status one = advance(service, remaining.size(), stopped); !one) {
        say("CAN'T update service " + text_at(service, "/Spec/Name") + ": " + one.error().message);
        all = fail(one.error().kind, "mend what is named above, and run this again");
      }
    }
    say(remaining.empty() ? "All machines have moved."
                          : "Still in the swarm: " + model::join(remaining, ", ") + ".");
    return all;
  }

 private:
  Status find_machine() {
    const auto not_yet = [](const std::string& why) { return fail(ErrorKind::precondition, why); };
    SKEP_TRY_ASSIGN(const Json info, docker_.get("/info"));
    host_ = text_at(info, "/Name");
    char own[256] = {};
    if (gethostname(own, sizeof own - 1) != 0 || host_ != own || geteuid() != 0)
      return not_yet("run this as root on " + host_);
    if (text_at(info, "/Swarm/LocalNodeState") != "inactive")
      return not_yet(host_ +
                     " is still in the swarm; docs/guides/from-swarm.md shows how it leaves");
    SKEP_TRY_ASSIGN(record_, machine_record(skep_));
    machines_ = value_at(record_, "/Spec/Labels");
    if (!machines_.contains(host_))
      return not_yet("no swarm with a machine " + host_ + " was imported");
    SKEP_TRY_ASSIGN(const Json nodes, skep_.get("/nodes"));
    for (const Json& node : nodes) {
      const std::string name = text_at(node, "/Description/Hostname");
      joined_.insert(name);
      if (value_at(node, "/Spec/Labels").contains(kTakenOverLabel)) taken_.insert(name);
      if (name == host_ && text_at(node, "/Status/State") == "ready") node_ = node;
    }
    if (node_.is_null())
      return not_yet(host_ + " isn't a ready node of skep; run `skep swarm join` first");
    if (taken_.contains(host_) && !value_at(node_, "/Spec/Labels").contains(kTakenOverLabel))
      return not_yet(host_ +
                     " was taken over as another node, so its copies may be outdated; import into "
                     "a new cluster");
    SKEP_TRY_ASSIGN(containers_, docker_.get("/containers/json"));
    for (const Json& container : containers_) {
      if (value_at(container, "/Labels").contains("com.docker.swarm.task.id"))
        return not_yet("Docker still runs the task " +
                       text_at(container, "/Labels/com.docker.swarm.task.name") +
                       "; try again when it has stopped");
    }
    return {};
  }

  Status forget(const Strings& lost) {
    for (const std::string& name : lost) {
      if (taken_.contains(name) || name == host_ || machines_.erase(name) == 0)
        return fail(ErrorKind::invalid, "--lost: " + name +
                                            " isn't a machine that is still in the swarm; leave it "
                                            "out if an earlier run named it");
    }
    record_["Spec"]["Labels"] = machines_;
    return update_spec(skep_, "configs", record_, record_["Spec"]);
  }

  Status copy_volumes() {
    SKEP_TRY_ASSIGN(const Json volumes, docker_.get("/volumes"));
    SKEP_TRY_ASSIGN(const Json services, skep_.get("/services"));
    std::set<std::string> copied;
    for (const Json& service : services) {
      const Json &spec = service["Spec"], state = import_state(spec);
      const bool is_due = state.is_null()
                              ? flag_at(service, "/JobStatus/Skipped") && !taken_.contains(host_)
                              : !value_at(state, "/Copied").contains(host_);
      if (!is_due) continue;
      const Strings machines = array_at(state, "/Machines");
      const bool has_slots = spec["Mode"].contains("Replicated");
      Data found = Data::none;
      for (const Json& volume : array_at(volumes, "/Volumes")) {
        const std::string name = text_at(volume, "/Name");
        if (!may_mount(service, name)) continue;
        if (!is_folder(volume)) found = Data::shared;
        if (is_folder(volume) && has_slots && std::ranges::count(machines, host_) == 0) {
          say("service " + text_at(spec, "/Name") +
              " last ran elsewhere, and won't use this machine's " + name);
        } else if (copied.insert(name).second) {
          SKEP_TRY(copy_volume(volume));
        }
      }
      if (has_slots) SKEP_TRY(record_volume_nodes(spec, machines, copied));
      if (!state.is_null())
        SKEP_TRY(update_spec(skep_, "services", service, with_volumes_of(spec, host_, found)));
    }
    return {};
  }

  static bool is_folder(const Json& volume) {
    return text_at(volume, "/Driver") == "local" && value_at(volume, "/Options/device").is_null();
  }

  Status copy_volume(const Json& volume) {
    const std::string name = text_at(volume, "/Name");
    for (const Json& container : containers_) {
      for (const Json& mount : array_at(container, "/Mounts")) {
        if (text_at(mount, "/Name") == name)
          return fail(ErrorKind::precondition, "Docker's container " +
                                                   text_at(container, "/Id").substr(0, 12) +
                                                   " uses " + name + "; stop it first");
      }
    }
    Json wanted;
    for (const char* key : {"Name", "Driver", "Labels"}) wanted[key] = volume.value(key, Json());
    wanted["DriverOpts"] = value_at(volume, "/Options");
    // The create request also succeeds if the volume already exists. So put the node's id in a
    // label: if the returned volume lacks that id, the check below knows that it is an outdated
    // copy left by an earlier import.
    wanted["Labels"][kImportName] = text_at(node_, "/ID");
    SKEP_TRY_ASSIGN(const Json made,
                    skep_.on_node(text_at(node_, "/ID")).post("/volumes/create", wanted));
    if (!is_folder(volume)) return {};
    if (value_at(made, std::string("/Labels/") + kImportName) != node_["ID"])
      return fail(ErrorKind::conflict,
                  "skep has another volume " + name + " here; remove it first");
    std::error_code error;
    const std::string folder = text_at(made, "/Mountpoint");
    const bool is_empty = std::filesystem::is_empty(folder, error);
    if (error) return fail(ErrorKind::internal, "can't read " + folder + ": " + error.message());
    say("copy volume " + name + (is_empty ? "" : ": done already"));
    return is_empty ? copy_folder(text_at(volume, "/Mountpoint"), folder) : Status();
  }

  // For each replica that ran on this machine in the swarm, tells the managers that its volumes are
  // here. The name alone wouldn't identify the right node, because other machines may have an
  // outdated volume of the same name.
  Status record_volume_nodes(const Json& spec, const Strings& machines,
                             const std::set<std::string>& copied) {
    for (size_t slot = 1; slot <= machines.size(); ++slot) {
      if (machines[slot - 1] != host_) continue;
      for (const std::string& volume : volumes_of_slot(spec, slot)) {
        if (!copied.contains(volume))
          return fail(ErrorKind::precondition, "Docker has no volume " + volume + " here, where " +
                                                   text_at(spec, "/Name") + " ran");
        SKEP_TRY(skep_.post(
            "/skep/v1/volume-nodes",
            {{"Service", spec["Name"]}, {"Slot", slot}, {"Volume", volume}, {"Hostname", host_}}));
      }
    }
    return {};
  }

  Status advance(const Json& service, size_t remaining, const Strings& stopped) {
    const Json& before = service["Spec"];
    const std::string name = text_at(before, "/Name");
    const Json after =
        advanced(before, taken_, remaining,
                 std::ranges::count(stopped, name) > 0 ? Swarm::stopped : Swarm::may_run_it);
    const bool starts = after != before && value_at(after, "/Mode/Replicated/Replicas") != 0;
    if (const Json state = import_state(before); !state.is_null() && !flag_at(state, "/Started"))
      say(starts ? "start service " + name : "service " + name + " stays stopped");
    return after == before ? Status() : update_spec(skep_, "services", service, after);
  }

  const Daemon &docker_, &skep_;
  std::string host_;
  Json record_;      // the config that holds machines_
  Json machines_;    // the swarm's host names, each with its node's spec as text
  Json node_;        // this machine's node in skep
  Json containers_;  // the containers that Docker still runs here
  std::set<std::string> joined_, taken_;  // host names of skep's nodes: all, and those taken over
};

}  // namespace

Status take_over(const Daemon& docker, const Daemon& skep, const Assurances& assured) {
  return TakeOver(docker, skep).run(assured);
}

}  // namespace skep::cli
