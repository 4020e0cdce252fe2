// The lists of catalog.hpp: each line is one slot of a table, in the table's order.
//
// The values come from the slot's comment in sdk/include/skep/*.h; the default deadline is 30 s.
// The build fails if a table grows without its list, or if a list is out of order.
//
// Note that both `signal` operations change state but have no key. A signal must get through while
// a stop with a long grace period holds the container's key.
// SPDX-License-Identifier: Apache-2.0
#include "sdk/host/catalog.hpp"

#include <array>
#include <cstddef>

#include "core/model/result.hpp"

namespace skep::host {
namespace {

constexpr int64_t kUsualMs = 30'000;
constexpr int64_t kProbeMs = 5'000;
constexpr int64_t kShutdownMs = 10'000;
constexpr int64_t kContainerMs = 60'000;  // create unpacks an image; remove deletes a tree
constexpr int64_t kImageRemoveMs = 120'000;
constexpr int64_t kResolveMs = 3'000;  // every deploy waits for it
constexpr int64_t kLoginMs = 15'000;
constexpr int64_t kNetworkMs = 10'000;
constexpr int64_t kAttachMs = 10'000;
constexpr int64_t kApplyMs = 10'000;  // the first one may load eBPF programs or kernel modules
constexpr int64_t kVolumeMs = 120'000;
constexpr int64_t kPublishMs = 60'000;

constexpr bool kRequired = true;
constexpr bool kOptional = false;

#define SLOT(id, type, field, key, effect, need, deadline)                 \
  Operation {                                                              \
    id, #field, offsetof(type, field), key, Effect::effect, need, deadline \
  }

#define BASE(field, ...) SLOT(SKEP_BASE_1, skep_base_1, field, __VA_ARGS__)
constexpr std::array kBaseOperations{
    BASE(capabilities, "", reads, kRequired, kUsualMs),
    BASE(configure, "", changes, kRequired, kUsualMs),
    BASE(probe, "", reads, kRequired, kProbeMs),
    BASE(restore, "id", changes, kRequired, kUsualMs),
    BASE(restore_done, "", changes, kRequired, kUsualMs),
    BASE(shutdown, "", changes, kRequired, kShutdownMs),
    BASE(reconfigure, "", changes, kOptional, kUsualMs),
};

#define RUNTIME(field, ...) SLOT(SKEP_RUNTIME_1, skep_runtime_1, field, __VA_ARGS__)
constexpr std::array kRuntimeOperations{
    RUNTIME(fingerprint, "", streams, kRequired, kNoDeadline),
    RUNTIME(create, "id", changes, kRequired, kContainerMs),
    RUNTIME(start, "id", changes, kRequired, kUsualMs),
    RUNTIME(wait, "id", waits, kRequired, kNoDeadline),
    // The caller adds the grace period.
    RUNTIME(stop, "id", changes, kRequired, kUsualMs),
    RUNTIME(signal, "", changes, kRequired, kUsualMs),
    RUNTIME(remove, "id", changes, kRequired, kContainerMs),
    RUNTIME(inspect, "id", reads, kRequired, kUsualMs),
    RUNTIME(list, "", reads, kRequired, kUsualMs),
    RUNTIME(events, "", streams, kRequired, kNoDeadline),
    RUNTIME(stats, "", reads, kRequired, kUsualMs),
    RUNTIME(release, "id", changes, kOptional, kContainerMs),
    RUNTIME(pause, "id", changes, kOptional, kUsualMs),
    RUNTIME(update, "id", changes, kOptional, kUsualMs),
};

#define EXEC(field, ...) SLOT(SKEP_RUNTIME_EXEC_1, skep_runtime_exec_1, field, __VA_ARGS__)
constexpr std::array kExecOperations{
    EXEC(create, "exec_id", changes, kRequired, kUsualMs),
    EXEC(start, "exec_id", changes, kRequired, kUsualMs),
    EXEC(resize, "exec_id", changes, kRequired, kUsualMs),
    EXEC(wait, "exec_id", waits, kRequired, kNoDeadline),
    EXEC(close_stdin, "exec_id", changes, kRequired, kUsualMs),
    EXEC(signal, "", changes, kRequired, kUsualMs),
};

#define IMAGES(field, ...) SLOT(SKEP_RUNTIME_IMAGES_1, skep_runtime_images_1, field, __VA_ARGS__)
constexpr std::array kImagesOperations{
    IMAGES(pull, "image", streams, kRequired, kNoDeadline),
    IMAGES(inspect, "image", reads, kRequired, kUsualMs),
    IMAGES(list, "", reads, kRequired, kUsualMs),
    IMAGES(remove, "image", changes, kRequired, kImageRemoveMs),
    IMAGES(resolve, "", reads, kOptional, kResolveMs),
    IMAGES(login, "", reads, kOptional, kLoginMs),
};

#define CONTENT(field, ...) SLOT(SKEP_RUNTIME_CONTENT_1, skep_runtime_content_1, field, __VA_ARGS__)
constexpr std::array kContentOperations{
    CONTENT(stat, "", reads, kRequired, kUsualMs),
    CONTENT(manifest, "image", reads, kRequired, kUsualMs),
    CONTENT(read, "digest", waits, kRequired, kNoDeadline),
    CONTENT(write, "digest", waits, kRequired, kNoDeadline),
    CONTENT(tag, "name", waits, kRequired, kNoDeadline),
    CONTENT(load, "", waits, kRequired, kNoDeadline),
    CONTENT(save, "", waits, kRequired, kNoDeadline),
    CONTENT(push, "image", streams, kRequired, kNoDeadline),
    CONTENT(space, "", reads, kRequired, kUsualMs),
};

#define ATTACH(field, ...) SLOT(SKEP_RUNTIME_ATTACH_1, skep_runtime_attach_1, field, __VA_ARGS__)
constexpr std::array kAttachOperations{
    ATTACH(open, "id", reads, kRequired, kUsualMs),
    ATTACH(resize, "", changes, kRequired, kUsualMs),
    ATTACH(close_stdin, "", changes, kRequired, kUsualMs),
};

#define FILES(field, ...) SLOT(SKEP_RUNTIME_FILES_1, skep_runtime_files_1, field, __VA_ARGS__)
constexpr std::array kFilesOperations{
    FILES(stat, "", reads, kRequired, kUsualMs),
    FILES(read, "", waits, kRequired, kNoDeadline),
    FILES(write, "", waits, kRequired, kNoDeadline),
};

#define NETWORK(field, ...) SLOT(SKEP_NETWORK_1, skep_network_1, field, __VA_ARGS__)
constexpr std::array kNetworkOperations{
    NETWORK(create, "network", changes, kRequired, kNetworkMs),
    NETWORK(remove, "network", changes, kRequired, kNetworkMs),
    NETWORK(endpoint_create, "endpoint", changes, kRequired, kNetworkMs),
    NETWORK(endpoint_remove, "endpoint", changes, kRequired, kNetworkMs),
    NETWORK(join, "endpoint", changes, kRequired, kNetworkMs),
    NETWORK(leave, "endpoint", changes, kRequired, kNetworkMs),
    NETWORK(check, "network", reads, kRequired, kNetworkMs),
    NETWORK(list, "", reads, kRequired, kNetworkMs),
    NETWORK(peers_apply, "network", changes, kOptional, kNetworkMs),
    NETWORK(nodes_apply, "", changes, kOptional, kNetworkMs),
    NETWORK(vips_apply, "network", changes, kOptional, kNetworkMs),
    NETWORK(fabric, "network", reads, kOptional, kNetworkMs),
    NETWORK(key, "", changes, kOptional, kNetworkMs),
    NETWORK(reach, "network", changes, kOptional, kNetworkMs),
};

#define LB(field, ...) SLOT(SKEP_LB_1, skep_lb_1, field, __VA_ARGS__)
constexpr std::array kLbOperations{
    LB(endpoint_attach, "scope", changes, kRequired, kAttachMs),
    LB(endpoint_detach, "scope", changes, kRequired, kAttachMs),
    LB(apply, "scope", changes, kRequired, kApplyMs),
    LB(cut, "scope", changes, kRequired, kUsualMs),
    LB(dump, "scope", reads, kRequired, kUsualMs),
    LB(check, "scope", reads, kRequired, kUsualMs),
    LB(stats, "scope", reads, kRequired, kUsualMs),
    LB(release, "scope", changes, kRequired, kUsualMs),
    LB(fabric_set, "scope", changes, kOptional, kAttachMs),
};

#define VOLUME(field, ...) SLOT(SKEP_VOLUME_1, skep_volume_1, field, __VA_ARGS__)
constexpr std::array kVolumeOperations{
    VOLUME(create, "volume", changes, kRequired, kVolumeMs),
    VOLUME(remove, "volume", changes, kRequired, kVolumeMs),
    VOLUME(get, "volume", reads, kRequired, kUsualMs),
    VOLUME(list, "", reads, kRequired, kUsualMs),
    VOLUME(publish, "volume", changes, kRequired, kPublishMs),
    VOLUME(unpublish, "volume", changes, kRequired, kPublishMs),
    VOLUME(usage, "volume", reads, kRequired, kUsualMs),
    VOLUME(mounts, "", reads, kRequired, kUsualMs),
    VOLUME(stage, "volume", changes, kOptional, kVolumeMs),
    VOLUME(unstage, "volume", changes, kOptional, kVolumeMs),
    VOLUME(node_info, "", reads, kOptional, kUsualMs),
    VOLUME(attach, "volume", changes, kOptional, kVolumeMs),
    VOLUME(detach, "volume", changes, kOptional, kVolumeMs),
    VOLUME(expand, "volume", changes, kOptional, kVolumeMs),
    VOLUME(fence, "volume", changes, kOptional, kUsualMs),
    VOLUME(unfence, "volume", changes, kOptional, kUsualMs),
    VOLUME(snapshot, "volume", changes, kOptional, kVolumeMs),
    VOLUME(remove_snapshot, "volume", changes, kOptional, kVolumeMs),
};

// Checks that every slot is listed once, in order. `Table` consists of struct_size, a reserved
// word, and the slots.
template <class Table, size_t Size>
constexpr bool complete(const std::array<Operation, Size>& operations) {
  constexpr size_t kHead = 2 * sizeof(uint32_t);
  if (sizeof(Table) != kHead + Size * sizeof(skep_call)) return false;
  for (size_t index = 0; index < Size; ++index) {
    if (operations[index].offset != kHead + index * sizeof(skep_call)) return false;
  }
  return true;
}
static_assert(complete<skep_base_1>(kBaseOperations));
static_assert(complete<skep_runtime_1>(kRuntimeOperations));
static_assert(complete<skep_runtime_exec_1>(kExecOperations));
static_assert(complete<skep_runtime_images_1>(kImagesOperations));
static_assert(complete<skep_runtime_content_1>(kContentOperations));
static_assert(complete<skep_runtime_attach_1>(kAttachOperations));
static_assert(complete<skep_runtime_files_1>(kFilesOperations));
static_assert(complete<skep_network_1>(kNetworkOperations));
static_assert(complete<skep_lb_1>(kLbOperations));
static_assert(complete<skep_volume_1>(kVolumeOperations));

constexpr std::array kAllInterfaces{
    Interface{SKEP_BASE_1, "base", kRequired, kBaseOperations},
    Interface{SKEP_RUNTIME_1, "runtime", kRequired, kRuntimeOperations},
    Interface{SKEP_RUNTIME_EXEC_1, "runtime", kOptional, kExecOperations},
    Interface{SKEP_RUNTIME_IMAGES_1, "runtime", kOptional, kImagesOperations},
    Interface{SKEP_RUNTIME_CONTENT_1, "runtime", kOptional, kContentOperations},
    Interface{SKEP_RUNTIME_ATTACH_1, "runtime", kOptional, kAttachOperations},
    Interface{SKEP_RUNTIME_FILES_1, "runtime", kOptional, kFilesOperations},
    Interface{SKEP_NETWORK_1, "network", kRequired, kNetworkOperations},
    Interface{SKEP_LB_1, "lb", kRequired, kLbOperations},
    Interface{SKEP_VOLUME_1, "volume", kRequired, kVolumeOperations},
};

}  // namespace

std::span<const Interface> interfaces() {
  return kAllInterfaces;
}

const Interface* find_interface(std::string_view id) {
  for (const Interface& interface : kAllInterfaces) {
    if (interface.id == id) return &interface;
  }
  return nullptr;
}

const Operation* find_operation(std::string_view interface, std::string_view name) {
  const Interface* found = find_interface(interface);
  if (found == nullptr) return nullptr;
  for (const Operation& operation : found->operations) {
    if (operation.name == name) return &operation;
  }
  return nullptr;
}

const Operation* find_operation_at(std::string_view interface, uint32_t offset) {
  const Interface* found = find_interface(interface);
  if (found == nullptr) return nullptr;
  for (const Operation& operation : found->operations) {
    if (operation.offset == offset) return &operation;
  }
  return nullptr;
}

const Operation& operation_at(std::string_view interface, uint32_t offset) {
  const Operation* found = find_operation_at(interface, offset);
  SKEP_ASSERT(found != nullptr, "callers name a slot of a table of the catalog");
  return *found;
}

}  // namespace skep::host
