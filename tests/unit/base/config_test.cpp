// Tests the defaults and error messages of skepd.toml.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/base/config.hpp"

#include <sys/wait.h>
#include <unistd.h>

#include <catch2/catch.hpp>

#include "core/base/text.hpp"
#include "tests/unit/skip.hpp"
#include "tests/unit/temporary_folder.hpp"

using namespace skep;

namespace {

std::string config_error(std::string_view text) {
  const auto config = base::parse_config(text, "skepd.toml");
  REQUIRE_FALSE(config);
  CHECK(config.error().kind == ErrorKind::invalid);
  return config.error().message;
}

}  // namespace

TEST_CASE("the printed default configuration is the default configuration") {
  const auto parsed = base::parse_config(base::default_config_text(), "printed");
  REQUIRE(parsed);
  const base::Config expected = base::default_config();
  CHECK(parsed->data_dir == expected.data_dir);
  CHECK(parsed->run_dir == expected.run_dir);
  CHECK(parsed->volume_driver_dirs == expected.volume_driver_dirs);
  CHECK(parsed->api_group == expected.api_group);
  CHECK(parsed->log_level == expected.log_level);
  REQUIRE(parsed->plugins.size() == expected.plugins.size());
  for (const auto& [name, plugin] : expected.plugins) {
    CHECK(parsed->plugins.at(name).path == plugin.path);
  }
}

TEST_CASE("the examples in the printed configuration are valid") {
  std::string examples;
  for (const std::string& line : model::split(base::default_config_text(), '\n')) {
    if (line.starts_with("[plugins.")) break;  // the shipped drivers have no examples
    if (line.starts_with('[')) examples += line + "\n";
    if (line.starts_with("# [") || line.starts_with("# Example: "))
      examples += model::replace_all(line.substr(2), "Example: ", "") + "\n";
  }
  examples = model::replace_all(examples, "enabled = false", "enabled = true");  // others use it
  const auto parsed = base::parse_config(model::replace_all(examples, "NAME", "my-driver"), "");
  if (!parsed) FAIL(parsed.error().message);
  CHECK(parsed->plugins.at("my-driver").open_files == 4096);
}

TEST_CASE("an unknown key is refused with file, line and name") {
  CHECK(config_error("\n\ndatadir = \"/x\"\n") ==
        "skepd.toml:3: unknown key 'datadir'; `skepd --print-default-config` shows the known keys");
  CHECK(config_error("[api]\nsockte = \"/x\"\n") ==
        "skepd.toml:2: unknown key 'api.sockte'; `skepd --print-default-config` shows the known "
        "keys");
  CHECK(config_error("[plugins.x]\npath = \"x.so\"\nisolate = \"none\"\n") ==
        "skepd.toml:3: unknown key 'plugins.x.isolate'; `skepd --print-default-config` shows the "
        "known keys");
}

TEST_CASE("a value of the wrong type is refused with its key") {
  CHECK(config_error("data_dir = 7\n") == "skepd.toml:1: 'data_dir' must be a string");
  CHECK(config_error("api = \"x\"\n") == "skepd.toml:1: 'api' must be a table");
  CHECK_THAT(config_error("[log]\nlevel = \"loud\"\n"), Catch::Contains("not 'loud'"));
}

TEST_CASE("an error in a Docker volume plugin's section is reported before the plugin appears") {
  CHECK(config_error("[volume_drivers.x]\nopts = 1\n") ==
        "skepd.toml:2: unknown key 'volume_drivers.x.opts'; `skepd --print-default-config` shows "
        "the known keys");
  CHECK(config_error("[volume_drivers.x]\noptions = { size = 1 }\n") ==
        "skepd.toml:2: the values of 'volume_drivers.x.options' must be strings");
  CHECK(config_error("[volume_drivers.x]\npreempt = true\n") ==
        "skepd.toml:1: 'volume_drivers.x.preempt' needs single_node = true");
}

TEST_CASE("the marks for removing images must be in order") {
  CHECK_THAT(config_error("[images]\nremove_above_percent = 70\n"), Catch::Contains("to 100"));
  CHECK_THAT(config_error("[images]\nremove_above_percent = 101\n"), Catch::Contains("to 100"));
  const auto parsed = base::parse_config("[images]\nfull_below = \"2g\"\n", "skepd.toml");
  CHECK(parsed.value().disk_limits.full_below_bytes == int64_t{2} << 30);
}

