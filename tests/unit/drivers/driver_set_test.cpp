// Loading a node's drivers, and the typed runtime client.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/drivers/driver_set.hpp"

#include <unistd.h>

#include <pthread.h>
#include <boost/asio/io_context.hpp>
#include <catch2/catch.hpp>
#include <chrono>
#include <csignal>
#include <filesystem>
#include <fstream>
#include <functional>
#include <memory>

#include "daemon/drivers/plugin.hpp"
#include "tests/unit/drivers/run.hpp"

namespace {

namespace asio = boost::asio;
using namespace skep::drivers;
using skep::ErrorKind;
using skep::test::Place;
using skep::test::plugin_config;
using skep::test::run;

// A set of drivers in a folder of its own.
struct Fixture {
  Place where;
  asio::io_context loop;
  std::unique_ptr<DriverSet> set;

  void load(std::vector<PluginConfig> configs, DriverSetOptions options = {}) {
    set = run(loop, DriverSet::load(std::move(configs), where.place(), std::move(options)));
  }
};

PluginConfig inside(const std::string& name, const std::string& fake,
                    const std::string& config = "{}") {
  return plugin_config(name, fake, Isolation::in_process, config);
}
// Seconds that `work` takes.
double seconds_of(const std::function<void()>& work) {
  const auto begun = std::chrono::steady_clock::now();
  work();
  return std::chrono::duration<double>(std::chrono::steady_clock::now() - begun).count();
}

// A configuration that makes fake-keeper misbehave as `how` says at the point `at`, while `file`
// exists.
std::string keeper_config(const std::string& at, const std::string& how, const std::string& file,
                          const std::string& more = "") {
  return R"({"die":")" + at + R"(","how":")" + how + R"(","while":")" + file + "\"" + more + "}";
}

PluginConfig apart(const std::string& name, const std::string& fake,
                   const std::string& config = "{}") {
  return plugin_config(name, fake, Isolation::process, config);
}

}  // namespace

TEST_CASE_METHOD(Fixture, "each plugin's state is reported, with the reason if it was refused") {
  PluginConfig absent = inside("absent", "fake-behaviour");
  absent.path = "/does/not/exist.so";
  load({inside("good", "fake-behaviour"), absent,
        inside("picky", "fake-behaviour", "{\"refuse\": 1}"), inside("good", "fake-behaviour"),
        inside("text", "fake-behaviour", "no json")});
  const std::vector<DriverState> states = set->states();
  REQUIRE(states.size() == 5);
  CHECK_FALSE(states[0].refused.has_value());
  CHECK(states[0].id == "fake-behaviour");
  CHECK(states[0].probe == ProbeState::not_ready);
  CHECK(states[0].reason == "warming up");
  CHECK(std::filesystem::is_directory(where.folder + "/run/plugins/good"));
  REQUIRE(states[1].refused.has_value());
  CHECK(states[1].refused->kind == ErrorKind::not_found);
  REQUIRE(states[2].refused.has_value());
  CHECK(states[2].refused->message.find("config.refuse") != std::string::npos);
  REQUIRE(states[3].refused.has_value());
  CHECK(states[3].refused->message.find("duplicate_id") != std::string::npos);
  REQUIRE(states[4].refused.has_value());

  const auto runtime = set->runtime();
  REQUIRE_FALSE(runtime.has_value());
  CHECK(runtime.error().message.find("/does/not/exist.so") != std::string::npos);
  const auto network = set->network("net-bridge");
  REQUIRE_FALSE(network.has_value());
  CHECK(network.error().message.find("net-bridge") != std::string::npos);
  CHECK(set->network("good").error().kind == ErrorKind::invalid);
  CHECK(set->network("absent").error().kind == ErrorKind::unavailable);
  CHECK(set->network_names().empty());
  CHECK(set->plugin("good").has_value());
}

