// The command of transcripts that plays the administrator and the nodes of one installed volume driver, "disk".
//
//   plugin install VERSION [skip N] [as NAME] | set SETTINGS | resume [skip N] | rollback | rm [force]
//   plugin loads N | fails N     the node answers its order
//   plugin dies N | uses N       later, it reports that the driver keeps dying, or has volumes
//   plugin freeze N | thaw N     it reports whether its balancer's rules are frozen
//   plugin balancer NAME         chooses that balancer
//   plugin fails-over N          the node uses lb-ebpf, and also has lb-ipvs
//   plugin orders                changes nothing
//
// `as` installs a network driver of that name instead. Each answers with the nodes' orders. "keep" tells a node to keep any version that it runs.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <fmt/core.h>

#include <istream>

#include "core/rules/image_reference.hpp"
#include "core/rules/plugins.hpp"
#include "features/plugins/rules/requests.hpp"
#include "tests/unit/planner/world.hpp"

namespace skep::script {

class PluginScript {
 public:
  // Carries out the words after "plugin", and returns the output.
  std::string run(test::World& world, std::istream& words) {
    std::string verb, text;
    words >> verb;
    if (kActions.contains(verb)) {
      if (const Status done = request(world, verb, words); !done)
        return "error: " + done.error().message + "\n";
    } else if (size_t number = 0; words >> number) {
      world.edit(world.node(number - 1),
                 [&](model::Node& node) { report(*world.store().cluster(), verb, node); });
    }
    for (size_t index = 0; index < world.nodes(); ++index) {
      for (const model::PluginOrder& order :
           model::plugin_orders(*world.store().cluster(), world.node(index))) {
        const std::string version = order.release.version + order.release.settings;
        text += fmt::format("{}: {}\n", index + 1,
                            !order.keeps      ? version
                            : version.empty() ? "keep"
                                              : "keep, or " + version);
      }
    }
    return text.empty() ? "no orders\n" : text;
  }

 private:
  using Action = model::PluginChange::Action;
  static inline const std::map<std::string, Action> kActions = {
      {"install", Action::install}, {"set", Action::install},        {"balancer", Action::install},
      {"resume", Action::resume},   {"rollback", Action::roll_back}, {"rm", Action::remove}};

  Status request(test::World& world, const std::string& verb, std::istream& words) {
    model::PluginChange change{kActions.at(verb), "disk", model::DriverKind::volume};
    if (verb == "set")
      change.release = plugins::find_plugin(*world.store().cluster(), "disk")->current;
    if (verb == "set") words >> change.release.settings;
    if (verb == "balancer") change = {Action::install, model::kBalancerChoice};
    if (verb == "install" || verb == "balancer") words >> change.release.version;
    change.release.revision = ++revision_;
    for (std::string word; words >> word;) {
      change.force |= word == "force";
      if (word == "as" && words >> change.name) change.kind = model::DriverKind::network;
      if (size_t number = 0; word == "skip" && words >> number)
        change.skipped.push_back(world.node(number - 1));
    }
    if (verb == "install") {
      change.release.image = fmt::format("sha256:{:064}", revision_);
      world.edit(world.store().cluster()->id, [&](model::Cluster& cluster) {
        cluster.images.push_back(
            {.name = model::full_image_name(model::plugin_image_name(change.name)),
             .digest = change.release.image,
             .platforms = {{"amd64"}}});
      });
    }
    return world.ask(plugins::apply_request, plugins::request_for(change).data, world.ids(),
                     world.now());
  }

  static void report(const model::Cluster& cluster, const std::string& verb, model::Node& node) {
    using State = model::PluginOutcome::State;
    model::NodeDescription& says = node.description;
    if (verb == "freeze" || verb == "thaw") says.has_frozen_rules = verb == "freeze";
    if (verb == "fails-over") {
      says.drivers = {{.name = "lb-ebpf", .kind = model::DriverKind::balancer, .in_use = true},
                      {.name = "lb-ipvs", .kind = model::DriverKind::balancer}};
    }
    if (verb == "uses") says.drivers.at(0).in_use = true;
    if (verb == "dies") {
      says.drivers.at(0).health = model::DriverReport::Health::failing;
      says.drivers.at(0).reason = "it keeps dying";
    }
    if (verb != "loads" && verb != "fails") return;
    const model::PluginOrder order = model::plugin_orders(cluster, node.id).at(0);
    says.plugin_outcomes = {{order.name, order.release.revision, State::failed, "it crashed"}};
    if (verb == "fails") return;
    says.plugin_outcomes = {{order.name, order.release.revision, State::loaded}};
    says.drivers = {
        {order.name, order.release.version, order.kind, model::DriverReport::Source::cluster}};
  }

  uint64_t revision_ = 0;
};

}  // namespace skep::script
