// Finds or pulls a task's image. Tasks share a pull, and give up on a pull that stalls.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/images/task_images.hpp"

#include <strings.h>

#include <algorithm>
#include <boost/asio/experimental/awaitable_operators.hpp>
#include <nlohmann/json.hpp>
#include <variant>

#include "core/base/base64.hpp"
#include "core/rules/image_reference.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/clock.hpp"
#include "sdk/os/json.hpp"

namespace skep::agent {
namespace {

// A pull is abandoned after some time without progress. Once layers are being downloaded, that
// timeout is multiplied by this factor: the registry evidently has an image that this node lacks,
// so waiting longer is worthwhile.
constexpr int kDownloadTimeoutFactor = 6;

// Returns a JSON string field. As in Docker, `name` ignores case and the last duplicate wins.
std::string text_field(const nlohmann::json& object, const char* name) {
  std::string text;
  for (const auto& item : object.items()) {
    if (item.value().is_string() && strcasecmp(item.key().c_str(), name) == 0) text = item.value();
  }
  return text;
}

struct Downloads {
  std::map<std::string, PullProgress> layers;
  base::MonoTime advanced_at = base::mono_time();

  void note(const PullProgress& progress) {
    PullProgress& known = layers[progress.layer];
    if (known.current != progress.current) advanced_at = base::mono_time();
    known = progress;
  }
  // Whether all layers are downloaded, and only unpacking remains. Unpacking reports no progress,
  // so silence from then on doesn't mean that the registry has stalled.
  bool only_unpacks() const {
    static constexpr char kDownloaded[] = "Download complete";  // a value of the drivers' contract
    return !layers.empty() && std::ranges::all_of(layers, [](const auto& layer) {
      return layer.second.status == kDownloaded;
    });
  }
};

asio::awaitable<void> until_stalled(const Downloads* downloads, std::chrono::milliseconds limit) {
  do {
    co_await async::sleep_for(limit);
  } while (!downloads->layers.empty() &&
           (downloads->only_unpacks() ||
            base::mono_time() < downloads->advanced_at + limit * kDownloadTimeoutFactor));
}

}  // namespace

std::optional<RegistryAuth> registry_auth(const std::string& text) {
  const nlohmann::json object = parse_json(model::from_base64(text).value_or(""));
  if (!object.is_object()) return std::nullopt;
  RegistryAuth auth{text_field(object, "username"), text_field(object, "password"),
                    text_field(object, "serveraddress"), text_field(object, "identitytoken")};
  if (auth.username.empty() && auth.identity_token.empty()) return std::nullopt;
  return auth;
}

asio::awaitable<Result<TaskImage>> TaskImages::ensure(ImageNeed need) {
  TaskImage here;
  here.reference = model::full_image_name(need.image);
  std::erase_if(pulls_, [](const auto& pull) { return pull.second.expired(); });
  std::shared_ptr<Outcome> outcome = pulls_[need.deploy].lock();
  if (!outcome) pulls_[need.deploy] = outcome = std::make_shared<Outcome>();
  Result<Image> image;
  {  // One by one, or the loop would parse the replies for all replicas in one iteration.
    const async::NameLocks::Guard lock = co_await locks_.hold("find " + need.image);
    image = co_await images_.find(need.image);
  }
  // A runtime driver without an image store locates the image itself when it creates the container.
  if (!image && image.error().kind == ErrorKind::unimplemented) co_return here;
  const bool is_id = model::is_image_id(need.image);
  const bool is_one_build = is_id || need.image.find('@') != std::string::npos;
  if (!image && image.error().kind == ErrorKind::not_found && !is_id) {
    image = co_await shared_pull(need, Timeout::none);
  } else if (image && !is_one_build && !need.is_restart) {
    Result<Image> newest = co_await shared_pull(need, Timeout::when_stalled);
    if (newest) {
      image = std::move(newest);
    } else {
      here.warning = "runs the node's own " + need.image + ": " + newest.error().message;
    }
  }
  if (!image && image.error().kind == ErrorKind::not_found) {
    co_return fail(ErrorKind::not_found, "No such image: " + need.image,
                   ErrorReason::no_such_image);
  }
  if (!image) co_return fail(std::move(image).error());
  if (is_id) here.reference = image->id;
  here.id = image->id;
  here.config_json = std::move(image->config_json);
  co_return here;
}

asio::awaitable<Result<Image>> TaskImages::shared_pull(ImageNeed need, Timeout timeout) {
  const std::shared_ptr<Outcome> outcome = pulls_.at(need.deploy).lock();  // ensure() holds it
  const async::NameLocks::Guard lock = co_await locks_.hold(need.deploy);
  if (*outcome) co_return **outcome;
  std::erase_if(refusals_, [](const auto& one) {
    return base::mono_time() > one.second.until + kRefusalPauseMax;
  });
  if (const auto last = refusals_.find(need.deploy);
      last != refusals_.end() && base::mono_time() < last->second.until)
    co_return fail(last->second.error);
  Result<Image> pulled;
  if (timeout == Timeout::none) {
    const std::function<void(const PullProgress&)> no_progress;
    pulled = co_await images_.pull(need.image, need.auth, no_progress);
  } else {
    pulled = co_await pull_unless_stalled(need);
  }
  if (!pulled && pulled.error().kind == ErrorKind::busy) {
    Refusal& refusal = refusals_[need.deploy];
    refusal.error = pulled.error();
    refusal.until = base::mono_time() + refusal.pauses.next();
  }
  // Share the result with the tasks waiting for this pull. If it was cancelled, one of them
  // retries.
  if (pulled || pulled.error().kind != ErrorKind::cancelled) *outcome = pulled;
  co_return pulled;
}

asio::awaitable<Result<Image>> TaskImages::pull_unless_stalled(ImageNeed need) {
  using namespace asio::experimental::awaitable_operators;
  Downloads downloads;
  const std::function<void(const PullProgress&)> note = [&downloads](const PullProgress& progress) {
    downloads.note(progress);
  };
  std::variant<Result<Image>, std::monostate> first =
      co_await (images_.pull(need.image, need.auth, note) ||
                until_stalled(&downloads, options_.pull_silence_max));
  if (first.index() == 1)
    co_return fail(ErrorKind::deadline,
                   "the registry doesn't answer; check that this node can reach it");
  co_return std::get<0>(std::move(first));
}

}  // namespace skep::agent
