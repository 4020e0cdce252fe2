// A service may be protected by another's rules, as a path of a site is by the password of the site.
// Whoever removes the other service, or restores without it, must know. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/rules/features.hpp"

namespace skep::model {

// Whether `heir` would lose a protection without the service `outer`. That is so if a rollback which
// removes `outer` would have to amend it.
inline bool inherits_protection(const ServiceSpec& heir, const ServiceSpec& outer) {
  ServiceSpec alone = heir;
  amend_rollback({&outer, 1}, {&alone, 1});
  return heir.name != outer.name && alone.labels != heir.labels;
}

}  // namespace skep::model
