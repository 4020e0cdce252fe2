// `skep import`: reads a Docker swarm, prints a plan, and creates its services, networks, configs
// and secrets in skep. Existing ones are left alone, so a second run resumes the first.
// SPDX-License-Identifier: Apache-2.0
#include "cli/commands/commands.hpp"

#include <algorithm>
#include <iostream>
#include <nlohmann/json.hpp>

#include "cli/client/registry_login.hpp"
#include "cli/commands/stored_images.hpp"
#include "cli/import/steps.hpp"
#include "cli/output/terminal.hpp"
#include "core/base/base64.hpp"
#include "core/base/printable.hpp"
#include "core/model/stack.hpp"
#include "core/rules/networks.hpp"
#include "sdk/os/json.hpp"

namespace skep::cli {
namespace {

// An API path for testing whether a daemon is a skep manager. No other daemon serves it, and the
// manager answers without contacting any worker.
constexpr const char* kManagerProbe = "/skep/v1/volume-nodes?volume=none";

struct ImportOptions {
  std::optional<std::string> from, image;
  bool yes = false, dry_run = false, with_login = false, take_over = false;
  Assurances assured;
};

std::string stack_in(const Json& spec) {
  return text_at(spec, std::string("/Labels/") + model::kStackLabel);
}

// Creates one service in skep. It uses the API for deploying stacks, because that API can store a
// job service without running it. If `query` is "&dry-run=1", only checks that skep accepts `spec`
// and `networks`.
Status deploy_alone(const Daemon& skep, const Json& spec, const std::string& login,
                    const std::string& query, const Json& networks = Json::array()) {
  Json body = Json::parse(R"({"ResolveImage":"never","SkipJobs":true})");
  body["Networks"] = networks;
  body["Services"] += spec;
  body["RegistryAuth"][text_at(spec, "/Name")] = login;
  const std::string stack = stack_in(spec).empty() ? kImportName : stack_in(spec);
  SKEP_TRY(
      skep.post("/skep/v1/stacks/" + url_escape(stack) + "/deploy?no-rollback=1" + query, body));
  return {};
}

class Import {
 public:
  Import(const Daemon& swarm, const Daemon& skep, const ImportOptions& options)
      : swarm_(swarm), skep_(skep), options_(options) {}

  Result<int> run() {
    SKEP_TRY(plan_machines());
    SKEP_TRY_ASSIGN(tasks_, swarm_.get("/tasks"));
    for (const char* kind : {"network", "config", "secret", "service"}) SKEP_TRY(plan(kind));
    const std::string image = options_.image.value_or("busybox");
    if (!new_["secret"].empty())
      say("To read the secrets, the swarm will run " + image + " for a moment, as the service " +
          kReaderName + ".");
    if (options_.dry_run) return refused_.empty() ? 0 : 1;
    if (!options_.yes) {
      std::cout << "Go on? [y/N] " << std::flush;
      if (std::string answer;
          !std::getline(std::cin, answer) || !model::is_among(answer, "y Y yes"))
        return fail(ErrorKind::cancelled, "nothing was imported");
    }
    if (!new_["secret"].empty()) SKEP_TRY(read_secrets(swarm_, image, new_["secret"]));
    SKEP_TRY(store_machines());
    for (const std::string kind : {"network", "config", "secret", "service"}) {
      for (const Json& object : new_[kind]) {
        if (const Status made = create(kind, object["Spec"]); !made)
          refuse(kind + " " + text_at(object, "/Spec/Name"), made.error());
      }
    }
    say("Before a machine leaves, pause all nodes of the swarm, or it may start a database "
        "elsewhere without its data. docs/guides/from-swarm.md has the next steps.");
    if (refused_.empty()) return 0;
    return fail(ErrorKind::unimplemented,
                "not imported: " + model::printable(model::join(refused_, ", ")));
  }

 private:
  void refuse(const std::string& what, const Error& why) {
    say("CAN'T import " + what + ": " + why.message);
    refused_.push_back(what);
  }

