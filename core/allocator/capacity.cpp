// Reads the store's totals and the managers' rows, and no service.
// SPDX-License-Identifier: Apache-2.0
#include "core/allocator/capacity.hpp"

namespace skep::allocator {

Status check_capacity(const store::View& view, const model::ServiceSpec* before,
                      const model::ServiceSpec& after) {
  store::Totals asked = view.totals();
  asked.count(before, -1);
  asked.count(&after, 1);
  if (asked.slots() <= view.totals().slots()) return {};
  uint64_t limit = kSlotsMax;
  std::string why;
  for (const store::Row<model::Node>& manager : view.tagged<model::Node>(store::kManagerTag)) {
    const auto bytes = static_cast<uint64_t>(manager->description.resources.memory_bytes);
    if (bytes == 0 || bytes / kManagerBytesPerSlot >= limit) continue;
    limit = bytes / kManagerBytesPerSlot;
    why = ", because the manager " + manager->description.hostname + " has " +
          std::to_string(bytes >> 20) + " MiB of memory";
  }
  if (asked.slots() <= limit) return {};
  return fail(ErrorKind::invalid, "with service " + after.name + " the cluster would have " +
                                      std::to_string(asked.slots()) + " tasks; the limit is " +
                                      std::to_string(limit) + why);
}

}  // namespace skep::allocator
