// The Compose Specification's schema (kTypes), and the code that checks and normalises files by it.
//
// Each entry of kTypes lists a map's keys, as KEY:TYPE or, for text, just KEY. A TYPE is one of:
//
//   a name in kTypes     a map with those keys, or its short form (short_forms.hpp)
//   *TYPE                a list; a single value stands for a list of one
//   %TYPE                a map with any keys, or a list of KEY=VALUE
//   a|b                  one of those words
//   long                 text that may be as long as a file
//   text, path, flag, int, real, cpus, size, duration, mode, command, test, hosts, any
// SPDX-License-Identifier: Apache-2.0
#include "compose/schema.hpp"

#include <cmath>
#include <utility>

#include "compose/load.hpp"
#include "compose/short_forms.hpp"
#include "compose/yaml.hpp"
#include "core/base/text.hpp"
#include "core/base/units.hpp"

namespace skep::compose {
namespace {

constexpr size_t kValueBytesMax = 4096;          // the limit of a path on Linux
constexpr size_t kCommandBytesMax = 128 * 1024;  // the limit of one argument on Linux

constexpr std::pair<std::string_view, std::string_view> kTypes[] = {
    {"project",
     "version name include:*include services:%service networks:%network volumes:%volume "
     "secrets:%secret configs:%config models:any"},
    {"include", "path:*path env_file:*path project_directory:path"},
    {"service",
     "annotations:%text attach:flag blkio_config:any build:build cap_add:*text cap_drop:*text "
     "cgroup:host|private cgroup_parent command:command configs:*file container_name cpu_count:int "
     "cpu_percent:int cpu_period:int cpu_quota:int cpu_rt_period:any cpu_rt_runtime:any "
     "cpu_shares:int cpus:cpus cpuset credential_spec:any depends_on:%dependency deploy:deploy "
     "develop:any device_cgroup_rules:*text devices:*device dns:*text dns_opt:*text "
     "dns_search:*text domainname entrypoint:command env_file:*env_file environment:%long "
     "expose:*text extends:extends external_links:*text extra_hosts:hosts gpus:any group_add:*text "
     "healthcheck:healthcheck hostname image init:flag ipc isolation label_file:*env_file "
     "labels:%long links:*text logging:logging mac_address mem_limit:size mem_reservation:size "
     "mem_swappiness:int memswap_limit:size models:any network_mode networks:%attachment "
     "oom_kill_disable:flag oom_score_adj:int pid pids_limit:int platform ports:*port "
     "post_start:any pre_start:any pre_stop:any privileged:flag profiles:*text provider:any "
     "pull_policy pull_refresh_after read_only:flag restart runtime scale:int secrets:*file "
     "security_opt:*long shm_size:size stdin_open:flag stop_grace_period:duration stop_signal "
     "storage_opt:any sysctls:%text tmpfs:*text tty:flag ulimits:%ulimit use_api_socket:flag user "
     "userns_mode uts volume_driver volumes:*mount volumes_from:*text working_dir"},
    {"attachment",
     "aliases:*text interface_name ipv4_address ipv6_address link_local_ips:*text "
     "mac_address driver_opts:%text priority:int gw_priority:int"},
    {"build",
     "context:path dockerfile dockerfile_inline:long entitlements:*text args:%long ssh:%text "
     "labels:%text cache_from:*text cache_to:*text no_cache:flag no_cache_filter:*text "
     "additional_contexts:%path network provenance sbom pull:flag target shm_size:size "
     "extra_hosts:hosts isolation privileged:flag secrets:*file tags:*text ulimits:%ulimit "
     "platforms:*text"},
    {"dependency",
     "condition:service_started|service_healthy|service_completed_successfully "
     "restart:flag required:flag"},
    {"device", "source target permissions"},
    {"env_file", "path:path format:raw|dotenv required:flag"},
    {"extends", "service file:path"},
    {"file", "source target uid gid mode:mode"},
    {"healthcheck",
     "disable:flag test:test interval:duration timeout:duration retries:int "
     "start_period:duration start_interval:duration"},
    {"logging", "driver options:%text"},
    {"mount",
     "type:bind|volume|tmpfs|cluster|npipe|image source target read_only:flag consistency "
     "bind:bind volume:volume_mount tmpfs:tmpfs image:any"},
    {"bind",
     "propagation create_host_path:flag recursive:enabled|disabled|writable|readonly selinux:z|Z"},
    {"volume_mount", "labels:%text nocopy:flag subpath"},
    {"tmpfs", "size:size mode:int"},
    {"port",
     "name mode:ingress|host host_ip target:int published protocol:tcp|udp|sctp app_protocol"},
    {"ulimit", "soft:int hard:int"},
    {"deploy",
     "mode:replicated|global|replicated-job|global-job endpoint_mode:vip|dnsrr replicas:int "
     "labels:%long update_config:update rollback_config:update resources:resources "
     "restart_policy:restart placement:placement"},
    {"update",
     "parallelism:int delay:duration failure_action:pause|continue|rollback monitor:duration "
     "max_failure_ratio:real order:start-first|stop-first"},
    {"resources", "limits:limits reservations:reservations"},
    {"limits", "cpus:cpus memory:size pids:int"},
    {"reservations", "cpus:cpus memory:size generic_resources:*generic devices:any"},
    {"generic", "discrete_resource_spec:discrete"},
    {"discrete", "kind value:int"},
    {"restart", "condition delay:duration max_attempts:int window:duration"},
    {"placement", "constraints:*text preferences:*preference max_replicas_per_node:int"},
    {"preference", "spread"},
    {"network",
     "name external:flag labels:%text driver driver_opts:%text ipam:ipam internal:flag "
     "enable_ipv4:flag enable_ipv6:flag attachable:flag"},
    {"ipam", "driver config:*subnet options:%text"},
    {"subnet", "subnet ip_range gateway aux_addresses:%text"},
    {"volume", "name external:flag labels:%text driver driver_opts:%text x-cluster-spec:any"},
    {"secret",
     "name external:flag labels:%text file:path environment template_driver driver "
     "driver_opts:%text"},
    {"config",
     "name external:flag labels:%text file:path environment template_driver content:long"},
};

// Maps each key of `type` to the key's own type. Returns nullptr if `type` isn't in the table.
const Variables* members_of(std::string_view type) {
  static const auto kMembers = [] {
    std::map<std::string_view, Variables> all;
    for (const auto& [name, fields] : kTypes) {
      for (const std::string& field : split(fields, ' ')) {
        const std::vector<std::string> parts = split(field + ":text", ':');
        all[name][parts[0]] = parts[1];
      }
    }
    return all;
  }();
  const auto found = kMembers.find(type);
  return found == kMembers.end() ? nullptr : &found->second;
}

tl::unexpected<Error> expected(const Node& node, const std::string& what) {
  return node.at.refuse((node.key.empty() ? "this entry" : node.key) + " must be " + what +
                        (node.is_scalar() ? ", not '" + node.text + "'" : ""));
}

Status decode_number(Node& node, std::string_view type) {
  // A quoted file mode, such as "644", is octal even without a leading 0.
  const bool octal = type == "mode" && node.kind == Node::Kind::text && !node.text.starts_with('0');
  const std::string text = literal_value((octal ? "0" : "") + node.text).value_or("");
  const std::optional<double> real = model::parse_number<double>(text);
  if (!real) return expected(node, "a number");
  const double amount = type == "cpus" ? std::round(*real * 1e9) : *real;
  if (std::abs(amount) > 9e18 || (type != "real" && amount != std::floor(amount)))
    return expected(node, "a whole number");
  if (type != "real") node.amount = static_cast<int64_t>(amount);
  node.kind = Node::Kind::literal;
  node.text = text;
  return {};
}

// Compose also has weeks and days, as in 1d12h.
Result<model::Nanoseconds> parse_duration_with_days(std::string_view text) {
  std::string in_hours;
  for (const auto& [unit, hours] : {std::pair('w', 7 * 24), {'d', 24}}) {
    std::string_view rest = text;
    const std::optional<double> count = model::take_number<double>(rest, std::chars_format::fixed);
    if (!count || !rest.starts_with(unit)) continue;
    in_hours += std::to_string(*count * hours) + "h";
    text = rest.substr(1);
  }
  return model::parse_duration(in_hours + std::string(text));
}

Status decode_scalar(Node& node, std::string_view type, const Scope& scope) {
  if (!node.is_scalar()) return expected(node, "a single value; quote it if it has ': ' in it");
  if (is_among(type, "int real cpus mode")) return decode_number(node, type);
  if (std::exchange(node.kind, Node::Kind::text) == Node::Kind::literal) {
    const std::string written = std::exchange(node.text, *literal_value(node.text));
    if (is_among(type, "text long") && written != node.text && node.key != "version")
      scope.warnings.insert(
          node.at.say(written + " is read as " + node.text + "; quote it to keep it"));
  }
  if (type == "flag") {
    const std::string word = model::lower_case(node.text);
    if (!is_among(word, "true yes y on false no n off")) return expected(node, "true or false");
    node.kind = Node::Kind::literal;
    node.text = is_among(word, "true yes y on") ? "true" : "false";
  } else if (type == "duration") {
    const Result<model::Nanoseconds> length = parse_duration_with_days(node.text);
    if (!length) return expected(node, "a duration such as 1m30s");
    node.amount = length->count();
    node.text = model::format_duration(*length);
  } else if (type == "size") {
    const Result<int64_t> bytes = node.text == "-1" ? -1 : model::parse_size(node.text);
    if (!bytes) return expected(node, "a size such as 512m");
    node.amount = *bytes;
    node.text = std::to_string(*bytes);
  } else if (type == "path") {
    if (node.text.find("://") != node.text.npos || node.text.starts_with("git@") ||
        node.text.starts_with("service:"))
      return {};
    node.was_relative = !node.text.starts_with('/') &&
                        !(node.text.starts_with('~') && scope.variables.contains("HOME"));
    node.text = scope.resolve(node.text);
    SKEP_TRY(scope.budget.spend(node.at, 0, node.text.size()));
  } else if (!is_among(type, "text long") && !is_among(node.text, replace_all(type, "|", " "))) {
    return expected(node, replace_all(type, "|", " or "));
  }
  return {};
}

Status decode_list(Node& node, std::string_view type, const Scope& scope) {
  if (node.kind == Node::Kind::map) return expected(node, "a list");
  if (node.is_scalar()) node.children = {Node{node.kind, std::exchange(node.text, {}), node.at}};
  node.kind = Node::Kind::list;
  std::erase_if(node.children, [](const Node& entry) { return entry.tag == Node::Tag::reset; });
  if (type == "port") SKEP_TRY(expand_ports(node, scope.budget));
  for (Node& entry : node.children) {
    if (!entry) return entry.at.refuse("this entry of " + node.key + " is empty");
    SKEP_TRY(decode(entry, type, scope));
  }
  return {};
}

Status decode_map(Node& node, std::string_view type, const Scope& scope) {
  const bool may_be_list = is_among(type, "text long path dependency attachment");
  if (node.kind == Node::Kind::list && may_be_list) {
    node.kind = Node::Kind::map;
    for (const Node& entry : std::exchange(node.children, {})) {
      if (!entry.is_scalar())
        return expected(entry, is_among(type, "text long path") ? "NAME=VALUE" : "a name");
      if (entry.text.empty()) continue;  // ${DEBUG:+A=1} gives an empty entry if DEBUG is unset
      const size_t equals = entry.text.find('=');
      Node value{.at = entry.at, .key = entry.text.substr(0, equals)};
      if (equals != entry.text.npos)
        value = {Node::Kind::text, entry.text.substr(equals + 1), entry.at, value.key};
      node.member(value.key) = value;
    }
  }
  if (node.kind != Node::Kind::map)
    return expected(node, may_be_list ? "a map or a list" : "a map");
  for (Node& field : node.children) {
    // Limit a name's length to bound memory: later stages copy the name wherever it is used.
    if (field.key.size() > kValueBytesMax) return field.at.refuse("this name is too long");
    SKEP_TRY(decode(field, type, scope));
  }
  return {};
}

}  // namespace

Status decode(Node& node, std::string_view type, const Scope& scope) {
  if (!node || type == "any") return {};
  if (type[0] == '*') return decode_list(node, type.substr(1), scope);
  if (type[0] == '%') return decode_map(node, type.substr(1), scope);
  if (node.text.size() > (type == "long"                   ? Disk::kFileBytesMax
                          : is_among(type, "command test") ? kCommandBytesMax
                                                           : kValueBytesMax))
    return node.at.refuse("this value is too long");
  SKEP_TRY(expand_short_form(node, type, scope.warnings));
  if (node.children.size() > kChildrenMax) return node.at.refuse("this has too many entries");
  if (is_among(type, "command test hosts")) {
    SKEP_TRY(scope.budget.spend_on_copy(node.at, node));
    return decode_list(node, "long", scope);
  }
  const Variables* fields = members_of(type);
  if (!fields) return decode_scalar(node, type, scope);
  if (node.kind != Node::Kind::map) return expected(node, "a map");
  std::erase_if(node.children, [&](const Node& field) {
    return (field.key.starts_with("x-") || field.key.starts_with('#')) &&
           !fields->contains(field.key);
  });
  for (Node& field : node.children) {
    const auto known = fields->find(field.key);
    if (known == fields->end()) {
      if (is_among(type, "port mount device") && !node["target"] && !node["source"] &&
          field.is_scalar() && suggestion(field.key, keys_of(type)).empty())
        return field.at.refuse("a space after the colon makes this a map; write \"" + field.key +
                               ":" + field.text + "\"");
      const bool is_service = type == "project" && (field["image"] || field["build"]);
      return field.at.refuse("unknown key " + field.key +
                             (is_service ? "; a service belongs under `services:`"
                                         : suggestion(field.key, keys_of(type))));
    }
    const bool is_bind_source = field.key == "source" && node["type"].text == "bind";
    if (is_bind_source && field.text.empty()) return expected(field, "a path");
    SKEP_TRY(decode(field, is_bind_source ? "path" : known->second, scope));
  }
  return {};
}

std::vector<std::string> keys_of(std::string_view type) {
  std::vector<std::string> keys;
  for (const auto& [key, inner] : *members_of(type)) keys.push_back(key);
  return keys;
}

std::string suggestion(const std::string& word, const std::vector<std::string>& known) {
  constexpr size_t kWordLengthMax = 64;  // the search is quadratic
  const auto near = model::nearest_word(word.substr(0, kWordLengthMax), known);
  return near ? "; did you mean " + *near + "?" : "";
}

}  // namespace skep::compose