  Status plan_machines() {
    const Result<Json> nodes = swarm_.get("/nodes");
    if (!nodes) return fail(nodes.error().within("--from must be a manager of the swarm"));
    if (swarm_.get(kManagerProbe))
      return fail(ErrorKind::invalid,
                  "--from is a skep, and not Docker; name the Docker daemon of one of the swarm's "
                  "managers");
    for (const Json& node : *nodes) {
      const std::string name = hostnames_[text_at(node, "/ID")] =
          text_at(node, "/Description/Hostname");
      if (!machines_.emplace(name, value_at(node, "/Spec")).second)
        return fail(ErrorKind::conflict, "two of the swarm's nodes have the host name " +
                                             model::printable(name) + "; remove or rename one");
      const std::string labels = labels_text(value_at(node, "/Spec/Labels"));
      say("machine " + name + ": " + text_at(node, "/Status/State") + ", " +
          text_at(node, "/Spec/Availability") + (labels.empty() ? "" : ", labels " + labels));
    }
    return {};
  }

  Status plan(const std::string& kind) {
    SKEP_TRY_ASSIGN(Json objects, swarm_.get("/" + kind + "s"));
    SKEP_TRY_ASSIGN(const Json own, skep_.get("/" + kind + "s"));
    const char* name_path = kind == "network" ? "/Name" : "/Spec/Name";
    std::map<std::string, Json> present;
    for (const Json& object : own) present[text_at(object, name_path)] = object;
    for (Json& object : objects) {
      const std::string name = text_at(object, name_path);
      if (name == kReaderName || text_at(object, "/Scope") == "local" ||
          flag_at(object, "/Ingress"))
        continue;
      Strings notes;
      if (present.contains(name)) {
        const Status current =
            kind == "service" ? check_current(object, present[name]["Spec"]) : Status();
        current ? say("keep " + kind + " " + name + ", which skep has already")
                : refuse(kind + " " + name, current.error());
        continue;
      }
      const Result<Json> spec = kind == "network"   ? network_spec(object)
                                : kind == "service" ? service_spec(object, notes)
                                                    : file_spec(kind, object);
      if (!spec) {
        refuse(kind + " " + name, spec.error());
        continue;
      }
      say("create " + kind + " " + name);
      for (const std::string& note : notes) say("    " + note);
      object["Spec"] = *spec;
      new_[kind] += object;
    }
    return {};
  }

  // Fails if the Docker Swarm service was updated, or has moved to other machines, since it was
  // imported into skep. In that case only the user knows which machine has the current data.
  Status check_current(const Json& service, const Json& imported) const {
    Json before = import_state(imported);
    if (before.is_null() || flag_at(before, "/Started")) return {};
    const std::string advice =
        " since its import; to take it as it is now, remove it in skep and import again";
    if (before["Version"] != value_at(service, "/Version/Index"))
      return fail(ErrorKind::conflict, "it has changed" + advice);
    Strings ignored;
    SKEP_TRY_ASSIGN(const Json copy, stopped_copy(service, tasks_, hostnames_, ignored));
    const Json machines = import_state(copy)["Machines"];
    if (before["Data"] == Data::none || before["Machines"] == machines) return {};
    return fail(ErrorKind::conflict, "it has moved from " + compact(before["Machines"]) + " to " +
                                         compact(machines) + advice);
  }

  Status check_imported(const std::string& what) const {
    if (std::ranges::count(refused_, what) == 0) return {};
    return fail(ErrorKind::precondition, "it needs the " + what);
  }

  Result<std::string> login_for(const std::string& image) const {
    if (!options_.with_login) return "";
    return stored_login(image);
  }

  Result<Json> network_spec(const Json& network) const {
    const bool is_overlay = text_at(network, "/Driver") == model::kOverlayDriver;
    if (!is_overlay && (!text_at(network, "/ConfigFrom/Network").empty() ||
                        value_at(network, "/IPAM/Config").empty()))
      return fail(ErrorKind::unimplemented,
                  "Swarm keeps its addresses on each node; create it in skep with --scope swarm "
                  "and --subnet, and import again");
    Json spec;
    for (const char* key :
         {"Name", "Driver", "Internal", "Attachable", "EnableIPv6", "IPAM", "Labels", "Options"})
      spec[key] = network.value(key, Json());
    // Don't import the VXLAN id or misspelled options. Swarm ignored a misspelled option, but skep
    // would reject the network for it, and Swarm offers users no way to correct the option before
    // the import.
    for (const auto& option : value_at(network, "/Options").items()) {
      if (option.key() == model::kVxlanIdOption ||
          (is_overlay && model::intended_option(option.key())))
        spec["Options"].erase(option.key());
    }
    Json stand_in = Json::parse(R"({"TaskTemplate":{"ContainerSpec":{"Image":"none"}}})");
    stand_in["Name"] = kImportName;  // a deploy needs a service
    SKEP_TRY(deploy_alone(skep_, stand_in, "", "&dry-run=1", Json::array({spec})));
    return spec;
  }

