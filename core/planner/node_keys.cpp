// The planner module that accepts the WireGuard public keys that nodes report. With its first key,
// a node gets an *inner address*, its IP address inside WireGuard, and keeps it until it is
// removed.
//
// An accepted key is copied from the node's report to Node::public_key, which the other nodes use.
// A node reports no key for a moment after each restart, and that must not interrupt its traffic. A
// malformed key is never accepted. Neither is a key while another node has it: a worker could
// otherwise cut that node off.
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>
#include <set>
#include <string>

#include "core/allocator/number_pool.hpp"
#include "core/base/text.hpp"
#include "core/planner/module.hpp"
#include "core/rules/encryption.hpp"

namespace skep::planner {
namespace {

constexpr size_t kPublicKeyBytesMax = 128;  // see key in skep/network.h

bool is_public_key(const std::string& text) {
  return !text.empty() && text.size() <= kPublicKeyBytesMax && model::is_alphanumeric(text, "/+=");
}

class NodeKeys final : public Module {
 public:
  std::string_view name() const override { return "node keys"; }

  void start(const store::View& view) override {
    free_.add(model::kInnerSubnet.first().bits + 1, model::kInnerSubnet.last().bits - 1);
    Module::start(view);
  }

  void on_node(const store::View&, const Change<model::Node>& change) override {
    const auto& [before, after] = change;
    if (before) {
      keys_.erase(before->public_key);
      if (before->inner_address) free_.add(before->inner_address.bits);
      waiting_.erase(before->id);
    }
    if (!after) return;
    keys_.insert(after->public_key);
    free_.remove(after->inner_address.bits);
    const std::string& reported = after->description.public_key;
    if (reported != after->public_key && is_public_key(reported)) waiting_.insert(after->id);
  }

  void decide(store::Draft& draft, model::WallTime, Batch&) override {
    for (const model::NodeId id : waiting_) {
      model::Node node = *draft.node(id);
      if (!node.inner_address) node.inner_address = {free_.next_after(0).value_or(0)};
      if (!node.inner_address) continue;
      if (!keys_.insert(node.description.public_key).second) continue;
      node.public_key = node.description.public_key;
      free_.remove(node.inner_address.bits);
      draft.put(std::move(node));
    }
  }

 private:
  std::set<std::string> keys_;
  allocator::NumberPool free_;       // inner addresses
  std::set<model::NodeId> waiting_;  // nodes that report a key that isn't in their row
};

}  // namespace

std::unique_ptr<Module> make_node_keys() {
  return std::make_unique<NodeKeys>();
}

}  // namespace skep::planner
