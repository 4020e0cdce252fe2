// The state that must survive an agent restart: this node's tasks, standalone containers, networks
// and volumes, their progress, and their driver handles.
//
// Each has one row. It is written before a driver creates anything, so that no resource goes
// untracked, and again with the driver's response. The database is one SQLite file in WAL mode with
// synchronous=NORMAL, so starting a task never waits for a disk flush. Rows survive an agent crash.
// A power loss can lose the latest rows. The managers send the tasks again; call checkpoint() to
// make any other row durable.
//
// The file may be lost. The managers know the tasks, and the drivers the volumes. Standalone
// containers, bridges and the ingress network have second copies in the folder `records` beside it
// (docs/internals/containers.md#the-nodes-disk).
//
// Call it on the loop. Each write is one DiskQueue::submit(), so it may still be pending when the
// call returns: pass its result to disk().confirm() before an action that needs the row. Reads
// block, and are meant for startup. Errors: internal, with SQLite's reason.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "core/base/result.hpp"
#include "core/data/marks.hpp"
#include "core/health/health.hpp"
#include "core/model/standby.hpp"
#include "daemon/agent/assignments.hpp"
#include "daemon/agent/standalone/standalone_spec.hpp"
#include "daemon/base/async/blocking_work.hpp"
#include "daemon/base/async/disk_queue.hpp"
#include "daemon/storage/file_system.hpp"
#include "daemon/storage/sqlite_connection.hpp"

namespace skep::agent {

// A container's endpoint in one of this node's networks.
struct StoredEndpoint {
  std::string network;
  std::string endpoint;
  std::string handle;   // empty until the driver returns it
  std::string address;  // CIDR
  std::string mac;
  std::string gateway;
  std::string maker{};         // NetworkDriver::identity() of the driver that returned the handle
  bool default_route = false;  // it has taken the default route from the node's bridge

  // The id of the endpoint's cluster network; nullopt on a local network, whose id has another form.
  std::optional<model::NetworkId> overlay() const { return model::NetworkId::parse(network); }
  // Returns the endpoint's address and prefix length, or an unset Cidr if it has no address yet.
  model::Cidr cidr() const { return model::Cidr::parse(address).value_or(model::Cidr()); }
  bool operator==(const StoredEndpoint&) const = default;
};

// Records which parts of a container have been set up so far. It is stored in agent.db, as part of
// the row for the task or standalone container.
struct StoredContainer {
  std::vector<StoredEndpoint> endpoints;  // the first is on the bridge; empty once released
  // The runtime was asked, or was about to be asked, to create the container.
  bool intended = false;
  std::string handle;        // empty until the driver returns it
  std::string image_config;  // JSON; empty until the image is on the node
  // Absent if the container has no health check. Saved only when the condition or the count of
  // failures changes, so the stored log of probes may be outdated.
  std::optional<health::State> health;
};

struct StoredTask {
  AssignedTask assigned;     // as last assigned
  model::TaskStatus status;  // as last observed here
  StoredContainer container;
  std::string network_of{};  // of a sidecar: the id of the container whose network it has joined
};

struct StoredStandalone {
  StandaloneRecord record;
  StoredContainer container{};
};

struct StoredNetwork {
  std::string id;  // 64 hex for a local network, otherwise a cluster network's id
  std::string name;
  std::string handle;
  std::string subnet;
  std::string gateway;
  model::WallTime created_at;
  bool user_defined = false;  // a user's local network; others lack the next six fields
  bool internal = false;
  bool attachable = false;
  model::Labels labels{};
  model::Labels options{};
  model::Cidr ip_range{};     // the part of the subnet to allocate from; none: all
  model::Labels auxiliary{};  // addresses that are never allocated, by name
  std::string driver{};       // as in `network create -d`; empty for "bridge" and "overlay"
  std::string maker{};        // NetworkDriver::identity() of the driver that returned the handle
};

// A volume's lifecycle stage. The row is written before each driver call, so the next start can
// finish a creation or removal that a crash interrupted.
enum class VolumeStage : uint8_t { intended, made, leaving };

struct StoredVolume {
  std::string name;
  std::string driver;  // Docker's name: "local" or the plugin's id
  std::map<std::string, std::string> options;
  model::Labels labels;
  model::WallTime created_at;
  VolumeStage stage = VolumeStage::intended;
  std::string handle;             // empty until the driver returns it
  std::string path;               // data location on the node; empty if unknown until published
  std::string owner;              // the container it is created and removed with; empty if named
  std::set<std::string> holders;  // containers using it or about to
  // The stopped containers that refer to this volume. They no longer have it mounted, but they
  // still prevent it from being removed.
  std::set<std::string> stopped;
  bool cluster = false;  // a cluster volume; its row lasts from stage to unstage
  // If a task's mount has created the volume, the node id that this machine had then. Empty once a
  // person has filled the volume or asked for it.
  std::string created_for_task_on{};
  model::VolumeMark mark{};
  data::Mark data{};  // use mark_of() and set_mark() of volume_table.hpp
  bool operator==(const StoredVolume&) const = default;
};

// A second copy of the rows of agent.db that neither the managers nor a driver could give back.
//
// Each row is one small file with a checksum, so damage to one doesn't affect another. No call
// waits for a flush: the database is what makes a row durable. Calls block.
class RowCopies {
 public:
  // `folder` holds the backup copies of one agent.db table: a file per row, named by the row's id.
  explicit RowCopies(std::string folder) : folder_(std::move(folder)) {}

