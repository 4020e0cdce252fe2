// Recognises the names of system objects, and words the refusals.
// SPDX-License-Identifier: Apache-2.0
#include "core/rules/system_objects.hpp"

#include "core/base/text.hpp"
#include "core/rules/roles.hpp"

namespace skep::model {

bool is_system_name(std::string_view name) {
  return lower_case(name.substr(0, kSystemPrefix.size())) == kSystemPrefix;
}

Status refuse_system_name(std::string_view name) {
  if (!is_system_name(name)) return {};
  return fail(ErrorKind::denied, "can't use " + std::string(name) + ": names that begin with " +
                                     std::string(kSystemPrefix) +
                                     " are reserved for skep's own objects");
}

Status may_manage(const Principal& principal, std::string_view name) {
  if (!is_system_name(name)) return {};
  return admin_only(principal, "access to the system object " + std::string(name));
}

}  // namespace skep::model
