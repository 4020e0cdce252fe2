// net-cni: networks whose interfaces are made by CNI plugins, such as macvlan and ipvlan.
//
// skep asks for an address before there is a namespace, while CNI does both in one call. So the
// plugins get a static address, and keep no leases. Networks and endpoints are only entries in
// memory, which restore() rebuilds from their handles.
//
// CNI's ADD can't be repeated, but join can. So each attachment is saved in the run folder, before
// ADD and again with its result. A join that finds a complete one runs no plugin. A join that finds
// an incomplete one calls DEL, and starts again.
//
// The mutex guards the three tables and the VLAN links. It isn't held during probes and plugins.
// SPDX-License-Identifier: Apache-2.0
#include <netinet/ether.h>

#include <filesystem>
#include <set>

#include "arp.hpp"
#include "network.hpp"
#include "sdk/net/cidr.hpp"
#include "sdk/net/drift.hpp"
#include "sdk/net/namespace_file.hpp"
#include "sdk/os/files.hpp"
#include "sdk/os/json.hpp"

namespace skep::net_cni {

NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(Network, driver, subnet, gateway, mtu, parent, mode, flag,
                                   plugins)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(Attachment, network, endpoint, netns, interface, address, lan,
                                   default_route, plugins, result)

namespace {

using Endpoint = sdk::ListedEndpoint;
using sdk::Ipv4Subnet;

constexpr int kHandleVersion = 1;
// Time limits for the CNI plugins. Each driver call must end within 10 s, and one join may run DEL
// for an earlier attempt, then ADD, and then DEL again to undo that ADD.
constexpr std::chrono::seconds kAddTime{5}, kUndoTime{2}, kLeaveTime{8};

constexpr const char* kConfigSchema = R"({
  "type": "object",
  "additionalProperties": false,
  "properties": {
    "plugin_dirs": {"type": "array", "items": {"type": "string"},
                    "default": ["/opt/cni/bin", "/usr/lib/cni", "/usr/libexec/cni"],
                    "description": "folders that are searched for CNI plugins"},
    "config_dir": {"type": "string", "default": "/etc/skep/cni",
                   "description": "folder with a file NAME.conflist for each further driver"}
  }
})";

template <class Entry>
Entry entry_of(const std::map<std::string, Entry>& table, const std::string& id) {
  if (!table.contains(id)) throw Failure(SKEP_E_NOTFOUND, "there is no network or endpoint " + id);
  return table.at(id);
}

Attachment plan_attachment(const sdk::JoinEndpoint& request, const Network& network,
                           const Endpoint& endpoint) {
  json plugins = network.plugins;
  plugins[0]["ipam"]["type"] = "static";
  plugins[0]["ipam"]["addresses"][0] = {{"address", endpoint.address},
                                        {"gateway", network.gateway}};
  for (json& plugin : plugins) {
    if (sdk::Fields(plugin).object("capabilities").any("mac") == true)
      plugin["runtimeConfig"]["mac"] = endpoint.mac;
  }
  const std::string lan = network.mode.starts_with("l3") ? "" : network.device();  // l3 has no ARP
  return {request.network,       request.endpoint, request.netns,
          request.interface,     endpoint.address, lan,
          request.default_route, plugins};
}

// A container's interface, and the state that it should have.
struct Interface {
  Interface(const Network& network, const Endpoint& endpoint, const Attachment& attachment)
      : netns(attachment.netns),
        inside(netns.descriptor()),
        link(inside.link(attachment.interface)) {
    spec.name = attachment.interface;
    spec.mtu = link && network.mtu == 0 ? link->mtu : static_cast<uint32_t>(network.mtu);
    if (!network.shares_mac()) spec.mac = endpoint.mac;
    // Set the address only for macvlan and ipvlan. It implies a route to the subnet, which other
    // CNI plugins, such as ptp, may not want.
    if (!network.parent.empty()) spec.address = endpoint.address;
    spec.gateway = network.gateway;
    if (!attachment.default_route) spec.gateway_source = endpoint.address;
  }

