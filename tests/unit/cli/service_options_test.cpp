// Tests the specs that the options of `service create` and `update` make. For an update, the
// expected values are what docker CLI 28.2 sent for the same arguments and service. Lists whose
// order doesn't matter use our order.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>
#include <nlohmann/json.hpp>

#include "cli/commands/service_options.hpp"

using namespace skep;
using namespace skep::cli;

namespace {

Json full_spec() {
  return Json::parse(R"({"Name":"web","Labels":{"a":"1","b":"2"},"TaskTemplate":{
    "ContainerSpec":{"Image":"httpd:2.4","Labels":{"x":"1"},"Command":["c"],"Args":["a"],
      "Env":["Z=0","A=1","B=2"],"Groups":["g2"],"Hosts":["10.0.0.1 one uno","10.0.0.2 two"],
      "DNSConfig":{"Nameservers":["9.9.9.9"],"Search":["s"],"Options":["o"]},
      "Mounts":[{"Type":"volume","Source":"aaa","Target":"/aaa"},
                {"Type":"volume","Source":"data","Target":"/data"}],
      "Sysctls":{"k":"1"},"CapabilityAdd":["CAP_NET_ADMIN"],"CapabilityDrop":["CAP_CHOWN"],
      "Ulimits":[{"Name":"nofile","Soft":1,"Hard":2}]},
    "Resources":{"Limits":{"MemoryBytes":67108864},"Reservations":{"NanoCPUs":100000000}},
    "Placement":{"Constraints":["node.role==worker"],
      "Preferences":[{"Spread":{"SpreadDescriptor":"node.labels.zone"}}],"MaxReplicas":2},
    "LogDriver":{"Name":"json-file","Options":{"max-size":"1m"}},"ForceUpdate":3},
    "Mode":{"Replicated":{"Replicas":3}}})");
}

// The spec after `service update WORDS`, or `service create WORDS` if `spec` is null. Null if
// refused.
Json spec_after(const std::string& words, Json spec) {
  Grammar grammar("skep", "", "");
  const Command command = grammar.root().command("set", "", "NAME...");
  ServiceOptions options;
  options.declare(command,
                  spec.is_null() ? ServiceOptions::For::create : ServiceOptions::For::update);
  command.run([&](const Strings& given) -> Result<int> {
    if (!spec.is_null()) return options.edit_spec(spec).map([] { return 0; });
    SKEP_TRY_ASSIGN(spec, options.make_spec(given));
    return 0;
  });
  Strings arguments = shell_words("skep set " + words).value();
  std::vector<char*> raw;
  for (std::string& word : arguments) raw.push_back(word.data());
  return grammar.parse_and_run(static_cast<int>(raw.size()), raw.data()) == 0 ? spec : Json();
}

Json created(const std::string& words) {
  return spec_after(words, Json());
}

Json updated(const std::string& words, const Json& spec = full_spec()) {
  return spec_after(words + " web", spec);
}

struct Change {
  std::string words;
  std::string path;
  std::string value;  // "null": not there
};

void check(const std::string& below, const std::vector<Change>& changes) {
  for (const Change& change : changes) {
    INFO(change.words);
    const Json spec = updated(change.words);
    REQUIRE(spec.is_object());
    CHECK(compact(value_at(spec, below + change.path)) == change.value);
  }
}

}  // namespace

TEST_CASE("a health option enables a disabled check again, and can't come with --no-healthcheck") {
  const auto check_of = [](const Json& spec) {
    return compact(value_at(spec, "/TaskTemplate/ContainerSpec/Healthcheck"));
  };
  const Json own = updated("--health-cmd x --health-start-interval 1ms");
  CHECK(value_at(own, "/TaskTemplate/ContainerSpec/Healthcheck/Test").size() == 2);
  CHECK(check_of(updated("--health-cmd ''", own)) == R"({"StartInterval":1000000})");
  const Json disabled = updated("--no-healthcheck", own);
  CHECK(check_of(disabled) == R"({"Test":["NONE"]})");
  CHECK(check_of(updated("--health-retries 2", disabled)) == R"({"Retries":2})");
  CHECK(updated("--no-healthcheck --health-retries 2").is_null());
}

