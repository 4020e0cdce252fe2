// Builds and sends the requests that configure, restore and shut down a driver (skep.base/1).
// SPDX-License-Identifier: Apache-2.0
#include "daemon/drivers/driver_setup.hpp"

#include <fmt/format.h>

#include <chrono>
#include <filesystem>
#include <nlohmann/json.hpp>
#include <utility>

#include "core/base/text.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/base/folders.hpp"
#include "daemon/drivers/client.hpp"
#include "lib/schema/json_schema.hpp"
#include "sdk/os/json.hpp"
#include "skep/abi.h"

namespace skep::drivers {
namespace {

namespace asio = boost::asio;

Result<json> config_object(const PluginConfig& config) {
  json document = parse_json(config.config);
  if (!document.is_object()) {
    return fail(ErrorKind::invalid, "config_rejected: the configuration of plugin " + config.name +
                                        " is not a JSON object; fix it");
  }
  return document;
}

Result<std::string> restore_request(const RestorePlan::Object& object) {
  json request = parse_json(object.more);
  if (!request.is_object()) request = json::object();
  request["id"] = object.id;
  request["handle"] = parse_json(object.handle);
  if (request["handle"].is_discarded()) {
    return fail(ErrorKind::invalid, "the stored handle of " + object.id + " is not valid JSON");
  }
  return to_text(request);
}

// Whether a call started at `begun` got no reply within the default deadline. The elapsed time is
// checked because a driver may itself reply with ErrorKind::deadline, and such a driver is still
// responsive.
bool timed_out(const Error& error, base::MonoTime begun) {
  return error.kind == ErrorKind::deadline &&
         base::mono_time() - begun >= std::chrono::milliseconds(kCallDeadlineMsDefault);
}

bool is_lost(const Error& error, base::MonoTime begun) {
  return error.kind == ErrorKind::plugin_lost || timed_out(error, begun);
}

}  // namespace

Result<host::CheckedFile> open_file(const PluginConfig& config) {
  using LoadBy = host::CheckedFile::LoadBy;
  using Folders = host::CheckedFile::Folders;
  return host::CheckedFile::open(config.path, config.sha256,
                                 config.debug ? LoadBy::path : LoadBy::descriptor,
                                 config.installed ? Folders::trusted : Folders::checked);
}

bool is_loss(const Error& error) {
  return error.kind == ErrorKind::plugin_lost || error.kind == ErrorKind::deadline ||
         error.kind == ErrorKind::cancelled;
}

Status check_config(const PluginConfig& config, const std::string& schema) {
  SKEP_TRY_ASSIGN(const json document, config_object(config));
  if (schema.empty()) return {};
  const Result<schema::JsonSchema> compiled = schema::JsonSchema::compile_text(schema);
  Status fits = compiled ? compiled->check_settings(document) : Status(fail(compiled.error()));
  if (fits) return {};
  if (!compiled || fits.error().kind != ErrorKind::invalid) {
    return fail(ErrorKind::internal, fmt::format("init_failed: {} carries a config_schema that "
                                                 "can't be used ({}); its author must fix it",
                                                 config.path, fits.error().message));
  }
  std::string remedy;
  if (!config.installed || config.is_overridden)
    remedy = "fix [plugins." + config.name + ".config] in skepd.toml";
  if (config.installed)
    model::append_item(remedy, ", or ",
                       "run `skep plugin set " + config.name +
                           "` with KEY=VALUE, or with KEY=null to remove a setting");
  return fail(ErrorKind::invalid, "config_rejected: " + fits.error().message + "; " + remedy);
}

asio::awaitable<Status> configure_driver(CalleePtr callee, CallTablePtr table, PluginConfig config,
                                         PluginEnvironment place, std::string schema) {
  SKEP_CO_TRY(check_config(config, schema));
  const std::string run_dir = place.run_dir + "/plugins/" + config.name;
  const std::string data_dir = place.data_dir + "/plugins/" + config.name;
  SKEP_CO_TRY(base::make_folder(run_dir, base::FolderMode::closed));
  SKEP_CO_TRY(base::make_folder(data_dir, base::FolderMode::closed));
  SKEP_CO_TRY_ASSIGN(json own, config_object(config));
  // plugin_dir: the location of programs shipped alongside the driver.
  const std::string plugin_dir = std::filesystem::path(config.path).parent_path();
  json request = json::object();
  request["config"] = std::move(own);
  request["run_dir"] = run_dir;
  request["data_dir"] = data_dir;
  request["node"] = place.node;
  request["plugin_dir"] = plugin_dir;
  std::string document = to_text(request);
  const host::Operation& operation = SKEP_OPERATION(SKEP_BASE_1, skep_base_1, configure);
  const auto begun = base::mono_time();
  const Result<std::string> reply =
      co_await make_call(std::move(callee), std::move(table), operation, std::string(),
                         std::move(document), CallOptions());
  if (reply) co_return Status();
  if (reply.error().kind == ErrorKind::unimplemented) {
    co_return fail(ErrorKind::invalid, fmt::format("init_failed: {} has no {}; install it again",
                                                   config.path, SKEP_BASE_1));
  }
  if (timed_out(reply.error(), begun)) {
    co_return fail(ErrorKind::deadline,
                   fmt::format("init_timed_out: {} did not accept its configuration within {} s; "
                               "look for its lines in the log",
                               config.path, kCallDeadlineMsDefault / 1000));
  }
  co_return fail(reply.error());
}

asio::awaitable<Status> reconfigure_driver(CalleePtr callee, CallTablePtr table,
                                           PluginConfig config, std::string schema) {
  SKEP_CO_TRY(check_config(config, schema));
  SKEP_CO_TRY_ASSIGN(json own, config_object(config));
  json request = json::object();
  request["config"] = std::move(own);
  std::string document = to_text(request);
  const host::Operation& operation = SKEP_OPERATION(SKEP_BASE_1, skep_base_1, reconfigure);
  SKEP_CO_TRY(co_await make_call(std::move(callee), std::move(table), operation, std::string(),
                                 std::move(document), CallOptions()));
  co_return Status();
}

asio::awaitable<Status> restore_objects(CalleePtr callee, CallTablePtr table, RestorePlan plan) {
  const host::Operation& restore = SKEP_OPERATION(SKEP_BASE_1, skep_base_1, restore);
  const host::Operation& done = SKEP_OPERATION(SKEP_BASE_1, skep_base_1, restore_done);
  for (const RestorePlan::Object& object : plan.objects) {
    Result<std::string> request = restore_request(object);
    Status outcome;
    const auto begun = base::mono_time();
    if (request) {
      const Result<std::string> reply =
          co_await make_call(callee, table, restore, object.id, std::move(*request), CallOptions());
      if (!reply) outcome = fail(reply.error());
    } else {
      outcome = fail(request.error());
    }
    if (!outcome && is_lost(outcome.error(), begun)) co_return outcome;
    if (plan.told) plan.told(object.id, outcome);
  }
  if (!plan.ids) co_return Status();
  json named = json::object();
  named["ids"] = *plan.ids;
  std::string document = to_text(named);
  const auto begun = base::mono_time();
  const Result<std::string> ended =
      co_await make_call(callee, table, done, std::string(), std::move(document), CallOptions());
  if (ended || ended.error().kind == ErrorKind::unimplemented) co_return Status();
  if (is_lost(ended.error(), begun)) co_return fail(ended.error());
  table->log.line(0, SKEP_LOG_WARNING, "did not finish its restore: " + ended.error().message);
  co_return Status();
}

asio::awaitable<void> shut_down_driver(CalleePtr callee, CallTablePtr table) {
  const host::Operation& operation = SKEP_OPERATION(SKEP_BASE_1, skep_base_1, shutdown);
  const CallOptions options{operation.deadline_ms};
  const Result<std::string> ended = co_await make_call(std::move(callee), table, operation,
                                                       std::string(), std::string("{}"), options);
  if (!ended && ended.error().kind != ErrorKind::unimplemented)
    table->log.line(0, SKEP_LOG_WARNING, "while stopping: " + ended.error().message);
}

}  // namespace skep::drivers
