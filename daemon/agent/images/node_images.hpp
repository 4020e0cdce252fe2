// Implements the Images interface (list, pull, remove) on top of the runtime driver.
//
// The driver gets full image names ("docker.io/library/httpd:2"), and callers get short ones
// ("httpd:2"); see core/rules/image_reference.hpp. The number of images is cached, so that `docker
// info` never waits for the driver. Every image event refreshes it, including a task's pull.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>
#include <map>
#include <string>
#include <string_view>

#include "core/images/removal.hpp"
#include "daemon/agent/images/images.hpp"
#include "daemon/agent/node_events.hpp"
#include "daemon/agent/options.hpp"
#include "daemon/base/async/blocking_work.hpp"
#include "daemon/base/async/coroutine_group.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/drivers/runtime_driver.hpp"

namespace skep::agent {

class NodeImages final : public Images {
 public:
  // The arguments must outlive this object, and it must outlive the coroutines of `background`.
  NodeImages(drivers::RuntimeDriver& runtime, NodeEvents& events, async::CoroutineGroup& background,
             async::BlockingWork& disk, const AgentOptions& options);
  ~NodeImages() override;
  NodeImages(const NodeImages&) = delete;
  NodeImages& operator=(const NodeImages&) = delete;

  asio::awaitable<Result<std::vector<Image>>> list() override;
  size_t count() const override { return count_; }
  // Recounts the images. Keeps the last count if the runtime is unavailable.
  asio::awaitable<void> recount();
  asio::awaitable<Result<Image>> find(std::string reference) override;
  asio::awaitable<Result<Image>> pull(std::string reference, std::optional<RegistryAuth> auth,
                                      std::function<void(const PullProgress&)> progress) override;
  asio::awaitable<Result<ImageRemoval>> remove(std::string reference, bool force) override;
  asio::awaitable<Result<RemoteImage>> resolve(std::string reference,
                                               std::optional<RegistryAuth> auth) override;
  asio::awaitable<Status> login(RegistryAuth auth) override;
  drivers::ContentDriver& content() override { return content_; }
  void publish(std::string_view action, const std::string& name) override;

  // The time since the image was last looked up or pulled; nullopt if neither has happened since
  // skepd started.
  std::optional<model::Nanoseconds> idle(const std::string& id) const;

 private:
  asio::awaitable<Result<Image>> by_id(std::string reference);
  asio::awaitable<Result<Image>> look_up(std::string reference);
  asio::awaitable<Result<Image>> load_shipped(std::string name, std::string path);

  drivers::RuntimeDriver& runtime_;
  drivers::ContentDriver content_;
  NodeEvents& events_;
  async::BlockingWork& disk_;
  model::Labels shipped_images_;    // see AgentOptions
  PullFromManagers from_managers_;  // tried before a registry; may be empty
  uint64_t subscription_ = 0;
  size_t count_ = 0;
  std::map<std::string, base::MonoTime> used_at_;  // by id
  bool counting_ = false;
  bool count_again_ = false;  // something changed while counting
};

// Watches the disk that holds the images, and removes unused ones when it fills.
//
// core/images/removal.hpp has the rules. A node knows only its own tasks, so it asks the leader
// which images the services want. Without an answer it removes nothing: a node that is cut off
// can't pull them again either. The disk is measured after each removal, because images share
// layers. Runs on the loop.
class ImageCollector {
 public:
  using HasContainer = std::function<bool(const std::string& image_id)>;

  // `store` and `options` must outlive this object.
  ImageCollector(NodeImages& store, HasContainer has_container, const AgentOptions& options)
      : store_(store), has_container_(std::move(has_container)), options_(options) {}

  // Checks the disk periodically. Ends when the coroutine is cancelled, or if the runtime driver
  // can't measure the disk.
  asio::awaitable<void> run();
  // Whether the disk was still full after the last attempt to free space by removing images.
  bool full() const { return full_; }

  bool in_cluster = true;  // if false, no leader is asked which images the services need

 private:
  asio::awaitable<Status> measure();
  asio::awaitable<Status> remove_some();
  images::LocalImage facts_of(const Image& image) const;

  NodeImages& store_;
  HasContainer has_container_;
  const AgentOptions& options_;
  images::Pressure pressure_ = images::Pressure::none;
  bool full_ = false;
  std::string last_problem_;  // logged once
};

}  // namespace skep::agent
