// Tests the requests and output of `skep network` and of a service's network options.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>

#include "tests/unit/cli/fake_daemon.hpp"

namespace skep::cli::test {
namespace {

TEST_CASE("creating a network sends its options and prints its id") {
  FakeDaemon daemon;
  daemon.answer("POST /networks/create", 201, R"({"Id":"abc"})");
  CHECK(run_skep(daemon,
                 "network create -d overlay --subnet 10.1.0.0/24 --gateway 10.1.0.9 "
                 "--label a=1 -o k --attachable n") == "abc\n");
  CHECK(daemon.asked().back() ==
        R"(POST /networks/create {"Name":"n","Driver":"overlay","IPAM":{"Driver":"default",)"
        R"("Config":[{"Subnet":"10.1.0.0/24","Gateway":"10.1.0.9"}],"Options":{}},)"
        R"("Options":{"k":""},"Labels":{"a":"1"},"Attachable":true})");
  run_skep(daemon,
           "network create --subnet 10.1.0.0/24 --subnet 10.2.0.0/24 --gateway 10.2.0.9 "
           "--aux-address a=10.2.0.7 n");
  CHECK(daemon.asked().back().find(
            R"([{"Subnet":"10.1.0.0/24"},{"Subnet":"10.2.0.0/24",)"
            R"("Gateway":"10.2.0.9","AuxiliaryAddresses":{"a":"10.2.0.7"}}])") !=
        std::string::npos);
  CHECK(run_skep(daemon, "network create --gateway 10.1.0.9 n").starts_with("every --ip-range"));
  CHECK(run_skep(daemon, "network connect n c").find("`docker network connect`") !=
        std::string::npos);
}

TEST_CASE("removing networks continues after a failure, and --force ignores missing ones") {
  FakeDaemon daemon;
  daemon.answer("DELETE /networks/n", 204, "");
  daemon.answer("DELETE /networks/used", 409, R"({"message":"in use"})");
  CHECK(run_skep(daemon, "network rm -f gone n") == "n\n");
  CHECK(run_skep(daemon, "network rm -f used n")
            .starts_with("Error response from daemon: in use\nn\nexit 1"));
}

TEST_CASE("the exit code of net check distinguishes differences, repairs and silent nodes") {
  const auto check = [](const std::string& state) {
    FakeDaemon daemon;
    daemon.answer("POST /skep/v1/net/check", 200,
                  R"({"nodes":[{"name":"n1","findings":[{"text":"x","age_ms":3000,"state":")" +
                      state + R"("}]}]})");
    return run_skep(daemon, "net check");
  };
  CHECK(check("present").find("exit 1") != std::string::npos);
  CHECK(check("unchecked").find("exit 2") != std::string::npos);
  CHECK(check("repaired") ==
        "NODE      NETWORK   REPAIRED   WHEN\n"
        "n1        -         x          3 seconds ago\n\nNo differences on 1 node.\n");
}

TEST_CASE("net check shows the balancers' tables on request") {
  FakeDaemon daemon;
  daemon.answer("POST /skep/v1/net/check", 200, R"({"nodes":[{"name":"n1","tables":[
      {"name":"connections","used":7,"capacity":1024,"evicted":0},{"name":"other","used":1}]}]})");
  CHECK(run_skep(daemon, "net check") == "No differences on 1 node.\n");
  CHECK(run_skep(daemon, "net check --flows") ==
        "NODE      TABLE         USED      CAPACITY   EVICTED\n"
        "n1        connections   7         1024       0\n"
        "n1        other         1         -          -\n\nNo differences on 1 node.\n");
}

TEST_CASE("pruning networks asks first") {
  FakeDaemon daemon;
  daemon.answer("POST /networks/prune", 200, R"({"NetworksDeleted":["a","b"]})");
  CHECK(run_skep(daemon, "network prune", "n").starts_with("WARNING!"));
  CHECK(daemon.asked().empty());
  CHECK(run_skep(daemon, "network prune -f") == "Deleted Networks:\na\nb\n\n");
}

TEST_CASE("a service's networks are typed and shown by name, and sent by id") {
  FakeDaemon daemon;
  daemon.answer("GET /services/web", 200,
                R"({"ID":"s","Spec":{"TaskTemplate":{"Networks":[{"Target":"1"}]}}})");
  daemon.answer("POST /services/s/update", 200, "{}");
  daemon.answer("GET /networks/1", 200, R"({"Name":"front"})");
  daemon.answer("GET /networks/front", 200, R"({"Id":"1"})");
  daemon.answer("GET /networks/back", 200, R"({"Id":"2"})");
  CHECK(run_skep(daemon, "service inspect --pretty web").find("Networks: front \n") !=
        std::string::npos);
  CHECK(run_skep(daemon, "service update -d --network-add front web")
            .starts_with("service is already attached to network front"));
  CHECK(run_skep(daemon,
                 "service update -d --network-rm front --network-add name=back,alias=w web") ==
        "web\n");
  CHECK(daemon.asked().back().find(R"("Networks":[{"Target":"2","Aliases":["w"]}])") !=
        std::string::npos);
}

}  // namespace
}  // namespace skep::cli::test
