// Tests the choice between runc and crun. tests/nodes/containers/test_oci_runtimes.py runs both.
// SPDX-License-Identifier: Apache-2.0
#include "runtime-containerd/oci_runtime.hpp"

#include <catch2/catch.hpp>

#include "runtime-containerd/config.hpp"
#include "tests/unit/temporary_folder.hpp"

namespace skep::containerd {
namespace {

CrunFacts crun_of(const std::string& version, const std::string& features = "+CAP +SECCOMP +EBPF") {
  return {.program = "/bin/crun", .version = "crun version " + version + "\n" + features + "\n"};
}

TEST_CASE("a crun that works is the default, and the setting overrides that") {
  for (const char* version : {"1.21", "1.23.1", "1.100", "2.0"})
    CHECK(choose_oci_runtime("auto", kRuncShim, crun_of(version)).program == "/bin/crun");
  CHECK(choose_oci_runtime("crun", kRuncShim, crun_of("1.21")).name == "crun");
  CHECK(choose_oci_runtime("runc", kRuncShim, crun_of("1.21")).name == "runc");
  CHECK_THROWS_WITH(choose_oci_runtime("youki", kRuncShim, {}), Catch::Contains("must be auto"));
}

TEST_CASE("a crun that can't work is passed over, or refused with the reason if it was chosen") {
  const auto check = [](const CrunFacts& crun, const char* reason) {
    CHECK(choose_oci_runtime("auto", kRuncShim, crun).name == "runc");
    CHECK_THROWS_WITH(choose_oci_runtime("crun", kRuncShim, crun), Catch::Contains(reason));
  };
  check({}, "not installed");
  check({.program = "/bin/crun"}, "doesn't print its version");
  check(crun_of("1.8.1"), "is version 1.8.1, but skep needs 1.21 or later");
  check(crun_of("1.21", "+CAP"), "without SECCOMP");
  CrunFacts crun = crun_of("1.21");
  crun.hybrid_cgroups = true;
  check(crun, "mix of cgroup v1 and v2");
  crun.systemd_cgroups = true;
  check(crun, "without SYSTEMD");
}

// A containerd that skep shares with others would otherwise find the machine's older runc.
TEST_CASE("the shim is told which runc the archive's installer has chosen") {
  const testing::TemporaryFolder folder;
  const auto program_with = [&](const sdk::json& settings) {
    return Config::parse({{"plugin_dir", folder.file("plugins")},
                          {"node", "node1"},
                          {"data_dir", folder.path()},
                          {"config", settings}})
        .oci_runtime.program;
  };
  CHECK(program_with({{"oci_runtime", "runc"}}).empty());
  std::filesystem::create_directory(folder.file("programs"));
  std::filesystem::create_symlink("/bin/true", folder.file("programs/runc"));
  CHECK(program_with({{"oci_runtime", "runc"}}) == folder.file("programs/runc"));
  CHECK(program_with({{"runtime", "io.containerd.runsc.v1"}}).empty());
}

TEST_CASE("another shim keeps its own runtime") {
  const std::string shim = "io.containerd.runsc.v1";
  CHECK(choose_oci_runtime("auto", shim, crun_of("1.21")).name == shim);
  CHECK_THROWS_WITH(choose_oci_runtime("runc", shim, {}), Catch::Contains("its own runtime"));
}

}  // namespace
}  // namespace skep::containerd
