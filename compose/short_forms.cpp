// Expands Compose's short syntax (e.g. "8080:80") for mounts, devices, hosts, commands and ports.
// SPDX-License-Identifier: Apache-2.0
#include "compose/short_forms.hpp"

#include <utility>

#include "core/base/text.hpp"
#include "core/rules/host_grants.hpp"

namespace skep::compose {
namespace {

constexpr size_t kHostBytesMax = 512;  // a name and an address

// For each schema type, the keys that a bare value sets: `build: .` means `build: {context: .}`.
constexpr std::pair<std::string_view, std::string_view> kShortKeys[] = {
    {"build", "context"}, {"env_file", "path"}, {"extends", "service"},
    {"file", "source"},   {"include", "path"},  {"ulimit", "soft hard"}};

// Turns a scalar node into an empty map, and returns the scalar's text. The caller parses that
// short form, and fills the map with the keys of the long form.
std::string open_up(Node& node) {
  node.kind = Node::Kind::map;
  return std::exchange(node.text, {});
}

Status make_list(Node& node, const std::vector<std::string>& texts) {
  if (texts.size() > kChildrenMax) return node.at.refuse("this has too many entries");
  node = {.kind = Node::Kind::list, .at = node.at, .key = node.key, .tag = node.tag};
  for (const std::string& text : texts) node.children.push_back({Node::Kind::text, text, node.at});
  return {};
}

// Expands [SOURCE:]TARGET[:OPTION,...].
Status expand_mount(Node& node, std::set<std::string>& warnings) {
  const std::string text = open_up(node);
  const std::vector<std::string> parts = split(text, ':');
  const std::string source = parts.size() > 1 ? parts[0] : "";
  if (parts.size() > 3 || parts[0].empty() || (parts.size() > 1 && parts[1].empty()))
    return node.at.refuse("'" + text + "' isn't SOURCE:TARGET:OPTIONS; is a variable missing?");
  node.fill("type", source.find_first_of("./~") == 0 ? "bind" : "volume");
  node.fill("source", source);
  node.fill("target", parts[source.empty() ? 0 : 1]);
  std::string unknown;
  for (const std::string& option : split(parts.size() > 2 ? parts[2] : "", ',')) {
    if (is_among(option, "ro rw")) {
      node.erase("read_only");
      node.fill("read_only", option == "ro" ? "true" : "false");
    } else if (option == "nocopy") {
      node.member("volume").fill("nocopy", "true");
    } else if (is_among(option, "z Z")) {
      node.member("bind").fill("selinux", option);
    } else if (is_among(option, "private rprivate shared rshared slave rslave")) {
      node.member("bind").fill("propagation", option);
    } else if (!option.empty() && !is_among(option, "cached delegated consistent")) {  // for macOS
      model::append_item(unknown, ",", option);
      const std::string word = model::lower_case(model::trimmed(option));
      node.was_misspelt |=
          word.starts_with("ro") || is_among(word, "r r0 readonly read-only read_only");
    }
  }
  if (!unknown.empty())
    warnings.insert(
        node.at.say("the mount option " + unknown + " is unknown, and ignored as in Compose"));
  return {};
}

// Expands SOURCE[:TARGET][:PERMISSIONS].
Status expand_device(Node& node) {
  const std::string text = open_up(node);
  std::vector<std::string> parts =
      model::is_cdi_name(text) ? std::vector{text} : split(text, ':');  // a MIG's name has a colon
  if (parts.size() < 2 || parts[1].find('/') != 0) parts.insert(parts.begin(), parts[0]);
  if (parts.size() > 3) return node.at.refuse("a device is SOURCE:TARGET:PERMISSIONS");
  node.fill("source", parts[0]);
  node.fill("target", parts[1]);
  node.fill("permissions", parts.size() > 2 ? parts[2] : "rwm");
  return {};
}

// Turns the map or list of extra_hosts into a list of NAME=ADDRESS.
Status expand_hosts(Node& node) {
  if (node.is_scalar()) return node.at.refuse(node.key + " must be a map or a list");
  std::vector<std::string> hosts;
  for (const Node& entry : node) {
    for (const Node& one : entry.kind == Node::Kind::list ? entry.children : std::vector{entry}) {
      std::string text = (node.kind == Node::Kind::map ? entry.key + "=" : "") + one.text;
      const size_t separator = text.find_first_of("=:");
      if (separator > 255) return one.at.refuse("a host is NAME=ADDRESS");
      if (text.size() > kHostBytesMax) return one.at.refuse("this value is too long");
      if (hosts.size() == kChildrenMax) return node.at.refuse("this has too many entries");
      text[separator] = '=';
      std::erase_if(text, [](char c) { return c == '[' || c == ']'; });
      hosts.push_back(std::move(text));
    }
  }
  return make_list(node, hosts);
}

// Removes the last field from `text`, and returns it.
std::string last_field(std::string& text, char separator) {
  const size_t at = text.rfind(separator);
  std::string field = text.substr(at + 1);
  text.resize(at == text.npos ? 0 : at);
  return field;
}

}  // namespace

Status expand_short_form(Node& node, std::string_view type, std::set<std::string>& warnings) {
  if (type == "hosts") return expand_hosts(node);
  if (node["external"].kind == Node::Kind::map) {  // version 3.4 and older
    node.fill("name", node.erase("external")["name"].text);
    node.fill("external", "true");
  }
  if (!node.is_scalar()) return {};
  if (type == "mount") return expand_mount(node, warnings);
  if (type == "device") return expand_device(node);
  if (type == "test") return make_list(node, {"CMD-SHELL", node.text});
  if (type == "command") {
    const Result<std::vector<std::string>> words = model::shell_words(node.text);
    return words ? make_list(node, *words)
                 : node.at.refuse("in " + node.key + ", " + words.error().message);
  }
  for (const auto& [known, keys] : kShortKeys) {
    if (type != known) continue;
    const std::string text = open_up(node);
    for (const std::string& key : split(keys, ' ')) node.fill(key, text);
  }
  return {};
}

// A port's short form is [[ADDRESS:]PUBLISHED:]TARGET[/PROTOCOL].
Status expand_ports(Node& list, Budget& budget) {
  for (Node& entry : std::exchange(list.children, {})) {
    if (!entry.is_scalar()) {
      list.children.push_back(std::move(entry));
      continue;
    }
    std::string rest = entry.text;
    const std::string protocol =
        rest.find('/') == rest.npos ? "" : model::lower_case(last_field(rest, '/'));
    const auto targets = parse_port_range(last_field(rest, ':'));
    const std::string published = last_field(rest, ':');
    const auto outer = published.empty() ? targets : parse_port_range(published);
    const int more = targets ? targets->second - targets->first : 0;
    if (!targets || !outer || (more > 0 && outer->second - outer->first != more))
      return entry.at.refuse("'" + entry.text + "' isn't a port such as 8080:80");
    if (list.children.size() + static_cast<size_t>(more) >= kChildrenMax)
      return entry.at.refuse("these are too many ports to publish; use network_mode: host");
    std::erase_if(rest, [](char c) { return c == '[' || c == ']'; });
    for (int i = 0; i <= more; ++i) {
      Node& port = list.children.emplace_back(Node{.at = entry.at});
      port.fill("host_ip", rest);
      port.fill("target", std::to_string(targets->first + i));
      port.fill("published",
                more == 0 || published.empty() ? published : std::to_string(outer->first + i));
      port.fill("protocol", protocol);
      SKEP_TRY(budget.spend_on_copy(entry.at, port));
    }
  }
  for (Node& port : list.children) {  // these defaults are set early, because a merge compares them
    if (port.kind != Node::Kind::map) continue;
    port.fill("protocol", "tcp");
    port.fill("mode", "ingress");
  }
  return {};
}

std::optional<std::pair<int, int>> parse_port_range(const std::string& text) {
  if (text.size() > sizeof "65535-65535") return std::nullopt;
  const std::vector<std::string> ends = split(text, '-');
  for (const std::string& end : ends) {
    if (end.empty() || end.size() > 5 || end.find_first_not_of("0123456789") != end.npos)
      return std::nullopt;
  }
  const int first = std::stoi(ends.front()), last = std::stoi(ends.back());
  if (ends.size() > 2 || first > last || last > 65535) return std::nullopt;
  return std::pair(first, last);
}

}  // namespace skep::compose
