// Tests the pure rules of health checks: inheritance, defaults, and the state machine.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>

#include "core/health/health.hpp"

namespace skep::health {
namespace {

using model::HealthCheck;
using namespace std::chrono_literals;
using Argv = std::vector<std::string>;

HealthCheck check_of(Argv test) {
  HealthCheck check{};
  check.test = std::move(test);
  return check;
}

// One probe each second, from second 1 on: '+' passes, '-' fails. Returns each condition's initial.
std::string conditions(const HealthCheck& check, std::string_view probes) {
  State state;
  std::string seen;
  for (const char result : probes) {
    const std::chrono::seconds age(seen.size() + 1);
    state = after_probe(check, state, {.exit_code = result == '+' ? 0 : 1}, age);
    seen += condition_name(state.condition).front();
  }
  CHECK(state.log.size() == std::min(probes.size(), kProbesKept));
  return seen;
}

TEST_CASE("an image's health check counts, unless the service replaces or disables it") {
  HealthCheck image = check_of({"CMD", "theirs"});
  image.interval = 2s;
  image.retries = 7;
  CHECK(effective_check({}, image).value().test == image.test);
  CHECK_FALSE(effective_check(check_of({"NONE"}), image));
  CHECK_FALSE(effective_check({}, check_of({"NONE"})));
  CHECK(effective_check(check_of({"CMD", "ours"}), check_of({"NONE"})));

  HealthCheck own{};
  own.retries = 1;
  CHECK_FALSE(effective_check(own, {}));
  CHECK(effective_check(own, image).value().test == image.test);
  own.test = {"CMD", "ours"};
  const HealthCheck merged = effective_check(own, image).value();
  CHECK(merged.test == own.test);
  CHECK(merged.retries == 1);
  CHECK(merged.interval == 2s);
  CHECK(merged.start_interval == 2s);
}

TEST_CASE("a health check has Docker's defaults, also in place of an image's nonsense") {
  HealthCheck image = check_of({"CMD", "x"});
  image.timeout = -1s;
  image.retries = -1;
  const HealthCheck check = effective_check({}, image).value();
  CHECK(check.interval == 30s);
  CHECK(check.timeout == 30s);
  CHECK(check.start_period == 0s);
  CHECK(check.start_interval == 5s);
  CHECK(check.retries == 3);
  image.interval = 1ns;
  CHECK(effective_check({}, image).value().interval == 1ms);
  CHECK_FALSE(effective_check({}, check_of({"CMD"})));
}

TEST_CASE("CMD-SHELL runs in the image's shell") {
  CHECK(probe_argv(check_of({"CMD", "a", "b"}), {"bash", "-c"}) == Argv{"a", "b"});
  CHECK(probe_argv(check_of({"CMD-SHELL", "a b"}), {}) == Argv{"/bin/sh", "-c", "a b"});
  CHECK(probe_argv(check_of({"CMD-SHELL", "a"}), {"bash", "-c"}) == Argv{"bash", "-c", "a"});
}

TEST_CASE("only failures in a row make a container unhealthy") {
  const HealthCheck check = effective_check(check_of({"CMD", "x"}), {}).value();
  CHECK(conditions(check, "---") == "ssu");
  CHECK(conditions(check, "--+--+---+") == "sshhhhhhuh");
}

TEST_CASE("the start period forgives failures and has its own interval, until a probe passes") {
  HealthCheck check = effective_check(check_of({"CMD", "x"}), {}).value();
  check.start_period = 6s;
  check.start_interval = 1s;
  CHECK(conditions(check, "--------") == "sssssssu");
  CHECK(conditions(check, "-+---") == "shhhu");
  CHECK(pause_before_probe(check, {}, 0s) == 1s);
  CHECK(pause_before_probe(check, {}, 6s) == 30s);
  CHECK(pause_before_probe(check, {.condition = Condition::healthy}, 2s) == 30s);
}

TEST_CASE("a failed probe is described in one short line") {
  const auto line = [](int64_t exit_code, std::string output) {
    return last_failure({.log = {{.exit_code = exit_code, .output = std::move(output)}}});
  };
  CHECK(line(0, "fine") == "");
  CHECK(line(2, "\n") == "the health check exited with 2");
  CHECK(line(1, "a\nb\xff\n") == "the health check exited with 1: a\\nb\\xff");
  CHECK(line(kNoExitCode, "the reason") == "the reason");
  const std::string cut = line(1, std::string(4000, 'x') + "end");
  CHECK(cut.size() < 250);
  CHECK(cut.ends_with("xend"));
}

}  // namespace
}  // namespace skep::health
