// Generic resources: user-defined node resources that skep only counts, such as GPUs or licences.
//
// A node declares either a count ("licence=3") or named units ("gpu=a", "gpu=b"). A service
// reserves a count per task. A task finds its units' names, or their count, in the variable
// DOCKER_RESOURCE_<KIND>. Nothing keeps a task from using other units. Pure; any thread.
//
// Two containers can briefly have the same named unit. That happens if the old one is over a minute
// late in stopping, or was rejected because its node changed.
//
// The rules: docs/reference/semantics.md#placement
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "core/base/result.hpp"
#include "core/model/objects.hpp"

namespace skep::model {

using GenericResources = std::vector<GenericResource>;

// Parses a node's "KIND=VALUE" entries. As in Docker, "gpu=2" alone means two units, but "gpu=2"
// together with "gpu=3" means units named "2" and "3". Errors: invalid.
Result<GenericResources> parse_node_resources(const std::vector<std::string>& entries);

// Checks that each reservation asks for a number of units ("gpu=2") rather than a named unit, and
// that no resource appears twice. Errors: invalid.
Status validate_generic_reservations(const GenericResources& wanted);

// The environment variables for a task's generic resources, such as "DOCKER_RESOURCE_GPU=a,b".
std::vector<std::string> resource_variables(const GenericResources& given);

// Tracks which of a node's generic resources are allocated to its tasks.
class GenericClaims {
 public:
  // Adds a task's share if `by` is 1, and removes it if `by` is -1.
  void count(const GenericResources& given, int64_t by);
  // Chooses free units for `wanted` from the node's resources, `declared`. Returns nullopt if too
  // few are free. A request for 0 units, such as "gpu=0", only requires that the node declares
  // "gpu".
  std::optional<GenericResources> choose(const GenericResources& declared,
                                         const GenericResources& wanted) const;
  // Whether all the resources in `given` are in `declared` and not yet allocated.
  bool has_free(const GenericResources& declared, const GenericResources& given) const;

 private:
  int64_t free_of(const GenericResource& declared) const;

  std::map<std::pair<std::string, std::string>, int64_t> counts_;  // by kind and name
};

}  // namespace skep::model
