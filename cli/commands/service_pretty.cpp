// Prints `service inspect --pretty`. The output matches the docker CLI line for line, including
// order, tabs and spaces, because users extract columns from it.
//
// Only fields that are set are printed. The daemon was asked to fill in the defaults.
// SPDX-License-Identifier: Apache-2.0
#include "cli/commands/service_pretty.hpp"

#include <fmt/core.h>

#include <array>
#include <charconv>
#include <map>
#include <nlohmann/json.hpp>

#include "cli/values.hpp"
#include "core/base/text.hpp"
#include "core/base/time_text.hpp"
#include "core/rules/files.hpp"

namespace skep::cli {
namespace {

std::string word_of(const Json& item) {
  return item.is_string() ? item.get<std::string>() : compact(item);
}

// The shortest text that parses back to the same number: "0.15".
template <class Number>
std::string number_text(Number value) {
  std::array<char, 32> text;
  const auto end = std::to_chars(text.data(), text.data() + text.size(), value).ptr;
  return std::string(text.data(), end);
}

// Formats one output line. `name` is the label, including its indentation and separator.
std::string line(const char* name, const std::string& value) {
  return name + value + "\n";
}

std::string line_if_set(const char* name, const std::string& value) {
  return value.empty() ? "" : line(name, value);
}

// Joins the items, with a space after each item.
std::string spaced(const Json& list) {
  std::string out;
  for (const Json& item : list) out += word_of(item) + " ";
  return out;
}

std::string joined(const Json& list) {
  std::string out;
  for (const Json& item : list) model::append_item(out, ", ", word_of(item));
  return out;
}

// Formats a map under a heading. The keys are sorted, since the daemon doesn't guarantee an order.
std::string pairs(const char* heading, const Json& object, const std::string& indent,
                  const std::string& between) {
  if (!object.is_object() || object.empty()) return {};
  std::map<std::string, std::string> sorted;
  for (const auto& [key, value] : object.items()) sorted[key] = word_of(value);
  std::string out = std::string(heading) + "\n";
  for (const auto& [key, value] : sorted) {
    out += indent + key + (value.empty() ? "" : between + value) + "\n";
  }
  return out;
}

std::string mode(const Json& service) {
  if (value_at(service, "/Spec/Mode/Replicated").is_object()) {
    return "Service Mode:\tReplicated\n Replicas:\t" +
           std::to_string(integer_at(service, "/Spec/Mode/Replicated/Replicas")) + "\n";
  }
  if (value_at(service, "/Spec/Mode/Global").is_object()) return "Service Mode:\tGlobal\n";
  if (const Json& job = value_at(service, "/Spec/Mode/ReplicatedJob"); job.is_object()) {
    return "Service Mode:\tReplicated Job\n" +
           line(" Max Concurrent:\t", std::to_string(integer_at(job, "/MaxConcurrent"))) +
           line(" Completions:\t", std::to_string(integer_at(job, "/TotalCompletions")));
  }
  if (value_at(service, "/Spec/Mode/GlobalJob").is_object()) return "Service Mode:\tGlobal Job\n";
  return line("Service Mode:\t", compact(value_at(service, "/Spec/Mode")));
}

std::string update_status(const Json& status, model::WallTime now) {
  const std::string state = text_at(status, "/State");
  if (state.empty()) return {};
  const auto ago = [&](const char* name, std::string_view path) -> std::string {
    const auto time = model::time_or_unset(text_at(status, path));
    return time ? line(name, human_duration(now - time) + " ago") : "";
  };
  std::string out = "UpdateStatus:\n" + line(" State:\t\t", state);
  out += ago(" Started:\t", "/StartedAt");
  // As in docker, a rollback's completion time isn't shown.
  if (state == "completed") out += ago(" Completed:\t", "/CompletedAt");
  return out + line(" Message:\t", text_at(status, "/Message"));
}

std::string placement(const Json& placement) {
  std::string out = "Placement:\n";
  const auto list = [](const Json& items) {
    std::string all = spaced(items);
    if (!all.empty()) all.back() = ']';
    return "[" + all;
  };
  const Json& constraints = array_at(placement, "/Constraints");
  if (!constraints.empty()) out += line(" Constraints:\t", list(constraints));
  Json spread = Json::array();
  for (const Json& one : array_at(placement, "/Preferences")) {
    spread.push_back("spread=" + text_at(one, "/Spread/SpreadDescriptor"));
  }
  if (!spread.empty()) out += line(" Preferences:   ", list(spread));
  const int64_t most = integer_at(placement, "/MaxReplicas");
  if (most > 0) out += line(" Max Replicas Per Node:   ", std::to_string(most));
  return out;
}

std::string policy(const char* heading, const Json& policy, const char* order) {
  if (!policy.is_object()) return {};
  std::string out = line(heading, "");
  out += line(" Parallelism:\t", std::to_string(integer_at(policy, "/Parallelism")));
  const int64_t delay = integer_at(policy, "/Delay");
  if (delay > 0) out += line(" Delay:\t\t", format_duration(delay));
  out += line(" On failure:\t", text_at(policy, "/FailureAction"));
  const int64_t monitor = integer_at(policy, "/Monitor");
  if (monitor > 0) out += line(" Monitoring Period: ", format_duration(monitor));
  const Json& ratio = value_at(policy, "/MaxFailureRatio");
  out += line(" Max failure ratio: ", number_text(ratio.is_number() ? ratio.get<float>() : 0.0F));
  return out + line(order, text_at(policy, "/Order"));
}

std::string ulimits(const Json& limits) {
  Json by_name = Json::object();
  for (const Json& limit : limits) {
    by_name[text_at(limit, "/Name")] =
        fmt::format("{}:{}", integer_at(limit, "/Soft"), integer_at(limit, "/Hard"));
  }
  return pairs("Ulimits:", by_name, " ", ": ");
}

std::string container(const Json& container) {
  std::string out = "ContainerSpec:\n" + line(" Image:\t\t", text_at(container, "/Image"));
  out += line_if_set(" Args:\t\t", spaced(array_at(container, "/Args")));
  out += line_if_set(" Env:\t\t", spaced(array_at(container, "/Env")));
  out += line_if_set(" Dir:\t\t", text_at(container, "/Dir"));
  const Json& init = value_at(container, "/Init");
  if (init.is_boolean()) out += line(" Init:\t\t", compact(init));
  out += line_if_set(" User: ", text_at(container, "/User"));
  const std::string capabilities =
      line_if_set(" Add: ", joined(array_at(container, "/CapabilityAdd"))) +
      line_if_set(" Drop: ", joined(array_at(container, "/CapabilityDrop")));
  if (!capabilities.empty()) out += "Capabilities:\n" + capabilities;
  out += pairs("SysCtls:", value_at(container, "/Sysctls"), " ", ": ");
  return out + ulimits(array_at(container, "/Ulimits"));
}

std::string mounts(const Json& mounts) {
  std::string out = mounts.empty() ? "" : "Mounts:\n";
  for (const Json& mount : mounts) {
    out += line(" Target:\t", text_at(mount, "/Target"));
    out += line("  Source:\t", text_at(mount, "/Source"));
    out += line("  ReadOnly:\t", flag_at(mount, "/ReadOnly") ? "true" : "false");
    out += line("  Type:\t\t", text_at(mount, "/Type"));
  }
  return out;
}

std::string file_references(const Json& container, const model::FileKind& files) {
  const std::string kind(files.field.substr(0, files.field.size() - 1));  // "Config"
  std::string out;
  for (const Json& reference : array_at(container, "/" + kind + "s")) {
    out += line(" Target:\t", text_at(reference, "/File/Name"));
    out += line("  Source:\t", text_at(reference, "/" + kind + "Name"));
  }
  return out.empty() ? out : kind + "s:\n" + out;
}

std::string log_driver(const Json& driver) {
  if (!driver.is_object()) return {};
  return "Log Driver:\n" + line_if_set(" Name:\t\t", text_at(driver, "/Name")) +
         pairs(" LogOpts:", value_at(driver, "/Options"), "  ", ":       ") + "\n";
}

std::string amounts(const char* heading, const Json& amounts) {
  const int64_t cpus = integer_at(amounts, "/NanoCPUs");
  const int64_t memory = integer_at(amounts, "/MemoryBytes");
  const int64_t pids = integer_at(amounts, "/Pids");
  std::string out;
  if (cpus > 0) out += line("  CPU:\t\t", number_text(static_cast<double>(cpus) / 1e9));
  if (memory > 0) out += line("  Memory:\t", format_binary_bytes(static_cast<uint64_t>(memory)));
  if (pids > 0) out += line("  PIDs:\t\t", std::to_string(pids));
  return out.empty() ? out : line(heading, "") + out;
}

std::string ports(const Json& ports) {
  std::string out = ports.empty() ? "" : "Ports:\n";
  for (const Json& port : ports) {
    out += line(" PublishedPort = ", std::to_string(integer_at(port, "/PublishedPort")));
    out += line("  Protocol = ", text_at(port, "/Protocol"));
    out += line("  TargetPort = ", std::to_string(integer_at(port, "/TargetPort")));
    out += line("  PublishMode = ", text_at(port, "/PublishMode"));
  }
  if (!out.empty()) out.insert(out.size() - 1, " ");
  return out;
}

std::string health_check(const Json& check) {
  if (!check.is_object()) return {};
  std::string out = " Healthcheck:\n";
  out += line("  Interval = ", format_duration(integer_at(check, "/Interval")));
  out += line("  Retries = ", std::to_string(integer_at(check, "/Retries")));
  out += line("  StartPeriod =\t", format_duration(integer_at(check, "/StartPeriod")));
  out += line("  Timeout =\t", format_duration(integer_at(check, "/Timeout")));
  const Json& test = array_at(check, "/Test");
  if (test.empty()) return out;
  out += "  Tests:\n";
  for (const Json& word : test) out += line("\t Test = ", word_of(word));
  out.insert(out.size() - 1, " ");
  return out;
}

}  // namespace

std::string pretty_service(const Json& service, model::WallTime now) {
  const Json& task = value_at(service, "/Spec/TaskTemplate");
  const Json& spec = value_at(task, "/ContainerSpec");
  std::string out = "\n" + line("ID:\t\t", text_at(service, "/ID")) +
                    line("Name:\t\t", text_at(service, "/Spec/Name"));
  out += pairs("Labels:", value_at(service, "/Spec/Labels"), " ", "=");
  out += mode(service);
  out += update_status(value_at(service, "/UpdateStatus"), now);
  out += placement(value_at(task, "/Placement"));
  out += policy("UpdateConfig:", value_at(service, "/Spec/UpdateConfig"), " Update order:      ");
  out +=
      policy("RollbackConfig:", value_at(service, "/Spec/RollbackConfig"), " Rollback order:    ");
  out += container(spec);
  out += mounts(array_at(spec, "/Mounts"));
  for (const model::FileKind* kind : model::kFileKinds) out += file_references(spec, *kind);
  out += log_driver(value_at(task, "/LogDriver"));
  const Json& resources = value_at(task, "/Resources");
  if (resources.is_object()) out += "Resources:\n";
  out += amounts(" Reservations:", value_at(resources, "/Reservations"));
  out += amounts(" Limits:", value_at(resources, "/Limits"));
  std::string networks;
  for (const Json& one : array_at(task, "/Networks")) networks += " " + text_at(one, "/Target");
  if (!networks.empty()) out += line("Networks:", networks + " ");
  out += line("Endpoint Mode:\t", text_at(service, "/Spec/EndpointSpec/Mode"));
  out += ports(array_at(service, "/Endpoint/Ports"));
  return out + health_check(value_at(spec, "/Healthcheck")) + "\n";
}

}  // namespace skep::cli
