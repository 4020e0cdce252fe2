// Reads Docker's options and .conflist files, and prepares a network's parent interface.
// SPDX-License-Identifier: Apache-2.0
#include "network.hpp"

#include <linux/if_link.h>
#include <netlink/msg.h>
#include <netlink/route/link/vlan.h>

#include "sdk/net/libnl.hpp"
#include "sdk/os/files.hpp"
#include "sdk/os/json.hpp"
#include "sdk/os/text.hpp"

namespace skep::net_cni {
namespace {

constexpr const char* kMtuOption = "com.docker.network.driver.mtu";
constexpr size_t kFileBytesMax = 64 << 10;
constexpr int kVlanMax = 4094;

// Sets the CNI plugin configuration and `ipvlan_flag` of a macvlan or ipvlan network from the
// options `given`.
void read_options(const sdk::TextMap& given, Network& network) {
  const json document = given;
  const sdk::Fields options(document);
  // The first choice is the default.
  const auto choice = [&](const char* name, std::initializer_list<std::string_view> choices) {
    return options.has(name) ? options.at(name).one_of(choices) : std::string(*choices.begin());
  };
  json plugin = {{"cniVersion", "0.4.0"}, {"name", "skep"}, {"type", network.driver}};
  if (network.driver == "macvlan") {
    sdk::require_known_options(given, {"parent", "macvlan_mode", kMtuOption});
    plugin["mode"] = choice("macvlan_mode", {"bridge", "private", "vepa", "passthru"});
    plugin["capabilities"]["mac"] = plugin["mode"] != "passthru";
  } else {
    sdk::require_known_options(given, {"parent", "ipvlan_mode", "ipvlan_flag", kMtuOption});
    plugin["mode"] = choice("ipvlan_mode", {"l2", "l3", "l3s"});
    network.flag = choice("ipvlan_flag", {"bridge", "private", "vepa"});
  }
  if (!options.has("parent"))
    throw Failure(SKEP_E_INVALID, "name the node's interface on the LAN, as in -o parent=eth0");
  plugin["master"] = options.at("parent").ifname();
  network.plugins.push_back(plugin);
}

json read_conflist(const std::string& path) try {
  const std::string text = os::must(os::read_file(path, {.bytes_max = kFileBytesMax}));
  const json document = parse_json(text);
  if (document.is_discarded()) throw Failure(SKEP_E_INVALID, "it " + why_discarded(text));
  const sdk::Fields list(document);
  const auto read_plugin = [&](const sdk::Value& value) {
    const sdk::Fields fields(value);
    const std::string type = fields.text("type");
    if (type == "macvlan" || type == "ipvlan") fields.at("master").ifname();
    if (fields.object("ipam").has("type"))
      throw Failure(SKEP_E_INVALID, "remove \"ipam\", because skep chooses the addresses");
    json plugin = fields.document();
    for (const char* shared : {"cniVersion", "name"}) plugin[shared] = list.text(shared);
    return plugin;
  };
  return list.at("plugins").list(read_plugin, 1);
} catch (const Failure& failure) {
  throw Failure(SKEP_E_PRECONDITION, path + ": " + failure.what());
} catch (const std::system_error& error) {
  throw Failure(SKEP_E_PRECONDITION, error.what());
}

// Creates the VLAN interface `name`, such as "eth0.10". Does nothing unless `name` consists of an
// existing interface's name, a dot and a VLAN id.
void create_vlan(net::Netlink& netlink, const std::string& name, net::LinkGroup own) {
  const size_t dot = name.rfind('.');
  const int id = os::parse_number<int>(name.substr(dot + 1)).value_or(0);
  if (dot == 0 || id < 1 || id > kVlanMax) return;
  const std::optional<net::LinkInfo> trunk = netlink.link(name.substr(0, dot));
  if (!trunk) return;
  const net::Link vlan(net::checked(rtnl_link_vlan_alloc()));
  rtnl_link_set_name(vlan.get(), name.c_str());
  rtnl_link_set_link(vlan.get(), trunk->index);
  rtnl_link_set_group(vlan.get(), own.number);
  rtnl_link_vlan_set_id(vlan.get(), id);
  const int error = netlink.request(
      [&](nl_sock* socket) { return rtnl_link_add(socket, vlan.get(), NLM_F_CREATE); });
  if (error >= 0) return;
  throw Failure(SKEP_E_PRECONDITION, "can't create the VLAN interface " + name +
                                         " (kernel module 8021q): " + nl_geterror(error));
}

}  // namespace

Network read_network(const sdk::CreateNetwork& request, const std::string& folder) {
  sdk::require_file_name(request.driver, "driver");
  const auto subnet = sdk::Ipv4Subnet::read(request.subnet, "subnet");
  Network network{request.driver, subnet.text(), request.gateway, request.mtu};
  if (network.gateway.empty()) network.gateway = sdk::Ipv4Subnet::text_of(subnet.first + 1);
  if (!subnet.is_host(sdk::Ipv4Subnet::number_of(network.gateway).value_or(0)))
    throw Failure(SKEP_E_INVALID, "\"gateway\" must be an address in " + network.subnet);
  if (network.driver == "macvlan" || network.driver == "ipvlan") {
    read_options(request.options, network);
  } else {
    sdk::require_known_options(request.options, {kMtuOption});
    network.plugins = read_conflist(folder + "/" + network.driver + ".conflist");
  }
  if (request.options.contains(kMtuOption)) {
    const json number = os::parse_number<int>(request.options.at(kMtuOption)).value_or(0);
    network.mtu = sdk::Value(number, kMtuOption).integer(68, 65535);
  }
  json& first = network.plugins[0];
  if (network.mtu != 0) first["mtu"] = network.mtu;
  if (network.type() == "macvlan" || network.type() == "ipvlan") {
    network.parent = first.at("master");
    network.mode = first.value("mode", "");
  }
  return network;
}

net::LinkInfo prepare_parent(const Network& network, net::LinkGroup own) {
  const auto unusable = [&](const std::string& why) {
    return Failure(SKEP_E_PRECONDITION, "the parent interface " + network.parent + " " + why);
  };
  net::Netlink netlink(own);
  if (!netlink.link(network.parent)) create_vlan(netlink, network.parent, own);
  const std::optional<net::LinkInfo> parent = netlink.link(network.parent);
  if (!parent) throw unusable("doesn't exist on this node; `ip link` lists those that do");
  if (parent->others) throw unusable("belongs to another network driver");
  if (parent->master != 0) throw unusable("is part of a bridge or bond; make that the parent");
  if (network.mtu > parent->mtu)
    throw unusable("allows an MTU of at most " + std::to_string(parent->mtu));
  if (parent->up) return *parent;
  if (!parent->ours) throw unusable("is down; set it up");
  netlink.disable_ipv6(parent->name);  // or the node would take an address in that VLAN
  netlink.set_up(parent->index);
  return *parent;
}

// Builds the message by hand, because libnl 3.7 doesn't know these flags.
void set_ipvlan_flag(net::Netlink& netlink, int link, const std::string& flag) {
  if (flag != "private" && flag != "vepa") return;
  const auto must = [](int result) { net::require(result, "ipvlan_flag"); };
  std::unique_ptr<nl_msg, net::Freer<nlmsg_free>> owner(
      net::checked(nlmsg_alloc_simple(RTM_NEWLINK, 0)));
  nl_msg* const message = owner.get();
  ifinfomsg head{.ifi_index = link};
  must(nlmsg_append(message, &head, sizeof head, NLMSG_ALIGNTO));
  nlattr* const info = net::checked(nla_nest_start(message, IFLA_LINKINFO));
  must(nla_put_string(message, IFLA_INFO_KIND, "ipvlan"));
  nlattr* const data = net::checked(nla_nest_start(message, IFLA_INFO_DATA));
  must(nla_put_u16(message, IFLA_IPVLAN_FLAGS, flag == "vepa" ? IPVLAN_F_VEPA : IPVLAN_F_PRIVATE));
  must(nla_nest_end(message, data));
  must(nla_nest_end(message, info));
  must(netlink.request([&](nl_sock* socket) { return nl_send_sync(socket, owner.release()); }));
}

}  // namespace skep::net_cni
