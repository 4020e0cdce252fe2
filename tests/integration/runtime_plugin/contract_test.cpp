// Tests the runtime driver in a helper process: repeated, concurrent and cancelled calls, and a
// SIGKILL during each operation that changes something.
//
// ../conformance/runtime_conformance.py runs this program against a private containerd, describes
// that in SKEP_RUNTIME_PROFILE, and looks for leaks afterwards.
// SPDX-License-Identifier: Apache-2.0
#include <fcntl.h>
#include <fmt/format.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>

#include <algorithm>
#include <catch2/catch.hpp>
#include <filesystem>
#include <fstream>
#include <random>
#include <set>
#include <thread>

#include "lib/conformance/driver.hpp"
#include "lib/conformance/namespaces.hpp"
#include "sdk/os/descriptor.hpp"

namespace skep::conformance {
namespace {

namespace fs = std::filesystem;
using namespace std::chrono_literals;
using Clock = std::chrono::steady_clock;

constexpr const char* kSleeps = "exec sleep 1000";
constexpr int kPacketTimeoutMs = 10'000;

const json& profile() {
  const char* const text = getenv("SKEP_RUNTIME_PROFILE");
  if (text == nullptr) FAIL("runtime_conformance.py must start this program");
  static const json parsed = json::parse(text);
  return parsed;
}

std::string new_id() {
  static int count = 0;
  return fmt::format("{:056x}{:08x}", getpid(), ++count);
}

// "start" of skep.runtime/1, or "exec.start" of skep.runtime.exec/1.
const host::Operation& operation(const std::string& name) {
  const size_t dot = name.find('.');
  if (dot == std::string::npos) return operation_of("skep.runtime/1", name);
  return operation_of("skep.runtime." + name.substr(0, dot) + "/1", name.substr(dot + 1));
}

json with(json request, const json& more) {
  request.update(more);
  return request;
}

json reply_of(const Outcome& outcome) {
  INFO(outcome.operation->name << " " << outcome.request << ": " << described(outcome));
  REQUIRE(outcome.ok());
  return outcome.reply;
}

void eventually(const std::function<bool()>& holds) {
  for (const auto limit = Clock::now() + 30s; !holds(); std::this_thread::sleep_for(10ms)) {
    if (Clock::now() > limit) FAIL("it didn't happen in time");
  }
}

// Here and below, `box` names a container: {"id": ..}.
fs::path cgroup_of(const json& box) {
  return (fs::exists("/sys/fs/cgroup/pids") ? "/sys/fs/cgroup/pids" : "/sys/fs/cgroup") +
         profile().at("cgroup_parent").get<std::string>() + "/" + box.at("id").get<std::string>();
}

std::set<pid_t> processes_of(const json& box) {
  std::ifstream list(cgroup_of(box) / "cgroup.procs");
  return {std::istream_iterator<pid_t>(list), {}};
}

Descriptor connect_to_output(const std::string& path) {
  const Descriptor file(open(path.c_str(), O_PATH | O_CLOEXEC));
  Descriptor made(socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0));
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  fmt::format("/proc/self/fd/{}", file.get()).copy(address.sun_path, sizeof address.sun_path - 1);
  if (connect(made.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0) {
    made.reset();
  }
  return made;
}

// Reads the output to its end, and returns "STDOUT|STDERR". Appends a remark after a timeout.
std::string packets_until_end(const Descriptor& output) {
  std::string streams[2];
  std::string packet(1 + (64 << 10), '\0');
  for (pollfd watched{output.get(), POLLIN, 0}; poll(&watched, 1, kPacketTimeoutMs) > 0;) {
    const ssize_t got = read(output.get(), packet.data(), packet.size());
    if (got <= 0) return streams[0] + "|" + streams[1];
    streams[packet[0] == 2 ? 1 : 0].append(packet, 1, static_cast<size_t>(got - 1));
  }
  return streams[0] + "|" + streams[1] + " and no end";
}

// A started driver. The containers that a test leaves are removed.
class Runtime {
 public:
  Runtime() {
    fs::create_directories(marks);
    REQUIRE(make_netns(folder + "/netns"));
    REQUIRE(driver.start());
  }
  ~Runtime() {
    if (driver.loaded()) {
      for (const json& one : call("list", json::object()).field("containers"))
        CHECK(call("remove", {{"id", one.at("id")}, {"force", true}}).ok());
      owned.reset();  // the driver's destructor adds its findings to `violations`
    }
    remove_netns(folder + "/netns");
    for (const Observation& one : violations) FAIL_CHECK(one.text);
  }

