// Tests an in-process library: refusals, call completion, and the handling of driver output.
// SPDX-License-Identifier: Apache-2.0
#include "lib/host/instance.hpp"

#include <catch2/catch.hpp>
#include <cstddef>

#include "tests/unit/plugin_host/helper_driver.hpp"
#include "tests/unit/plugin_host/listener.hpp"

namespace {

using skep::Result;
using skep::host::CheckedFile;
using skep::host::HostShape;
using skep::host::Instance;
using skep::host::Operation;
using skep::host::PluginIdentity;
using skep::test::End;
using skep::test::fake_plugin;
using skep::test::Recorder;
using skep::test::slot;

Result<std::unique_ptr<Instance>> load(const std::string& name, Recorder& recorder,
                                       HostShape shape = {}) {
  SKEP_TRY_ASSIGN(CheckedFile file, CheckedFile::open(fake_plugin(name), std::nullopt));
  SKEP_TRY_ASSIGN(PluginIdentity identity, skep::host::read_note(file));
  return Instance::load(std::move(file), std::move(identity), recorder, shape);
}

struct Loaded {
  explicit Loaded(const std::string& name, HostShape shape = {}) {
    Result<std::unique_ptr<Instance>> made = load(name, recorder, shape);
    if (!made) FAIL(made.error().message);
    instance = std::move(*made);
  }
  // The outcome of one call with the fault `how`.
  End misbehave(const std::string& how) {
    instance->call(CRASHES(misbehave), ++number, "\"" + how + "\"");
    const std::vector<End> ends = recorder.ends(number);
    REQUIRE(ends.size() >= number);
    return ends[number - 1];
  }

  Recorder& recorder = *new Recorder;  // Instance needs it forever
  std::unique_ptr<Instance> instance;
  uint64_t number = 0;
};

bool told(const std::vector<std::string>& lines, const std::string& what) {
  for (const std::string& line : lines) {
    if (line.find(what) != std::string::npos) return true;
  }
  return false;
}

}  // namespace

TEST_CASE("a call returns the driver's result, whether inline or from another thread") {
  Loaded driver("fake-behaviour");
  driver.instance->call(BEHAVIOUR(echo), 1, "{\"a\":1}");
  CHECK(driver.recorder.ends(1).at(0).reply == "{\"a\":1}");
  driver.instance->call(BEHAVIOUR(echo_later), 2, "[]");
  const std::vector<End> ends = driver.recorder.ends(2);
  REQUIRE(ends.size() == 2);
  CHECK(ends[1].number == 2);
  CHECK(ends[1].status == SKEP_OK);
  CHECK(ends[1].reply == "[]");
}

TEST_CASE("a call ends even if the driver returns without completing it") {
  Loaded driver("fake-behaviour");
  driver.instance->call(BEHAVIOUR(fails), 1, "{}");
  CHECK(driver.recorder.ends(1).at(0).status == SKEP_E_BUSY);
  driver.instance->call(BEHAVIOUR(lies), 2, "{}");
  CHECK(driver.recorder.ends(2).at(1).status == SKEP_E_INTERNAL);
  const Operation beyond = slot(SKEP_TEST_BEHAVIOUR, "beyond", sizeof(skep_test_behaviour));
  CHECK_FALSE(driver.instance->has(beyond));
  driver.instance->call(beyond, 3, "{}");
  CHECK(driver.recorder.ends(3).at(2).status == SKEP_E_UNIMPLEMENTED);
  CHECK(driver.recorder.ends(3).at(2).error.find("beyond") != std::string::npos);
  driver.instance->call(slot("skep.none/1", "x", 8), 4, "{}");
  CHECK(driver.recorder.ends(4).at(3).status == SKEP_E_UNIMPLEMENTED);
  driver.instance->call(BEHAVIOUR(echo), 5, std::string(SKEP_REQUEST_MAX + 1, 'x'));
  CHECK(driver.recorder.ends(5).at(4).status == SKEP_E_INVALID);
}

TEST_CASE("has() distinguishes NULL from set slots, even in an unlisted interface") {
  Loaded driver("fake-behaviour");
  CHECK(driver.instance->has(*skep::host::find_operation(SKEP_BASE_1, "configure")));
  CHECK_FALSE(driver.instance->has(*skep::host::find_operation(SKEP_BASE_1, "restore")));
  CHECK_FALSE(driver.instance->has(*skep::host::find_operation(SKEP_VOLUME_1, "create")));
  CHECK(driver.instance->has(BEHAVIOUR(order)));
}

