// Conformance cases for every driver: its ELF file, function tables, configuration and skep.base/1.
// SPDX-License-Identifier: Apache-2.0
#include <fmt/format.h>

#include <algorithm>

#include "lib/conformance/case.hpp"
#include "lib/host/elf_facts.hpp"
#include "lib/schema/json_schema.hpp"

namespace skep::conformance {
namespace {

constexpr int64_t kProbeCheapMs = 2'000;
constexpr int kProbes = 20;

Status well_linked(Run& run) {
  SKEP_TRY_ASSIGN(const host::CheckedFile file,
                  host::CheckedFile::open(run.plugin().path, std::nullopt));
  SKEP_TRY_ASSIGN(const host::ElfFacts facts, host::read_elf_facts(file.descriptor(), file.path()));
  SKEP_TRY(run.that(facts.exported == std::vector<std::string>{"skep_plugin_query"},
                    "only skep_plugin_query is exported (link with the SDK's version script)",
                    shortened(fmt::format("{}", fmt::join(facts.exported, ", ")))));
  SKEP_TRY(run.that(!facts.text_relocations, "no text relocations (compile with -fPIC)",
                    "the library has some"));
  return run.that(!facts.writable_code, "no segment that is writable and executable",
                  "the library has one");
}

// Loading also checks that all symbols resolve, and that the ELF note matches struct skep_plugin.
Status loads(Run& run) {
  return run.driver().load();
}

bool names(const Run& run, std::string_view id) {
  return std::ranges::find(run.plugin().identity.interfaces, id) !=
         run.plugin().identity.interfaces.end();
}

// Checks that the driver has every required function of skep.base/1, and of each interface that its
// ELF note declares.
Status required_functions(Run& run) {
  Driver& driver = run.driver();
  SKEP_TRY(driver.load());
  std::string missing;
  for (const host::Interface& interface : host::interfaces()) {
    if (interface.id != SKEP_BASE_1 && !names(run, interface.id)) continue;
    for (const host::Operation& operation : interface.operations) {
      if (!operation.required || driver.has(operation)) continue;
      missing +=
          fmt::format("{}{} of {}", missing.empty() ? "" : ", ", operation.name, interface.id);
    }
  }
  SKEP_TRY(run.that(missing.empty(), "every required function in its table",
                    "these are missing: " + missing));
  return run.that(names(run, SKEP_BASE_1), "skep.base/1 among the interfaces of the note",
                  "it is not named");
}

Status newer_host(Run& run) {
  SKEP_TRY(run.driver().start({.shape = {SKEP_ABI_MINOR + 7, sizeof(skep_host) + 256}}));
  return run.ok(run.driver().call(base("capabilities"), json::object()));
}

Status schemas_are_schemas(Run& run) {
  Driver& driver = run.driver();
  SKEP_TRY(driver.load());
  SKEP_TRY(run.that(!driver.config_schema().empty(), "a JSON Schema of the configuration",
                    "config_schema is empty (\"{}\" takes anything)"));
  SKEP_TRY_ASSIGN(const auto compiled, schema::JsonSchema::compile_text(driver.config_schema()));
  SKEP_TRY(run.ok(compiled.check(driver.default_config()), "the schema accepts the configuration"));
  if (driver.options_schema().empty()) return {};
  const json options = json::parse(driver.options_schema(), nullptr, false);
  return run.that(options.is_object(), "a JSON Schema of an object's options",
                  shortened(driver.options_schema()));
}

Status bad_configurations(Run& run) {
  Driver& driver = run.driver();
  SKEP_TRY(driver.load());
  const auto refuses = [&](const std::string& name, const json& value) -> Status {
    json config = driver.default_config();
    config.merge_patch({{name, value}});  // null removes the field
    SKEP_TRY(driver.load());
    return run.fails_naming(driver.configure(config), {SKEP_E_INVALID}, name);
  };
  const json schema = json::parse(driver.config_schema());
  const json properties = schema.value("properties", json::object());
  if (properties.empty()) return run.skip("the configuration has no fields");
  for (const std::string name : schema.value("required", json::array()))
    SKEP_TRY(refuses(name, nullptr));
  for (const auto& [name, property] : properties.items()) {
    if (!property.contains("type")) continue;
    const bool may_be_list = property["type"] == "array" || property["type"].is_array();
    SKEP_TRY(refuses(name, may_be_list ? json(3.5) : json::array({3.5})));
  }
  return {};
}

Status probe_is_cheap(Run& run) {
  SKEP_TRY_ASSIGN(Driver* const driver, run.started());
  for (int i = 0; i < kProbes; ++i) {
    const Outcome probed = driver->call(base("probe"), json::object());
    SKEP_TRY(run.ok(probed));
    SKEP_TRY(run.that(probed.text("state") == "ready", "state ready on every probe", probed));
    SKEP_TRY(run.that(probed.took_ms < kProbeCheapMs,
                      fmt::format("an answer within {} ms", kProbeCheapMs),
                      fmt::format("it took {} ms", probed.took_ms), probed));
  }
  return {};
}

// Checks that a driver which lacks a dependency says which one is missing. The test profile (the
// user's JSON file about the driver) has a field "unready": {"config": {..}, "names": WORD}. It
// gives a configuration that causes the problem, and a word that the driver's message must contain.
Status missing_dependency_is_named(Run& run) {
  const json unready = run.fact("unready");
  if (!unready.is_object()) {
    return run.skip("the profile has no \"unready\" configuration, whose dependency is missing");
  }
  const std::string word = unready.at("names").get<std::string>();
  Driver& driver = run.driver();
  SKEP_TRY(driver.load());
  const Outcome configured = driver.configure(unready.at("config"));
  if (!configured.ok()) {
    return run.fails_naming(configured, {SKEP_E_UNAVAILABLE, SKEP_E_PRECONDITION}, word);
  }
  const Outcome probed = driver.call(base("probe"), json::object());
  const std::string state = probed.text("state");
  SKEP_TRY(run.that(!probed.ok() || state == "not_ready" || state == "broken",
                    "not_ready or broken", probed));
  const std::string reason = probed.ok() ? probed.text("reason") : probed.error;
  return run.that(reason.find(word) != std::string::npos,
                  fmt::format("a reason that names \"{}\"", word), probed);
}

Status constant_capabilities(Run& run) {
  SKEP_TRY_ASSIGN(Driver* const driver, run.started());
  const Outcome first = driver->call(base("capabilities"), json::object());
  const Outcome again = driver->call(base("capabilities"), json::object());
  SKEP_TRY(run.same(first, again));
  for (const std::string& interface : run.plugin().identity.interfaces) {
    SKEP_TRY(run.ok(documents().check_capabilities(interface, first.reply_text),
                    "capabilities that fit the schema"));
  }
  return {};
}

// After shutdown and a graceful stop, the driver starts again on the same directories.
Status orderly_end(Run& run) {
  SKEP_TRY_ASSIGN(Driver* const driver, run.started());
  const Outcome outcome = driver->call(base("shutdown"), json::object());
  SKEP_TRY(run.that(outcome.ok() || outcome.status == SKEP_E_UNIMPLEMENTED, "success", outcome));
  driver->drop();
  return driver->start();
}

}  // namespace

std::vector<Case> generic_cases() {
  return {
      {"generic.file.linked", "one symbol is exported; no code is writable", rule(1), well_linked},
      {"generic.file.loads", "the library loads, and note and descriptor agree", rule(2), loads},
      {"generic.tables.required", "no required function is missing", rule(4), required_functions},
      {"generic.tables.newer-host", "the host's table may grow", rule(3), newer_host},
      {"generic.config.schema", "the schemas are JSON Schemas and accept the configuration",
       rule(46), schemas_are_schemas},
      {"generic.config.bad", "a missing or mistyped field is named", rule(46), bad_configurations},
      {"generic.probe.cheap", "probe is cheap and constant", rule(38), probe_is_cheap},
      {"generic.probe.dependency", "a missing dependency is named", rule(38),
       missing_dependency_is_named},
      {"generic.base.capabilities", "capabilities are valid and constant", rule(9),
       constant_capabilities},
      {"generic.base.orderly-end", "the driver starts again after shutdown", rule(24), orderly_end},
  };
}

}  // namespace skep::conformance
