// The planner module of plugins' rollouts. While one is under way, it reads the nodes whenever one's report has changed.
// SPDX-License-Identifier: Apache-2.0
#include "features/plugins/rules/rollout.hpp"

#include "core/rules/plugins.hpp"

namespace skep::plugins {
namespace {

using model::InstalledPlugin, model::Node;
using State = model::PluginOutcome::State;

bool can_take_turn(const InstalledPlugin& plugin, const Node& node) {
  return !node.is_down() && !node.has_left() && !node.status.locked && !node.is_shutting_down() &&
         !node.description.hostname.empty() && std::ranges::count(plugin.skipped, node.id) == 0;
}

// Why the rollout must stop at `node`, which it has reached. Empty if it needn't.
std::string failure_at(const InstalledPlugin& plugin, const Node& node) {
  const model::PluginOutcome* outcome = outcome_of(node, plugin.name, plugin.next);
  if (node.id == plugin.turn && !outcome && node.is_down() && !node.has_left() &&
      !node.is_shutting_down())
    return "the node went down during its turn";
  if (!outcome || !can_take_turn(plugin, node)) return {};
  if (outcome->state == State::failed)
    return outcome->reason.empty() ? "it has failed" : outcome->reason;
  const model::DriverReport* balancer = model::balancer_of(node);
  if (outcome->state == State::loaded && plugin.name == model::kBalancerChoice && balancer &&
      balancer->name != plugin.next.version)
    return "it has failed since its turn, and " + balancer->name + " has taken over";
  const model::DriverReport* driver =
      plugin.name == model::kBalancerChoice ? balancer : report_of(node, plugin.name);
  const bool fails_now = driver && driver->health == model::DriverReport::Health::failing;
  return outcome->state == State::loaded && fails_now
             ? "it has failed since its turn: " + driver->reason
             : "";
}

// Call it before `next` becomes the current release. A rollback forgets the release that is left, so that a second
// rollback goes further back. Changes of settings never push the last other file out of the history.
void update_history(InstalledPlugin& plugin) {
  constexpr size_t kEarlierMax = 4;
  std::vector<model::PluginRelease>& earlier = plugin.earlier;
  if (plugin.is_rollback && !earlier.empty()) return earlier.pop_back();
  if (plugin.next.runs_like(plugin.current)) return;
  if (plugin.current) earlier.push_back(plugin.current);
  if (earlier.size() > kEarlierMax)
    earlier.erase(earlier.begin() + (earlier[1].image == plugin.next.image ? 1 : 0));
}

void advance(const store::View& view, InstalledPlugin& plugin, model::WallTime now) {
  bool is_over = true;
  view.walk_nodes({}, [&](const store::Row<Node>& node) {
    const bool is_reached = plugin.turn && node->id <= plugin.turn;
    if (is_reached) plugin.failure = failure_at(plugin, *node);
    const bool is_awaited =
        can_take_turn(plugin, *node) &&
        (!is_reached || (node->id == plugin.turn && !outcome_of(*node, plugin.name, plugin.next)));
    if (plugin.failure.empty() && !is_awaited) return true;
    const model::PluginOutcome* outcome = outcome_of(*node, plugin.name, plugin.next);
    plugin.goes_back = !plugin.failure.empty() && (!outcome || outcome->state == State::loaded);
    if (std::exchange(plugin.turn, node->id) != node->id) plugin.turn_since = now;
    return is_over = false;
  });
  if (!is_over) return;
  update_history(plugin);
  plugin = {.name = plugin.name,
            .kind = plugin.kind,
            .current = plugin.next,
            .earlier = plugin.earlier,
            .skipped = plugin.skipped};
}

class Rollouts final : public planner::Module {
 public:
  std::string_view name() const override { return "plugin rollouts"; }
  void start(const store::View&) override {}
  void on_cluster(const store::View&, const planner::Change<model::Cluster>&) override {
    is_due_ = true;
  }
  void on_node(const store::View&, const planner::Change<Node>&) override { is_due_ = true; }

  void decide(store::Draft& draft, model::WallTime now, planner::Batch&) override {
    if (!std::exchange(is_due_, false) || !draft.cluster()) return;
    const store::Row<model::Cluster> before = draft.cluster();
    for (size_t at = 0; at < before->plugins.size(); ++at) {
      if (!before->plugins[at].next || !before->plugins[at].failure.empty()) continue;
      InstalledPlugin plugin = before->plugins[at];
      advance(draft, plugin, now);
      if (plugin == before->plugins[at]) continue;
      model::Cluster cluster = *draft.cluster();
      cluster.plugins[at] = plugin;
      draft.put(std::move(cluster));
    }
  }

 private:
  bool is_due_ = true;
};

}  // namespace

const model::DriverReport* report_of(const Node& node, const std::string& name) {
  const auto found = std::ranges::find(node.description.drivers, name, &model::DriverReport::name);
  return found == node.description.drivers.end() ? nullptr : &*found;
}

const model::PluginOutcome* outcome_of(const Node& node, const std::string& name,
                                       const model::PluginRelease& release) {
  for (const model::PluginOutcome& outcome : node.description.plugin_outcomes) {
    if (outcome.name == name && outcome.revision == release.revision) return &outcome;
  }
  return nullptr;
}

std::string title_of(const InstalledPlugin& plugin, const model::PluginRelease& release) {
  return (plugin.name == model::kBalancerChoice ? "the balancer " : "plugin " + plugin.name + " ") +
         release.version;
}

std::unique_ptr<planner::Module> make_rollouts(model::IdSource&) {
  return std::make_unique<Rollouts>();
}

}  // namespace skep::plugins
