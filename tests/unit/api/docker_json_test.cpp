// Tests that stock clients' JSON is parsed and round-trips, and that unimplemented features are
// rejected by name.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/docker_json/docker_json.hpp"

#include <catch2/catch.hpp>
#include <nlohmann/json.hpp>
#include <string>

#include "core/base/base64.hpp"
#include "daemon/api/docker_json/tables.hpp"

namespace skep::docker_json {
namespace {

using UnorderedJson = nlohmann::json;

// As `docker service create --name web --replicas 2 --constraint ... --limit-memory 64M` sends it.
constexpr const char* kCreate =
    R"({"Name":"web","Labels":{"a":"b"},"TaskTemplate":{"ContainerSpec":{
  "Image":"httpd","Args":["-x"],"Env":["K=V"],"Init":false,"StopGracePeriod":3000000000,
  "DNSConfig":{},"Mounts":null,"Healthcheck":null},
  "Resources":{"Limits":{"MemoryBytes":67108864},"Reservations":{}},
  "RestartPolicy":{"Condition":"on-failure","Delay":1000000000,"MaxAttempts":3},
  "Placement":{"Constraints":["node.role==worker"],
    "Preferences":[{"Spread":{"SpreadDescriptor":"node.labels.zone"}}],"MaxReplicas":2},
  "ForceUpdate":0,"Networks":[]},
  "Mode":{"Replicated":{"Replicas":2}},
  "UpdateConfig":{"Parallelism":2,"Delay":5000000000,"FailureAction":"rollback",
    "MaxFailureRatio":0.25,"Order":"start-first"},
  "EndpointSpec":{"Mode":"dnsrr","Ports":[]},"SomethingNew":{"x":1}})";

model::ServiceSpec parsed(const std::string& text) {
  const Result<model::ServiceSpec> spec = parse_service_spec(text);
  if (!spec) FAIL(spec.error().message);
  return *spec;
}

TEST_CASE("every field of a service from the stock client is parsed") {
  const model::ServiceSpec spec = parsed(kCreate);
  CHECK(spec.name == "web");
  CHECK(spec.labels.at("a") == "b");
  CHECK(spec.mode == model::Mode(model::Replicated{2}));
  CHECK(spec.task.container.image == "httpd");
  CHECK(spec.task.container.args == std::vector<std::string>{"-x"});
  CHECK(spec.task.container.init == std::optional<bool>(false));
  CHECK(spec.task.container.stop_grace_period == std::chrono::seconds(3));
  CHECK(spec.task.limits->memory_bytes == 67108864);
  CHECK(spec.task.restart->condition == model::RestartCondition::on_failure);
  CHECK(spec.task.restart->max_attempts == 3);
  CHECK(spec.task.placement->constraints.size() == 1);
  CHECK(spec.task.placement->spread_over == std::vector<std::string>{"node.labels.zone"});
  CHECK(spec.task.placement->max_replicas_per_node == 2);
  CHECK(spec.update->parallelism == 2);
  CHECK(spec.update->failure_action == model::UpdateFailureAction::rollback);
  CHECK(spec.update->monitor == std::chrono::seconds(5));
  CHECK(spec.update->order == model::UpdateOrder::start_first);
  CHECK(spec.endpoint->mode == model::EndpointMode::dnsrr);
}

TEST_CASE("a spec that is printed and parsed again is the same spec") {
  const model::ServiceSpec spec = parsed(kCreate);
  CHECK(parsed(value_text(spec)) == spec);
  const model::ServiceSpec full = with_defaults(spec);
  CHECK(parsed(value_text(full)) == full);
}

