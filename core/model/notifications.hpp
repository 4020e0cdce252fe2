// What the cluster stores about `skep notify`: who is told, what was wrong, and what is left to send.
// With this, the next leader goes on where the last one has stopped.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "core/base/time.hpp"

namespace skep::model {

// Somebody or something that gets messages.
struct Receiver {
  enum class Format : uint32_t { json, ntfy, slack, mail, ping };
  std::string name{};
  Format format = Format::json;
  std::string url{};   // secret
  std::string from{};  // these two are addresses, and only for mail
  std::vector<std::string> to{};
  uint64_t delivered = 0;  // the number of the last notice that it has got, or needn't get
  std::string failure{};   // why the last attempt has failed; empty if it hasn't
  bool operator==(const Receiver&) const = default;
};

// A problem that has lasted long enough to be told.
struct Incident {
  std::string key{};  // the same for as long as the cause is, whatever the words
  bool is_critical = false;
  std::string what{};     // "web runs 0 of 3 tasks"
  std::string command{};  // that tells more: "skep service ps web"
  WallTime since{};
  bool operator==(const Incident&) const = default;
};

// The news that an incident has begun, got worse, or ended.
struct Notice {
  uint64_t number = 0;  // from 1
  Incident incident{};
  WallTime ended_at{};   // zero: it goes on
  bool is_news = false;  // it is no problem, and so has no end
  bool operator==(const Notice&) const = default;
};

// A part of the cluster's row, so only managers have it.
struct Notifications {
  uint64_t revision = 0;  // counts the changes; see notify::request_for()
  std::vector<Receiver> receivers{};
  Nanoseconds delay{};                // how long a problem must last; zero: a minute
  std::vector<Incident> incidents{};  // those that haven't ended
  std::vector<Notice> notices{};      // that some receiver lacks, oldest first
  uint64_t last_number = 0;           // of a notice
  bool operator==(const Notifications&) const = default;

  // Tells the receivers, if there are any, of something that is no problem.
  void add_news(Incident news) {
    if (receivers.empty()) return;
    notices.push_back({.number = ++last_number, .incident = std::move(news), .is_news = true});
    ++revision;
  }
};

}  // namespace skep::model
