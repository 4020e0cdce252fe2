// Tests that the playground claims no process or folder whose owner it can't determine.
//
// Cases that need an unusual machine run in a child process with private namespaces, and report
// through its exit code.
// SPDX-License-Identifier: Apache-2.0
#include <sched.h>
#include <sys/mount.h>
#include <sys/wait.h>
#include <unistd.h>

#include <catch2/catch.hpp>
#include <filesystem>
#include <fstream>
#include <functional>

#include "cli/playground/node.hpp"
#include "cli/playground/node_init.hpp"
#include "cli/playground/playground.hpp"
#include "sdk/os/process.hpp"
#include "tests/unit/skip.hpp"
#include "tests/unit/temporary_folder.hpp"

using namespace skep::cli::playground;

namespace {

std::vector<std::string> labels(const std::vector<LabelledProcess>& members) {
  std::vector<std::string> all;
  for (const LabelledProcess& one : members) all.push_back(one.label);
  return all;
}

bool hide(const char* folder) {
  return mount("none", folder, "tmpfs", 0, nullptr) == 0;
}

// Runs `work` as process 1 of new PID, mount and network namespaces, and returns its result.
bool on_another_machine(const std::function<bool()>& work) {
  const auto status_of = [](const std::function<int()>& body) {
    auto child = skep::os::fork_child(body);
    return child ? child->wait() : 2;
  };
  const auto in_namespaces = [&] {
    if (unshare(CLONE_NEWPID | CLONE_NEWNS | CLONE_NEWNET | CLONE_NEWUTS) != 0 ||
        mount(nullptr, "/", nullptr, MS_REC | MS_PRIVATE, nullptr) != 0)
      return 2;
    return status_of([&] { return work() ? 0 : 1; });
  };
  return status_of(in_namespaces) == 0;
}

}  // namespace

TEST_CASE("a node's processes are those in its PID namespace and their descendants") {
  const Process init{.pid = 10, .parent = 1, .arguments = {"skep"}, .pid_namespace = "pid:[2]"};
  const std::vector<Process> all = {
      {.pid = 1, .arguments = {"systemd"}, .pid_namespace = "pid:[1]"},
      {.pid = 5, .parent = 1, .arguments = {"sshd"}, .pid_namespace = "pid:[1]"},
      init,
      {.pid = 11, .parent = 10, .arguments = {"skepd"}, .pid_namespace = "pid:[2]"},
      {.pid = 12, .parent = 5, .arguments = {"sh"}, .pid_namespace = "pid:[2]"},
      {.pid = 13, .parent = 11, .arguments = {"sleep"}, .pid_namespace = "pid:[3]"},
  };
  CHECK(labels(members_of(init, all)) ==
        std::vector<std::string>{"init", "skepd", "process:sh", "process:sleep"});
}

// Regression: `pause` stopped every process on the machine.
TEST_CASE("if PID namespaces are unreadable, a node has only its init's descendants") {
  const Process init{.pid = 10, .parent = 1, .arguments = {"skep"}};
  const std::vector<Process> all = {{.pid = 1, .arguments = {"systemd"}},
                                    {.pid = 5, .parent = 1, .arguments = {"sshd"}},
                                    init,
                                    {.pid = 11, .parent = 10, .arguments = {"skepd"}},
                                    {.pid = 13, .parent = 11, .arguments = {"sleep"}}};
  CHECK(labels(members_of(init, all)) ==
        std::vector<std::string>{"init", "skepd", "process:sleep"});
}

TEST_CASE("a node does not start with mounts that it can't list") {
  skep::testing::need_root();
  const skep::testing::TemporaryFolder folder;
  const Layout layout{{.dir = folder.path()}};
  CHECK(on_another_machine([&] {
    const skep::Status started =
        hide("/proc") ? run_node_init(layout, layout.node(1)) : skep::Status();
    return !started &&
           started.error().message.find("can't read /proc/self/mountinfo") != std::string::npos;
  }));
}

TEST_CASE("a playground that can't be inspected counts as up") {
  skep::testing::need_root();
  const skep::testing::TemporaryFolder folder;
  std::filesystem::create_symlink("other", folder.file("other"));  // a symlink loop
  CHECK(on_another_machine([&] {
    if (!hide("/run") || !hide("/usr/local/bin")) return false;
    // `up` first looks for these, and the unit tests don't install them.
    for (const std::string program : {"containerd", "docker-registry", "runc"})
      std::filesystem::create_symlink("/bin/false", "/usr/local/bin/" + program);
    std::ofstream(kOwnerFile) << folder.file("other") << "\n";
    const skep::Status started = up({.dir = folder.file("mine")}, {});
    return !started && started.error().message.find("already up in") != std::string::npos;
  }));
}

// Regression: `down` emptied a folder that was mounted into the playground's.
TEST_CASE("removing a playground deletes nothing through a mount") {
  skep::testing::need_root();
  const skep::testing::TemporaryFolder folder;
  const Layout layout{{.dir = folder.file("playground")}};
  const std::filesystem::path inside = layout.node(1).dir / "mine";
  std::filesystem::create_directories(inside);
  std::filesystem::create_directory(folder.file("mine"));
  std::ofstream(folder.file("mine/file")) << "data";
  REQUIRE(save_layout(layout));
  CHECK(on_another_machine([&] {
    if (!hide("/run") || mount("proc", "/proc", "proc", 0, nullptr) != 0 ||
        mount(folder.file("mine").c_str(), inside.c_str(), nullptr, MS_BIND, nullptr) != 0)
      return false;
    const skep::Status ended = down(layout.settings);
    return !ended && ended.error().message.find("is a mount") != std::string::npos;
  }));
  CHECK(std::filesystem::exists(folder.file("mine/file")));
}
