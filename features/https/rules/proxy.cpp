// Derives the proxy's whole spec from the store whenever a site, a secret or a setting has changed,
// and writes it only if it differs.
// SPDX-License-Identifier: Apache-2.0
#include "features/https/rules/proxy.hpp"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "core/allocator/ports.hpp"
#include "core/base/text.hpp"
#include "core/model/stack.hpp"
#include "core/requests/requests.hpp"
#include "core/rules/constraint.hpp"
#include "core/rules/networks.hpp"
#include "features/https/rules/haproxy.hpp"
#include "features/https/rules/routes.hpp"

namespace skep::https {
namespace {

constexpr const char* kProxyUser = "99";
constexpr uint32_t kHaproxyReloadSignal = 12;  // SIGUSR2
constexpr int64_t kProxyMemoryBytes = int64_t{1}
                                      << 30;  // so that no flood takes a manager's memory
// The last two of the ports that skep chooses from, so that a user's service is unlikely to want them.
constexpr uint16_t kRelayPorts[] = {32766, 32767};

template <class File>
model::FileReference proxy_file(const File& file, const std::string& name) {
  return {file.id.str(), file.spec.name, "/run/secrets/" + name, kProxyUser, kProxyUser, 0400};
}

std::string proxy_file_name(const std::string& file) {
  return std::string(kProxyService) + "-" + file;
}

// Sets the fields of the proxy's spec that don't depend on the sites.
void describe_proxy(const model::Cluster& cluster, model::ServiceSpec& spec) {
  const model::HttpsSettings& settings = cluster.https;
  const std::string& key = cluster.https_keys.relay_key;
  spec.name = kProxyService;
  spec.mode = model::Global();
  spec.labels[std::string(model::kOnDrainLabel)] = "stay";  // managers are often drained
  spec.settings.stays_on_drain = true;
  spec.update = model::UpdateConfig{.order = model::UpdateOrder::start_first};
  spec.endpoint = model::EndpointSpec{.ports = {{.target = kClearPort, .published = 80},
                                                {.target = kTlsPort, .published = 443},
                                                {.target = kRelayedClearPort,
                                                 .published = kRelayPorts[0],
                                                 .relay_for = 80,
                                                 .relay_key = key},
                                                {.target = kRelayedTlsPort,
                                                 .published = kRelayPorts[1],
                                                 .relay_for = 443,
                                                 .relay_key = key}}};
  if (!spec.task.limits) spec.task.limits = model::Resources{.memory_bytes = kProxyMemoryBytes};
  spec.task.placement = model::Placement{.constraints = settings.entry_nodes};
  if (settings.entry_nodes.empty()) spec.task.placement->constraints = {"node.role==manager"};
  spec.task.restart = model::RestartPolicy{.delay = std::chrono::seconds(1)};
  spec.task.reload_signal = kHaproxyReloadSignal;
  model::ContainerSpec& container = spec.task.container;
  container.image = settings.image.empty() ? kShippedProxyImage : settings.image;
  container.command = {"haproxy",
                       "-W",
                       "-db",
                       "-f",
                       "/run/secrets/haproxy.cfg",
                       "-f",
                       std::string("/run/secrets/") + kUsersFile};
  container.user = std::string(kProxyUser) + ":" + kProxyUser;
  container.read_only = true;
  container.capability_drop = {"ALL"};
  container.privileges.no_new_privileges = true;
  // A client or a task that vanishes keeps an old HAProxy process alive. With these settings the
  // kernel gives it up within two minutes. The defaults take 15 minutes if it has data to
  // acknowledge, and otherwise over two hours.
  container.sysctls["net.ipv4.tcp_retries2"] = "8";
  container.sysctls["net.ipv4.tcp_keepalive_time"] = "60";
  container.sysctls["net.ipv4.tcp_keepalive_intvl"] = "10";
  container.sysctls["net.ipv4.tcp_keepalive_probes"] = "6";
  container.init.reset();  // only HAProxy itself shows whether it is ready for the reload signal
  container.stop_signal = "SIGUSR1";  // lets the open requests finish
}

// The shipped image changes with skep. So its tasks are replaced, by a change of this label, once
// all entry nodes have been upgraded.
void label_with_release(const store::View& view, model::TaskSpec& task) {
  if (task.container.image != kShippedProxyImage) return;
  std::set<std::string> versions;
  view.each_node([&](const store::Row<model::Node>& node) {
    if (model::satisfies_constraints(*node, task))
      versions.insert(node->description.engine_version);
  });
  versions.erase("");  // of a node that is still joining
  if (versions.size() == 1)
    task.container.labels["org.opencontainers.image.version"] = *versions.begin();
}

// Chooses the virtual IP at which the proxy reaches `site`, and adds the networks that it needs for
// that to `networks`. Returns no address if the site has none. `proxy` is the present template.
model::NetworkAddress reach_site(const store::View& view, const model::Service& site,
                                 const model::TaskSpec& proxy,
                                 std::set<model::NetworkId>& networks) {
  const model::NetworkAddress* chosen = nullptr;
  for (const model::NetworkAddress& one : site.virtual_ips) {
    // The proxy stays on a network as long as the site's old tasks do, to keep their connections.
    const bool joined = model::joins(proxy, one.network.str());
    if (joined) networks.insert(one.network);
    if ((joined || chosen == nullptr) && model::joins(view.spec_of(site)->task, one.network.str()))
      chosen = &one;
  }
  if (chosen == nullptr) return {};
  networks.insert(chosen->network);
  return *chosen;
}

bool takes_requests(const store::Row<model::Task>& task) {
  return task && task->wanted() && task->status.state == model::TaskState::running;
}

// Finds the sites whose tasks the proxy must tell apart: sticky ones, and those whose tasks listen on
// different ports, because an update has changed the label too. A virtual IP would lead to any of them.
struct TaskLists {
  // The running tasks of the location, each with the port of its own spec, unless that is closed.
  // Empty if the virtual IP will do, or if there are too many.
  std::vector<Server> tasks_of(const store::View& view, const Location& at,
                               model::NetworkId network) {
    const Route& route = at.route;
    const model::Service& site = *route.service;
    const auto port_in = [&](const store::Row<model::ServiceSpec>& spec) {
      if (!parsed.contains(spec)) parsed[spec] = routes_in(spec->labels);
      for (const HttpsRoute& own : parsed[spec]) {
        if (own.host == route.host && own.path == route.path) return own.port;
      }
      return route.port;
    };
    const auto differs = [&](uint16_t port) { return port != route.port; };
    const bool is_updating = site.rollout && !(site.rollout->reached && site.rollout->completed_at);
    if (!at.rules.is_sticky &&
        (!is_updating || std::ranges::none_of(view.specs_of(site.id), differs, port_in)))
      return {};
    sites.insert(site.id);
    if (unlisted.contains(site.id)) return {};
    std::vector<Server> tasks;
    bool any_differs = false;
    for (std::optional<model::Slot> slot; (slot = view.next_slot(site.id, slot));) {
      if (--slots_left < 0) {
        unlisted.insert(site.id);
        return {};
      }
      for (const store::Row<model::Task>& task : view.tasks_of_slot(site.id, *slot)) {
        const model::NetworkAddress* own = model::address_on(task->addresses, network);
        if (own == nullptr || !takes_requests(task)) continue;
        const uint16_t port = port_in(view.spec_of(*task));
        any_differs |= differs(port);
        if (!task->status.conditions.is_port_closed(port) && !task->status.is_unhealthy())
          tasks.push_back({own->address.address, port, task->id});
      }
    }
    if (!any_differs && !at.rules.is_sticky) return {};
    return tasks;
  }

