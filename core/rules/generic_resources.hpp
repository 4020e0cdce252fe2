// Generic resources: things of a node that skep only counts, such as GPUs or licences.
//
// A node declares either a number of a kind ("licence=3") or its units by name ("gpu=a", "gpu=b").
// A service reserves a number of a kind. Each of its tasks gets that many, and finds their names or
// their number in DOCKER_RESOURCE_<KIND>. Nothing keeps a task from using others. Pure; any thread.
//
// The rules: docs/semantics.md#placement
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

// Reads a node's "KIND=VALUE" entries. As in Docker, a number is a count if it is its kind's only
// value, and a name otherwise. Errors: invalid.
Result<GenericResources> parse_node_resources(const std::vector<std::string>& entries);

// Errors: invalid, unless each entry is a count of a different kind.
Status validate_generic_reservations(const GenericResources& wanted);

// "DOCKER_RESOURCE_GPU=a,b" for each kind that a task was given.
std::vector<std::string> resource_variables(const GenericResources& given);

// What the tasks of one node were given.
class GenericClaims {
 public:
  // Adds a task's share if `by` is 1, and removes it if `by` is -1.
  void count(const GenericResources& given, int64_t by);
  // Chooses free units from `declared`. Returns nullopt if too few are free. A request for 0 units
  // only requires that the node has the kind.
  std::optional<GenericResources> choose(const GenericResources& declared,
                                         const GenericResources& wanted) const;
  // Whether exactly this share is declared and still free.
  bool has_free(const GenericResources& declared, const GenericResources& given) const;

 private:
  int64_t free_of(const GenericResource& declared) const;

  std::map<std::pair<std::string, std::string>, int64_t> counts_;  // by kind and name
};

}  // namespace skep::model
