// The short way to an IPv4 network driver: SimpleNetworkDriver keeps the books, and the driver only
// changes the kernel. docs/drivers/network.md is the guide.
//
// This class chooses the addresses that the host leaves open, answers repeated and conflicting
// requests, makes and restores handles, and lists. Before it calls set_up() or plug(), it writes a
// record to the driver's run_dir. So it can undo them after a failure, after a crash, or when the
// host has forgotten the object, and never touches what another driver has made.
//
// One lock covers all of it, so the driver's methods run one at a time. A driver whose calls take
// seconds should derive from NetworkDriver instead.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <ifaddrs.h>
#include <net/if.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <map>
#include <mutex>
#include <set>

#include "skep/cpp/network.hpp"

namespace skep::sdk {

// Whether the node has this interface.
inline bool interface_exists(const std::string& name) {
  return if_nametoindex(name.c_str()) != 0;
}

// A message for each of these interfaces of the node that is missing or down.
inline std::vector<std::string> interfaces_down(std::vector<std::string> names) {
  ifaddrs* all = nullptr;
  if (getifaddrs(&all) != 0) throw std::system_error(errno, std::generic_category(), "getifaddrs");
  for (const ifaddrs* one = all; one != nullptr; one = one->ifa_next) {
    if ((one->ifa_flags & IFF_UP) != 0) std::erase(names, one->ifa_name);
  }
  freeifaddrs(all);
  for (std::string& name : names) name = "interface " + name + " is missing or down";
  return names;
}

// The network namespace and interface name of an endpoint, as given in the `join` request.
struct JoinedEndpoint {
  std::string network = {};
  std::string endpoint = {};
  std::string netns = {};
  std::string interface = {};
};

// A base class for network drivers, which override its protected methods. The networks passed to
// those methods have a subnet, a gateway and an MTU.
class SimpleNetworkDriver : public NetworkDriver {
 protected:
  // Checks a request before anything changes, and may fill in its MTU or subnet. Throw
  // SKEP_E_INVALID to refuse it. The default accepts no options.
  virtual void validate(CreateNetwork& network) { require_known_options(network.options, {}); }
  // Creates the network on this node, and returns the name of its device. It is called again after
  // a restart, or when drift() reports a problem. It must then add what is missing, and leave the
  // rest alone.
  virtual std::string set_up(const CreateNetwork& network) = 0;
  // Removes whatever exists of the network with this id.
  virtual void tear_down(const std::string& network) = 0;
  // Creates the interface request.interface in request.netns, gives it the endpoint's address and
  // MAC, and brings it up. Like set_up(), it may be called again, and must then add only what is
  // missing.
  virtual void plug(const CreateNetwork& network, const CreateEndpoint& endpoint,
                    const JoinEndpoint& request) = 0;
  // Removes whatever exists of the endpoint's interface. Its namespace may be gone.
  virtual void unplug(const JoinedEndpoint& joined) = 0;
  // Returns one message for each problem with the network or these endpoints, and changes nothing.
  // It is called every few seconds. If it returns any message, set_up() and plug() are called
  // again.
  virtual std::vector<std::string> drift(const CreateNetwork& network,
                                         const std::vector<JoinedEndpoint>& joined) = 0;

  // Takes the lock under which the methods above run. Call it first in any further operation that
  // you override, such as peers_apply(). Throws SKEP_E_NOTFOUND if no network has this id.
  [[nodiscard]] std::unique_lock<std::mutex> lock_network(const std::string& network) {
    std::unique_lock lock(mutex_);
    find(networks_, network, "network");
    return lock;
  }

 public:
  // The rest implements the operations of skep/network.h.

  CreatedNetwork create(const CreateNetwork& request) override {
    const std::scoped_lock lock(mutex_);
    CreateNetwork wanted = request;
    validate(wanted);
    if (wanted.mtu == 0) wanted.mtu = 1500;
    if (wanted.subnet.empty()) wanted.subnet = "172.31.0.0/24";  // skepd always names one
    const Ipv4Subnet subnet = Ipv4Subnet::read(wanted.subnet, "subnet");
    wanted.gateway = Ipv4Subnet::text_of(
        wanted.gateway.empty() ? subnet.first + 1 : host_in(subnet, wanted.gateway, "gateway"));
    const std::string& id = wanted.network;
    json handle = handle_of(wanted);
    if (networks_.contains(id) && handle_of(networks_[id].spec) != handle)
      throw Failure(SKEP_E_EXISTS, "network " + id + " exists with other arguments");
    std::string device;
    make(network_record(id), {.network = id}, [&] { device = set_up(wanted); });
    networks_[id].spec = wanted;
    handle["device"] = networks_[id].device = device;
    handle["name"] = wanted.name;
    if (const auto& tunnel = wanted.tunnel)
      handle["tunnel"] = {{"id", tunnel->id}, {"port", tunnel->port}, {"local", tunnel->local}};
    return {handle, wanted.subnet, wanted.gateway, wanted.mtu, device};
  }

