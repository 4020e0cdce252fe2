// The rules of `skep machine add`.
//
// A machine advertises the address at which ssh arrived, since the user has chosen that network.
// There are two exceptions. Virtual machines behind forwarded ports often all have one address, so
// they use another interface. Machines behind a cloud's NAT use their public addresses, unless all
// seem to be in one private network.
// SPDX-License-Identifier: Apache-2.0
#include "cli/machine/plan.hpp"

#include <fmt/core.h>

#include <algorithm>

#include "cli/values.hpp"
#include "core/base/text.hpp"
#include "core/rules/public_addresses.hpp"

namespace skep::cli::machine {
namespace {

using model::Cidr;
using model::Ipv4;
using model::is_public;
using Surveys = std::vector<Facts>;

constexpr int64_t kManagersWanted = 3;
constexpr uint8_t kPrivateNetworkPrefix = 16;  // bits; the usual size of a cloud's private network

// The machine's interfaces whose address could be advertised to the cluster, best first. An address
// that another machine in `all` has too is left out.
std::vector<Interface> own_interfaces(const Facts& machine, const Surveys& all) {
  std::vector<Interface> own;
  for (const Interface& one : machine.interfaces) {
    const auto shares_it = [&](const Facts& other) {
      return other.boot_id != machine.boot_id &&
             std::ranges::count(other.interfaces, one.address, &Interface::address) > 0;
    };
    if (std::ranges::none_of(all, shares_it))
      own.insert(one.address == machine.arrival ? own.begin() : own.end(), one);
  }
  return own;
}

bool share_private_network(const Surveys& all, const Nodes& nodes) {
  std::vector<Ipv4> addresses;
  for (const Facts& machine : all) {
    const std::vector<Interface> own = own_interfaces(machine, all);
    if (own.empty()) return false;
    addresses.push_back(own.front().address);
  }
  for (const Node& node : nodes) {
    if (const auto address = Ipv4::parse(model::split(node.manager_address, ':').front()))
      addresses.push_back(*address);
  }
  const Cidr network{addresses.front(), kPrivateNetworkPrefix};
  return std::ranges::all_of(addresses, [&](Ipv4 one) { return network.contains(one); });
}

// Chooses the address that `machine` advertises to the cluster. `wanted` is the user's optional
// restriction: a subnet, an interface name or "public". Returns an unset address if none matches.
Ipv4 choose_address(const Facts& machine, const Surveys& all, bool prefers_private,
                    const std::optional<std::string>& wanted) {
  std::vector<Interface> choices = own_interfaces(machine, all);
  if (is_public(machine.dialled) && std::ranges::count(all, machine.dialled, &Facts::dialled) == 1)
    choices.insert(prefers_private ? choices.end() : choices.begin(), {"NAT", machine.dialled});
  const std::optional<Cidr> subnet = Cidr::parse(wanted.value_or("0.0.0.0/0"));
  for (const auto& [name, address] : choices) {
    if (subnet && subnet->contains(address)) return address;
    if (wanted == name || (wanted == "public" && is_public(address))) return address;
  }
  return {};
}

// How many of the new machines become managers. Two managers are worse than one, because the loss
// of either stops the cluster.
int64_t count_new_managers(const Surveys& all, const Nodes& nodes, const Choices& choices) {
  const int64_t entering = std::ssize(all) - std::ranges::count_if(all, &Facts::is_member);
  const int64_t present = std::ranges::count_if(
      nodes, [](const Node& node) { return node.is_manager && !node.is_absent; });
  if (choices.role == "manager") return entering;
  if (!choices.role && present + entering >= kManagersWanted) return kManagersWanted - present;
  return nodes.empty() ? 1 : 0;
}

// Returns the offset of the reference clock from ours. The reference is a manager's clock or, if
// there is no cluster yet, the clock of the machine whose time is closest to ours.
std::chrono::seconds right_clock(const Surveys& all, const ClusterFacts& cluster) {
  if (!cluster.nodes.empty()) return cluster.clock_ahead;
  const auto distance = [](const Facts& one) { return std::chrono::abs(one.clock_ahead); };
  return std::ranges::min_element(all, {}, distance)->clock_ahead;
}

// The next three functions return a message with a problem and how to fix it, or "" if there is no
// problem.

std::string membership_problem(const Facts& machine, const Nodes& nodes) {
  if (machine.state == "locked") return "it is a locked manager: run `skep swarm unlock` on it";
  if (machine.state == "stopped")
    return "it is in a cluster, but skepd doesn't answer: see `systemctl status skepd` on it";
  if (machine.node.empty()) return "it is still joining a cluster: try again in a minute";
  if (find_node(nodes, machine.node)) return "";
  return "it is in another cluster: select that cluster's context, or run `skep swarm leave` on it";
}

std::string name_problem(const Facts& machine, const Surveys& all, const Nodes& nodes) {
  const std::string name = model::lower_case(machine.hostname);
  const std::string cure = std::string("rename it with `hostnamectl set-hostname NAME`") +
                           (machine.installed == Installed::no ? "" : " and restart skepd");
  for (const Facts& other : all) {
    if (&other == &machine) break;
    if (other.boot_id == machine.boot_id)
      return "it is the same machine as " + other.target + ": name it only once";
    if (model::lower_case(other.hostname) == name)
      return fmt::format("it is called {}, and so is {}: {}", name, other.target, cure);
  }
  for (const Node& node : nodes) {
    if (model::lower_case(node.name) != name) continue;
    return fmt::format("the cluster has a node called {} already: {}{}", name, cure,
                       node.is_ready ? "" : ", or run `skep node rm " + node.id + "`");
  }
  return "";
}

std::string network_problem(const Facts& machine, const Entry& entry, const ClusterFacts& cluster,
                            const Plan& plan) {
  if (machine.is_in_swarm)
    return "it is in a Docker Swarm: run `docker swarm leave` on it, or see `skep import --help`";
  for (const std::string& port :
       {fmt::format("TCP {}", kManagerPort), fmt::format("UDP {}", kManagerPort),
        fmt::format("UDP {}", cluster.data_path_port)}) {
    if (machine.ports.contains(port))
      return port + " is in use: stop the program that `ss -lntup` shows for it";
  }
  if (!entry.address)
    return "it has no IPv4 address of its own that fits: give it one, or change --advertise-addr";
  if (is_public(entry.address) && !plan.encrypts) {
    return entry.address.str() +
           " is public, but the cluster's traffic isn't encrypted: run `skep swarm update "
           "--encrypt-networks`, or choose a private network with --advertise-addr";
  }
  if (plan.encrypts && !machine.has_wireguard)
    return "encrypted networks need the kernel module wireguard: install a kernel that has it";
  return "";
}

}  // namespace

Result<Plan> plan_entries(const std::vector<Facts>& machines, const ClusterFacts& cluster,
                          const Choices& choices) {
  if (!cluster.nodes.empty() && !choices.address_pools.empty())
    return fail(ErrorKind::invalid,
                "--default-addr-pool is only for a new cluster; give a network of this one its own "
                "--subnet");
  Plan plan{.encrypts = cluster.is_encrypted};
  const bool prefers_private = share_private_network(machines, cluster.nodes);
  int64_t managers = count_new_managers(machines, cluster.nodes, choices);
  for (const Facts& machine : machines) {
    Entry& entry = plan.entries.emplace_back();
    if (machine.is_member()) continue;
    entry = {managers-- > 0, choose_address(machine, machines, prefers_private, choices.advertise)};
    plan.encrypts |= cluster.nodes.empty() && is_public(entry.address);
  }

  std::vector<std::string> problems;
  for (size_t i = 0; i < machines.size(); ++i) {
    const Facts& machine = machines[i];
    const auto note = [&](const std::string& problem) {
      if (!problem.empty()) problems.push_back(machine.target + ": " + problem);
    };
    if (machine.is_member()) {
      note(membership_problem(machine, cluster.nodes));
      continue;
    }
    note(name_problem(machine, machines, cluster.nodes));
    note(network_problem(machine, plan.entries[i], cluster, plan));
    const std::chrono::seconds skew = machine.clock_ahead - right_clock(machines, cluster);
    if (std::chrono::abs(skew) <= kClockSkewMax) continue;
    note(fmt::format("its clock is {} {} the other machines: run `timedatectl set-ntp true` on all",
                     model::lower_case(human_duration(std::chrono::abs(skew))),
                     skew.count() > 0 ? "ahead of" : "behind"));
  }
  SKEP_TRY(refuse_if_any(problems));
  return plan;
}

}  // namespace skep::cli::machine