TEST_CASE("an absent mode or replica count means one") {
  const std::string rest = R"("TaskTemplate":{"ContainerSpec":{"Image":"httpd"}}})";
  CHECK(parsed("{" + rest).mode == model::Mode(model::Replicated{1}));
  CHECK(parsed(R"({"Mode":{},)" + rest).mode == model::Mode(model::Replicated{1}));
  CHECK(parsed(R"({"Mode":{"Replicated":{}},)" + rest).mode == model::Mode(model::Replicated{1}));
  CHECK(parsed(R"({"Mode":{"Replicated":{"Replicas":0}},)" + rest).mode ==
        model::Mode(model::Replicated{0}));
  const UnorderedJson printed = UnorderedJson::parse(value_text(parsed("{" + rest)));
  CHECK(printed["Mode"]["Replicated"]["Replicas"] == 1);
  CHECK(printed["Labels"] == UnorderedJson::object());
}

TEST_CASE("a wrong type names its path") {
  const auto message = [](const char* text) {
    const Result<model::ServiceSpec> spec = parse_service_spec(text);
    REQUIRE_FALSE(spec);
    CHECK(spec.error().kind == ErrorKind::invalid);
    return spec.error().message;
  };
  CHECK(message(R"({"TaskTemplate":{"RestartPolicy":{"Delay":"5s"}}})")
            .starts_with("TaskTemplate.RestartPolicy.Delay:"));
  CHECK(message(R"({"TaskTemplate":{"ContainerSpec":{"Env":["a",1]}}})")
            .starts_with("TaskTemplate.ContainerSpec.Env[1]:"));
  CHECK(message(R"({"Mode":{"Replicated":{"Replicas":-1}}})")
            .starts_with("Mode.Replicated.Replicas:"));
  CHECK(message(R"({"UpdateConfig":{"Order":"sideways"}})").starts_with("UpdateConfig.Order:"));
  CHECK(message(R"({"Labels":[]})").starts_with("Labels:"));
  CHECK_FALSE(message("[]").empty());
  CHECK_FALSE(message("{").empty());
  CHECK_FALSE(message("").empty());
  CHECK_FALSE(message((std::string(100, '[') + std::string(100, ']')).c_str()).empty());
}

TEST_CASE("unimplemented Docker features are rejected by name") {
  const std::vector<std::pair<const char*, const char*>> cases = {
      {R"({"TaskTemplate":{"ContainerSpec":{"Configs":[{"Runtime":{}}]}}})", "Runtime"},
      {R"({"EndpointSpec":{"Ports":[{"Protocol":"sctp"}]}})", "Protocol sctp"},
  };
  for (const auto& [text, field] : cases) {
    const Result<model::ServiceSpec> spec = parse_service_spec(text);
    INFO(field);
    REQUIRE_FALSE(spec);
    CHECK(spec.error().kind == ErrorKind::unimplemented);
    CHECK(spec.error().message == std::string("not implemented yet: ") + field);
  }
  CHECK(parse_cluster_spec(R"({"Raft":{"ElectionTick":10,"HeartbeatTick":1}})").has_value());
  CHECK_FALSE(parse_cluster_spec(R"({"Raft":{"ElectionTick":50}})").has_value());
  CHECK(parse_cluster_spec(R"({"CAConfig":{"ExternalCAs":[{"URL":"x"}]}})").error().message ==
        "not implemented yet: CAConfig.ExternalCAs");
  CHECK(parse_swarm_init(R"({"Spec":{"CAConfig":{"SigningCACert":"x"}}})").error().kind ==
        ErrorKind::unimplemented);
}

TEST_CASE("autolock is read from the spec and the init body, and is shown") {
  CHECK(parse_swarm_init(R"({"AutoLockManagers":true})")->auto_lock_managers);
  const auto init = parse_swarm_init(R"({"Spec":{"EncryptionConfig":{"AutoLockManagers":true}}})");
  REQUIRE(init);
  CHECK_FALSE(init->auto_lock_managers);
  CHECK(init->spec.auto_lock_managers);
  const UnorderedJson shown = UnorderedJson::parse(value_text(init->spec));
  CHECK(shown["EncryptionConfig"]["AutoLockManagers"] == true);
  CHECK_FALSE(parse_cluster_spec("{}")->auto_lock_managers);
  CHECK(parse_cluster_spec(R"({"EncryptionConfig":{"AutoLockManagers":1}})")
            .error()
            .message.starts_with("EncryptionConfig.AutoLockManagers:"));
}