// The exception of std::thread left the plugin neither loaded nor refused, and skepd crashed.
TEST_CASE_METHOD(Fixture, "a plugin for which no thread can be started is refused") {
  pthread_attr_t usual;
  pthread_attr_t impossible;
  REQUIRE(pthread_getattr_default_np(&usual) == 0);
  REQUIRE(pthread_attr_init(&impossible) == 0);
  REQUIRE(pthread_attr_setstacksize(&impossible, size_t{1} << 60) == 0);
  REQUIRE(pthread_setattr_default_np(&impossible) == 0);
  load({inside("starved", "fake-behaviour")});
  REQUIRE(pthread_setattr_default_np(&usual) == 0);
  const std::optional<skep::Error> refused = set->states().at(0).refused;
  REQUIRE(refused);
  CHECK_THAT(refused->message, Catch::Contains("can't start a thread"));
}

TEST_CASE_METHOD(Fixture, "of two runtime drivers, neither is chosen silently") {
  load({inside("one", "fake-sdk"), plugin_config("two", "fake-sdk", Isolation::process, "{}")});
  const auto runtime = set->runtime();
  REQUIRE_FALSE(runtime.has_value());
  CHECK_THAT(runtime.error().message, Catch::Contains("both one and two"));
}

TEST_CASE_METHOD(Fixture, "the runtime client sends a request and returns a state") {
  load({inside("runtime", "fake-sdk")});
  REQUIRE(set->runtime().has_value());
  RuntimeDriver& runtime = **set->runtime();
  CHECK(set->states()[0].probe == ProbeState::ready);

  ContainerRequest request;
  request.id = "c1";
  request.spec.image = "docker.io/library/busybox:1";
  request.mounts = {{ContainerMount::Type::tmpfs, "", "/t", true},
                    {ContainerMount::Type::bind, "/a", "/b", false}};
  const auto created = run(loop, runtime.create(request));
  if (!created) FAIL(created.error().message);
  CHECK(created->handle == R"({"v":1})");
  CHECK(created->image_id == "sha256:1");

  const auto state = run(loop, runtime.inspect("c1"));
  if (!state) FAIL(state.error().message);
  CHECK(state->mounts == request.mounts);
  CHECK(state->state == ContainerState::State::stopped);
  CHECK(state->exit_code == 137);
  CHECK(state->oom_killed);
  CHECK(state->argv == std::vector<std::string>{"sh"});

  CHECK(run(loop, runtime.start("c1"))->pid == 42);
  std::vector<std::string> bad;
  const RestoreSource source = [&] {
    RestorePlan plan;
    plan.objects = {{"c1", created->handle}, {"c2", "no json"}};
    plan.ids = {"c1", "c2"};
    plan.told = [&](const std::string& id, const skep::Status& outcome) {
      if (!outcome) bad.push_back(id);
    };
    return plan;
  };
  CHECK(run(loop, runtime.restore_from(source)).has_value());
  CHECK(bad == std::vector<std::string>{"c2"});
  CHECK(run(loop, runtime.restore_done({"c1"})).has_value());
}

TEST_CASE_METHOD(Fixture, "a create that populates a folder gets enough time for a large image") {
  load({inside("runtime", "fake-sdk")});
  REQUIRE(set->runtime().has_value());
  ContainerRequest request;
  request.id = "c1";
  request.spec.image = "tells-its-time";
  request.mounts = {{ContainerMount::Type::bind, "/a", "/b", false}};
  CHECK(run(loop, (*set->runtime())->create(request))->handle == R"({"left_min":1})");
  request.mounts[0].populate = true;
  CHECK(run(loop, (*set->runtime())->create(request))->handle == R"({"left_min":15})");
}

