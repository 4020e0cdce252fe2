// `skep service`: create, ls, ps, inspect, scale, update, rollback, promote, abort, rebalance,
// restart, run and rm.
// SPDX-License-Identifier: Apache-2.0
#include <fmt/core.h>

#include <algorithm>
#include <cstdio>
#include <nlohmann/json.hpp>

#include "cli/client/registry_login.hpp"
#include "cli/clock.hpp"
#include "cli/commands/commands.hpp"
#include "cli/commands/endpoint_options.hpp"
#include "cli/commands/files.hpp"
#include "cli/commands/service_options.hpp"
#include "cli/commands/service_pretty.hpp"
#include "cli/commands/task_rows.hpp"
#include "cli/output/converge.hpp"
#include "cli/output/job_runs.hpp"
#include "cli/output/listing.hpp"
#include "cli/values.hpp"
#include "core/base/printable.hpp"
#include "core/base/text.hpp"
#include "core/model/rollout.hpp"
#include "core/rules/image_reference.hpp"
#include "core/rules/networks.hpp"
#include "sdk/os/json.hpp"

namespace skep::cli {
namespace {

std::string service_path(const std::string& name) {
  return "/services/" + url_escape(name);
}

// Prints the warnings in the daemon's `answer`. `pinned` says whether the image's tag could be
// resolved to a digest (pin_image()). A failure of that is printed only if the daemon sent no
// warning, because the daemon's own warning about the image says more.
void print_warnings(const Json& answer, const Status& pinned) {
  if (!pinned && array_at(answer, "/Warnings").empty()) {
    std::fprintf(stderr, "%s\n", pinned.error().message.c_str());
  }
  for (const Json& warning : array_at(answer, "/Warnings")) {
    std::fprintf(stderr, "%s\n", text_at(warning, "").c_str());
  }
}

// The request headers that let the nodes pull `spec`'s image with the user's credentials.
Result<std::vector<Header>> login_headers(const ServiceOptions& options, const Json& spec) {
  if (!options.with_registry_auth) return std::vector<Header>{};
  const std::string image = text_at(spec, "/TaskTemplate/ContainerSpec/Image");
  SKEP_TRY_ASSIGN(const std::string login, stored_login(image));
  return std::vector<Header>{{"X-Registry-Auth", login}};
}

// Pins the spec's image to its digest and platforms. Matches the docker CLI exactly, so updating a
// service with the other client doesn't look like a change. On failure, the spec keeps the tag.
Status pin_image(const Daemon& daemon, const std::vector<Header>& login, Json& spec) {
  const std::string image = text_at(spec, "/TaskTemplate/ContainerSpec/Image");
  if (model::is_image_id(image)) return {};
  const Result<Response> answer = daemon.call(
      Method::get, "/distribution/" + url_escape(image) + "/json", {}, {.headers = login});
  if (!answer) return fail(answer.error().within("image " + image + " could not be looked up"));
  const Json found = parse_json<Json>(answer->body);
  Json& task = spec["TaskTemplate"];
  if (image.find('@') == std::string::npos) {
    task["ContainerSpec"]["Image"] =
        model::familiar_image_name(image + "@" + text_at(found, "/Descriptor/digest"));
  }
  Json platforms;
  for (const Json& platform : array_at(found, "/Platforms")) {
    // Like docker, omit the architecture "arm": it wouldn't match nodes, which report e.g.
    // "armv7l".
    const std::string machine = text_at(platform, "/architecture");
    platforms.push_back(
        {{"Architecture", machine == "arm" ? "" : machine}, {"OS", text_at(platform, "/os")}});
  }
  if (!platforms.is_null()) task["Placement"]["Platforms"] = std::move(platforms);
  return {};
}

// Prints the service's name or id. Then waits until the service has converged, unless `detach` is
// set.
Result<int> report_service(const Daemon& daemon, const std::string& service, bool detach,
                           const ConvergeOptions& options) {
  std::printf("%s\n", service.c_str());
  std::fflush(stdout);
  if (!detach) SKEP_TRY(wait_until_converged(daemon, service, options));
  return 0;
}

Result<int> create(const ServiceOptions& options, const Strings& arguments, const Daemon& daemon) {
  SKEP_TRY_ASSIGN(Json spec, options.make_spec(arguments));
  SKEP_TRY(edit_files(options.files, daemon, spec));
  SKEP_TRY_ASSIGN(const std::vector<Header> headers, login_headers(options, spec));
  const Status pinned = options.no_resolve_image ? Status() : pin_image(daemon, headers, spec);
  SKEP_TRY_ASSIGN(const Json made, daemon.post("/services/create", spec, headers));
  print_warnings(made, pinned);
  return report_service(daemon, text_at(made, "/ID"), options.detach, {.quiet = options.quiet});
}

std::string mode_name(const Json& service) {
  if (value_at(service, "/Spec/Mode/Global").is_object()) return "global";
  if (value_at(service, "/Spec/Mode/ReplicatedJob").is_object()) return "replicated job";
  if (value_at(service, "/Spec/Mode/GlobalJob").is_object()) return "global job";
  return "replicated";
}

std::string replica_counts(const Json& service) {
  const int64_t desired = integer_at(service, "/ServiceStatus/DesiredTasks");
  std::string counts =
      fmt::format("{}/{}", integer_at(service, "/ServiceStatus/RunningTasks"), desired);
  const int64_t completed = integer_at(service, "/ServiceStatus/CompletedTasks");
  if (value_at(service, "/JobStatus").is_object()) {
    const Json& total = value_at(service, "/Spec/Mode/ReplicatedJob/TotalCompletions");
    return fmt::format("{} ({}/{} completed)", counts, completed,
                       total.is_number() ? total.get<int64_t>() : desired + completed);
  }
  if (completed > 0) counts += fmt::format(" ({}/{} completed)", completed, desired);
  const int64_t most = integer_at(service, "/Spec/TaskTemplate/Placement/MaxReplicas");
  if (most > 0) counts += fmt::format(" (max {} per node)", most);
  return counts;
}

// As in Docker, the ports on all nodes. Also those that are tied to one address, such as 127.0.0.1.
std::string ports_text(const Json& service) {
  std::string text = ingress_ports_text(array_at(service, "/Endpoint/Ports"));
  const std::string tied = text_at(service, "/Spec/Labels/" + std::string(model::kAddressLabel));
  for (const Json& port : array_at(service, "/Spec/EndpointSpec/Ports")) {
    const std::string number = ":" + std::to_string(integer_at(port, "/PublishedPort")),
                      protocol = text_at(port, "/Protocol");
    for (const std::string& entry : model::split(tied, ',')) {
      if (entry.ends_with(number + "/" + protocol) || entry.ends_with(number))
        model::append_item(text, ", ",
                           fmt::format("{}->{}/{}", entry.substr(0, entry.find('/')),
                                       integer_at(port, "/TargetPort"), protocol));
    }
  }
  return text;
}

// Says why the replicas of these services are on one node, if they must be.
Result<std::string> group_notes(const Daemon& daemon, const Strings& services) {
  std::string notes;
  if (services.empty()) return notes;
  SKEP_TRY_ASSIGN(const Json groups, daemon.get("/skep/v1/placement-groups"));
  for (const Json& group : groups) {
    for (const Json& reason : array_at(group, "/Reasons")) {
      for (const Json& member : array_at(reason, "/Services")) {
        if (std::ranges::count(services, text_at(member, "")) == 0) continue;
        notes += fmt::format("\nThe replicas of {} run on one node, because they {}.\n",
                             text_at(member, ""), model::printable(text_at(reason, "/Text")));
      }
    }
  }
  return notes;
}

Result<int> list_tasks(const TaskListOptions& options, const Strings& names, const Daemon& daemon) {
  Strings ids, grouped;
  std::string notes;  // on blocked updates and schedules, which no task's row would show
  std::string missing;
  for (const std::string& name : names) {
    const Result<Json> service = daemon.get(service_path(name));
    if (service) {
      ids.push_back(text_at(*service, "/ID"));
      if (integer_at(*service, "/Spec/Mode/Replicated/Replicas") > 1 &&
          !array_at(*service, "/Spec/TaskTemplate/ContainerSpec/Mounts").empty())
        grouped.push_back(text_at(*service, "/Spec/Name"));
      const std::string update = text_at(*service, "/UpdateStatus/Message");
      const std::string stage = text_at(*service, "/UpdateStatus/Stage");
      if (stage == model::kAwaitsService || stage == model::kAwaitsPromotion)
        notes += "\nThe update of " + name + " is " + update + ".\n";
      if (is_scheduled(*service)) {
        notes += fmt::format("\nLast run of {}: {}. Next run: {}, at {} (schedule: {}).\n", name,
                             last_run_text(*service, now()), next_run_text(*service, now()),
                             text_at(*service, "/JobStatus/NextExecution"),
                             text_at(*service, "/Spec/Labels/skep.schedule"));
      }
      continue;
    }
    if (service.error().kind != ErrorKind::not_found) return fail(service.error());
    missing += (missing.empty() ? "no such service: " : "\nno such service: ") + name;
  }
  if (!ids.empty()) {
    SKEP_TRY_ASSIGN(const std::string filters, task_filters(options.filters, "service", ids));
    SKEP_TRY_ASSIGN(const Json tasks, daemon.get("/tasks?filters=" + filters));
    SKEP_TRY(print_tasks(daemon, tasks, options));
    if (!options.quiet && !options.format) {
      print_last_failures(daemon, tasks, options);
      SKEP_TRY_ASSIGN(const std::string groups, group_notes(daemon, grouped));
      notes += groups;
      std::fputs(notes.c_str(), stderr);
    }
  }
  if (!missing.empty()) return fail(ErrorKind::not_found, missing);
  return 0;
}

Result<Json> cluster_network(const Daemon& daemon, const std::string& reference) {
  return daemon.get("/networks/" + url_escape(reference) + "?scope=swarm");
}

// Replaces the service's network ids with names where they can be resolved.
Json with_network_names(const Daemon& daemon, Json service) {
  if (array_at(service, "/Spec/TaskTemplate/Networks").empty()) return service;
  for (Json& attachment : service["Spec"]["TaskTemplate"]["Networks"]) {
    const Result<Json> network = cluster_network(daemon, text_at(attachment, "/Target"));
    if (network) attachment["Target"] = text_at(*network, "/Name");
  }
  return service;
}

struct ServiceInspectOptions {
  bool pretty = false;
  std::optional<std::string> format;
};

Result<int> inspect(const ServiceInspectOptions& options, const Strings& names,
                    const Daemon& daemon) {
  if (options.pretty && options.format) {
    return fail(
        ErrorKind::invalid,
        "--format is incompatible with human friendly format; leave out --format or --pretty");
  }
  std::vector<Json> services;
  std::string missing;
  for (const std::string& name : names) {
    Result<Json> service = daemon.get(service_path(name) + "?insertDefaults=true");
    if (service) {
      services.push_back(std::move(*service));
    } else if (service.error().kind == ErrorKind::not_found) {
      model::append_item(missing, "\n", std::string("Error: no such service: ") + name);
    } else {
      return fail(service.error());
    }
  }
  if (options.pretty) {
    for (const Json& service : services) {
      std::fputs(pretty_service(with_network_names(daemon, service), now()).c_str(), stdout);
    }
  } else {
    SKEP_TRY(print_objects(services, options.format));
  }
  if (!missing.empty()) return fail(ErrorKind::not_found, missing);
  return 0;
}

// Updates `service` to `spec`. Sends the version that was read, so a concurrent change is detected.
Status send_update(const Daemon& daemon, const Json& service, const Json& spec,
                   const std::string& extra_query, const std::vector<Header>& headers = {},
                   const Status& pinned = {}) {
  const std::string path =
      fmt::format("{}/update?version={}{}", service_path(text_at(service, "/ID")),
                  integer_at(service, "/Version/Index"), extra_query);
  // The manager may have to pull the image, to read its VOLUME lines.
  SKEP_TRY_ASSIGN(const Json answer,
                  daemon.exchange(Method::post, path, compact(spec),
                                  {.headers = headers, .timeout = std::chrono::minutes(15)}));
  print_warnings(answer, pinned);
  return {};
}

struct Scale {
  std::string service;
  uint64_t replicas = 0;
};

Result<Scale> parse_scale(const std::string& argument) {
  const size_t equals = argument.find('=');
  if (equals == std::string::npos || equals == 0) {
    return fail(ErrorKind::invalid,
                "invalid scale specifier '" + argument + "'.\nSee 'skep service scale --help'.");
  }
  const std::string service = argument.substr(0, equals);
  const std::string count = argument.substr(equals + 1);
  if (const auto replicas = model::parse_number<uint64_t>(count))
    return Scale{.service = service, .replicas = *replicas};
  return fail(ErrorKind::invalid, service + ": invalid replicas value " + count +
                                      "; expected a whole number, as in web=3");
}

Status scale_one(const Daemon& daemon, const Scale& scale) {
  SKEP_TRY_ASSIGN(const Json service, daemon.get(service_path(scale.service)));
  Json spec = value_at(service, "/Spec");
  if (!set_replicas(spec, scale.replicas)) {
    return fail(ErrorKind::invalid,
                "scale can only be used with replicated or replicated-job mode");
  }
  SKEP_TRY(send_update(daemon, service, spec, ""));
  std::printf("%s scaled to %llu\n", scale.service.c_str(),
              static_cast<unsigned long long>(scale.replicas));
  return {};
}

Result<int> scale(bool detach, const Strings& arguments, const Daemon& daemon) {
  std::vector<Scale> wanted;
  for (const std::string& argument : arguments) {
    SKEP_TRY_ASSIGN(wanted.emplace_back(), parse_scale(argument));
  }
  Strings scaled;
  std::string failures;
  for (const Scale& one : wanted) {
    if (const Status status = scale_one(daemon, one)) {
      scaled.push_back(one.service);
    } else {
      model::append_item(failures, "\n", one.service + ": " + status.error().message);
    }
  }
  std::fflush(stdout);
  for (const std::string& service : detach ? Strings() : scaled) {
    SKEP_TRY(wait_until_converged(daemon, service, {}));
  }
  if (!failures.empty()) return fail(ErrorKind::conflict, failures);
  return 0;
}

// A function that sends the request for `service rollback`, `promote`, `abort` or `rebalance`.
// Returns whether there is a rollout to wait for.
using Steering = Result<bool> (*)(const Daemon&, const Json& service);

Result<bool> roll_back(const Daemon& daemon, const Json& service) {
  SKEP_TRY(send_update(daemon, service, value_at(service, "/Spec"), "&rollback=previous"));
  return true;
}

Result<bool> abort_canary(const Daemon& daemon, const Json& service) {
  if (integer_at(service, "/UpdateStatus/Canary") != 0) return roll_back(daemon, service);
  return fail(ErrorKind::precondition,
              "service " + text_at(service, "/Spec/Name") +
                  " has no canary; `skep service rollback` undoes any other update");
}

Result<bool> promote_canary(const Daemon& daemon, const Json& service) {
  SKEP_TRY(daemon.post("/skep/v1" + service_path(text_at(service, "/ID")) + "/promote"));
  return true;
}

Result<bool> rebalance(const Daemon& daemon, const Json& service) {
  SKEP_TRY_ASSIGN(const Json answer,
                  daemon.post("/skep/v1" + service_path(text_at(service, "/ID")) + "/rebalance"));
  const long long moves = integer_at(answer, "/Moves");
  if (moves == 0) std::fputs("Its tasks are spread as evenly as they can be.\n", stderr);
  if (moves != 0) std::fprintf(stderr, "Moving %lld %s.\n", moves, moves == 1 ? "task" : "tasks");
  return moves != 0;
}

Result<bool> restart_tasks(const Daemon& daemon, const Json& service) {
  Json spec = value_at(service, "/Spec");
  if (value_at(spec, "/Labels").contains(model::kStoppedLabel))
    return fail(ErrorKind::conflict,
                text_at(spec, "/Name") + " is stopped; use `skep stack start`");
  spec["TaskTemplate"]["ForceUpdate"] = integer_at(spec, "/TaskTemplate/ForceUpdate") + 1;
  SKEP_TRY(send_update(daemon, service, spec, "&registryAuthFrom=spec"));
  return true;
}

struct SteeringOptions {
  bool detach = false;
  bool quiet = false;
};

Result<int> steer(const Daemon& daemon, Steering request, const std::string& name,
                  SteeringOptions options) {
  SKEP_TRY_ASSIGN(const Json service, daemon.get(service_path(name)));
  SKEP_TRY_ASSIGN(const bool begun, request(daemon, service));
  return report_service(daemon, name, options.detach || !begun, {.quiet = options.quiet});
}

// Runs `service update`. `given` has the long names of the options on the command line.
Result<int> update(const ServiceOptions& options, const Strings& given, const std::string& name,
                   const Daemon& daemon) {
  if (options.rollback) {
    const Strings allowed = {"--rollback", "--detach", "--quiet"};
    for (const std::string& option : given) {
      if (std::ranges::find(allowed, option) != allowed.end()) continue;
      return fail(ErrorKind::invalid, "other flags may not be combined with --rollback");
    }
    return steer(daemon, &roll_back, name, {options.detach, options.quiet});
  }
  if (options.canary == 0u) return fail(ErrorKind::invalid, "--canary must be at least 1");
  SKEP_TRY_ASSIGN(const Json service, daemon.get(service_path(name)));
  Json spec = value_at(service, "/Spec");
  SKEP_TRY(options.edit_spec(spec));
  const auto network_id = [&](const std::string& reference) -> Result<std::string> {
    SKEP_TRY_ASSIGN(const Json network, cluster_network(daemon, reference));
    return text_at(network, "/Id");
  };
  SKEP_TRY(edit_networks(options.networks, network_id, spec));
  SKEP_TRY(edit_files(options.files, daemon, spec));
  SKEP_TRY_ASSIGN(const std::vector<Header> headers, login_headers(options, spec));
  const bool resolves = options.sets_image() && !options.no_resolve_image;
  const Status pinned = resolves ? pin_image(daemon, headers, spec) : Status();
  std::string query = headers.empty() ? "&registryAuthFrom=spec" : "";
  if (options.canary) query += "&canary=" + std::to_string(*options.canary);
  SKEP_TRY(send_update(daemon, service, spec, query + "&rollback-on-failure=1", headers, pinned));
  return report_service(daemon, name, options.detach,
                        {.quiet = options.quiet, .fails_if_undone = true});
}

void add_job_run(const Command& group, const Daemon& daemon) {
  const Command command = group.command("run", "Run a scheduled job now", "SERVICE");
  SteeringOptions& options = command.own<SteeringOptions>();
  bool& replace = command.own<bool>();
  command.flag("-d,--detach", options.detach,
               "Exit immediately instead of waiting for the run to end");
  command.flag("-q,--quiet", options.quiet, "Suppress progress output");
  command.flag("--replace", replace, "Stop a run that is still going");
  command.run([&](const Strings& names) -> Result<int> {
    SKEP_TRY(
        daemon.post("/skep/v1" + service_path(names[0]) + (replace ? "/run?replace=1" : "/run")));
    Result<int> code = report_service(daemon, names[0], options.detach,
                                      {.quiet = options.quiet, .awaits_run = true});
    if (!code)
      code.error().message +=
          "\n`skep service ps " + names[0] + "` shows the tasks, and a failed one's last output.";
    return code;
  });
}

void add_looking(const Command& group, const Daemon& daemon) {
  const Command ls = group.command("ls", "List services").alias("list");
  LsOptions& list_options = ls.own<LsOptions>();
  list_options.declare(ls);
  ls.run([&](const Strings&) { return list_services(list_options, daemon); });

  const std::string_view services = "SERVICE [SERVICE...]";
  const Command ps = group.command("ps", "List the tasks of one or more services", services);
  TaskListOptions& task_options = ps.own<TaskListOptions>();
  task_options.declare(ps);
  ps.run([&](const Strings& names) { return list_tasks(task_options, names, daemon); });

  const Command show =
      group.command("inspect", "Display detailed information on one or more services", services);
  ServiceInspectOptions& show_options = show.own<ServiceInspectOptions>();
  show.flag("--pretty", show_options.pretty, "Print the information in a human friendly format");
  show.text("-f,--format", show_options.format, "string", "Format output: 'json' or a Go template");
  show.run([&](const Strings& names) { return inspect(show_options, names, daemon); });
}

void add_changing(const Command& group, const Daemon& daemon) {
  const Command change = group.command("update", "Update a service", "SERVICE");
  ServiceOptions& edit = change.own<ServiceOptions>();
  edit.declare(change, ServiceOptions::For::update);
  change.run([&, change](const Strings& arguments) {
    return update(edit, change.options_given(), arguments[0], daemon);
  });

  const Command sizing = group.command("scale", "Scale one or multiple replicated services",
                                       "SERVICE=REPLICAS [SERVICE=REPLICAS...]");
  bool& detach = sizing.own<bool>();
  sizing.flag("-d,--detach", detach,
              "Exit immediately instead of waiting for the service to converge");
  sizing.run([&](const Strings& arguments) { return scale(detach, arguments, daemon); });

  const auto add_steering = [&](std::string_view name, std::string_view about, Steering request) {
    const Command command = group.command(name, about, "SERVICE");
    SteeringOptions& options = command.own<SteeringOptions>();
    command.flag("-d,--detach", options.detach,
                 "Exit immediately instead of waiting for the service to converge");
    command.flag("-q,--quiet", options.quiet, "Suppress progress output");
    command.run([&daemon, &options, request](const Strings& arguments) -> Result<int> {
      return steer(daemon, request, arguments[0], options);
    });
  };
  add_steering("rollback", "Revert changes to a service's configuration", &roll_back);
  add_steering("restart", "Replace a service's tasks, as an update would", &restart_tasks);
  add_steering("promote", "Let an update go on after its canaries", &promote_canary);
  add_steering("abort", "Roll back an update that has canaries", &abort_canary);
  add_steering("rebalance", "Move tasks until a service is spread evenly", &rebalance);
  add_job_run(group, daemon);

  group.command("rm", "Remove one or more services", "SERVICE [SERVICE...]")
      .alias("remove")
      .run([&](const Strings& names) {
        return request_each(names, [&](const std::string& name) {
          const Result<Json> answer = daemon.del("/services/" + url_escape(name));
          if (answer) print_warnings_of(*answer);
          return answer;
        });
      });
}

}  // namespace

Result<int> list_services(const LsOptions& options, const Daemon& daemon) {
  SKEP_TRY_ASSIGN(const std::string filters, filters_value(options.filters));
  SKEP_TRY_ASSIGN(const Json services, daemon.get("/services?status=true&filters=" + filters));
  std::vector<Json> rows;
  for (const Json& service : services) {
    const std::string image =
        model::without_needless_digest(text_at(service, "/Spec/TaskTemplate/ContainerSpec/Image"));
    rows.push_back({{"ID", short_id(text_at(service, "/ID"))},
                    {"Name", text_at(service, "/Spec/Name")},
                    {"Mode", mode_name(service)},
                    {"Replicas", replica_counts(service)},
                    {"Image", image},
                    {"LastRun", last_run_text(service, now())},
                    {"NextRun", next_run_text(service, now())},
                    {"Ports", ports_text(service)}});
  }
  sort_rows(rows, "/Name");
  std::vector<Column> columns = {{"ID", "ID"},       {"NAME", "Name"},
                                 {"MODE", "Mode"},   {"REPLICAS", "Replicas"},
                                 {"IMAGE", "Image"}, {"PORTS", "Ports"}};
  if (std::any_of(services.begin(), services.end(), &is_scheduled)) {
    columns.push_back({"LAST RUN", "LastRun"});
    columns.push_back({"NEXT RUN", "NextRun"});
  }
  SKEP_TRY(print_listing(columns, rows, options.listing));
  return 0;
}

void add_service_commands(Command root, const Daemon& daemon) {
  const Command group = root.group("service", "Manage Swarm services");
  const Command make = group.command("create", "Create a new service", "IMAGE [COMMAND] [ARG...]");
  ServiceOptions& options = make.own<ServiceOptions>();
  options.declare(make, ServiceOptions::For::create);
  make.run([&](const Strings& arguments) { return create(options, arguments, daemon); });
  add_looking(group, daemon);
  add_changing(group, daemon);
  add_service_logs(group, daemon);
}

}  // namespace skep::cli
