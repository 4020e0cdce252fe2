// A catalog of all operations of all kinds, so that a host can call them generically.
//
// An operation is a slot in a table, identified by the interface id and the function's offset. All
// hosts (the daemon, the helper process, the conformance kit, `skep plugin run`) call through this
// pair, so one proxy serves every kind, in-process or not. The lists are generated from the
// tables in sdk/include/skep/*.h, and follow their order.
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

// Classifies an operation for generic callers.
enum class Effect : uint8_t {
  reads,    // changes nothing; may overlap everything
  changes,  // changes one object; calls with the same key are serialized
  waits,    // completes on an event; holds no thread; may overlap everything
  streams,  // emits items until cancelled or ended; may overlap everything
};

inline constexpr int64_t kNoDeadline = -1;

// The deadline of skep.runtime/1 create when a mount has populate set. It allows for copying a
// large image's content within one slow disk.
inline constexpr int64_t kFillingCreateMs = 15 * 60'000;

struct Operation {
  std::string_view interface;  // "skep.volume/1"; NUL-terminated
  std::string_view name;       // "publish", the name of the field
  uint32_t offset = 0;         // of the skep_call in the table, bytes
  // The request field that identifies the object. Empty if there is none, or if calls are
  // deliberately unordered (signal). Only calls with effect `changes` are ordered.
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

// In a fixed order: base, runtime and its optional interfaces, network, lb, volume.
std::span<const Interface> interfaces();
// These return nullptr if there is no match.
const Interface* find_interface(std::string_view id);
const Operation* find_operation(std::string_view interface, std::string_view name);
const Operation* find_operation_at(std::string_view interface, uint32_t offset);

// The operation in this slot, for callers that need a specific one:
//     SKEP_OPERATION(SKEP_VOLUME_1, skep_volume_1, publish)
// Requires that it exists.
const Operation& operation_at(std::string_view interface, uint32_t offset);

}  // namespace skep::host

// SKEP_OPERATION(SKEP_VOLUME_1, skep_volume_1, publish)
#define SKEP_OPERATION(id, type, field) \
  ::skep::host::operation_at(id, static_cast<uint32_t>(offsetof(type, field)))
