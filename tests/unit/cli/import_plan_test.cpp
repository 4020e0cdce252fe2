// Tests what a swarm's service looks like in skep, and after which machine it starts.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>
#include <nlohmann/json.hpp>

#include "cli/import/plan.hpp"

using namespace skep::cli;

namespace {

constexpr const char* kLocalMount = R"({"Type":"volume","Source":"data"})";
constexpr const char* kBindMount = R"({"Type":"bind","Source":"/srv"})";

// A service in a swarm of the machines a, b and c, with a running task on each of `machines`.
struct InSwarm {
  Json service = Json::parse(R"({"ID":"s","Endpoint":{"Ports":[{"PublishedPort":30001}]}})");
  Json tasks;

  InSwarm(const std::string& mount, const std::string& machines) {
    service["Spec"]["Mode"]["Replicated"]["Replicas"] = machines.size();
    service["Spec"]["TaskTemplate"]["ContainerSpec"]["Mounts"] = Json::parse("[" + mount + "]");
    for (const char machine : machines) add_task(tasks.size() + 1, machine);
  }
  Json& add_task(size_t slot, char machine) {
    tasks += Json::parse(R"({"ServiceID":"s","DesiredState":"running",
      "Status":{"State":"running","ContainerStatus":{"ContainerID":"c"}}})");
    tasks.back()["Slot"] = slot;
    tasks.back()["NodeID"] = std::string("id-") + machine;
    return tasks.back();
  }
  skep::Result<Json> copy() const {
    Strings notes;
    return stopped_copy(service, tasks, {{"id-a", "a"}, {"id-b", "b"}, {"id-c", "c"}}, notes);
  }
  // The service's spec after these machines were taken over.
  Json after(const std::string& machines, Swarm swarm = Swarm::may_run_it) const {
    Json spec = copy().value();
    std::set<std::string> taken;
    for (const char machine : machines) {
      taken.insert({machine});
      spec = advanced(with_volumes_of(spec, {machine}, Data::none), taken, 3 - taken.size(), swarm);
    }
    return spec;
  }
};

int64_t replicas_in(const Json& spec) {
  return integer_at(spec, "/Mode/Replicated/Replicas");
}
Strings constraints_in(const Json& spec) {
  return array_at(spec, "/TaskTemplate/Placement/Constraints");
}

}  // namespace

TEST_CASE("an imported service has no task and no port until a machine that ran it has moved") {
  const InSwarm web("", "bc");
  CHECK(replicas_in(web.after("a")) == 0);
  CHECK(array_at(web.after("a"), "/EndpointSpec/Ports").empty());
  CHECK(replicas_in(web.after("ab")) == 2);
  CHECK(web.after("ab")["EndpointSpec"]["Ports"] == web.service["Endpoint"]["Ports"]);
  CHECK(constraints_in(web.after("ab")) == Strings{"node.labels.left-swarm==true"});
  CHECK(constraints_in(web.after("abc")).empty());
  CHECK(import_state(web.after("abc")).is_null());
}

TEST_CASE("an imported service with local volumes waits for all of them, whatever the user says") {
  const InSwarm db(kLocalMount, "ab");
  CHECK(replicas_in(db.after("ac", Swarm::stopped)) == 0);
  CHECK(replicas_in(db.after("ab")) == 2);
  // A service that is imported after its machines have moved has no copied volumes, so it stays
  // stopped.
  CHECK(replicas_in(advanced(*db.copy(), {"a", "b", "c"}, 0, Swarm::stopped)) == 0);
}

TEST_CASE("an imported global service starts with the first machine, and only on moved ones") {
  InSwarm agent(kLocalMount, "abc");
  agent.service["Spec"]["Mode"] = Json::parse(R"({"Global":{}})");
  for (Json& task : agent.tasks) task.erase("Slot");
  CHECK(constraints_in(agent.after("")) == Strings{"node.labels.left-swarm==not-yet"});
  CHECK(constraints_in(agent.after("c")) == Strings{"node.labels.left-swarm==true"});
  const Json late = with_volumes_of(*agent.copy(), "b", Data::none);
  CHECK(advanced(late, {"a", "b"}, 1, Swarm::stopped) == late);
}

TEST_CASE("an imported service waits while the swarm may write to the same files") {
  for (const char* mount : {kBindMount, R"({"Type":"volume","Source":"nfs",
         "VolumeOptions":{"DriverConfig":{"Options":{"device":":/export"}}}})"}) {
    const InSwarm db(mount, "a");
    CHECK(replicas_in(db.after("ab")) == 0);
    CHECK(replicas_in(db.after("abc")) == 1);
    CHECK(replicas_in(db.after("a", Swarm::stopped)) == 1);
  }
}

TEST_CASE("imported replicas with a bind keep their machines, and don't meet in one folder") {
  CHECK(constraints_in(InSwarm(kBindMount, "b").after("abc")) == Strings{"node.hostname==b"});
  const Json spec = InSwarm(kBindMount, "ac").after("abc");
  CHECK(constraints_in(spec) == Strings{"node.hostname!=b"});
  CHECK(integer_at(spec, "/TaskTemplate/Placement/MaxReplicas") == 1);
}

TEST_CASE("a slot's data is where its task runs in the swarm, not where others were tried") {
  InSwarm db(kLocalMount, "b");
  db.add_task(1, 'a')["DesiredState"] = "shutdown";
  db.add_task(1, 'c').erase("Status");
  CHECK(compact(import_state(*db.copy())["Machines"]) == R"(["b"])");
}

TEST_CASE("a service isn't imported if a replica might get other data") {
  CHECK_FALSE(InSwarm(kLocalMount, "").copy());
  CHECK_FALSE(InSwarm(kLocalMount, "x").copy());
  CHECK_FALSE(InSwarm(R"({"Type":"volume","Source":"{{.Node.ID}}"})", "a").copy());
  CHECK_FALSE(InSwarm(R"({"Type":"bind","Source":"/srv/{{.Task.Slot}}"})", "ab").copy());
  InSwarm slots(R"({"Type":"volume","Source":"data{{ .Task.Slot }}"})", "ab");
  CHECK(volumes_of_slot(slots.after(""), 2) == Strings{"data2"});
  slots.tasks[1]["Slot"] = 3;
  CHECK_FALSE(slots.copy());
}

TEST_CASE("a service that has run to its end in the swarm doesn't run again") {
  InSwarm migration("", "a");
  migration.tasks[0]["Status"]["State"] = "complete";
  CHECK(replicas_in(migration.after("abc")) == 1);  // the swarm would restart it too
  migration.service["Spec"]["TaskTemplate"]["RestartPolicy"]["Condition"] = "on-failure";
  CHECK(replicas_in(migration.after("abc")) == 0);
}

TEST_CASE("an imported constraint on a node's id names its host") {
  InSwarm web("", "a");
  web.service["Spec"]["TaskTemplate"]["Placement"]["Constraints"] =
      Strings{"node.id == id-a", "node.id!=id-b"};
  CHECK(constraints_in(web.after("abc")) == Strings{"node.hostname==a", "node.hostname!=b"});
}
