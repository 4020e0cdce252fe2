// Checks requests against the cluster's capacity. It reads only the store's totals and the
// managers' rows.
// SPDX-License-Identifier: Apache-2.0
#include "core/allocator/capacity.hpp"

#include <fmt/core.h>

#include "core/model/codec/codec.hpp"
#include "core/model/codec/spec_weight.hpp"

namespace skep::allocator {

Status check_stored_bytes(const store::View& view, Storing storing) {
  // Limit the cluster's stored data to a small share of the smallest manager's memory. A manager
  // needs room for several copies of the data: those in its raft log, and three more while it
  // restores a snapshot.
  constexpr uint64_t kMemoryShare = 16, kLimitMin = 64 << 20, kLimitMax = 512 << 20;
  const uint64_t stored = view.totals().stored_bytes;
  if (stored <= kLimitMin) return {};
  uint64_t limit = kLimitMax;
  for (const store::Row<model::Node>& manager : view.tagged<model::Node>(store::kManagerTag)) {
    const auto bytes = static_cast<uint64_t>(manager->description.resources.memory_bytes);
    if (bytes != 0) limit = std::clamp(bytes / kMemoryShare, kLimitMin, limit);
  }
  if (stored <= (storing == Storing::more ? limit : 2 * limit)) return {};
  return fail(ErrorKind::invalid,
              fmt::format("services, stacks, configs, secrets and cluster volumes take more than "
                          "their limit of {} MiB of a manager's memory; remove some of them",
                          limit >> 20));
}

Status check_stored_bytes(const store::View& view, const model::ServiceSpec& before,
                          const model::ServiceSpec& after) {
  constexpr size_t kSmallEditBytes = 1024;  // a longer image name, or a client's defaults
  Status room = check_stored_bytes(view, Storing::more);
  if (room || codec::heap_bytes(after) > codec::heap_bytes(before) + kSmallEditBytes) return room;
  const auto cost = [](const model::ServiceSpec& spec) {
    store::Totals own{.nodes = 1};
    own.count(&spec, 1);
    return (own.slots() + 1) * codec::spec_weight(spec);
  };
  return cost(after) < cost(before) ? Status() : check_stored_bytes(view, Storing::replacement);
}

Status check_capacity(const store::View& view, const model::ServiceSpec* before,
                      const model::ServiceSpec& after) {
  store::Totals asked = view.totals();
  const size_t weight = codec::spec_weight(after);
  if (before != nullptr) asked.count(before, -static_cast<int>(codec::spec_weight(*before)));
  asked.count(&after, static_cast<int>(weight));
  if (asked.ties > std::max(kTiesMax, view.totals().ties)) {
    return fail(
        ErrorKind::invalid,
        "with service " + after.name +
            " too many tasks would share local volumes or be in placement groups; use fewer "
            "replicas, or the label skep.volumes=pin");
  }
  // Limit the number of global services, because whenever a node changes, the leader checks that
  // node against every global service in one step.
  constexpr uint64_t kGlobalServicesMax = 4096;
  if (asked.global_services > std::max(kGlobalServicesMax, view.totals().global_services)) {
    return fail(ErrorKind::invalid,
                "a cluster can have 4096 global services, and fewer with large specs; remove one, "
                "or make " +
                    after.name + " replicated");
  }
  if (asked.slots() <= view.totals().slots()) return {};
  uint64_t limit = kSlotsMax;
  std::string why;
  for (const store::Row<model::Node>& manager : view.tagged<model::Node>(store::kManagerTag)) {
    const auto bytes = static_cast<uint64_t>(manager->description.resources.memory_bytes);
    if (bytes == 0 || bytes / kManagerBytesPerSlot >= limit) continue;
    limit = bytes / kManagerBytesPerSlot;
    why = fmt::format(", because the manager {} has {} MiB of memory",
                      manager->description.hostname, bytes >> 20);
  }
  if (asked.slots() <= limit) return {};
  if (weight > 1)
    why += fmt::format("; each task of this service counts as {}, so use fewer or a smaller spec",
                       weight);
  return fail(ErrorKind::invalid,
              fmt::format("with service {} the cluster would have {} tasks; the limit is {}{}",
                          after.name, asked.slots(), limit, why));
}

}  // namespace skep::allocator