TEST_CASE("updated container settings replace the old values") {
  check("/TaskTemplate/ContainerSpec",
        {{"--image httpd", "/Image", R"("httpd:latest")"},
         {"--args \"one 'two three'\"", "/Args", R"(["one","two three"])"},
         {"--args ''", "/Args", "[]"},
         {"--entrypoint 'a b'", "/Command", R"(["a","b"])"},
         {"--hostname new", "/Hostname", R"("new")"},
         {"--user 1:1", "/User", R"("1:1")"},
         {"--workdir /w", "/Dir", R"("/w")"},
         {"--stop-grace-period 30s", "/StopGracePeriod", "30000000000"},
         {"--stop-signal SIGINT", "/StopSignal", R"("SIGINT")"},
         {"--tty --tty=false", "/TTY", "false"},
         {"--read-only", "/ReadOnly", "true"},
         {"--init", "/Init", "true"},
         {"--oom-score-adj 100", "/OomScoreAdj", "100"}});
}

TEST_CASE("swap settings and generic resources are part of the resources") {
  check("/TaskTemplate/Resources", {{"--memory-swap 1k", "/SwapBytes", "1024"},
                                    {"--memory-swap=-1", "/SwapBytes", "-1"},
                                    {"--memory-swappiness 0", "/MemorySwappiness", "0"},
                                    {"--generic-resource-add gpu=1 --generic-resource-add gpu=2",
                                     "/Reservations/GenericResources",
                                     R"([{"DiscreteResourceSpec":{"Kind":"gpu","Value":2}}])"}});
}

TEST_CASE("an added item replaces the one with the same name and keeps the rest") {
  check("/TaskTemplate/ContainerSpec",
        {{"--env-add A=9 --env-add C=3", "/Env", R"(["Z=0","A=9","B=2","C=3"])"},
         {"--env-rm A --env-rm Z=0", "/Env", R"(["Z=0","B=2"])"},
         {"--env-add SKEP_TEST_UNSET", "/Env", R"(["Z=0","A=1","B=2","SKEP_TEST_UNSET"])"},
         {"--env-rm A --env-add A=5", "/Env", R"(["Z=0","A=5","B=2"])"},
         {"--container-label-add y=2 --container-label-rm x", "/Labels", R"({"y":"2"})"},
         {"--sysctl-add k=5 --sysctl-add l", "/Sysctls", R"({"k":"5","l":""})"},
         {"--sysctl-rm k", "/Sysctls", "{}"},
         {"--ulimit-add nofile=5:6 --ulimit-add core=3", "/Ulimits",
          R"([{"Name":"nofile","Hard":6,"Soft":5},{"Name":"core","Hard":3,"Soft":3}])"},
         {"--ulimit-rm nofile", "/Ulimits", "[]"},
         {"--group-add g1 --group-rm g2", "/Groups", R"(["g1"])"},
         {"--group-add g2", "/Groups", R"(["g2"])"},
         {"--dns-add 1.1.1.1 --dns-rm 9.9.9.9", "/DNSConfig/Nameservers", R"(["1.1.1.1"])"},
         {"--dns-search-add example.com.", "/DNSConfig/Search", R"(["s","example.com"])"},
         {"--dns-option-rm o", "/DNSConfig/Options", "[]"}});
  CHECK(updated("--label-add a=9 --label-add c --label-rm b")["Labels"] ==
        Json::parse(R"({"a":"9","c":""})"));
}

TEST_CASE("mounts are identified by target and sorted as by docker") {
  const std::string aaa = R"({"Type":"volume","Source":"aaa","Target":"/aaa"})";
  const std::string data = R"({"Type":"volume","Source":"data","Target":"/data"})";
  check("/TaskTemplate/ContainerSpec",
        {{"--mount-rm /data", "/Mounts", "[" + aaa + "]"},
         {"--mount-rm data", "/Mounts", "[" + aaa + "," + data + "]"},
         {"--mount-add source=new,target=/data", "/Mounts",
          "[" + aaa + R"(,{"Type":"volume","Source":"new","Target":"/data"}])"},
         {"--mount-add source=a,target=/z", "/Mounts",
          R"([{"Type":"volume","Source":"a","Target":"/z"},)" + aaa + "," + data + "]"}});
  CHECK(updated("--mount-add source=a,target=/n --mount-add source=b,target=/n").is_null());
}

