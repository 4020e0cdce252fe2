// The grants are derived from the rows each time, so there is no state to keep in step.
// SPDX-License-Identifier: Apache-2.0
#include "core/planner/data_paths.hpp"

#include <algorithm>
#include <array>
#include <set>
#include <utility>
#include <vector>

#include "core/model/networks.hpp"
#include "core/planner/feature_level.hpp"

namespace skep::planner {
namespace {

struct AddressRights {
  std::array<model::Ipv4, 3> own{};  // some may be none
  model::Ipv4 claimed{};
  bool operator==(const AddressRights&) const = default;
};

AddressRights rights_of(const store::Row<model::Node>& node) {
  if (!node) return {};
  const bool has_left = node->status.state == model::NodeState::down && !node->status.down_since;
  if (has_left) return {};
  const model::Ipv4 claimed = node->description.data_path;
  return {{model::seen_address(*node), model::advertised_address(*node),
           node->manager ? claimed : model::Ipv4()},
          claimed};
}

}  // namespace

Status data_path_is_free(const store::View& view, model::Ipv4 claimed) {
  store::Row<model::Node> holder;
  view.walk_nodes({}, [&](const store::Row<model::Node>& node) {
    if (node->data_path == claimed || std::ranges::count(rights_of(node).own, claimed) > 0)
      holder = node;
    return !holder;
  });
  if (!holder) return {};
  return fail(ErrorKind::conflict, "the data path address " + claimed.str() + " belongs to " +
                                       described(*holder) +
                                       ": choose another one, or remove that node");
}

void DataPaths::follow(const store::View&, const store::RowChange& change) {
  if (const auto* node = std::get_if<store::Replaced<model::Node>>(&change)) {
    due_ = due_ || rights_of(node->before) != rights_of(node->after);
  } else if (const auto* cluster = std::get_if<store::Replaced<model::Cluster>>(&change)) {
    due_ = due_ || !cluster->before || !cluster->after ||
           cluster->before->feature_level != cluster->after->feature_level;
  }
}

void DataPaths::decide(store::Draft& draft, model::WallTime, Turn&) {
  if (!std::exchange(due_, false)) return;
  const store::Row<model::Cluster> cluster = draft.cluster();
  if (!cluster || cluster->feature_level < model::FeatureLevel::networks) return;
  std::set<model::Ipv4> taken;
  std::vector<store::Row<model::Node>> nodes;
  draft.each_node([&](const store::Row<model::Node>& node) {
    const AddressRights rights = rights_of(node);
    taken.insert(rights.own.begin(), rights.own.end());
    if (rights.claimed || node->data_path) nodes.push_back(node);
  });
  std::stable_partition(nodes.begin(), nodes.end(), [](const store::Row<model::Node>& node) {
    return node->data_path == node->description.data_path;
  });
  for (const store::Row<model::Node>& node : nodes) {
    const AddressRights rights = rights_of(node);
    const bool granted =
        std::ranges::count(rights.own, rights.claimed) > 0 ||
        (model::is_remote_unicast(rights.claimed) && taken.insert(rights.claimed).second);
    const model::Ipv4 address = granted ? rights.claimed : model::Ipv4();
    if (address == node->data_path) continue;
    model::Node updated = *node;
    updated.data_path = address;
    draft.put(std::move(updated));
  }
}

}  // namespace skep::planner
