// Parses the body of a request to deploy a stack. The body lists the stack's services, networks,
// configs and secrets, each in the JSON that Docker's API takes to create it.
//
// The fields are described in docs/reference/api.md#stacks
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.hpp"
#include "core/model/data.hpp"
#include "core/model/stack.hpp"

namespace skep::docker_json {

struct StackDeploy {
  model::StackChange change;                  // all objects; specs have their registry's login
  std::set<std::string> keeps_replicas;       // services whose spec has no replica count
  std::string resolve_image = "always";       // or "changed", or "never"
  bool prune = false;                         // removes the stack's other services
  std::vector<std::string> keep;              // services that `prune` spares
  std::vector<std::string> external_volumes;  // that must exist already
  std::vector<std::string> volumes_from;      // as "SERVICE:OWNER:ro" or "SERVICE:OWNER:rw"
  std::vector<std::string> unmet;             // see compose/translate.hpp
  std::vector<std::string>
      keeps_digest{};                // services whose tags are looked up only when they change
  std::vector<std::string> built{};  // images that the project builds
  bool awaits_builds = false;        // it is a dry run, so those may not exist yet
};

// Parses the body of a stack deploy, on any thread. Fails with `invalid` or `unimplemented`; the
// message starts with the name of the faulty service, network, config or secret.
Result<StackDeploy> parse_stack_deploy(std::string_view json);

// Parses the body of POST /skep/v1/volume-nodes. This request is sent when an existing stack is
// imported into skep. It records which node already holds the local volumes of one replica of a
// service.
Result<model::VolumeClaim> parse_volume_node(std::string_view json);

}  // namespace skep::docker_json