  std::set<model::ServiceId> sites{};     // those whose tasks were read
  std::set<model::ServiceId> unlisted{};  // those with too many tasks
  std::map<store::Row<model::ServiceSpec>, std::vector<HttpsRoute>> parsed{};  // each spec's label
  int slots_left =
      2000;  // for all locations; limits the leader's work and the configuration's size
};

// Whether the site's virtual IP may lead to tasks that aren't healthy yet (model::kStartupLabel),
// because it has no healthy one.
bool lacks_healthy_task(const store::View& view, const model::Service& site) {
  constexpr int kSlotsMax = 100;  // a larger service has had an outage of another kind
  if (!model::starts_as_in_compose(view.spec_of(site)->labels)) return false;
  bool is_checked = false;
  std::optional<model::Slot> slot;
  for (int count = 0; (slot = view.next_slot(site.id, slot)); ++count) {
    for (const store::Row<model::Task>& task : view.tasks_of_slot(site.id, *slot)) {
      if (count == kSlotsMax || (takes_requests(task) && !task->status.is_unhealthy()))
        return false;
      is_checked |= task->status.health_checked;
    }
  }
  return is_checked;
}

// A port in the proxy's own container on which nothing listens. The proxy holds a request while it
// retries there, and passes it on as soon as a reload has brought the site's address back.
constexpr Server kClosedServer{{0x7f000001}, 9};

// Sets the proxy's networks and certificates, and returns the input for its configuration.
ProxyInput gather_sites(const store::View& view, model::TaskSpec& proxy, TaskLists& task_lists) {
  ProxyInput input;
  std::set<model::NetworkId> networks;
  std::set<model::SecretId> secrets;
  const auto reach = [&](const model::Service& one) {
    return reach_site(view, one, proxy, networks);
  };
  proxy.container.secrets.clear();
  for (const Location& at : locations(view)) {
    const model::Service& service = *at.route.service;
    const model::NetworkAddress virtual_ip = reach(service);
    Site& site = input.sites.emplace_back(Site{at, view.spec_of(service)->settings.drain_time});
    site.servers = task_lists.tasks_of(view, at, virtual_ip.network);
    site.is_stopped = is_stopped(*view.spec_of(service));
    site.awaits_task = lacks_healthy_task(view, service);
    if (site.awaits_task) site.servers = {kClosedServer};
    if (site.servers.empty() && virtual_ip.address.address)
      site.servers = {{virtual_ip.address.address, at.route.port}};
    if (at.login) site.login = {reach(*at.login).address.address, at.rules.access.login.port};
    if (const model::SecretId id = at.rules.access.users;
        id && at.problem.empty() && !input.users.contains(id))
      input.users[id] = users_in(view, id).value();
    const store::Row<model::Secret> secret = secret_for(view, at.route.host);
    if (!secret) continue;
    site.certificate = secret->id.str() + ".pem";
    if (secrets.insert(secret->id).second)
      proxy.container.secrets.push_back(proxy_file(*secret, site.certificate));
  }
  const store::Row<model::Service> fallback = fallback_service(view);
  if (const model::Ipv4 address = fallback ? reach(*fallback).address.address : model::Ipv4()) {
    for (const uint16_t port : fallback_ports(view.spec_of(*fallback)->labels))
      input.fallback.push_back({address, port});
  }
  proxy.networks.clear();
  // All count as internal, so the proxy can connect to nothing else. If it failed to join one, the
  // requests for that virtual IP would otherwise leave by the node's default route.
  for (const model::NetworkId id : networks)
    proxy.networks.push_back({.target = id.str(), .internal = true});
  return input;
}

// Like gather_sites(), but leaves out the longest lists of tasks until the configuration fits into one
// write. That write may come with a node's report of its tasks, which must never be refused.
ProxyInput gather_within_limit(const store::View& view, model::TaskSpec& proxy,
                               TaskLists& task_lists) {
  constexpr size_t kListedBytesMax = 600 << 10;
  constexpr size_t kServerBytes = 700;  // at most, for one task at one location
  ProxyInput input = gather_sites(view, proxy, task_lists);
  std::map<model::ServiceId, size_t> listed;
  for (const Site& site : input.sites) {
    if (site.servers.size() > 1) listed[site.location.route.service->id] += site.servers.size() - 1;
  }
  if (listed.empty()) return input;
  ProxyInput short_input = input;
  for (Site& site : short_input.sites)
    site.servers.resize(std::min<size_t>(site.servers.size(), 1));
  size_t bytes = haproxy_files(short_input, *view.cluster()).at("haproxy.cfg").size();
  for (const auto& one : listed) bytes += one.second * kServerBytes;
  if (bytes <= kListedBytesMax) return input;
  task_lists = {.unlisted = task_lists.unlisted};
  while (bytes > kListedBytesMax && !listed.empty()) {
    const auto longest = listed.extract(
        std::ranges::max_element(listed, {}, [](const auto& one) { return one.second; }));
    bytes -= longest.mapped() * kServerBytes;
    task_lists.unlisted.insert(longest.key());
  }
  return gather_sites(view, proxy, task_lists);
}

// Whether a removed service still has a task that may be finishing its requests.
bool has_stopping_task(const store::View& view, model::ServiceId service) {
  for (std::optional<model::Slot> slot; (slot = view.next_slot(service, slot));) {
    for (const store::Row<model::Task>& task : view.tasks_of_slot(service, *slot)) {
      if (const auto node = view.node(task->node); node && !node->is_down()) return true;
    }
  }
  return false;
}

class HttpsProxy final : public planner::Module {
 public:
  explicit HttpsProxy(model::IdSource& ids) : ids_(ids) {}

