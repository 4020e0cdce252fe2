// A catalog of the operations of all driver interfaces, so that they can be called generically.
//
// An operation is a function pointer in an interface's table, identified by the interface id and
// its offset. All plugin hosts (the daemon, the helper process, the conformance kit, `skep plugin
// run`) call through this pair, so one proxy serves every kind of driver, in-process or not. The
// lists are generated from the tables in sdk/include/skep/*.h, and follow their order.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <span>
#include <string_view>

#include "skep/abi.h"
#include "skep/lb.h"
#include "skep/network.h"
#include "skep/runtime.h"
#include "skep/volume.h"

namespace skep::host {

// What a driver operation does, which determines the calls that it may run concurrently with.
enum class Effect : uint8_t {
  reads,    // changes nothing; may overlap everything
  changes,  // changes one object; calls with the same key are serialized
  waits,    // completes on an event; holds no thread; may overlap everything
  streams,  // emits items until cancelled or ended; may overlap everything
};

inline constexpr int64_t kNoDeadline = -1;

// The deadline for creating a container if a volume must first be filled from the image (a mount
// with `populate`). It is long enough to copy a large image's files on a slow disk.
inline constexpr int64_t kFillingCreateMs = 15 * 60'000;

struct Operation {
  std::string_view interface;  // "skep.volume/1"; NUL-terminated
  std::string_view name;       // "publish", the name of the field
  uint32_t offset = 0;         // of the skep_call in the table, bytes
  // The request field that names the affected object, such as "volume". Calls with Effect::changes
  // that name the same object run one at a time. Empty if there is no such field, or if the calls
  // may deliberately run in any order, as for the operation `signal`.
  std::string_view key;
  Effect effect = Effect::reads;
  bool required = true;          // a driver of the kind must have it
  int64_t deadline_ms = 30'000;  // the host's default; kNoDeadline for none

  bool operator==(const Operation& other) const {
    return interface == other.interface && offset == other.offset;
  }
};

struct Interface {
  std::string_view id;    // "skep.volume/1"; NUL-terminated
  std::string_view kind;  // "volume", "base"; if optional, the kind that it extends
  bool required = true;   // for drivers of its kind
  std::span<const Operation> operations;
};

// All driver interfaces, in order: base, runtime and its optional interfaces, network, lb, volume.
std::span<const Interface> interfaces();
// These return nullptr if there is no match.
const Interface* find_interface(std::string_view id);
const Operation* find_operation(std::string_view interface, std::string_view name);
const Operation* find_operation_at(std::string_view interface, uint32_t offset);

// The operation at `offset` in the interface's function table. Requires that it exists. Usually
// called through the macro SKEP_OPERATION.
const Operation& operation_at(std::string_view interface, uint32_t offset);

}  // namespace skep::host

// Looks up an Operation by its C field: SKEP_OPERATION(SKEP_VOLUME_1, skep_volume_1, publish).
#define SKEP_OPERATION(id, type, field) \
  ::skep::host::operation_at(id, static_cast<uint32_t>(offsetof(type, field)))
