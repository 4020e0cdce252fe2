// Builds the two networks on which balancers are tested. Both use the subnet 10.214.0.0/24. As in a
// cluster, a MAC address is 02:42 followed by the four bytes of the IP address.
// SPDX-License-Identifier: Apache-2.0
#include "lib/conformance/lb/testbed.hpp"

#include <fmt/format.h>

#include "lib/conformance/network/wiring.hpp"

namespace skep::conformance {
namespace {

// The last byte of each address in the test subnet, 10.214.0.0/24.
constexpr int kGatewayHost = 1;
constexpr int kVipHost = 2;
constexpr int kClientHost = 10;
constexpr int kBackendHosts[] = {11, 12, 13};

constexpr uint16_t kPublishedPort = 8'080;
constexpr int kIngressTunnelMtu = 1'450;

std::string testbed_address(int host) {
  return fmt::format("10.214.0.{}", host);
}

std::string testbed_mac(int host) {
  return fmt::format("02:42:0a:d6:00:{:02x}", host);
}

std::string task_name(int host) {
  return fmt::format("task-{}", host);
}

Result<Station> plug_task(const Run& run, const std::string& bridge_netns, int host) {
  SKEP_TRY_ASSIGN(const std::string netns, scratch_netns(run, task_name(host)));
  SKEP_TRY(run_ip(
      bridge_netns,
      fmt::format("link add {} up master br0 type veth peer name eth0 address {} netns \"{}\"",
                  task_name(host), testbed_mac(host), netns)));
  SKEP_TRY(run_ip(
      netns, fmt::format("link set lo up\n"
                         "link set eth0 up mtu {}\n"
                         "address add {}/24 dev eth0\n"
                         "route add default via {}",
                         kIngressTunnelMtu, testbed_address(host), testbed_address(kGatewayHost))));
  return Station{netns, testbed_address(host)};
}

// Creates the bridge br0 in `netns`, and connects the backends to it.
Result<Testbed> bridged_backends(const Run& run, const std::string& netns) {
  SKEP_TRY(run_ip(netns, fmt::format("link add br0 up address {} type bridge\n"
                                     "address add {}/24 dev br0",
                                     testbed_mac(kGatewayHost), testbed_address(kGatewayHost))));
  Testbed bed;
  bed.service = {{"service", "web"}, {"ports", json::array()}};
  for (const int host : kBackendHosts) {
    SKEP_TRY_ASSIGN(const Station task, plug_task(run, netns, host));
    bed.backends.push_back(task);
    bed.service["backends"].push_back({{"task", task_name(host)},
                                       {"address", task.address},
                                       {"mac", testbed_mac(host)},
                                       {"node_address", kNodeAddress}});
  }
  return bed;
}

json task_endpoint(const std::string& scope, const Station& task, int host) {
  return {{"scope", scope},      {"endpoint", task_name(host)},         {"netns", task.netns},
          {"interface", "eth0"}, {"addresses", {task.address + "/24"}}, {"mac", testbed_mac(host)}};
}

json ingress_tunnel_of_kind(const char* kind) {
  return {{"kind", kind},
          {"device", "ingress_tunnel"},
          {"address", kNodeAddress},
          {"mtu", kIngressTunnelMtu}};
}

}  // namespace

Result<Testbed> virtual_ip_testbed(const Run& run, const json& capabilities) {
  SKEP_TRY_ASSIGN(const std::string overlay, scratch_netns(run, "overlay"));
  SKEP_TRY_ASSIGN(Testbed bed, bridged_backends(run, overlay));
  SKEP_TRY(set_net_switch(overlay, "ipv4/ip_forward", 0));
  SKEP_TRY(set_net_switch(overlay, "bridge/bridge-nf-call-iptables", 0));
  SKEP_TRY_ASSIGN(bed.client, plug_task(run, overlay, kClientHost));
  bed.address = testbed_address(kVipHost);
  bed.port = Servers::kPort;
  bed.scope = "kit-" + run.unique();
  bed.service["vips"] = {bed.address};
  bed.endpoints.push_back(task_endpoint(bed.scope, bed.client, kClientHost));
  for (size_t i = 0; i < bed.backends.size(); ++i) {
    bed.endpoints.push_back(task_endpoint(bed.scope, bed.backends[i], kBackendHosts[i]));
  }
  SKEP_TRY(run_ip(overlay, fmt::format("address add {}/32 dev br0", bed.address)));
  if (!capabilities.value("needs_ingress_tunnel", false)) return bed;

  SKEP_TRY(
      run_ip(kNodeNetns, fmt::format("address add {0}/32 dev lo\n"
                                     "link add ingress_tunnel mtu {1} netns \"{2}\" type vxlan "
                                     "id 4096 local {0} dstport 4789 nolearning proxy",
                                     kNodeAddress, kIngressTunnelMtu, overlay)));
  SKEP_TRY(run_ip(overlay, "link set ingress_tunnel up master br0"));
  bed.ingress_tunnel = ingress_tunnel_of_kind("vxlan-bridged");
  bed.ingress_tunnel["netns"] = overlay;
  return bed;
}

Result<Testbed> published_port_testbed(const Run& run, const json& capabilities) {
  SKEP_TRY_ASSIGN(Testbed bed, bridged_backends(run, kNodeNetns));
  SKEP_TRY(set_net_switch(kNodeNetns, "ipv4/ip_forward", 1));
  SKEP_TRY_ASSIGN(bed.client, connect_neighbour(run));
  bed.address = kNodeAddress;
  bed.port = kPublishedPort;
  bed.scope = "ingress";
  for (const json& protocol : capabilities.at("protocols")) {
    bed.service["ports"].push_back(
        {{"protocol", protocol}, {"published", bed.port}, {"target", Servers::kPort}});
  }
  bed.endpoints.push_back({{"scope", bed.scope},
                           {"endpoint", "node"},
                           {"interface", "br0"},
                           {"addresses", {testbed_address(kGatewayHost) + "/24"}},
                           {"node_address", kNodeAddress}});
  if (!capabilities.value("needs_ingress_tunnel", false)) return bed;

  SKEP_TRY(run_ip(
      kNodeNetns,
      fmt::format("link add ingress_tunnel up mtu {} type vxlan external dstport 4790 nolearning",
                  kIngressTunnelMtu)));
  bed.ingress_tunnel = ingress_tunnel_of_kind("vxlan-external");
  return bed;
}

}  // namespace skep::conformance
