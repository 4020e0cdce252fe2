// Expands the Go templates (`{{...}}`) in a container's spec. They may appear in environment
// values, the host name, mount sources and targets, and volume labels and driver options.
//
// Managers store the templates unexpanded, and validate them with a trial run. A node expands them
// once for each task, and then keeps only the result. Pure; any thread.
//
// The rules: docs/reference/swarm.md#templates
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "core/base/result.hpp"
#include "core/model/objects.hpp"
#include "core/templates/value.hpp"

namespace skep::model {

// The data for templates, as in Docker: .Service.{ID,Name,Labels}, .Node.{ID,Hostname,Platform} and
// .Task.{ID,Name,Slot}. `service_labels` are those of the task's version of the spec.
templates::Value template_context(const Task& task, const Labels& service_labels,
                                  const NodeDescription& node);

bool has_templates(const ContainerSpec& container);

// Estimates from their text the most evaluation steps (templates::Budget) that the container's
// templates can take on any node. The host name's template isn't counted.
size_t template_steps_max(const ContainerSpec& container);

// Returns the template strings that the leader may expand for each task: those in the host name,
// and in the volumes' names, labels and driver options.
std::vector<std::string_view> templates_of_leader(const ContainerSpec& container);

// Expands all templates, within one budget, and validates the result. Errors: invalid, starting
// with the field's API name.
Result<ContainerSpec> expand_templates(ContainerSpec container, const templates::Value& context);

// Expands only the host name, as expand_templates() would. Its cost limit is small enough for the
// leader to do this for every task.
Result<std::string> expand_hostname(const std::string& hostname, const templates::Value& context);

// Validates the templates by expanding them for a dummy task and node. An error in a branch that
// the dummies don't take is found only later, and rejects the real task. Adds the evaluation steps
// used to `steps`. Errors: as expand_templates().
Status try_templates(const ServiceSpec& spec, size_t* steps = nullptr);

}  // namespace skep::model
