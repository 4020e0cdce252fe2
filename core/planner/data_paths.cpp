// The planner module that grants nodes their data path addresses. When several nodes ask for the
// same address, it compares them all to decide which one gets it.
// SPDX-License-Identifier: Apache-2.0
#include "core/planner/data_paths.hpp"

#include <algorithm>
#include <array>
#include <set>
#include <utility>
#include <vector>

#include "core/planner/module.hpp"
#include "core/requests/feature_level.hpp"
#include "core/rules/networks.hpp"

namespace skep::planner {
namespace {

struct AddressRights {
  std::array<model::Ipv4, 3> own{};  // some may be none
  model::Ipv4 claimed{};
  bool operator==(const AddressRights&) const = default;
};

AddressRights rights_of(const store::Row<model::Node>& node) {
  if (!node || node->has_left()) return {};
  const model::Ipv4 claimed = node->description.data_path;
  return {{model::seen_address(*node), model::advertised_address(*node),
           node->manager ? claimed : model::Ipv4()},
          claimed};
}

class DataPaths final : public Module {
 public:
  std::string_view name() const override { return "data paths"; }

  void start(const store::View& view) override {
    view.each_node([this](const store::Row<model::Node>& node) { index(node, /*present=*/true); });
  }

  void on_node(const store::View&, const Change<model::Node>& change) override {
    if (rights_of(change.before) == rights_of(change.after)) return;
    index(change.before, /*present=*/false);
    index(change.after, /*present=*/true);
  }

  // Grants or denies the data path addresses that nodes ask for, by setting Node::data_path. Only
  // looks at nodes whose requested address was affected by a change since the last call.
  void decide(store::Draft& draft, model::WallTime, Batch&) override {
    std::set<model::Ipv4> taken;
    std::vector<store::Row<model::Node>> nodes;
    for (const model::NodeId id : std::exchange(due_, {})) {
      const store::Row<model::Node> node = draft.node(id);
      if (!node) continue;
      nodes.push_back(node);
      const auto owner = owners_.lower_bound({node->description.data_path, {}});
      if (owner != owners_.end() && owner->first == node->description.data_path)
        taken.insert(owner->first);
    }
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

 private:
  void index(const store::Row<model::Node>& node, bool present) {
    if (!node) return;
    const auto note = [&](ByAddress& nodes, model::Ipv4 address) {
      if (!address) return;
      if (present) nodes.emplace(address, node->id);
      if (!present) nodes.erase({address, node->id});
      for (auto it = claimants_.lower_bound({address, {}});
           it != claimants_.end() && it->first == address; ++it)
        due_.insert(it->second);
    };
    const AddressRights rights = rights_of(node);
    for (const model::Ipv4 address : rights.own) note(owners_, address);
    note(claimants_, rights.claimed);
    if (node->data_path) due_.insert(node->id);
  }

  using ByAddress = std::set<std::pair<model::Ipv4, model::NodeId>>;
  ByAddress owners_;
  ByAddress claimants_;
  std::set<model::NodeId> due_;
};

}  // namespace

std::unique_ptr<Module> make_data_paths() {
  return std::make_unique<DataPaths>();
}

Status data_path_is_free(const store::View& view, model::Ipv4 claimed) {
  const auto holder = view.first<model::Node>([&](const model::Node& node) {
    return node.data_path == claimed ||
           std::ranges::count(rights_of(view.node(node.id)).own, claimed) > 0;
  });
  if (!holder) return {};
  return fail(ErrorKind::conflict, "the data path address " + claimed.str() + " belongs to " +
                                       requests::described(*holder) +
                                       ": choose another one, or remove that node");
}

}  // namespace skep::planner