  void remove(const std::string& network) override {
    const std::scoped_lock lock(mutex_);
    if (networks_.contains(network) && !networks_[network].endpoints.empty())
      throw Failure(SKEP_E_PRECONDITION, "network " + network + " still has endpoints");
    undo(network_record(network));
    networks_.erase(network);
  }

  CreatedEndpoint endpoint_create(const CreateEndpoint& request) override {
    const std::scoped_lock lock(mutex_);
    Network& network = find(networks_, request.network, "network");
    if (!network.endpoints.contains(request.endpoint))
      network.endpoints.emplace(request.endpoint, with_addresses(network, request));
    const CreateEndpoint& made = network.endpoints[request.endpoint];
    if ((!request.address.empty() && request.address != made.address) ||
        (!request.mac.empty() && request.mac != made.mac))
      throw Failure(SKEP_E_EXISTS, "endpoint " + made.endpoint + " exists with other arguments");
    const json handle = {
        {"version", 1}, {"network", made.network}, {"address", made.address}, {"mac", made.mac}};
    return {handle, made.address, made.mac, network.spec.gateway};
  }

  void endpoint_remove(const std::string& network, const std::string& endpoint) override {
    const std::scoped_lock lock(mutex_);
    undo(endpoint_record(endpoint));
    find(networks_, network, "network").endpoints.erase(endpoint);
  }

  std::string join(const JoinEndpoint& request) override {
    const std::scoped_lock lock(mutex_);
    Network& network = find(networks_, request.network, "network");
    const CreateEndpoint& endpoint = find(network.endpoints, request.endpoint, "endpoint");
    if (!std::filesystem::exists(request.netns))
      throw Failure(SKEP_E_PRECONDITION, "there is no network namespace " + request.netns);
    const Path record = endpoint_record(request.endpoint);
    JoinEndpoint wanted = request;
    if (const std::optional<JoinedEndpoint> before = read_record(record)) {
      if (before->netns == request.netns) {
        wanted.interface = before->interface;
      } else if (std::filesystem::exists(before->netns)) {
        throw Failure(SKEP_E_PRECONDITION,
                      "endpoint " + request.endpoint + " is in another namespace");
      } else {
        undo(record);
      }
    }
    make(record, {wanted.network, wanted.endpoint, wanted.netns, wanted.interface},
         [&] { plug(network.spec, endpoint, wanted); });
    return wanted.interface;
  }

  void leave(const std::string&, const std::string& endpoint, const std::string&) override {
    const std::scoped_lock lock(mutex_);
    undo(endpoint_record(endpoint));
  }

  std::vector<std::string> check(const std::string& id, const std::string& endpoint) override {
    const std::scoped_lock lock(mutex_);
    Network& network = find(networks_, id, "network");
    if (!endpoint.empty()) find(network.endpoints, endpoint, "endpoint");
    std::vector<JoinedEndpoint> joined;
    for (const auto& [name, unused] : network.endpoints) {
      if (!endpoint.empty() && name != endpoint) continue;
      if (const auto record = read_record(endpoint_record(name))) joined.push_back(*record);
    }
    return drift(network.spec, joined);
  }

  NetworkList list() override {
    const std::scoped_lock lock(mutex_);
    NetworkList all;
    for (const auto& [id, network] : networks_) {
      all.networks.push_back({id, network.spec.subnet, network.spec.gateway, network.device});
      for (const auto& [name, endpoint] : network.endpoints)
        all.endpoints.push_back({id, name, endpoint.address, endpoint.mac});
    }
    return all;
  }

  // Restores only the driver's in-memory state. skepd then repeats `create` and `join`, which
  // repair the network interfaces.
  void restore(const RestoreNetworkObject& request) override {
    if (!request.handle.is_object()) throw Failure(SKEP_E_NOTFOUND, "there is no " + request.id);
    const Fields handle(request.handle, "handle");
    if (handle.integer("version") != 1)
      throw Failure(SKEP_E_PRECONDITION, "the handle is of another version of this driver");
    const std::scoped_lock lock(mutex_);
    if (handle.has("address")) {
      find(networks_, handle.text("network"), "network").endpoints[request.id] = {
          handle.text("network"), request.id, handle.text("address"), handle.text("mac")};
      return;
    }
    networks_[request.id].spec = {.network = request.id,
                                  .name = handle.text("name"),
                                  .subnet = handle.text("subnet"),
                                  .gateway = handle.text("gateway"),
                                  .mtu = handle.integer("mtu"),
                                  .options = handle.any("options").get<TextMap>(),
                                  .internal = handle.boolean("internal", false),
                                  .driver = handle.text("driver")};
    networks_[request.id].device = handle.text("device");
    if (!handle.has("tunnel")) return;
    const Fields tunnel(request.handle.at("tunnel"), "handle.tunnel");
    networks_[request.id].spec.tunnel =
        Tunnel{tunnel.integer("id"), tunnel.integer("port"), tunnel.text("local")};
  }

