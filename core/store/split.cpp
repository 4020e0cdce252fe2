// Splits a draft into transactions that fit a raft entry: measures each row, then fills them in
// order.
// SPDX-License-Identifier: Apache-2.0
#include "core/store/split.hpp"

#include <algorithm>
#include <map>

#include "core/store/transaction_codec.hpp"

namespace skep::store {
namespace {

struct KeyOf {
  using Key = std::pair<Kind, model::IdBits>;
  template <class T>
  Key operator()(const Upsert<T>& c) const {
    return {ObjectType<T>::kKind, c.row->id.bits};
  }
  Key operator()(const SpecRow& c) const { return {Kind::spec, c.key.service.bits}; }
  Key operator()(const Erase& c) const { return {c.kind, c.id}; }
};

// Changes that must go into the same transaction.
using Unit = std::vector<Change>;

// Groups `changes` into units that must not be split across transactions. In `changes`, a service's
// new specs come just before its row, and they stay with that row. All services and stack revisions
// that one request wrote share a unit, so that they are committed together.
std::vector<Unit> units_of(const Draft& draft, std::vector<Change> changes) {
  std::map<KeyOf::Key, const Draft::Answer*> requests;
  for (const Draft::Answer& answer : draft.answers()) {
    for (const KeyOf::Key& key : answer.required_rows) {
      if (key.first == Kind::service || key.first == Kind::stack_revision)
        requests.emplace(key, &answer);
    }
  }
  std::map<const Draft::Answer*, size_t> places;
  std::vector<Unit> units;
  Unit next;
  for (Change& change : changes) {
    const KeyOf::Key key = std::visit(KeyOf(), change);
    next.push_back(std::move(change));
    if (key.first == Kind::spec) continue;
    size_t place = units.size();
    if (const auto request = requests.find(key); request != requests.end())
      place = places.emplace(request->second, place).first->second;
    if (place == units.size()) units.emplace_back();
    units[place].insert(units[place].end(), next.begin(), next.end());
    next.clear();
  }
  return units;
}

// A request's outcome that must be recorded in one of the transactions into which a draft is split.
// `after` is the number of leading Units (groups of changes) that contain all of the request's
// rows. The outcome must not be committed before those Units.
struct DueAnswer {
  size_t after = 0;
  Row<AnsweredRequest> request;
};

std::vector<DueAnswer> due_answers(const Draft& draft, const std::vector<Unit>& units) {
  std::map<KeyOf::Key, size_t> places;
  for (size_t i = 0; i < units.size(); ++i) {
    for (const Change& change : units[i]) places[std::visit(KeyOf(), change)] = i + 1;
  }
  std::vector<DueAnswer> due;
  for (const Draft::Answer& answer : draft.answers()) {
    size_t after = 0;
    for (const KeyOf::Key& key : answer.required_rows) {
      const auto it = places.find(key);  // absent if created and erased in the same draft
      if (it != places.end()) after = std::max(after, it->second);
    }
    due.push_back({after, answer.request});
  }
  std::ranges::stable_sort(
      due, [](const DueAnswer& a, const DueAnswer& b) { return a.after < b.after; });
  return due;
}

// Packs changes into transactions, and begins a new one when the current would exceed `bytes_max`.
class Filling {
 public:
  Filling(model::WallTime time, size_t bytes_max) : bytes_max_(bytes_max) { part_.time = time; }

  void add(const Unit& unit) {
    size_t bytes = 0;
    for (const Change& change : unit) bytes += encoded_bytes(change);
    make_room(bytes);
    part_.changes.insert(part_.changes.end(), unit.begin(), unit.end());
  }
  void add(const Row<AnsweredRequest>& request) {
    make_room(encoded_bytes(*request));
    part_.answered.push_back(request);
  }
  std::vector<Part> finish() {
    close();
    return std::move(parts_);
  }

 private:
  // Space for the transaction's timestamp.
  static constexpr size_t kHeadBytes = 16;

  void make_room(size_t bytes) {
    if (kHeadBytes + bytes_ + bytes > bytes_max_) close();
    bytes_ += bytes;
  }
  void close() {
    bytes_ = 0;
    if (part_.changes.empty() && part_.answered.empty()) return;
    Transaction next{part_.time, {}, {}};
    std::string encoded = encode(part_);
    parts_.push_back({std::exchange(part_, std::move(next)), std::move(encoded)});
  }

  size_t bytes_max_;
  size_t bytes_ = 0;  // of part_
  Transaction part_;
  std::vector<Part> parts_;
};

}  // namespace

std::vector<Part> split(const Draft& draft, model::WallTime time, size_t bytes_max) {
  Transaction whole = draft.transaction(time);
  std::string bytes = encode(whole);
  std::vector<Part> parts;
  if (bytes.size() <= bytes_max) {
    parts.push_back({std::move(whole), std::move(bytes)});
    return parts;
  }
  const std::vector<Unit> units = units_of(draft, std::move(whole.changes));
  const std::vector<DueAnswer> due = due_answers(draft, units);
  Filling filling(time, bytes_max);
  auto next = due.begin();
  for (size_t done = 0;; ++done) {
    for (; next != due.end() && next->after <= done; ++next) filling.add(next->request);
    if (done == units.size()) return filling.finish();
    filling.add(units[done]);
  }
}

}  // namespace skep::store
