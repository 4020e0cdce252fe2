// The label of a volume that a move has brought to this node, until a container first mounts it.
//
// The task that follows it may take minutes to pull its image. The volume looks unused meanwhile, but a
// prune must leave it alone. `volume rm` removes it as usual.
// SPDX-License-Identifier: Apache-2.0
#pragma once

namespace skep::agent {

inline constexpr const char* kMovedHereLabel = "skep.moved-here";

}  // namespace skep::agent