TEST_CASE_METHOD(Fixture, "the runtime client passes errors on and survives bad documents") {
  load({inside("runtime", "fake-sdk")});
  REQUIRE(set->runtime().has_value());
  RuntimeDriver& runtime = **set->runtime();
  ContainerRequest request;
  request.spec.image = "absent";
  const auto missing = run(loop, runtime.create(request));
  REQUIRE_FALSE(missing.has_value());
  CHECK(missing.error().kind == ErrorKind::not_found);
  CHECK(missing.error().message == "No such image: absent");
  CHECK(run(loop, runtime.stop("c", "", 10)).error().kind == ErrorKind::unavailable);
  const auto thrown = run(loop, runtime.remove("c", /*force=*/false));
  REQUIRE_FALSE(thrown.has_value());
  CHECK(thrown.error() == skep::Error{ErrorKind::exhausted, "no more numbers"});
  CHECK(run(loop, runtime.signal("c", "HUP")).error().message == "it has ended");
  CHECK(run(loop, runtime.wait("c")).error().kind == ErrorKind::unimplemented);
  CHECK(run(loop, runtime.exec_wait("c", "e")).error().kind == ErrorKind::unimplemented);
  CHECK(run(loop, runtime.image_list()).error().kind == ErrorKind::unimplemented);
  const auto list = run(loop, runtime.list());
  REQUIRE_FALSE(list.has_value());
  CHECK(list.error().kind == ErrorKind::internal);

  std::vector<RuntimeHealth> items;
  const auto ended =
      run(loop, runtime.fingerprint([&](RuntimeHealth item) { items.push_back(std::move(item)); }));
  CHECK(ended.error().kind == ErrorKind::unavailable);
  REQUIRE(items.size() == 2);  // the malformed item was skipped
  CHECK(items[0].healthy);
  CHECK(items[1].reason == "slow");
}

TEST_CASE_METHOD(Fixture, "the first ready balancer is used, with reasons for the others") {
  const std::string unready = R"({"ready": false})";
  const std::vector<PluginConfig> configs = {
      apart("lb-a", "fake-lb", unready), apart("lb-b", "fake-lb"), inside("lb-c", "fake-lb"),
      apart("none", "fake-keeper"), inside("lb-bad", "fake-lb", R"({"sise": 1})")};
  DriverSetOptions options;
  SECTION("in the order of the list") {
    options.lb = {"lb-a", "none", "lb-bad", "absent", "lb-c", "lb-b"};
    load(configs, options);
    CHECK(set->lb_choice().name == "lb-c");
    CHECK(set->lb().has_value());
    const auto& passed = set->lb_choice().passed_over;
    REQUIRE(passed.size() == 5);
    CHECK(passed[0] == std::pair<std::string, std::string>{"lb-a", "no kernel for it"});
    CHECK(passed[1].second.find("not a balancer") != std::string::npos);
    CHECK(passed[2].second.find("config_rejected") != std::string::npos);
    CHECK(passed[3].second.find("configured") != std::string::npos);
    CHECK(passed[4].second == "lb-c comes first in 'balancers'");
    CHECK(set->probe_pause() == std::chrono::seconds(10));
  }
  SECTION("none is ready") {
    options.lb = {"lb-a"};
    load(configs, options);
    CHECK(set->lb_choice().name.empty());
    REQUIRE_FALSE(set->lb().has_value());
    CHECK(set->lb().error().message.starts_with(
        "no balancer is ready; lb-a: no kernel for it; lb-b: it is not listed"));
  }
  SECTION("one that becomes ready is used from then on") {
    options.lb = {"lb-a"};
    load(configs, options);
    PluginConfig fresh = (*set->plugin("lb-a"))->config();
    fresh.config = "{}";
    REQUIRE(run(loop, (*set->plugin("lb-a"))->reload(fresh)).has_value());
    run(loop, set->probe());
    CHECK(set->lb_choice().name == "lb-a");
  }
  SECTION("none is configured") {
    load({apart("none", "fake-keeper")}, options);
    CHECK(set->lb().error().message.find("no balancer (skep.lb/1) is configured") == 0);
  }
}

