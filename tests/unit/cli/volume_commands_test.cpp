// Tests the requests, output and client-side validation of `skep volume`.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>

#include "tests/unit/cli/fake_daemon.hpp"

namespace skep::cli::test {
namespace {

using Strings = std::vector<std::string>;

TEST_CASE("volume create sends the same request as the docker CLI and prints the name") {
  FakeDaemon daemon;
  daemon.answer("POST /volumes/create", 201, R"({"Name":"data"})");
  CHECK(run_skep(daemon, "volume create -d nfs -o a=b=c -o flag --label tier=gold data") ==
        "data\n");
  CHECK(run_skep(daemon, "volume create") == "data\n");
  CHECK(
      daemon.asked() ==
      Strings{R"(POST /volumes/create {"Name":"data","Driver":"nfs",)"
              R"("DriverOpts":{"a":"b=c","flag":""},"Labels":{"tier":"gold"}})",
              R"(POST /volumes/create {"Name":"","Driver":"local","DriverOpts":{},"Labels":{}})"});
}

TEST_CASE("an invalid volume create is rejected before contacting the daemon") {
  FakeDaemon daemon;
  CHECK(run_skep(daemon, "volume create --label =x data") ==
        "invalid argument \"=x\" for \"--label\" flag: invalid label '=x': empty name\nexit 1\n");
  CHECK(run_skep(daemon, "volume create one two").find("exit 1") != std::string::npos);
  CHECK(daemon.asked().empty());
}

TEST_CASE("any option of cluster volumes makes one") {
  FakeDaemon daemon;
  daemon.answer("POST /volumes/create", 201, R"({"Name":"data"})");
  CHECK(run_skep(daemon, "volume create -d rbd --required-bytes 1k --sharing all data") ==
        "data\n");
  CHECK(daemon.asked() ==
        Strings{R"(POST /volumes/create {"Name":"data","Driver":"rbd","DriverOpts":{},"Labels":{},)"
                R"("ClusterVolumeSpec":{"CapacityRange":{"RequiredBytes":1024},)"
                R"("AccessMode":{"Sharing":"all"}}})"});
}

TEST_CASE("what cluster volumes lack, or an unconfirmed release, never reaches the daemon") {
  FakeDaemon daemon;
  CHECK(run_skep(daemon, "volume create --type block data").starts_with("not implemented"));
  for (const std::string option : {"--secret", "--topology-preferred", "--topology-required"})
    CHECK(run_skep(daemon, "volume create " + option + " a data")
              .starts_with(option + ": expected KEY="));
  CHECK(run_skep(daemon, "volume create --limit-bytes much data").starts_with("--limit-bytes: "));
  CHECK(run_skep(daemon, "volume update data") ==
        "give --availability or --required-bytes\nexit 1\n");
  CHECK(run_skep(daemon, "volume release data").ends_with("and add --force\nexit 1\n"));
  CHECK(daemon.asked().empty());
}

TEST_CASE("help lists every docker option that works") {
  FakeDaemon daemon;
  const auto has = [&](const std::string& command, const Strings& options) {
    const std::string help = run_skep(daemon, "volume " + command + " --help");
    for (const std::string& option : options) {
      INFO(command << " " << option);
      CHECK(help.find(option) != std::string::npos);
    }
  };
  has("create", {"[VOLUME]", "-d, --driver", "--label", "-o, --opt"});
  has("ls", {"skep volume list", "-f, --filter", "--format", "-q, --quiet"});
  has("inspect", {"VOLUME [VOLUME...]", "-f, --format"});
  has("rm", {"VOLUME [VOLUME...]", "skep volume remove", "-f, --force"});
  has("prune", {"-a, --all", "--filter", "-f, --force"});
}

TEST_CASE("volume ls sends its filters as they are, and lists in docker's order and fields") {
  FakeDaemon daemon;
  daemon.answer("GET /volumes", 200,
                R"({"Volumes":[{"Name":"v10","Driver":"local"},{"Name":"v9","Driver":"nfs"}]})");
  CHECK(run_skep(daemon, "volume ls -f name=^v --filter label=a=b") ==
        "DRIVER    VOLUME NAME\nnfs       v9\nlocal     v10\n");
  CHECK(daemon.asked() ==
        Strings{R"(GET /volumes?filters={"name":{"^v":true},"label":{"a=b":true}})"});
  CHECK(run_skep(daemon, "volume list -q") == "v9\nv10\n");
  CHECK(run_skep(daemon, "volume ls --format 'table {{.Name}}\t{{.Size}}'") ==
        "VOLUME NAME   SIZE\nv9            N/A\nv10           N/A\n");
  daemon.answer("GET /volumes", 200,
                R"({"Volumes":[{"Name":"a","Driver":"local","Scope":"local","Mountpoint":"/a",)"
                R"("Labels":{"k":"v","l":""}}]})");
  CHECK(run_skep(daemon, "volume ls --format json") ==
        R"({"Availability":"N/A","Driver":"local","Group":"N/A","Labels":"k=v,l=","Links":"N/A",)"
        R"("Mountpoint":"/a","Name":"a","Scope":"local","Size":"N/A","Status":"N/A"})"
        "\n");
}

TEST_CASE("volume rm continues after a failure and exits with an error") {
  FakeDaemon daemon;
  daemon.answer("DELETE /volumes/b", 204, "");
  daemon.answer("DELETE /volumes/a", 409,
                R"({"message":"remove a: volume is in use - [c]","reason":"volume_in_use"})");
  CHECK(run_skep(daemon, "volume rm a b") ==
        "b\nError response from daemon: remove a: volume is in use - [c]\n"
        "Stopped containers count too. Remove those in brackets with `skep rm ID`.\nexit 1\n");
  run_skep(daemon, "volume rm -f b");
  CHECK(daemon.asked() ==
        Strings{"DELETE /volumes/a", "DELETE /volumes/b", "DELETE /volumes/b?force=1"});
}

TEST_CASE("volume commands say how to reach the volumes of other nodes") {
  FakeDaemon daemon;
  daemon.answer("GET /volumes", 200, R"({"Volumes":[]})");
  CHECK_THAT(run_skep(daemon, "volume ls"), Catch::Contains("--all-nodes"));
  CHECK(run_skep(daemon, "volume ls -q").empty());
  daemon.answer("GET /volumes/a", 404, R"({"message":"get a: no such volume"})");
  CHECK_THAT(run_skep(daemon, "volume inspect a"), Catch::Contains("--all-nodes"));
  CHECK_THAT(run_skep(daemon, "volume rm --node b a"),
             Catch::Contains("skep --node VALUE volume rm"));
}

TEST_CASE("once confirmed, volume prune prints removals and failures") {
  FakeDaemon daemon;
  daemon.answer(
      "POST /volumes/prune", 200,
      R"({"VolumesDeleted":["a","b"],"SpaceReclaimed":1500,"Warnings":["remove c: it is busy"]})");
  const std::string told =
      "WARNING: remove c: it is busy\nDeleted Volumes:\na\nb\n\nTotal reclaimed space: 1.5kB\n";
  CHECK(run_skep(daemon, "volume prune -af --filter label=x --filter label=y") == told);
  const std::string question =
      "WARNING! This will remove anonymous local volumes not used by at least one container.\n"
      "Are you sure you want to continue? [y/N] ";
  const std::string yes = run_skep(daemon, "volume prune", "y\\n");
  CHECK(yes.find(question) != std::string::npos);
  CHECK(yes.ends_with("Total reclaimed space: 1.5kB\n"));
  CHECK(daemon.asked() ==
        Strings{R"(POST /volumes/prune?filters={"label":{"x":true,"y":true},"all":)"
                R"({"true":true}})",
                "POST /volumes/prune?filters={}"});
  const std::string no = run_skep(daemon, "volume prune", "n\\n");
  CHECK(no.find("volume prune has been cancelled\nexit ") != std::string::npos);
  CHECK(run_skep(daemon, "volume prune -af --filter all=0") ==
        "conflicting options: cannot specify both --all and --filter all=1\nexit 1\n");
  CHECK(daemon.asked().size() == 2);
}

}  // namespace
}  // namespace skep::cli::test
