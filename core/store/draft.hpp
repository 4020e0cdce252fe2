// Draft: uncommitted changes on top of a base View, which requests and the planner read and write.
//
// Reading a Draft shows the state as it will be. transaction() returns all its changes for one raft
// proposal; dropping a draft changes nothing. A journal records the changes since it was last read,
// which is how the planner passes one module's decisions to the next.
//
// Rows put into a Draft have no valid Meta until Store::apply() sets it. Their version is the last
// committed one if the spec is unchanged, and 0 otherwise. The base must outlive the Draft and must
// not change under it. The tasks of a service, slot or node are visited base first, then draft;
// callers that need a single order must sort. A changed row keeps its time of creation.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "core/store/transaction.hpp"
#include "core/store/view.hpp"

namespace skep::store {

// A Draft's rows of one object type. A lookup finds the draft's uncommitted version of a row if
// there is one, and otherwise the row in the view on which the draft is based.
template <class T>
class DraftRows : public virtual RowsOf<T> {
 public:
  using Walk = typename RowsOf<T>::Walk;

  // `base` must outlive this.
  explicit DraftRows(const RowsOf<T>& base) : base_(base) {}

  Row<T> find(IdOf<T> id) const final {
    const auto it = own.find(id);
    return it == own.end() ? base_.find(id) : it->second;
  }

  // Visits the objects in id order, merging the draft's uncommitted changes with the underlying
  // state (`base_`).
  void walk_from(IdOf<T> from, const Walk& visit) const final {
    auto next = own.lower_bound(from);
    bool more = true;
    const auto own_before = [&](const IdOf<T>* id) {
      for (; more && next != own.end() && (id == nullptr || next->first < *id); ++next) {
        if (next->second) more = visit(next->second);
      }
    };
    base_.walk_from(from, [&](const Row<T>& row) {
      own_before(&row->id);
      if (more && own.count(row->id) == 0) more = visit(row);
      return more;
    });
    own_before(nullptr);
  }

  std::map<IdOf<T>, Row<T>> own;  // null: erased here

 private:
  const RowsOf<T>& base_;
};

template <class... Rows>
class Overlays : public Rows... {
 protected:
  explicit Overlays(const View& base) : Rows(base)... {}
};
using DraftOfObjectTypes = OfEachObjectType<Overlays, DraftRows>;

template <class T>
inline constexpr bool kIsAboutData =
    std::is_same_v<T, model::Data> || std::is_same_v<T, model::VolumeClaim>;

class Draft final : public View, private DraftOfObjectTypes {
 public:
  explicit Draft(const View& base)
      : DraftOfObjectTypes(base), base_(base), totals_(base.totals()) {}

  // Adds the row, or replaces the row with the same id. Does nothing if the two are equal.
  template <class T>
  void put(T row) {
    static_assert(!kIsAboutData<T>, "see core/data/changes.hpp");
    put_data(std::move(row));
  }
  void put(model::Cluster row);  // replaces the single cluster row
  // Adds a spec version. Call it before put() of the service that refers to it.
  void put_spec(const model::SpecKey& key, model::ServiceSpec spec);
  // Erases the row with this id, if it exists.
  template <class Id>
  void erase(Id id) {
    static_assert(!kIsAboutData<ObjectTypeOf<Id>>, "see core/data/changes.hpp");
    erase_data(id);
  }
  // The same for data and claims. `./dev tidy` lets only core/data/changes.cpp call these.
  template <class T>
  void put_data(T row);
  template <class Id>
  void erase_data(Id id);

  // Makes the changes that are in the journal of `scratch`, which is a draft on top of this one.
  void repeat_changes_of(Draft& scratch);

  // Records the outcome of request `id`. Call it right after the request has made its changes.
  // Requires: it was not answered before; the outcome is at most kAnswerBytesMax.
  void answer(model::RequestId id, Result<std::string> outcome);

  // Returns the rows put or erased since the last call.
  std::vector<RowChange> take_journal();

  // Returns the objects put or erased since the last take_journal(), without clearing that list.
  const std::vector<RowChange>& journal() const { return journal_; }
  // The total number of puts and erases. Writing a task or service with a costly spec counts as
  // several writes (see View::weight()).
  size_t writes() const { return writes_; }
  // A measure of how much has been read through this draft, which Budget uses to bound a batch.
  // Reading a spec adds its weight(). Scanning the tasks of a service or node adds one per task.
  size_t visits() const { return visits_; }
  bool empty() const;
  // Returns the draft's uncommitted changes. They are ordered so that the list can be cut into
  // several transactions, each of which leaves a valid state. The only forbidden cut is between a
  // new spec and the service that refers to it.
  std::vector<Change> changes() const;
  // A request's recorded outcome, and the rows that the request changed. If the draft is split into
  // several transactions, the outcome must not be committed before those rows.
  struct Answer {
    Row<AnsweredRequest> request;
    std::vector<std::pair<Kind, model::IdBits>> required_rows;
  };
  const std::vector<Answer>& answers() const { return answers_; }
  // Returns all of the draft's changes as one transaction stamped with `time`. To divide them into
  // several transactions, use core/store/split.hpp.
  Transaction transaction(model::WallTime time) const;