TEST_CASE("a host name is removed from every line that has it") {
  check("/TaskTemplate/ContainerSpec",
        {{"--host-add three:10.0.0.3", "/Hosts",
          R"(["10.0.0.1 one uno","10.0.0.2 two","10.0.0.3 three"])"},
         {"--host-add two=10.0.0.2", "/Hosts", R"(["10.0.0.1 one uno","10.0.0.2 two"])"},
         {"--host-add 'six:[::1]' --host-rm two", "/Hosts", R"(["10.0.0.1 one uno","::1 six"])"},
         {"--host-rm one", "/Hosts", R"(["10.0.0.1 uno","10.0.0.2 two"])"},
         {"--host-rm two:10.0.0.2", "/Hosts", R"(["10.0.0.1 one uno"])"},
         {"--host-rm two:10.0.0.9", "/Hosts", R"(["10.0.0.1 one uno","10.0.0.2 two"])"}});
}

TEST_CASE("adding a capability first undoes a drop, and vice versa") {
  const auto lists = [](const std::string& words) {
    const Json spec = updated(words);
    const Json& container = value_at(spec, "/TaskTemplate/ContainerSpec");
    return compact(value_at(container, "/CapabilityAdd")) + " " +
           compact(value_at(container, "/CapabilityDrop"));
  };
  CHECK(lists("--cap-add net_admin --cap-add SYS_TIME") ==
        R"(["CAP_NET_ADMIN","CAP_SYS_TIME"] ["CAP_CHOWN"])");
  CHECK(lists("--cap-drop net_admin") == R"([] ["CAP_CHOWN"])");
  CHECK(lists("--cap-add chown") == R"(["CAP_NET_ADMIN"] [])");
  CHECK(lists("--cap-add ALL --cap-drop RESET") == R"(["ALL"] [])");
  CHECK(lists("--cap-drop all --cap-add net_bind_service") ==
        R"(["CAP_NET_ADMIN","CAP_NET_BIND_SERVICE"] ["ALL"])");
  CHECK(lists("--cap-add RESET --cap-drop RESET --cap-drop kill") == R"([] ["CAP_KILL"])");
  CHECK(lists("--cap-add net_raw --cap-drop net_raw") ==
        R"(["CAP_NET_ADMIN","CAP_NET_RAW"] ["CAP_CHOWN"])");
}

TEST_CASE("an update of resources, placement and log driver changes only the given fields") {
  check(
      "/TaskTemplate",
      {{"--limit-cpu 0.5 --limit-pids 5", "/Resources/Limits",
        R"({"MemoryBytes":67108864,"NanoCPUs":500000000,"Pids":5})"},
       {"--reserve-memory 64m", "/Resources/Reservations",
        R"({"NanoCPUs":100000000,"MemoryBytes":67108864})"},
       {"--constraint-add node.id==x", "/Placement/Constraints",
        R"(["node.role==worker","node.id==x"])"},
       {"--constraint-rm node.role==worker", "/Placement/Constraints", "[]"},
       {"--placement-pref-add spread=node.labels.rack --placement-pref-rm spread=node.labels.zone",
        "/Placement/Preferences", R"([{"Spread":{"SpreadDescriptor":"node.labels.rack"}}])"},
       {"--replicas-max-per-node 5", "/Placement/MaxReplicas", "5"},
       {"--log-driver json-file --log-opt max-file=3", "/LogDriver",
        R"({"Name":"json-file","Options":{"max-file":"3"}})"},
       {"--log-opt max-file=3", "/LogDriver/Options", R"({"max-size":"1m","max-file":"3"})"},
       {"--restart-delay 3s", "/RestartPolicy",
        R"({"Condition":"any","Delay":3000000000,"MaxAttempts":0})"},
       {"--force", "/ForceUpdate", "4"}});
}

TEST_CASE("setting the first update option fills in docker's defaults for the others") {
  check("", {{"--update-parallelism 2 --update-delay 1m30s", "/UpdateConfig",
              R"({"Parallelism":2,"Monitor":5000000000,)"
              R"("MaxFailureRatio":0,"Delay":90000000000})"},
             {"--rollback-order start-first --rollback-monitor 7s --rollback-failure-action "
              "continue --rollback-max-failure-ratio 0.5",
              "/RollbackConfig",
              R"({"Parallelism":1,"Monitor":7000000000,)"
              R"("MaxFailureRatio":0.5,"FailureAction":"continue","Order":"start-first"})"},
             {"--replicas 0", "/Mode/Replicated/Replicas", "0"}});
}