TEST_CASE("the unlock key is returned only when requested") {
  SwarmView view;
  view.cluster.spec.auto_lock_managers = true;
  view.cluster.unlock_key = "SWMKEY-1-secret";
  CHECK(swarm_to_json(view).find("SWMKEY") == std::string::npos);
  CHECK(cluster_info_to_json(view).find("SWMKEY") == std::string::npos);
  CHECK(unlock_key_to_json(view.cluster.unlock_key) == R"({"UnlockKey":"SWMKEY-1-secret"})");
  CHECK(parse_unlock_key(R"({"UnlockKey":"SWMKEY-1-secret"})") == "SWMKEY-1-secret");
  CHECK(parse_unlock_key("{}") == "");
  CHECK(parse_unlock_key(R"({"UnlockKey":7})").error().message.starts_with("UnlockKey:"));
}

TEST_CASE("empty values of unimplemented features are accepted") {
  CHECK(parse_service_spec(R"({"TaskTemplate":{"ContainerSpec":{"Mounts":[],"Secrets":null,
      "Privileges":{"CredentialSpec":null,"NoNewPrivileges":false},"Healthcheck":{}}},
      "EndpointSpec":{"Ports":null},"Mode":{"Global":null}})"));
}

TEST_CASE("settings that skep honours aren't rejected") {
  const auto refusal = [](const std::string& task) {
    const auto spec = parse_service_spec(R"({"TaskTemplate":)" + task + "}");
    return spec ? std::string() : spec.error().message;
  };
  CHECK(refusal(R"({"LogDriver":{"Name":"json-file","Options":{"max-size":"1m"}}})").empty());
  CHECK(refusal(R"({"ContainerSpec":{"Init":false,"Env":["A={"]}})").empty());
  CHECK(refusal(R"({"ContainerSpec":{"OpenStdin":true,"TTY":true}})").empty());
}

// Each new field is compared with those before it: half a million would take minutes.
TEST_CASE("a request object is limited to thousands of fields") {
  const auto labels = [](int count) {
    std::string text;
    for (int i = 0; i < count; ++i) text += ",\"" + std::to_string(i) + "\":\"\"";
    return R"({"Name":"x","Labels":{"a":"")" + text + R"(},"TaskTemplate":{}})";
  };
  CHECK(parse_service_spec(labels(1'000)));
  const auto refused = parse_service_spec(labels(500'000));
  REQUIRE_FALSE(refused);
  CHECK(refused.error().message == "the body has an object with more than 4096 fields");
}

TEST_CASE("templates are compared semantically, and the first differing field is named") {
  const model::TaskSpec before = parsed(kCreate).task;
  model::TaskSpec after = before;
  CHECK_FALSE(first_template_difference(before, after));
  after.placement->constraints = {"node.role==manager"};
  after.container.dns.reset();     // {} equals absent
  after.container.init.reset();    // false equals absent
  after.runtime = "container";     // the default
  after.registry_auth = "secret";  // not a field of the template
  CHECK_FALSE(first_template_difference(before, after));
  // Regression: scaling a service created with an untagged image looked like an image change.
  for (const char* spelling :
       {"docker.io/library/httpd", "docker.io/library/httpd:latest", "library/httpd"}) {
    after.container.image = spelling;
    CHECK_FALSE(first_template_difference(before, after));
  }
  after.container.image = "docker.io/other/httpd";
  CHECK(first_template_difference(before, after) == "TaskTemplate.ContainerSpec.Image");
  after.container.image = "httpd:latest";
  CHECK_FALSE(first_template_difference(before, after));
  after.container.image = "httpd:2.4.35";
  after.force_update = 1;
  CHECK(first_template_difference(before, after) == "TaskTemplate.ContainerSpec.Image");
  after.container.image = before.container.image;
  CHECK(first_template_difference(before, after) == "TaskTemplate.ForceUpdate");
  after = before;
  after.container.hostname = "h";  // only in one of them
  CHECK(first_template_difference(before, after) == "TaskTemplate.ContainerSpec.Hostname");
  CHECK(first_template_difference(after, before) == "TaskTemplate.ContainerSpec.Hostname");
}

TEST_CASE("insertDefaults writes out the documented defaults") {
  const UnorderedJson json = UnorderedJson::parse(value_text(with_defaults(model::ServiceSpec{})));
  CHECK(json["UpdateConfig"]["Parallelism"] == 1);
  CHECK(json["UpdateConfig"]["FailureAction"] == "pause");
  CHECK(json["UpdateConfig"]["Monitor"] == 5'000'000'000);
  CHECK(json["RollbackConfig"]["Order"] == "stop-first");
  CHECK(json["TaskTemplate"]["RestartPolicy"]["Condition"] == "any");
  CHECK(json["TaskTemplate"]["RestartPolicy"]["Delay"] == 5'000'000'000);
  CHECK(json["TaskTemplate"]["ContainerSpec"]["StopGracePeriod"] == 10'000'000'000);
  CHECK(json["EndpointSpec"]["Mode"] == "vip");
}

TEST_CASE("a root in the cluster spec is read, but neither it nor the next root's key is shown") {
  const char* body =
      R"({"CAConfig":{"ForceRotate":3,"SigningCACert":"cert","SigningCAKey":"key"}})";
  CHECK(parse_cluster_spec(body).value().force_rotate == 3);
  CHECK(parse_signing_root(body).value().certificate_pem == "cert");
  CHECK(parse_signing_root(body).value().key_pem == "key");
  CHECK(parse_signing_root("{}").value().certificate_pem.empty());
  CHECK(parse_signing_root(R"({"CAConfig":{"SigningCAKey":7}})").error().message ==
        "CAConfig.SigningCAKey: expected a string, got number");
  SwarmView swarm;
  CHECK(swarm_to_json(swarm).find(R"("RootRotationInProgress":false)") != std::string::npos);
  swarm.cluster.root_rotation = model::RootRotation{"next root", "next key", "", {}, "next token"};
  const std::string shown = swarm_to_json(swarm);
  CHECK(shown.find(R"("RootRotationInProgress":true)") != std::string::npos);
  for (const char* secret : {"next root", "next key", "next token", "SigningCA"}) {
    CHECK(shown.find(secret) == std::string::npos);
  }
}

TEST_CASE("services, nodes, tasks, swarm and networks survive a round trip") {
  const auto id = [](char c) { return std::string(24, '0') + c; };
  model::Meta meta{42, 0, {1'700'000'000'123'000'000}, {1'700'000'001'000'000'000}};

  ServiceView service{*model::ServiceId::parse(id('s')),
                      meta,
                      std::make_shared<model::ServiceSpec>(parsed(kCreate)),
                      {},
                      {}};
  service.previous = service.spec;
  service.counts = model::TaskCounts{1, 2, 0};
  const ServiceView again = parse_value<ServiceView>(service_to_json(service)).value();
  CHECK((again.id == service.id && again.meta == meta && again.counts == service.counts));
  CHECK((*again.spec == *service.spec && *again.previous == *service.spec));

  NodeView node;
  node.node.id = *model::NodeId::parse(id('n'));
  node.node.meta = meta;
  node.node.spec = {"", {{"k", "v"}}, model::NodeRole::manager, model::NodeAvailability::drain};
  node.node.role = model::NodeRole::manager;
  node.node.description.hostname = "ubuntu1";
  node.node.description.resources = {2'000'000'000, 1 << 30, 0};
  node.node.status = {model::NodeState::ready, "", "10.0.0.1"};
  node.node.manager = model::ManagerStatus{0, "10.0.0.1:2377"};
  node.leader = node.reachable = true;
  node.trust = TrustView{"PEM", std::string("\0\xff", 2), "key"};
  CHECK(parse_value<NodeView>(node_to_json(node)).value() == node);

  TaskView task;
  task.task.id = *model::TaskId::parse(id('t'));
  task.task.meta = meta;
  task.task.service = service.id;
  task.task.slot = 3;
  task.task.node = node.node.id;
  task.task.status = {model::TaskState::failed,
                      meta.created_at,
                      {},
                      "m",
                      {},
                      model::ContainerStatus{std::string(64, 'c'), 12, 1}};
  task.error = "non-zero exit (1)";
  task.spec = service.spec->task;
  CHECK(parse_value<TaskView>(task_to_json(task)).value() == task);

  SwarmView swarm;
  swarm.cluster.id = *model::ClusterId::parse(id('c'));
  swarm.cluster.meta = meta;
  swarm.cluster.worker_token = "W";
  swarm.cluster.manager_token = "M";
  CHECK(parse_value<SwarmView>(swarm_to_json(swarm)).value() == swarm);
  CHECK(cluster_info_to_json(swarm).find("JoinTokens") == std::string::npos);
  swarm.cluster.ca_key_pem = "very secret";
  CHECK(swarm_to_json(swarm).find("very secret") == std::string::npos);

  NetworkView network;
  network.id = std::string(64, 'd');
  network.name = "bridge";
  network.scope = "local";
  network.subnets.push_back({.subnet = {{0xac110000}, 16}, .gateway = {0xac110001}});
  network.containers["c"] = {"web.1.x", "e", "02:42", "172.17.0.2/16"};
  CHECK(parse_value<NetworkView>(network_to_json(network)).value() == network);
}

TEST_CASE("the bodies of init and join survive a round trip, zero meaning the default") {
  SwarmInit init;
  init.listen_address = "0.0.0.0:2377";
  init.advertise_address = "eth0";
  init.availability = model::NodeAvailability::drain;
  CHECK(parse_swarm_init(value_text(init)).value() == init);
  CHECK(parse_cluster_spec(R"({"Raft":{"SnapshotInterval":0},"Dispatcher":{"HeartbeatPeriod":0},
      "Orchestration":{},"CAConfig":{}})")
            .value() == model::ClusterSpec{});
  SwarmJoin join;
  join.remote_addresses = {"10.0.0.1:2377"};
  join.token = "SWMTKN-1-a-b";
  CHECK(parse_swarm_join(value_text(join)).value() == join);
}

TEST_CASE("a node spec without role or availability is refused") {
  CHECK(parse_node_spec(R"({"Role":"worker","Availability":"drain"})"));
  CHECK_FALSE(parse_node_spec(R"({"Role":"worker"})"));
  CHECK_FALSE(parse_node_spec(R"({"Role":"","Availability":"drain"})"));
  CHECK_FALSE(parse_node_spec(R"({"Role":"worker","Availability":"away"})"));
}

// --- fields as they were given
//
// Tests that specs are returned as sent: empty fields stay empty and absent ones stay absent.

UnorderedJson shown_after(const std::string& sent) {
  const model::ServiceSpec spec = parsed(sent);
  const std::string shown = value_text(spec);
  CHECK(parsed(shown) == spec);
  return UnorderedJson::parse(shown);
}

TEST_CASE("a health check keeps every setting, and an empty one is none") {
  const auto spec_with = [](const std::string& check) {
    return R"({"TaskTemplate":{"ContainerSpec":{"Healthcheck":)" + check + "}}}";
  };
  const std::string all = R"({"Test":["CMD","x"],"Interval":1,"Timeout":2,"StartPeriod":3,)"
                          R"("StartInterval":4,"Retries":5})";
  for (const std::string& check : {all, std::string("{}")}) {
    UnorderedJson shown = shown_after(spec_with(check));
    CHECK(shown["TaskTemplate"]["ContainerSpec"]["Healthcheck"].dump() ==
          UnorderedJson::parse(check).dump());
    const model::ServiceSpec spec = parse_service_spec(spec_with(check)).value();
    CHECK(spec.task.container.health_check.has_value() == (check == all));
  }
}

TEST_CASE("a service sent with all fields empty is returned with all of them") {
  const std::string sent = R"({"Name":"web","Labels":{},
      "TaskTemplate":{
        "ContainerSpec":{"Image":"httpd","Labels":{},"Command":[],"Args":[],"Hostname":"","Env":[],
          "Dir":"","User":"","Groups":[],"Init":false,"StopSignal":"","TTY":false,
          "OpenStdin":false,"ReadOnly":false,"StopGracePeriod":0,"Hosts":[],
          "DNSConfig":{"Nameservers":[],"Search":[],"Options":[]},"Isolation":"","Sysctls":{},
          "CapabilityAdd":[],"CapabilityDrop":[],"Ulimits":[],"OomScoreAdj":0,
          "Mounts":[
            {"Type":"volume","Source":"","Target":"/a","ReadOnly":false,"Consistency":"",
              "VolumeOptions":{"NoCopy":false,"Labels":{},"DriverConfig":{"Name":"","Options":{}}}},
            {"Type":"tmpfs","Target":"/b","TmpfsOptions":{"SizeBytes":0,"Mode":0}},
            {"Type":"bind","Source":"/c","Target":"/c","BindOptions":{"Propagation":""}}]},
        "Resources":{"Limits":{"NanoCPUs":0,"MemoryBytes":0,"Pids":0},
          "Reservations":{"NanoCPUs":0,"MemoryBytes":0}},
        "RestartPolicy":{"Condition":"any","Delay":0,"MaxAttempts":0,"Window":0},
        "Placement":{"Constraints":[],"Preferences":[],"MaxReplicas":0,"Platforms":[]},
        "LogDriver":{"Name":"","Options":{}},"ForceUpdate":0,"Runtime":""},
      "Mode":{"Replicated":{"Replicas":0}},
      "UpdateConfig":{"Parallelism":0,"Delay":0,"FailureAction":"pause","Monitor":0,
        "MaxFailureRatio":0,"Order":"stop-first"},
      "RollbackConfig":{"Parallelism":0,"Delay":0,"FailureAction":"pause","Monitor":0,
        "MaxFailureRatio":0,"Order":"stop-first"},
      "EndpointSpec":{"Mode":"vip"}})";
  CHECK(shown_after(sent) == UnorderedJson::parse(sent));
}

TEST_CASE("reordered mounts keep their fields") {
  const std::string logs = R"({"Type":"volume","Source":"l","Target":"/logs","ReadOnly":false})";
  const std::string certs = R"({"Type":"volume","Source":"c","Target":"/certs","ReadOnly":true})";
  const auto spec = [](const std::string& mounts) {
    return parse_service_spec(R"({"TaskTemplate":{"ContainerSpec":{"Image":"httpd","Mounts":[)" +
                              mounts + "]}}}")
        .value();
  };
  model::ServiceSpec sent = spec(logs + "," + certs);
  const model::ServiceSpec sorted = spec(certs + "," + logs);
  reorder_mounts(sent, sorted.task.container.mounts);
  CHECK(sent == sorted);
}

TEST_CASE("fields omitted from a service stay omitted") {
  const std::string sent = R"({"Name":"web","Labels":{},
      "TaskTemplate":{"ContainerSpec":{"Image":"httpd"},"ForceUpdate":0,
        "RestartPolicy":{"Condition":"none","MaxAttempts":3}},
      "Mode":{"Replicated":{"Replicas":1}},
      "UpdateConfig":{"Parallelism":2,"FailureAction":"pause","MaxFailureRatio":0,
        "Order":"start-first"}})";
  CHECK(shown_after(sent) == UnorderedJson::parse(sent));
  CHECK(shown_after(R"({"TaskTemplate":{"Resources":{}}})")["TaskTemplate"]["Resources"] ==
        UnorderedJson::object());
}

TEST_CASE("an object that holds only empty fields is returned with them") {
  const UnorderedJson shown =
      shown_after(R"({"TaskTemplate":{"ContainerSpec":{"Privileges":{"NoNewPrivileges":false}}}})");
  CHECK(shown["TaskTemplate"]["ContainerSpec"]["Privileges"].at("NoNewPrivileges") == false);
}

TEST_CASE("keys and strings are escaped, and invalid UTF-8 is replaced") {
  const model::Labels labels = {{"a\"b", "c\\\n\x01{"}, {"null", "\xc3\xa4\xff"}};
  CHECK(value_text(labels) ==
        "{\"a\\\"b\":\"c\\\\\\n\\u0001{\",\"null\":\"\xc3\xa4\xef\xbf\xbd\"}");
}

TEST_CASE("an empty field is shown under Docker's name, however it was spelled") {
  const UnorderedJson shown = shown_after(R"({"tasktemplate":{"restartpolicy":{"window":0}}})");
  CHECK(shown["TaskTemplate"]["RestartPolicy"]["Window"] == 0);
}

TEST_CASE("an update without Parallelism changes all tasks at once, as with Docker") {
  CHECK(parse_service_spec(R"({"UpdateConfig":{"Order":"start-first"}})")->update->parallelism ==
        0);
  CHECK_FALSE(parse_service_spec("{}")->update);
}

TEST_CASE("requested defaults are shown where the client gave no value") {
  const auto spec = parse_service_spec(R"({"UpdateConfig":{},"RollbackConfig":{"Monitor":0}})");
  const UnorderedJson shown = UnorderedJson::parse(value_text(with_defaults(spec.value())));
  CHECK(shown["UpdateConfig"]["Monitor"] == 5'000'000'000);
  CHECK(shown["RollbackConfig"]["Monitor"] == 5'000'000'000);
}

TEST_CASE("a label without a value is shown, and adding or removing it is a change") {
  const char* with = R"({"TaskTemplate":{"ContainerSpec":{"Labels":{"edge":""}}}})";
  CHECK(shown_after(with)["TaskTemplate"]["ContainerSpec"]["Labels"] ==
        UnorderedJson{{"edge", ""}});
  const model::TaskSpec labelled = parse_service_spec(with)->task;
  const model::TaskSpec plain = parse_service_spec("{}")->task;
  const std::string path = "TaskTemplate.ContainerSpec.Labels";
  CHECK(first_template_difference(plain, labelled) == path);
  CHECK(first_template_difference(labelled, plain) == path);
}

// --- the case of field names
//
// Tests that JSON field names are case-insensitive, as in Docker. Keys of user maps are preserved.

std::string spec_refusal(const std::string& text) {
  const Result<model::ServiceSpec> spec = parse_service_spec(text);
  return spec ? "" : spec.error().message;
}

TEST_CASE("replicas and rollback order are read in docker-py's spelling") {
  const model::ServiceSpec spec =
      parsed(R"({"Mode":{"replicated":{"Replicas":5}},"RollbackConfig":{"order":"start-first"}})");
  CHECK(spec.mode == model::Mode(model::Replicated{5}));
  CHECK(spec.rollback->order == model::UpdateOrder::start_first);
}

TEST_CASE("every level of a service spec is case-insensitive") {
  const model::ServiceSpec spec = parsed(R"({"name":"web","tasktemplate":{
      "containerspec":{"IMAGE":"httpd","mounts":[{"type":"TMPFS","target":"/t",
        "tmpfsoptions":{"sizebytes":5}}]},
      "resources":{"limits":{"nanocpus":7}},
      "placement":{"preferences":[{"spread":{"spreaddescriptor":"node.labels.zone"}}]}}})");
  CHECK(spec.name == "web");
  CHECK(spec.task.container.image == "httpd");
  REQUIRE(spec.task.container.mounts.size() == 1);
  CHECK(spec.task.container.mounts[0].type == model::MountType::tmpfs);
  CHECK(spec.task.container.mounts[0].tmpfs->size_bytes == 5);
  CHECK(spec.task.limits->nano_cpus == 7);
  CHECK(spec.task.placement->spread_over == std::vector<std::string>{"node.labels.zone"});
}

TEST_CASE("the last of two spellings of a field wins") {
  CHECK(parsed(R"({"Name":"a","name":"b"})").name == "b");
  CHECK(parsed(R"({"name":"b","Name":"a"})").name == "a");
  CHECK(parsed(R"({"Mode":{"Global":{},"global":null}})").mode == model::Mode());
  CHECK(parsed(R"({"Mode":{"global":null,"Global":{}}})").mode == model::Mode(model::Global()));
}

TEST_CASE("the keys of labels, options and sysctls stay as they are") {
  const model::ServiceSpec spec = parsed(R"({"labels":{"A":"1","a":"2"},"TaskTemplate":{
      "LogDriver":{"OPTIONS":{"max-size":"1m"}},
      "ContainerSpec":{"Sysctls":{"Net.X":"1","net.x":"2"}}}})");
  CHECK(spec.labels == model::Labels{{"A", "1"}, {"a", "2"}});
  CHECK(spec.task.container.sysctls.size() == 2);
  CHECK(spec.task.log_driver->options.contains("max-size"));
}

TEST_CASE("unimplemented features are rejected in any spelling") {
  for (const char* text :
       {R"({"endpointspec":{"ports":[{"protocol":"Sctp"}]}})",
        R"({"tasktemplate":{"ContainerSpec":{"mounts":[{"type":"image"}]}}})",
        R"({"tasktemplate":{"ContainerSpec":{"mounts":[{"imageoptions":{"x":1}}]}}})"}) {
    INFO(text);
    CHECK(spec_refusal(text).starts_with("not implemented yet: "));
  }
  CHECK(parse_swarm_init(R"({"spec":{"caconfig":{"signingcacert":"x"}}})").error().message ==
        "not implemented yet: Spec.CAConfig.SigningCACert");
  CHECK(
      parse_volume_create(R"({"clustervolumespec":{"accessmode":{"mountvolume":{"fstype":"x"}}}})")
          .error()
          .kind == ErrorKind::unimplemented);
}

TEST_CASE("swarm and node bodies are case-insensitive") {
  const Result<model::NodeSpec> node =
      parse_node_spec(R"({"role":"Manager","availability":"DRAIN"})");
  REQUIRE(node);
  CHECK(node->role == model::NodeRole::manager);
  CHECK(node->availability == model::NodeAvailability::drain);
  CHECK(parse_unlock_key(R"({"unlockKey":"SWMKEY-1-k"})") == "SWMKEY-1-k");
  CHECK(parse_signing_root(R"({"caConfig":{"signingCAKey":"k"}})").value().key_pem == "k");
  CHECK(parse_swarm_join(R"({"jointoken":"t","remoteaddrs":["a"]})").value().token == "t");
  CHECK(parse_volume_create(R"({"name":"data","driveropts":{"Type":"nfs"}})").value().options ==
        std::map<std::string, std::string>{{"Type", "nfs"}});
}

TEST_CASE("exec bodies are case-insensitive and optional") {
  const Result<ExecCreate> create =
      parse_exec_create(R"({"cmd":["sh"],"attachStdout":true,"consolesize":[24,80]})");
  REQUIRE(create);
  CHECK(create->command == std::vector<std::string>{"sh"});
  CHECK(create->attach_stdout);
  CHECK(create->console == ConsoleSize{24, 80});
  CHECK(parse_exec_create("").value() == ExecCreate{});
  CHECK(parse_exec_create(R"({"Cmd":"sh"})").error().message == "Cmd: expected a list, got string");
  CHECK(parse_exec_start(R"({"detach":true,"ConsoleSize":[0]})").value() == ExecStart{true, {}});
}

TEST_CASE("a registry login is case-insensitive, and an invalid one is rejected") {
  const std::string header = model::to_base64(R"({"Username":"u","password":"p","email":null})");
  CHECK(parse_registry_login(header).value() == RegistryLogin{"u", "p", "", ""});
  CHECK(parse_registry_login("e30=").value() == RegistryLogin{});
  CHECK_FALSE(parse_registry_login("%%%"));
  CHECK_FALSE(parse_registry_login(model::to_base64("[]")));
}

}  // namespace
}  // namespace skep::docker_json
