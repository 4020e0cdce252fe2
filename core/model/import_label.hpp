// The mark of a service that `skep import` has created, and whose move from a swarm isn't finished.
//
// cli/import/plan.hpp describes its value. The daemon only refuses to deploy over such a service.
// SPDX-License-Identifier: Apache-2.0
#pragma once

namespace skep::model {

// Also the label of a copied volume, and the name of the config that lists the swarm's machines.
inline constexpr const char* kImportName = "swarm-import";

}  // namespace skep::model
