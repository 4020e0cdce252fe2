// Streams an image pull's or push's progress: the transfer queues lines; a coroutine sends them.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/handler/progress_lines.hpp"

#include <algorithm>
#include <boost/asio/experimental/awaitable_operators.hpp>
#include <nlohmann/json.hpp>

namespace skep::api {

void ProgressLines::add(std::string line) {
  unsent_.push_back({"", std::move(line)});
  wake_.notify();
}

void ProgressLines::note(const agent::PullProgress& progress) {
  constexpr size_t kLinesMax = 1024;  // far above any image; bounds memory a driver can consume
  nlohmann::ordered_json json = {{"status", progress.status},
                                 {"progressDetail", nlohmann::ordered_json::object()},
                                 {"id", progress.layer}};
  if (progress.total != 0) {
    json["progressDetail"] = {{"current", progress.current}, {"total", progress.total}};
  }
  const auto older = std::ranges::find(unsent_, progress.layer, &Line::layer);
  if (older != unsent_.end() && !progress.layer.empty()) {
    older->text = json_line(json);
  } else if (unsent_.size() < kLinesMax) {
    unsent_.push_back({progress.layer, json_line(json)});
  }
  wake_.notify();
}

void ProgressLines::end(const Status& outcome) {
  if (!outcome) {
    nlohmann::ordered_json failure;
    failure["errorDetail"]["message"] = outcome.error().message;
    failure["error"] = outcome.error().message;
    add(json_line(failure));
  }
  ended_ = true;
  wake_.notify();
}

asio::awaitable<void> ProgressLines::send_during(asio::awaitable<void> work, Exchange& exchange) {
  using namespace asio::experimental::awaitable_operators;
  co_await (std::move(work) && send(exchange));
}

asio::awaitable<void> ProgressLines::send(Exchange& exchange) {
  while (!ended_ || !unsent_.empty()) {
    if (unsent_.empty()) {
      co_await wake_.changed();
      continue;
    }
    std::string text = std::move(unsent_.front().text);
    unsent_.pop_front();
    if (!co_await exchange.write(std::move(text))) co_return;
  }
}

}  // namespace skep::api