  net::Drift drift(const std::string& subject) {
    return net::confirmed(
        [&](net::Drift& found) { net::LinkSnapshot(inside).compare(spec, subject, found); });
  }

  net::NamespaceFile netns;
  net::Netlink inside;
  std::optional<net::LinkInfo> link;
  net::LinkSpec spec;
};

}  // namespace

class CniDriver final : public sdk::NetworkDriver {
 public:
  sdk::NetworkCapabilities capabilities() override { return {.gateway = true}; }

  void configure(const sdk::Fields& config, const sdk::Place& place) override {
    const auto bundled = std::filesystem::path(place.plugin_dir).parent_path() / "programs/cni";
    if (std::filesystem::exists(bundled)) programs_.folders.push_back(bundled);  // the archive's
    if (config.has("plugin_dirs"))
      programs_.folders = config.list("plugin_dirs", std::mem_fn(&sdk::Value::path));
    if (config.has("config_dir")) config_dir_ = config.at("config_dir").path();
    run_dir_ = place.run_dir;
    group_ = net::link_group(std::filesystem::path(place.data_dir).filename());
    for (const auto& file : std::filesystem::directory_iterator(run_dir_)) {
      if (file.path().extension() != ".attachment") continue;
      // Skip files that don't parse. If the run folder is on a disk, a power cut may leave empty
      // files.
      const json saved = parse_json(os::must(os::read_file(file.path())));
      if (saved.is_object()) attachments_[saved.at("endpoint")] = saved;
    }
  }

  sdk::CreatedNetwork create(const sdk::CreateNetwork& request) override {
    const Network network = read_network(request, config_dir_);
    for (const json& plugin : network.plugins) programs_.find(plugin.at("type"));
    programs_.find("static");
    const std::scoped_lock lock(mutex_);
    refuse_conflicts(request.network, network);
    int64_t mtu = 1500;
    try {
      if (!network.parent.empty()) mtu = prepare_parent(network, group_).mtu;
    } catch (const Failure&) {
      remove_unused_vlans();
      throw;
    }
    const sdk::CreatedNetwork reply{{{"version", kHandleVersion}, {"settings", network}},
                                    network.subnet,
                                    network.gateway,
                                    network.plugins[0].value("mtu", mtu),
                                    shown_device(network)};
    networks_[request.network] = network;
    return reply;
  }

  void remove(const std::string& network) override {
    const std::scoped_lock lock(mutex_);
    for (const auto& [id, endpoint] : endpoints_) {
      if (endpoint.network == network)
        throw Failure(SKEP_E_PRECONDITION, "the network still has the endpoint " + id);
    }
    networks_.erase(network);
    remove_unused_vlans();
  }

  sdk::CreatedEndpoint endpoint_create(const sdk::CreateEndpoint& request) override {
    const std::scoped_lock lock(mutex_);
    const Network network = entry_of(networks_, request.network);
    const auto known = endpoints_.find(request.endpoint);
    Endpoint made{request.network, request.endpoint, request.address, request.mac};
    if (known == endpoints_.end()) {
      complete(network, made);
      endpoints_[made.endpoint] = made;
    } else if (made != known->second) {
      if (made.address.empty()) made.address = known->second.address;
      complete(network, made);
      if (made != known->second)
        throw Failure(SKEP_E_EXISTS, "endpoint " + made.endpoint + " exists with other arguments");
    }
    const json handle = {{"version", kHandleVersion},
                         {"network", made.network},
                         {"address", made.address},
                         {"mac", made.mac}};
    return {handle, made.address, made.mac, network.gateway};
  }

  void endpoint_remove(const std::string&, const std::string& endpoint) override {
    detach(endpoint, kLeaveTime);
    const std::scoped_lock lock(mutex_);
    endpoints_.erase(endpoint);
  }

  std::string join(const sdk::JoinEndpoint& request) override {
    std::unique_lock lock(mutex_);
    const Network network = entry_of(networks_, request.network);
    const Endpoint endpoint = entry_of(endpoints_, request.endpoint);
    lock.unlock();
    if (!os::is_namespace(request.netns))
      throw Failure(SKEP_E_PRECONDITION, "there is no network namespace at " + request.netns);
    if (!keep_attachment(request, network, endpoint)) {
      detach(request.endpoint, kUndoTime);
      attach(network, endpoint, plan_attachment(request, network, endpoint));
    }
    return request.interface;
  }

