// Tests the kit as a program: case selection, output, exit code and cleanup.
// SPDX-License-Identifier: Apache-2.0
#include <fcntl.h>
#include <sched.h>
#include <sys/mount.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <catch2/catch.hpp>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <sstream>

#include "lib/conformance/case.hpp"
#include "lib/conformance/child.hpp"
#include "lib/conformance/kit.hpp"
#include "lib/conformance/network/probe.hpp"
#include "tests/unit/skip.hpp"
#include "tests/unit/temporary_folder.hpp"

namespace {

using namespace skep::conformance;

struct Ran {
  int code = 0;
  std::string out;
  std::string err;
};

Ran run(std::vector<std::string> words) {
  words.insert(words.end(), {"--host", SKEP_TEST_PLUGIN_HOST});
  std::ostringstream out;
  std::ostringstream err;
  const int code = kit_main(words, out, err);
  return {code, out.str(), err.str()};
}

std::string fake(const std::string& name) {
  return std::string(SKEP_TEST_WRONG) + "/wrong-" + name + ".so";
}

using Folder = skep::testing::TemporaryFolder;

std::string text_of(const std::string& path) {
  std::ifstream file(path);
  return {std::istreambuf_iterator<char>(file), std::istreambuf_iterator<char>()};
}

}  // namespace

TEST_CASE("a failing case prints its rule, the call, and the expected and actual result") {
  const Ran ran = run({fake("volumes-removes-what-is-held"), "--filter", "volume.remove.held"});
  CHECK(ran.code == 1);
  CHECK(ran.out.find("FAIL  volume.remove.held") != std::string::npos);
  CHECK(ran.out.find("volume.h remove: a held volume is BUSY") != std::string::npos);
  CHECK(ran.out.find("operation: remove of skep.volume/1") != std::string::npos);
  CHECK(ran.out.find("request:   {") != std::string::npos);
  CHECK(ran.out.find("expected:  the error BUSY") != std::string::npos);
  CHECK(ran.out.find("came:      OK {}") != std::string::npos);
  CHECK(ran.out.find("0 passed, 1 failed, 0 skipped") != std::string::npos);
}

TEST_CASE("a rule that is broken in passing is reported, whatever the filter") {
  const Ran ran = run({fake("volumes-completes-twice"), "--filter", "volume.usage"});
  CHECK(ran.code == 1);
  CHECK(ran.out.find("FAIL  generic.seen.rule-11") != std::string::npos);
  CHECK(ran.out.find("(during volume.usage)") != std::string::npos);
}

TEST_CASE("a crash in-process costs one case, and names the operation") {
  const Ran ran =
      run({fake("volumes-crashes-on-large-requests"), "--in-process", "--filter", "volume.[fl]*"});
  CHECK(ran.code == 1);
  CHECK(ran.out.find("FAIL  volume.fuzz.requests") != std::string::npos);
  CHECK(ran.out.find("killed by signal 6") != std::string::npos);
  CHECK(ran.out.find("ok    volume.list.pages") != std::string::npos);
}

TEST_CASE("one case in-process runs in the kit's own process, for a debugger") {
  const Ran ran = run({fake("volumes-nothing"), "--in-process", "--filter", "volume.usage"});
  CHECK(ran.code == 0);
  CHECK(text_of("/proc/self/maps").find("wrong-volumes-nothing.so") != std::string::npos);
}

// Regression: the kit took every interface down if /proc/1/ns/net was unreadable.
TEST_CASE("the kit leaves its starting network unchanged in both modes") {
  skep::testing::need_root();
  REQUIRE(unshare(CLONE_NEWNET) == 0);  // this now simulates the machine's network
  const int machine = open("/proc/self/ns/net", O_RDONLY | O_CLOEXEC);
  REQUIRE(std::system("ip link add machine0 type bridge && ip link set machine0 up") == 0);
  for (const std::string mode : {"--timeout-ms=60000", "--in-process"}) {
    const Ran ran = run({fake("networks-nothing"), "--filter", "network.check.drift", mode});
    INFO(ran.out);
    CHECK(ran.out.find("ok    network.check.drift") != std::string::npos);
    REQUIRE(setns(machine, CLONE_NEWNET) == 0);  // a single in-process case moves this thread
    std::vector<std::string> up;
    for (const InterfaceSeen& one : interfaces_seen()) {
      if (one.up) up.push_back(one.name);
    }
    CHECK(up == std::vector<std::string>{"machine0"});
  }
  close(machine);
}

