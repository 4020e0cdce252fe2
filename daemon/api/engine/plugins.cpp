// The endpoints of `docker plugin ls` and `docker plugin inspect`.
//
// Docker lists the plugins that it installed from images. skep installs no such plugins, and
// instead lists this node's drivers and the Docker volume plugins found on the node. A driver is
// "Enabled" if it is ready; otherwise its description says what is wrong.
// SPDX-License-Identifier: Apache-2.0
#include <nlohmann/json.hpp>

#include "daemon/api/handler/context.hpp"
#include "daemon/api/handler/filters.hpp"
#include "daemon/api/handler/json_text.hpp"
#include "daemon/drivers/docker_plugins.hpp"
#include "daemon/drivers/driver_set.hpp"

namespace skep::api {
namespace {

bool is_enabled(const drivers::DriverState& state) {
  return !state.refused && state.run.state == drivers::RunState::serving &&
         state.probe == drivers::ProbeState::ready;
}

// The driver's plugin capability in Docker's naming: "volumedriver" for "skep.volume/1", and so on.
std::string capability_of(const drivers::DriverState& state) {
  for (const std::string kind : {"volume", "network", "runtime", "lb"}) {
    if (std::ranges::count(state.interfaces, "skep." + kind + "/1") > 0) return kind + "driver";
  }
  return "driver";
}

nlohmann::json docker_plugin(const drivers::DriverState& state) {
  const bool bridged = state.id == drivers::kDockerVolumeBridge;
  std::string description = bridged ? "Docker volume plugin" : state.id + " " + state.version;
  const std::string& reason = state.reason.empty() ? state.run.reason : state.reason;
  if (!is_enabled(state) && !reason.empty()) description = reason;
  if (state.refused) description = state.refused->message;
  nlohmann::json plugin = {
      {"Id", state.name}, {"Name", state.name}, {"Enabled", is_enabled(state)}};
  plugin["Settings"] = nlohmann::json::object();
  plugin["Config"]["Description"] = description;
  plugin["Config"]["Interface"]["Types"].push_back((bridged ? "docker." : "skep.") +
                                                   capability_of(state) + "/1.0");
  return plugin;
}

Answer list_docker_plugins(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY_ASSIGN(const Filters filters, Filters::parse(request, {"capability", "enabled"}));
  SKEP_CO_TRY_ASSIGN(const std::optional<bool> enabled, filters.truth("enabled"));
  nlohmann::json plugins = nlohmann::json::array();
  for (const drivers::DriverState& state : context.drivers.states()) {
    if (enabled && *enabled != is_enabled(state)) continue;
    if (filters.allows_equal("capability", capability_of(state))) {
      plugins.push_back(docker_plugin(state));
    }
  }
  co_return Response::json(json_text(plugins));
}

Answer inspect_docker_plugin(Context& context, const Request& request, Exchange&) {
  const std::string name = request.parameter("name");
  for (const drivers::DriverState& state : context.drivers.states()) {
    if (state.name == name) co_return Response::json(json_text(docker_plugin(state)));
  }
  co_return fail(ErrorKind::not_found, "plugin \"" + name + "\" not found");
}

}  // namespace

const Routes kDockerPluginRoutes = {
    {"GET", "/plugins", &list_docker_plugins, Role::read},
    {"GET", "/plugins/{name...}/json", &inspect_docker_plugin, Role::read}};

}  // namespace skep::api
