// Accepts the public keys that nodes report, and gives each such node an inner address.
//
// The other nodes are told the key in the row, not the one in the description. A node reports none
// for a moment after each restart, and that must not end its traffic. A key that is malformed, or
// that another node has, is never accepted: a worker could otherwise cut that node off. A node keeps
// its address until it is removed.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <set>
#include <string>

#include "core/allocator/number_pool.hpp"
#include "core/planner/module.hpp"

namespace skep::planner {

class NodeKeys final : public Module {
 public:
  std::string_view name() const override { return "node keys"; }
  void start(const store::View& view) override;
  void follow(const store::View& view, const store::RowChange& change) override;
  void decide(store::Draft& draft, model::WallTime now, Turn&) override;

 private:
  void add(const model::Node& node);

  std::set<std::string> keys_;
  allocator::NumberPool free_;       // inner addresses
  std::set<model::NodeId> waiting_;  // they report a key that isn't in their row
};

}  // namespace skep::planner
