// A target stays for as long as it can. Among the others, a node that serves all its ports comes first.
// SPDX-License-Identifier: Apache-2.0
#include "features/address/rules/choice.hpp"

#include <algorithm>

#include "core/base/text.hpp"
#include "core/rules/address_labels.hpp"
#include "core/rules/constraint.hpp"
#include "core/rules/networks.hpp"
#include "core/rules/public_addresses.hpp"

namespace skep::address {
namespace {

void look_at(model::WallTime time, Choice& choice) {
  if (!choice.next_look || time < choice.next_look) choice.next_look = time;
}

// Whether a node that isn't ready keeps the address all the same.
bool is_awaited(const model::FloatingAddress& address, model::Node node, model::WallTime now,
                Choice& choice) {
  if (node.is_down()) {
    const model::WallTime end = node.status.down_since + kProviderPatience;
    if (address.spec.kind == Kind::lan || node.has_left() || end <= now) return false;
    look_at(end, choice);
  }
  node.status.state = model::NodeState::ready;
  return why_unfit(address, node, now).empty();
}

}  // namespace

bool has_node(const Targets& targets, model::NodeId node) {
  return std::ranges::count(targets, node, &model::AddressTarget::node) > 0;
}

std::string names_of(const store::View& view, const Targets& targets) {
  std::vector<std::string> names;
  for (const model::AddressTarget& one : targets) {
    const store::Row<model::Node> node = view.node(one.node);
    names.push_back(node ? node->shown_name() : one.known_as);
  }
  std::ranges::sort(names);
  return model::join(names, ", ");
}

std::string known_as(const model::AddressSpec& spec, const model::Node& node) {
  const std::string given = model::label_value(
      node.spec.labels, spec.kind == Kind::dns ? model::kPublicIpLabel : model::kProviderIdLabel);
  if (spec.kind != Kind::dns)
    return given.empty() || spec.kind == Kind::lan ? node.shown_name() : given;
  if (!given.empty()) return given;
  // Nodes often know each other by a private network, which would lead visitors nowhere.
  for (const model::Ipv4 ip : model::known_addresses(node)) {
    if (ip && model::is_public(ip)) return ip.str();
  }
  return "";
}

std::string why_unfit(const model::FloatingAddress& address, const model::Node& node,
                      model::WallTime now) {
  if (!node.is_ready()) return "is down";
  if (node.is_shutting_down()) return "is shutting down";
  if (node.is_drained()) return "is drained";
  if (node.id == address.spared && now < address.spared_until) return "is about to restart";
  const auto constraints = model::parse_constraints(address.spec.constraints);
  if (!constraints || !model::matches_all(*constraints, node))
    return "doesn't meet its constraints";
  if (known_as(address.spec, node).empty())
    return "has no public address; give it one with `skep node update --label-add "
           "skep.public-ip=IP " +
           node.shown_name() + "`";
  return std::ranges::count(address.unable, node.id) > 0 ? "can't take it" : "";
}

Targets fit_nodes(const store::View& view, const model::FloatingAddress& address,
                  model::WallTime now) {
  Targets fit;
  view.each_node([&](const store::Row<model::Node>& node) {
    if (why_unfit(address, *node, now).empty())
      fit.push_back({node->id, known_as(address.spec, *node)});
  });
  std::ranges::sort(fit, {}, [&](const model::AddressTarget& one) {
    return std::pair(!view.node(one.node)->description.ports_in_use.empty(), one.known_as);
  });
  return fit;
}

Choice choose(const store::View& view, const model::FloatingAddress& address,
              const std::map<model::NodeId, model::WallTime>& returned, model::WallTime now) {
  Choice choice;
  if (now < address.spared_until) look_at(address.spared_until, choice);
  for (const model::AddressTarget& one : address.targets) {
    const store::Row<model::Node> node = view.node(one.node);
    if (node && is_awaited(address, *node, now, choice)) {
      choice.targets.push_back({one.node, known_as(address.spec, *node)});
    } else if (node && node->is_down() && !node->has_left() && !node->is_shutting_down()) {
      choice.cause = node->shown_name() + " is down";
    }
  }
  const size_t wanted = address.spec.kind == Kind::dns ? kRecordsMax : 1;
  if (choice.targets.size() == wanted) return choice;
  Targets on_probation;
  for (const model::AddressTarget& one : fit_nodes(view, address, now)) {
    if (has_node(choice.targets, one.node)) continue;
    const auto since = returned.find(one.node);
    if (since != returned.end() && now < since->second + kProbation) {
      on_probation.push_back(one);
      look_at(since->second + kProbation, choice);
    } else if (choice.targets.size() < wanted) {
      choice.targets.push_back(one);
    }
  }
  on_probation.resize(std::min(on_probation.size(), wanted));
  if (choice.targets.empty())
    choice.targets = on_probation.empty() ? address.targets : on_probation;
  return choice;
}

void retarget(model::FloatingAddress& address, Targets targets, model::WallTime now) {
  const bool is_dns = address.spec.kind == Kind::dns;
  for (const model::AddressTarget& one : std::exchange(address.targets, std::move(targets))) {
    if (is_dns ? std::ranges::count(address.former, one) == 0 : !has_node(address.former, one.node))
      address.former.push_back(one);
  }
  std::erase_if(address.former, [&](const model::AddressTarget& one) {
    return is_dns ? std::ranges::count(address.targets, one.known_as,
                                       &model::AddressTarget::known_as) > 0
                  : has_node(address.targets, one.node);
  });
  // Nodes compare epochs, and a counter would repeat after the restore of an older state.
  address.epoch = std::max(address.epoch + 1,
                           static_cast<uint64_t>(std::max<int64_t>(0, now.unix_ns / 1'000'000)));
  address.is_held = false;
  address.successes = address.failures = 0;
  address.tried_at = {};
  address.cause.clear();
  if (address.unable.empty()) address.problem.clear();
}

}  // namespace skep::address