  static Result<Json> file_spec(const std::string& kind, const Json& file) {
    const Json& spec = value_at(file, "/Spec");
    if (kind != "secret" ||
        (value_at(spec, "/Driver").empty() && value_at(spec, "/Templating").empty()))
      return spec;
    return fail(ErrorKind::unimplemented,
                "a task can't see the source of a template or a driver; create it in skep, and "
                "import again");
  }

  Result<Json> service_spec(const Json& service, Strings& notes) {
    SKEP_TRY_ASSIGN(Json spec, stopped_copy(service, tasks_, hostnames_, notes));
    Json state = import_state(spec);
    if (state.is_null() && stack_in(spec).empty())
      return fail(ErrorKind::unimplemented,
                  "it is a job outside a stack, and creating it would run it");
    Json networks = array_at(
        spec, spec["TaskTemplate"].contains("Networks") ? "/TaskTemplate/Networks" : "/Networks");
    spec.erase("Networks");
    spec["TaskTemplate"].erase("Networks");
    // The dry run leaves out the service's networks, configs and secrets, which don't exist in skep
    // yet.
    Json trial = spec;
    trial["EndpointSpec"]["Ports"] = array_at(state, "/Ports");
    for (const char* key : {"Configs", "Secrets"})
      trial["TaskTemplate"]["ContainerSpec"][key] = nullptr;
    SKEP_TRY(deploy_alone(skep_, trial, "", "&dry-run=1"));
    for (Json& attachment : networks) {
      SKEP_TRY_ASSIGN(const Json network,
                      swarm_.get("/networks/" + url_escape(text_at(attachment, "/Target"))));
      SKEP_TRY(check_imported("network " + text_at(network, "/Name")));
      attachment["Target"] = text_at(network, "/Name");
    }
    spec["TaskTemplate"]["Networks"] = networks;
    for (const Json& secret : array_at(spec, "/TaskTemplate/ContainerSpec/Secrets"))
      SKEP_TRY(check_imported("secret " + text_at(secret, "/SecretName")));
    const std::string image = text_at(spec, "/TaskTemplate/ContainerSpec/Image");
    SKEP_TRY_ASSIGN(const std::string login, login_for(image));
    const Result<Response> found =
        skep_.call(Method::get, "/distribution/" + url_escape(image) + "/json", {},
                   {.headers = {{"X-Registry-Auth", login}}});
    if (!found)
      return fail(found.error().within(
          "skep can't find its image, which may need --with-registry-auth or `skep image push`"));
    if (state.is_null()) {
      notes.push_back("it is a job, and won't run again");
      return spec;
    }
    if (value_at(state, "/Mode/Replicated/Replicas") == 0) return spec;
    const std::set<std::string> unique = state["Machines"];
    const Strings machines(unique.begin(), unique.end());
    const bool needs_all = state["Data"] != Data::none && spec["Mode"].contains("Replicated");
    notes.push_back(
        state["Data"] == Data::shared || machines.empty()
            ? "stopped until all machines are taken over, or you name it with --stopped-in-swarm"
            : "stopped until you take over " + model::join(machines, needs_all ? " and " : " or "));
    return spec;
  }

  // Saves the list of the Docker swarm's machines in a skep config object, with one label per
  // machine. If the import is run again, machines that have left the swarm stay in the list. Each
  // machine also keeps the availability that the first run recorded, because that run tells the
  // user to pause all nodes for the migration.
  Status store_machines() {
    SKEP_TRY_ASSIGN(const Json record, machine_record(skep_));
    Json spec = value_at(record, "/Spec");
    spec["Name"] = kImportName;
    spec["Data"] = model::to_base64(
        "The labels list the machines of the swarm that `skep import` has read.\n");
    for (auto& [name, node] : machines_) {
      Json& label = spec["Labels"][name];
      if (!label.is_null())
        node["Availability"] = text_at(parse_json<Json>(text_at(label, "")), "/Availability");
      label = compact(node);
    }
    return record.is_null() ? create("config", spec) : update_spec(skep_, "configs", record, spec);
  }

