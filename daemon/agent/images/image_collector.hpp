// Watches the disk that holds the images, and removes unused ones when it fills.
//
// core/images/removal.hpp has the rules. A node knows only its own tasks, so it asks the leader which
// images the services want. Without an answer it removes nothing: a node that is cut off can't pull
// them again either. The disk is measured after each removal, because images share layers.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>
#include <string>

#include "core/images/removal.hpp"
#include "daemon/agent/images/node_images.hpp"
#include "daemon/agent/options.hpp"

namespace skep::agent {

// Runs on the loop.
class ImageCollector {
 public:
  using HasContainer = std::function<bool(const std::string& image_id)>;

  // `store` and `options` must outlive this object.
  ImageCollector(NodeImages& store, HasContainer has_container, const AgentOptions& options)
      : store_(store), has_container_(std::move(has_container)), options_(options) {}

  // Ends when it is cancelled, or if the runtime driver can't measure the disk.
  asio::awaitable<void> run();
  // Whether the disk was still full after the last removals.
  bool full() const { return full_; }

  bool in_cluster = true;  // false: no service wants anything

 private:
  asio::awaitable<Status> measure();
  asio::awaitable<Status> remove_some();
  images::StoredImage facts_of(const Image& image) const;

  NodeImages& store_;
  HasContainer has_container_;
  const AgentOptions& options_;
  images::Pressure pressure_ = images::Pressure::none;
  bool full_ = false;
  std::string last_problem_;  // logged once
};

}  // namespace skep::agent