  void leave(const std::string&, const std::string& endpoint, const std::string&) override {
    detach(endpoint, kLeaveTime);
  }

  net::Drift check(const std::string& network_id, const std::string& only) override {
    std::unique_lock lock(mutex_);
    const Network network = entry_of(networks_, network_id);
    const auto endpoints =
        only.empty() ? endpoints_ : Endpoints{{only, entry_of(endpoints_, only)}};
    lock.unlock();
    if (!network.parent.empty() && !working_link(network.parent))
      return {"the parent interface " + network.parent + " is missing or down"};
    net::Drift drift;
    for (const auto& [id, endpoint] : endpoints) {
      if (endpoint.network != network_id) continue;
      const Attachment attachment = attachment_of(id);
      if (attachment.result.is_null()) continue;
      try {
        const net::Drift found =
            Interface(network, endpoint, attachment)
                .drift("interface " + attachment.interface + " of endpoint " + id);
        const bool leaving = attachment_of(id).result.is_null();
        if (!leaving) drift.insert(drift.end(), found.begin(), found.end());
      } catch (const Failure&) {
        if (os::is_namespace(attachment.netns)) throw;
      }
    }
    return drift;
  }

  sdk::NetworkList list() override {
    const std::scoped_lock lock(mutex_);
    sdk::NetworkList all;
    for (const auto& [id, network] : networks_)
      all.networks.push_back({id, network.subnet, network.gateway, shown_device(network)});
    for (const auto& [id, endpoint] : endpoints_) all.endpoints.push_back(endpoint);
    return all;
  }

  void restore(const sdk::RestoreNetworkObject& request) override {
    const json& handle = request.handle;
    if (handle.is_null()) throw Failure(SKEP_E_NOTFOUND, "nothing is known of " + request.id);
    if (!handle.contains("version") || handle["version"] != kHandleVersion)
      throw Failure(SKEP_E_PRECONDITION, "the handle of " + request.id + " has an unknown version");
    const std::scoped_lock lock(mutex_);
    if (handle.contains("settings")) {
      networks_[request.id] = handle["settings"].get<Network>();
    } else {
      endpoints_[request.id] = {handle.at("network"), request.id, handle.at("address"),
                                handle.at("mac")};
    }
  }

  void restore_done(const std::vector<std::string>& ids) override {
    std::unique_lock lock(mutex_);
    auto orphans = attachments_;
    lock.unlock();
    for (const std::string& id : ids) orphans.erase(id);
    for (const auto& [id, attachment] : orphans) detach(id, kUndoTime);
    lock.lock();
    remove_unused_vlans();
  }

 private:
  using Endpoints = std::map<std::string, Endpoint>;

  static std::string shown_device(const Network& network) {
    return network.device().empty() ? "none" : network.device();
  }

  // The node's link with this name, if it exists and is up.
  std::optional<net::LinkInfo> working_link(const std::string& name) const {
    const auto link = name.empty() ? std::nullopt : net::Netlink(group_).link(name);
    return link && link->up ? link : std::nullopt;
  }

  // Throws if `network` conflicts with a known network. CNI plugin configurations aren't compared,
  // because their file may have been edited. Requires the lock.
  void refuse_conflicts(const std::string& id, const Network& network) const {
    const auto arguments = [](const Network& of) {
      return std::tie(of.driver, of.subnet, of.gateway, of.mtu, of.parent, of.mode, of.flag);
    };
    // The kernel stores the type, mode and ipvlan flag once per parent interface, so a second
    // network with other values would change those of the first.
    const auto use_of_parent = [](const Network& of) {
      return of.shares_mac() ? of.type() + of.mode + of.flag : "";
    };
    for (const auto& [other_id, other] : networks_) {
      if (other_id == id && arguments(other) != arguments(network))
        throw Failure(SKEP_E_EXISTS, "network " + id + " exists with other arguments");
      if (other.parent != network.parent || use_of_parent(other) == use_of_parent(network))
        continue;
      throw Failure(SKEP_E_PRECONDITION,
                    "the " + other.driver + " network " + other.subnet + " uses " + other.parent +
                        " in another mode; choose the same, or another parent");
    }
  }

