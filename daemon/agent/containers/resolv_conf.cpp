// Derives a container's resolv.conf from the node's.
// The file is parsed as libc does it: the last `search` or `domain` counts, and options add up.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/containers/resolv_conf.hpp"

#include <algorithm>
#include <iterator>
#include <sstream>

#include "core/base/text.hpp"
#include "core/rules/network_attachments.hpp"
#include "core/rules/networks.hpp"
#include "daemon/dns/records.hpp"
#include "sdk/os/files.hpp"

namespace skep::agent {
namespace {

using Words = std::vector<std::string>;

constexpr const char* kOwnResolver = "127.0.0.11";
constexpr const char* kStubResolver = "127.0.0.53";

struct Settings : model::DnsConfig {
  std::string other_lines;
};

Settings parse_settings(const std::string& text) {
  Settings settings;
  std::istringstream lines(text);
  for (std::string line; std::getline(lines, line);) {
    std::istringstream stream(line.substr(0, line.find_first_of("#;")));
    std::string keyword;
    stream >> keyword;
    const Words words(std::istream_iterator<std::string>(stream), {});
    if (words.empty()) continue;
    if (keyword == "nameserver") {
      settings.nameservers.push_back(words.front());
    } else if (keyword == "search" || keyword == "domain") {
      settings.search = words;
    } else if (keyword == "options") {
      settings.options.insert(settings.options.end(), words.begin(), words.end());
    } else {
      settings.other_lines += line + "\n";
    }
  }
  return settings;
}

// Whether this name server of the node is unreachable from a container: an IPv6 address, a loopback
// address, or 0.0.0.0, which libc treats as the local machine.
bool is_unreachable(const std::string& server) {
  return !model::Ipv4::parse(server).value_or(model::Ipv4()) || server.starts_with("127.");
}

bool is_bad_ndots(const std::string& option) {
  constexpr std::string_view kName = "ndots:";
  return option.starts_with(kName) &&
         (option == kName || option.find_first_not_of("0123456789", kName.size()) != option.npos);
}

// Selects skep's resolver. Defaults to ndots:0, so service names are tried before search domains.
// With another ndots, a domain of skep's own is searched first. Overriding that option instead would
// stop musl from searching at all.
void use_resolver(Settings& settings) {
  settings.nameservers = {kOwnResolver};
  std::erase_if(settings.options, is_bad_ndots);
  const auto is_ndots = [](const std::string& option) { return option.starts_with("ndots:"); };
  if (std::ranges::none_of(settings.options, is_ndots)) settings.options.push_back("ndots:0");
  const auto last = std::find_if(settings.options.rbegin(), settings.options.rend(), is_ndots);
  if (*last != "ndots:0" && !settings.search.empty())
    settings.search.insert(settings.search.begin(), std::string(dns::kOwnDomain));
}

std::string line_of(std::string keyword, const Words& words) {
  return words.empty() ? "" : keyword + " " + model::join(words, " ") + "\n";
}

}  // namespace

NodeResolver read_node_resolver(bool has_own) {
  return {os::read_or_empty("/etc/resolv.conf"),
          os::read_or_empty("/run/systemd/resolve/resolv.conf"), has_own};
}

ResolvConf task_resolv_conf(const model::TaskSpec& task, const NodeResolver& node) {
  Settings settings = parse_settings(node.file);
  const bool node_has_servers = !settings.nameservers.empty();
  if (!model::joins(task, model::kHostNetwork)) {
    if (settings.nameservers == Words{kStubResolver} && !node.behind_stub.empty())
      settings = parse_settings(node.behind_stub);
    std::erase_if(settings.nameservers, is_unreachable);
  }

  const model::DnsConfig own = task.container.dns.value_or(model::DnsConfig());
  if (!own.nameservers.empty()) settings.nameservers = own.nameservers;
  if (!own.search.empty()) settings.search = own.search;
  if (!own.options.empty()) settings.options = own.options;
  std::erase(settings.search, ".");  // stands for an empty list

  ResolvConf conf;
  conf.uses_resolver = !model::user_networks_of(task).empty() ||
                       (settings.nameservers.empty() && node_has_servers && node.has_own);
  if (conf.uses_resolver) use_resolver(settings);
  for (const std::string& server : settings.nameservers) conf.text += "nameserver " + server + "\n";
  conf.text += line_of("search", settings.search) + line_of("options", settings.options) +
               settings.other_lines;
  return conf;
}

}  // namespace skep::agent
