// Reads the ties of a spec, so a service whose label or spec parts its replicas gets each node's own path.
// SPDX-License-Identifier: Apache-2.0
#include "core/data/bound_paths.hpp"

#include <algorithm>

#include "core/data/usage.hpp"
#include "core/rules/constraint.hpp"
#include "core/rules/mounts.hpp"
#include "core/store/volumes.hpp"

namespace skep::data {
namespace {

// A path that more nodes have is a part of how the machines are set up.
constexpr size_t kPathHoldersMax = 32;

// Whether the service has run on the node with this bind, and so with whatever that node has there.
bool does_without(const store::View& view, const std::string& service, model::NodeId node,
                  const model::Tie& path) {
  bool has_run = false;
  view.each_task_of_node(node, [&](const store::Row<model::Task>& task) {
    if (task->service_name == service && has_used_volumes(*task))
      has_run |= std::ranges::count(model::ties_of(*view.spec_of(*task)), path) > 0;
  });
  return has_run;
}

}  // namespace

std::set<std::string> read_paths(const model::ServiceSpec& spec) {
  std::set<std::string> paths;
  for (const model::Tie& tie : model::ties_of(spec)) {
    if (tie.kind == model::Tie::Kind::reading && !model::is_machines_own(tie.name) &&
        model::validate_data_name(tie.name))
      paths.insert(tie.name);
  }
  return paths;
}

std::vector<model::VolumeNews> news_of_read_path(const store::View& view, const std::string& path,
                                                 const std::set<model::NodeId>& holders) {
  using Kind = model::VolumeNews::Kind;
  std::vector<model::VolumeNews> news;
  if (holders.empty()) return news;  // the node that has them may be down
  size_t answering = 0;
  view.each_node(
      [&](const store::Row<model::Node>& node) { answering += !store::is_silent(view, node->id); });
  const std::vector<DataRow> rows = named(view, path);
  // A cluster's only node keeps its readers when others join.
  const bool is_everywhere = holders.size() >= answering && answering > 1;
  const bool needs_rows = holders.size() <= kPathHoldersMax &&
                          (!is_everywhere || !std::ranges::all_of(rows, &model::Data::unwritten));
  for (const DataRow& row : rows) {
    const bool may_have_them =
        holders.contains(row->node) ||
        (is_in_cluster(view.node(row->node)) && store::is_silent(view, row->node));
    if (row->unwritten && !(needs_rows && may_have_them))
      news.push_back({Kind::removed, {.name = path, .node = row->node}});
  }
  for (const model::NodeId node : holders) {
    if (needs_rows && !at(view, node, path))
      news.push_back({Kind::made, {.name = path, .node = node, .unwritten = true}});
  }
  return news;
}

std::set<model::NodeId> holders_of_path(const store::View& view, const model::Tie& path) {
  std::set<model::NodeId> nodes;
  if (is_known_as_share(view, path.name)) return nodes;
  if (path.kind == model::Tie::Kind::reading) {
    for (const DataRow& row : named(view, path.name)) nodes.insert(row->node);
    if (nodes.empty()) return nodes;
  }
  for (const DataRow& row : in_tree_of(view, path.name)) nodes.insert(row->node);
  return nodes;
}

PathHolders nodes_for_binds(const store::View& view, const model::ServiceSpec& spec) {
  PathHolders all;
  const auto is_allowed = [&](model::NodeId id) {
    const store::Row<model::Node> node = view.node(id);
    return !node || model::satisfies_constraints(*node, spec.task);
  };
  for (const model::Tie& tie : model::ties_of(spec)) {
    if (!tie.is_bind()) continue;
    std::set<model::NodeId> nodes = holders_of_path(view, tie);
    if (std::ranges::none_of(nodes, is_allowed)) continue;
    bool has_written = false;  // its claims then decide
    for (const DataRow& own : mounted_by(view, spec.name)) {
      has_written |= tie.kind == model::Tie::Kind::folder && own->name == tie.name;
      if (!nodes.contains(own->node) && does_without(view, spec.name, own->node, tie))
        nodes.insert(own->node);
    }
    if (!has_written) all[tie.name] = std::move(nodes);
  }
  return all;
}

}  // namespace skep::data
