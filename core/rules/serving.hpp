// Where a task must listen, and how an update goes if its spec leaves that open.
//
// A spec needn't say where its program listens, and a published port may lead nowhere on purpose. So a
// new task is held to what its predecessor did: nodes report where their tasks listen, and the leader
// passes that on. Pure; any thread.
//
// The rules: docs/reference/deploys.md#when-a-task-is-ready
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <set>
#include <vector>

#include "core/model/objects.hpp"

namespace skep::model {

inline constexpr size_t kListeningPortsMax = 16;
// From here on, Linux chooses ports by chance. Such a port counts only if a published one or a site leads to it.
inline constexpr uint16_t kFirstRandomPort = 32768;

// False for a sidecar, and on the host network.
bool has_own_namespace(const TaskSpec& task);

// The container's TCP ports that the features' labels require (FeatureLabel::required_ports).
std::set<uint16_t> required_ports(const Labels& service_labels);

// The container's ports to which `spec` leads those published ports and sites that answered under
// `before`, whose task listened on `listened`. Ascending.
std::vector<uint16_t> served_ports(const ServiceSpec& before, const std::vector<uint16_t>& listened,
                                   const ServiceSpec& spec);

// Whether the spec's update settings name a failure action.
bool names_failure_action(const ServiceSpec& spec);

// Whether updates, or else rollbacks, start the new task first although the spec names no order. That is
// so for a site whose tasks can run side by side.
enum class Direction : uint8_t { update, rollback };
bool starts_first_by_default(const ServiceSpec& spec, Direction direction);

}  // namespace skep::model
