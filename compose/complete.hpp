// The last steps of loading, which need all of a project's files merged. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "compose/load.hpp"

namespace skep::compose {

// Fills each entry of `environment` and `build.args` that has no value from the variable of the
// same name. Errors: invalid, if the budget is used up.
Status inherit_variables(Node& tree, const Scope& scope);

// Leaves out inactive services and what no service uses, adds defaults and env files, and checks
// all references. Errors: invalid. The defaults are those that `docker compose config` prints.
Status complete(Project& project, const std::vector<std::string>& profiles, const Scope& scope,
                const Disk& disk);

}  // namespace skep::compose
