// Formats and sorts the table of tasks that `service ps` and `node ps` print.
// SPDX-License-Identifier: Apache-2.0
#include "cli/commands/task_rows.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <cstdio>
#include <nlohmann/json.hpp>
#include <set>
#include <sstream>

#include "cli/client/framed_stream.hpp"
#include "cli/clock.hpp"
#include "cli/output/listing.hpp"
#include "cli/values.hpp"
#include "core/base/printable.hpp"
#include "core/base/time_text.hpp"
#include "core/model/stack.hpp"
#include "core/rules/image_reference.hpp"
#include "core/rules/redaction.hpp"

namespace skep::cli {
namespace {

constexpr size_t kErrorCharactersMax = 30;  // the width of the column in docker's table

std::string current_state(const Json& task) {
  const std::string state = capitalized(text_at(task, "/Status/State"));
  const auto since = model::time_or_unset(text_at(task, "/Status/Timestamp"));
  if (!since) return state;
  return state + " " + model::lower_case(human_duration(now() - since)) + " ago";
}

std::string shown_error(const Json& task, bool truncate) {
  const std::string error = text_at(task, "/Status/Err");
  if (error.empty()) return {};
  return compact(truncate ? ellipsis(error, kErrorCharactersMax) : error);
}

std::string task_ports(const Json& task) {
  std::string out;
  for (const Json& port : array_at(task, "/Status/PortStatus/Ports")) {
    if (!out.empty()) out += ",";
    const std::string address = text_at(port, "/HostIp");
    out += fmt::format("{}:{}->{}/{}", address.empty() ? "*" : address,
                       integer_at(port, "/PublishedPort"), integer_at(port, "/TargetPort"),
                       text_at(port, "/Protocol"));
  }
  return out;
}

// Whether the task has configs or secrets, as which a Compose project's single files are sent.
bool has_files(const Json& task) {
  return !array_at(task, "/Spec/ContainerSpec/Configs").empty() ||
         !array_at(task, "/Spec/ContainerSpec/Secrets").empty();
}

model::WallTime creation_time(const Json& task) {
  return model::time_or_unset(text_at(task, "/CreatedAt"));
}

// Whether the task was given up, and a later task of its service runs with other settings.
bool is_superseded(const Json& task, const Json& tasks) {
  if (text_at(task, "/DesiredState") != "shutdown") return false;
  const std::string service = text_at(task, "/ServiceID");
  return std::any_of(tasks.begin(), tasks.end(), [&](const Json& other) {
    return text_at(other, "/ServiceID") == service &&
           text_at(other, "/Status/State") == "running" &&
           creation_time(task) < creation_time(other) &&
           value_at(other, "/Spec") != value_at(task, "/Spec");
  });
}

// For each service's id, the task with the newest status among those that `counts` accepts.
// A service is left out if that task is superseded.
std::map<std::string, const Json*> latest_by_service(const Json& tasks,
                                                     bool (*counts)(const Json&)) {
  const auto time_of = [](const Json& task) {
    return model::time_or_unset(text_at(task, "/Status/Timestamp"));
  };
  std::map<std::string, const Json*> latest;
  for (const Json& task : tasks) {
    if (!counts(task)) continue;
    const Json*& known = latest[text_at(task, "/ServiceID")];
    if (!known || time_of(*known) < time_of(task)) known = &task;
  }
  std::erase_if(latest, [&](const auto& entry) { return is_superseded(*entry.second, tasks); });
  return latest;
}

// The table usually cuts an error off before its cause. This prints each service's latest error in
// full, to stderr, so that stdout has the same table as docker's.
void print_cut_errors(const Json& tasks, TaskNames& names) {
  const auto has_error = [](const Json& task) { return !text_at(task, "/Status/Err").empty(); };
  std::fflush(stdout);
  for (const auto& [service, task] : latest_by_service(tasks, has_error)) {
    const std::string error = text_at(*task, "/Status/Err");
    if (ellipsis(error, kErrorCharactersMax) == error) continue;
    const std::string text =
        "\nLast error of " + names.task(*task) + ": " + model::printable(error) + "\n";
    std::fputs(text.c_str(), stderr);
  }
}

}  // namespace

Result<model::Redactor> passwords_around(const Daemon& daemon, const Json& task,
                                         const RequestOptions& options) {
  model::Redactor passwords;
  const auto read = [](const Json& container) {
    model::ContainerSpec spec;
    for (const Json& variable : array_at(container, "/Env"))
      spec.env.push_back(text_at(variable, ""));
    for (const char* list : {"/Command", "/Args", "/Healthcheck/Test"}) {
      for (const Json& word : array_at(container, list)) spec.args.push_back(text_at(word, ""));
    }
    return spec;
  };
  const Json& own = value_at(task, "/Spec/ContainerSpec");
  passwords.add_all(read(own));
  const std::string stack = text_at(own, std::string("/Labels/") + model::kStackLabel);
  if (stack.empty()) return passwords;
  SKEP_TRY_ASSIGN(const std::string filters,
                  filters_value({fmt::format("label={}={}", model::kStackLabel, stack)}));
  SKEP_TRY_ASSIGN(const Json services,
                  daemon.exchange(Method::get, "/services?filters=" + filters, {}, options));
  for (const Json& service : services) {
    for (const std::string spec : {"/Spec", "/PreviousSpec"})
      passwords.add_passwords(read(value_at(service, spec + "/TaskTemplate/ContainerSpec")));
  }
  return passwords;
}

Result<std::string> last_output(const Daemon& daemon, const Json& task,
                                const RequestOptions& options) {
  const std::string path =
      "/tasks/" + text_at(task, "/ID") + "/logs?stdout=1&stderr=1&tail=5&hide-secrets=1";
  const Result<model::Redactor> around = passwords_around(daemon, task, options);
  SKEP_TRY_ASSIGN(const Response response, daemon.call(Method::get, path, {}, options));
  SKEP_TRY_ASSIGN(const model::Redactor passwords, around);
  if (flag_at(task, "/Spec/ContainerSpec/TTY")) return passwords(response.body);
  std::string text;
  SKEP_TRY(FramedStream().feed(response.body,
                               [&text](OutputStream, std::string_view bytes) { text += bytes; }));
  return passwords(text);
}

std::string TaskNames::name(const std::string& kind, const std::string& id, std::string_view path) {
  if (!resolve_ || id.empty()) return id;
  const auto [place, added] = known_.try_emplace(kind + id, id);
  if (!added) return place->second;
  if (const Result<Json> object = daemon_.get(kind + url_escape(id))) {
    const std::string found = text_at(*object, path);
    if (!found.empty()) place->second = found;
  }
  return place->second;
}

Status TaskNames::expect(const Json& tasks) {
  constexpr size_t kSingleLookupsMax = 200;  // of one kind; a list of all is then quicker
  std::vector<std::string> paths;
  for (const auto& [kind, field] : {std::pair("/nodes", "/NodeID"), {"/services", "/ServiceID"}}) {
    std::set<std::string> own;
    for (const Json& one : tasks) {
      if (const std::string id = text_at(one, field);
          resolve_ && !id.empty() && known_.emplace(kind + ("/" + id), id).second)
        own.insert(kind + ("/" + url_escape(id)));
    }
    if (own.size() > kSingleLookupsMax) own = {kind};
    paths.insert(paths.end(), own.begin(), own.end());
  }
  for (const Result<Json>& answer : daemon_.exchange_all(Method::get, paths)) {
    if (!answer && answer.error().kind == ErrorKind::not_found) continue;
    SKEP_TRY(answer);
    for (const Json& one : answer->is_array() ? *answer : Json::array({*answer})) {
      const bool is_node = one.contains("Description");
      const std::string name = text_at(one, is_node ? "/Description/Hostname" : "/Spec/Name");
      if (!name.empty()) known_[(is_node ? "/nodes/" : "/services/") + text_at(one, "/ID")] = name;
    }
  }
  return {};
}

std::string TaskNames::task(const Json& object) {
  const Json& slot = value_at(object, "/Slot");
  return service(text_at(object, "/ServiceID")) + "." +
         (slot.is_number() ? compact(slot) : text_at(object, "/NodeID"));
}

void TaskListOptions::declare(const Command& command) {
  command.flag("-q,--quiet", quiet, "Only display task IDs");
  command.flag("--no-trunc", no_trunc, "Do not truncate output");
  command.flag("--no-resolve", no_resolve, "Do not map IDs to Names");
  command.filters(filters);
  command.text("--format", format, "string", "Pretty-print tasks using a Go template");
}

Status print_tasks(const Daemon& daemon, const Json& tasks, const TaskListOptions& options) {
  const bool truncate = !options.no_trunc;
  TaskNames names(daemon, !options.no_resolve);
  SKEP_TRY(names.expect(tasks));
  std::vector<TaskLine> lines;
  for (size_t i = 0; i < tasks.size(); ++i) {
    lines.push_back(
        {.name = names.task(tasks[i]), .created_at = text_at(tasks[i], "/CreatedAt"), .index = i});
  }
  // In a table, a replica's older tasks are marked with " \_ " below its current task. Other output
  // formats omit that mark, which would be noise there.
  arrange(lines, options.format.value_or("table").starts_with("table") ? HistoryMark::branch
                                                                       : HistoryMark::none);
  std::vector<Json> rows;
  for (const TaskLine& line : lines) {
    const Json& task = tasks[line.index];
    const std::string id = text_at(task, "/ID");
    const std::string image = text_at(task, "/Spec/ContainerSpec/Image");
    rows.push_back({{"ID", truncate && !options.quiet ? short_id(id) : id},
                    {"Name", line.name},
                    {"Image", truncate ? model::without_needless_digest(image) : image},
                    {"Node", names.node(text_at(task, "/NodeID"))},
                    {"DesiredState", capitalized(text_at(task, "/DesiredState"))},
                    {"CurrentState", current_state(task)},
                    {"Error", shown_error(task, truncate)},
                    {"Ports", task_ports(task)}});
  }
  const std::vector<Column> columns = {{"ID", "ID"},
                                       {"NAME", "Name"},
                                       {"IMAGE", "Image"},
                                       {"NODE", "Node"},
                                       {"DESIRED STATE", "DesiredState"},
                                       {"CURRENT STATE", "CurrentState"},
                                       {"ERROR", "Error"},
                                       {"PORTS", "Ports"}};
  Status printed = print_listing(columns, rows, {.quiet = options.quiet, .format = options.format});
  if (printed && truncate && !options.quiet && !options.format) print_cut_errors(tasks, names);
  return printed;
}

std::string last_lines_text(const Daemon& daemon, const Json& task, const std::string& which,
                            const TaskListOptions& options) {
  constexpr size_t kLineCharactersMax = 200;
  const Result<std::string> output = last_output(daemon, task);
  if (output && output->empty()) return "";
  std::string text = "\nLast lines of the " + which + " " +
                     TaskNames(daemon, !options.no_resolve).task(task) + "." +
                     short_id(text_at(task, "/ID")) + ":\n";
  std::istringstream lines(output ? *output : "(" + output.error().message + ")");
  for (std::string line; std::getline(lines, line);) {
    if (line.ends_with('\r')) line.pop_back();
    std::ranges::replace(line, '\t', ' ');
    line = model::printable(line);
    text += "  " + (options.no_trunc ? line : ellipsis(line, kLineCharactersMax)) + "\n";
  }
  // The text is the C library's, in the output of the user's program.
  if (output && output->find("ead-only file system") != std::string::npos && has_files(task))
    text += "If it writes to a ./file of its Compose file, add :rw to that mount.\n";
  return text;
}

std::string last_failures_text(const Daemon& daemon, const Json& tasks,
                               const TaskListOptions& options) {
  const auto has_failed = [](const Json& task) {
    return text_at(task, "/Status/State") == "failed";
  };
  const auto firsts =
      latest_by_service(tasks, [](const Json& task) { return flag_at(task, "/FirstFailure"); });
  const auto lasts = latest_by_service(tasks, has_failed);
  const Daemon reader = daemon.remembering();
  std::string text;
  reader.rehearse([&] {
    text.clear();  // the last call has all answers
    for (const auto& [service, task] : lasts) {
      const auto first = firsts.find(service);
      if (first != firsts.end() && first->second != task)
        text += last_lines_text(reader, *first->second, "first failed task", options);
      text += last_lines_text(reader, *task, "failed task", options);
    }
  });
  return text;
}

void print_last_failures(const Daemon& daemon, const Json& tasks, const TaskListOptions& options) {
  std::fflush(stdout);
  std::fputs(last_failures_text(daemon, tasks, options).c_str(), stderr);
}

Result<std::string> task_filters(const Strings& filters, const std::string& key,
                                 const Strings& owners) {
  Strings all = filters;
  for (const std::string& owner : owners) all.push_back(key + "=" + owner);
  return filters_value(all);
}

void arrange(std::vector<TaskLine>& lines, HistoryMark mark) {
  std::ranges::stable_sort(lines, [](const TaskLine& a, const TaskLine& b) {
    if (a.name != b.name) return natural_less(a.name, b.name);
    // Parse the times: the daemon drops trailing zeros, so the strings don't sort correctly.
    const model::WallTime a_time = model::time_or_unset(a.created_at);
    const model::WallTime b_time = model::time_or_unset(b.created_at);
    return a_time > b_time;
  });
  if (mark == HistoryMark::none) return;
  std::string slot;
  for (TaskLine& line : lines) {
    if (line.name == slot) {
      line.name = " \\_ " + line.name;
    } else {
      slot = line.name;
    }
  }
}

}  // namespace skep::cli
