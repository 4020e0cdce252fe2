// Shared declarations for the fakes in this folder: one driver per mistake.
//
// Each fake links a correct body (volumes*.cpp, balancer.cpp, ...), compiled once, with entry.cpp,
// compiled per fake with its mistake's name. The body calls wrong("...") wherever a mistake
// applies; "nothing" enables none. So a fake differs from the correct driver only as its name says,
// and the kit must find exactly that.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string_view>

#include "skep/abi.h"

namespace wrong_driver {

// The mistake this library was built for; defined by entry.cpp.
extern const std::string_view mistake;
inline bool wrong(std::string_view name) {
  return mistake == name;
}

// Creates an instance of the linked body.
const skep_instance* make(const skep_host* host);

extern const char* const interfaces;
extern const char* const config_schema;

}  // namespace wrong_driver
