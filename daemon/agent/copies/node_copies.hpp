// Implements VolumeCopies.
//
// A copy mounts its volume as a container does, under a holder's id of its own. Before it changes
// anything, it writes down what will have to be recovered: a file in DATA/copies, named after the
// volume. The end of a copy and the start of skepd both work that off, with the same code.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "daemon/agent/lifecycle/step.hpp"
#include "daemon/agent/plain/plain_containers.hpp"
#include "daemon/agent/volumes/archive_process.hpp"

namespace skep::agent {

// What is to be recovered after a copy. Stored.
struct CopyRecord {
  std::string volume;
  std::string holder;
  bool of_cluster = false;          // a cluster volume, and the holder is a volume lease
  bool created = false;             // the volume is removed again, unless it has data
  bool staging = false;             // the volume may have a staging folder
  std::set<std::string> paused{};   // container ids
  std::set<std::string> stopped{};  // the same
  bool mount_failed = false;        // not stored; the error of a mount names the volume already
};

class NodeCopies final : public VolumeCopies {
 public:
  NodeCopies(NodeContext& node, PlainContainers& standalone)
      : node_(node), standalone_(standalone) {}

  // Reserves the volumes of interrupted copies. Call once, before any container is started.
  Status load();
  // Finishes those copies in the background. Call once, when the containers have been adopted.
  void begin();

  asio::awaitable<Status> run(VolumeCopy copy) override;
  asio::awaitable<Status> set_spare(std::string volume, bool spare) override;

  // Those of the copies in progress, which the sweep must leave alone.
  std::set<std::string> holders() const;

 private:
  asio::awaitable<Status> read(const VolumeCopy& copy, CopyRecord& record);
  asio::awaitable<Status> write(const VolumeCopy& copy, CopyRecord& record);
  // Mounts the volume, which it creates if it is missing. Fails if it can't take the archive.
  asio::awaitable<Result<std::string>> prepare_target(const VolumeCopy& copy, CopyRecord& record);
  enum class Access : uint8_t { read, write };
  // Returns the volume's path. Idempotent.
  asio::awaitable<Result<std::string>> mount(CopyRecord& record, Access access);
  // Removes the copy's staging folder, and returns the `room` message.
  asio::awaitable<Result<archiver::Head>> tidy(const CopyRecord& record, std::string path);

  // The containers that mount the volume, whether or not they run.
  std::vector<std::shared_ptr<const Container>> users_of(const std::string& volume) const;
  // Does to the running ones what `copy.users` says.
  asio::awaitable<Status> suspend_users(const VolumeCopy& copy, CopyRecord& record);
  // Fails if one runs, or has run since. It may have had the volume before that was reserved.
  Status check_unused(const std::string& volume, model::WallTime since) const;
  asio::awaitable<Status> set_paused(std::string id, bool paused);
  asio::awaitable<Status> set_stopped(std::string id, bool stopped);

  asio::awaitable<Status> save(CopyRecord record);
  // Does what the record asks for. May be repeated after an error.
  asio::awaitable<Status> recover(CopyRecord& record);
  asio::awaitable<Status> recover_files(CopyRecord& record);
  asio::awaitable<Status> resume_users(CopyRecord& record);
  asio::awaitable<void> recover_later(CopyRecord& record);
  // Destroys the record, and lets the volume's next copy begin.
  void forget(std::string volume);

  NodeContext& node_;
  PlainContainers& standalone_;
  const std::string folder_ = node_.options.data_dir + "/copies/";
  const std::string run_folder_ = node_.options.run_dir + "/copies/";  // used on a full disk
  std::map<std::string, CopyRecord> records_;                          // by volume
  async::Signal ended_{node_.loop};
};

}  // namespace skep::agent