  void restore_done(const std::vector<std::string>& ids) override {
    const std::scoped_lock lock(mutex_);
    std::set<Path> orphans;  // sorted by name, so endpoints come before networks
    for (const auto& file : std::filesystem::directory_iterator(run_directory())) {
      if (file.path().extension() == ".made") orphans.insert(file.path());
    }
    for (const std::string& id : ids) {
      orphans.erase(network_record(id));
      orphans.erase(endpoint_record(id));
    }
    for (const Path& record : orphans) try_undo(record);
  }

 private:
  using Path = std::filesystem::path;
  struct Network {
    CreateNetwork spec;
    std::string device;
    std::map<std::string, CreateEndpoint> endpoints;
  };

  template <class T>
  static T& find(std::map<std::string, T>& all, const std::string& id, const char* kind) {
    if (all.contains(id)) return all[id];
    throw Failure(SKEP_E_NOTFOUND, std::string("there is no ") + kind + " " + id);
  }

  // Builds the network's handle, the JSON that skepd stores for the driver and passes back after a
  // restart. It holds the settings that can't change while the network exists.
  static json handle_of(const CreateNetwork& spec) {
    return {{"version", 1},         {"subnet", spec.subnet},   {"gateway", spec.gateway},
            {"mtu", spec.mtu},      {"options", spec.options}, {"internal", spec.internal},
            {"driver", spec.driver}};
  }

  static uint32_t host_in(const Ipv4Subnet& subnet, const std::string& text,
                          const std::string& member) {
    const uint32_t address = Ipv4Subnet::number_of(text.substr(0, text.find('/'))).value_or(0);
    if (subnet.is_host(address)) return address;
    throw Failure(SKEP_E_INVALID,
                  "\"" + member + "\" must be a host's address in " + subnet.text());
  }

  // Gives the endpoint the lowest free IP address and a MAC derived from its address. An address or
  // MAC that skepd has already chosen is kept.
  static CreateEndpoint with_addresses(const Network& network, CreateEndpoint endpoint) {
    const Ipv4Subnet subnet = Ipv4Subnet::read(network.spec.subnet, "subnet");
    std::set<uint32_t> taken = {host_in(subnet, network.spec.gateway, "gateway")};
    for (const auto& [id, other] : network.endpoints)
      taken.insert(host_in(subnet, other.address, "address"));
    if (endpoint.address.empty()) {
      uint32_t free = subnet.first + 1;
      while (taken.contains(free)) ++free;
      if (!subnet.is_host(free))
        throw Failure(SKEP_E_EXHAUSTED, "no address is left in subnet " + subnet.text());
      endpoint.address = subnet.text_of_host(free);
    }
    const uint32_t address = host_in(subnet, endpoint.address, "address");
    if (taken.contains(address))
      throw Failure(SKEP_E_PRECONDITION, "address " + endpoint.address + " is taken");
    if (endpoint.mac.empty()) endpoint.mac = mac_of_address(address);
    return endpoint;
  }

  // A record is a file that marks a network or endpoint as created, so that it can be cleaned up
  // later. It stores a JoinedEndpoint; for a network, only the network's id is set.
  Path network_record(const std::string& id) const {
    return run_directory() + "/" + interface_name("net", id) + ".made";
  }
  Path endpoint_record(const std::string& id) const {
    return run_directory() + "/" + interface_name("end", id) + ".made";
  }
  static std::optional<JoinedEndpoint> read_record(const Path& record) {
    if (!std::filesystem::exists(record)) return std::nullopt;
    const auto fields = json::parse(std::ifstream(record)).get<std::array<std::string, 4>>();
    return JoinedEndpoint{fields[0], fields[1], fields[2], fields[3]};
  }

  // Writes the record file if it is missing, and runs `change`. If `change` fails for a new network
  // or endpoint, whatever was created for it is removed again.
  template <class Change>
  void make(const Path& record, const JoinedEndpoint& what, Change change) {
    if (std::filesystem::exists(record)) return change();
    const std::string draft = run_directory() + "/record.draft";
    std::ofstream file(draft);
    file << json::array({what.network, what.endpoint, what.netns, what.interface}) << std::flush;
    if (!file) throw std::system_error(errno, std::generic_category(), draft);
    std::filesystem::rename(draft, record);
    try {
      change();
    } catch (const std::exception&) {
      try_undo(record);
      throw;
    }
  }

  void undo(const Path& record) {
    const std::optional<JoinedEndpoint> made = read_record(record);
    if (!made) return;
    made->endpoint.empty() ? tear_down(made->network) : unplug(*made);
    std::filesystem::remove(record);
  }

  // Calls undo(), and only logs a failure. The record file then stays, so the cleanup is retried
  // when skepd removes the network or endpoint, or when the driver next starts.
  void try_undo(const Path& record) {
    try {
      undo(record);
    } catch (const std::exception& error) {
      log(SKEP_LOG_ERROR, std::string("can't clean up yet: ") + error.what());
    }
  }

  std::mutex mutex_;
  std::map<std::string, Network> networks_;
};

}  // namespace skep::sdk
