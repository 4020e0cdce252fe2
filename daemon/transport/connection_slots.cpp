// Admits connections up to a limit, and chooses which one to evict for a newcomer. The scan for the
// peer with the most connections runs only when the total limit is reached.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/transport/connection_slots.hpp"

#include <algorithm>

namespace skep::transport {

std::optional<ConnectionSlots::Id> ConnectionSlots::acquire(const std::string& source,
                                                            TimePoint now,
                                                            std::function<void()> evict) {
  if (slots_.size() >= limits_.total || held_by(source) >= limits_.per_source) {
    const std::optional<Id> victim = victim_for(source, now);
    if (!victim) return std::nullopt;
    const std::function<void()> close = std::move(slots_.at(*victim).evict);
    release(*victim);
    close();
  }
  const Id id = ++last_id_;
  slots_.emplace(id, Slot{source, now, std::move(evict)});
  by_source_[source].insert(id);
  return id;
}

void ConnectionSlots::release(Id id) {
  const auto slot = slots_.extract(id);
  if (!slot) return;
  const auto source = by_source_.find(slot.mapped().source);
  source->second.erase(id);
  if (source->second.empty()) by_source_.erase(source);
}

size_t ConnectionSlots::held_by(const std::string& source) const {
  const auto found = by_source_.find(source);
  return found == by_source_.end() ? 0 : found->second.size();
}

std::optional<ConnectionSlots::Id> ConnectionSlots::victim_for(const std::string& source,
                                                               TimePoint now) const {
  const auto if_stale = [&](Id id) -> std::optional<Id> {
    if (limits_.stale_after && now - slots_.at(id).since >= *limits_.stale_after) return id;
    return std::nullopt;
  };
  const size_t held = held_by(source);
  if (held >= limits_.per_source) return if_stale(*by_source_.at(source).begin());
  const auto count = [](const auto& entry) { return entry.second.size(); };
  const std::set<Id>& busiest = std::ranges::max_element(by_source_, {}, count)->second;
  if (busiest.size() > std::max(held + 1, limits_.guaranteed)) return *busiest.begin();
  return if_stale(slots_.begin()->first);
}

}  // namespace skep::transport