TEST_CASE("removing a port keeps the other protocol, and a port may be published twice") {
  const std::string tcp =
      R"({"Protocol":"tcp","TargetPort":53,"PublishedPort":53,"PublishMode":"ingress"})";
  const std::string udp =
      R"({"Protocol":"udp","TargetPort":53,"PublishedPort":53,"PublishMode":"ingress"})";
  Json spec = full_spec();
  spec["EndpointSpec"]["Ports"] = Json::parse("[" + tcp + "," + udp + "]");
  const auto ports = [&](const std::string& words) {
    return compact(value_at(updated(words, spec), "/EndpointSpec/Ports"));
  };
  CHECK(ports("--publish-rm 53/udp") == "[" + tcp + "]");
  CHECK(ports("--publish-rm 53") == "[" + udp + "]");
  CHECK(ports("--publish-add 53:53 --publish-add 54:53") ==
        "[" + tcp + "," + udp +
            R"(,{"Protocol":"tcp","TargetPort":53,"PublishedPort":54,"PublishMode":"ingress"}])");
}

TEST_CASE("input that the docker CLI rejects isn't sent") {
  for (const std::string words :
       {"--host-add six", "--host-add six:notip", "--dns-add foo", "--dns-search-add 'a b'",
        "--dns-search-add a..b", "--ulimit-add nofile", "--ulimit-add nofile=6:5",
        "--ulimit-add nofile=-1:5", "--ulimit-add nonsense=6", "--placement-pref-add foo=bar",
        "--label-add =x", "--env-add =x", "--mount-add type=volume", "--publish-add x",
        "--secret-add target=t", "--config-add src=c,mode=rw", "--generic-resource-add gpu=a",
        "--memory-swap much", "--max-concurrent 2"}) {
    INFO(words);
    CHECK(updated(words).is_null());
  }
}

TEST_CASE("a spec holds only what was asked for") {
  const Json spec = created(
      "--name web --replicas 3 --limit-memory 1k --constraint node.role==worker -e A=1 httpd:2.4 "
      "sleep 5");
  CHECK(spec == Json::parse(R"({"Name":"web","Labels":{},
    "Mode":{"Replicated":{"Replicas":3}},
    "TaskTemplate":{"ContainerSpec":{"Image":"httpd:2.4","Args":["sleep","5"],"Env":["A=1"]},
      "Placement":{"Constraints":["node.role==worker"]},
      "Resources":{"Limits":{"MemoryBytes":1024}}}})"));
}

TEST_CASE("replicas of a global service are refused before anything is sent") {
  CHECK(created("--mode global httpd").is_object());
  CHECK(created("--mode global --replicas 2 httpd").is_null());
}

TEST_CASE("a job runs all its replicas at once unless it is limited, and has no update settings") {
  const auto job = [](const std::string& more) {
    return created("--mode replicated-job --replicas 5 httpd " + more)["Mode"]["ReplicatedJob"]
        .dump();
  };
  CHECK(job("") == R"({"TotalCompletions":5,"MaxConcurrent":5})");
  CHECK(job("--max-concurrent 2") == R"({"TotalCompletions":5,"MaxConcurrent":2})");
  CHECK(job("--rollback-parallelism 2") == "null");
}

TEST_CASE("an edit preserves unknown fields") {
  Json spec = Json::parse(R"({"Name":"web","Labels":{"a":"1","b":"2"},"Later":{"x":1},
    "Mode":{"Replicated":{"Replicas":1}},
    "TaskTemplate":{"ForceUpdate":4,"ContainerSpec":{"Image":"httpd","Env":["A=1","B=2"]},
      "Placement":{"Constraints":["node.id==x"]}}})");
  spec = updated(
      "--label-rm a --label-add c=3 --env-add A=9 --env-rm B --constraint-rm node.id==x --force",
      spec);
  CHECK(spec["Labels"] == Json::parse(R"({"b":"2","c":"3"})"));
  CHECK(spec["Later"]["x"] == 1);
  CHECK(spec["TaskTemplate"]["ContainerSpec"]["Env"] == Json::parse(R"(["A=9"])"));
  CHECK(spec["TaskTemplate"]["Placement"]["Constraints"].empty());
  CHECK(spec["TaskTemplate"]["ForceUpdate"] == 5);
}

TEST_CASE("an edit that changes nothing sends the spec back as it was") {
  const Json before = Json::parse(R"({"Name":"web","Labels":{},
    "Mode":{"Replicated":{"Replicas":1}},"TaskTemplate":{"ContainerSpec":{"Image":"httpd"}}})");
  CHECK(updated("", before) == before);
}

TEST_CASE("shell words are read") {
  CHECK(shell_words("sh -c 'a b' \"c\\\"d\"").value() == Strings{"sh", "-c", "a b", "c\"d"});
  CHECK_FALSE(shell_words("'open"));
}
