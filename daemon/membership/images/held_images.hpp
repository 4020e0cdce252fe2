// A manager's copies of the images in the cluster's list (core/planner/image_requests.hpp).
//
// A push copies an image from this node's runtime into its folder, and asks the other managers to
// fetch it. Only when a majority has it is it listed. From then on run() makes each manager's folders
// match the list: it fetches what is missing or reported as damaged, and removes what isn't listed.
//
// A folder may be unlisted because its push is still under way, or because this node can't know the
// list. Such a folder has a reservation, which ends when the list has the image, or after an hour.
// See docs/decisions/0058.
//
// Runs on the loop. Outlives the Manager, so it looks at that again after each wait.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "daemon/base/async/coroutine_group.hpp"
#include "daemon/base/async/name_locks.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/membership/images/image_folders.hpp"
#include "daemon/membership/manager_host.hpp"
#include "daemon/membership/task_host.hpp"

namespace skep::membership {

class HeldImages {
 public:
  // The references must outlive this object.
  HeldImages(const asio::any_io_executor& loop, const std::string& data_dir, const State& state,
             TaskHost& host, ManagerHost& manager);

  void start() { background_.start(run()); }
  void stop() { background_.cancel(); }

  // See Control::push_image() and Control::image_copies().
  asio::awaitable<Result<model::HeldImage>> push(std::string name, std::string source);
  asio::awaitable<manager::ImageCopies> copies();

 private:
  using Handled = asio::awaitable<Result<std::string>>;
  struct Answers;
  struct Reservation {
    model::WallTime pushed_at;  // of the entry that ends it; zero: any
    base::MonoTime until;
  };

  // The node RPC.
  void add_routes(transport::RpcServer& server);
  Handled find_image(transport::Caller caller, std::string payload);
  Handled image_blob(transport::Caller caller, std::string payload);
  Handled keep_image(transport::Caller caller, std::string payload);
  Handled complete_images(transport::Caller caller, std::string payload);
  bool may_read(const transport::Caller& caller, const std::string& digest) const;

  // The addresses of the other managers, beginning with `first`. Empty unless this is a manager.
  std::vector<std::string> others(model::NodeId first = {}) const;
  // Starts the call at each of them.
  std::shared_ptr<Answers> ask_others(transport::Method method, const std::string& payload,
                                      std::chrono::milliseconds deadline);
  asio::awaitable<void> ask(std::shared_ptr<Answers> answers, std::string address,
                            transport::NodeCredentials credentials, transport::Method method,
                            std::string payload, std::chrono::milliseconds deadline);

  void reserve(const model::HeldImage& image);
  asio::awaitable<Status> copy_from_runtime(model::HeldImage image,
                                            std::vector<drivers::Blob> blobs);
  asio::awaitable<Status> wait_for_majority(model::HeldImage image);
  // Completes the image's folder from the other managers.
  asio::awaitable<Status> fetch(model::HeldImage image, model::NodeId first);

  void wake();
  asio::awaitable<void> run();
  bool is_unwanted(const std::string& digest) const;
  asio::awaitable<Status> remove_unlisted();
  asio::awaitable<Status> fetch_missing();

  asio::any_io_executor loop_;
  const State& state_;
  TaskHost& host_;
  ManagerHost& manager_;
  ImageFolders folders_;
  async::NameLocks locks_;  // by image while it changes; by node while it reads a piece
  // These three are by the image's digest.
  std::set<std::string> complete_;
  std::set<std::string> suspect_;  // the next fetch checks the bytes that are here
  std::map<std::string, Reservation> reserved_;
  // When a node last made an image suspect.
  std::map<std::pair<model::NodeId, std::string>, base::MonoTime> reported_;
  bool knew_list_ = false;  // in the last round
  bool outdated_ = false;   // woken since that round began
  async::Signal woken_;
  async::CoroutineGroup background_;
};

}  // namespace skep::membership
