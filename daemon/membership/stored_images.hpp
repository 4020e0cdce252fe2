// A manager's copies of the images in the cluster's list (core/requests/image_requests.hpp).
//
// A push copies an image from this node's runtime into its folder, and asks the other managers to
// fetch it. Only when a majority has it is it listed. From then on run() makes each manager's
// folders match the list: it fetches what is missing or reported as damaged, and removes what isn't
// listed.
//
// A folder may be unlisted because its push is still under way, or because this node can't know the
// list. Such a folder has a reservation, which ends when the list has the image, or after an hour.
// See docs/decisions/0058.
//
// Runs on the loop. This object outlives the Manager, so after each wait it checks that a Manager
// still runs.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "daemon/base/async/coroutine_group.hpp"
#include "daemon/base/async/name_locks.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/image_store/image_folders.hpp"
#include "daemon/membership/manager_host.hpp"
#include "daemon/membership/task_host.hpp"

namespace skep::membership {

class StoredImages {
 public:
  // The references must outlive this object.
  StoredImages(const asio::any_io_executor& loop, const std::string& data_dir, const State& state,
               TaskHost& host, ManagerHost& manager);

  void start() { background_.start(run()); }
  void stop() { background_.cancel(); }

  // See Control::push_image() and Control::image_copies().
  asio::awaitable<Result<model::StoredImage>> push(std::string name, std::string source);
  asio::awaitable<manager::ImageCopies> copies();

 private:
  using Handled = asio::awaitable<Result<std::string>>;
  struct Answers;
  struct Reservation {
    model::WallTime pushed_at;  // identifies the list entry that ends the reservation; zero: any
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
  // Starts the same call at each of the other managers.
  std::shared_ptr<Answers> ask_others(transport::Method method, const std::string& payload,
                                      std::chrono::milliseconds deadline);
  asio::awaitable<void> ask(std::shared_ptr<Answers> answers, std::string address,
                            pki::NodeCredentials credentials, transport::Method method,
                            std::string payload, std::chrono::milliseconds deadline);

  void reserve(const model::StoredImage& image);
  asio::awaitable<Status> copy_from_runtime(model::StoredImage image,
                                            std::vector<drivers::Blob> blobs);
  asio::awaitable<Status> wait_for_majority(model::StoredImage image);
  // Completes the image's folder from the other managers.
  asio::awaitable<Status> fetch(model::StoredImage image, model::NodeId first);

  void wake();
  asio::awaitable<void> run();
  bool is_unwanted(const std::string& digest) const;
  asio::awaitable<Status> remove_unlisted();
  asio::awaitable<Status> fetch_missing();

  asio::any_io_executor loop_;
  const State& state_;
  TaskHost& host_;
  ManagerHost& manager_;
  image_store::ImageFolders folders_;
  async::NameLocks locks_;  // locks an image that changes, or a node that reads a piece
  // These three containers are keyed by the image's digest.
  std::set<std::string> complete_;
  std::set<std::string> suspect_;  // may be damaged: the next fetch verifies the local files
  std::map<std::string, Reservation> reserved_;
  // When each node last caused a check of an image.
  std::map<std::pair<model::NodeId, std::string>, base::MonoTime> reported_;
  bool knew_list_ = false;  // the last round of run() could read the cluster's list
  bool outdated_ = false;   // woken since that round began
  async::Signal woken_;
  async::CoroutineGroup background_;
};

}  // namespace skep::membership
