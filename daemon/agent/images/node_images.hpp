// Implements Images with the runtime driver.
//
// The driver gets full image names, and callers get the familiar ones (core/model/image_reference.hpp). The number
// of images is cached, so that `docker info` never waits for the driver. Every image event
// refreshes it, including the event of a pull that a task started.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <string_view>

#include "daemon/agent/images/images.hpp"
#include "daemon/agent/node_events.hpp"
#include "daemon/agent/options.hpp"
#include "daemon/base/async/coroutine_group.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/drivers/runtime_driver.hpp"

namespace skep::agent {

class NodeImages final : public Images {
 public:
  // The arguments must outlive this object, and it must outlive the coroutines of `background`.
  NodeImages(drivers::RuntimeDriver& runtime, NodeEvents& events, async::CoroutineGroup& background,
             const AgentOptions& options);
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

  // The time since the image was last found or pulled; nullopt if it wasn't.
  std::optional<model::Nanoseconds> idle(const std::string& id) const;

 private:
  asio::awaitable<Result<Image>> by_id(std::string reference);
  asio::awaitable<Result<Image>> look_up(std::string reference);

  drivers::RuntimeDriver& runtime_;
  drivers::ContentDriver content_;
  NodeEvents& events_;
  PullFromManagers from_managers_;  // tried before a registry; may be empty
  uint64_t subscription_ = 0;
  size_t count_ = 0;
  std::map<std::string, base::MonoTime> used_at_;  // by id
  bool counting_ = false;
  bool count_again_ = false;  // something changed while counting
};

}  // namespace skep::agent
