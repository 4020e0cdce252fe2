// A node that was in the cluster when the data came to its own node is another machine, whatever its name.
// SPDX-License-Identifier: Apache-2.0
#include "core/data/adopt.hpp"

#include <algorithm>

#include "core/rules/mounts.hpp"
#include "core/store/tags.hpp"

namespace skep::data {
namespace {

// A node that isn't committed yet has no time.
bool has_joined_since(const model::Node& node, const model::Data& data) {
  return !node.meta.created_at ||
         node.meta.created_at > (data.since ? data.since : data.meta.created_at);
}

// Whether another replica's data has come to the node from elsewhere, and has taken the name there.
bool is_name_taken(const store::View& view, const model::Node& node, const model::Data& data) {
  const DataRow other = at(view, node.id, data.name);
  return other && std::ranges::any_of(claims_on(view, other->id), [&](const ClaimRow& claim) {
           return !claim->former_hostname.empty() && claim->former_hostname != data.hostname;
         });
}

}  // namespace

model::NodeId heir_of(const store::View& view, const model::Data& data) {
  if (is_in_cluster(view.node(data.node))) return {};
  for (const store::Row<model::Node>& node : view.nodes_by_name(data.hostname)) {
    if (is_in_cluster(node) && has_joined_since(*node, data) && !is_name_taken(view, *node, data))
      return node->id;
  }
  return {};
}

std::vector<DataRow> left_under(const store::View& view, const std::string& hostname) {
  std::vector<DataRow> rows = view.tagged<model::Data>(store::data_host_tag(hostname));
  std::erase_if(rows, [&](const DataRow& row) { return is_in_cluster(view.node(row->node)); });
  return rows;
}

std::vector<DataRow> inherited_by(const store::View& view, model::NodeId node,
                                  const std::string& name) {
  std::vector<DataRow> rows = view.tagged<model::Data>(store::heir_tag(node, name));
  std::ranges::stable_sort(rows, std::greater(), &model::Data::since);
  return rows;
}

bool may_be_on_heir(const model::Data& data) {
  return data.heir && data.state == model::Data::State::live && !data.shared &&
         !model::names_a_bind(data.name);
}

std::vector<DataRow> left_to_heirs(const store::View& view) {
  std::vector<DataRow> rows = view.tagged<model::Data>(store::heir_tag({}, ""));
  std::erase_if(rows, [](const DataRow& row) { return !may_be_on_heir(*row); });
  return rows;
}

store::Row<model::Node> holder_of(const store::View& view, const model::DataCopy& copy) {
  store::Row<model::Node> node = view.node(copy.node);
  if (!is_in_cluster(node)) node = node_called(view, copy.hostname);
  return is_in_cluster(node) ? node : nullptr;
}

store::Row<model::Node> node_called(const store::View& view, const std::string& hostname) {
  store::Row<model::Node> found;
  for (const store::Row<model::Node>& node : view.nodes_by_name(hostname)) {
    if (!is_in_cluster(found)) found = node;
  }
  return found;
}

bool is_on_host(const model::Data& data, const std::string& hostname) {
  return data.hostname == hostname;
}

std::string advice_on_namesake(const store::View& view, const model::Data& data) {
  const store::Row<model::Node> own = node_of(view, data);
  if (!own || !own->is_down()) return {};
  const std::string id = own->id.str();
  for (const auto& nodes : {view.nodes_by_name(data.hostname),
                            view.tagged<model::Node>(store::suffixed_tag(data.hostname))}) {
    for (const store::Row<model::Node>& node : nodes) {
      if (!node->is_ready() || !has_joined_since(*node, data)) continue;
      std::string text = "; if the ready node " + node->description.hostname + " is that machine: ";
      if (own->manager) text += "skep node demote " + id + ", then ";
      return text.append("skep node rm ").append(id);
    }
  }
  return {};
}

}  // namespace skep::data