  uint64_t begin(const std::string& name, const json& request) {
    return driver.begin(operation(name), request, {.deadline_ms = 120'000});
  }
  Outcome call(const std::string& name, const json& request) {
    return driver.wait(begin(name, request));
  }
  json ok(const std::string& name, const json& request) { return reply_of(call(name, request)); }

  // A create request for `sh -c SCRIPT`, with the folder `marks` at /marks.
  json spec(const json& box, const std::string& script = kSleeps) const {
    const std::string logs = folder + "/" + box.at("id").get<std::string>();
    return with(box, {{"image", profile().at("image")},
                      {"command", {"sh", "-c", script}},
                      {"netns", folder + "/netns"},
                      {"hostname", "tiny"},
                      {"cgroup_parent", profile().at("cgroup_parent")},
                      {"mounts", {{{"type", "bind"}, {"source", marks}, {"target", "/marks"}}}},
                      {"log", {{"dir", logs}, {"max_bytes", 1 << 20}, {"max_files", 2}}}});
  }
  json create(const std::string& script = kSleeps, const json& more = json::object()) {
    json box{{"id", new_id()}};
    ok("create", with(spec(box, script), more));
    return box;
  }
  json run(const std::string& script = kSleeps) {
    json box = create(script);
    ok("start", box);
    return box;
  }
  // Runs a container that waits for signals, once `traps` are set.
  json run_trapping(const std::string& traps) {
    json box = run(traps + "; : >/marks/up; while :; do sleep 0.05; done");
    await_mark("up");
    return box;
  }
  void await_mark(const std::string& name) const {
    eventually([&] { return fs::exists(marks + "/" + name); });
  }
  int exit_code(const json& box) {
    const json end = ok("wait", box);
    CHECK_FALSE(end.contains("lost"));
    return end.at("exit_code");
  }
  int64_t times_listed(const json& box) {
    const json all = ok("list", json::object()).at("containers");
    return std::ranges::count_if(all, [&](const json& one) { return one["id"] == box["id"]; });
  }
  void check_runs(const json& box, size_t processes) {
    CHECK(times_listed(box) == 1);
    const json seen = ok("inspect", box);
    CHECK(seen.at("state") == "running");
    CHECK(processes_of(box).size() == processes);
    CHECK(processes_of(box).contains(seen.value("pid", 0)));
  }
  void check_gone(const json& box) {
    CHECK(times_listed(box) == 0);
    eventually([&] { return !fs::exists(cgroup_of(box)); });
  }
  // Kills the driver, and starts the next as a host that knows these containers. Only `doubtful`
  // may be missing.
  void restart(const std::vector<json>& known, const json& doubtful = nullptr) {
    if (driver.loaded()) driver.kill();
    REQUIRE(driver.load());
    reply_of(driver.configure());
    std::vector<std::string> ids;
    for (const json& box : known) {
      ids.push_back(box.at("id"));
      const Outcome restored = driver.restore(with(box, {{"handle", nullptr}}));
      if (box != doubtful || restored.status != SKEP_E_NOTFOUND) reply_of(restored);
    }
    reply_of(driver.restore_done(ids));
    REQUIRE(driver.until_ready());
  }

  // Kills the driver during the operation `name`: at once, after its reply, and at random moments.
  // The next driver's host knows the container or has forgotten it, and repeats the call. `prepare`
  // gets a new container's name and returns the request; `check` says what must hold in the end.
  void crash_during(const std::string& name, const std::function<json(const json&)>& prepare,
                    const std::function<void(const json&)>& check) {
    std::mt19937_64 random(profile().at("seed").get<uint64_t>());
    const json bystander = run();
    const std::set<pid_t> bystander_pids = processes_of(bystander);
    Clock::duration whole{};  // how long the operation takes
    for (int trial = 0; trial < profile().at("crash_trials"); ++trial) {
      const json box{{"id", new_id()}};
      const json request = prepare(box);
      const bool known = random() % 2 == 0 || name.starts_with("images.");
      const int per_mille = trial < 2 ? 0 : static_cast<int>(random() % 1300);
      CAPTURE(name, trial, per_mille, known);
      const auto begun = Clock::now();
      const uint64_t number = begin(name, request);
      if (trial == 0) {
        reply_of(driver.wait(number));
        whole = Clock::now() - begun;
      }
      driver.listen(whole * per_mille / 1000 / 1ms);
      restart(known ? std::vector<json>({bystander, box}) : std::vector<json>(1, bystander), box);
      CHECK(processes_of(bystander) == bystander_pids);
      // A driver may remove containers that the host doesn't list. Then there is nothing to repeat.
      if (known || name == "create" || call("inspect", box).ok()) {
        const Outcome again = call(name, request);
        if (name != "images.remove" || again.status != SKEP_E_NOTFOUND) reply_of(again);
        check(box);
      }
      ok("remove", with(box, {{"force", true}}));
      check_gone(box);
    }
  }

  const std::string folder = profile().at("scratch").get<std::string>() + "/" + new_id().substr(60);
  const std::string marks = folder + "/marks";
  const Plugin plugin = plugin_of({.file = SKEP_TEST_PLUGIN,
                                   .config = profile().at("config").dump(),
                                   .host_program = SKEP_TEST_PLUGIN_HOST})
                            .value();
  std::vector<Observation> violations;
  std::optional<Driver> owned{std::in_place, plugin, Mode::process, folder, violations};
  Driver& driver = *owned;
};

TEST_CASE_METHOD(Runtime, "a crash during a container's call leaves no duplicate, leak or loss") {
  const auto created = [&](const json& box) {
    ok("create", spec(box));
    return box;
  };
  const auto started_for = [&](const json& more) {
    return [&, more](const json& box) {
      ok("start", created(box));
      // `start` may return before runc has become the program, and runc exits with 2 at a SIGTERM.
      const std::string pid = ok("inspect", box).at("pid").dump();
      eventually([&] { return fs::read_symlink("/proc/" + pid + "/exe").filename() == "busybox"; });
      return with(box, more);
    };
  };
  SECTION("create") {
    const auto starts = [&](const json& box) {
      ok("start", box);
      check_runs(box, 1);
    };
    crash_during(
        "create", [&](const json& box) { return spec(box); }, starts);
  }
  SECTION("start") {
    crash_during("start", created, [&](const json& box) { check_runs(box, 1); });
  }
  SECTION("stop") {
    crash_during("stop", started_for({{"grace_ms", 100}}), [&](const json& box) {
      CHECK(exit_code(box) == 137);
      CHECK(processes_of(box).empty());
    });
  }
  SECTION("remove") {
    crash_during("remove", started_for({{"force", true}}),
                 [&](const json& box) { check_gone(box); });
  }
  json exec;
  const auto new_exec = [&](const json& box) {
    exec = started_for({{"exec_id", new_id()}})(box);
    return with(exec, {{"argv", {"sleep", "1000"}}});
  };
  SECTION("exec.create") {
    crash_during("exec.create", new_exec, [&](const json& box) {
      ok("exec.start", exec);
      check_runs(box, 2);
    });
  }
  SECTION("exec.start") {
    const auto prepare = [&](const json& box) {
      ok("exec.create", new_exec(box));
      return exec;
    };
    crash_during("exec.start", prepare, [&](const json& box) { check_runs(box, 2); });
  }
}

TEST_CASE_METHOD(Runtime, "a crash during an image's call leaves the whole image or nothing") {
  const json image{{"image", profile().at("pull_image")}, {"force", false}};
  const json before = ok("images.list", json::object());
  const auto check_removed = [&](const json&) {
    CHECK(ok("images.list", json::object()) == before);
  };
  SECTION("pull") {
    const auto check = [&](const json& box) {
      const json id = ok("images.inspect", image).at("id");
      CHECK(ok("images.remove", image).at("deleted") == json::array({id}));
      check_removed(box);
    };
    crash_during(
        "images.pull", [&](const json&) { return image; }, check);
  }
  SECTION("remove") {
    const auto pulled = [&](const json&) {
      ok("images.pull", image);
      return image;
    };
    crash_during("images.remove", pulled, check_removed);
  }
}

TEST_CASE_METHOD(Runtime, "containers go on without a driver, and the next one starts none") {
  const json ended = run("exit 11");
  CHECK(exit_code(ended) == 11);
  const json running = run();
  const json forgotten = run();
  // This container logs three times what a pipe holds.
  const json writer = run(
      "until [ -e /marks/go ]; do sleep 0.05; done; yes | head -c 200000; : >/marks/much; exit 12");
  std::vector<json> known({ended, running, create()});
  std::vector<json> before;
  for (const json& box : known) before.push_back(ok("inspect", box));
  driver.kill();
  std::ofstream(marks + "/go").close();
  await_mark("much");
  known.push_back(writer);
  restart(known);
  for (size_t i = 0; i < before.size(); ++i) CHECK(ok("inspect", known[i]) == before[i]);
  CHECK(exit_code(writer) == 12);
  CHECK(ok("stats", {{"ids", {running.at("id"), new_id()}}}).at("stats").size() == 1);
  times_listed(forgotten) == 0 ? check_gone(forgotten) : check_runs(forgotten, 1);
}

TEST_CASE_METHOD(Runtime, "an exec's calls can be repeated, also on the next driver") {
  const json box = run();
  const json exec = with(box, {{"exec_id", new_id()}});
  const json request = with(exec, {{"argv", {"sleep", "1000"}}});
  ok("exec.create", request);
  CHECK(call("exec.create", with(exec, {{"argv", {"true"}}})).status == SKEP_E_EXISTS);
  const json started = ok("exec.start", exec);
  for (const bool crashes : {false, true}) {
    if (crashes) restart(std::vector<json>(1, box));
    ok("exec.create", request);
    CHECK(ok("exec.start", exec) == started);
    check_runs(box, 2);
  }
  ok("exec.signal", with(exec, {{"signal", "SIGKILL"}}));
  CHECK(ok("exec.wait", exec).at("exit_code") == 137);
}

TEST_CASE_METHOD(Runtime, "each step survives bad requests, a cancellation and sixteen repeats") {
  const json box{{"id", new_id()}};
  CHECK(call("start", box).status == SKEP_E_NOTFOUND);
  CHECK(call("create", spec({{"id", std::string(SKEP_ID_MAX + 1, 'a')}})).status == SKEP_E_INVALID);
  for (const std::string name : {"create", "start", "stop", "remove"}) {
    CAPTURE(name);
    const std::string deep(20'000, '[');
    for (const char* bad : {"", "[]", "{}", R"({"id":17})", "{\"id\":\"\xff\"}", deep.c_str()})
      CHECK(driver.call_text(operation(name), bad).status == SKEP_E_INVALID);
    const json request = name == "create" ? spec(box) : with(box, {{"grace_ms", 0}});
    const uint64_t cancelled = begin(name, request);
    driver.cancel(cancelled);
    if (const Outcome end = driver.wait(cancelled); end.status != SKEP_E_CANCELLED) reply_of(end);
    std::vector<uint64_t> numbers;
    for (int i = 0; i < 16; ++i) numbers.push_back(begin(name, request));
    const json first = reply_of(driver.wait(numbers.front()));
    for (const uint64_t number : numbers) CHECK(reply_of(driver.wait(number)) == first);
    CHECK(ok(name, with(request, {{"unknown_field", 1}})) == first);
    if (name == "start") check_runs(box, 1);
  }
  check_gone(box);
}

TEST_CASE_METHOD(Runtime, "null fields are absent, and a start after the exit runs nothing") {
  json nulls;
  for (const char* name : {"env", "user", "working_dir", "tty", "init", "resources"})
    nulls[name] = nullptr;
  const json box = create("exit 3", nulls);
  const json started = ok("start", box);
  CHECK(exit_code(box) == 3);
  CHECK(ok("start", box) == started);
  ok("stop", with(box, {{"grace_ms", nullptr}}));
  CHECK(exit_code(box) == 3);
}

TEST_CASE_METHOD(Runtime, "more waits than threads hold up nothing, and end when cancelled") {
  const json box = run();
  std::vector<uint64_t> numbers;
  for (int i = 0; i < 100; ++i) numbers.push_back(begin("wait", box));
  ok("inspect", box);
  for (const uint64_t number : numbers) driver.cancel(number);
  for (const uint64_t number : numbers)
    CHECK(driver.wait(number, 1'000).status == SKEP_E_CANCELLED);
  check_runs(box, 1);
}

TEST_CASE_METHOD(Runtime, "two hundred containers run at once", "[many]") {
  std::vector<json> boxes;
  for (int i = 0; i < 200; ++i) boxes.push_back({{"id", new_id()}});
  for (const std::string name : {"create", "start", "wait", "remove"}) {
    std::vector<uint64_t> numbers;
    for (const json& box : boxes)
      numbers.push_back(begin(name, name == "create" ? spec(box, "exit 7") : box));
    for (const uint64_t number : numbers) reply_of(driver.wait(number));
  }
  for (const json& box : boxes) check_gone(box);
}

TEST_CASE_METHOD(Runtime, "stop sends the given signal, and lets another through while it waits") {
  constexpr int64_t kGraceMs = 3'600'000'000;  // overflows 32 bits
  const json box = run_trapping("trap ': >/marks/asked' USR1; trap 'exit 9' HUP");
  const uint64_t stop = begin("stop", with(box, {{"signal", "SIGUSR1"}, {"grace_ms", kGraceMs}}));
  await_mark("asked");
  ok("signal", with(box, {{"signal", "1"}}));
  reply_of(driver.wait(stop));
  CHECK(exit_code(box) == 9);
}

TEST_CASE_METHOD(Runtime, "a paused program can be updated, and still gets its stop signal") {
  const json box = run_trapping("trap 'exit 7' TERM");
  const json pause = with(box, {{"paused", true}});
  for (int i = 0; i < 2; ++i) ok("pause", pause);
  CHECK(ok("inspect", box).at("state") == "paused");
  ok("update", with(box, {{"resources", {{"pids", 50}}}}));
  ok("stop", with(box, {{"grace_ms", 20'000}}));
  CHECK(exit_code(box) == 7);
  CHECK(call("pause", pause).status == SKEP_E_PRECONDITION);
}

// Regression: it stayed "paused" for ever, so it couldn't be stopped, and no backup of its volume began.
TEST_CASE_METHOD(Runtime, "a paused container that another program has thawed can be resumed") {
  const json box = run_trapping("trap 'exit 7' TERM");
  const auto pause_and_thaw = [&] {
    ok("pause", with(box, {{"paused", true}}));
    const fs::path v1 =
        "/sys/fs/cgroup/freezer" / fs::relative(cgroup_of(box), "/sys/fs/cgroup/pids");
    std::ofstream file(fs::exists("/sys/fs/cgroup/freezer") ? v1 / "freezer.state"
                                                            : cgroup_of(box) / "cgroup.freeze");
    REQUIRE(file << (fs::exists("/sys/fs/cgroup/freezer") ? "THAWED" : "0") << std::flush);
  };
  pause_and_thaw();
  ok("pause", with(box, {{"paused", false}}));
  CHECK(ok("inspect", box).at("state") == "running");
  pause_and_thaw();
  ok("stop", with(box, {{"grace_ms", 20'000}}));
  CHECK(exit_code(box) == 7);
}

TEST_CASE_METHOD(Runtime, "after release, keep_files keeps the files; otherwise the exit stays") {
  const std::string counts_runs = "read n </n; echo $((n+1)) >/n; exit $((n+1))";
  const json kept = create(counts_runs, {{"keep_files", true}, {"files_only", true}});
  for (const int runs : {1, 2}) {
    CHECK_FALSE(fs::exists(cgroup_of(kept)));
    ok("create", with(spec(kept, counts_runs),
                      {{"keep_files", true}, {"hostname", fmt::format("run{}", runs)}}));
    ok("start", kept);
    CHECK(exit_code(kept) == runs);
    ok("release", kept);
  }
  const json other = run(counts_runs);
  CHECK(exit_code(other) == 1);
  for (int i = 0; i < 2; ++i) ok("release", other);
  CHECK_FALSE(fs::exists(cgroup_of(other)));
  CHECK(exit_code(other) == 1);
}

TEST_CASE_METHOD(Runtime, "a client that attaches before the start has all streams") {
  const json box = create("echo first >&2; cat", {{"stdin_open", true}});
  const json paths = ok("attach.open", box);
  const Descriptor output = connect_to_output(paths.at("output"));
  Descriptor input(open(paths.value("stdin", "").c_str(), O_RDWR | O_CLOEXEC));
  ok("attach.resize", with(box, {{"rows", 24}, {"cols", 80}}));
  ok("start", box);
  REQUIRE(write(input.get(), "typed", 5) == 5);
  input.reset();
  ok("attach.close_stdin", box);
  CHECK(exit_code(box) == 0);
  shutdown(output.get(), SHUT_WR);
  CHECK(packets_until_end(output) == "typed|first\n");
  CHECK(call("attach.open", box).status == SKEP_E_PRECONDITION);
}

TEST_CASE_METHOD(Runtime, "a file is copied out and in, and no link leads outside") {
  const json box = run_trapping("echo four >/file");
  const std::string fifo = folder + "/archive";
  REQUIRE(mkfifo(fifo.c_str(), 0600) == 0);
  fs::create_symlink(folder, marks + "/out");
  CHECK(call("files.stat", with(box, {{"path", "/marks/out/archive"}})).status == SKEP_E_NOTFOUND);
  CHECK(ok("files.stat", with(box, {{"path", "/bin/sh"}})).at("link_target") == "/bin/busybox");
  // The archive is small enough to wait in the FIFO.
  const Descriptor reader(open(fifo.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC));
  ok("files.read", with(box, {{"path", "/file"}, {"fifo", fifo}}));
  ok("stop", with(box, {{"grace_ms", 0}}));
  const json stopped = with(box, {{"mounts", json::array()}});
  ok("files.write", with(stopped, {{"path", "/bin"}, {"fifo", fifo}}));
  CHECK(ok("files.stat", with(stopped, {{"path", "/bin/file"}})).at("size") == 5);
  CHECK(ok("files.stat", with(stopped, {{"path", "/bin/sh"}})).at("link_target") == "/bin/busybox");
}

TEST_CASE_METHOD(Runtime, "resolve pulls nothing, and list agrees with inspect") {
  ok("images.resolve", {{"image", profile().at("pull_image")}});
  const json present = ok("images.inspect", {{"image", profile().at("image")}});
  CHECK(ok("images.list", json::object()).at("images") == json::array({present}));
}

TEST_CASE_METHOD(Runtime, "bytes that have another digest are not stored") {
  int ends[2] = {-1, -1};
  REQUIRE(pipe(ends) == 0);
  const Descriptor reader(ends[0]);
  REQUIRE(write(Descriptor(ends[1]).get(), "x", 1) == 1);
  const std::string digest = "sha256:" + std::string(64, '1');
  const std::string fifo = fmt::format("/proc/{}/fd/{}", getpid(), ends[0]);  // a pipe is one too
  const Outcome stored = call("content.write", {{"digest", digest}, {"fifo", fifo}});
  CHECK(stored.status == SKEP_E_INVALID);
  CHECK_THAT(stored.error, Catch::Contains(digest));
  CHECK(ok("content.stat", {{"digests", json::array({digest})}}).at("blobs").empty());
}

}  // namespace
}  // namespace skep::conformance