  // Reads the backup copies of the table's rows, by row id, skipping damaged files. Creates the
  // folder if it is missing. Fails on a disk error.
  Result<std::map<std::string, std::string>> load() const;
  // Writes the backup file for a row of agent.db. A failure is logged, and the old file stays.
  void put(const std::string& id, const std::string& row) const;
  // Removes the backup file of the agent.db row `id`. Succeeds if there is no such file. Fails on a
  // disk error.
  Status remove(const std::string& id) const { return files_->remove(path(id)); }
  // The path of the file for the backup copy of row `id`. The file need not exist.
  std::string path(const std::string& id) const { return folder_ + "/" + id; }

 private:
  std::string folder_;
  std::unique_ptr<storage::FileSystem> files_ = storage::machine_files();
};

class AgentDb {
 public:
  // Creates the file and its tables if missing. A file of another format is `unimplemented`. An
  // unreadable row causes an error that names the task, network or volume.
  static Result<std::unique_ptr<AgentDb>> open(const std::string& path);
  // Like open(), but renames a damaged file to PATH.damaged and creates a new one. Then restores
  // missing rows from their backup files (RowCopies), and missing backup files from their rows.
  // Reads the whole database.
  static Result<std::unique_ptr<AgentDb>> open_and_repair(const std::string& path);
  AgentDb(const AgentDb&) = delete;
  AgentDb& operator=(const AgentDb&) = delete;

  // The queue of this database's writes. The agent uses it for its other small files too.
  async::DiskQueue& disk() { return queue_; }
  // Checkpoints the write-ahead log into the database file and syncs it; a failure is logged. Uses
  // a separate connection on a thread of `disk`, so that AgentDb's other methods needn't wait.
  boost::asio::awaitable<void> checkpoint(async::BlockingWork& disk) const;

  Result<std::vector<StoredTask>> tasks();
  Status put(const StoredTask& task);
  // Updates only the status of a stored task.
  Status put_status(model::TaskId id, const model::TaskStatus& status);
  Status remove(model::TaskId id);

  Result<std::vector<StoredStandalone>> standalone_containers();
  Status put(const StoredStandalone& standalone);
  Status remove_standalone(const std::string& id);
  // Returns the path of the backup file for a standalone container's row in agent.db. The file need
  // not exist.
  std::string standalone_copy_path(const std::string& id) const {
    return standalone_copies_.path(id);
  }

  // Only the first call reads the file, so this may be called after startup too.
  Result<std::vector<StoredNetwork>> networks();
  Status put(const StoredNetwork& network);
  Status remove_network(const std::string& id);
  // Returns a new generation (version number) for state that is sent to a driver. It exceeds
  // `above` and all generations that this database has issued. Numbers are reserved in blocks, so
  // few calls write to disk. If a write fails, that is logged and counting continues in memory,
  // because a disk failure must not stop network traffic.
  int64_t next_generation(int64_t above);

  Result<std::vector<StoredVolume>> volumes();
  Status put(const StoredVolume& volume);
  Status remove_volume(const std::string& name);
  // NodeDescription::removed_volumes. It is only a report, so a failure is logged and loses the list.
  std::vector<model::RemovedVolume> removed_volumes() const;
  void put_removed_volumes(const std::vector<model::RemovedVolume>& volumes);

  // The names of the volume drivers whose existing volumes were all imported into this database.
  Result<std::set<std::string>> volume_drivers();
  Status put_volume_driver(const std::string& name);

 private:
  AgentDb(storage::Connection connection, std::string path)
      : connection_(std::move(connection)), path_(std::move(path)) {}
  Status check_all_rows();
  Status merge_standalone_copies();
  Status merge_network_copies();
  template <class... Values>
  Status write(std::string_view sql, const Values&... values);
  storage::Connection& idle_connection();  // blocks until no write is pending

  storage::Connection connection_;
  std::string path_;
  RowCopies standalone_copies_{storage::folder_of(path_) + "/records/containers"};
  RowCopies network_copies_{storage::folder_of(path_) + "/records/networks"};
  RowCopies volume_lists_{storage::folder_of(path_) + "/records/volumes"};
  // The highest revision given to any standalone container. A container is stored both as a row and
  // in a backup file, and the revision tells which of the two is newer.
  uint64_t revision_ = 0;
  int64_t generation_ = 0;                                        // last used
  int64_t generation_reserved_ = 0;                               // persisted in the file
  std::optional<std::map<std::string, StoredNetwork>> networks_;  // by id, once they were read
  async::DiskQueue queue_;  // last, so that its jobs end before the connection closes
};

}  // namespace skep::agent