TEST_CASE_METHOD(Fixture, "a reload swaps the balancer, or keeps it and reports why") {
  using Names = std::vector<std::string>;
  skep::Result<Names> list = Names{"unready", "b"};
  skep::Status outcome;
  Names swaps;
  DriverSetOptions options{.lb = {"a"}, .fresh_lb = [&] { return list; }};
  options.swap_lb = [&]() -> asio::awaitable<skep::Status> {
    swaps.push_back(set->lb_choice().name);
    const skep::Status second = co_await set->reload_balancers();
    CHECK(second.error().kind == ErrorKind::busy);
    co_return std::exchange(outcome, skep::Status());
  };
  load({apart("a", "fake-lb"), apart("b", "fake-lb"),
        apart("unready", "fake-lb", R"({"ready": false})")},
       options);
  const auto reload = [&] {
    const skep::Status done = run(loop, set->reload_balancers());
    return done ? "" : done.error().message;
  };
  Names wanted;
  SECTION("the first that is ready takes over") {
    CHECK(reload().empty());
    wanted = {"b"};
  }
  SECTION("the line can't be read") {
    list = skep::fail(ErrorKind::invalid, "bad line");
    CHECK(reload() == "bad line");
  }
  SECTION("no listed balancer is ready") {
    list = Names{"unready"};
    CHECK(reload().starts_with("nothing was changed: no balancer is ready; unready: no kernel"));
  }
  SECTION("a plugin that isn't loaded is passed over") {
    list = Names{"c", "b"};
    CHECK(reload().empty());
    wanted = {"b"};
  }
  SECTION("the new one doesn't come up") {
    outcome = skep::fail(ErrorKind::unavailable, "no memory");
    CHECK(reload() == "a stays, because b didn't come up: no memory");
    wanted = {"b", "a"};
  }
  SECTION("the old one can't be released") {
    outcome = skep::fail(ErrorKind::conflict, "it hangs");
    CHECK(reload() == "it hangs");
    wanted = {"b"};
  }
  run(loop, set->probe());
  CHECK(swaps == wanted);
  CHECK(set->lb_choice().name == (wanted.empty() ? "a" : wanted.back()));
}

TEST_CASE_METHOD(Fixture, "a plugin of two kinds is refused") {
  load({apart("both", "fake-two-kinds")});
  REQUIRE(set->states()[0].refused.has_value());
  CHECK(set->states()[0].refused->message.find("a plugin can be of one kind") != std::string::npos);
}

TEST_CASE_METHOD(Fixture, "a name takes precedence over an id, and states describe processes") {
  load({apart("a", "fake-keeper"), inside("fake-keeper", "fake-lb"), apart("c", "fake-lb")});
  CHECK((*set->plugin("fake-keeper"))->identity().id == "fake-lb");
  CHECK((*set->plugin("fake-lb"))->name() == "fake-keeper");
  const std::vector<DriverState> states = set->states();
  CHECK(states[0].run.pid > 0);
  CHECK(states[0].isolation == Isolation::process);
  CHECK(states[0].probe == ProbeState::ready);
  CHECK(states[1].run.pid == 0);
  CHECK_FALSE(states[0].unhealthy());
  run(loop, set->shutdown());
  CHECK(set->states()[0].run.pid == 0);
}

TEST_CASE_METHOD(Fixture, "a driver's last state stays visible during a probe") {
  load({apart("lb-a", "fake-lb")});
  REQUIRE(set->states()[0].probe == ProbeState::ready);
  bool ended = false;
  bool always = true;
  boost::asio::co_spawn(loop, set->probe(), [&](std::exception_ptr) { ended = true; });
  REQUIRE(skep::test::until(loop, [&] {
    always = always && set->states()[0].probe == ProbeState::ready;
    return ended;
  }));
  CHECK(always);
}

TEST_CASE_METHOD(Fixture,
                 "a driver that hangs at startup blocks neither other drivers nor the node",
                 "[endurance]") {
  const std::string there = where.file("there");
  std::ofstream(there).put('\n');
  const std::string hang = keeper_config("configure", "hang", there);
  const double took = seconds_of([&] {
    load({apart("a", "fake-keeper", hang), apart("b", "fake-keeper", hang),
          apart("runtime", "fake-sdk"), apart("c", "fake-keeper")});
  });
  CHECK(took < 8);
  const std::vector<DriverState> states = set->states();
  REQUIRE(states.size() == 4);
  CHECK_FALSE(states[0].refused.has_value());
  CHECK(states[0].run.state == RunState::restarting);
  CHECK(states[0].run.reason == "driver a is being started");
  CHECK(states[0].probe == ProbeState::unknown);
  CHECK(states[1].run.state == RunState::restarting);
  CHECK(states[2].probe == ProbeState::ready);
  CHECK(states[3].probe == ProbeState::ready);
  CHECK(set->runtime().has_value());
}

