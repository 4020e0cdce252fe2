// Tests what `skep run` and `skep exec` send, and that neither takes a failure for an exit code.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>

#include "tests/unit/cli/fake_daemon.hpp"

namespace skep::cli::test {
namespace {

TEST_CASE("run sends the count of a restart policy") {
  FakeDaemon daemon;
  daemon.answer("POST /containers/create", 201, R"({"Id":"c1"})");
  daemon.answer("POST /containers/c1/start", 200, "");
  CHECK(run_skep(daemon, "run --restart on-failure:x busybox") ==
        "--restart: the count in 'on-failure:x' is not a number\nexit 125\n");
  CHECK(run_skep(daemon, "run -d --restart on-failure:3 busybox") == "c1\n");
  CHECK_THAT(daemon.asked().at(0),
             Catch::Contains(R"({"Name":"on-failure","MaximumRetryCount":3})"));
}

TEST_CASE("run reports why the wait for its container failed") {
  FakeDaemon daemon;
  daemon.answer("POST /containers/create", 201, R"({"Id":"c1"})");
  daemon.answer("POST /containers/c1/attach", 200, "");
  daemon.answer("POST /containers/c1/start", 200, "");
  daemon.answer("POST /containers/c1/wait", 200, R"({"StatusCode":-1,"Error":{"Message":"lost"}})");
  CHECK(run_skep(daemon, "run busybox") == "lost\nexit 125\n");
}

TEST_CASE("run pulls an image because of the error's reason, whatever its words") {
  FakeDaemon daemon;
  const bool has_reason = GENERATE(false, true);
  daemon.answer("POST /containers/create", 404,
                has_reason ? R"({"message":"absent","reason":"no_such_image"})"
                           : R"({"message":"No such image"})");
  daemon.answer("POST /images/create", 200, "");
  run_skep(daemon, "run busybox");
  CHECK(daemon.asked().size() == (has_reason ? 3 : 1));
}

TEST_CASE("exec fails if its command has no exit code") {
  FakeDaemon daemon;
  daemon.answer("POST /containers/c1/exec", 201, R"({"Id":"e1"})");
  daemon.answer("POST /exec/e1/start", 200, "");
  daemon.answer("GET /exec/e1/json", 200, R"({"Running":false,"ExitCode":null})");
  CHECK(run_skep(daemon, "exec c1 true") ==
        "the connection ended before the command did; the command may still be running\nexit 1\n");
}

TEST_CASE("a template reads a container's id by its name in Go too") {
  FakeDaemon daemon;
  daemon.answer("GET /containers/web/json", 200, R"({"Id":"c1"})");
  CHECK(run_skep(daemon, "inspect -f {{.ID}},{{.Id}} web") == "c1,c1\n");
  CHECK(run_skep(daemon, "inspect -f '{{json .}}' web") == "{\"Id\":\"c1\"}\n");
}

TEST_CASE("a template reads an event's fields by their names in Go") {
  FakeDaemon daemon;
  const std::string of_node = R"({"Type":"node","scope":"swarm","time":3,"timeNano":3000000004})";
  daemon.answer("GET /events", 200,
                R"({"status":"die","id":"c1","from":"app","Type":"container","scope":"local",)"
                R"("time":1,"timeNano":1000000002})"
                "\n" +
                    of_node + "\n");
  CHECK(run_skep(daemon,
                 "events --format "
                 "{{.Status}},{{.ID}},{{.From}},{{.Type}},{{.Scope}},{{.Time}},{{.TimeNano}}") ==
        "die,c1,app,container,local,1,1000000002\n,,,node,swarm,3,3000000004\n");
  CHECK(run_skep(daemon, "events --format '{{json .}}'").ends_with("\n" + of_node + "\n"));
  CHECK(run_skep(daemon, "events --format {{.Wrong}}").find("field Wrong") != std::string::npos);
}

}  // namespace
}  // namespace skep::cli::test
