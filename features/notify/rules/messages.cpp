// Each notice is one line. New problems come before those that have ended.
// SPDX-License-Identifier: Apache-2.0
#include "features/notify/rules/messages.hpp"

#include <fmt/core.h>

#include <algorithm>

#include "core/base/printable.hpp"
#include "core/base/time_text.hpp"

namespace skep::notify {
namespace {

constexpr size_t kLinesBytesMax = 1500;

// "2027-01-02 08:30:05 UTC".
std::string clock_text(model::WallTime time) {
  return model::time_text_nine(time).substr(0, 19).replace(10, 1, " ") + " UTC";
}

std::string line_for(const model::Notice& notice) {
  const model::Incident& incident = notice.incident;
  if (notice.is_news) return fmt::format("NEWS: {}. Run `{}`.\n", incident.what, incident.command);
  if (notice.ended_at)
    return fmt::format("RESOLVED: {}. It lasted from {} to {}.\n", incident.what,
                       clock_text(incident.since), clock_text(notice.ended_at));
  return fmt::format("{}: {}, since {}. Run `{}`.\n", incident.is_critical ? "CRITICAL" : "WARNING",
                     incident.what, clock_text(incident.since), incident.command);
}

std::string signature(const std::string& sender) {
  return "Sent by skep on " + model::printable(sender) + ".\n";
}

}  // namespace

Message message_for(const model::Notifications& state, const model::Receiver& receiver,
                    const std::string& sender) {
  Message message;
  for (const model::Notice& notice : state.notices) {
    if (notice.number > receiver.delivered) message.notices.push_back(notice);
  }
  if (message.notices.empty()) return message;
  // A receiver that was away needn't hear that something begins which has ended since.
  std::vector<model::Notice> news;
  for (const model::Notice& notice : message.notices) {
    std::erase_if(news, [&](const model::Notice& old) {
      return !old.ended_at && old.incident.key == notice.incident.key;
    });
    news.push_back(notice);
  }
  std::ranges::stable_sort(news, {}, [](const model::Notice& one) {
    return std::tuple(one.is_news, static_cast<bool>(one.ended_at), !one.incident.is_critical);
  });
  const model::Notice& worst = news.front();
  message.level = worst.ended_at || worst.is_news ? "ok"
                  : worst.incident.is_critical    ? "critical"
                                                  : "warning";
  const std::string& what = worst.incident.what;  // a title has room for one sentence
  message.title = (worst.ended_at ? "Resolved: " : "") + what.substr(0, what.find(". ")) +
                  (news.size() > 1 ? fmt::format(" (and {} more)", news.size() - 1) : "");
  uint64_t untold = message.notices.front().number - receiver.delivered - 1;
  for (const model::Notice& notice : news) {
    const std::string line = line_for(notice);
    if (message.text.size() + line.size() > kLinesBytesMax) {
      ++untold;
    } else {
      message.text += line;
    }
  }
  if (untold > 0)
    message.text += fmt::format("And {} more; `skep status` lists what is wrong now.\n", untold);
  message.text += signature(sender);
  return message;
}

Message test_message(const std::string& sender) {
  return {"A test of skep's notifications",
          "This is a test. Nothing is wrong.\n" + signature(sender), "ok"};
}

}  // namespace skep::notify
