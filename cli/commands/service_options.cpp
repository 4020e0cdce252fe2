// Defines the command-line options of `service create` and `service update`, mostly as tables.
//
// To add an option with one value, add an entry to kContainerOptions, kTaskOptions or
// kServiceOptions. For a repeatable option, add it to kListOptions. Both commands then accept the
// option and show it in --help.
// SPDX-License-Identifier: Apache-2.0
#include "cli/commands/service_options.hpp"

#include <arpa/inet.h>

#include <algorithm>
#include <array>
#include <cctype>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <nlohmann/json.hpp>
#include <set>
#include <string>

#include "cli/client/user_files.hpp"
#include "cli/commands/endpoint_options.hpp"
#include "cli/commands/mount_option.hpp"
#include "cli/grammar/grammar.hpp"
#include "cli/json.hpp"
#include "compose/fields.hpp"
#include "core/base/result.hpp"
#include "core/base/text.hpp"
#include "core/rules/image_reference.hpp"

namespace skep::cli {
namespace {

// --- parsers
//
// Container options with structured values: ulimits, hosts, name servers, search domains and
// capabilities. Each is parsed as the docker CLI parses it, and rejected with the same message
// before the daemon is contacted. Pure.

constexpr std::array<std::string_view, 15> kUlimits = {
    "core",   "cpu",   "data", "fsize",  "locks",  "memlock",    "msgqueue", "nice",
    "nofile", "nproc", "rss",  "rtprio", "rttime", "sigpending", "stack"};
constexpr int64_t kNoLimit = -1;

Result<int64_t> parse_limit(const std::string& text) {
  if (const auto limit = model::parse_number<int64_t>(text)) return *limit;
  return fail(ErrorKind::invalid, "\"" + text + "\" is not a number");
}

std::string limit_text(int64_t limit) {
  return std::to_string(limit) + (limit == kNoLimit ? " (unlimited)" : "");
}

bool is_address(const std::string& text) {
  std::array<unsigned char, sizeof(in6_addr)> bytes;
  return ::inet_pton(AF_INET, text.c_str(), bytes.data()) == 1 ||
         ::inet_pton(AF_INET6, text.c_str(), bytes.data()) == 1;
}

bool is_domain(std::string_view text) {
  constexpr size_t kCharactersMax = 254;
  const auto is_letter = [](char c) { return std::isalpha(static_cast<unsigned char>(c)) != 0; };
  if (text.size() > kCharactersMax || std::ranges::none_of(text, is_letter)) return false;
  while (!text.empty()) {
    const size_t dot = std::min(text.find('.'), text.size());
    const std::string_view label = text.substr(0, dot);
    const bool readable = std::ranges::all_of(
        label, [](char c) { return std::isalnum(static_cast<unsigned char>(c)) != 0 || c == '-'; });
    if (label.empty() || !readable || label.front() == '-' || label.back() == '-') return false;
    if (dot + 1 == text.size()) return false;  // a second final dot
    text.remove_prefix(std::min(dot + 1, text.size()));
  }
  return true;
}

using Capabilities = std::set<std::string>;
constexpr const char* kAll = "ALL";
constexpr const char* kReset = "RESET";

// Normalises the names of capabilities: "net_admin" becomes "CAP_NET_ADMIN".
Capabilities capabilities(const Strings& words) {
  Capabilities out;
  for (std::string word : words) {
    std::ranges::transform(word, word.begin(), [](unsigned char c) { return std::toupper(c); });
    const bool whole = word == kAll || word == kReset || word.starts_with("CAP_");
    out.insert(whole ? word : "CAP_" + word);
  }
  return out;
}

Capabilities present(const Json& container, const char* key) {
  return capabilities(array_at(container, std::string("/") + key).get<Strings>());
}

void store(Json& container, const char* key, Capabilities now) {
  if (now.contains(kAll)) now = {kAll};
  if (now != present(container, key)) container[key] = now;
}

// Parses "nofile=1024" or "nofile=1024:2048" (soft:hard) as the API's Ulimit; -1 is no limit.
Result<Json> parse_ulimit(const std::string& text) {
  const size_t equals = text.find('=');
  if (equals == std::string::npos) {
    return fail(ErrorKind::invalid, "invalid ulimit argument: " + text +
                                        "; expected NAME=SOFT[:HARD], such as nofile=1024:4096");
  }
  const std::string name = text.substr(0, equals);
  if (std::ranges::find(kUlimits, name) == kUlimits.end()) {
    return fail(ErrorKind::invalid, "invalid ulimit type: " + name +
                                        "; expected a name such as nofile, nproc or memlock");
  }
  const std::string limits = text.substr(equals + 1);
  const size_t colon = limits.find(':');
  SKEP_TRY_ASSIGN(const int64_t soft, parse_limit(limits.substr(0, colon)));
  int64_t hard = soft;
  if (colon != std::string::npos) {
    SKEP_TRY_ASSIGN(hard, parse_limit(limits.substr(colon + 1)));
  }
  if (hard != kNoLimit && (soft == kNoLimit || soft > hard)) {
    return fail(ErrorKind::invalid, "ulimit soft limit must be less than or equal to hard limit: " +
                                        limit_text(soft) + " > " + limit_text(hard));
  }
  return Json{{"Name", name}, {"Hard", hard}, {"Soft", soft}};
}

// Converts "name:address" or "name=address" to the API's form, "address name".
Result<Json> parse_host(const std::string& text) {
  constexpr const char* kGateway = "host-gateway";  // the daemon's alias for its address
  const size_t split = text.find_first_of(":=");
  if (split == std::string::npos || split == 0) {
    return fail(ErrorKind::invalid,
                "bad format for add-host: \"" + text + "\"; expected NAME:ADDRESS");
  }
  std::string address = text.substr(split + 1);
  if (address.size() > 2 && address.front() == '[' && address.back() == ']') {
    address = address.substr(1, address.size() - 2);
  }
  if (address != kGateway && !is_address(address)) {
    return fail(ErrorKind::invalid, "invalid IP address in add-host: \"" + address + "\"");
  }
  return Json(address + " " + text.substr(0, split));
}

// Validates an IPv4 or IPv6 address and returns it unchanged.
Result<Json> parse_name_server(const std::string& text) {
  if (is_address(text)) return Json(text);
  return fail(ErrorKind::invalid, "IP address is not correctly formatted: " + text);
}

// Returns the domain without its trailing dot; a lone "." is kept.
Result<Json> parse_search_domain(const std::string& text) {
  if (text == ".") return Json(text);
  const std::string domain = text.ends_with('.') ? text.substr(0, text.size() - 1) : text;
  if (!is_domain(domain)) return fail(ErrorKind::invalid, text + " is not a valid domain");
  return Json(domain);
}

// Removes each "name" or "name:address" in `removed` from the /etc/hosts lines "address name
// [alias...]". Drops lines with no name left.
Strings without_hosts(const Strings& lines, const Strings& removed) {
  Strings kept;
  for (const std::string& line : lines) {
    const std::string address = line.substr(0, line.find(' '));
    std::string names;
    for (const std::string& name : model::split(line.substr(address.size()), ' ')) {
      const bool gone = std::ranges::any_of(removed, [&](const std::string& word) {
        return word == name || word == name + ":" + address;
      });
      if (!gone && !name.empty()) names += " " + name;
    }
    if (!names.empty()) kept.push_back(address + names);
  }
  return kept;
}

// Applies --cap-add and --cap-drop to a container spec. Adding a capability that the spec drops
// only cancels the drop, and dropping one that it adds only cancels the addition. "RESET" clears a
// list, and "ALL" replaces its other entries. If both options name a capability, --cap-add wins. A
// list whose entries don't change isn't rewritten.
void change_capabilities(Json& container, const Strings& add, const Strings& drop) {
  Capabilities added = present(container, "CapabilityAdd");
  Capabilities dropped = present(container, "CapabilityDrop");
  Capabilities to_add = capabilities(add);
  Capabilities to_drop = capabilities(drop);
  if (to_add.erase(kReset) > 0) added.clear();
  if (to_drop.erase(kReset) > 0) dropped.clear();
  for (const std::string& one : to_drop) {
    if (!to_add.contains(one) && added.erase(one) == 0) dropped.insert(one);
  }
  for (const std::string& one : to_add) {
    if (dropped.erase(one) == 0) added.insert(one);
  }
  store(container, "CapabilityAdd", std::move(added));
  store(container, "CapabilityDrop", std::move(dropped));
}

constexpr int64_t kNsPerSecond = 1'000'000'000;

// --- options with one value

// Appends ":latest" to an untagged image name, so listings show it. The daemon validates the name.
Result<Json> parse_image(const std::string& image) {
  const Result<model::ImageReference> name = model::parse_image_reference(image);
  const bool is_bare = name && name->tag.empty() && name->digest.empty();
  return Json(is_bare && !model::is_image_id(image) ? image + ":latest" : image);
}

Result<Json> parse_command_line(const std::string& text) {
  SKEP_TRY_ASSIGN(const Strings arguments, shell_words(text));
  return Json(arguments);
}

Result<Json> parse_swap(const std::string& text) {
  return text == "-1" ? Result<Json>(Json(-1)) : size_value(text);
}

Result<Json> parse_mode(const std::string& mode) {
  for (const auto& [name, key] : compose::kModes) {
    if (mode == name) return Json{{key, Json::object()}};
  }
  return fail(
      ErrorKind::invalid,
      "unknown mode '" + mode + "'; expected replicated, global, replicated-job or global-job");
}

// These paths are relative to /TaskTemplate/ContainerSpec.
constexpr OptionRow kContainerOptions[] = {
    {"--entrypoint", Takes::text, "/Command", "Overwrite the default ENTRYPOINT of the image",
     "command", &parse_command_line},
    {"--stop-grace-period", Takes::duration, "/StopGracePeriod",
     "Time to wait before force killing a container (default 10s)"},
    {"--stop-signal", Takes::text, "/StopSignal", "Signal to stop the container"},
    {"--oom-score-adj", Takes::integer, "/OomScoreAdj",
     "Tune host's OOM preferences (-1000 to 1000)"},
    {"--hostname", Takes::text, "/Hostname", "Container hostname"},
    {"-w,--workdir", Takes::text, "/Dir", "Working directory inside the container"},
    {"-u,--user", Takes::text, "/User", "Username or UID (format: <name|uid>[:<group|gid>])"},
    {"--isolation", Takes::text, "/Isolation", "Service container isolation mode"},
    {"--health-interval", Takes::duration, "/Healthcheck/Interval",
     "Time between running the check"},
    {"--health-timeout", Takes::duration, "/Healthcheck/Timeout",
     "Maximum time to allow one check to run"},
    {"--health-start-period", Takes::duration, "/Healthcheck/StartPeriod",
     "Start period to initialize before counting retries towards unstable"},
    {"--health-start-interval", Takes::duration, "/Healthcheck/StartInterval",
     "Time between running the check during the start period"},
    {"--health-retries", Takes::integer, "/Healthcheck/Retries",
     "Consecutive failures needed to report unhealthy"},
    {"--init", Takes::flag, "/Init",
     "Use an init inside each container to forward signals and reap processes"},
    {"-t,--tty", Takes::flag, "/TTY", "Allocate a pseudo-TTY"},
    {"--read-only", Takes::flag, "/ReadOnly", "Mount the container's root filesystem as read only"},
};

// These paths are relative to /TaskTemplate.
constexpr OptionRow kTaskOptions[] = {
    {"--log-driver", Takes::text, "/LogDriver",
     "Logging driver for service (json-file, local, none, journald, syslog, fluentd)", "string",
     &parse_log_driver},
    {"--log-opt", Takes::pairs, "/LogDriver/Options", "Logging driver options"},
    {"--memory-swap", Takes::text, "/Resources/SwapBytes",
     "Swap beyond the memory limit (-1: unlimited)", "bytes", &parse_swap},
    {"--limit-cpu", Takes::cpus, "/Resources/Limits/NanoCPUs", "Limit CPUs"},
    {"--limit-memory", Takes::bytes, "/Resources/Limits/MemoryBytes", "Limit Memory"},
    {"--limit-pids", Takes::integer, "/Resources/Limits/Pids",
     "Limit maximum number of processes (default 0 = unlimited)"},
    {"--memory-swappiness", Takes::integer, "/Resources/MemorySwappiness",
     "Tune memory swappiness (0 to 100; -1: the node's)"},
    {"--reserve-cpu", Takes::cpus, "/Resources/Reservations/NanoCPUs", "Reserve CPUs"},
    {"--reserve-memory", Takes::bytes, "/Resources/Reservations/MemoryBytes", "Reserve Memory"},
    {"--restart-condition", Takes::text, "/RestartPolicy/Condition",
     "Restart when condition is met (\"none\", \"on-failure\", \"any\")"},
    {"--restart-delay", Takes::duration, "/RestartPolicy/Delay",
     "Delay between restart attempts (ns|us|ms|s|m|h) (default 5s)"},
    {"--restart-max-attempts", Takes::number, "/RestartPolicy/MaxAttempts",
     "Maximum number of restarts before giving up"},
    {"--restart-window", Takes::duration, "/RestartPolicy/Window",
     "Window used to evaluate the restart policy (ns|us|ms|s|m|h)"},
};

constexpr OptionRow kServiceOptions[] = {
    {"--endpoint-mode", Takes::text, "/EndpointSpec/Mode", "Endpoint mode (vip or dnsrr)"},
    {"--update-parallelism", Takes::number, "/UpdateConfig/Parallelism",
     "Maximum number of tasks in one update step (0: all at once)"},
    {"--update-delay", Takes::duration, "/UpdateConfig/Delay",
     "Delay between task updates (ns|us|ms|s|m|h)"},
    {"--update-monitor", Takes::duration, "/UpdateConfig/Monitor",
     "Duration after each task update to monitor for failure"},
    {"--update-max-failure-ratio", Takes::ratio, "/UpdateConfig/MaxFailureRatio",
     "Failure rate to tolerate during update"},
    {"--update-failure-action", Takes::text, "/UpdateConfig/FailureAction",
     "Action on update failure (\"pause\", \"continue\", \"rollback\")"},
    {"--update-order", Takes::text, "/UpdateConfig/Order",
     "Order of update (\"start-first\", \"stop-first\")"},
    {"--rollback-parallelism", Takes::number, "/RollbackConfig/Parallelism",
     "Maximum number of tasks in one rollback step (0: all at once)"},
    {"--rollback-delay", Takes::duration, "/RollbackConfig/Delay",
     "Delay between task rollbacks (ns|us|ms|s|m|h)"},
    {"--rollback-monitor", Takes::duration, "/RollbackConfig/Monitor",
     "Duration after each task rollback to monitor for failure"},
    {"--rollback-max-failure-ratio", Takes::ratio, "/RollbackConfig/MaxFailureRatio",
     "Failure rate to tolerate during rollback"},
    {"--rollback-failure-action", Takes::text, "/RollbackConfig/FailureAction",
     "Action on rollback failure (\"pause\", \"continue\")"},
    {"--rollback-order", Takes::text, "/RollbackConfig/Order",
     "Order of rollback (\"start-first\", \"stop-first\")"},
};

constexpr OptionRow kCreateOnlyOptions[] = {
    {"--name", Takes::text, "/Name", "Service name"},
    {"--mode", Takes::text, "/Mode",
     "Service mode (\"replicated\", \"global\", \"replicated-job\", \"global-job\")", "string",
     &parse_mode},
};

// The options that only `service update` has. Paths are relative to /TaskTemplate/ContainerSpec.
constexpr OptionRow kUpdateOnlyOptions[] = {
    {"--image", Takes::text, "/Image", "Service image tag", "string", &parse_image},
    {"--args", Takes::text, "/Args", "Service command args", "command", &parse_command_line},
};

// --- options that can be repeated

Result<Json> parse_label(const std::string& label) {
  SKEP_TRY(check_label(label));
  return Json(label);
}

Result<Json> parse_variable(const std::string& variable) {
  if (!variable.empty() && variable.front() != '=') return Json(resolved_variable(variable));
  return fail(ErrorKind::invalid,
              "invalid environment variable: " + variable + "; expected NAME=VALUE or NAME");
}

// Parses a placement preference, such as "spread=node.labels.zone".
Result<Json> parse_preference(const std::string& text) {
  const size_t equals = text.find('=');
  if (equals == std::string::npos || text.find('=', equals + 1) != std::string::npos) {
    return fail(ErrorKind::invalid,
                "placement preference must be of the format \"<strategy>=<arg>\"");
  }
  const std::string strategy = text.substr(0, equals);
  if (strategy != "spread") {
    return fail(ErrorKind::invalid,
                "unsupported placement preference " + strategy + " (only spread is supported)");
  }
  return Json{{"Spread", {{"SpreadDescriptor", text.substr(equals + 1)}}}};
}

// Parses a generic resource, such as "gpu=2".
Result<Json> parse_generic_resource(const std::string& text) {
  const size_t equals = text.find('=');
  const auto count = model::parse_number<int64_t>(text.substr(equals + 1));
  if (equals == text.npos || !count)
    return fail(ErrorKind::invalid, "'" + text + "' is not KIND=NUMBER");
  return Json{{"DiscreteResourceSpec", {{"Kind", text.substr(0, equals)}, {"Value", *count}}}};
}

// Key functions: each returns the name by which an -add or -rm option matches a list item.
constexpr auto kByText = [](const Json& item) { return text_at(item, ""); };
constexpr auto kByVariable = [](const Json& item) {
  return kByText(item).substr(0, kByText(item).find('='));
};
constexpr auto kByName = [](const Json& item) { return text_at(item, "/Name"); };
constexpr auto kByTarget = [](const Json& item) { return text_at(item, "/Target"); };
constexpr auto kByKind = [](const Json& item) {
  return text_at(item, "/DiscreteResourceSpec/Kind");
};
constexpr auto kBySpread = [](const Json& item) {
  return "spread=" + text_at(item, "/Spread/SpreadDescriptor");
};

// Removes and adds items in `list`: a list or map of the spec, or null if the spec has none yet.
using EditList = Status (*)(const Strings& removed, const std::vector<Json>& added, Json& list);

Status append_items(const Strings&, const std::vector<Json>& added, Json& list) {
  for (const Json& item : added) list.push_back(item);
  return {};
}

template <auto name_of>
Status edit_items(const Strings& removed, const std::vector<Json>& added, Json& list) {
  change_list(list, removed, added, name_of);
  return {};
}

Status edit_pairs(const Strings& removed, const std::vector<Json>& added, Json& object) {
  for (const std::string& name : object.is_object() ? removed : Strings()) object.erase(name);
  for (const Json& pair : added) add_pairs(object, {kByText(pair)});
  return {};
}

Status edit_hosts(const Strings& removed, const std::vector<Json>& added, Json& hosts) {
  hosts = without_hosts(array_at(hosts, "").get<Strings>(), removed);
  return edit_items<kByText>({}, added, hosts);
}

Status edit_mounts(const Strings& removed, const std::vector<Json>& added, Json& mounts) {
  std::set<std::string> targets;
  for (const Json& mount : added) {
    if (!targets.insert(kByTarget(mount)).second) {
      return fail(ErrorKind::invalid,
                  "duplicate mount target; give each mount a target of its own");
    }
  }
  change_list(mounts, removed, added, kByTarget);
  // Sort the mounts as the docker CLI does on every update. Otherwise a later `docker service
  // update`, even of just the replica count, would reorder them, which would look like a change to
  // the mounts.
  std::stable_sort(mounts.begin(), mounts.end(), [&](const Json& a, const Json& b) {
    return std::pair(text_at(a, "/Source"), kByTarget(a)) <
           std::pair(text_at(b, "/Source"), kByTarget(b));
  });
  return {};
}

// An option that is --NAME for `create`, and --NAME-add and --NAME-rm for `update`.
struct ListOption {
  const char* names;
  const char* placeholder;  // in the --help of `create`
  const char* path;         // a JSON pointer into the ServiceSpec
  const char* about;        // the help text for `create`
  const char* item;         // ends the help texts "Add or update" and "Remove" of `update`
  ParseValue parse = &text_value;
  EditList on_update = &edit_items<kByText>;
  EditList on_create = &append_items;
};

constexpr ListOption kListOptions[] = {
    {"-l,--label", "list", "/Labels", "Service labels", "a service label", &parse_label,
     &edit_pairs, &edit_pairs},
    {"-e,--env", "list", "/TaskTemplate/ContainerSpec/Env", "Set environment variables",
     "an environment variable", &parse_variable, &edit_items<kByVariable>,
     &edit_items<kByVariable>},
    {"--container-label", "list", "/TaskTemplate/ContainerSpec/Labels", "Container labels",
     "a container label", &parse_label, &edit_pairs, &edit_pairs},
    {"--group", "list", "/TaskTemplate/ContainerSpec/Groups",
     "Set supplementary user groups for the container", "a supplementary user group"},
    {"--sysctl", "list", "/TaskTemplate/ContainerSpec/Sysctls", "Sysctl options", "a Sysctl option",
     &text_value, &edit_pairs, &edit_pairs},
    {"--dns", "list", "/TaskTemplate/ContainerSpec/DNSConfig/Nameservers", "Set custom DNS servers",
     "a custom DNS server", &parse_name_server},
    {"--dns-option", "list", "/TaskTemplate/ContainerSpec/DNSConfig/Options", "Set DNS options",
     "a DNS option"},
    {"--dns-search", "list", "/TaskTemplate/ContainerSpec/DNSConfig/Search",
     "Set custom DNS search domains", "a custom DNS search domain", &parse_search_domain},
    {"--host", "list", "/TaskTemplate/ContainerSpec/Hosts",
     "Set one or more custom host-to-IP mappings (host:ip)",
     "a custom host-to-IP mapping (\"host:ip\")", &parse_host, &edit_hosts},
    {"--ulimit", "ulimit", "/TaskTemplate/ContainerSpec/Ulimits", "Ulimit options",
     "a ulimit option", &parse_ulimit, &edit_items<kByName>},
    {"--mount", "mount", "/TaskTemplate/ContainerSpec/Mounts",
     "Attach a filesystem mount to the service", "a mount, known by its target path", &parse_mount,
     &edit_mounts},
    {"--constraint", "list", "/TaskTemplate/Placement/Constraints", "Placement constraints",
     "a placement constraint"},
    {"--placement-pref", "pref", "/TaskTemplate/Placement/Preferences",
     "Add a placement preference", "a placement preference", &parse_preference,
     &edit_items<kBySpread>},
    {"--generic-resource", "list", "/TaskTemplate/Resources/Reservations/GenericResources",
     "Reserve a generic resource (kind=number)", "a generic resource, known by its kind",
     &parse_generic_resource, &edit_items<kByKind>, &edit_items<kByKind>},
};

}  // namespace

void ServiceOptions::declare_lists(const Command& command, For use) {
  const auto add = [&](ListChange& into, const std::string& names, std::string_view placeholder,
                       const std::string& about, const std::string& item, auto parse) {
    // Only validates the value. It is parsed again when it is applied.
    const Check check = [parse](const std::string& text) -> Status {
      SKEP_TRY(parse(text));
      return {};
    };
    if (use == For::create) return command.list(names, into.add, placeholder, about, check);
    const std::string name = names.substr(names.find("--"));
    command.list(name + "-add", into.add, "list", "Add or update " + item, check);
    const char* const key = name == "--publish" ? ", known by the container's port" : "";
    command.list(name + "-rm", into.remove, "list", "Remove " + item + key);
  };
  for (const ListOption& row : kListOptions)
    add(lists_[row.path], row.names, row.placeholder, row.about, row.item, row.parse);
  add(networks, "--network", "network", "Network attachments", "a network",
      &parse_network_attachment);
  add(ports_, "-p,--publish", "port", "Publish a port as a node port", "a published port",
      &parse_published_ports);
  for (size_t i = 0; i < files.size(); ++i) {
    const std::string type(model::kFileKinds[i]->noun);
    add(files[i], "--" + type, type, "Give the service a " + type, "a " + type,
        &parse_file_reference);
  }
  command.list("--cap-add", cap_add_, "list", "Add Linux capabilities");
  command.list("--cap-drop", cap_drop_, "list", "Drop Linux capabilities");
}

void ServiceOptions::declare(const Command& command, For use) {
  values_.declare(command, kContainerOptions, "/TaskTemplate/ContainerSpec");
  values_.declare(command, kTaskOptions, "/TaskTemplate");
  values_.declare(command, kServiceOptions);
  declare_lists(command, use);
  if (use == For::create) {
    values_.declare(command, kCreateOnlyOptions);
    command.list("--env-file", env_files_, "list", "Read in a file of environment variables");
  } else {
    values_.declare(command, kUpdateOnlyOptions, "/TaskTemplate/ContainerSpec");
    command.flag("--force", force_, "Force update even if no changes require it");
    command.number("--canary", canary, "Update only this many tasks, until `promote` or `abort`");
    command.flag("--rollback", rollback, "Rollback to previous specification");
  }
  command.number("--replicas", replicas_, "Number of tasks");
  command.number("--max-concurrent", max_concurrent_,
                 "Number of job tasks to run concurrently (default equal to --replicas)");
  command.number("--replicas-max-per-node", replicas_max_per_node_,
                 "Maximum number of tasks per node (default 0 = unlimited)");
  command.text("--health-cmd", health_cmd_, "string", "Command to run to check health");
  command.flag("--no-healthcheck", no_healthcheck_, "Disable any container-specified HEALTHCHECK");
  command.flag("-d,--detach", detach,
               "Exit immediately instead of waiting for the service to converge");
  command.flag("-q,--quiet", quiet, "Suppress progress output");
  command.flag("--with-registry-auth", with_registry_auth,
               "Send registry authentication details to swarm agents");
  command.flag("--no-resolve-image", no_resolve_image,
               "Do not query the registry to resolve image digest and supported platforms");
  command.unbuilt("--credential-spec", "credential-spec", "credential specs");
}

// Fills in docker's defaults when an option creates a restart, update or rollback policy. An absent
// field would read as 0, which means "all at once" for Parallelism and "don't watch" for Monitor.
void ServiceOptions::apply_defaults(Json& spec) const {
  const auto start = [&](const char* path, const Json& defaults) {
    if (!values_.sets(path) || value_at(spec, path).is_object()) return;
    spec[Json::json_pointer(path)] = defaults;
  };
  const Json restart = {{"Condition", "any"}, {"Delay", 5 * kNsPerSecond}, {"MaxAttempts", 0}};
  const Json update = {{"Parallelism", 1}, {"Monitor", 5 * kNsPerSecond}, {"MaxFailureRatio", 0}};
  start("/TaskTemplate/RestartPolicy", restart);
  start("/UpdateConfig", update);
  start("/RollbackConfig", update);
}

Status ServiceOptions::apply_health_check(Json& container) const {
  const bool any = health_cmd_ || values_.sets("/TaskTemplate/ContainerSpec/Healthcheck");
  const Json disabled = Json::array({"NONE"});
  if (no_healthcheck_.value_or(false)) {
    if (any) return fail(ErrorKind::invalid, "--no-healthcheck conflicts with --health-* options");
    container["Healthcheck"] = {{"Test", disabled}};
  }
  if (!any) return {};
  Json& check = container["Healthcheck"];
  // Any health option enables a disabled check again. Without --health-cmd, the image's command is
  // used.
  if (check["Test"].is_null() || check["Test"] == disabled || health_cmd_) check.erase("Test");
  if (health_cmd_ && !health_cmd_->empty())
    check["Test"] = Json::array({"CMD-SHELL", *health_cmd_});
  return {};
}

Result<Json> ServiceOptions::make_spec(const Strings& arguments) const {
  Json container;
  SKEP_TRY_ASSIGN(container["Image"], parse_image(arguments[0]));
  if (arguments.size() > 1) container["Args"] = Strings(arguments.begin() + 1, arguments.end());
  for (const std::string& file : env_files_) {
    SKEP_TRY_ASSIGN(const Strings variables, variables_of_file(file));
    const std::vector<Json> added(variables.begin(), variables.end());
    if (!added.empty()) change_list(container["Env"], {}, added, kByVariable);
  }
  Json spec = {{"Name", ""}, {"Labels", Json::object()}};
  spec["Mode"]["Replicated"] = Json::object();
  spec["TaskTemplate"]["ContainerSpec"] = container;
  for (const std::string& text : networks.add) {
    SKEP_TRY_ASSIGN(spec["TaskTemplate"]["Networks"].emplace_back(),
                    parse_network_attachment(text));
  }
  SKEP_TRY(apply(spec, For::create));
  return spec;
}

Status ServiceOptions::edit_spec(Json& spec) const {
  if (force_)
    spec["TaskTemplate"]["ForceUpdate"] = integer_at(spec, "/TaskTemplate/ForceUpdate") + 1;
  return apply(spec, For::update);
}

Status ServiceOptions::apply(Json& spec, For use) const {
  for (const ListOption& row : kListOptions) {
    const ListChange& change = lists_.at(row.path);
    if (change.empty()) continue;
    std::vector<Json> added;
    for (const std::string& text : change.add) {
      SKEP_TRY_ASSIGN(added.emplace_back(), row.parse(text));
    }
    Json list = value_at(spec, row.path);
    SKEP_TRY((use == For::create ? row.on_create : row.on_update)(change.remove, added, list));
    if (!list.is_null()) spec[Json::json_pointer(row.path)] = std::move(list);
  }
  SKEP_TRY(edit_ports(ports_, spec));
  Json& task = spec["TaskTemplate"];  // invalid once the spec gets another field
  change_capabilities(task["ContainerSpec"], cap_add_, cap_drop_);
  SKEP_TRY(apply_health_check(task["ContainerSpec"]));
  if (replicas_max_per_node_) task["Placement"]["MaxReplicas"] = *replicas_max_per_node_;
  apply_defaults(spec);
  SKEP_TRY(values_.apply(spec));
  return apply_mode(spec);
}

Status ServiceOptions::apply_mode(Json& spec) const {
  const auto is = [&](const std::string& mode) {
    return value_at(spec, "/Mode/" + mode).is_object();
  };
  const auto only_replicated = [](const std::string& option) {
    return fail(ErrorKind::invalid,
                option + " can only be used with replicated or replicated-job mode");
  };
  if (replicas_ && !set_replicas(spec, *replicas_)) return only_replicated("replicas");
  if (replicas_max_per_node_.value_or(0) > 0 && (is("Global") || is("GlobalJob"))) {
    return only_replicated("replicas-max-per-node");
  }
  if ((is("ReplicatedJob") || is("GlobalJob")) &&
      (values_.sets("/UpdateConfig") || values_.sets("/RollbackConfig"))) {
    return fail(ErrorKind::invalid,
                "update and rollback configuration is not supported for jobs; leave out the "
                "--update-* and --rollback-* flags");
  }
  if (is("ReplicatedJob")) {
    Json& job = spec["Mode"]["ReplicatedJob"];
    if (replicas_ && !job.contains("MaxConcurrent")) job["MaxConcurrent"] = *replicas_;
    if (max_concurrent_) job["MaxConcurrent"] = *max_concurrent_;
  } else if (max_concurrent_) {
    return fail(ErrorKind::invalid, "max-concurrent can only be used with replicated-job mode");
  }
  return {};
}

bool set_replicas(Json& spec, uint64_t count) {
  if (value_at(spec, "/Mode/Replicated").is_object()) {
    spec["Mode"]["Replicated"]["Replicas"] = count;
  } else if (value_at(spec, "/Mode/ReplicatedJob").is_object()) {
    spec["Mode"]["ReplicatedJob"]["TotalCompletions"] = count;
  } else {
    return false;
  }
  return true;
}

std::string resolved_variable(const std::string& variable) {
  if (variable.find('=') != std::string::npos) return variable;
  const char* value = std::getenv(variable.c_str());
  if (value == nullptr) return variable;
  return variable + "=" + value;
}

Result<Strings> variables_of_file(const std::string& path) {
  SKEP_TRY_ASSIGN(const auto lines, read_variables_file(path, model::Dialect::docker));
  Strings variables;
  for (const model::Assignment& one : lines) {
    // As in docker, skip a line that has only a name, unless our environment gives it a value.
    std::string variable = one.value ? one.name + "=" + *one.value : resolved_variable(one.name);
    if (variable.find('=') != std::string::npos) variables.push_back(std::move(variable));
  }
  return variables;
}

Result<Json> parse_log_driver(const std::string& name) {
  return Json{{"Name", name}};
}

}  // namespace skep::cli
