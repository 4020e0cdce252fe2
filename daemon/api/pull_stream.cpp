// The two coroutines share the object; both run on the loop.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/pull_stream.hpp"

#include <boost/asio/experimental/awaitable_operators.hpp>
#include <boost/asio/this_coro.hpp>
#include <nlohmann/json.hpp>

#include "core/model/image_reference.hpp"

namespace skep::api {
namespace {

using Json = nlohmann::ordered_json;

std::string line(const Json& json) {
  return json.dump(-1, ' ', false, Json::error_handler_t::replace) + "\n";
}

std::string progress_line(const agent::PullProgress& progress) {
  Json detail = Json::object();
  if (progress.total != 0) detail = {{"current", progress.current}, {"total", progress.total}};
  Json json = {{"status", progress.status}, {"progressDetail", std::move(detail)}};
  if (!progress.layer.empty()) json["id"] = progress.layer;
  return line(json);
}

}  // namespace

PullStream::PullStream(Context& context, std::string reference,
                       std::optional<agent::RegistryAuth> auth)
    : context_(context),
      reference_(std::move(reference)),
      auth_(std::move(auth)),
      wake_(context.loop.get_executor()) {}

asio::awaitable<void> PullStream::run(Exchange& exchange) {
  using namespace asio::experimental::awaitable_operators;
  co_await (pull() && send_progress(exchange));
}

asio::awaitable<void> PullStream::pull() {
  constexpr size_t kLayersMax = 1024;  // far above any image; bounds memory a driver can consume
  const auto note = [this](const agent::PullProgress& progress) {
    if (waiting_.size() >= kLayersMax && !waiting_.contains(progress.layer)) return;
    waiting_[progress.layer] = progress;
    wake_.notify();
  };
  const Result<agent::Image> before = co_await context_.images.find(reference_);
  if (before) known_id_ = before->id;
  outcome_ = co_await context_.images.pull(reference_, auth_, note);
  wake_.notify();
}

asio::awaitable<void> PullStream::send_progress(Exchange& exchange) {
  const model::ImageReference asked =
      model::parse_image_reference(reference_).value_or(model::ImageReference());
  const Json first = {{"status", "Pulling from " + asked.repository},
                      {"id", asked.digest.empty() ? asked.tag : asked.digest}};
  if (!co_await exchange.write(line(first))) co_return;
  while (!outcome_ || !waiting_.empty()) {
    while (!waiting_.empty()) {
      const agent::PullProgress progress = waiting_.begin()->second;
      waiting_.erase(waiting_.begin());
      if (!co_await exchange.write(progress_line(progress))) co_return;
    }
    if (outcome_) break;
    co_await wake_.changed();
    const asio::cancellation_state state = co_await asio::this_coro::cancellation_state;
    if (state.cancelled() != asio::cancellation_type::none) co_return;
  }
  if (!*outcome_) {
    const std::string& message = outcome_->error().message;
    const Json failure = {{"errorDetail", Json{{"message", message}}}, {"error", message}};
    co_await exchange.write(line(failure));
    co_return;
  }
  const agent::Image& image = **outcome_;
  if (!image.digests.empty()) {
    const std::string& digest = image.digests.front();
    const Json told = {{"status", "Digest: " + digest.substr(digest.find('@') + 1)}};
    if (!co_await exchange.write(line(told))) co_return;
  }
  const char* news =
      image.id == known_id_ ? "Image is up to date for " : "Downloaded newer image for ";
  const Json done = {{"status", std::string("Status: ") + news + asked.familiar()}};
  co_await exchange.write(line(done));
}

}  // namespace skep::api
