// Finds the line of a Compose file for an error that the managers find in the translated specs.
//
// The rules for specs know nothing of files, and their errors are only words. So the specs are checked
// again with fewer and fewer of the file's values: the one that brings the error about is its place.
// That works for every rule. If two values conflict, it names the later one. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>

#include "compose/load.hpp"

namespace skep::compose {

// Checks a list of service specs, as in the field `Services` of a deploy. It must give equal errors for equal faults.
using CheckServices = std::function<Status(const Json& services)>;

// Returns the error of `check`, if any, with a position in front. `deploy` is the translation of `project`.
Status check_with_places(const Project& project, const std::string& deploy,
                         const CheckServices& check);

}  // namespace skep::compose
