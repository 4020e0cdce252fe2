// Tests the options of log drivers, and how the cluster's default gets into a service.
// SPDX-License-Identifier: Apache-2.0
#include "core/rules/log_drivers.hpp"

#include <catch2/catch.hpp>

#include "core/store/draft.hpp"
#include "tests/unit/api/api_world.hpp"

namespace skep::api::test {
namespace {

std::string log_refusal(const std::string& name, const model::Labels& options) {
  const Result<model::LogSettings> settings = model::log_settings({name, options});
  return settings ? "" : settings.error().message;
}

TEST_CASE("a log driver or an option that skep would not honour is refused") {
  CHECK(log_refusal("splunk", {})
            .starts_with("Name: logger: no log driver named 'splunk' is registered; skep has "));
  CHECK(log_refusal("", {{"syslog-address", "udp://a"}}) ==
        "Options: unknown log opt 'syslog-address' for json-file log driver");
  CHECK(log_refusal("local", {{"max-size", "much"}}) ==
        "Options: max-size is 'much', which is not a size or number above zero");
  CHECK(log_refusal("", {{"max-buffer-size", "4m"}}) ==
        "Options: max-buffer-size needs mode=non-blocking");
  CHECK_THAT(log_refusal("", {{"tag", "{{.Nmae}}"}}), Catch::Contains("field Nmae"));
  const model::Labels wrong = {{"compress", "true"},          {"mode", "fast"},
                               {"syslog-facility", "24"},     {"syslog-format", "json"},
                               {"syslog-tls-cert", "/c.pem"}, {"syslog-tls-skip-verify", "true"}};
  for (const auto& option : wrong) CHECK(log_refusal("syslog", {option}) != "");
  CHECK(log_refusal("", {{"tag", "{{.ContainerLabels.team}}"}}) == "");
  CHECK(log_refusal("", {{"mode", "blocking"}, {"tag", ""}}) == "");
}

TEST_CASE("the address of a log server has Docker's forms and default ports") {
  const auto read = [](const std::string& name, const std::string& address) -> std::string {
    const auto settings = model::log_settings({name, {{name + "-address", address}}});
    if (!settings) return "refused";
    const model::LogServer& server = *settings->server;
    return server.transport + " " + server.host + " " + std::to_string(server.port);
  };
  CHECK(read("syslog", "") == "unix /dev/log 0");
  CHECK(read("syslog", "udp://logs") == "udp logs 514");
  CHECK(read("syslog", "tcp+tls://[::1]:6514") == "tls ::1 6514");
  CHECK(read("syslog", "unixgram:///run/log") == "unix /run/log 0");
  CHECK(read("fluentd", "") == "tcp 127.0.0.1 24224");
  CHECK(read("fluentd", "logs:1") == "tcp logs 1");
  CHECK(read("fluentd", ":1") == "tcp 127.0.0.1 1");
  for (const char* bad : {"logs:514", "http://logs", "tcp://a:0", "tcp://a:65536", "tcp://a/b",
                          "tcp://::1", "unix://log"}) {
    CHECK(read("syslog", bad) == "refused");
  }
}

// A manager with one service, in a cluster whose default log driver is syslog.
struct SyslogWorld : ManagerWorld {
  SyslogWorld() {
    model::ServiceSpec spec;
    spec.task.container.image = kPinnedApp;
    start_with(spec, {.default_log_driver = "syslog", .default_log_options = {{"tag", "x"}}});
  }

  // `task` has further fields of the task template.
  std::string update(const std::string& task) { return update_web(kPinnedApp, task); }
  model::LogDriver driver() const { return model::log_driver_of(stored()); }
};

TEST_CASE("a service takes the cluster's log driver when its tasks are replaced anyway") {
  SyslogWorld world;
  REQUIRE(world.update("").starts_with("200"));
  CHECK(world.driver().name == "json-file");

  world.update(R"("ForceUpdate":1,"LogDriver":{},)");
  CHECK((world.driver() == model::LogDriver{"syslog", {{"tag", "x"}}}));

  world.update(R"("LogDriver":{"Options":{"max-file":"2"}},)");
  CHECK((world.driver() == model::LogDriver{"json-file", {{"max-file", "2"}}}));
}

TEST_CASE("an option that asks to wait for the log server is accepted with a warning") {
  SyslogWorld world;
  const auto with = [&](const std::string& name, const std::string& options) {
    return world.update(R"("LogDriver":{"Name":")" + name + R"(","Options":{)" + options + "}},");
  };
  CHECK_THAT(with("syslog", R"("mode":"blocking")"),
             Catch::Contains("mode=blocking has no effect"));
  CHECK_THAT(with("fluentd", R"("fluentd-async":"false")"), Catch::Contains("has no effect"));
  CHECK(with("fluentd", R"("fluentd-async":"true")") == R"(200 {"Warnings":null})");
  CHECK(with("local", R"("mode":"blocking")") == R"(200 {"Warnings":null})");
}

TEST_CASE("a log option's regular expression is checked at the command") {
  SyslogWorld world;
  CHECK_THAT(world.update(R"("LogDriver":{"Options":{"env-regex":"[a"}},)"),
             Catch::StartsWith("400 TaskTemplate.LogDriver.Options: env-regex is not a regular"));
}

TEST_CASE("fluentd's retry options are a duration and a count") {
  const model::Labels options = {{"fluentd-retry-wait", "2s"}, {"fluentd-max-retries", "7"}};
  const model::LogServer server = model::log_settings({"fluentd", options}).value().server.value();
  CHECK(server.retry_ms == 2000);
  CHECK(server.retries_max == 7);
  for (const char* bad : {"0s", "25h", "soon"})
    CHECK(log_refusal("fluentd", {{"fluentd-retry-wait", bad}}).ends_with("from 1ms to 24h"));
}

}  // namespace
}  // namespace skep::api::test