TEST_CASE("a JUnit file has every case") {
  const Folder folder;
  const std::string path = folder.path() + "/report.xml";
  const Ran ran = run({fake("volumes-removes-what-is-held"), "--filter", "volume.rem*,*.bad-option",
                       "--junit", path});
  CHECK(ran.code == 1);
  const std::string xml = text_of(path);
  CHECK(xml.find("<testsuite name=") != std::string::npos);
  CHECK(xml.find("failures=\"1\"") != std::string::npos);
  CHECK(xml.find("name=\"volume.remove.unknown\"") != std::string::npos);
  CHECK(xml.find("<failure message=\"came:      OK {}\">") != std::string::npos);
  const std::string reason = "the profile has no &quot;volume&quot;.&quot;bad_option&quot;";
  CHECK(xml.find("<skipped message=\"" + reason + "\"/>") != std::string::npos);
  const Ran nowhere = run({fake("volumes-nothing"), "--filter", "volume.usage", "--junit",
                           folder.path() + "/no/such/folder.xml"});
  CHECK(nowhere.code == kExitCannotRun);
  CHECK(nowhere.err.find("can't be written") != std::string::npos);
}

TEST_CASE("--list prints the cases with their rules and runs nothing") {
  const Ran ran = run({fake("volumes-nothing"), "--list"});
  CHECK(ran.code == 0);
  CHECK(ran.out.find("volume.crash.during") != std::string::npos);
  CHECK(ran.out.find("[35] killed during each step") != std::string::npos);
  CHECK(ran.out.find("lb.apply") == std::string::npos);
  const Ran one = run({fake("volumes-nothing"), "--list", "--filter", "volume.usage"});
  CHECK(std::ranges::count(one.out, '\n') == 1);
}

TEST_CASE("a profile's configuration, options and skips are used") {
  const Folder folder;
  const std::string path = folder.path() + "/profile.json";
  std::ofstream(path) << R"({"config": {"color": 5}, "skip": {"volume.u*": "not today"}})";
  const Ran wrong = run({fake("volumes-nothing"), "--profile", path, "--filter", "*.cheap"});
  CHECK(wrong.code == 1);
  CHECK(wrong.out.find("INVALID: config: color is no text") != std::string::npos);
  const Ran skipped = run({fake("volumes-nothing"), "--profile", path, "--config",
                           R"({"color": "blue"})", "--filter", "volume.us*"});
  CHECK(skipped.code == 0);
  CHECK(skipped.out.find("not today") != std::string::npos);
}

TEST_CASE("a run that can't start exits with 2 and one error message") {
  const auto refused = [](const std::vector<std::string>& words, const std::string& sentence) {
    const Ran ran = run(words);
    INFO(ran.err);
    CHECK(ran.code == kExitCannotRun);
    CHECK(ran.err.find(sentence) != std::string::npos);
    CHECK(std::ranges::count(ran.err, '\n') == 1);
  };
  refused({}, "the driver's file is missing; see --help");
  refused({fake("volumes-nothing"), "--no-such"}, "there is no option --no-such");
  refused({fake("volumes-nothing"), "other.so", "--junit", "x"}, "the report of one file");
  refused({"/no/such/driver.so"}, "can't be opened");
  refused({SKEP_TEST_PLUGIN_HOST}, "no_note");
  refused({fake("volumes-nothing"), "--filter", "no.such*"}, "no case matches \"no.such*\"");
  refused({fake("volumes-nothing"), "--config", "[]"}, "the configuration is not a JSON object");
  refused({fake("volumes-nothing"), "--profile", "/no/such"}, "the profile /no/such can't be read");
  refused({fake("volumes-nothing"), "--scratch", "/no/such"}, "no folder for scratch files");
  refused({fake("volumes-nothing"), "--timeout-ms=soon"}, "is not a number of milliseconds");
}

