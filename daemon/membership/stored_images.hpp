// Replicates stored images among the managers. Each manager keeps one folder per image, and the
// cluster's row lists the images (core/requests/image_requests.hpp).
//
// A push copies an image from this node's runtime into a folder, and asks the other managers to
// fetch it. The image is listed once a majority has it. From then on each manager keeps its folders
// in line with the list: it fetches missing or damaged images, and removes unlisted ones.
//
// A manager is demoted, or leaves, only when the others have its images.
//
// If an image's push is still under way, or this node can't know the list yet, a reservation
// protects the folder from removal until the image is listed, or for an hour.
//
// Runs on the loop. This object outlives the Manager, so after each wait it checks that one runs.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "core/requests/image_requests.hpp"
#include "daemon/base/async/coroutine_group.hpp"
#include "daemon/base/async/name_locks.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/image_store/image_folders.hpp"
#include "daemon/membership/manager_host.hpp"
#include "daemon/membership/task_host.hpp"
#include "daemon/transport/rpc_client.hpp"

namespace skep::membership {

class StoredImages {
 public:
  // The references must outlive this object.
  StoredImages(const asio::any_io_executor& loop, const std::string& data_dir, const State& state,
               TaskHost& host, ManagerHost& manager);

  void start() { background_.start(run()); }
  void stop() { background_.cancel(); }

  // push() stores a local image on the managers. copies() counts the managers that have each image.
  asio::awaitable<Result<model::StoredImage>> push(model::StoredImage image,
                                                   std::optional<manager::Digests> usable);
  asio::awaitable<manager::ImageCopies> copies();
  // See Control::lost_images().
  asio::awaitable<std::set<std::string>> lost();
  // Waits a while until requests::check_other_copies() succeeds. Errors: its own.
  asio::awaitable<Status> wait_for_other_copies(model::NodeId leaving);
  // See Control::stored_blobs().
  asio::awaitable<Result<manager::Digests>> blobs(manager::Digests images) {
    return folders_.list_blobs(std::move(images));
  }
  asio::awaitable<Result<std::string>> read_blob(std::string image, std::string blob,
                                                 uint64_t offset) {
    return folders_.read(std::move(image), std::move(blob), offset);
  }

 private:
  using Handled = asio::awaitable<Result<std::string>>;
  // Writes a blob that is missing into an image's folder.
  using CopyBlob = std::function<asio::awaitable<Status>(const drivers::Blob&)>;
  struct Answers;
  struct Reservation {
    model::WallTime pushed_at;  // identifies the list entry that ends the reservation; zero: any
    base::MonoTime until;
  };

  // The handlers of the image RPCs that other nodes call.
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

  // Asks all managers which images they have.
  asio::awaitable<requests::HeldImages> held_images();

  void reserve(const model::StoredImage& image);
  // Copies the missing blobs of all platforms into the image's folder, and returns the total size
  // of the image's blobs in bytes. Requires: the caller holds the lock for the image's digest in
  // `locks_`. `usable` is as for Control::push_image(), or null.
  asio::awaitable<Result<int64_t>> fill_folder(model::StoredImage image,
                                               image_store::ImageFolders::Check check,
                                               CopyBlob copy,
                                               const manager::Digests* usable = nullptr);
  asio::awaitable<Result<int64_t>> copy_from_runtime(model::StoredImage image,
                                                     const manager::Digests* usable);
  asio::awaitable<Status> wait_for_majority(model::StoredImage image);
  // Downloads the image's missing blobs from the other managers, trying `first` first.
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
  // When each node last triggered a damage check of each image. Used to limit the checks' rate.
  std::map<std::pair<model::NodeId, std::string>, base::MonoTime> reported_;
  transport::SharedTimeouts timeouts_;
  bool knew_list_ = false;  // the last round of run() could read the cluster's list
  bool outdated_ = false;   // woken since that round began
  async::Signal woken_;
  async::CoroutineGroup background_;
};

}  // namespace skep::membership