TEST_CASE("a section without a path is about an installed plugin, so it can't pin a file") {
  const auto config =
      base::parse_config("plugins = {x.debug = true, y.enabled = false}", "").value();
  CHECK(config.plugins.size() == base::default_config().plugins.size());
  CHECK(config.cluster_plugin_sections.at("x")->debug);
  CHECK_FALSE(config.cluster_plugin_sections.at("y").has_value());
  CHECK_THAT(config_error("plugins.x.sha256 = 'ab'"),
             Catch::Contains("'plugins.x.path' is missing"));
  CHECK_THAT(config_error("[plugins.volume-rbd]"), Catch::Contains("path' is missing"));
}

// The name is used for a folder and in API paths.
TEST_CASE("a plugin's name is short and plain") {
  const std::string long_name(64, 'a');
  for (const std::string name : {"..", "../x", "a/b", "", "A", "a b", "a.b", "-a", "ä"}) {
    CHECK_THAT(config_error("[plugins.\"" + name + "\"]\npath = \"x.so\"\n"),
               Catch::Contains("a plugin's name"));
  }
  CHECK_THAT(config_error("[plugins." + long_name + "]\npath = \"x.so\"\n"),
             Catch::Contains("a plugin's name"));
  CHECK(base::parse_config("[plugins.a-2]\npath = \"x.so\"\n", "skepd.toml"));
}

TEST_CASE("a plugin's isolation is parsed and validated") {
  const auto config = base::parse_config(
      "balancers = [\"b\", \"a\"]\n[plugins.a]\npath = \"a.so\"\nisolation = \"in-process\"\n"
      "debug = true\n[plugins.b]\npath = \"b.so\"\n[plugins.b.limits]\n"
      "memory = \"4g\"\nopen_files = 64\n"
      "[plugins.c]\npath = \"c.so\"\n[plugins.c.limits]\nmemory = \"none\"\n",
      "skepd.toml");
  REQUIRE(config);
  CHECK(config->balancers == std::vector<std::string>{"b", "a"});
  CHECK(config->plugins.at("a").isolation == "in-process");
  CHECK(config->plugins.at("a").debug);
  CHECK(config->plugins.at("a").memory_bytes == int64_t{512} << 20);
  CHECK(config->plugins.at("b").isolation.empty());
  CHECK(config->plugins.at("b").memory_bytes == int64_t{4} << 30);
  CHECK(config->plugins.at("b").open_files == 64);
  CHECK(config->plugins.at("c").memory_bytes == 0);

  const std::string plugin = "[plugins.x]\npath = \"x.so\"\n";
  CHECK(config_error(plugin + "isolation = \"none\"\n") ==
        "skepd.toml:3: 'plugins.x.isolation' must be process or in-process, not 'none'");
  CHECK_THAT(config_error(plugin + "debug = 1\n"), Catch::Contains("must be true or false"));
  const std::string limits = plugin + "[plugins.x.limits]\n";
  for (const char* size : {"512", "m", "0m", "5t", "-1g", "9999999999g"}) {
    CHECK_THAT(config_error(limits + "memory = \"" + size + "\"\n"),
               Catch::Contains("must be a size"));
  }
  for (const char* size : {"1k", "16m", "31m"}) {
    CHECK(config_error(limits + "memory = \"" + size + "\"\n") ==
          "skepd.toml:4: 'plugins.x.limits.memory' must be \"32m\" at least, or a driver's "
          "process can't start; got \"" +
              std::string(size) + "\"");
  }
  CHECK(base::parse_config(limits + "memory = \"32m\"\n", "skepd.toml").has_value());
  CHECK_THAT(config_error(limits + "open_files = 2\n"), Catch::Contains("from 16 on"));
  CHECK_THAT(config_error(limits + "open_files = \"2\"\n"), Catch::Contains("from 16 on"));
  CHECK_THAT(config_error(limits + "cpus = 2\n"), Catch::Contains("unknown key"));
}