TEST_CASE_METHOD(Fixture, "calls wait for a driver that starts late") {
  const std::string there = where.file("there");
  std::ofstream(there).put('\n');
  DriverSetOptions options;
  options.start_timeout = std::chrono::milliseconds(100);
  load({apart("late", "fake-keeper", keeper_config("configure", "linger", there))}, options);
  REQUIRE(set->states()[0].run.state == RunState::restarting);
  const skep::host::Operation& operation = SKEP_OPERATION(SKEP_BASE_1, skep_base_1, capabilities);
  std::optional<bool> answered;
  asio::co_spawn(loop, (*set->plugin("late"))->call(operation, "", "{}", CallOptions()),
                 [&](std::exception_ptr, const skep::Result<std::string>& reply) {
                   answered = reply.has_value();
                 });
  run(loop, set->probe());  // it is down and isn't probed
  CHECK_FALSE(answered.has_value());
  CHECK(set->probe_pause() == std::chrono::seconds(10));
  std::filesystem::remove(there);
  REQUIRE(skep::test::until(loop, [&] { return answered.has_value(); }));
  CHECK(*answered);
  CHECK(set->probe_pause().count() == 0);
  run(loop, set->probe());
  CHECK(set->states()[0].probe == ProbeState::ready);
  CHECK(set->states()[0].run.restarts == 0);
}

TEST_CASE_METHOD(Fixture, "a late refusal counts as a loss and reports its error") {
  const std::string there = where.file("there");
  std::ofstream(there).put('\n');
  DriverSetOptions options;
  options.start_timeout = std::chrono::milliseconds(100);
  load({apart("late", "fake-keeper", keeper_config("configure", "linger", there, R"(,"size":99)"))},
       options);
  REQUIRE_FALSE(set->states()[0].refused.has_value());
  std::filesystem::remove(there);
  REQUIRE(skep::test::until(loop, [&] { return set->states()[0].run.recent_losses > 0; }));
  CHECK(set->states()[0].run.reason.find("99 is too much") != std::string::npos);
}

TEST_CASE_METHOD(Fixture, "runtime and network drivers are waited for indefinitely") {
  const std::string there = where.file("there");
  std::ofstream(there).put('\n');
  DriverSetOptions options;
  options.start_timeout = std::chrono::milliseconds(1);
  bool loaded = false;
  asio::co_spawn(loop,
                 DriverSet::load({apart("runtime", "fake-slow-runtime",
                                        keeper_config("configure", "linger", there)),
                                  apart("c", "fake-keeper")},
                                 where.place(), options),
                 [&](std::exception_ptr, std::unique_ptr<DriverSet> made) {
                   set = std::move(made);
                   loaded = true;
                 });
  REQUIRE(skep::test::until(loop, [&] { return std::filesystem::exists(there + ".now"); }));
  CHECK_FALSE(skep::test::until(
      loop, [&] { return loaded; }, std::chrono::milliseconds(300)));
  std::filesystem::remove(there);
  REQUIRE(skep::test::until(loop, [&] { return loaded; }));
  CHECK(set->states()[0].probe == ProbeState::ready);
}

TEST_CASE_METHOD(Fixture, "hanging drivers are shut down concurrently", "[endurance]") {
  const std::string there = where.file("there");
  const std::string hang = keeper_config("shutdown", "hang", there);
  load({apart("a", "fake-keeper", hang), apart("b", "fake-keeper", hang),
        apart("c", "fake-keeper", hang)});
  std::ofstream(there).put('\n');
  CHECK(seconds_of([&] { run(loop, set->shutdown()); }) < 18);  // each takes 10 s
  for (const DriverState& state : set->states()) CHECK(state.run.pid == 0);
}

