// Each command but `ls` and `config` first lists the stack's services, so that a mistyped name is an error.
// SPDX-License-Identifier: Apache-2.0
#include "cli/stack/listings.hpp"

#include <fmt/core.h>

#include <cstdio>
#include <nlohmann/json.hpp>
#include <set>

#include "cli/clock.hpp"
#include "cli/commands/commands.hpp"
#include "cli/commands/task_rows.hpp"
#include "cli/output/terminal.hpp"
#include "cli/stack/project_files.hpp"
#include "cli/values.hpp"
#include "compose/export.hpp"
#include "compose/yaml.hpp"
#include "core/base/printable.hpp"
#include "core/base/time_text.hpp"
#include "core/model/stack.hpp"

namespace skep::cli {
namespace {

struct FoundStack {
  const Daemon& daemon;
  const std::string& name;
  const Json& services;  // at least one
  Strings rest;          // the arguments after the stack's name
};

// Makes `command` run `action` on a stack. The first argument names the stack, or else the Compose
// file in the working directory does.
void run_on_stack(const Command& command, const Daemon& daemon,
                  std::function<Result<int>(const FoundStack&)> action) {
  command.run([&daemon, action](const Strings& arguments) -> Result<int> {
    SKEP_TRY_ASSIGN(const std::string name, named_stack(arguments));
    SKEP_TRY_ASSIGN(const Json services, stack_objects(daemon, name, "services"));
    if (services.empty())
      return fail(ErrorKind::not_found, "nothing found in stack: " + name +
                                            "; the first argument is a stack of `skep stack ls`");
    return action({daemon,
                   name,
                   services,
                   {arguments.begin() + (arguments.empty() ? 0 : 1), arguments.end()}});
  });
}

ListingOptions& declare_format(const Command& command) {
  ListingOptions& listing = command.own<ListingOptions>();
  command.text("--format", listing.format, "string", "Format output: 'json', or a Go template");
  return listing;
}

Result<int> print_text(const Result<std::string>& text) {
  if (!text) return fail(text.error());
  if (std::fputs(text->c_str(), stdout) < 0 || std::fflush(stdout) != 0)
    return fail(ErrorKind::internal, "can't write the output");
  return 0;
}

void add_config(const Command& group) {
  const Command command =
      group.command("config", "Print a Compose file after merging and variables", "[STACK]");
  ProjectOptions& options = command.own<ProjectOptions>();
  auto& format = command.own<std::optional<std::string>>();
  options.declare(command);
  command.text("--format", format, "string", "yaml (default) or json");
  command.run([&](const Strings& arguments) -> Result<int> {
    if (format && format != "yaml" && format != "json")
      return fail(ErrorKind::invalid, "--format must be yaml or json");
    SKEP_TRY_ASSIGN(const compose::Project project, options.load(arguments));
    for (const std::string& warning : project.warnings)
      std::fprintf(stderr, "note: %s\n", warning.c_str());
    const Json json =
        compose::escape_variables(compose::to_json(project.tree, compose::Amounts::as_written));
    return print_text(format == "json" ? indented(json) + "\n" : compose::to_yaml(json));
  });
}

Result<int> list_stacks(const ListingOptions& listing, const Daemon& daemon) {
  SKEP_TRY_ASSIGN(const Json services, daemon.get("/services"));
  std::map<std::string, int> counts;
  for (const Json& service : services)
    ++counts[text_at(service, std::string("/Spec/Labels/") + model::kStackLabel)];
  counts.erase("");
  std::vector<Json> rows;
  for (const auto& [name, count] : counts)
    rows.push_back({{"Name", name}, {"Services", std::to_string(count)}});
  SKEP_TRY(print_listing({{"NAME", "Name"}, {"SERVICES", "Services"}}, rows, listing));
  return 0;
}

Result<int> list_revisions(const ListingOptions& listing, const FoundStack& stack) {
  SKEP_TRY_ASSIGN(const Json history,
                  stack.daemon.get("/skep/v1/stacks/" + url_escape(stack.name) + "/history"));
  std::vector<Json> rows(history.begin(), history.end());
  for (Json& row : rows) {
    row["Revision"] = compact(row["Revision"]);
    row["Created"] =
        human_duration(now() - model::time_or_unset(text_at(row, "/CreatedAt"))) + " ago";
    row["Changed"] = model::join(array_at(row, "/Changed").get<Strings>(), ", ");
    const int64_t requests = integer_at(row, "/Requests");
    row["Visitors"] =
        requests == 0 ? "" : fmt::format("{}, {} failed", requests, integer_at(row, "/Failures"));
  }
  SKEP_TRY(print_listing({{"REVISION", "Revision"},
                          {"CREATED", "Created"},
                          {"USER", "User"},
                          {"REASON", "Reason"},
                          {"CHANGED", "Changed"},
                          {"OUTCOME", "Outcome"},
                          {"REQUESTS", "Visitors"},
                          {"MESSAGE", "Message"}},
                         rows, listing));
  for (const Json& row : listing.format ? std::vector<Json>() : rows) {
    std::string text = model::printable(text_at(row, "/Why"));
    if (const std::string backup = text_at(row, "/Backup"); !backup.empty())
      model::append_item(text, "; ", restore_advice(stack.name, backup));
    if (!text.empty()) say("Revision " + text_at(row, "/Revision") + ": " + text, stderr);
  }
  return 0;
}

Result<int> export_found(const FoundStack& stack) {
  Json objects;
  SKEP_TRY_ASSIGN(const std::string filters, filters_value({stack_filter(stack.name)}));
  SKEP_TRY_ASSIGN(objects["services"], stack.daemon.get("/services?whole=1&filters=" + filters));
  SKEP_TRY_ASSIGN(objects["configs"], stack_objects(stack.daemon, stack.name, "configs"));
  SKEP_TRY_ASSIGN(objects["networks"], stack.daemon.get("/networks"));
  return print_text(compose::export_stack(stack.name, objects));
}

}  // namespace

std::string stack_filter(const std::string& stack) {
  return std::string("label=") + model::kStackLabel + "=" + stack;
}

Result<std::string> objects_path(const std::string& stack, const std::string& kind,
                                 Strings filters) {
  if (stack.empty()) return fail(ErrorKind::invalid, "a stack's name can't be empty");
  filters.push_back(stack_filter(stack));
  SKEP_TRY_ASSIGN(const std::string value, filters_value(filters));
  return "/" + kind + "?filters=" + value + (kind == "services" ? "&status=true" : "");
}

Result<Json> stack_objects(const Daemon& daemon, const std::string& stack, const std::string& kind,
                           const Strings& filters) {
  return objects_path(stack, kind, filters).and_then([&](const std::string& path) {
    return daemon.get(path);
  });
}

std::string restore_advice(const std::string& stack, const std::string& backup) {
  return fmt::format(
      "for the data from before, run `skep backup restore --stack {} --backup {} --replace`, which "
      "discards all later writes",
      stack, backup);
}

void add_stack_listings(const Command& group, const Daemon& daemon) {
  const std::string_view one = "[STACK]";
  add_config(group);
  run_on_stack(group.command("export", "Print a running stack as a Compose file", one), daemon,
               &export_found);

  const Command ls = group.command("ls", "List stacks");
  ls.alias("list").run([&daemon, &listing = declare_format(ls)](const Strings&) {
    return list_stacks(listing, daemon);
  });

  const Command history = group.command("history", "List a stack's revisions", one);
  run_on_stack(history, daemon, [&listing = declare_format(history)](const FoundStack& stack) {
    return list_revisions(listing, stack);
  });

  const Command services = group.command("services", "List a stack's services", one);
  ListingOptions& listing = declare_format(services);
  Strings& filters = services.own<Strings>();
  services.flag("-q,--quiet", listing.quiet, "Only display IDs");
  services.filters(filters);
  run_on_stack(services, daemon, [&](const FoundStack& stack) {
    filters.push_back(stack_filter(stack.name));
    return list_services({listing, filters}, daemon);
  });

  const Command ps = group.command("ps", "List a stack's tasks", one);
  TaskListOptions& options = ps.own<TaskListOptions>();
  options.declare(ps);
  run_on_stack(ps, daemon, [&](const FoundStack& stack) -> Result<int> {
    SKEP_TRY_ASSIGN(const Json tasks,
                    stack_objects(stack.daemon, stack.name, "tasks", options.filters));
    SKEP_TRY(print_tasks(stack.daemon, tasks, options));
    if (!options.quiet && !options.format) print_last_failures(stack.daemon, tasks, options);
    return 0;
  });

  const Command logs =
      group.command("logs", "Fetch the logs of a stack's services", "[STACK [SERVICE...]]");
  run_on_stack(logs, daemon, [print = declare_service_logs(logs, daemon)](const FoundStack& stack) {
    std::set<std::string> names;
    for (const std::string& name : stack.rest)
      names.insert(name.starts_with(stack.name + "_") ? name : stack.name + "_" + name);
    for (const Json& service : stack.services) {
      if (stack.rest.empty()) names.insert(text_at(service, "/Spec/Name"));
    }
    return print({names.begin(), names.end()});
  });
}

}  // namespace skep::cli
