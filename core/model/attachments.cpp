// Names and settings become paths in /proc/sys, so each part is checked character by character.
// SPDX-License-Identifier: Apache-2.0
#include "core/model/attachments.hpp"

#include <algorithm>
#include <set>

#include "core/model/networks.hpp"

namespace skep::model {
namespace {

constexpr size_t kInterfaceNameBytesMax = 15;  // the kernel's limit
constexpr std::string_view kPlainCharacters =
    "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-";

tl::unexpected<Error> wrong_attachment_option(const std::string& why) {
  return fail(ErrorKind::invalid, "TaskTemplate.Networks.DriverOpts: " + why);
}

bool is_plain_word(std::string_view text) {
  return !text.empty() && text.find_first_not_of(kPlainCharacters) == std::string_view::npos;
}

std::vector<std::string> parts_between(const std::string& text, char separator) {
  std::vector<std::string> parts(1);
  for (const char c : text) {
    if (c == separator) {
      parts.emplace_back();
    } else {
      parts.back() += c;
    }
  }
  return parts;
}

// Adds "net.ipv4.conf.IFNAME.forwarding=1". Docker's client sends the placeholder in lower case.
Status add_interface_sysctl(const std::string& text, TaskInterface& interface) {
  const size_t equals = std::min(text.find('='), text.size());
  const std::vector<std::string> key = parts_between(text.substr(0, equals), '.');
  if (equals + 1 >= text.size() || key.size() != 5 || key[0] != "net" ||
      (key[1] != "ipv4" && key[1] != "ipv6" && key[1] != "mpls") ||
      (key[3] != "IFNAME" && key[3] != "ifname") || !std::ranges::all_of(key, is_plain_word)) {
    return wrong_attachment_option("'" + text.substr(0, 200) +
                                   "' is not a sysctl of the form net.ipv4.conf.IFNAME.NAME=VALUE");
  }
  const std::string value = text.substr(equals + 1);
  if (key[4] == "disable_ipv6" && value != "1") {
    return fail(ErrorKind::unimplemented, "not implemented yet: IPv6 on a task's interface");
  }
  interface.sysctls[key[1] + "/" + key[2] + "/" + interface.name + "/" + key[4]] = value;
  return {};
}

Status add_interface_sysctls(const NetworkAttachment& network, TaskInterface& interface) {
  if (network.internal) {
    // Otherwise a confined task could have this one forward its packets, or reflect them to a
    // forged source outside.
    interface.sysctls["ipv4/conf/" + interface.name + "/forwarding"] = "0";
    interface.sysctls["ipv4/conf/" + interface.name + "/rp_filter"] = "1";
  }
  const auto list = network.options.find(kInterfaceSysctlsOption);
  if (list == network.options.end()) return {};
  for (const std::string& text : parts_between(list->second, ','))
    SKEP_TRY(add_interface_sysctl(text, interface));
  return {};
}

// Empty if the attachment names none.
std::string chosen_interface_name(const NetworkAttachment& network) {
  const auto name = network.options.find(kInterfaceNameOption);
  return name == network.options.end() ? "" : name->second;
}

}  // namespace

Status validate_attachment_options(const std::vector<NetworkAttachment>& networks) {
  std::set<std::string> taken = {"lo", "all", "default"};  // the kernel's
  for (const NetworkAttachment& network : networks) {
    if (is_node_network(network.target) && !network.options.empty())
      return wrong_attachment_option("the network " + network.target + " takes no options");
    for (const auto& [key, value] : network.options) {
      if (key == kInterfaceNameOption || key == kInterfaceSysctlsOption) continue;
      return wrong_attachment_option("'" + key.substr(0, 200) + "' is unknown; the options are " +
                                     kInterfaceNameOption + " and " + kInterfaceSysctlsOption);
    }
    TaskInterface interface { chosen_interface_name(network) };
    const std::string& name = interface.name;
    SKEP_TRY(add_interface_sysctls(network, interface));
    if (name.empty()) continue;
    if (!is_plain_word(name) || name.size() > kInterfaceNameBytesMax) {
      return wrong_attachment_option("the interface name '" + name.substr(0, 200) +
                                     "' must be at most 15 letters, digits, - or _");
    }
    if (!taken.insert(name).second)
      return wrong_attachment_option("the interface name '" + name + "' is taken");
  }
  return {};
}

std::vector<TaskInterface> task_interfaces(const std::vector<NetworkAttachment>& networks) {
  std::set<std::string> chosen;
  for (const NetworkAttachment& network : networks) chosen.insert(chosen_interface_name(network));
  size_t number = 0;
  const auto next_name = [&] {
    while (chosen.contains("eth" + std::to_string(number))) ++number;
    return "eth" + std::to_string(number++);
  };
  std::vector<TaskInterface> interfaces;
  interfaces.push_back({next_name()});
  for (const NetworkAttachment& network : networks) {
    if (is_node_network(network.target) || network.target == kNoNetwork) continue;
    const std::string name = chosen_interface_name(network);
    interfaces.push_back({name.empty() ? next_name() : name});
    // It can't fail: the spec was validated before it was stored.
    static_cast<void>(add_interface_sysctls(network, interfaces.back()));
  }
  return interfaces;
}

bool is_confined(const TaskSpec& task) {
  return !task.networks.empty() && std::ranges::all_of(task.networks, &NetworkAttachment::internal);
}

}  // namespace skep::model