  Row<model::Cluster> cluster() const override;
  Row<model::ServiceSpec> spec(const model::SpecKey& key) const override;
  Row<AnsweredRequest> answered(model::RequestId id) const override;
  std::set<model::IdBits> tagged_ids(Kind kind, std::string_view tag) const override;
  size_t weight(const model::SpecKey& key) const override;
  size_t weight_max(model::ServiceId id) const override;
  Totals totals() const override { return totals_; }
  std::vector<Row<model::ServiceSpec>> specs_of(model::ServiceId id) const override;
  std::optional<model::Slot> next_slot(model::ServiceId id,
                                       std::optional<model::Slot> after) const override;
  void each_task_of_service(model::ServiceId id, const Visit<model::Task>& visit) const override;
  void each_task_of_slot(model::ServiceId id, model::Slot slot,
                         const Visit<model::Task>& visit) const override;
  void each_task_of_node(model::NodeId id, const Visit<model::Task>& visit) const override;

 private:
  // True when this draft has put or erased the object.
  template <class Id>
  bool touched(Id id) const {
    return own<ObjectTypeOf<Id>>().count(id) != 0;
  }
  // The rows of type T that this draft has changed. A null row was erased.
  template <class T>
  const std::map<IdOf<T>, Row<T>>& own() const {
    return static_cast<const store::DraftRows<T>&>(*this).own;
  }
  template <class T>
  void change(IdOf<T> id, Row<T> before, Row<T> after);
  template <class T>
  void index(const Row<T>&, const Row<T>&) {}  // most types have no index
  void index(const Row<model::Node>& before, const Row<model::Node>& after);
  void index(const Row<model::Network>& before, const Row<model::Network>& after);
  void index(const Row<model::Service>& before, const Row<model::Service>& after);
  void index(const Row<model::Task>& before, const Row<model::Task>& after);

  void set_tags(Kind kind, model::IdBits id, Tags tags, bool present);

  const View& base_;
  Totals totals_;
  std::map<TagKey, bool> tags_;  // of the rows changed here; false: it has lost that tag
  std::map<model::SpecKey, Row<model::ServiceSpec>> specs_;
  std::map<model::SpecKey, size_t> weights_;  // of the specs in specs_
  // Indexes of the tasks that were created or changed in this draft. Erased tasks are left out.
  std::map<model::ServiceId, TasksBySlot> tasks_by_service_;
  std::set<std::pair<model::NodeId, model::TaskId>> tasks_by_node_;
  std::vector<RowChange> journal_;
  size_t writes_ = 0;
  mutable size_t visits_ = 0;
  std::vector<Answer> answers_;
  std::map<model::RequestId, Row<AnsweredRequest>> answered_;  // answers_, by request id
  size_t journal_answered_ = 0;  // journal prefix covered by the last answer
};

template <class T>
void Draft::put_data(T row) {
  Row<T> before = get(row.id);
  if (before && *before == row) return;
  const IdOf<T> id = row.id;
  if constexpr (HasSpec<T>) {
    row.meta = {};
    if (before) row.meta.created_at = before->meta.created_at;
    if (before && ObjectType<T>::same_spec(*before, row)) {
      row.meta = before->meta;
      row.meta.same_spec_since = before->meta.spec_since();
    }
  }
  change<T>(id, std::move(before), std::make_shared<const T>(std::move(row)));
}

template <class Id>
void Draft::erase_data(Id id) {
  if (auto before = get(id)) change<ObjectTypeOf<Id>>(id, std::move(before), nullptr);
}

template <class T>
void Draft::change(IdOf<T> id, Row<T> before, Row<T> after) {
  ++writes_;
  index(before, after);
  if (before) set_tags(ObjectType<T>::kKind, id.bits, tags_of(*this, *before), /*present=*/false);
  if (after) set_tags(ObjectType<T>::kKind, id.bits, tags_of(*this, *after), /*present=*/true);
  static_cast<store::DraftRows<T>&>(*this).own[id] = after;
  journal_.emplace_back(Replaced<T>{std::move(before), std::move(after)});
}

}  // namespace skep::store
