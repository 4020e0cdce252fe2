// A simulated node for the scale benchmark: its session, its tasks and their reports.
//
// The description and the reports are as large as a real node's, since the managers store them.
// SPDX-License-Identifier: Apache-2.0
#include "tests/bench/scale/light_agent.hpp"

#include <iostream>

#include "core/model/codec/common.hpp"
#include "core/rules/log_drivers.hpp"
#include "daemon/transport/node_rpc.pb.h"

namespace skep::bench {
namespace {

using model::TaskState;

constexpr model::Ipv4 kLocalBridge{0xac1e0000};  // 172.30.0.0/16

agent::SessionOptions described(agent::SessionOptions options) {
  options.seed = options.source.bits;
  model::NodeDescription& node = options.description;
  node.hostname = "light-" + std::to_string(options.source.bits & 0xffff);
  node.platform.os = "linux";
  node.platform.architecture = "x86_64";
  node.resources.nano_cpus = 64'000'000'000;
  node.resources.memory_bytes = int64_t{256} << 30;
  node.feature_level = model::kNewestFeatureLevel;
  node.engine_version = model::first_version(node.feature_level);
  node.plugins = {{"Network", "net-bridge"},
                  {"Network", "net-vxlan"},
                  {"Network", "overlay"},
                  {"Balancer", "lb-ebpf"},
                  {"Volume", "local"}};
  for (const char* name : model::kLogDrivers) node.plugins.push_back({"Log", name});
  node.routes = {{kLocalBridge, 16}};
  node.data_path = options.source;
  node.public_key = options.credentials.identity.node.str() + std::string(18, 'A') + "=";
  return options;
}

model::TaskId task_id(const std::string& bytes) {
  return codec::decode_id<model::TaskId>(bytes, "task").value();
}

}  // namespace

LightAgent::LightAgent(const boost::asio::any_io_executor& loop, agent::SessionOptions options,
                       Fleet& fleet)
    : fleet_(fleet), session_(loop, described(std::move(options)), events()) {
  session_.start();
}

LightAgent::~LightAgent() {
  set_synced(false);
  fleet_.tasks -= std::ssize(tasks_);
  for (const auto& [id, task] : tasks_) fleet_.running -= task.state == TaskState::running;
}

agent::SessionEvents LightAgent::events() {
  agent::SessionEvents events;
  events.on_item = [this](const rpc::AssignmentsItem& item) { take(item); };
  events.on_connected = [this](bool connected, const std::string&) {
    if (!connected) return set_synced(false);
    ++fleet_.sessions;
    // Like a real node, the agent repeats all reports in a new session.
    std::vector<agent::TaskReport> reports;
    for (const auto& [id, task] : tasks_) {
      if (task.state != TaskState::assigned) reports.push_back(report_of(id, task));
    }
    session_.report(std::move(reports));
  };
  events.on_refused = [](const Error& why) { std::cerr << "refused: " << why.message << "\n"; };
  events.warn = [](std::string_view line) { std::cerr << line << "\n"; };
  return events;
}

void LightAgent::take(const rpc::AssignmentsItem& item) {
  ++fleet_.items;
  if (item.full()) {
    set_synced(false);
    for (auto& [id, task] : tasks_) task.listed = false;
  }
  for (const std::string& id : item.remove()) forget(task_id(id));
  for (const proto::Task& assigned : item.upsert()) follow(assigned);
  if (synced_ || item.more()) return;
  set_synced(true);
  for (auto next = tasks_.begin(); next != tasks_.end();) {
    const auto& [id, task] = *next++;
    if (!task.listed) forget(id);
  }
}

void LightAgent::follow(const proto::Task& assigned) {
  const auto [entry, is_new] = tasks_.try_emplace(task_id(assigned.id()));
  auto& [id, task] = *entry;
  task.listed = true;
  if (is_new) {
    task.slot = {std::hash<std::string>()(assigned.service_name()), assigned.slot()};
    task.number = ++last_number_;
    task.on_overlay = assigned.addresses_size() > 0;
    ++fleet_.tasks;
    fleet_.placed_at_ns = std::max(fleet_.placed_at_ns, assigned.meta().updated_at_unix_ns());
  }
  const TaskState goal = std::min(static_cast<TaskState>(assigned.desired()), TaskState::shutdown);
  if (task.state < goal && (!fleet_.frozen || goal == TaskState::shutdown)) advance(id, task, goal);
}

void LightAgent::advance(model::TaskId id, Task& task, TaskState state) {
  const bool ran = std::exchange(task.state, state) == TaskState::running;
  const bool runs = state == TaskState::running;
  fleet_.running += runs - ran;
  fleet_.started += runs;
  fleet_.stopped += ran && state == TaskState::shutdown;
  task.changed_at = base::wall_now();
  session_.report({report_of(id, task)});
}

void LightAgent::forget(model::TaskId id) {
  const auto gone = tasks_.extract(id);
  if (!gone) return;
  const bool ran = gone.mapped().state == TaskState::running;
  --fleet_.tasks;
  fleet_.running -= ran;
  fleet_.stopped += ran;
}

agent::TaskReport LightAgent::report_of(model::TaskId id, const Task& task) {
  model::TaskStatus status;
  status.state = task.state;
  status.timestamp = task.changed_at;
  status.message = model::task_state_name(task.state);
  status.local_address = {kLocalBridge.bits + task.number};
  status.reserves_addresses = task.on_overlay && task.state <= TaskState::running;
  model::ContainerStatus& container = status.container.emplace();
  container.container_id = std::to_string(id.bits.low);
  container.container_id.resize(64, 'c');
  if (task.state == TaskState::running) container.pid = 100'000 + task.number;
  if (task.state == TaskState::failed) {
    container.exit_code = 1;
    status.conditions.set({model::ConditionKind::failed, "task: non-zero exit (1)"});
  }
  return {id, std::move(status)};
}

bool LightAgent::fail_task(const std::string& service) {
  const size_t hash = std::hash<std::string>()(service);
  for (auto& [id, task] : tasks_) {
    if (task.slot.first != hash || task.state != TaskState::running) continue;
    advance(id, task, TaskState::failed);
    return true;
  }
  return false;
}

void LightAgent::reconnect() {
  set_synced(false);
  session_.reconnect("the benchmark asks for it");
}

void LightAgent::list_slots(std::vector<Slot>& slots) const {
  for (const auto& [id, task] : tasks_) {
    if (task.state == TaskState::running) slots.push_back(task.slot);
  }
}

}  // namespace skep::bench
