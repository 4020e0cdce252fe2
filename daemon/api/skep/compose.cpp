// The endpoint that converts a Compose file into the JSON body of a stack deploy, for clients that
// can't parse Compose themselves, such as the web UI (docs/reference/api.md#compose-files).
//
// The conversion can't read this node's files or environment. The answer also names the line for which
// a deploy would be refused, since the deploy's own error knows no lines. It runs on a worker thread,
// with a limit on concurrent conversions.
// SPDX-License-Identifier: Apache-2.0
#include <nlohmann/json.hpp>

#include "compose/places.hpp"
#include "compose/translate.hpp"
#include "core/allocator/ports.hpp"
#include "core/model/stack.hpp"
#include "core/requests/stack_requests.hpp"
#include "core/rules/host_grants.hpp"
#include "core/rules/networks.hpp"
#include "core/rules/validate.hpp"
#include "core/store/tags.hpp"
#include "daemon/api/docker_json/docker_json.hpp"
#include "daemon/api/handler/context.hpp"
#include "daemon/api/handler/json_text.hpp"
#include "daemon/api/handler/service_specs.hpp"
#include "sdk/os/json.hpp"

namespace skep::api {
namespace {

// About the size that the `skep` command accepts for one Compose file.
constexpr uint64_t kComposeBytesMax = 1 << 20;

Result<compose::LoadOptions> parse_compose_request(const std::string& body) {
  const auto malformed = fail(
      ErrorKind::invalid,
      "the body must be a JSON object with the string File, and optionally Name and Variables");
  const nlohmann::json json = parse_json(body);
  if (!json.contains("File")) return malformed;
  for (auto field = json.begin(); field != json.end(); ++field) {
    if (!field->is_string() || !model::is_among(field.key(), "File Name Variables"))
      return malformed;
  }
  compose::LoadOptions options;
  options.files = {"-"};
  options.input = json.value("File", "");
  options.name = json.value("Name", "");
  options.env_text = json.value("Variables", "");
  options.variables["PWD"] = ".";  // else ${PWD}/etc would bind the node's /etc
  return options;
}

// Those checks of a deploy that are about single values of its file. `others` lacks the stack's services.
Status check_file_values(store::Draft& others, const compose::Json& services) {
  std::map<model::Port, std::string> publishers;
  for (const compose::Json& json : services) {
    SKEP_TRY_ASSIGN(model::ServiceSpec spec, docker_json::parse_service_spec(json.dump()));
    drop_labels_that_are_off(spec.labels);
    SKEP_TRY(model::apply_host_labels(spec.labels, spec.task.container));
    spec.task.host_ports = model::addressed_host_ports(spec).value_or(model::host_ports_of(spec));
    spec.task.network_of = model::label_value(spec.labels, model::kNetworkOfLabel);
    SKEP_TRY(model::validate_service_spec(spec));
    SKEP_TRY(allocator::allocate_ports(others, model::ServiceId(), spec));
    for (const model::PortConfig& port : model::ingress_ports_of(spec)) {
      const auto [first, is_new] = publishers.emplace(port.on_node(), spec.name);
      if (port.published != 0 && !is_new)
        return fail(ErrorKind::invalid, "port " + model::port_text(port.on_node()) +
                                            " is published twice: " + first->second +
                                            " has it too");
    }
  }
  return {};
}

Result<std::string> translate_compose_request(const store::View& store, const std::string& body) {
  SKEP_TRY_ASSIGN(const compose::LoadOptions options, parse_compose_request(body));
  const compose::NoDisk disk;
  SKEP_TRY_ASSIGN(const compose::Project project, compose::load(options, disk));
  for (const compose::Node& service : project.tree["services"]) {
    if (const compose::Node& build = service["build"])
      return build.at.refuse(
          "a build needs your machine; run `skep stack deploy` in the file's folder");
  }
  SKEP_TRY_ASSIGN(const compose::Translation translation, compose::translate(project, disk));
  nlohmann::json json;
  json["Name"] = project.name;
  json["Deploy"] = parse_json(translation.deploy);
  json["Notes"] = translation.notes;
  for (const std::string& detail : translation.details) json["Notes"] += detail;
  store::Draft others(store);
  for (const auto& service : requests::read_stack(store, project.name).services)
    others.erase(service.second->id);
  const Status valid = compose::check_with_places(
      project, translation.deploy,
      [&](const compose::Json& services) { return check_file_values(others, services); });
  if (!valid) json["Fault"] = valid.error().message;
  return json_text(json);
}

Answer translate_compose(Context& context, const Request& request, Exchange&) {
  LargeRead read = co_await LargeRead::begin(context);
  SKEP_CO_TRY_ASSIGN(const store::View* store, read.store());
  std::string answer;
  const auto work = [&]() -> Status {
    SKEP_TRY_ASSIGN(answer, translate_compose_request(*store, request.body));
    return {};
  };
  SKEP_CO_TRY(co_await read.run(work));
  co_return Response::json(std::move(answer));
}

}  // namespace

const Routes kComposeRoutes = {
    {"POST", "/skep/v1/compose", &translate_compose, kStackDeploy, Fresh::no, kComposeBytesMax},
};

}  // namespace skep::api
