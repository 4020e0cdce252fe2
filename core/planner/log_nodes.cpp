// The planner module that notes which nodes keep the logs of a service's former tasks.
//
// A node keeps a task's log for a while after the task has left the history. Without this record, a
// manager would have to ask every node for those logs, and believe any that answers.
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>
#include <map>
#include <set>

#include "core/planner/module.hpp"

namespace skep::planner {
namespace {

// A service that has been on more nodes than this should send its logs to a log server.
constexpr size_t kLogNodesMax = 64;
// An entry lasts this much longer than needed, so that it is rewritten at most that often.
constexpr std::chrono::hours kRenewalPeriod{24};

struct DueNodes {
  std::set<model::NodeId> nodes;
  // Where the first replica ran when it was scaled away. It becomes the last entry, which is the
  // node that the scheduler prefers when a stopped stack starts again.
  model::NodeId last;
};

void note_nodes(store::Draft& draft, model::Service service, const DueNodes& due,
                model::WallTime now) {
  const model::WallTime needed = now + model::kFormerLogsKept;
  std::vector<model::LogNode>& known = service.log_nodes;
  std::erase_if(known, [&](const auto& one) { return one.until < now || !draft.node(one.node); });
  for (const model::NodeId node : due.nodes) {
    const auto entry = std::ranges::find(known, node, &model::LogNode::node);
    if (entry != known.end()) {
      if (entry->until < needed) entry->until = needed + kRenewalPeriod;
    } else if (known.size() < kLogNodesMax && draft.node(node)) {
      known.push_back({node, needed + kRenewalPeriod});
    }
  }
  std::ranges::stable_partition(known, [&](const auto& one) { return one.node != due.last; });
  draft.put(std::move(service));
}

class LogNodes final : public Module {
 public:
  std::string_view name() const override { return "log nodes"; }

  void start(const store::View&) override {}

  void on_task(const store::View&, const Change<model::Task>& change) override {
    const model::Task& task = change.row();
    if (!task.status.container) return;
    const bool is_scaled_away = change.before && change.before->wanted() && task.slot.number == 1 &&
                                (!change.after || task.desired == model::TaskState::remove);
    if (!change.after || is_scaled_away) due_[task.service].nodes.insert(task.node);
    if (is_scaled_away) due_[task.service].last = task.node;
  }

  void decide(store::Draft& draft, model::WallTime now, Batch&) override {
    for (const auto& [id, due] : std::exchange(due_, {})) {
      if (const auto service = draft.service(id)) note_nodes(draft, *service, due, now);
    }
  }

 private:
  std::map<model::ServiceId, DueNodes> due_;
};

}  // namespace

std::unique_ptr<Module> make_log_nodes() {
  return std::make_unique<LogNodes>();
}

}  // namespace skep::planner