  std::string_view name() const override { return "HTTPS proxy"; }

  void on_cluster(const store::View&, const planner::Change<model::Cluster>& change) override {
    const auto& [before, after] = change;
    due_ |= before && after &&
            (before->https != after->https || before->https_keys != after->https_keys);
  }

  void on_node(const store::View&, const planner::Change<model::Node>& change) override {
    const auto& [before, after] = change;
    due_ |= before &&
            (!after || before->description.engine_version != after->description.engine_version);
    due_ |= !removed_sites_.empty() && after && after->is_down();
  }

  void on_service(const store::View& view, const planner::Change<model::Service>& change) override {
    const auto& [before, after] = change;
    if (before && after && before->spec_version == after->spec_version &&
        before->virtual_ips == after->virtual_ips)
      return;
    if (!after && watched_.contains(before->id)) removed_sites_[before->id] = before->virtual_ips;
    due_ |= watched_.erase(change.row().id) > 0 || lacks_ports_ || has_logins_;
    if (!after) return;
    const model::Labels& labels = view.spec_of(*after)->labels;
    if (!labels.contains(std::string(kHttpsLabel)) &&
        !labels.contains(std::string(kFallbackLabel)) && after->name != kProxyService)
      return;
    watched_.insert(after->id);
    due_ = true;
  }