  // Removes the VLAN interfaces that this driver created and no network uses. It recognises them by
  // their link group, the kernel's tag on an interface. Requires the lock.
  void remove_unused_vlans() const {
    std::set<std::string> used;
    for (const auto& [id, network] : networks_) used.insert(network.parent);
    net::Netlink netlink(group_);
    for (const net::LinkInfo& link : netlink.links()) {
      if (link.ours && link.kind == "vlan" && !used.contains(link.name))
        netlink.remove_link(link.name);
    }
  }

  // Checks an endpoint's address and MAC, and chooses those that are empty. Requires the lock.
  void complete(const Network& network, Endpoint& endpoint) const {
    const Ipv4Subnet subnet = Ipv4Subnet::read(network.subnet, "subnet");
    uint32_t address =
        Ipv4Subnet::number_of(os::without_prefix(endpoint.address)).value_or(subnet.first);
    if (endpoint.address.empty()) {
      std::set<std::string> taken = {network.gateway};
      for (const auto& [id, other] : endpoints_) taken.insert(os::without_prefix(other.address));
      while (taken.contains(Ipv4Subnet::text_of(++address))) continue;
      if (!subnet.is_host(address))
        throw Failure(SKEP_E_EXHAUSTED, "no address is left in " + network.subnet +
                                            "; remove a container, or use a larger subnet");
    }
    if (!subnet.is_host(address))
      throw Failure(SKEP_E_INVALID, "\"address\" must be in " + network.subnet);
    endpoint.address = subnet.text_of_host(address);
    if (endpoint.mac.empty()) endpoint.mac = sdk::mac_of_address(address);
    if (ether_addr mac{};
        !ether_aton_r(endpoint.mac.c_str(), &mac) || mac.ether_addr_octet[0] % 2 != 0)
      throw Failure(SKEP_E_INVALID, "\"mac\" must be a unicast MAC address");
    if (!network.shares_mac()) return;
    const std::string shared = prepare_parent(network, group_).mac;
    if (endpoint.mac != sdk::mac_of_address(address) && endpoint.mac != shared)
      throw Failure(SKEP_E_INVALID, "this network's containers have the MAC of " + network.parent +
                                        "; remove the fixed MAC");
    endpoint.mac = shared;
  }

  // Returns the record of the interface that CNI plugins created for the endpoint, or an empty
  // record if there is no such interface.
  Attachment attachment_of(const std::string& endpoint) {
    const std::scoped_lock lock(mutex_);
    return attachments_.contains(endpoint) ? attachments_.at(endpoint) : Attachment();
  }

  std::string file_of(const std::string& endpoint) const {
    return run_dir_ + "/" + sdk::interface_name("cni", endpoint) + ".attachment";
  }

  // Saves the record of a container's interface to a file. Throws BUSY if another container on this
  // node has the same address. That is checked here because the ARP probes for address conflicts
  // don't reach local containers.
  void save(const Attachment& attachment) {
    const std::scoped_lock lock(mutex_);
    const std::string address = os::without_prefix(attachment.address);
    for (const auto& [id, other] : attachments_) {
      if (id != attachment.endpoint && other.lan == attachment.lan &&
          os::without_prefix(other.address) == address && os::is_namespace(other.netns))
        throw Failure(SKEP_E_BUSY,
                      "address " + address +
                          " is in use by a container on this node; choose another address");
    }
    os::must(os::replace_file(file_of(attachment.endpoint), json(attachment).dump(),
                              {.sync = false, .draft = run_dir_ + "/draft"}));
    attachments_[attachment.endpoint] = attachment;
  }

