// The reasons for which services must run on one node.
//
// A *tie* is something that services have in common and that exists on one node only, such as a
// local volume. Services that ties connect form a placement group (core/scheduler/groups.hpp). To
// add a reason, add a Kind, and a line each to ties_of() and describe(). Pure; any thread.
//
// The rules: docs/reference/semantics.md#placement-groups
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <compare>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.hpp"
#include "core/model/objects.hpp"

namespace skep::model {

// Service label: The name of a placement group, or several names with commas between them. All
// tasks of the services that name the same group run on one node, even if they are in different
// stacks.
// Example: skep.group=shop
inline constexpr std::string_view kGroupLabel = "skep.group";

// One reason for which services must run on one node.
struct Tie {
  enum class Kind : uint8_t {
    volume,   // `name` is a local volume that the services share
    folder,   // `name` is the clean path of a bind to which the service may write
    reading,  // the same for a read-only bind, which ties only to a service that writes
    label,    // `name` is a group in their label skep.group
    network,  // `name` is the service whose network namespace they use, in lower case
  };
  Kind kind = Kind::label;
  std::string name;
  auto operator<=>(const Tie&) const = default;

  bool is_bind() const { return kind == Kind::folder || kind == Kind::reading; }
  bool is_data() const { return kind == Kind::volume || is_bind(); }
};

// The ties that `spec` asks for. A global service has none, since each of its tasks has its node.
std::vector<Tie> ties_of(const ServiceSpec& spec);

// The folders above the bind of `tie`, outermost first, without the root. Only the first few count.
std::vector<std::string> folders_above(const Tie& tie);

// The tie of the services that use the network namespace of `service`. It binds that service too,
// although its own spec doesn't mention it.
Tie network_tie(std::string_view service);

// Says what the services with this tie do, such as "share the volume data". Differs for each tie.
std::string describe(const Tie& tie);

// Checks the label skep.group, if the spec has it. Errors: invalid.
Status validate_group_label(const ServiceSpec& spec);

}  // namespace skep::model