  void on_task(const store::View&, const planner::Change<model::Task>& change) override {
    due_ |= task_lists_.sites.contains(change.row().service) &&
            (takes_requests(change.before) || takes_requests(change.after));
    due_ |= !change.after && removed_sites_.contains(change.row().service);
    const auto health_of = [](const store::Row<model::Task>& task) {
      const bool is_checked = task && task->status.health_checked;
      return std::pair(is_checked,
                       is_checked && takes_requests(task) && !task->status.is_unhealthy());
    };
    due_ |= health_of(change.before) != health_of(change.after) &&
            watched_.contains(change.row().service);
  }

  void on_network(const store::View&, const planner::Change<model::Network>& change) override {
    due_ |= change.row().ingress;
  }
  void on_secret(const store::View&, const planner::Change<model::Secret>&) override {
    due_ = true;
  }

  void decide(store::Draft& draft, model::WallTime, planner::Batch&) override {
    if (!std::exchange(due_, false) || !draft.cluster()) return;
    lacks_ports_ = false;
    task_lists_ = {};
    const store::Row<model::Service> present = draft.service_by_name(kProxyService);
    model::ServiceSpec spec = present ? *draft.spec_of(*present) : model::ServiceSpec();
    const ProxyInput input = gather_within_limit(draft, spec.task, task_lists_);
    std::erase_if(removed_sites_,
                  [&](const auto& site) { return !has_stopping_task(draft, site.first); });
    has_logins_ = std::ranges::any_of(input.sites, [](const Site& site) {
      return !site.location.rules.access.login.name.empty();
    });
    if (spec.task.networks.empty()) return remove_proxy(draft, present);
    if (present) stay_with_removed_sites(draft.spec_of(*present)->task, spec.task);
    if (model::Cluster cluster = *draft.cluster(); cluster.https_keys.relay_key.empty()) {
      cluster.https_keys.relay_key = model::id_text(ids_.next());
      draft.put(std::move(cluster));
    }
    // A proxy that an earlier skep made stays open until an administrator updates it.
    spec.heeds_firewall |=
        !present && draft.cluster()->feature_level >= model::FeatureLevel::safe_defaults;
    describe_proxy(*draft.cluster(), spec);
    label_with_release(draft, spec.task);
    spec.labels.erase(kUnlistedSitesKey);
    for (const model::ServiceId id : task_lists_.unlisted)
      model::append_item(spec.labels[kUnlistedSitesKey], " ", id.str());
    model::Service service =
        present ? *present : model::Service{.id = {ids_.next()}, .name = spec.name};
    auto ports = allocator::allocate_ports(draft, service.id, spec);
    if (!ports) {
      for (model::PortConfig& port : spec.endpoint->ports) {
        if (port.relay_for != 0) port.published = 0;  // any free port will do
      }
      ports = allocator::allocate_ports(draft, service.id, spec);
    }
    lacks_ports_ = !ports;  // proxy_problem() tells the user
    if (!ports) return;
    service.ports = *ports;
    model::ContainerSpec& container = spec.task.container;
    container.configs.clear();
    for (const auto& [file, text] : haproxy_files(input, *draft.cluster())) {
      if (file == kUsersFile) {
        container.secrets.push_back(store_file<model::Secret>(draft, file, text));
      } else {
        container.configs.push_back(store_file<model::Config>(draft, file, text));
      }
    }
    if (present) {
      if (spec == *draft.spec_of(*present)) return;
      requests::begin_update(service, *draft.spec_of(*present), spec);
      ++service.spec_version;
    }
    draft.put_spec({service.id, service.spec_version}, std::move(spec));
    draft.put(std::move(service));
  }

