// Keeps a driver's copy of a set (peers, virtual IPs, services or nodes) in sync with skepd's.
//
// The caller marks the keys that changed, and send() sends the driver one delta for all of them.
// After any failure the driver's state is unknown, so the next send() carries the full set. Each
// update has a generation number, and a driver ignores one that isn't higher than its last. So
// generations come from agent.db, never from a manager. Runs on the event loop; one send() at a
// time.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/awaitable.hpp>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "core/endpoints/table.hpp"
#include "daemon/agent/agent_db.hpp"
#include "daemon/drivers/client.hpp"

namespace skep::agent {

// `Source` is the type of an entry as the managers send it, and `Entry` as the driver receives it.
template <class Source, class Entry>
class NumberedSet {
 public:
  using Change = drivers::NumberedChange<Entry>;
  // Converts an entry from the managers into the driver's form; nullopt if the driver needs none.
  using Translate = std::function<std::optional<Entry>(const Source&)>;
  using Apply = std::function<boost::asio::awaitable<Result<int64_t>>(Change)>;

  // `table` and `db` must outlive the set.
  NumberedSet(const endpoints::Table& table, AgentDb& db, Translate translate, Apply apply)
      : table_(table), db_(db), translate_(std::move(translate)), apply_(std::move(apply)) {}

  void mark(model::IdBits key) {
    if (!all_marked_) marked_.insert(key);
  }
  void mark_all() { all_marked_ = true; }
  // Sets extra entries, by key, that don't come from the managers. The next send() sends them all.
  void set_own(std::map<std::string, Entry> entries) {
    for (const auto& [key, entry] : own_) own_marked_.insert(key);
    own_ = std::move(entries);
    for (const auto& [key, entry] : own_) own_marked_.insert(key);
  }

  // Sends the entries marked as changed, if any, to the driver. Errors: the driver's.
  boost::asio::awaitable<Status> send() {
    if (!all_marked_ && marked_.empty() && own_marked_.empty()) co_return Status();
    Status sent = co_await send_marked();
    if (!sent && sent.error().kind == ErrorKind::precondition) {
      mark_all();
      sent = co_await send_marked();
    }
    if (!sent) mark_all();
    co_return sent;
  }

 private:
  boost::asio::awaitable<Status> send_marked() {
    const int64_t generation = db_.next_generation(in_force_);
    Change change = take_marked();
    change.generation = generation;
    SKEP_CO_TRY_ASSIGN(in_force_, co_await apply_(std::move(change)));
    if (in_force_ == generation) co_return Status();
    // The driver ignored the update because it already has a higher version number (`generation`).
    // That can happen after agent.db was lost.
    co_return fail(ErrorKind::precondition, "the driver stays at another generation");
  }

  Change take_marked() {
    Change change;
    const auto add = [&](const Source* source) {
      std::optional<Entry> entry = source ? translate_(*source) : std::nullopt;
      if (entry) change.upsert.push_back(std::move(*entry));
      return entry.has_value();
    };
    const std::set<model::IdBits> keys = std::exchange(marked_, {});
    const std::set<std::string> own_keys = std::exchange(own_marked_, {});
    if (std::exchange(all_marked_, false)) {
      for (const auto& [key, entry] : own_) change.upsert.push_back(entry);
      for (const Source* source : table_.all<Source>()) add(source);
      return change;
    }
    change.base_generation = in_force_;
    for (const std::string& key : own_keys) {
      own_.contains(key) ? change.upsert.push_back(own_.at(key)) : change.remove.push_back(key);
    }
    for (const model::IdBits key : keys) {
      if (!add(table_.find<Source>(key))) change.remove.push_back(model::id_text(key));
    }
    return change;
  }

  const endpoints::Table& table_;
  AgentDb& db_;
  Translate translate_;
  Apply apply_;
  std::map<std::string, Entry> own_;
  std::set<std::string> own_marked_;
  int64_t in_force_ = 0;
  bool all_marked_ = true;
  std::set<model::IdBits> marked_;
};

}  // namespace skep::agent
