// The file history.db: events, and the use of each series in steps of ten seconds for an hour and of
// five minutes for two weeks.
//
// The use is ordered by time, so a write touches a few pages however many services there are, and a
// chart looks up one row for each of its points. Each type of events has a share of the file, so a
// flood of one pushes out no other. If the file still grows too large, the oldest use goes early.
//
// A damaged file is replaced by an empty one, and so is that of another cluster. One of a later format is
// left alone. All calls block; one thread at a time.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>
#include <optional>

#include "daemon/api/handler/event.hpp"
#include "daemon/storage/sqlite_connection.hpp"
#include "features/history/rules/sampler.hpp"

namespace skep::history {

inline constexpr std::chrono::days kKeptFor{14};

// The points of a chart.
struct Span {
  std::string_view name;
  std::chrono::seconds step;
  uint64_t points;

  uint64_t step_at(model::WallTime time) const { return model::Nanoseconds(time.unix_ns) / step; }
};
inline constexpr Span kHour{"hour", kStep, 360};
inline constexpr Span kDay{"day", std::chrono::minutes(5), 288};
inline constexpr Span kWeeks{"weeks", kDay.step, kKeptFor / kDay.step};

// What is written in one transaction.
struct Batch {
  std::string cluster{};  // its id; empty: none
  // A timeline's entry that is stored already is a repetition, and counts if it is later than the last one.
  api::Events events{};
  api::Events copies{};                  // entries as another manager has stored them
  std::map<uint64_t, Sample> samples{};  // by kHour.step_at()
  model::WallTime now{};
  model::WallTime forget_before{};
  bool is_last = false;  // skepd stops in good order
};

// Equal for two events that are stored as one.
uint64_t key_of(const api::Event& event);

class Database {
 public:
  struct Limits {
    uint64_t file_bytes = 56 << 20;  // with its write-ahead log, that stays under 64 MiB
    uint64_t timeline_bytes = 8 << 20;
    uint64_t other_events_bytes = 4 << 20;  // for the audit, and again for all others
    uint64_t free_bytes = 128 << 20;        // on the disk; it writes nothing with less
  };

  Database(std::string path, Limits limits) : path_(std::move(path)), limits_(limits) {}

  // Errors: exhausted if the disk is nearly full; SQLite's.
  Status write(const Batch& batch);
  // The time of the last batch, unless that was skepd's last; else zero.
  Result<model::WallTime> last_sign_of_life();
  // Oldest first. Empty `types` or `names` mean all. A repeated entry has the attributes `count` and `last`.
  Result<api::Events> events(api::EventSpan span, const std::vector<std::string>& types,
                             const std::vector<std::string>& names = {});
  // The series' use by age, in steps before `now`. CPU and memory are means, and requests are counts.
  Result<std::map<uint64_t, Use>> points(uint64_t series, const Span& span, model::WallTime now);

 private:
  Status with_file(const std::function<Status()>& work);
  Status open();
  Status discard();
  Result<uint64_t> number(std::string_view query);
  Status store(const Batch& batch);
  Status store_events(const api::Events& events, bool are_copies);
  Status store_samples(const std::map<uint64_t, Sample>& samples);
  Status trim(const Batch& batch);

  const std::string path_;
  const Limits limits_;
  std::optional<storage::Connection> file_;
  uint64_t new_event_bytes_ = UINT32_MAX;  // since the events were last measured
};

}  // namespace skep::history
