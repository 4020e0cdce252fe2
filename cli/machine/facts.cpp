// Parses a machine's survey and the API's nodes.
// SPDX-License-Identifier: Apache-2.0
#include "cli/machine/facts.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "core/base/base64.hpp"
#include "core/base/printable.hpp"
#include "core/base/text.hpp"
#include "core/rules/platforms.hpp"

namespace skep::cli::machine {
namespace {

// The names of bridges and tunnels for containers and virtual machines begin like this.
constexpr std::string_view kInnerInterfaces[] = {"docker", "br-",  "virbr", "lxdbr", "cni",
                                                 "podman", "skep", "skb",   "ski",   "skw"};

model::Ipv4 address_at(const std::vector<std::string>& words, size_t index) {
  return model::Ipv4::parse(index < words.size() ? words[index] : "").value_or(model::Ipv4());
}

}  // namespace

std::vector<std::string> values_of(std::string_view text, const std::string& key) {
  std::vector<std::string> values;
  for (const std::string& line : model::split(text, '\n')) {
    if (line.starts_with(key + "=")) values.push_back(line.substr(key.size() + 1));
  }
  return values;
}

std::string value_of(std::string_view text, const std::string& key) {
  const std::vector<std::string> values = values_of(text, key);
  return values.empty() ? "" : values.back();
}

Result<Facts> parse_facts(std::string_view survey, model::WallTime now) {
  const auto value = [&](const char* key) { return value_of(survey, key); };
  const std::optional<uint32_t> time_s = model::parse_number<uint32_t>(value("time"));
  Facts facts;
  facts.boot_id = value("boot");
  if (!time_s || facts.boot_id.empty())
    return fail(ErrorKind::invalid, "its answer is incomplete: check that it runs Linux");
  facts.clock_ahead = std::chrono::seconds(*time_s) -
                      std::chrono::floor<std::chrono::seconds>(now - model::WallTime());
  facts.hostname = value("hostname");
  facts.architecture = model::normal_architecture(value("machine"));
  facts.arrival = address_at(model::split(value("connection"), ' '), 2);
  for (const std::string& line : values_of(survey, "interface")) {
    const std::vector<std::string> words = model::split(line, ' ');
    const model::Ipv4 address = address_at(words, 1);
    const bool is_inner = std::ranges::any_of(
        kInnerInterfaces, [&](std::string_view start) { return line.starts_with(start); });
    if (address && (!is_inner || address == facts.arrival))
      facts.interfaces.push_back({words[0], address});
  }
  for (const std::string& port : values_of(survey, "port")) facts.ports.insert(port);
  facts.is_in_swarm = value("swarm") == "yes";
  facts.has_wireguard = value("wireguard") == "yes";
  facts.has_ca_certificates = value("ca_certificates") == "yes";
  if (value("installed") == "archive") facts.installed = Installed::archive;
  if (value("installed") == "package") facts.installed = Installed::package;
  facts.build = value("build");
  if (!value("state").empty()) facts.state = value("state");
  facts.node = value("node");
  facts.is_manager = value("manager") == "true";
  facts.certificate = model::from_base64(value("certificate")).value_or("");
  return facts;
}

Node parse_node(const Json& node) {
  const std::string hostname = text_at(node, "/Description/Hostname");
  const std::string address = text_at(node, "/ManagerStatus/Addr");
  return {.id = text_at(node, "/ID"),
          .name = hostname.empty() ? text_at(node, "/ID") : hostname,
          .version = text_at(node, "/Description/Engine/EngineVersion"),
          .ssh_target = text_at(node, "/Spec/SSHTarget"),
          .manager_address = address,
          .is_manager = !address.empty() || text_at(node, "/Spec/Role") == "manager",
          .is_reachable = text_at(node, "/ManagerStatus/Reachability") == "reachable" &&
                          !flag_at(node, "/Status/ShuttingDown"),
          .is_leader = flag_at(node, "/ManagerStatus/Leader"),
          .is_ready = text_at(node, "/Status/State") == "ready",
          .is_drained = text_at(node, "/Spec/Availability") == "drain",
          .is_absent = flag_at(node, "/Status/Left") || hostname.empty()};
}

const Node* find_node(const Nodes& nodes, const std::string& id) {
  const auto found = std::ranges::find(nodes, id, &Node::id);
  return found == nodes.end() ? nullptr : &*found;
}

Status refuse_if_any(const std::vector<std::string>& problems) {
  if (problems.empty()) return {};
  std::string lines;
  for (const std::string& one : problems) model::append_item(lines, "\n", model::printable(one));
  return fail(ErrorKind::precondition, lines);
}

}  // namespace skep::cli::machine
