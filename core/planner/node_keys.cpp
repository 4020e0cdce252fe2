// A key waits while the cluster's level is too low, or another node has it.
// SPDX-License-Identifier: Apache-2.0
#include "core/planner/node_keys.hpp"

#include <algorithm>

#include "core/model/encryption.hpp"

namespace skep::planner {
namespace {

constexpr size_t kPublicKeyBytesMax = 128;  // see key in skep/network.h

bool is_public_key(const std::string& text) {
  const auto is_allowed = [](char c) {
    return (c >= '/' && c <= '9') || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '+' ||
           c == '=';
  };
  return !text.empty() && text.size() <= kPublicKeyBytesMax &&
         std::ranges::all_of(text, is_allowed);
}

}  // namespace

void NodeKeys::start(const store::View& view) {
  free_.add(model::kInnerSubnet.first().bits + 1, model::kInnerSubnet.last().bits - 1);
  view.each_node([this](const store::Row<model::Node>& node) { add(*node); });
}

void NodeKeys::add(const model::Node& node) {
  keys_.insert(node.public_key);
  free_.remove(node.inner_address.bits);
  const std::string& reported = node.description.public_key;
  if (reported != node.public_key && is_public_key(reported)) waiting_.insert(node.id);
}

void NodeKeys::follow(const store::View&, const store::RowChange& change) {
  const auto* node = std::get_if<store::Replaced<model::Node>>(&change);
  if (node == nullptr) return;
  if (node->before) {
    keys_.erase(node->before->public_key);
    if (node->before->inner_address) free_.add(node->before->inner_address.bits);
    waiting_.erase(node->before->id);
  }
  if (node->after) add(*node->after);
}

void NodeKeys::decide(store::Draft& draft, model::WallTime, Turn&) {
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

}  // namespace skep::planner
