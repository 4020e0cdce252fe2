// Words notices for people. A message has only what an Incident has: never a problem's reason, because
// that may quote a command, an error of a program, or the address of a repository. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/model/notifications.hpp"

namespace skep::notify {

struct Message {
  std::string title{};       // one line
  std::string text{};        // lines, under 2000 bytes together, which is Discord's limit
  std::string_view level{};  // the worst of its news: "critical", "warning" or "ok"
  std::vector<model::Notice> notices{};  // that it tells of, even if the text has no room for all
};

// One message with all notices that `receiver` hasn't got yet. That list may be empty. `sender` is
// the host name of the manager, which tells a reader with several clusters which one it is.
Message message_for(const model::Notifications& state, const model::Receiver& receiver,
                    const std::string& sender);

// The message of `skep notify test`.
Message test_message(const std::string& sender);

}  // namespace skep::notify
