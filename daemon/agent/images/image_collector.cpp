// One round: measure, ask, remove, and report a change.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/images/image_collector.hpp"

#include <algorithm>
#include <boost/asio/this_coro.hpp>
#include <utility>

#include "daemon/base/async/signal.hpp"
#include "daemon/base/log.hpp"

namespace skep::agent {

asio::awaitable<void> ImageCollector::run() {
  const asio::any_io_executor loop = co_await asio::this_coro::executor;
  async::Signal never(loop);
  while (true) {
    Status done = co_await measure();
    if (done && pressure_ != images::Pressure::none) done = co_await remove_some();
    const std::string problem = done ? "" : done.error().message;
    if (std::exchange(last_problem_, problem) != problem && !done) {
      base::log_info("agent", "unused images are not being removed: " + problem);
    }
    if (!done && done.error().kind == ErrorKind::unimplemented &&
        pressure_ == images::Pressure::none) {
      co_return;
    }
    if (full_ != (pressure_ == images::Pressure::full)) {
      full_ = !full_;
      base::log_warning("agent", full_ ? "the disk is full: other nodes get new tasks first"
                                       : "the disk has room again");
      options_.description_changed();
    }
    co_await never.changed_within(options_.disk_period);
  }
}

asio::awaitable<Status> ImageCollector::measure() {
  SKEP_CO_TRY_ASSIGN(const images::DiskSpace disk, co_await store_.content().space());
  pressure_ = images::pressure_of(options_.disk_limits, disk, pressure_);
  co_return Status();
}

images::StoredImage ImageCollector::facts_of(const Image& image) const {
  return {image.id,
          image.tags,
          image.digests,
          image.kept,
          has_container_(image.id),
          store_.idle(image.id),
          image.created_at};
}

asio::awaitable<Status> ImageCollector::remove_some() {
  SKEP_CO_TRY_ASSIGN(const std::vector<Image> all, co_await store_.list());
  std::vector<images::StoredImage> unused;
  for (const Image& image : all) unused.push_back(facts_of(image));
  unused = images::removable(std::move(unused));
  std::vector<std::string> keys;
  for (const images::StoredImage& image : unused) {
    for (std::string& key : images::keys_of(image)) keys.push_back(std::move(key));
  }
  std::set<std::string> wanted;
  if (in_cluster && !keys.empty()) {
    SKEP_CO_TRY_ASSIGN(wanted, co_await options_.wanted_images(std::move(keys)));
  }
  const auto is_wanted = [&wanted](const std::string& key) { return wanted.contains(key); };
  for (const images::StoredImage& next : unused) {
    const Image& image = *std::ranges::find(all, next.id, &Image::id);
    // Someone may have taken it while we waited.
    const bool is_unused = !images::removable({facts_of(image)}).empty();
    if (!is_unused || std::ranges::any_of(images::keys_of(next), is_wanted)) continue;
    const Result<ImageRemoval> gone = co_await remove_whole(store_, image);
    base::log_info("agent", "the disk is filling up: the unused image " + image.digests.front() +
                                (gone ? " is removed" : " stays: " + gone.error().message));
    SKEP_CO_TRY(co_await measure());
    if (pressure_ == images::Pressure::none) break;
  }
  co_return Status();
}

}  // namespace skep::agent
