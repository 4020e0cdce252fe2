// The services that must be up before a new version of a service starts.
//
// A label lists them, so that Docker's clients keep them: "db:healthy,migrate:completed". This file
// only reads the label. core/update/conditions.hpp says when a condition is met. Pure; any thread.
//
// The rules: docs/semantics.md#dependencies
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <vector>

#include "core/model/objects.hpp"
#include "core/model/result.hpp"

namespace skep::model {

inline constexpr const char* kDependsOnLabel = "skep.depends-on";

struct Dependency {
  enum class Condition : uint8_t { started, healthy, completed };
  std::string service;  // its name; it need not exist
  Condition condition = Condition::started;
};

// Those of a service's labels, in their order. Errors: invalid.
Result<std::vector<Dependency>> parse_dependencies(const Labels& labels);
// Those of a stored spec. An invalid label names none.
std::vector<Dependency> dependencies_of(const ServiceSpec& spec);

// "waiting for service db to be healthy"
std::string waiting_text(const Dependency& dependency);

}  // namespace skep::model
