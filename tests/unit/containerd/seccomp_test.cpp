// Which rules of a seccomp profile apply to a container.
// SPDX-License-Identifier: Apache-2.0
#include "runtime-containerd/seccomp.hpp"

#include <catch2/catch.hpp>
#include <cerrno>

namespace skep::containerd {
namespace {

sdk::json rules_for(const std::string& call, const SeccompTarget& target) {
  const sdk::json filter = seccomp_filter(default_seccomp_profile(), target);
  sdk::json found = sdk::json::array();
  for (const sdk::json& rule : filter.at("syscalls")) {
    if (rule.at("names").get<std::set<std::string>>().contains(call)) found.push_back(rule);
  }
  return found;
}

TEST_CASE("the default profile allows dangerous calls only with their capability") {
  const SeccompTarget plain{"x86_64", "6.1.0", {}};
  const SeccompTarget admin{"x86_64", "6.1.0", {"CAP_SYS_ADMIN"}};
  for (const char* call : {"mount", "unshare", "setns", "bpf"}) {
    CHECK(rules_for(call, plain).empty());
    CHECK(rules_for(call, admin).size() == 1);
  }
  for (const char* call : {"keyctl", "io_uring_setup", "userfaultfd", "kexec_load"}) {
    CHECK(rules_for(call, admin).empty());
  }
  CHECK(rules_for("clone3", plain).at(0).value("errnoRet", 0) == ENOSYS);
  CHECK(rules_for("clone3", admin).size() == 1);
}

TEST_CASE("the default profile follows the architecture") {
  const SeccompTarget arm{"aarch64", "6.1.0", {}};
  CHECK(rules_for("arch_prctl", arm).empty());
  CHECK(rules_for("set_tls", arm).size() == 1);
  CHECK(seccomp_filter(default_seccomp_profile(), arm).at("architectures").dump() ==
        R"(["SCMP_ARCH_AARCH64","SCMP_ARCH_ARM"])");
  CHECK(rules_for("clone", arm).at(0).at("args").at(0).value("index", -1) == 0);
  CHECK(rules_for("clone", {"s390x", "6.1.0", {}}).at(0).at("args").at(0).value("index", -1) == 1);
}

TEST_CASE("a rule applies if all of its includes match and none of its excludes do") {
  const sdk::json profile = sdk::json::parse(R"({"defaultAction": "SCMP_ACT_ERRNO", "syscalls": [
      {"name": "a", "includes": {"minKernel": "6.9", "caps": ["CAP_BPF"]}, "excludes": null},
      {"name": "b", "includes": {"minKernel": "6.13"}},
      {"name": "c", "includes": {"caps": ["CAP_BPF", "CAP_KILL"]}},
      {"name": "d", "excludes": {"caps": ["CAP_BPF", "CAP_KILL"]}}]})");
  CHECK(seccomp_filter(profile, {"x86_64", "6.12.9-amd64", {"CAP_BPF"}}).at("syscalls").dump() ==
        R"([{"names":["a"]}])");
}

TEST_CASE("a malformed profile is refused instead of leaving the container unconfined") {
  for (const char* text :
       {"{", "null", "{}", R"({"defaultAction": "x", "syscalls": [1]})",
        R"({"defaultAction": "x", "syscalls": [{"includes": {"minKernel": "new"}}]})"}) {
    CHECK_THROWS_AS(requested_seccomp_filter({{"seccomp_profile", text}}, {}), sdk::Failure);
  }
}

}  // namespace
}  // namespace skep::containerd
