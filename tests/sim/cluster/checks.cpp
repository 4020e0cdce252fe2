// Checks a simulated cluster after each step. A step commits at most one decision, because each
// needs a disk's answer, so the checks see every decision.
// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/cluster/checks.hpp"

#include <algorithm>

#include "core/model/codec/common.hpp"
#include "core/store/transaction_codec.hpp"
#include "daemon/transport/node_rpc.pb.h"
#include "features/https/rules/routes.hpp"
#include "tests/sim/cluster/names.hpp"

namespace skep::sim::cluster {
namespace {

// A step of the clock is just two times, so larger entries need not be decoded.
constexpr size_t kClockStepBytesMax = 64;

std::string task_text(const model::Task& task) {
  return short_name(task) + " v" + std::to_string(task.spec_version) + " " +
         std::string(model::task_state_name(task.status.state)) + "/" +
         std::string(model::task_state_name(task.desired)) +
         (task.node ? " on " + host_name(host_of(task.node)) : " " + task.status.error()) +
         (task.made_for.rollout ? " by_update" : "") +
         (task.stops_for.successor ? " outgoing" : "") +
         (task.stops_for.lost_node ? " lost_node" : "");
}

std::string service_text(const store::View& view, const model::Service& service) {
  const model::ServiceSpec& spec = *view.spec_of(service);
  const model::UpdateConfig config = config_in_force(service, spec);
  return service.name + " v" + std::to_string(service.spec_version) + " " +
         std::string(model::mode_name(spec.mode)) + " " + std::to_string(slots_wanted(view, spec)) +
         " of " + spec.task.container.image + ", " + std::to_string(config.parallelism) +
         (config.order == model::UpdateOrder::start_first ? " start-first" : " stop-first") +
         (spec.task.placement ? ", placed" : "") +
         (service.rollout ? ": " + model::rollout_message(service) : "");
}

std::string volume_text(const model::ClusterVolume& volume) {
  std::string text = "volume " + volume.spec.name;
  for (const model::VolumeAttachment& one : volume.attachments) {
    text += ", " + std::string(model::kAttachmentStates[static_cast<size_t>(one.state)]) + " on " +
            one.hostname + " for " + std::to_string(one.users.size()) + " " + one.wait_reason;
  }
  return text;
}

std::string node_text(const model::Node& node) {
  constexpr const char* kStates[] = {"unknown", "down", "ready", "disconnected"};
  constexpr const char* kAvailabilities[] = {" active", " pause", " drain"};
  return std::string(kStates[static_cast<size_t>(node.status.state)]) +
         kAvailabilities[static_cast<size_t>(node.spec.availability)];
}

}  // namespace

Checks::Checks(Machines& machines) : machines_(machines), nodes_(machines.count()) {
  machines.tap.answered = [this](size_t host, identity::Method method, Time sent_at) {
    std::optional<Time>& until = nodes_[host].excused_until;
    if (method != identity::Method::heartbeat) return;
    if (until < sent_at) until.reset();
    nodes_[host].heard_at = sent_at;
  };
  machines.tap.written = [this](const std::string& entry) {
    if (entry.size() > kClockStepBytesMax) return;
    const store::Transaction transaction = store::decode_transaction(entry).value();
    if (transaction.stepped_from) clock_steps_.insert(transaction.time);
  };
  machines.tap.item = [this](size_t host, identity::Method method, const std::string& payload) {
    if (method == identity::Method::assignments) check_item(host, payload);
  };
}

void Checks::fail(const std::string& what) {
  if (!failure_) failure_ = what;
}

void Checks::excuse(size_t host, Time until) {
  nodes_[host].excused_until = std::max(nodes_[host].excused_until.value_or(until), until);
}

// Only a majority that has just started can elect a leader that doesn't know the cluster's time.
void Checks::note_manager_start(size_t host, size_t managers) {
  restarted_[host] = index_;
  if (restarted_.size() > managers / 2) resumed_at_.reset();
}

void Checks::note_election() {
  rows_->each_node([&](const store::Row<model::Node>& node) {
    if (node->manager && node->is_shutting_down()) elected_after_shutdown_at_ = machines_.now();
  });
}

void Checks::observe(size_t host, const store::Store& store) {
  if (restarted_.contains(host) && store.applied_index() > restarted_[host]) restarted_.erase(host);
  if (store.applied_index() <= index_) return;
  const std::shared_ptr<const store::View> after = store.snapshot();
  check_time(store.last_time());
  time_ = store.last_time();
  note_changes(*after);
  check_evictions(*after);
  after->each_service([&](const store::Row<model::Service>& service) {
    if (clock_steps_.contains(time_)) return;  // the planner runs only after that entry
    const Status good = services_[service->id].check({*rows_, *after, *service, time_});
    if (!good) fail(service->name + ": " + good.error().message);
  });
  rows_ = after;
  index_ = store.applied_index();
}

void Checks::note_changes(const store::View& after) {
  const auto changed = [&](const model::Meta& meta) { return meta.version > index_; };
  after.each_node([&](const store::Row<model::Node>& node) {
    if (changed(node->meta)) machines_.note(What::node, host_of(node->id), node_text(*node));
  });
  after.each_service([&](const store::Row<model::Service>& service) {
    if (!changed(service->meta)) return;
    machines_.note(What::service, {}, service_text(after, *service));
  });
  after.each<model::ClusterVolume>([&](const store::Row<model::ClusterVolume>& volume) {
    if (changed(volume->meta)) machines_.note(What::storage, {}, volume_text(*volume));
  });
  after.each_task([&](const store::Row<model::Task>& task) {
    if (!changed(task->meta)) return;
    machines_.note(What::task, {}, task_text(*task));
    if (task->node) nodes_[host_of(task->node)].placed.insert(task->id);
  });
}

void Checks::check_evictions(const store::View& after) {
  after.each_node([&](const store::Row<model::Node>& node) {
    const store::Row<model::Node> before = rows_->node(node->id);
    if (!is_down(node) || is_down(before)) return;
    const size_t host = host_of(node->id);
    machines_.note(What::eviction, host, node->status.message);
    // The former leader may answer heartbeats until it notices that it has been replaced.
    const Time heard_at = nodes_[host].heard_at - std::chrono::seconds(5);
    if (node->status.may_be_rebooting &&
        (node->is_shutting_down() || elected_after_shutdown_at_ < heard_at))
      fail(host_name(host) + " counts as rebooting, but wasn't silent since a manager's shutdown");
    if (after.totals().nodes == 2 && machines_.now() < last_worker_until_) return;
    if (!excused(host)) fail(host_name(host) + " is healthy, and was declared down");
  });
}

// An entry may be committed long after it got its time. The first leader after a stop of all managers
// takes the time from its clock, however long its election took.
void Checks::check_time(model::WallTime next) {
  constexpr Time kCommitDelayMax = std::chrono::minutes(5);
  const Time before = std::exchange(committed_at_, machines_.now());
  if (!resumed_at_) resumed_at_ = committed_at_;
  const bool restarted = *resumed_at_ + std::chrono::seconds(30) > before;
  if (restarted || clock_steps_.contains(next)) return;
  if (next - time_ > committed_at_ - before + kCommitDelayMax)
    fail("the cluster's time has jumped forward without a step");
}

// The session would drop a spec or a secret that no task uses, so this looks at what was sent.
void Checks::check_item(size_t host, const std::string& payload) {
  rpc::AssignmentsItem item;
  if (!item.ParseFromString(payload)) return fail("an item of assignments can't be read");
  for (const rpc::AssignedSpec& spec : item.specs()) {
    const bool used = std::ranges::any_of(item.upsert(), [&](const proto::Task& task) {
      return task.service() == spec.service() && task.spec_version() == spec.version();
    });
    if (!used) fail(host_name(host) + " was sent a spec without a task for it");
  }
  std::set<std::string>& secrets = nodes_[host].secrets;
  if (item.full()) secrets.clear();
  for (const std::string& id : item.remove_files()) secrets.erase(id);
  for (const rpc::AssignedFile& file : item.files()) {
    if (file.SerializeAsString().find(kSecretMark) != std::string::npos) secrets.insert(file.id());
  }
  item.clear_files();
  if (item.SerializeAsString().find(kSecretMark) != std::string::npos) {
    fail(host_name(host) + " was sent a secret's data as part of something else");
  }
}

void Checks::check_secrets(size_t host, const agent::AssignmentSet& set) {
  std::set<std::string> spare = nodes_[host].secrets;
  for (const agent::AssignedTask& assigned : set.tasks) {
    if (!assigned.task.wanted() || assigned.task.ended()) continue;
    for (const model::FileReference& secret : assigned.spec->container.secrets) {
      spare.erase(secret.id);
      if (assigned.files && assigned.files->contains(secret.id)) continue;
      // Only a task that is running already can do without the secret.
      const store::Row<model::Task> row = rows_->task(assigned.task.id);
      const bool has_to_start =
          row && row->wanted() && row->status.state < model::TaskState::running;
      if (has_to_start || rows_->get(*model::SecretId::parse(secret.id))) {
        fail(host_name(host) + " lacks a secret of " + task_text(assigned.task));
      }
    }
  }
  if (!spare.empty()) fail(host_name(host) + " has a secret that none of its tasks needs");
}

void Checks::follows(size_t host, std::set<endpoints::Topic> topics) {
  nodes_[host].topics = std::move(topics);
}

void Checks::assigned(size_t host, const agent::AssignmentSet& set) {
  NodeRecord& node = nodes_[host];
  const auto wrong = [&](const model::Task& task, const char* what) {
    fail(host_name(host) + " " + what + ": " + task_text(task));
  };
  std::map<model::TaskId, model::Task> before = std::exchange(node.held, {});
  std::set<endpoints::Topic> needed = {endpoints::kDirectory,
                                       rows_->network_by_name("ingress")->id};
  for (const agent::AssignedTask& assigned : set.tasks) {
    const model::Task& task = assigned.task;
    if (!node.placed.contains(task.id)) wrong(task, "got a task that is not its own");
    if (node.dropped.contains(task.id)) wrong(task, "got a task again that it had to drop");
    const auto held = before.extract(task.id);
    if (held && held.mapped().desired > task.desired) wrong(task, "saw a desired state go back");
    const store::Row<model::ServiceSpec> spec = rows_->spec_of(task);
    if (spec && spec->task != *assigned.spec) wrong(task, "got the wrong spec");
    for (const model::NetworkAddress& address : task.addresses) needed.insert(address.network);
    node.held.emplace(task.id, task);
  }
  for (const auto& [id, task] : before) {
    if (rows_->task(id)) wrong(task, "had to drop a task that the cluster still has there");
    node.dropped.insert(id);
  }
  if (node.topics != needed) fail(host_name(host) + " follows other networks than its tasks need");
  check_secrets(host, set);
}

bool Checks::is_dated_ahead() const {
  return Time(time_.unix_ns) > machines_.wall_clock(0) + std::chrono::seconds(10);
}

std::optional<std::string> Checks::unfinished() const {
  if (is_dated_ahead()) return "its writes are dated in the future";
  if (https::routes(*rows_).empty() != !rows_->service_by_name(https::kProxyService))
    return "there is a site without the HTTPS proxy, or the proxy without a site";
  std::optional<std::string> what;
  rows_->each_service([&](const store::Row<model::Service>& service) {
    const Status rests = check_at_rest(*rows_, *service);
    if (!rests) what = service->name + ": " + rests.error().message;
  });
  rows_->each_task([&](const store::Row<model::Task>& task) {
    const bool leaves = task->desired == model::TaskState::remove || !rows_->service(task->service);
    const bool holds = task->ended() && task->status.reserves_addresses && rows_->node(task->node);
    if (leaves || holds) what = "a task is not cleared away: " + task_text(*task);
  });
  rows_->each<model::ClusterVolume>([&](const store::Row<model::ClusterVolume>& volume) {
    const auto is_running = [&](const model::VolumeUser& user) {
      return rows_->task(user.id) && !rows_->task(user.id)->ended();
    };
    bool rests = volume->state == model::StorageState::ready;
    for (const model::VolumeAttachment& one : volume->attachments) {
      // A removed node is fenced only when another node needs the volume.
      rests &= !rows_->node(one.node) ||
               (one.state == model::AttachmentState::attached && !one.users.empty() &&
                one.capacity_bytes >= volume->spec.required_bytes &&
                std::ranges::all_of(one.users, is_running));
    }
    if (!rests) what = volume_text(*volume);
  });
  return what;
}

std::optional<std::string> Checks::unfinished(size_t host, const Tasks& tasks) const {
  const store::Row<model::Node> node = rows_->node(node_id(host));
  if (!node) return std::nullopt;
  if (is_down(node) || excused(host)) return host_name(host) + " is not back";
  std::optional<std::string> what;
  size_t count = 0;
  rows_->each_task_of_node(node->id, [&](const store::Row<model::Task>& task) {
    ++count;
    const auto found = tasks.all().find(task->id);
    const bool agrees = found != tasks.all().end() && !found->second.dead &&
                        found->second.assigned.task.desired == task->desired &&
                        found->second.assigned.task.spec_version == task->spec_version &&
                        std::min(found->second.status.state, model::TaskState::complete) ==
                            std::min(task->status.state, model::TaskState::complete);
    if (!agrees) what = "its node doesn't agree with the row of " + task_text(*task);
  });
  std::set<std::string> spare = nodes_[host].secrets;
  rows_->each_task_of_node(node->id, [&](const store::Row<model::Task>& task) {
    for (const model::FileReference& secret : rows_->spec_of(*task)->task.container.secrets) {
      if (!task->ended()) spare.erase(secret.id);
    }
  });
  if (!spare.empty()) return host_name(host) + " keeps a secret that none of its tasks needs";
  if (count < tasks.all().size()) return host_name(host) + " holds a task that no row has";
  return what;
}

}  // namespace skep::sim::cluster
