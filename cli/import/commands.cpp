// `skep import`: reads a swarm, prints its plan, and creates what skep lacks. What exists is left
// alone, so a second run goes on where the first one ended.
// SPDX-License-Identifier: Apache-2.0
#include "cli/commands/commands.hpp"

#include <cstdio>
#include <iostream>
#include <nlohmann/json.hpp>

#include "cli/client/registry_login.hpp"
#include "cli/commands/held_images.hpp"
#include "cli/import/steps.hpp"
#include "core/model/base64.hpp"
#include "core/model/networks.hpp"
#include "core/model/printable.hpp"
#include "core/model/stack.hpp"

namespace skep::cli {
namespace {

struct ImportOptions {
  std::optional<std::string> from, image;
  bool yes = false, dry_run = false, with_login = false, take_over = false;
  Words stopped;
};

std::string stack_in(const Json& spec) {
  return text_at(spec, std::string("/Labels/") + model::kStackLabel);
}

// Stores a job without running it. With "?dry-run=1", asks whether skep takes any spec.
Status deploy_alone(const Daemon& skep, const Json& spec, const std::string& login,
                    const std::string& query) {
  Json body = Json::parse(R"({"ResolveImage":"never","SkipJobs":true})");
  body["Services"] += spec;
  body["RegistryAuth"][text_at(spec, "/Name")] = login;
  const std::string stack = stack_in(spec).empty() ? kImportName : stack_in(spec);
  SKEP_TRY(skep.post("/skep/v1/stacks/" + url_escape(stack) + "/deploy" + query, body));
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
    for (const auto& [machine, names] : with_data_)
      tell("Before " + machine + " leaves, stop these in the swarm, or it starts them elsewhere: " +
           model::join({names.begin(), names.end()}, " "));
    if (!new_["secret"].empty())
      tell(std::string("To read the secrets, the swarm will run the service ") + kReaderName +
           " for a moment.");
    if (options_.dry_run) return refused_.empty() ? 0 : 1;
    if (!options_.yes) {
      std::cout << "Go on? [y/N] " << std::flush;
      if (std::string answer;
          !std::getline(std::cin, answer) || !model::is_among(answer, "y Y yes"))
        return fail(ErrorKind::cancelled, "nothing was imported");
    }
    if (!new_["secret"].empty())
      SKEP_TRY(read_secrets(swarm_, options_.image.value_or("busybox"), new_["secret"]));
    SKEP_TRY(store_machines());
    for (const std::string kind : {"network", "config", "secret", "service"}) {
      for (const Json& object : new_[kind]) {
        if (const Status made = create(kind, object["Spec"]); !made)
          refuse(kind + " " + text_at(object, "/Spec/Name"), made.error());
      }
    }
    tell(
        "Next, on each machine: `docker swarm leave`, `skep swarm join`, `skep import "
        "--take-over`.");
    if (refused_.empty()) return 0;
    return fail(ErrorKind::unimplemented,
                "not imported: " + model::printable(model::join(refused_, ", ")));
  }

 private:
  void refuse(const std::string& what, const Error& why) {
    tell("CAN'T import " + what + ": " + why.message);
    refused_.push_back(what);
  }

  Status plan_machines() {
    const Result<Json> nodes = swarm_.get("/nodes");
    if (!nodes) return fail(nodes.error().within("--from must be a manager of the swarm"));
    if (swarm_.get("/skep/v1/status"))
      return fail(ErrorKind::invalid, "--from is a skep, and not Docker");
    for (const Json& node : *nodes) {
      const std::string name = hostnames_[text_at(node, "/ID")] =
          text_at(node, "/Description/Hostname");
      if (text_at(node, "/Status/State") == "down") {
        tell("machine " + name +
             " is down; a service with data there won't start before it is taken over");
      } else if (!machines_.emplace(name, compact(value_at(node, "/Spec"))).second) {
        return fail(ErrorKind::conflict,
                    "two machines have the host name " + model::printable(name) + "; rename one");
      } else if (const Json& labels = value_at(node, "/Spec/Labels"); !labels.empty()) {
        tell("machine " + name + " will get the labels " + labels_text(labels));
      }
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
      Words notes;
      if (present.contains(name)) {
        tell("keep " + kind + " " + name + ", which skep has already");
        if (kind == "service") notice_move(object, present[name]["Spec"]);
        continue;
      }
      const Result<Json> spec = kind == "network"   ? network_spec(object)
                                : kind == "service" ? service_spec(object, notes)
                                                    : file_spec(kind, object);
      if (!spec) {
        refuse(kind + " " + name, spec.error());
        continue;
      }
      tell("create " + kind + " " + name);
      for (const std::string& note : notes) tell("    " + note);
      object["Spec"] = *spec;
      new_[kind] += object;
    }
    return {};
  }

