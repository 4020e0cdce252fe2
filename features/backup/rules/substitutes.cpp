// The user's choice comes first, then an earlier restore's. In a new cluster, each other node gets
// the node of its name, or else the best fit.
// SPDX-License-Identifier: Apache-2.0
#include "features/backup/rules/substitutes.hpp"

#include <fmt/core.h>

#include <algorithm>

#include "core/data/adopt.hpp"
#include "core/rules/constraint.hpp"
#include "core/rules/system_objects.hpp"
#include "core/store/volumes.hpp"
#include "features/backup/rules/state.hpp"

namespace skep::backup {

using model::Node;

Result<Substitutes> Substitutes::choose(const Restore& restore) {
  const store::View& view = restore.view;
  Substitutes all(restore);
  all.find_lost_nodes();
  for (const auto& [old, next] : view.cluster()->backups.substitutes) {
    const auto id = [](const std::string& text) {
      return model::NodeId::parse(text).value_or(model::NodeId());
    };
    if (all.lost_.contains(id(old)) && !store::is_silent(view, id(next)))
      all.chosen_[id(old)] = view.node(id(next));
  }
  for (const auto& [from, to] : restore.wish.substitutes) {
    const store::Row<Node> next = ready_node(view, to);
    bool is_known = false;
    for (const auto& [id, node] : all.lost_) {
      if (node.description.hostname != from) continue;
      is_known = true;
      all.chosen_[id] = next;
    }
    if (!is_known)
      return fail(ErrorKind::invalid, "--substitute: " + from + " isn't a node that was lost");
    if (!next)
      return fail(ErrorKind::invalid, "--substitute: " + to + " isn't a node that is ready");
  }
  const auto is_users = [](const model::Service& one) { return !model::is_system_name(one.name); };
  if (restore.saved.cluster()->id != view.cluster()->id && !view.first<model::Service>(is_users))
    all.fill_gaps();
  return all;
}

void Substitutes::find_lost_nodes() {
  const auto add = [&](model::NodeId id, const std::string& hostname) {
    if (id && store::is_silent(restore_->view, id))
      lost_.try_emplace(id, Node{.id = id, .description = {.hostname = hostname}});
  };
  restore_->saved.each_node([&](const store::Row<Node>& node) {
    if (store::is_silent(restore_->view, node->id)) lost_[node->id] = *node;
  });
  for (const Entry& one : restore_->manifest.entries) add(one.item.node, one.item.hostname);
  for (const store::View* state : {&restore_->saved, &restore_->view})
    state->each<model::Data>([&](const data::DataRow& row) { add(row->node, row->hostname); });
}

store::Row<Node> ready_node(const store::View& view, const std::string& hostname) {
  const store::Row<Node> node = data::node_called(view, hostname);
  return node && node->is_ready() ? node : nullptr;
}

// Counts the mounts on `old` whose service couldn't run on `next`, even as its substitute.
size_t Substitutes::misfits(const Node& old, Node next) const {
  const store::View& saved = restore_->saved;
  next.id = old.id;
  next.description.hostname = old.description.hostname;
  if (restore_->wish.is_whole())
    next.spec.labels.insert(old.spec.labels.begin(), old.spec.labels.end());
  size_t count = 0;
  for (const store::Row<model::Data>& row : data::on(saved, old.id)) {
    for (const model::ServiceMount& mount : row->mounts) {
      const store::Row<model::Service> service = saved.service_by_name(mount.service);
      count += service && !model::satisfies_constraints(next, saved.spec_of(*service)->task);
    }
  }
  return count;
}

void Substitutes::fill_gaps() {
  // Nodes that were in use choose first, and among them those with data.
  std::multimap<std::pair<bool, bool>, const Node*> open;
  std::map<model::NodeId, size_t> taken;
  for (const auto& [id, node] : lost_) {
    if (restore_->view.node(id)) continue;  // this cluster's own, which may return
    if (const store::Row<Node> namesake = ready_node(restore_->view, node.description.hostname))
      chosen_.try_emplace(id, namesake);
    const store::Row<Node> old = restore_->saved.node(id);
    if (chosen_.contains(id)) {
      ++taken[chosen_[id]->id];
    } else {
      const bool is_empty = data::on(restore_->saved, id).empty();
      open.emplace(std::pair(is_empty, !old || old->has_left()), &node);
    }
  }
  for (const auto& one : open) {
    const Node& old = *one.second;
    std::map<std::tuple<size_t, size_t, bool, std::string>, store::Row<Node>> ranked;
    restore_->view.each_node([&](const store::Row<Node>& next) {
      if (!next->is_ready() || next->spec.availability != model::NodeAvailability::active) return;
      ranked[{misfits(old, *next), taken[next->id], next->role != old.role,
              next->description.hostname}] = next;
    });
    if (!ranked.empty()) ++taken[(chosen_[old.id] = ranked.begin()->second)->id];
  }
}

store::Row<Node> Substitutes::node_for(model::NodeId old) const {
  if (!store::is_silent(restore_->view, old)) return restore_->view.node(old);
  const auto found = chosen_.find(old);
  return found == chosen_.end() ? nullptr : found->second;
}

std::string Substitutes::hostname(model::NodeId old) const {
  if (lost_.contains(old)) return lost_.at(old).description.hostname;
  const store::Row<Node> node = restore_->view.node(old);
  return node ? node->description.hostname : old.str();
}

std::string Substitutes::advice(model::NodeId old) const {
  const store::Row<Node> node = restore_->view.node(old);
  if (node && !node->has_left()) {
    return fmt::format(
        "it belongs on {0}, which is down; if that node is lost for good, add --substitute "
        "{0}=NODE",
        hostname(old));
  }
  return fmt::format(
      "it belongs on {0}, which isn't in this cluster; name the node that takes its place with "
      "--substitute {0}=NODE",
      hostname(old));
}

void Substitutes::remember(RestorePlan& plan) const {
  const model::Cluster& cluster = *restore_->view.cluster();
  if (restore_->saved.cluster()->id == cluster.id || !restore_->wish.as.empty()) return;
  model::Backups next = cluster.backups;
  next.substitutes.clear();  // those of another cluster's nodes aren't needed any more
  for (const auto& [old, node] : chosen_) {
    if (!restore_->view.node(old)) next.substitutes[old.str()] = node->id.str();
  }
  if (restore_->wish.is_whole() && next.location.empty()) {  // see awaits_repository()
    next.schedule = restore_->saved.cluster()->backups.schedule;
    next.keep = restore_->saved.cluster()->backups.keep;
  }
  if (next != cluster.backups) plan.features.push_back(request_for(next));
}

}  // namespace skep::backup
