// Tests the requests, progress output and exit status of `skep service update` and `rollback`.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>
#include <sstream>

#include "tests/unit/cli/fake_daemon.hpp"

namespace skep::cli::test {
namespace {

constexpr const char* kSpec =
    R"({"Name":"web","TaskTemplate":{"ContainerSpec":{"Image":"httpd:2.4"}},)"
    R"("Mode":{"Replicated":{"Replicas":1}},"UpdateConfig":{"Monitor":1}})";

// A daemon with the service "web", whose one task runs.
void serve(FakeDaemon& daemon, const std::string& update_status) {
  daemon.answer("GET /services/web", 200,
                R"({"ID":"svc","Version":{"Index":7},"Spec":)" + std::string(kSpec) +
                    R"(,"UpdateStatus":)" + update_status + "}");
  daemon.answer("POST /services/svc/update", 200, R"({"Warnings":["careful"]})");
  daemon.answer(
      "GET /tasks", 200,
      R"([{"Slot":1,"NodeID":"n","DesiredState":"running","Status":{"State":"running"}}])");
  daemon.answer("GET /nodes", 200, R"([{"ID":"n","Status":{"State":"ready"}}])");
}

std::string updates(const FakeDaemon& daemon) {
  std::string all;
  for (const std::string& call : daemon.asked()) {
    if (call.starts_with("POST")) all += call + "\n";
  }
  return all;
}

TEST_CASE("a detached update sends the whole spec with its version, and waits for nothing") {
  FakeDaemon daemon;
  serve(daemon, "null");
  CHECK(run_skep(daemon, "service update -d --replicas 2 web") == "careful\nweb\n");
  std::string spec = kSpec;
  spec.replace(spec.find("\"Replicas\":1"), 12, "\"Replicas\":2");
  CHECK(updates(daemon) ==
        "POST /services/svc/update?version=7&registryAuthFrom=spec&rollback-on-failure=1 " + spec +
            "\n");
  CHECK(daemon.asked().size() == 2);
}

TEST_CASE("a new image is pinned to its digest and platforms, unless the user declines") {
  FakeDaemon daemon;
  serve(daemon, "null");
  const std::string digest = "sha256:" + std::string(64, 'a');
  daemon.answer("GET /distribution/httpd%3A3/json", 200,
                R"({"Descriptor":{"digest":")" + digest +
                    R"("},"Platforms":[{"architecture":"amd64","os":"linux"}]})");
  run_skep(daemon, "service update -d --image httpd:3 web");
  CHECK_THAT(daemon.asked().back(),
             Catch::Contains("\"httpd:3@" + digest) &&
                 Catch::Contains(R"([{"Architecture":"amd64","OS":"linux"}])"));
  for (const char* options : {"--no-resolve-image --image httpd:3", "--image httpd:gone"}) {
    run_skep(daemon, std::string("service update -d web ") + options);
    CHECK_THAT(daemon.asked().back(), Catch::StartsWith("POST") && !Catch::Contains("sha256"));
  }
}

TEST_CASE("an update succeeds once the tasks have run for the monitor time") {
  FakeDaemon daemon;
  serve(daemon, R"({"State":"updating","Message":"update in progress"})");
  CHECK(run_skep(daemon, "service update --force web") ==
        "careful\nweb\noverall progress: 0 out of 1 tasks\n1/1:  \n"
        "overall progress: 1 out of 1 tasks\n"
        "verify: Waiting 1 seconds to verify that tasks are stable...\n"
        "verify: Service web converged\n");
  CHECK(run_skep(daemon, "service update --force -q web") == "careful\nweb\n");
}

TEST_CASE("an update or a rollback that paused is a failure, with the daemon's reason") {
  FakeDaemon daemon;
  const std::string why = "due to failure or early termination of task abc";
  serve(daemon, R"({"State":"paused","Message":"update paused )" + why + R"("})");
  CHECK(run_skep(daemon, "service update --force web") ==
        "careful\nweb\nservice update paused: update paused " + why + "\nexit 1\n");
  serve(daemon, R"({"State":"rollback_paused","Message":"rollback paused )" + why + R"("})");
  CHECK(run_skep(daemon, "service rollback web") ==
        "careful\nweb\nservice rollback paused: rollback paused " + why + "\nexit 1\n");
}

TEST_CASE("either command requests a rollback and shows it as one") {
  FakeDaemon daemon;
  serve(daemon, R"({"State":"rollback_started","Message":"manually requested rollback"})");
  const std::string shown =
      "careful\nweb\nrollback: manually requested rollback\n"
      "overall progress: rolling back update: 0 out of 1 tasks\n1/1:  \n"
      "overall progress: rolling back update: 1 out of 1 tasks\n"
      "verify: Waiting 1 seconds to verify that tasks are stable...\n"
      "verify: Service web converged\n";
  CHECK(run_skep(daemon, "service rollback web") == shown);
  CHECK(run_skep(daemon, "service update --rollback web") == shown);
  const std::string call =
      "POST /services/svc/update?version=7&rollback=previous " + std::string(kSpec) + "\n";
  CHECK(updates(daemon) == call + call);
}

TEST_CASE("a rollback can't be combined with other changes") {
  FakeDaemon daemon;
  serve(daemon, "null");
  for (const std::string option :
       {"--force", "--image x", "--with-registry-auth", "--replicas 1"}) {
    CHECK(run_skep(daemon, "service update --rollback " + option + " web") ==
          "other flags may not be combined with --rollback\nexit 1\n");
  }
  CHECK(updates(daemon).empty());
  CHECK(run_skep(daemon, "service update --rollback -d -q web") == "careful\nweb\n");
}

// The options of docker's `service update`, 28.2.
constexpr const char* kOptions =
    "args cap-add cap-drop config-add config-rm constraint-add constraint-rm "
    "container-label-add container-label-rm credential-spec detach dns-add dns-option-add "
    "dns-option-rm dns-rm dns-search-add dns-search-rm endpoint-mode entrypoint env-add "
    "env-rm force generic-resource-add generic-resource-rm group-add group-rm health-cmd "
    "health-interval health-retries health-start-interval health-start-period health-timeout "
    "host-add host-rm hostname image init isolation label-add label-rm limit-cpu "
    "limit-memory limit-pids log-driver log-opt max-concurrent mount-add mount-rm "
    "network-add network-rm no-healthcheck no-resolve-image oom-score-adj placement-pref-add "
    "placement-pref-rm publish-add publish-rm quiet read-only replicas replicas-max-per-node "
    "reserve-cpu reserve-memory restart-condition restart-delay restart-max-attempts "
    "restart-window rollback rollback-delay rollback-failure-action "
    "rollback-max-failure-ratio rollback-monitor rollback-order rollback-parallelism "
    "secret-add secret-rm stop-grace-period stop-signal sysctl-add sysctl-rm tty ulimit-add "
    "ulimit-rm update-delay update-failure-action update-max-failure-ratio update-monitor "
    "update-order update-parallelism user with-registry-auth workdir ";

TEST_CASE("service update recognises every docker option", "[endurance]") {
  FakeDaemon daemon;
  std::istringstream options(kOptions);
  for (std::string option; options >> option;) {
    INFO(option);
    CHECK_THAT(run_skep(daemon, "service update --" + option), !Catch::Contains("unknown flag"));
  }
  CHECK(run_skep(daemon, "service update --credential-spec x web") ==
        "not implemented yet: credential specs (--credential-spec)\nexit 1\n");
}

}  // namespace
}  // namespace skep::cli::test
