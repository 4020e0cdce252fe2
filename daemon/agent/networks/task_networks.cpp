// Setup order is network, endpoint, interface, balancer, names. Teardown is the reverse.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/networks/task_networks.hpp"

#include <algorithm>

#include "core/model/allowed_clients.hpp"
#include "core/model/networks.hpp"
#include "core/model/stack.hpp"
#include "daemon/agent/errors.hpp"
#include "daemon/agent/identity_text.hpp"
#include "daemon/agent/networks/endpoint_steps.hpp"
#include "daemon/base/folders.hpp"
#include "daemon/base/log.hpp"
#include "sdk/os/backoff.hpp"
#include "sdk/os/fail.hpp"
#include "sdk/os/files.hpp"

namespace skep::agent {

namespace asio = boost::asio;

namespace {

// nullopt for an endpoint on a bridge, whose id has another form.
std::optional<model::NetworkId> overlay_of(const StoredEndpoint& endpoint) {
  return model::NetworkId::parse(endpoint.network);
}

bool has_interfaces(model::TaskState state) {
  return state >= model::TaskState::ready && state <= model::TaskState::running;
}

}  // namespace

std::string own_address(const model::TaskSpec& spec, const std::vector<StoredEndpoint>& endpoints) {
  if (endpoints.empty() || model::joins(spec, model::kNoNetwork)) return "";
  const std::string& address = endpoints[endpoints.size() > 1 ? 1 : 0].address;
  return address.substr(0, address.find('/'));
}

bool TaskNetworks::Reservation::on_host() const {
  return model::joins(*spec, model::kHostNetwork);
}

TaskNetworks::TaskNetworks(asio::any_io_executor loop, const AgentOptions& options, AgentDb& db,
                           NetworkDrivers drivers, async::CoroutineGroup& background)
    : options_(options),
      background_(background),
      namespaces_(options.run_dir + "/netns"),
      bridge_(loop, drivers.local, db, options),
      user_bridges_(loop, drivers.local, db, options),
      cluster_(loop, options, db, std::move(drivers), bridge_, background,
               {[this] { return overlay_endpoints(); }, [this] { driver_started(); }}),
      guests_(loop, options, [this] { driver_started(); }),
      locks_(loop),
      changed_(loop) {}

asio::awaitable<Status> TaskNetworks::start(const std::vector<StoredTask>& tasks, bool all_known) {
  all_known_ = all_known;
  SKEP_CO_TRY(user_bridges_.load());
  for (const StoredTask& task : tasks) {
    const Endpoints& endpoints = task.container.endpoints;
    if (endpoints.empty()) continue;
    add_reservation(task.assigned, endpoints).attached = has_interfaces(task.status.state);
    if (!tasks_.at(task.assigned.task.id).on_host())
      cluster_.restore_host_ports(task.assigned.task.id, task.status, *task.assigned.spec);
  }
  std::function<LocalNetwork::KnownEndpoints()> known = [this] { return bridge_endpoints(); };
  co_await bridge_.restore(std::move(known));
  SKEP_CO_TRY(co_await cluster_.start());
  if (cluster_.plane().configured()) background_.start(keep_attached());
  background_.start(guests_.run());
  co_return Status();
}

// Runs before any task starts, so that a new task can't get an address that is in use.
asio::awaitable<void> TaskNetworks::adopt_existing(std::vector<AssignedTask> tasks) {
  std::vector<std::string> kept;
  for (const AssignedTask& task : tasks) {
    const model::TaskId id = task.task.id;
    if (model::joins(*task.spec, model::kHostNetwork)) continue;  // nothing to adopt
    const std::string interface = model::task_interfaces(task.spec->networks).front().name;
    Result<InterfaceAddress> has = co_await namespaces_.address(id.str(), interface);
    if (!has && has.error().kind == ErrorKind::not_found) continue;
    const StoredEndpoint planned = reserve(task).front();
    kept.push_back(planned.endpoint);
    tasks_.at(id).attached = has_interfaces(task.task.status.state);
    if (!task.task.ended()) cluster_.restore_host_ports(id, task.task.status, *task.spec);
    Result<StoredEndpoint> adopted = has.map([&](const auto&) { return planned; });
    if (has) adopted = co_await bridge_.adopt(planned, std::move(has->cidr), std::move(has->mac));
    if (adopted) {
      tasks_.at(id).endpoints.front() = std::move(*adopted);
    } else {
      base::log_info("agent", "the address of task " + id.str() +
                                  " could not be adopted: " + adopted.error().message);
    }
  }
  // Plain containers don't wait for this.
  const LocalNetwork::KnownEndpoints known = bridge_endpoints();
  for (const StoredEndpoint& endpoint : known.endpoints) {
    if (std::ranges::count(kept, endpoint.endpoint) == 0) kept.push_back(endpoint.endpoint);
  }
  all_known_ = true;
  co_await bridge_.end_restore(std::move(kept));
  co_await cluster_.end_restore();
}

void TaskNetworks::take(const NetworkChanges& news) {
  alone_ = false;
  if (!cluster_.informed()) changed_.notify();
  cluster_.take(news);
}

TaskNetworks::Endpoints TaskNetworks::reserve(const AssignedTask& task) {
  const model::TaskId id = task.task.id;
  if (knows(id)) return tasks_.at(id).endpoints;
  Endpoints endpoints = {bridge_.planned(id)};
  if (model::joins(*task.spec, model::kHostNetwork))
    endpoints.front().network = model::kHostNetwork;
  for (const model::NetworkAddress& one : task.task.addresses) {
    endpoints.push_back(planned_on(one.network.str(), id));
    endpoints.back().address = one.address.str();
    endpoints.back().mac = mac_of(one.address.address);
  }
  if (task.plain) {
    for (const std::string& network : model::user_networks_of(*task.spec))
      endpoints.push_back(planned_on(network, id));
  }
  add_reservation(task, endpoints);
  if (task.plain && !task.spec->host_ports.empty()) send_lone_news();
  return endpoints;
}

TaskNetworks::Reservation& TaskNetworks::add_reservation(const AssignedTask& task,
                                                         Endpoints endpoints) {
  const model::TaskId id = task.task.id;
  dns::Client client{id.str(), namespace_path(id)};
  const auto stack = task.service_labels.find(model::kStackLabel);
  if (stack != task.service_labels.end()) client.stack = stack->second;
  if (task.spec->container.dns) client.upstreams = task.spec->container.dns->nameservers;
  client.confined = model::is_confined(*task.spec);
  if (task.plain) {
    Reservation& plain = tasks_[id] = {std::move(endpoints), std::move(client), task.spec, {}};
    plain.plain = task.plain;
    describe_plain(id, plain);
    announce_plain(plain);
    return plain;
  }
  for (const StoredEndpoint& endpoint : endpoints) {
    const std::optional<model::NetworkId> overlay = overlay_of(endpoint);
    if (!overlay || !cluster_.plane().configured()) continue;
    client.zones.push_back(endpoint.network);
    cluster_.network(*overlay).hold(id);
  }
  std::vector<model::TaskInterface> interfaces = model::task_interfaces(task.spec->networks);
  // An address that the spec doesn't explain still gets an interface.
  while (interfaces.size() < endpoints.size())
    interfaces.push_back({"eth" + std::to_string(interfaces.size())});
  return tasks_[id] = {std::move(endpoints), std::move(client), task.spec, std::move(interfaces)};
}

asio::awaitable<Status> TaskNetworks::open(model::TaskId task) {
  const async::NameLocks::Held lock = co_await locks_.hold(task.str());
  using Kind = NetworkNamespaces::Kind;
  const Reservation& reserved = tasks_.at(task);
  if (reserved.on_host()) co_return co_await namespaces_.create(task.str(), Kind::node);
  // A new namespace inherits forwarding from the machine. The spec's own value is set here too: if
  // the runtime changed it later, that would overwrite each interface's setting.
  std::map<std::string, std::string> settings;
  const auto& asked = reserved.spec->container.sysctls;
  const auto forwards = asked.find("net.ipv4.ip_forward");
  settings["ipv4/ip_forward"] = forwards == asked.end() ? "0" : forwards->second;
  SKEP_CO_TRY(co_await namespaces_.create(task.str(), Kind::own));
  co_return co_await namespaces_.set_sysctls(task.str(), std::move(settings));
}

// Tasks on different overlays must not reach each other through the bridge, unless they
// ask for that network.
drivers::JoinRequest TaskNetworks::bridge_join(const Reservation& task) {
  if (task.plain) {
    const bool apart = !model::is_on_bridge(*task.spec);
    return {.netns = model::joins(*task.spec, model::kNoNetwork) ? "" : task.client.netns,
            .interface = task.interfaces.front().name,
            .isolated = apart,
            .confined = task.client.confined,
            .sealed = apart};
  }
  return {.netns = task.client.netns,
          .interface = task.interfaces.front().name,
          .isolated = task.endpoints.size() > 1 && !model::joins(*task.spec, model::kBridgeNetwork),
          .confined = task.client.confined};
}

asio::awaitable<Result<TaskNetworks::Endpoints>> TaskNetworks::attach(model::TaskId id) {
  const async::NameLocks::Held lock = co_await locks_.hold(id.str());
  Reservation& task = tasks_.at(id);
  if (task.on_host()) co_return task.endpoints;
  if (!task.spec->host_ports.empty()) cluster_.expect_host_ports(id);
  if (!cluster_.was_guarded()) {
    const Status guarded = co_await cluster_.plane().guard_tunnels();
    if (!guarded)
      co_return fail(ErrorKind::unavailable, "guarding the tunnels: " + guarded.error().message);
  }
  const drivers::JoinRequest join = bridge_join(task);
  task.endpoints.front().mac = model::chosen_mac(*task.spec, model::kBridgeNetwork);
  SKEP_CO_TRY_ASSIGN(task.endpoints.front(),
                     co_await bridge_.attach(task.endpoints.front(), join, ""));
  SKEP_CO_TRY(co_await attach_overlays(task));
  task.attached = true;
  co_return task.endpoints;
}

asio::awaitable<Result<HostPorts::List>> TaskNetworks::open_host_ports(model::TaskId id,
                                                                       PortRanges ranges) {
  const async::NameLocks::Held lock = co_await locks_.hold(id.str());
  const Reservation& task = tasks_.at(id);
  HostPorts::List wanted = task.spec->host_ports;
  if (task.on_host()) co_return wanted;  // the process opens them itself
  SKEP_CO_TRY(cluster_.plane().usable());
  if (task.plain) cluster_.use_stored_directory();
  std::set<model::Port> candidates = HostPorts::candidates(wanted);
  for (const auto& [place, range] : ranges) {
    for (unsigned number = range.first; number <= range.second; ++number)
      candidates.insert({static_cast<uint16_t>(number), wanted.at(place).protocol});
  }
  SKEP_CO_TRY_ASSIGN(const ports::Taken taken,
                     co_await cluster_.reserved().sockets().taken(std::move(candidates)));
  SKEP_CO_TRY(co_await cluster_.await_ingress_ports());
  SKEP_CO_TRY(co_await check_ports(id, taken));
  std::set<model::Port> listening = taken_beyond_loopback(taken);
  // Nothing waits between this choice and the claim, so two containers never choose the same number.
  if (!ranges.empty()) SKEP_CO_TRY(choose_in_ranges(ranges, listening, wanted));
  co_return co_await cluster_.open_host_ports(id, local_address(task.endpoints), wanted,
                                              std::move(listening), task.spec->allowed_clients);
}

void TaskNetworks::keep_ports(const AssignedTask& task) {
  if (model::joins(*task.spec, model::kHostNetwork)) return;  // the process opens them itself
  ports::WantedPorts kept;
  for (const model::PortConfig& port : task.spec->host_ports) {
    if (port.published != 0)
      kept[port.on_node()] = {port.address, model::allowed_ipv6(task.spec->allowed_clients)};
  }
  if (kept.empty()) return;
  cluster_.keep_host_ports(task.task.id, std::move(kept));
  if (task.plain && plain_keepers_.insert(task.task.id).second) send_lone_news();
}

void TaskNetworks::free_ports(model::TaskId task) {
  cluster_.keep_host_ports(task, {});
  if (plain_keepers_.erase(task) > 0) send_lone_news();
}

// The next skepd can't decide this again, because the node's name servers may have changed.
std::filesystem::path TaskNetworks::resolver_mark(const std::string& task) const {
  return options_.run_dir + "/uses-resolver/" + task;
}

Status TaskNetworks::use_resolver(model::TaskId task) {
  return tasks_.at(task).endpoints.size() > 1 ? Status() : mark_resolver(task);
}

Status TaskNetworks::mark_resolver(model::TaskId task) const {
  const std::filesystem::path mark = resolver_mark(task.str());
  SKEP_TRY(base::make_folder(mark.parent_path(), base::FolderMode::closed));
  SKEP_TRY(os::write_file(mark, ""));
  return {};
}

bool TaskNetworks::uses_resolver(const Reservation& task) const {
  std::error_code missing;
  return has_resolver() && (task.endpoints.size() > 1 ||
                            std::filesystem::exists(resolver_mark(task.client.task), missing));
}

asio::awaitable<Status> TaskNetworks::attach_overlays(Reservation& task) {
  DataPlane& plane = cluster_.plane();
  const auto is_overlay = [](const StoredEndpoint& one) { return overlay_of(one).has_value(); };
  if (std::ranges::any_of(task.endpoints, is_overlay)) SKEP_CO_TRY(co_await plane.prepare());
  for (size_t number = 1; number < task.endpoints.size(); ++number) {
    StoredEndpoint& endpoint = task.endpoints[number];
    if (!is_overlay(endpoint)) {
      SKEP_CO_TRY(co_await join_user_bridge(task, number));
      continue;
    }
    if (task.plain) SKEP_CO_TRY(co_await claim_address(task, number));
    SKEP_CO_TRY(co_await cluster_.network(overlay_of(endpoint).value()).ready());
    SKEP_CO_TRY_ASSIGN(endpoint, co_await create_endpoint(plane.overlay(), endpoint));
    const drivers::JoinRequest join{.network = endpoint.network,
                                    .endpoint = endpoint.endpoint,
                                    .netns = task.client.netns,
                                    .interface = task.interfaces[number].name,
                                    .default_route = false,
                                    .router = task.spec->container.router};
    SKEP_CO_TRY_ASSIGN(const std::string interface, co_await plane.overlay().join(join));
    SKEP_CO_TRY(
        co_await namespaces_.set_sysctls(task.client.task, task.interfaces[number].sysctls));
    const drivers::BalancerEndpoint balanced{endpoint.network, endpoint.endpoint, join.netns,
                                             interface,        endpoint.address,  endpoint.mac,
                                             task.client.task};
    SKEP_CO_TRY(co_await plane.balancer()->endpoint_attach(balanced));
  }
  if (!uses_resolver(task)) co_return Status();
  co_return co_await plane.resolver().attach(task.client);
}

asio::awaitable<Status> TaskNetworks::release(model::TaskId id) {
  const async::NameLocks::Held lock = co_await locks_.hold(id.str());
  if (!knows(id)) co_return Status();
  Reservation& task = tasks_.at(id);
  task.attached = false;
  cluster_.remove_host_ports(id);
  if (uses_resolver(task)) cluster_.plane().resolver().detach(task.client.task);
  while (task.endpoints.size() > 1)
    SKEP_CO_TRY(co_await drop_endpoint(id, task.endpoints.size() - 1));
  if (!task.on_host())
    SKEP_CO_TRY(co_await bridge_.detach(task.endpoints.front(), task.client.netns));
  SKEP_CO_TRY(co_await namespaces_.remove(id.str()));
  std::error_code missing;
  std::filesystem::remove(resolver_mark(id.str()), missing);
  const bool had_plain_ports = task.plain && !task.spec->host_ports.empty();
  tasks_.erase(id);
  if (had_plain_ports) send_lone_news();
  co_return Status();
}

asio::awaitable<Status> TaskNetworks::detach_overlay(StoredEndpoint endpoint, std::string netns) {
  if (drivers::BalancerDriver* balancer = cluster_.plane().balancer()) {
    SKEP_CO_TRY(co_await balancer->endpoint_detach(endpoint.network, endpoint.endpoint));
  }
  co_return co_await remove_endpoint(cluster_.plane().overlay(), endpoint, std::move(netns));
}

void TaskNetworks::driver_started() {
  attach_again_ = true;
  changed_.notify();
}

asio::awaitable<void> TaskNetworks::keep_attached() {
  Backoff backoff(options_.retry_first, options_.retry_max);
  while (true) {
    while (!attach_again_ || !all_known_ || !cluster_.informed()) co_await changed_.changed();
    attach_again_ = false;
    Status attached = co_await attach_all_again();
    if (attached) {
      cluster_.plane().resolver().drop_unknown();
      attached = co_await swap_balancer();
    }
    if (attached) {
      backoff.reset();
      continue;
    }
    base::log_warning("agent", attached.error().message);
    attach_again_ = true;
    co_await changed_.changed_within(backoff.next());
  }
}

asio::awaitable<Status> TaskNetworks::attach_all_again() {
  return each_attached([this](Reservation& task) {
    return task.plain ? attach_plain_again(task) : attach_overlays(task);
  });
}

asio::awaitable<Status> TaskNetworks::repair_bridge() {
  SKEP_CO_TRY(co_await bridge_.repair());
  Step join = [this](Reservation& task) {
    return bridge_.rejoin(task.endpoints.front(), bridge_join(task));
  };
  co_return co_await each_attached(std::move(join));
}

asio::awaitable<Status> TaskNetworks::rejoin(std::set<std::string> overlays) {
  return each_attached([this, overlays](Reservation& task) -> asio::awaitable<Status> {
    for (const std::string& zone : task.client.zones) {
      if (overlays.contains(zone)) co_return co_await attach_overlays(task);
    }
    co_return Status();
  });
}

// Holds each task's lock, so a task that is being released isn't reattached. Continues after a
// failure and returns the last error.
asio::awaitable<Status> TaskNetworks::each_attached(Step step) {
  std::vector<model::TaskId> ids;
  for (const auto& [id, task] : tasks_) ids.push_back(id);
  Status outcome;
  for (const model::TaskId id : ids) {
    const async::NameLocks::Held lock = co_await locks_.hold(id.str());
    if (!knows(id) || !tasks_.at(id).attached || tasks_.at(id).on_host()) continue;
    const Status attached = co_await step(tasks_.at(id));
    if (!attached) outcome = fail(attached.error().within("task " + id.str()));
  }
  co_return outcome;
}

asio::awaitable<void> TaskNetworks::sweep() {
  for (const std::string& name : namespaces_.list()) {
    const async::NameLocks::Held lock = co_await locks_.hold(name);
    if (const auto id = model::TaskId::parse(name); id && knows(*id)) continue;
    warn_on_error(co_await namespaces_.remove(name));
  }
  std::function<std::set<std::string>()> wanted = [this] {
    std::set<std::string> ids;
    for (const auto& [id, task] : tasks_) ids.insert(task.endpoints.front().endpoint);
    return ids;
  };
  co_await bridge_.sweep(std::move(wanted));
  if (tasks_.empty()) co_await cluster_.plane().end_guard();  // after an interrupted leave
}

LocalNetwork::KnownEndpoints TaskNetworks::bridge_endpoints() const {
  Endpoints all;
  for (const auto& [id, task] : tasks_) {
    for (const StoredEndpoint& endpoint : task.endpoints) {
      if (!task.on_host() && !overlay_of(endpoint)) all.push_back(endpoint);
    }
  }
  return {std::move(all), all_known_};
}

LocalNetwork::KnownEndpoints TaskNetworks::overlay_endpoints() const {
  Endpoints all;
  for (const auto& [id, task] : tasks_) {
    for (const StoredEndpoint& endpoint : task.endpoints) {
      if (overlay_of(endpoint)) all.push_back(endpoint);
    }
  }
  return {std::move(all), all_known_};
}

asio::awaitable<Result<TaskNetworks::Listens>> TaskNetworks::listens(model::Task task) {
  std::set<model::Port> targets;
  std::vector<model::PortConfig> ports = cluster_.ports_of(task);
  if (knows(task.id)) {
    const HostPorts::List& own = tasks_.at(task.id).spec->host_ports;
    ports.insert(ports.end(), own.begin(), own.end());
  }
  for (const model::PortConfig& port : ports) {
    if (port.protocol == model::PortProtocol::tcp) targets.insert({port.target, port.protocol});
  }
  // Right after a restart the ports are unknown, and no manager would receive the result anyway.
  if (targets.empty()) co_return cluster_.awaits_ports() ? Listens::on_some : Listens::enough;
  SKEP_CO_TRY_ASSIGN(const auto open, co_await namespaces_.listening(task.id.str(), targets));
  if (open.empty()) co_return Listens::on_none;
  co_return targets.size() > kAwaitedTargetsMax || open == targets ? Listens::enough
                                                                   : Listens::on_some;
}

asio::awaitable<Result<bool>> TaskNetworks::is_sending(model::TaskId task) {
  if (knows(task) && tasks_.at(task).on_host()) co_return false;  // the node's stack goes on
  const Result<bool> sending = co_await namespaces_.is_sending(task.str());
  if (!sending && sending.error().kind == ErrorKind::not_found) co_return false;
  co_return sending;
}

bool TaskNetworks::is_backend(const model::Task& task) const {
  return !task.addresses.empty() || !cluster_.ports_of(task).empty() ||
         (cluster_.informed() && cluster_.awaits_ports());
}

bool TaskNetworks::lost_its_service(const model::Task& task) const {
  const auto has_service = [&](const auto& network) {
    const endpoints::Table& table = network.second.table();
    return network.second.behind() ||
           table.find<endpoints::ServiceEntry>(task.service.bits) != nullptr;
  };
  return task.desired == model::TaskState::remove && cluster_.informed() &&
         std::ranges::none_of(cluster_.all(), has_service);
}

model::Ipv4 TaskNetworks::local_address(const Endpoints& endpoints) {
  if (endpoints.empty()) return {};
  return model::Cidr::parse(endpoints.front().address).value_or(model::Cidr()).address;
}

std::vector<Networks::Local> TaskNetworks::local_networks() const {
  std::vector<Local> all;
  if (std::optional<Local> bridge = bridge_.description()) all.push_back(std::move(*bridge));
  for (const auto& [id, one] : user_bridges_.all()) {
    all.push_back({id, one.name, model::kBridgeNetwork, one.subnet, one.gateway, one.created_at,
                   one.user_defined, one.internal, one.attachable, one.labels, one.options,
                   one.ip_range, one.auxiliary});
  }
  all.push_back({.id = sha256_hex("network none of " + options_.node_name),
                 .name = model::kNoNetwork,
                 .driver = "null"});
  all.push_back({.id = sha256_hex("network host of " + options_.node_name),
                 .name = model::kHostNetwork,
                 .driver = model::kHostNetwork});
  return all;
}

std::vector<ContainerNetwork> TaskNetworks::shown(const Endpoints& endpoints) const {
  std::vector<ContainerNetwork> all;
  for (const StoredEndpoint& endpoint : endpoints) {
    if (endpoint.network == model::kHostNetwork) {
      const Local host = local_networks().back();
      return {{.name = host.name, .network_id = host.id, .endpoint_id = endpoint.endpoint}};
    }
    const std::optional<model::NetworkId> overlay = overlay_of(endpoint);
    const std::optional<model::Cidr> address = model::Cidr::parse(endpoint.address);
    all.push_back({.name = overlay ? cluster_.name_of(*overlay) : LocalNetwork::kName,
                   .network_id = endpoint.network,
                   .endpoint_id = endpoint.endpoint,
                   .address = address ? address->address.str() : "",
                   .prefix_length = address ? address->prefix : 0,
                   .gateway = overlay ? "" : endpoint.gateway,
                   .mac = endpoint.mac});
  }
  return all;
}

}  // namespace skep::agent
