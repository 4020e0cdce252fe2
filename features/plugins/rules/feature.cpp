// What installed plugins add to the core: one write, the rollouts, the status check `drivers`, and their part of
// a restore.
// SPDX-License-Identifier: Apache-2.0
#include "features/plugins/feature.hpp"

#include <fmt/core.h>

#include "core/base/text.hpp"
#include "core/requests/image_requests.hpp"
#include "core/rules/plugins.hpp"
#include "core/status/status.hpp"
#include "features/plugins/rules/requests.hpp"
#include "features/plugins/rules/rollout.hpp"

namespace skep::plugins {
namespace {

using model::InstalledPlugin, model::Node;
using Problems = std::vector<status::Problem>;

constexpr std::chrono::minutes kLongTurn{5};  // besides the time to monitor

// Some nodes, for a message.
struct NodeCount {
  void add(const Node& node) {
    if (count++ == 0 || node.shown_name() < first) first = node.shown_name();
  }
  std::string text() const {
    return count == 1 ? first : fmt::format("{} and {} more", first, count - 1);
  }

  size_t count = 0;
  std::string first;
};

// "1.0 on node1, 1.1 on node2 and 3 more". Nodes choose these texts, so only a few are shown.
std::string spread_text(const std::map<std::string, NodeCount>& by_value) {
  constexpr size_t kShownMax = 4;
  std::vector<std::string> parts;
  for (const auto& [value, nodes] : by_value) {
    if (parts.size() < kShownMax) parts.push_back(value + " on " + nodes.text());
  }
  return model::join(parts, ", ");
}

void assess_rollout(const store::View& view, const InstalledPlugin& plugin, model::WallTime now,
                    Problems& problems) {
  const store::Row<Node> node = view.node(plugin.turn);
  const std::string host = node ? node->shown_name() : "a removed node";
  const std::string rollout = "the rollout of " + title_of(plugin, plugin.next);
  const status::Subject subject{"plugin", plugin.name, plugin.name};
  if (!plugin.failure.empty()) {
    problems.push_back({.subject = subject,
                        .what = rollout + " has stopped at " + host,
                        .why = fmt::format("{}; {}, and `skep plugin resume {}` tries again",
                                           plugin.failure, rollback_advice(plugin), plugin.name)});
  } else if (node && now - plugin.turn_since > kLongTurn + plugin.next.monitor) {
    problems.push_back(
        {.subject = subject,
         .what = rollout + " waits for " + host,
         .why = fmt::format("`skep plugin resume --skip {} {}` goes on without that node", host,
                            plugin.name)});
  }
}

status::Problem failure_of(const InstalledPlugin& plugin, const NodeCount& nodes) {
  std::string advice = "see `skep plugin logs " + plugin.name + "`";
  if (!plugin.earlier.empty()) advice += "; " + rollback_advice(plugin);
  return {.subject = {"plugin", plugin.name, plugin.name},
          .what = title_of(plugin, plugin.current) + " fails on " + nodes.text(),
          .why = advice};
}

void assess_node(const model::Cluster& cluster, const Node& node, Problems& problems) {
  const std::string host = node.shown_name();
  const auto add = [&](const std::string& what, const std::string& why) {
    problems.push_back(
        {.subject = {"node", node.id.str(), host}, .what = host + " " + what, .why = why});
  };
  if (!node.description.start_error.empty())
    add("won't load a driver or its configuration at its next start", node.description.start_error);
  for (const model::PluginOutcome& outcome : node.description.plugin_outcomes) {
    const InstalledPlugin* plugin = find_plugin(cluster, outcome.name);
    if (plugin && plugin->next) continue;  // assess_rollout() has it
    if (outcome.state == model::PluginOutcome::State::failed) {
      add(plugin ? "doesn't run " + title_of(*plugin, plugin->current)
                 : "has a problem with plugin " + outcome.name,
          outcome.reason +
              (plugin ? "; once that is mended, run `skep --node " + host + " plugin reload`"
                      : ""));
    }
    const model::DriverReport* balancer = model::balancer_of(node);
    if (plugin && plugin->name == model::kBalancerChoice &&
        outcome.state == model::PluginOutcome::State::loaded &&
        outcome.revision == plugin->current.revision && balancer &&
        balancer->name != plugin->current.version) {
      add("uses " + balancer->name + " in place of " + plugin->current.version,
          "that balancer has failed; once it works again, run `skep --node " + host +
              " plugin reload`");
    }
  }
}

// Empty while there is nothing but skep's own drivers, and nothing wrong.
std::string assess_drivers(const store::View& view, model::WallTime now, Problems& problems) {
  const store::Row<model::Cluster> cluster = view.cluster();
  if (!cluster) return {};
  const size_t problems_before = problems.size();
  std::map<std::string, std::map<std::string, NodeCount>> versions;  // by the driver's name
  std::map<std::string, NodeCount> balancers;
  std::map<std::string, NodeCount> failing;  // by the name of an installed driver
  std::set<bool> tunnels;
  view.each_node([&](const store::Row<Node>& node) {
    if (!node->is_ready()) return;
    assess_node(*cluster, *node, problems);
    for (const model::DriverReport& driver : node->description.drivers) {
      if (driver.source != model::DriverReport::Source::shipped && !driver.version.empty())
        versions[driver.name][driver.version].add(*node);
      if (driver.source == model::DriverReport::Source::cluster &&
          driver.health == model::DriverReport::Health::failing)
        failing[driver.name].add(*node);
    }
    if (const model::DriverReport* balancer = model::balancer_of(*node)) {
      balancers[balancer->name].add(*node);
      tunnels.insert(balancer->private_tunnel);
    }
  });
  std::string summary;
  for (const InstalledPlugin& plugin : cluster->plugins) {
    model::append_item(summary, ", ",
                       plugin.name + " " + (plugin.next ? plugin.next : plugin.current).version +
                           (plugin.next && plugin.failure.empty() ? " (rolling out)" : ""));
    if (!plugin.next && failing.contains(plugin.name))
      problems.push_back(failure_of(plugin, failing[plugin.name]));
    if (!plugin.next) continue;
    assess_rollout(view, plugin, now, problems);
    versions.erase(plugin.name);
  }
  for (const auto& [name, spread] : versions) {
    if (spread.size() > 1)
      problems.push_back({.subject = {"plugin", name, name},
                          .what = "the nodes run different versions of plugin " + name,
                          .why = spread_text(spread) + "; see `skep plugin ls`"});
  }
  if (tunnels.size() > 1) {
    problems.push_back({.subject = {"plugin", model::kBalancerChoice, model::kBalancerChoice},
                        .what = "the nodes' balancers have different tunnels",
                        .why = spread_text(balancers) +
                               "; a published port leads only to the tasks of nodes with the "
                               "same tunnel, so choose one with `skep plugin balancer`"});
  }
  return summary.empty() && problems.size() > problems_before ? "none installed" : summary;
}

Result<bool> is_rolled_out(const std::string& name, const store::View& view) {
  const store::Row<model::Cluster> cluster = view.cluster();
  const InstalledPlugin* plugin = find_plugin(*cluster, name);
  if (!plugin) return fail(ErrorKind::conflict, "it was removed meanwhile");
  if (plugin->failure.empty()) return !plugin->next;
  const store::Row<Node> node = view.node(plugin->turn);
  return fail(ErrorKind::conflict,
              "on " + (node ? node->shown_name() : "a node") + ": " + plugin->failure);
}

// The last release that had reached all nodes. If there was none, volumes may exist on the nodes of the first one.
std::vector<model::RestorePrerequisite> restore_plugins(const model::RestoreContext& context) {
  const store::Row<model::Cluster> saved = context.saved.cluster(), own = context.view.cluster();
  std::vector<InstalledPlugin> plugins = saved->plugins;
  std::ranges::stable_partition(plugins,
                                [](const auto& one) { return one.name != model::kBalancerChoice; });
  std::vector<model::RestorePrerequisite> steps;
  for (const InstalledPlugin& plugin : plugins) {
    model::PluginRelease release = plugin.current ? plugin.current : plugin.next;
    const bool is_choice = plugin.name == model::kBalancerChoice;
    const auto has_loaded = [&](const Node& node) {
      const model::PluginOutcome* outcome = outcome_of(node, plugin.name, release);
      return outcome && outcome->state == model::PluginOutcome::State::loaded;
    };
    if (!plugin.current && !context.saved.first<Node>(has_loaded)) continue;
    if (is_choice && (!plugin.current || saved->id == own->id)) continue;
    if (const InstalledPlugin* present = find_plugin(*own, plugin.name);
        present && present->current) {
      if (!present->current.runs_like(release))
        context.note(
            "this cluster keeps " + title_of(*present, present->current) + "; the backup has " +
            (present->current.version == release.version ? "another build or other settings"
                                                         : release.version));
      continue;
    }
    release.revision = static_cast<uint64_t>(context.now.unix_ns);
    model::RestorePrerequisite step{.title = title_of(plugin, release),
                                    .is_met = std::bind_front(&is_rolled_out, plugin.name)};
    step.request =
        request_for({.name = plugin.name, .kind = plugin.kind, .release = release, .force = true});
    if (const auto* image = requests::find_stored_image(saved->images, "@" + release.image);
        image && !is_choice) {
      step.image = *image;
      step.image->replaced = false;
    }
    if (plugin.kind == model::DriverKind::network)
      step.network_driver = model::network_driver_name(plugin.name);
    steps.push_back(std::move(step));
  }
  return steps;
}

}  // namespace

constinit const model::FeatureRules kRules = {
    .name = "drivers",
    .make_module = &make_rollouts,
    .apply = &apply_request,
    .assess = &assess_drivers,
    .restore_first = &restore_plugins,
};

}  // namespace skep::plugins
