// Shared declarations for the fakes in this folder: one driver per mistake.
//
// Each fake links a correct body (volumes*.cpp, balancer.cpp, ...), compiled once, with identity.c,
// compiled per fake with its mistake's name. The body calls wrong("...") wherever a mistake
// applies; "nothing" enables none. So a fake differs from the correct driver only as its name says,
// and the kit must find exactly that.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string_view>

#include "skep/abi.h"

// The mistake that this library was built for, and its id; defined by identity.c.
extern "C" const char wrong_driver_mistake[];
extern "C" const char wrong_driver_id[];

namespace wrong_driver {

inline bool wrong(std::string_view name) {
  return name == wrong_driver_mistake;
}

// Creates an instance of the linked body.
const skep_instance* make(const skep_host* host);

extern const char* const interfaces;
extern const char* const config_schema;

}  // namespace wrong_driver