TEST_CASE_METHOD(Fixture, "an unready driver is probed again soon, then with backoff") {
  using std::chrono::milliseconds;
  const std::string there = where.file("there");
  std::ofstream(there).put('\n');
  load({apart("slow", "fake-keeper", keeper_config("probe", "unready", there)),
        apart("quick", "fake-keeper")});
  CHECK(set->states()[0].reason == "warming up");
  CHECK(set->probe_pause() == milliseconds(100));
  run(loop, set->probe());
  CHECK(set->probe_pause() == milliseconds(200));
  for (int times = 0; times < 8; ++times) run(loop, set->probe());
  CHECK(set->probe_pause() == milliseconds(10'000));
  std::filesystem::remove(there);
  run(loop, set->probe());
  CHECK(set->states()[0].probe == ProbeState::ready);
  CHECK(set->probe_pause() == milliseconds(10'000));
  // A restarted driver is probed immediately.
  kill(set->states()[1].run.pid, SIGKILL);
  REQUIRE(skep::test::until(loop, [&] { return set->states()[1].run.restarts == 1; }));
  REQUIRE(skep::test::until(loop, [&] { return set->states()[1].run.state == RunState::serving; }));
  CHECK(set->probe_pause().count() == 0);
  run(loop, set->probe());
  CHECK(set->probe_pause() == milliseconds(10'000));
}

TEST_CASE_METHOD(Fixture, "a key removed before a reload reverts to its default") {
  PluginConfig fresh;
  DriverSetOptions options;
  options.fresh_configs = [&] { return std::vector{fresh}; };
  const auto reload = [&] { return run(loop, set->reload("p")); };

  SECTION("in the daemon's process, where another mode is a conflict") {
    load({inside("p", "fake-keeper")}, options);
    fresh = inside("p", "fake-keeper", R"({"size": 4})");
    fresh.isolation.reset();
    const skep::Status refused = reload();
    REQUIRE_FALSE(refused.has_value());
    CHECK(refused.error().kind == ErrorKind::conflict);
    CHECK(refused.error().message ==
          "plugin p runs in the process of skepd, but is now configured to run in a process of its "
          "own (no isolation is named, and that is its default): that needs a restart of skepd");
    CHECK((*set->plugin("p"))->config().config == "{}");
  }
  SECTION("out of process, where the default mode may differ") {
    load({apart("p", "fake-lb")}, options);
    fresh = apart("p", "fake-lb");
    fresh.isolation.reset();
    CHECK(reload().has_value());  // third-party balancers aren't trusted
    fresh.shipped = true;
    CHECK(reload().error().message.find("its default") != std::string::npos);
    fresh.isolation = Isolation::process;
    CHECK(reload().has_value());
    fresh.isolation = Isolation::in_process;
    CHECK(reload().error().message ==
          "plugin p runs in a process of its own, but is now configured to run in the process of "
          "skepd: that needs a restart of skepd");
  }
  SECTION("a removed pin, limits and file") {
    const bool in_process = GENERATE(false, true);
    const Isolation isolation = in_process ? Isolation::in_process : Isolation::process;
    PluginConfig first = plugin_config("p", "fake-keeper", isolation, R"({"size": 4})");
    first.limits.open_files = 100;
    load({first}, options);
    fresh = plugin_config("p", "fake-keeper", isolation);
    fresh.path = where.file("moved.so");
    std::filesystem::copy_file(first.path, fresh.path);
    CHECK(reload().has_value());
    CHECK((*set->plugin("p"))->config().config == "{}");
    CHECK((*set->plugin("p"))->config().limits.open_files == 1024);
    CHECK(set->states()[0].path == fresh.path);
    fresh.sha256 = std::string(64, '0');
    CHECK(reload().error().message.find("bad_hash") == 0);
    fresh.sha256.reset();
    fresh.debug = true;
    const skep::Status other = reload();
    CHECK(other.has_value() != in_process);
    if (!other) CHECK(other.error().kind == ErrorKind::conflict);
  }
}