TEST_CASE("nothing is left in the scratch folder, not even after a crash") {
  const Folder folder;
  const Ran ran =
      run({fake("volumes-never-unmounts"), "--scratch", folder.path(), "--filter", "volume.[pu]*"});
  CHECK(ran.code == 1);
  CHECK(std::filesystem::is_empty(folder.path()));
}

TEST_CASE("nothing is removed where the list of mounts can't be read") {
  skep::testing::need_root();
  const Folder folder;
  const std::string scratch = folder.path() + "/case";
  const std::string precious = folder.path() + "/precious";
  std::filesystem::create_directory(precious);
  std::ofstream(precious + "/data") << "mine";
  const pid_t child = fork();
  if (child == 0) {
    Case one;
    one.name = "binds";
    one.run = [&](Run& run) -> skep::Status {
      const std::string bound = run.scratch() + "/bound";
      std::filesystem::create_directory(bound);
      const bool made = mount(precious.c_str(), bound.c_str(), nullptr, MS_BIND, nullptr) == 0 &&
                        mount("none", "/proc", "tmpfs", 0, nullptr) == 0;
      return run.that(made, "a mount that can't be seen", "none");
    };
    const bool apart = unshare(CLONE_NEWNS) == 0 &&
                       mount(nullptr, "/", nullptr, MS_REC | MS_PRIVATE, nullptr) == 0;
    _exit(apart && run_here(Plugin(), one, scratch).verdict == Verdict::passed ? 0 : 1);
  }
  int status = -1;
  REQUIRE(waitpid(child, &status, 0) == child);
  CHECK(status == 0);
  CHECK(text_of(precious + "/data") == "mine");
}

TEST_CASE("a case that fails, dies or hangs is reported, and its folder is removed") {
  const Folder folder;
  const Plugin plugin;
  const auto ended = [&](const std::string& name, std::function<skep::Status(Run&)> body) {
    Case one;
    one.name = name;
    one.limit_s = 1;
    one.run = std::move(body);
    const std::string scratch = folder.path() + "/" + name;
    Ended outcome = run_in_child(plugin, one, scratch);
    CHECK_FALSE(std::filesystem::exists(scratch));
    return outcome;
  };
  CHECK(ended("passed", [](Run&) { return skep::Status(); }).verdict == Verdict::passed);
  CHECK(ended("skipped", [](Run& run) { return run.skip("no"); }).verdict == Verdict::skipped);

  const Ended failed = ended("failed", [](Run& run) { return run.that(false, "this", "that"); });
  CHECK(failed.verdict == Verdict::failed);
  CHECK(failed.text == "expected:  this\ncame:      that");
  const auto dies = [](Run&) -> skep::Status { _exit(3); };
  CHECK(ended("died", dies).text.find("exited with code 3") != std::string::npos);
  const auto overstays = [](Run&) -> skep::Status {
    for (;;) pause();
  };
  CHECK(ended("overstayed", overstays).text.find("none within 1 s") != std::string::npos);
}

TEST_CASE("the user's timeout caps every wait, whatever the case requests") {
  const Folder folder;
  KitOptions options;
  options.file = fake("volumes-forgets-to-complete");
  options.host_program = SKEP_TEST_PLUGIN_HOST;
  options.timeout_ms = 2'000;
  const skep::Result<Plugin> plugin = plugin_of(options);
  REQUIRE(plugin.has_value());
  std::vector<Observation> seen;
  Driver driver(*plugin, Mode::process, folder.path() + "/driver", seen);
  REQUIRE(driver.start().has_value());
  CallOptions long_call;
  long_call.timeout_ms = 20'000;
  const skep::host::Operation* const usage = skep::host::find_operation(SKEP_VOLUME_1, "usage");
  REQUIRE(usage != nullptr);
  const Outcome outcome = driver.call(*usage, {{"volume", "v"}}, long_call);
  CHECK_FALSE(outcome.answered);
  CHECK(outcome.took_ms < 20'000);
  driver.kill();
}