  // Handles a repeated join by keeping the container's existing interface. Returns false if the CNI
  // plugins must create the interface.
  bool keep_attachment(const sdk::JoinEndpoint& request, const Network& network,
                       const Endpoint& endpoint) {
    Attachment attachment = attachment_of(request.endpoint);
    if (attachment.result.is_null() || !os::is_namespace(attachment.netns)) return false;
    if (attachment.netns != request.netns || attachment.interface != request.interface) {
      throw Failure(SKEP_E_PRECONDITION,
                    "the endpoint is already " + attachment.interface + " in " + attachment.netns);
    }
    attachment.default_route = request.default_route;
    Interface present(network, endpoint, attachment);
    // If the interface is down, have it recreated instead of just bringing it up: another machine
    // may have taken its address meanwhile.
    if (!present.link || !present.link->up) return false;
    try {
      net::correct_link(present.inside, present.spec);
    } catch (const Failure&) {
      if (!network.parent.empty()) throw;
      return false;  // only the plugin can restore its address and routes
    }
    save(attachment);
    return true;
  }

  // Creates the container's interface with the CNI plugins. A failure leaves nothing behind.
  void attach(const Network& network, const Endpoint& endpoint, Attachment attachment) try {
    if (Interface(network, endpoint, attachment).link)
      throw Failure(SKEP_E_EXISTS,
                    "the container already has an interface " + attachment.interface);
    if (const std::scoped_lock lock(mutex_); !network.parent.empty())
      prepare_parent(network, group_);
    const std::string address = os::without_prefix(endpoint.address);
    const std::optional<net::LinkInfo> lan = working_link(attachment.lan);
    const auto add = [&] {
      save(attachment);
      attachment.result = programs_.add(attachment, kAddTime);
    };
    lan ? claim_address(*lan, address, add) : add();
    Interface made(network, endpoint, attachment);
    if (!made.link)
      throw Failure(SKEP_E_INTERNAL, "the CNI plugin " + network.type() + " made no interface");
    set_ipvlan_flag(made.inside, made.link->index, network.flag);
    net::correct_link(made.inside, made.spec);
    made.link->mac = made.spec.mac.empty() ? made.link->mac : made.spec.mac;
    if (lan)
      net::in_namespace(made.netns.descriptor(), [&] { announce_address(*made.link, address); });
    save(attachment);
  } catch (const std::exception&) {
    detach(endpoint.endpoint, kUndoTime);
    throw;
  }

  // Removes the endpoint's interface, if any. If a CNI plugin's DEL command fails, that is only
  // logged and the interface is removed anyway, so that its address doesn't stay in use on the LAN.
  // Even a working macvlan plugin fails DEL if the parent interface is gone.
  void detach(const std::string& endpoint, std::chrono::seconds time) {
    std::unique_lock lock(mutex_);
    if (!attachments_.contains(endpoint)) return;
    const Attachment attachment = attachments_.at(endpoint);
    attachments_.at(endpoint).result = nullptr;
    lock.unlock();
    for (const std::string& failure : programs_.del(attachment, time))
      log(SKEP_LOG_WARNING, "while removing " + attachment.address + ", " + failure);
    if (os::is_namespace(attachment.netns))
      net::Netlink(net::NamespaceFile(attachment.netns).descriptor())
          .remove_link(attachment.interface);
    if (const auto lan = working_link(attachment.lan))
      release_address(*lan, os::without_prefix(attachment.address));
    std::filesystem::remove(file_of(endpoint));
    lock.lock();
    attachments_.erase(endpoint);
  }

  Programs programs_{{"/opt/cni/bin", "/usr/lib/cni", "/usr/libexec/cni"}};
  std::string config_dir_ = "/etc/skep/cni";
  std::string run_dir_;
  net::LinkGroup group_;

  std::mutex mutex_;
  std::map<std::string, Network> networks_;
  Endpoints endpoints_;
  std::map<std::string, Attachment> attachments_;  // by endpoint
};

}  // namespace skep::net_cni

SKEP_PLUGIN(skep::net_cni::CniDriver, "net-cni", SKEP_VERSION, .vendor = "skep",
            .config_schema = skep::net_cni::kConfigSchema);
