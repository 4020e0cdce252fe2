// What a deploy or a rollback would change: the request for the leader, and the answer for the client.
//
// The change is applied to a draft, which is then compared with the state under it. So a dry run
// meets every check that the leader makes. Walks tables: run it on a snapshot, off the loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <vector>

#include "core/store/view.hpp"
#include "daemon/api/docker_json/stack.hpp"

namespace skep::api {

struct StackPreview {
  model::StackChange change;
  std::string answer;  // JSON: docs/api.md#stacks
  bool changes_something = false;
};

// The images of `deploy` have been looked up, which gave `warnings`. Errors: denied (a changed service
// needs an administrator), and those of core/planner/stack_requests.hpp.
Result<StackPreview> preview_deploy(const store::View& store, const model::Principal& principal,
                                    docker_json::StackDeploy deploy,
                                    std::vector<std::string> warnings);
// The same for a change that has been planned.
Result<StackPreview> preview_change(const store::View& store, const model::Principal& principal,
                                    model::StackChange change, std::vector<std::string> warnings);

}  // namespace skep::api
