// Opens and ends the node's session with the managers, and handles the session's events.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/membership/node_session.hpp"

#include <algorithm>
#include <string>
#include <utility>

#include "core/base/text.hpp"
#include "core/dispatcher/timing.hpp"
#include "core/model/codec/common.hpp"
#include "core/raft/forced_group.hpp"
#include "core/rules/networks.hpp"
#include "daemon/agent/session/session.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/base/log.hpp"
#include "daemon/base/random_ids.hpp"
#include "daemon/transport/node_rpc.pb.h"
#include "daemon/transport/rpc_client.hpp"

namespace skep::membership {
namespace {

constexpr std::chrono::seconds kQuestionDeadline{5};
constexpr int kVolumesPerQuestionMax = 3000;  // with the longest names, these fit into one call
constexpr std::chrono::seconds kAddressPeriod{1};  // well below a node's lease
// How long a shutdown waits for the replacements of this node's tasks to run.
constexpr std::chrono::seconds kMoveWaitMax{60};
constexpr std::chrono::milliseconds kShutdownPollPause{50};

std::string locked_request(model::NodeId self, TaskHost& host) {
  rpc::LockedRequest request;
  request.set_node(codec::encode_id(self));
  request.set_token(host.description().presence_token);
  for (const agent::TaskReport& task : host.agent().reports()) {
    if (task.status.state == model::TaskState::running && !task.status.is_unhealthy())
      request.add_running(codec::encode_id(task.id));
  }
  return request.SerializeAsString();
}

// Dials for each call, because a manager soon closes a connection that has no certificate.
asio::awaitable<Status> call_locked(std::string address, transport::ClientOptions dial,
                                    std::string request) {
  const asio::any_io_executor loop = co_await asio::this_coro::executor;
  SKEP_CO_TRY_ASSIGN(const auto client,
                     co_await transport::RpcClient::connect(loop, address, std::move(dial)));
  SKEP_CO_TRY(co_await client->call(transport::Method::locked, std::move(request),
                                    dispatcher::kBeatDeadlineMin));
  co_return Status();
}

}  // namespace

NodeSession::NodeSession(asio::any_io_executor loop, State& state, AddressBook& addresses,
                         Keyring& keyring, TaskHost& host, ManagerHost& manager,
                         ReconcileLoops& loops)
    : loop_(std::move(loop)),
      state_(state),
      addresses_(addresses),
      keyring_(keyring),
      host_(host),
      manager_(manager),
      loops_(loops),
      answered_(loop_) {
  manager_.on_successor([this](const std::string& address) {
    if (!state_.member() || state_.leaving() || stopped_ ||
        std::ranges::count(addresses_.get().managers, address, &agent::ManagerAddress::address))
      return;
    addresses_.set_managers({{model::NodeId(), address}});
    addresses_.save_soon();
    const std::string error = state_.error();
    start(state_.credentials());
    state_.set_error(error);
  });
}

void NodeSession::start(pki::NodeCredentials credentials,
                        std::vector<agent::ManagerAddress> managers) {
  if (session_) host_.agent().set_managed(false);  // a session that is replaced reports no end
  state_.become_member(credentials);
  ++starts_;
  loops_.lock.wake();
  agent::SessionOptions options;
  options.credentials = std::move(credentials);
  options.managers = managers.empty() ? addresses_.get().managers : managers;
  options.generation = addresses_.get().generation;
  options.spread = addresses_.get().spread;
  // A manager reaches itself over loopback, which works even if its network is down.
  options.own_address = own_address(addresses_.get().listen_address);
  if (manager_.running()) {
    std::erase_if(options.managers,
                  [&](const auto& known) { return known.node == state_.identity().node; });
    options.managers.insert(options.managers.begin(),
                            {state_.identity().node, options.own_address});
  }
  options.description = description();
  options.renewal_credentials = [this] {
    return manager_.running() ? manager_->credentials() : state_.credentials();
  };
  base::RandomIds ids;
  options.seed = ids.next().low;
  session_ = std::make_unique<agent::AgentSession>(loop_, std::move(options), session_events());
  session_->start();
}

asio::awaitable<Status> NodeSession::wait_until_connected(std::chrono::seconds limit) {
  const auto end = base::mono_now() + limit;
  while (!state_.was_connected() && state_.error().empty()) {
    const auto now = base::mono_now();
    if (now >= end) co_return fail(ErrorKind::deadline, kJoinTimeoutMessage);
    co_await answered_.changed_within(end - now);
  }
  if (!state_.error().empty()) co_return fail(ErrorKind::denied, state_.error());
  co_return Status{};
}

// Watches for a change of this machine's IP addresses by polling. A check costs only a few system
// calls, and polling avoids the risk of missing a notification from the kernel.
asio::awaitable<void> NodeSession::follow_addresses() {
  while (!stopped_) {
    if (state_.member() && !state_.entering() && !state_.leaving()) restart_if_moved();
    co_await async::sleep_for(base::until_next(kAddressPeriod));
  }
}

asio::awaitable<void> NodeSession::announce_lock(agent::ManagerAddress manager) {
  if (!state_.locked() || manager.node == state_.identity().node) co_return;
  transport::ClientOptions dial;
  dial.root_pem =
      std::visit([](const auto& own) { return own.root_pem; }, state_.locked()->credentials);
  if (dial.root_pem.empty()) co_return;  // the credentials were lost
  dial.connect_timeout = dispatcher::kSearchMax;
  dial.cluster = state_.identity().cluster;
  while (state_.locked() && !stopped_) {
    const Status told =
        co_await call_locked(manager.address, dial, locked_request(state_.identity().node, host_));
    if (!told) base::log_debug("session", manager.address + ": " + told.error().message);
    co_await async::sleep_for(dispatcher::Timing().beat);
  }
}

void NodeSession::restart_if_moved() {
  const std::string listen = addresses_.get().listen_address;
  const std::string advertised = addresses_.get().advertise_address;
  if (!addresses_.follow()) return;
  if (manager_.running() && (listen != addresses_.get().listen_address ||
                             advertised != addresses_.get().advertise_address)) {
    manager_.close();
    const Status started = manager_.start_without_events(state_.credentials());
    if (!started) base::log_error("node", "restarting the manager: " + started.error().message);
    loops_.role.wake();  // tries again after a failure
  }
  start(state_.credentials());
}

// Checks that the leader has accepted the address at which this node asked to receive overlay
// traffic (its data path address). If the Node object that the leader sent has another address, the
// leader refused. That object can't predate the request, because asking for a new address opens a
// new session, in which the object is sent again.
Status NodeSession::data_path_granted() const {
  const std::string& claim = addresses_.get().data_path_address;
  if (claim.empty() || !state_.member() || !state_.member()->row) return {};
  const model::Node& row = *state_.member()->row;
  if (model::tunnel_address(row).str() == claim) return {};
  return fail(ErrorKind::conflict,
              "the data path address " + claim +
                  " belongs to another node: choose another one, or remove that node");
}

model::NodeDescription NodeSession::description() const {
  model::NodeDescription own = host_.description();
  own.shutting_down = shutting_down_;
  own.data_path = model::Ipv4::parse(addresses_.get().data_path_address).value_or(model::Ipv4());
  if (const Status granted = data_path_granted(); !granted)
    model::append_item(own.error, "; ", granted.error().message);
  return own;
}

void NodeSession::report(std::vector<agent::TaskReport> reports) {
  if (session_) session_->report(std::move(reports));
}

// Passes the node's current description to the session, which sends it only if it has changed.
void NodeSession::update_description() {
  if (session_) session_->describe(description());
}

void NodeSession::reconnect(const std::string& why) {
  if (session_) session_->reconnect(why);
}

asio::awaitable<Result<std::string>> NodeSession::call(transport::Method method,
                                                       std::string payload,
                                                       std::chrono::milliseconds deadline) {
  if (!session_) co_return fail(ErrorKind::unavailable, "this node has no session with a manager");
  co_return co_await session_->call(method, std::move(payload), deadline);
}

asio::awaitable<Result<std::set<std::string>>> NodeSession::wanted_images(
    std::vector<std::string> keys) {
  rpc::ImageKeys message;
  for (std::string& key : keys) message.add_keys(std::move(key));
  std::string payload = message.SerializeAsString();
  SKEP_CO_TRY_ASSIGN(
      const std::string answer,
      co_await call(transport::Method::wanted_images, std::move(payload), kQuestionDeadline));
  if (!message.ParseFromString(answer)) co_return fail(ErrorKind::invalid, "a bad list of images");
  co_return std::set<std::string>(message.keys().begin(), message.keys().end());
}

asio::awaitable<Result<data::Needs>> NodeSession::needed_volumes(data::Marks volumes) {
  data::Needs needs;
  for (auto next = volumes.begin(); next != volumes.end();) {
    rpc::NeededVolumesRequest request;
    for (; next != volumes.end() && request.volumes_size() < kVolumesPerQuestionMax; ++next) {
      rpc::UnusedVolume& volume = *request.add_volumes();
      volume.set_name(next->first);
      volume.set_data(codec::encode_id(next->second.id));
      volume.set_is_spare(next->second.state == data::Mark::State::spare);
    }
    std::string payload = request.SerializeAsString();
    SKEP_CO_TRY_ASSIGN(
        const std::string answer,
        co_await call(transport::Method::needed_volumes, std::move(payload), kQuestionDeadline));
    rpc::NeededVolumesReply reply;
    if (!reply.ParseFromString(answer)) co_return fail(ErrorKind::invalid, "a bad list of volumes");
    for (const std::string& name : reply.used()) needs[name] = data::Need::used;
    for (const std::string& name : reply.last_copies()) needs[name] = data::Need::last_copy;
  }
  co_return needs;
}

asio::awaitable<Result<data::Elsewhere>> NodeSession::find_volume(std::string name) {
  rpc::FindVolumeRequest request;
  request.set_name(std::move(name));
  std::string payload = request.SerializeAsString();
  SKEP_CO_TRY_ASSIGN(
      const std::string answer,
      co_await call(transport::Method::find_volume, std::move(payload), kQuestionDeadline));
  rpc::FindVolumeReply reply;
  if (!reply.ParseFromString(answer)) co_return fail(ErrorKind::invalid, "a bad list of nodes");
  data::Elsewhere found;
  found.nodes.assign(reply.nodes().begin(), reply.nodes().end());
  if (reply.has_share()) {
    SKEP_CO_TRY_ASSIGN(found.share, codec::decode(reply.share()));
  }
  co_return found;
}

asio::awaitable<Result<std::vector<model::OverlayEndpoint>>> NodeSession::set_overlay_endpoints(
    std::vector<model::OverlayEndpoint> overlay_endpoints) {
  if (!session_) co_return fail(ErrorKind::unavailable, "this node has no session with a manager");
  co_return co_await session_->set_overlay_endpoints(std::move(overlay_endpoints));
}

asio::awaitable<Status> NodeSession::report_volume(model::VolumeReport report) {
  if (!session_) co_return fail(ErrorKind::unavailable, "this node has no session with a manager");
  co_return co_await session_->report_volume(std::move(report));
}

transport::OwnedTunnel NodeSession::open_own_tunnel(model::Principal principal) {
  auto ends = transport::local_tunnel(loop_);
  if (tunnel_handler_) tunnel_handler_(std::move(ends.second), std::move(principal));
  return std::move(ends.first);
}

asio::awaitable<void> NodeSession::announce_leave() {
  if (!connected()) co_return;
  const Status told = co_await session_->leave();
  if (!told) {
    base::log_warning("node",
                      "telling the managers that this node is leaving: " + told.error().message);
  }
}

asio::awaitable<void> NodeSession::announce_shutdown() {
  shutting_down_ = true;
  update_description();
  const base::MonoTime begun = base::mono_time();
  base::MonoTime led_at = begun;  // when a leader was last known to work on the shutdown
  while (true) {
    co_await async::sleep_for(kShutdownPollPause);
    if (!state_.member()) co_return;  // locked, or in no cluster
    const base::MonoTime now = base::mono_time();
    if (const auto& row = state_.member()->row; connected() && row && row->is_shutting_down()) {
      if (!host_.agent().has_tasks_to_move() && !row->is_handing_over) co_return;
      led_at = now;
    }
    const bool is_alone = now - led_at > dispatcher::kAnnounceMax + addresses_.get().spread;
    if (is_alone || now - begun > kMoveWaitMax) {
      base::log_warning("node", is_alone ? "no leader answers, so tasks stop without replacements"
                                         : "some tasks stop before their replacements run");
      co_return;
    }
  }
}

asio::awaitable<void> NodeSession::stop() {
  stopped_ = true;
  Status told;
  if (shutting_down_) {
    // Wait briefly for the last task status reports to be sent. Any that don't get through stay in
    // agent.db, and are sent after the machine has booted again.
    const base::MonoTime end = base::mono_time() + dispatcher::kAnnounceMax;
    do {
      co_await async::sleep_for(kShutdownPollPause);  // the agent posts its reports
    } while (connected() && session_->reporting() && base::mono_time() < end);
  } else {
    told = co_await agent::announce_restart(session_);
  }
  if (!told) {
    base::log_warning("node",
                      "telling the managers that this node is stopping: " + told.error().message);
  }
  if (session_) session_->stop();
}

agent::SessionEvents NodeSession::session_events() {
  agent::SessionEvents events;
  events.on_assignments = [this](const agent::AssignmentSet& wanted) {
    host_.agent().assign(wanted);
  };
  events.on_networks = [this](const agent::NetworkChanges& changes) {
    host_.agent().take(changes);
  };
  events.on_tunnel = [this](transport::OwnedTunnel tunnel, model::Principal principal) {
    if (tunnel_handler_) tunnel_handler_(std::move(tunnel), std::move(principal));
  };
  events.on_node = [this](const model::Node& row) {
    const bool had_data_path = data_path_granted().has_value();
    state_.member()->row = row;
    if (data_path_granted().has_value() != had_data_path) update_description();
    host_.agent().take_row(row);
    loops_.role.wake();
  };
  events.on_metrics_port = [this](uint16_t port, const std::string& digest) {
    if (addresses_.get().metrics_port == port && addresses_.get().metrics_digest == digest) return;
    MembershipFile updated = addresses_.get();
    updated.metrics_port = port;
    updated.metrics_digest = digest;
    addresses_.set(std::move(updated));
    addresses_.save_soon();
    manager_.cluster_changes().notify();
  };
  events.on_plugins = std::bind_front(&InstalledPlugins::take, &host_.installed_plugins());
  events.on_managers = std::bind_front(&NodeSession::managers_changed, this);
  events.on_generation = std::bind_front(&NodeSession::generation_changed, this);
  events.on_spread = std::bind_front(&NodeSession::spread_changed, this);
  events.on_refused = [this](const Error& why) {
    state_.set_error(why.message);
    base::log_error("node", "the cluster refuses this node: " + why.message);
    answered_.notify();
  };
  events.certificate_changed = std::bind_front(&NodeSession::certificate_changed, this);
  events.warn = [](std::string_view line) { base::log_warning("session", line); };
  events.on_connected = [this](bool connected, const std::string& why) {
    host_.agent().set_managed(connected);
    if (!connected) {
      base::log_info("node", "no session with a manager: " + why);
      return;
    }
    state_.member()->was_connected = true;
    state_.clear_error();
    answered_.notify();
    session_->report(host_.agent().reports());
  };
  events.log = [](std::string_view line) { base::log_debug("session", line); };
  return events;
}

void NodeSession::managers_changed(std::vector<agent::ManagerAddress> managers) {
  for (agent::ManagerAddress& known : managers) {
    // List this node under its advertised address: its loopback address is useless elsewhere.
    if (known.node == state_.identity().node) known.address = addresses_.get().advertise_address;
  }
  // The leader comes first, so each election changes the order. Don't save that: a starting
  // skepd dials the managers in random order anyway.
  const bool are_the_same = std::ranges::is_permutation(managers, addresses_.get().managers);
  addresses_.set_managers(std::move(managers));
  if (!are_the_same) addresses_.save_soon();
}

void NodeSession::spread_changed(std::chrono::milliseconds spread) {
  MembershipFile updated = addresses_.get();
  updated.spread = spread;
  addresses_.set(std::move(updated));
  addresses_.save_soon();
}

Status NodeSession::generation_changed(raft::Generation generation) {
  // The raft group's generation number rises with each `--force-new-cluster`. If the leader reports
  // a newer one than this node's manager has, the group was recreated without this manager, so stop
  // it. It would normally learn this from raft traffic, but perhaps no other manager knows its
  // address.
  if (manager_.running() && raft::ordinal(manager_->generation()) < raft::ordinal(generation)) {
    manager_.supersede(generation);
  }
  return addresses_.save_generation(generation);
}

// Switches to the credentials `fresh`. Saves them first, so that a crash can't lose credentials
// that we have already reported to the managers.
asio::awaitable<Status> NodeSession::certificate_changed(pki::NodeCredentials fresh) {
  // A promoted node must encrypt its new key from the first write. Once it has a raft log,
  // SwarmLock follows the cluster's unlock key.
  if (state_.identity().role == model::NodeRole::worker && !keyring_.has_log_key())
    SKEP_CO_TRY(keyring_.take_key_of(fresh));
  const uint64_t starts = starts_;
  state_.member()->next = fresh;
  const Status saved = co_await keyring_.save_in_background(fresh);
  if (!state_.member() || starts != starts_)
    co_return fail(ErrorKind::cancelled, "the session has ended");
  state_.member()->next.reset();
  SKEP_CO_TRY(saved);
  if (manager_.running()) SKEP_CO_TRY(manager_->set_credentials(fresh));
  const bool renewed = state_.credentials().certificate_pem != fresh.certificate_pem;
  base::log_info("node", renewed ? "this node has a new certificate"
                                 : "this node now trusts a new set of root certificates");
  state_.member()->credentials = fresh;
  loops_.role.wake();
  co_return Status();
}

}  // namespace skep::membership
