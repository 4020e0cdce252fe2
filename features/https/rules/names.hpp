// The state of each HTTPS name, as `skep https ls`, `skep status` and the metrics show it.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "features/https/rules/locations.hpp"

namespace skep::https {

struct NameState {
  std::string name;
  std::vector<Route> routes{};  // none: only an imported certificate lists the name
  std::string issuer{};         // "acme", "private" or "imported"; empty without a certificate
  model::WallTime expires_at{};
  std::string_view state = "pending";  // or "valid", "expired"; without routes, "unused"
  std::string problem{};               // a sentence; empty if all is well, or just takes a moment
  std::vector<Location> locations{};
  bool is_applied = false;  // every proxy on a node that is up has read the stored routes and rules
  bool is_failing = false;  // the last requests to one of its services have all failed
};

// The names that services have, and those of the imported certificates that serve none; sorted.
std::vector<NameState> name_states(const store::View& view, model::WallTime now);

}  // namespace skep::https
