// The last steps of loading, which need all of a project's files merged. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "compose/load.hpp"

namespace skep::compose {

// Gives the entries of `environment` and `build.args` that have no value that of the variable.
// Errors: those of the budget.
Status inherit_variables(Node& tree, const Scope& scope);

// Leaves out inactive services and what no service uses, adds defaults and env files, and checks all
// references. Errors: invalid.
Status complete(Project& project, const std::vector<std::string>& profiles, const Scope& scope,
                const Disk& disk);

}  // namespace skep::compose
