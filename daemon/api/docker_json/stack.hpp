// The body of a deploy: a whole stack. Each object has the form that Docker's create route takes.
//
// The fields are described in docs/api.md#stacks
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.hpp"
#include "core/model/stack.hpp"

namespace skep::docker_json {

struct StackDeploy {
  model::StackChange change;             // all objects; specs have their registry's login
  std::set<std::string> keeps_replicas;  // services whose spec has no replica count
  std::string resolve_image = "always";  // or "changed", or "never"
  bool prune = false;                    // removes the stack's other services
  std::vector<std::string> keep;         // services that `prune` spares
};

// Any thread. Errors: invalid or unimplemented, starting with the object's name.
Result<StackDeploy> parse_stack_deploy(std::string_view json);

// Body of POST /skep/v1/volume-nodes, with which an import says where a stack's data is.
Result<model::VolumeClaim> parse_volume_node(std::string_view json);

}  // namespace skep::docker_json
