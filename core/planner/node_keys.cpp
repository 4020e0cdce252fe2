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

void NodeKeys::reset(const store::View& view) {
  keys_.clear();
  addresses_.clear();
  waiting_.clear();
  view.each_node([this](const store::Row<model::Node>& node) { add(*node); });
}

void NodeKeys::add(const model::Node& node) {
  keys_.insert(node.public_key);
  addresses_.insert(node.inner_address);
  const std::string& reported = node.description.public_key;
  if (reported != node.public_key && is_public_key(reported)) waiting_.insert(node.id);
}

void NodeKeys::follow(const store::View&, const store::RowChange& change) {
  const auto* node = std::get_if<store::Replaced<model::Node>>(&change);
  if (node == nullptr) return;
  if (node->before) {
    keys_.erase(node->before->public_key);
    addresses_.erase(node->before->inner_address);
    waiting_.erase(node->before->id);
  }
  if (node->after) add(*node->after);
}

void NodeKeys::decide(store::Draft& draft, model::WallTime, Turn&) {
  if (waiting_.empty() || draft.cluster()->feature_level < model::FeatureLevel::networks) return;
  model::Ipv4 unused{model::kInnerSubnet.first().bits + 1};
  for (const model::NodeId id : waiting_) {
    model::Node node = *draft.node(id);
    while (addresses_.contains(unused)) ++unused.bits;
    if (!node.inner_address) node.inner_address = unused;
    if (node.inner_address == model::kInnerSubnet.last()) continue;
    if (!keys_.insert(node.description.public_key).second) continue;
    node.public_key = node.description.public_key;
    addresses_.insert(node.inner_address);
    draft.put(std::move(node));
  }
}

}  // namespace skep::planner
