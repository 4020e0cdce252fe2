// The `{{...}}` in a container's spec: in the values of its environment, its host name, its mounts'
// sources and targets, and the values of their volume labels and driver options.
//
// Managers store the templates and only try them out. A node expands them once for each task, and
// from then on knows only the result. Pure; any thread.
//
// The rules: docs/stacks.md#templates
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "core/base/result.hpp"
#include "core/model/objects.hpp"
#include "core/templates/value.hpp"

namespace skep::model {

// What templates can name, as in Docker: .Service.{ID,Name,Labels}, .Node.{ID,Hostname,Platform}
// and .Task.{ID,Name,Slot}. `service_labels` are those of the task's version of the spec.
templates::Value template_context(const Task& task, const Labels& service_labels,
                                  const NodeDescription& node);

bool has_templates(const ContainerSpec& container);

// About how many steps the container's templates can take on any node, judged by their text. The
// host name isn't counted.
size_t template_steps_max(const ContainerSpec& container);

// The templates that the leader may expand for each task: the host name's, and those of volumes.
std::vector<std::string_view> templates_of_leader(const ContainerSpec& container);

// Expands all templates, within one budget, and validates the result. Errors: invalid, starting
// with the field's API name.
Result<ContainerSpec> expand_templates(ContainerSpec container, const templates::Value& context);

// The host name alone, as expand_templates() yields it. Its budget is small enough for the leader
// to do this for every task.
Result<std::string> expand_hostname(const std::string& hostname, const templates::Value& context);

// Expands the container for a made-up task and node. A mistake in a branch that only real ones take
// is not found here; it rejects their tasks. Errors: as expand_templates().
// Adds what it has cost to `steps`.
Status try_templates(const ServiceSpec& spec, size_t* steps = nullptr);

}  // namespace skep::model
