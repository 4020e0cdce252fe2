// A service may be protected by another's rules, as a path of a site is by the password of the site.
// Without the other service, that path is open. So a removal warns, and a restore leaves it out. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/rules/features.hpp"

namespace skep::model {

// Whether `heir` loses a protection if the service `outer` is removed, or gets the spec `successor` if that
// isn't null. That is so if a rollback to such a state would have to amend `heir`.
inline bool inherits_protection(const ServiceSpec& heir, const ServiceSpec& outer,
                                const ServiceSpec* successor = nullptr) {
  if (heir.name == outer.name || (successor && successor->labels == outer.labels)) return false;
  std::vector<ServiceSpec> after = {heir};
  if (successor) after.push_back(*successor);
  amend_rollback({&outer, 1}, after);
  return after.front().labels != heir.labels;
}

}  // namespace skep::model