 private:
  // Leaving a network would cut the open requests to its removed sites.
  void stay_with_removed_sites(const model::TaskSpec& present, model::TaskSpec& next) const {
    for (const auto& [site, virtual_ips] : removed_sites_) {
      for (const model::NetworkAddress& one : virtual_ips) {
        const std::string network = one.network.str();
        if (model::joins(present, network) && !model::joins(next, network))
          next.networks.push_back({.target = network, .internal = true});
      }
    }
    std::ranges::sort(next.networks, {}, &model::network_of);
  }

  // A file's data never changes, so new text makes a new config or secret, which takes the old one's name.
  template <class File>
  model::FileReference store_file(store::Draft& draft, const std::string& name,
                                  const std::string& text) {
    const store::Row<File> old = draft.by_name<File>(proxy_file_name(name));
    if (old && old->spec.data == text) return proxy_file(*old, name);
    if (old) draft.erase(old->id);
    const File file{{ids_.next()}, {}, {.name = proxy_file_name(name), .data = text}};
    draft.put(file);
    return proxy_file(file, name);
  }

  static void remove_proxy(store::Draft& draft, const store::Row<model::Service>& proxy) {
    if (proxy) draft.erase(proxy->id);
    for (const auto& file : haproxy_files({}, *draft.cluster())) {
      if (const auto old = draft.by_name<model::Config>(proxy_file_name(file.first)))
        draft.erase(old->id);
    }
    if (const auto old = draft.by_name<model::Secret>(proxy_file_name(kUsersFile)))
      draft.erase(old->id);
  }

  model::IdSource& ids_;
  std::set<model::ServiceId> watched_;  // the sites and the proxy
  // The virtual IPs of the removed sites whose tasks are still stopping.
  std::map<model::ServiceId, std::vector<model::NetworkAddress>> removed_sites_;
  TaskLists task_lists_;
  bool due_ = false;
  bool lacks_ports_ = false;  // port 80 or 443 can't be published
  bool has_logins_ = false;   // then any service may be one that a site names
};

}  // namespace

std::unique_ptr<planner::Module> make_proxy_module(model::IdSource& ids) {
  return std::make_unique<HttpsProxy>(ids);
}

}  // namespace skep::https