  Status create(const std::string& kind, Json spec) {
    std::string login;
    if (kind == "service") {
      Json& container = spec["TaskTemplate"]["ContainerSpec"];
      for (const std::string object_type : {"Config", "Secret"}) {
        for (Json& reference : container[object_type + "s"]) {
          const std::string name = url_escape(text_at(reference, "/" + object_type + "Name"));
          SKEP_TRY_ASSIGN(const Json file,
                          skep_.get((object_type == "Config" ? "/configs/" : "/secrets/") + name));
          reference[object_type + "ID"] = file["ID"];
        }
      }
      SKEP_TRY_ASSIGN(login, login_for(text_at(container, "/Image")));
      if (import_state(spec).is_null()) return deploy_alone(skep_, spec, login, "");
    }
    SKEP_TRY_ASSIGN(const Json made,
                    skep_.post("/" + kind + "s/create", spec, {{"X-Registry-Auth", login}}));
    print_warnings_of(made);
    return {};
  }

  const Daemon &swarm_, &skep_;
  const ImportOptions& options_;
  Json tasks_;                                    // all tasks of the swarm
  std::map<std::string, std::string> hostnames_;  // by node id
  std::map<std::string, Json> machines_;          // each node's spec, by host name
  std::map<std::string, Json> new_;               // the objects to create, by kind
  Strings refused_;
};

}  // namespace

Result<Json> machine_record(const Daemon& skep) {
  const Result<Json> record = skep.get(std::string("/configs/") + kImportName);
  if (!record && record.error().kind == ErrorKind::not_found) return Json();
  return record;
}

Status update_spec(const Daemon& skep, const std::string& kind, const Json& object,
                   const Json& spec) {
  SKEP_TRY(skep.post("/" + kind + "/" + text_at(object, "/ID") +
                         "/update?version=" + compact(value_at(object, "/Version/Index")),
                     spec));
  return {};
}

void add_import_commands(Command root, const Daemon& skep) {
  const Command command = root.command("import", "Move a running Docker Swarm to this cluster");
  ImportOptions& options = command.own<ImportOptions>();
  command.text("--from", options.from, "string", "Docker's address (default /var/run/docker.sock)");
  command.flag("--dry-run", options.dry_run, "Only print the plan");
  command.flag("-y,--yes", options.yes,
               "Agree to the plan, and to the task that reads the secrets");
  command.text("--image", options.image, "string", "That task's image (default busybox)");
  command.flag("--with-registry-auth", options.with_login,
               "Give the services your registry logins");
  command.flag("--take-over", options.take_over,
               "On a machine that has left the swarm: copy its volumes, and start its services");
  command.list(
      "--stopped-in-swarm", options.assured.stopped, "list",
      "With --take-over: a service that may start now, since you have stopped it in the swarm");
  command.list("--lost", options.assured.lost, "list",
               "With --take-over: a machine that is gone for good, and isn't waited for");
  command.run([&](const Strings&) -> Result<int> {
    if (options.take_over && (options.dry_run || options.image || options.with_login))
      return fail(ErrorKind::invalid,
                  "--take-over excludes --dry-run, --image and --with-registry-auth");
    if (!options.take_over && !(options.assured.stopped.empty() && options.assured.lost.empty()))
      return fail(ErrorKind::invalid, "--stopped-in-swarm and --lost need --take-over");
    SKEP_TRY_ASSIGN(const Daemon docker, Daemon::docker_at(options.from.value_or(kSystemDocker)));
    SKEP_TRY_ASSIGN(const EngineClient engine, skep.client());
    if (const Result<Json> answer = skep.get(kManagerProbe); !answer)
      return fail(ErrorKind::precondition, engine.address() +
                                               " isn't a manager of skep; name one with -H (" +
                                               answer.error().message + ")");
    if (!options.take_over) return Import(docker, skep, options).run();
    SKEP_TRY(take_over(docker, skep, options.assured));
    return 0;
  });
}

}  // namespace skep::cli
