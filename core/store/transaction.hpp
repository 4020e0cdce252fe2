// A transaction: the new values of some rows, committed together as one raft entry.
//
// The leader computes it. Applying it involves no decisions and can't fail, so it carries the
// leader's time and every new id. Order matters: the last change to a row wins. Rows are shared and
// immutable: a draft, the entry in flight and the store hold the same pointer. The rows'
// Meta.version is ignored here, because applying sets it to the raft index.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <variant>
#include <vector>

#include "core/base/result.hpp"
#include "core/model/objects.hpp"
#include "core/store/object_types.hpp"

namespace skep::store {

// One version of a service's spec. Immutable for a given key.
struct SpecRow {
  model::SpecKey key;
  std::shared_ptr<const model::ServiceSpec> spec;  // never null
};

// Insert or replace. `row` is never null.
template <class T>
struct Upsert {
  std::shared_ptr<const T> row;
};

// Deletes a row. Erasing a missing row is not an error.
struct Erase {
  Kind kind = Kind::task;
  model::IdBits id;      // the service's, for a spec
  uint64_t version = 0;  // of the spec; 0 for every other kind
  bool operator==(const Erase&) const = default;
};

using Change = OfEachObjectType<std::variant, Upsert, SpecRow, Erase>;

// The size limit for a request's outcome, so that remembering many is cheap.
inline constexpr size_t kAnswerBytesMax = 1024;

// A client request whose outcome the cluster has recorded. A retry gets the same response and has
// no effect, so it is safe to retry a request whose response was lost.
struct AnsweredRequest {
  model::RequestId id;
  // The time of the transaction that recorded this outcome. Store::apply() sets it.
  model::WallTime at;
  // A few bytes for the requester, such as the created object's id. An error is stored only if the
  // request changed something despite failing.
  Result<std::string> outcome;
  bool operator==(const AnsweredRequest&) const = default;
};

struct Transaction {
  model::WallTime time;  // the leader's when it decided
  std::vector<Change> changes;
  std::vector<std::shared_ptr<const AnsweredRequest>> answered;  // none is null
  // If set, the leader's clock has jumped from this time to `time`. Stored timestamps are adjusted
  // before the changes are applied (clock_step.hpp).
  model::WallTime stepped_from{};
};

// upsert(task) builds a change from a value.
template <class T>
Upsert<T> upsert(T row) {
  return Upsert<T>{std::make_shared<const T>(std::move(row))};
}

template <class Tag>
Erase erase(Kind kind, model::Id<Tag> id) {
  return Erase{kind, id.bits, 0};
}
inline Erase erase(const model::SpecKey& key) {
  return Erase{Kind::spec, key.service.bits, key.version};
}

}  // namespace skep::store
