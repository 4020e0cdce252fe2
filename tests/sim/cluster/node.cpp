// Starts and stops one simulated skepd. The cluster has no root certificate, so nobody signs or
// parses one.
// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/cluster/node.hpp"

#include "core/requests/network_requests.hpp"
#include "core/requests/requests.hpp"
#include "daemon/agent/session/session.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/async/spawn.hpp"
#include "tests/sim/cluster/names.hpp"

namespace skep::sim::cluster {
namespace {

using namespace std::chrono_literals;

constexpr raft::Generation kGeneration{1};

}  // namespace

Node::Node(Machines& machines, Checks& checks, size_t host, size_t managers)
    : machines_(machines),
      checks_(checks),
      host_(host),
      managers_(managers),
      tasks_(machines, checks.storage(), host,
             [this](agent::TaskReport report) { session_->report({report}); }) {
  const raft::MemberDisk member{{host + 1}, {100 + host}};
  const auto& [id, incarnation] = member;
  disk_.content.identity = {kClusterId, node_id(host), id, incarnation, kGeneration};
  if (host == 0) disk_.content.snapshot.at.configuration = {{id}, {}, {}, {member}};
}

pki::NodeCredentials Node::credentials() const {
  pki::NodeCredentials credentials;
  credentials.life = {{}, model::WallTime() + std::chrono::years(280)};  // never due
  credentials.identity = {node_id(host_), kClusterId,
                          host_ < managers_ ? model::NodeRole::manager : model::NodeRole::worker,
                          credentials.life.not_after};
  credentials.identity.is_authority = host_ < managers_;
  return credentials;
}

// Writes the rows of all nodes. The leader then adds the other managers to its group by itself.
Status Node::found_cluster(store::Draft& draft) const {
  base::RandomIds ids;
  model::Cluster row;
  row.id = kClusterId;
  row.last_raft_id = managers_;
  row.spec.snapshot_interval = UINT32_MAX;
  row.spec.task_history_limit = static_cast<int64_t>(machines_.random().below(6));
  for (size_t host = 0; host < machines_.count(); ++host) {
    model::Node node;
    node.id = node_id(host);
    node.certificate_expires_at = credentials().life.not_after;
    if (host < managers_) {
      node.role = node.spec.role = model::NodeRole::manager;
      node.manager = {host + 1, address_of(host)};
    }
    if (host == 0) {
      requests::bootstrap_cluster(draft, row, node, model::NetworkId{ids.next()});
    } else {
      draft.put(node);
    }
  }
  SKEP_TRY(requests::create_network(draft, {kNetworkName}, ids));
  return {};
}

void Node::start() {
  machines_.start(host_, [this] {
    asio::io_context& loop = machines_.running()->loop;
    if (host_ < managers_) start_manager(loop);
    start_volumes(loop);
    start_session(loop);
    tasks_.resume(*volumes_);
  });
}

void Node::start_manager(asio::io_context& loop) {
  manager::ManagerOptions options;
  options.credentials = credentials();
  options.advertise_address = options.own_address = address_of(host_);
  options.log_failed = [this](const Error& why) { checks_.fail("a log failed: " + why.message); };
  auto started = manager::Manager::start(
      loop, std::move(options), {std::make_unique<manager::MemoryLog>(disk_), disk_.content},
      [this](store::Draft& draft) { return found_cluster(draft); }, [](const auto&) {});
  SKEP_ASSERT(started.has_value(), "a manager starts from its own log");
  manager_ = std::move(*started);
  checks_.note_manager_start(host_, managers_);
}

void Node::start_volumes(asio::io_context& loop) {
  const agent::VolumeQueues::Hooks hooks{
      std::bind_front(&Storage::perform, &checks_.storage(), host_),
      [this](model::VolumeReport report) { return session_->report_volume(std::move(report)); },
      std::bind_front(&Storage::is_mounted, &checks_.storage(), host_)};
  volumes_.emplace(loop.get_executor(), background_.emplace(loop.get_executor()), hooks);
}

model::NodeDescription Node::description() const {
  model::NodeDescription own;
  own.hostname = host_name(host_);
  own.plugins = {{"Network", "overlay"}, {"Balancer", "ebpf"}, {"Volume", "local"}};
  own.feature_level = model::kNewestFeatureLevel;
  checks_.storage().describe(own);
  return own;
}

void Node::announce_shutdown() {
  model::NodeDescription own = description();
  own.shutting_down = true;
  machines_.run(host_, [&] { session_->describe(own); });
}

void Node::start_session(asio::io_context& loop) {
  agent::SessionOptions options;
  options.credentials = credentials();
  for (size_t host = 0; host < managers_; ++host) {
    options.managers.push_back({node_id(host), address_of(host)});
  }
  options.generation = kGeneration;
  options.description = description();
  options.seed = machines_.random().next();
  agent::SessionEvents events;
  events.on_assignments = [this](const agent::AssignmentSet& set) {
    checks_.assigned(host_, set);
    volumes_->assign(set);
    tasks_.assign(set);
  };
  events.on_networks = [this](const agent::NetworkChanges& changes) {
    checks_.follows(host_, changes.followed);
  };
  events.on_connected = [this](bool connected, const std::string&) {
    if (connected) session_->report(tasks_.reports());
    if (!connected) volumes_->suspend();
  };
  events.log = [this](std::string_view line) { machines_.note(What::session, host_, line); };
  session_ = std::make_unique<agent::AgentSession>(loop.get_executor(), std::move(options),
                                                   std::move(events));
  session_->start();
}

void Node::kill() {
  if (!machines_.host(host_).process) return;
  machines_.end(host_, [this] {
    volumes_->suspend();
    background_->cancel();
    session_.reset();
    manager_.reset();
  });
}

void Node::stop(Stopped stopped) {
  machines_.run(host_, [&] {
    async::spawn(machines_.running()->loop.get_executor(), say_goodbye(std::move(stopped)));
  });
}

// A run may end during a goodbye. The destructor then takes the session and the manager away.
asio::awaitable<void> Node::say_goodbye(Stopped stopped) {
  const Status told = co_await agent::announce_restart(session_);
  if (session_) session_->stop();
  if (manager_ && !manager_->alone()) {
    const Time end = machines_.now() + 1s;
    manager_->hand_over();
    while (manager_ && manager_->leader() == node_id(host_) && machines_.now() < end) {
      co_await async::sleep_for(10ms);
    }
  }
  machines_.after(0s, [this, stopped, told] {
    kill();
    stopped(told);
  });
}

std::optional<size_t> leader_of(const Nodes& nodes) {
  std::optional<size_t> leader;
  raft::Term term;
  for (size_t host = 0; host < nodes.size(); ++host) {
    manager::Manager* const manager = nodes[host]->manager();
    if (!manager || !manager->queue().leading()) continue;
    if (const raft::Term its = manager->queue().member().raft().term(); its > term) {
      leader = host;
      term = its;
    }
  }
  return leader;
}

}  // namespace skep::sim::cluster
