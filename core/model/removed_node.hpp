// A node that was removed. Its certificate is rejected until it would have expired anyway.
//
// Each has a row of its own, since a cluster of short-lived machines removes thousands.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/model/objects.hpp"

namespace skep::model {

using RemovedNodeId = Id<struct RemovedNodeTag>;

struct RemovedNode {
  RemovedNodeId id;  // has the bits of the node's id
  Meta meta;
  WallTime until;
  bool operator==(const RemovedNode&) const = default;
};

}  // namespace skep::model