TEST_CASE("the shipped balancers need no section, and are loaded even when they aren't listed") {
  CHECK(base::default_config().balancers == std::vector<std::string>{"lb-ebpf", "lb-ipvs"});
  const auto config = base::parse_config("balancers = ['ipvs']\n[plugins]\n", "skepd.toml");
  REQUIRE(config);
  CHECK(config->balancers == std::vector<std::string>{"lb-ipvs"});
  CHECK(config->plugins.at("lb-ipvs").path == "lb-ipvs.so");
  CHECK(config->plugins.contains("lb-ebpf"));
}

TEST_CASE("a bad list of balancers is refused with its line") {
  CHECK(config_error("balancers = 'a'") == "skepd.toml:1: 'balancers' must be a list of strings");
  CHECK(config_error("balancers = [1]") == "skepd.toml:1: 'balancers' must be a list of strings");
  CHECK_FALSE(base::parse_config("balancers = []", "").value().names_balancers);
  CHECK(
      config_error("balancers = ['z']").starts_with("skepd.toml:1: 'balancers' names 'z', which"));
}

TEST_CASE("invalid TOML is rejected with its line") {
  CHECK(config_error("a = 1\nb = = 2\n").find("skepd.toml:2:") == 0);
}

TEST_CASE("a default driver is changed or turned off by one line") {
  const base::Config config =
      base::parse_config(
          "[plugins]\nlb-ipvs.debug = true\nlb-ebpf.enabled = false\nnet-cni.enabled = false\n", "")
          .value();
  CHECK(config.plugins.size() == base::default_config().plugins.size() - 2);
  CHECK(config.plugins.at("lb-ipvs").path == "lb-ipvs.so");
  CHECK(config.plugins.at("lb-ipvs").debug);
  CHECK(config.balancers == std::vector<std::string>{"lb-ipvs"});
  CHECK_FALSE(config.network_drivers.contains("macvlan"));
}

// Regression: any section dropped all default drivers.
TEST_CASE("a plugin is added to the default ones, and its section arrives as JSON") {
  const auto config = base::parse_config(
      "[plugins.mine]\npath = \"/opt/mine.so\"\nsha256 = \"ab\"\n"
      "[plugins.mine.config]\nsize = 3\nname = \"n\"\n",
      "skepd.toml");
  REQUIRE(config);
  REQUIRE(config->plugins.size() == base::default_config().plugins.size() + 1);
  const base::PluginSection& mine = config->plugins.at("mine");
  CHECK(mine.path == "/opt/mine.so");
  CHECK(mine.sha256 == "ab");
  CHECK_THAT(mine.config_json, Catch::Contains("\"size\" : 3"));
}

TEST_CASE("only [network_drivers] makes another plugin the bridge") {
  const std::string plugins = "plugins = {net-bridge.path = 'b.so', a.path = 'a.so'}\n";
  const auto bridge_with = [&](const char* line) {
    return base::parse_config(plugins + line, "skepd.toml").value().network_drivers.at("bridge");
  };
  CHECK(bridge_with("") == "net-bridge");
  CHECK(bridge_with("network_drivers.bridge = 'a'") == "a");
  CHECK(config_error(plugins + "network_drivers.lan = 'b'") ==
        "skepd.toml:2: 'network_drivers.lan' needs a section [plugins.b]");
  CHECK_THAT(config_error(plugins + "network_drivers.lan = 'net-bridge'"),
             Catch::Contains("can't serve 'lan' too"));
  CHECK_THAT(config_error(plugins + "network_drivers.host = 'a'"), Catch::Contains("got 'host'"));
}

TEST_CASE("an explicitly named configuration file must exist") {
  const auto config = base::load_config("/nonexistent/skepd.toml");
  REQUIRE_FALSE(config);
  CHECK(config.error().message.ends_with(": No such file or directory"));
}

TEST_CASE("the defaults don't stand in for a configuration file that can't be examined") {
  testing::need_root();
  const testing::TemporaryFolder root;
  REQUIRE(symlink("etc", root.file("etc").c_str()) == 0);  // a loop, which even root can't pass
  const pid_t child = fork();
  if (child == 0) _exit(chroot(root.path().c_str()) == 0 && !base::load_config("") ? 0 : 1);
  int status = -1;
  REQUIRE(waitpid(child, &status, 0) == child);
  CHECK(status == 0);
}