TEST_CASE("an exception thrown across the ABI is the call's error") {
  Loaded driver("fake-crashes");
  const End thrown = driver.misbehave("throw");
  CHECK(thrown.status == SKEP_E_INTERNAL);
  CHECK(thrown.error == "the driver threw an exception: over the wall");
  CHECK(driver.misbehave("throw_int").error ==
        "the driver threw something that is not a std::exception");
  CHECK(told(driver.recorder.lines(), "plugin misbehaving: threw an exception: over the wall"));
}

TEST_CASE("a call completed on another thread before its function returns completes only once") {
  Loaded driver("fake-crashes");
  CHECK(driver.misbehave("elsewhere").reply == "\"from another thread\"");
  CHECK(driver.recorder.ends(1).size() == 1);
}

TEST_CASE("a second completion reaches the listener that tracks operation numbers") {
  Loaded driver("fake-crashes");
  driver.misbehave("twice");
  CHECK(driver.recorder.ends(2).size() == 2);
}

TEST_CASE("an invalid reply or status is reported as an internal error") {
  Loaded driver("fake-crashes");
  CHECK(driver.misbehave("bad_utf8").error == "the driver gave a reply that is not UTF-8");
  const End large = driver.misbehave("too_much");
  CHECK(large.status == SKEP_E_INTERNAL);
  CHECK(large.error == "the driver gave a reply of 67108865 bytes, over the limit of 67108864");
  CHECK(driver.misbehave("much").reply.size() == size_t{8} << 20);
  CHECK(driver.misbehave("end_nonsense").status == SKEP_E_INTERNAL);
  CHECK(driver.misbehave("return_nonsense").status == SKEP_E_INTERNAL);
  CHECK(told(driver.recorder.lines(), "plugin misbehaving: gave a reply that is not UTF-8"));
}

TEST_CASE("lines below the log level are dropped, the others are made readable") {
  Loaded driver("fake-crashes");
  CHECK(driver.misbehave("log").reply == std::to_string(SKEP_LOG_INFO));
  const std::vector<std::string> wanted = {"1/2 a warning", "0/3 loud ?"};
  CHECK(driver.recorder.lines() == wanted);
}

TEST_CASE("metrics are counted under the names that the contract allows") {
  Loaded driver("fake-crashes");
  driver.misbehave("count");
  const std::map<std::string, int64_t> wanted = {{"turns", 5}, {"level.now", -4}};
  CHECK(driver.recorder.metrics() == wanted);
  CHECK(told(driver.recorder.lines(), "a metric is named \"No such name\""));
}

TEST_CASE("a library's refusal has a code word") {
  Recorder recorder;  // no instance will exist
  const auto refusal = [&](const std::string& name) {
    return load(name, recorder).error().message;
  };
  CHECK(refusal("fake-differs").rfind("note_differs: ", 0) == 0);
  const std::string undefined = refusal("fake-undefined");
  CHECK(undefined.rfind("missing_symbol: ", 0) == 0);
  CHECK(undefined.find("skep_test_nobody_has_this") != std::string::npos);
  // read_note() already rejects this driver. Below, Instance::load() must reject a driver for an
  // older host.
  CHECK(refusal("fake-new-host").rfind("host_too_old: ", 0) == 0);
  Result<CheckedFile> file = CheckedFile::open(fake_plugin("fake-behaviour"), std::nullopt);
  REQUIRE(file);
  Result<PluginIdentity> identity = skep::host::read_note(*file);
  REQUIRE(identity);
  identity->host_minor_needed = 3;
  const auto refused =
      Instance::load(std::move(*file), *identity, recorder, {2, sizeof(skep_host)});
  CHECK(refused.error().message.rfind("host_too_old: ", 0) == 0);
}

TEST_CASE("an older and a newer host call the same driver") {
  const HostShape older{0, offsetof(skep_host, cancelled)};
  const HostShape newer{9, sizeof(skep_host) + 64};
  for (const HostShape shape : {older, newer}) {
    Loaded driver("fake-behaviour", shape);
    driver.instance->call(BEHAVIOUR(echo), 1, "{}");
    CHECK(driver.recorder.ends(1).at(0).status == SKEP_OK);
  }
}

TEST_CASE("an exception from get_interface is reported and counts as no interface") {
  Loaded driver("fake-throws");
  const Operation create = SKEP_OPERATION(SKEP_VOLUME_1, skep_volume_1, create);
  CHECK_FALSE(driver.instance->has(create));
  driver.instance->call(create, 1, "{}");
  CHECK(driver.recorder.ends(1).at(0).status == SKEP_E_UNIMPLEMENTED);
  CHECK(told(driver.recorder.lines(), "get_interface threw an exception: what is that?"));
}
