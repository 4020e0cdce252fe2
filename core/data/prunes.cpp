// An id that no row has counts as a last copy: the row of data that was given up goes with its node, and a
// restored state lacks the later ones.
// SPDX-License-Identifier: Apache-2.0
#include "core/data/prunes.hpp"

#include <algorithm>

#include "core/data/adopt.hpp"
#include "core/data/owners.hpp"
#include "core/store/volumes.hpp"

namespace skep::data {
namespace {

// For a volume that isn't the main copy of the data in its mark.
bool may_be_last_copy(const store::View& view, const Mark& mark) {
  const DataRow row = view.get(mark.id);
  if (!row) return true;
  if (row->is_removed()) return row->given_up;
  // A copy that is still marked as live was left without a move, and is newer than what has replaced it.
  return mark.state != Mark::State::spare || is_lost(view, *row) ||
         store::is_silent(view, row->node);
}

}  // namespace

Needs needed_volumes(const store::View& view, model::NodeId node, const Marks& volumes) {
  Needs needs;
  std::vector<DataRow> rows;
  for (const auto& [name, mark] : volumes) {
    const DataRow main = at(view, node, name);
    const DataRow copied = with_copy_at(view, node, name);
    if (main) rows.push_back(main);
    std::ranges::copy_if(inherited_by(view, node, name), std::back_inserter(rows),
                         [](const DataRow& row) { return may_be_on_heir(*row); });
    if (copied && copy_on(*copied, node)->state != model::DataCopy::State::spare) {
      needs[name] = Need::used;
    } else if (mark.id && !(main && main->id == mark.id) && may_be_last_copy(view, mark)) {
      needs[name] = Need::last_copy;
    }
  }
  for (const DataRow& row : used_among(view, rows)) needs[row->name] = Need::used;
  return needs;
}

}  // namespace skep::data
