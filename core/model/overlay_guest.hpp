// A plain container's place in an attachable overlay.
//
// Its node asks for it, the leader gives it an address, and it is stored in the node's row. The
// managers know nothing else about such a container (docs/decisions/0056).
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <vector>

#include "core/model/address.hpp"
#include "core/model/ids.hpp"

namespace skep::model {

struct OverlayGuest {
  std::string container;  // id
  NetworkId network;
  std::vector<std::string> names;  // in DNS; at least one
  Ipv4 asked = {};                 // the address that it needs; none: any
  // Set by the leader. It draws the id, so that a node can't replace another's entry in the feed.
  TaskId id = {};
  Cidr address = {};  // none: `asked` is taken, or the network is full
  bool operator==(const OverlayGuest&) const = default;
};

}  // namespace skep::model