  // Only the user can tell which of two machines has the data that counts.
  void notice_move(const Json& service, const Json& imported) const {
    Words ignored;
    const Json before = import_state(imported);
    const Json now =
        import_state(stopped_copy(service, tasks_, hostnames_, ignored).value_or(Json()));
    if (integer_at(before, "/Data") != 0 && !now.is_null() &&
        value_at(before, "/Machines") != now["Machines"])
      tell("    it has moved from " + compact(value_at(before, "/Machines")) + " to " +
           compact(now["Machines"]) +
           "; to take the data from there, remove it in skep and import again");
  }

  static Result<Json> network_spec(const Json& network) {
    if (text_at(network, "/Driver") != "overlay")
      return fail(ErrorKind::unimplemented,
                  "skep has no " + text_at(network, "/Driver") + " networks");
    Json spec;
    for (const char* key :
         {"Name", "Driver", "Internal", "Attachable", "EnableIPv6", "IPAM", "Labels", "Options"})
      spec[key] = network.value(key, Json());
    if (spec["Options"].is_object()) spec["Options"].erase(std::string(model::kVxlanIdOption));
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

  Result<Json> service_spec(const Json& service, Words& notes) {
    SKEP_TRY_ASSIGN(Json spec, stopped_copy(service, tasks_, hostnames_, notes));
    Json state = import_state(spec);
    if (state.is_null() && stack_in(spec).empty())
      return fail(ErrorKind::unimplemented,
                  "it is a job outside a stack, and creating it would run it");
    Json networks = array_at(
        spec, spec["TaskTemplate"].contains("Networks") ? "/TaskTemplate/Networks" : "/Networks");
    spec.erase("Networks");
    spec["TaskTemplate"].erase("Networks");
    // Its networks and files don't exist yet.
    Json trial = spec;
    trial["EndpointSpec"]["Ports"] = array_at(state, "/Ports");
    for (const char* key : {"Configs", "Secrets"})
      trial["TaskTemplate"]["ContainerSpec"][key] = nullptr;
    SKEP_TRY(deploy_alone(skep_, trial, "", "?dry-run=1"));
    for (Json& attachment : networks) {
      SKEP_TRY_ASSIGN(const Json network,
                      swarm_.get("/networks/" + url_escape(text_at(attachment, "/Target"))));
      if (!model::is_node_network(text_at(network, "/Name"))) SKEP_TRY(network_spec(network));
      attachment["Target"] = text_at(network, "/Name");
    }
    spec["TaskTemplate"]["Networks"] = networks;
    if (state.is_null()) {
      notes.push_back("it is a job, and won't run again");
      return spec;
    }
    const std::set<std::string> unique = state["Machines"];
    const Words machines(unique.begin(), unique.end());
    const bool needs_all = state["Data"] != Data::none && spec["Mode"].contains("Replicated");
    for (const std::string& machine : needs_all ? machines : Words())
      with_data_[machine].insert(text_at(spec, "/Name"));
    notes.push_back(
        state["Data"] == Data::shared || machines.empty()
            ? "stopped until all machines are taken over, or you name it with --stopped-in-swarm"
            : "stopped until you take over " + model::join(machines, needs_all ? " and " : " or "));
    return spec;
  }

  // Keeps the machines that have left since the last run.
  Status store_machines() {
    const Result<Json> record = skep_.get(std::string("/configs/") + kImportName);
    if (!record && record.error().kind != ErrorKind::not_found) return fail(record.error());
    Json spec = value_at(record.value_or(Json()), "/Spec");
    spec["Name"] = kImportName;
    spec["Data"] = model::to_base64(
        "The labels list the machines of the swarm that `skep import` has read.\n");
    for (const auto& [name, node] : machines_) spec["Labels"].emplace(name, node);
    return record ? update_spec(skep_, "configs", *record, spec) : create("config", spec);
  }

  Status create(const std::string& kind, Json spec) {
    std::string login;
    if (kind == "service") {
      Json& container = spec["TaskTemplate"]["ContainerSpec"];
      for (const std::string noun : {"Config", "Secret"}) {
        for (Json& reference : container[noun + "s"]) {
          const std::string name = url_escape(text_at(reference, "/" + noun + "Name"));
          SKEP_TRY_ASSIGN(const Json file,
                          skep_.get((noun == "Config" ? "/configs/" : "/secrets/") + name));
          reference[noun + "ID"] = file["ID"];
        }
      }
      if (options_.with_login) {
        SKEP_TRY_ASSIGN(const Json config, read_docker_config());
        SKEP_TRY_ASSIGN(login, registry_login(config, text_at(container, "/Image")));
      }
      if (import_state(spec).is_null()) return deploy_alone(skep_, spec, login, "");
    }
    SKEP_TRY_ASSIGN(const Json made,
                    skep_.post("/" + kind + "s/create", spec, {{"X-Registry-Auth", login}}));
    print_warnings_of(made);
    return {};
  }

  const Daemon &swarm_, &skep_;
  const ImportOptions& options_;
  Json tasks_;                                              // the swarm's
  std::map<std::string, std::string> hostnames_;            // by node id
  std::map<std::string, std::string> machines_;             // each node's spec, by host name
  std::map<std::string, Json> new_;                         // the objects to create, by kind
  std::map<std::string, std::set<std::string>> with_data_;  // services, by machine
  Words refused_;
};

}  // namespace

void tell(const std::string& line) {
  std::cout << model::printable(line) << std::endl;
}

Status update_spec(const Daemon& skep, const std::string& kind, const Json& object,
                   const Json& spec) {
  SKEP_TRY(skep.post("/" + kind + "/" + text_at(object, "/ID") +
                         "/update?version=" + compact(value_at(object, "/Version/Index")),
                     spec));
  return {};
}

void add_import_commands(Command root, const Session& session) {
  const Command command = root.command("import", "Move a running Docker Swarm to this cluster", {});
  ImportOptions& options = command.own<ImportOptions>();
  command.text("--from", options.from, "string", "Docker's socket (default /var/run/docker.sock)");
  command.flag("--dry-run", options.dry_run, "Only print the plan");
  command.flag("-y,--yes", options.yes,
               "Agree to the plan, and to the task that reads the secrets");
  command.text("--image", options.image, "string", "That task's image (default busybox)");
  command.flag("--with-registry-auth", options.with_login,
               "Give the services your registry logins");
  command.flag("--take-over", options.take_over,
               "On a machine that has left the swarm: copy its volumes, and start its services");
  command.list(
      "--stopped-in-swarm", options.stopped, "list",
      "With --take-over: a service that may start now, since you have stopped it in the swarm");
  command.run([&](const Words&) -> Result<int> {
    if (options.take_over ? options.dry_run || options.image || options.with_login
                          : !options.stopped.empty())
      return fail(
          ErrorKind::invalid,
          "--take-over goes with --from and --stopped-in-swarm only, and the latter needs it");
    SKEP_TRY_ASSIGN(const Daemon docker, Daemon::open(options.from.value_or(kLocalDockerSocket)));
    SKEP_TRY_ASSIGN(const Daemon skep, session.daemon());
    if (!skep.get("/skep/v1/status"))
      return fail(ErrorKind::precondition,
                  skep.client().address() + " isn't a manager of skep; name one with -H");
    if (!options.take_over) return Import(docker, skep, options).run();
    SKEP_TRY(take_over(docker, skep, options.stopped));
    return 0;
  });
}

}  // namespace skep::cli
