// The agent's database in SQLite. Tasks and specs are stored in wire format, the rest as JSON.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/agent_db.hpp"

#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <nlohmann/json.hpp>
#include <utility>

#include "core/model/codec/codec.hpp"
#include "core/model/codec/early.hpp"
#include "core/model/codec/service.pb.h"
#include "core/model/codec/task.pb.h"
#include "core/rules/networks.hpp"
#include "daemon/agent/errors.hpp"
#include "daemon/agent/identity_text.hpp"
#include "daemon/base/folders.hpp"
#include "daemon/base/log.hpp"
#include "daemon/drivers/balancer_driver.hpp"
#include "sdk/os/descriptor.hpp"
#include "sdk/os/files.hpp"
#include "sdk/os/sha256.hpp"

// Lists the fields of a struct that are stored as JSON. A field that a row lacks gets its default.
// An enum is stored as its number, unless it has a list of names.
#define SKEP_STORED_FIELDS NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT

namespace skep::model {

static void to_json(nlohmann::json& out, WallTime at) {
  out = at.unix_ns;
}
static void from_json(const nlohmann::json& in, WallTime& at) {
  in.get_to(at.unix_ns);
}
SKEP_STORED_FIELDS(Cidr, address.bits, prefix)
SKEP_STORED_FIELDS(VolumeMark, standby, epoch, role)
SKEP_STORED_FIELDS(DataId, bits.high, bits.low)
SKEP_STORED_FIELDS(RemovedVolume, name, id)

}  // namespace skep::model

namespace skep::data {

SKEP_STORED_FIELDS(Mark, id, epoch, state, former)

}  // namespace skep::data

namespace skep::health {

NLOHMANN_JSON_SERIALIZE_ENUM(Condition, {{Condition::starting, "starting"},
                                         {Condition::healthy, "healthy"},
                                         {Condition::unhealthy, "unhealthy"}})
SKEP_STORED_FIELDS(Probe, began_at, ended_at, exit_code, output)
SKEP_STORED_FIELDS(State, condition, failures, log)
static void to_json(nlohmann::json& out, const std::optional<State>& state) {
  if (state) out = *state;
}
static void from_json(const nlohmann::json& in, std::optional<State>& state) {
  if (!in.is_null()) in.get_to(state.emplace());
}

}  // namespace skep::health

namespace skep::agent {

SKEP_STORED_FIELDS(StoredEndpoint, network, endpoint, handle, address, mac, gateway, maker,
                   default_route)
SKEP_STORED_FIELDS(StoredContainer, endpoints, intended, handle, image_config, health)
SKEP_STORED_FIELDS(StoredTask, assigned.service_labels, container, network_of)
SKEP_STORED_FIELDS(StandaloneSpec, restart, restarts_max, auto_remove, stdin_once, exposed_ports,
                   as_given, network_of, port_ranges)
SKEP_STORED_FIELDS(StandaloneRecord, name, spec, image_id, anonymous_volumes, port_numbers, stage,
                   stopped_by_user, restarts, exit_code, oom_killed, error, created_at, started_at,
                   finished_at)
SKEP_STORED_FIELDS(StoredStandalone, record, container)
SKEP_STORED_FIELDS(StoredNetwork, name, handle, subnet, gateway, created_at, user_defined, internal,
                   attachable, labels, options, ip_range, auxiliary, driver, maker)
NLOHMANN_JSON_SERIALIZE_ENUM(VolumeStage, {{VolumeStage::intended, "intended"},
                                           {VolumeStage::made, "made"},
                                           {VolumeStage::leaving, "leaving"}})
SKEP_STORED_FIELDS(StoredVolume, driver, options, labels, created_at, stage, handle, path, owner,
                   holders, stopped, cluster, created_for_task_on, mark, data)

namespace {

using json = nlohmann::json;
using storage::Statement;
using storage::Text;

// Keeps the WAL index in memory shared by this process's connections. By default it is in a mapped
// file, where a full disk causes a bus error because a page can't be allocated.
constexpr const char* kVfs = "unix-excl";
// With these settings, only a WAL checkpoint waits for the disk. checkpoint() therefore runs on
// another thread: on the event loop, a slow disk could delay the node's heartbeats until the
// managers consider it down.
constexpr const char* kDbSettings =
    "PRAGMA busy_timeout=2000;"  // in ms; a dying daemon may still hold the file
    "PRAGMA journal_mode=WAL; PRAGMA synchronous=NORMAL; PRAGMA wal_autocheckpoint=0;";
constexpr uint64_t kDbFormat = 4;
// The same tables without the marks of core/data/marks.hpp. Such a file keeps its number until it gets its
// first mark, so that the node can go back to the old version while the new features are off.
constexpr uint64_t kUnmarkedFormat = 3;
constexpr const char* kSchema =
    "BEGIN; PRAGMA user_version=4;"
    "CREATE TABLE IF NOT EXISTS task(id TEXT PRIMARY KEY, task BLOB NOT NULL, spec BLOB NOT NULL,"
    " status BLOB NOT NULL, more TEXT NOT NULL) WITHOUT ROWID;"
    "CREATE TABLE IF NOT EXISTS standalone(id TEXT PRIMARY KEY, spec BLOB NOT NULL, more TEXT NOT "
    "NULL);"
    "CREATE TABLE IF NOT EXISTS network(id TEXT PRIMARY KEY, more TEXT NOT NULL) WITHOUT ROWID;"
    "CREATE TABLE IF NOT EXISTS counter(name TEXT PRIMARY KEY, value INTEGER) WITHOUT ROWID;"
    "CREATE TABLE IF NOT EXISTS volume(name TEXT PRIMARY KEY, more TEXT NOT NULL) WITHOUT ROWID;"
    "CREATE TABLE IF NOT EXISTS volume_driver(name TEXT PRIMARY KEY) WITHOUT ROWID;"
    "COMMIT;";
// next_generation() issues version numbers for the state that is sent to drivers. It reserves this
// many numbers with each write to the database.
constexpr int64_t kGenerationBlock = 1 << 20;

// Disk space preallocated for the WAL. It is enough for 2,000 writes, so that a node with a full
// disk can still stop its tasks and release its volumes.
constexpr off_t kReservedLogBytes = 8 << 20;

template <class Message, class Value>
std::string encoded(const Value& value) {
  Message message;
  codec::encode(value, &message);
  return message.SerializeAsString();
}

template <class Message>
auto decoded(std::string_view bytes) -> decltype(codec::decode(std::declval<Message>())) {
  Message message;
  if (!message.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) {
    return fail(ErrorKind::internal, "the stored bytes are damaged");
  }
  return codec::decode(message);
}

// Serializes a row's fields as JSON. Bytes that aren't valid UTF-8 are replaced.
std::string row_text(const json& fields) {
  return fields.dump(-1, ' ', false, json::error_handler_t::replace);
}

// Parses `fields` into `row`. Returns false if it isn't a JSON object or a field has a wrong type.
template <class Row>
bool read_fields(const json& fields, Row& row) {
  try {
    fields.get_to(row);
    return true;
  } catch (const json::exception&) {
    return false;
  }
}

Result<StoredVolume> read_volume(const Statement& row) {
  StoredVolume volume{.name = std::string(row.bytes(0))};
  json more = json::parse(row.bytes(1), nullptr, false);
  // The JSON library parses an unknown stage as the first enum value, so check by converting back.
  if (!read_fields(more, volume) || more["stage"] != json(volume.stage) || volume.driver.empty())
    return fail(ErrorKind::internal, "volume " + volume.name + " is damaged");
  return volume;
}

Result<StoredTask> decode_task(const Statement& row) {
  StoredTask task;
  if (!read_fields(json::parse(row.bytes(4), nullptr, false), task))
    return fail(ErrorKind::internal, "the stored text is damaged");
  const std::string assigned(row.bytes(1)), status(row.bytes(3));
  SKEP_TRY_ASSIGN(task.assigned.task,
                  decoded<proto::Task>(codec::convert_early_task(assigned).value_or(assigned)));
  SKEP_TRY_ASSIGN(model::TaskSpec spec, decoded<proto::TaskSpec>(row.bytes(2)));
  task.assigned.spec = std::make_shared<const model::TaskSpec>(std::move(spec));
  SKEP_TRY_ASSIGN(task.status,
                  decoded<proto::TaskStatus>(codec::convert_early_status(status).value_or(status)));
  return task;
}

Result<StoredTask> read_task(const Statement& row) {
  Result<StoredTask> task = decode_task(row);
  if (!task) return fail(task.error().within("task " + std::string(row.bytes(0))));
  return task;
}

Result<StoredStandalone> read_standalone(const Statement& row) {
  StoredStandalone standalone;
  const std::string id(row.bytes(0));
  Result<model::TaskSpec> spec = decoded<proto::TaskSpec>(row.bytes(1));
  if (!spec || !read_fields(json::parse(row.bytes(2), nullptr, false), standalone))
    return fail(ErrorKind::internal, "container " + id + " is damaged");
  standalone.record.id = id;
  standalone.record.spec.task = std::move(*spec);
  return standalone;
}

// Whether the network's row also needs to be saved in a backup file, in case agent.db is lost.
// Bridges need one. So does the ingress network: without its row, a starting skepd would close the
// published ports until a manager answers. Other overlays can be found again through the containers
// that use them. That doesn't work for other drivers, such as macvlan, because containers don't
// record a network's driver.
bool needs_copy(const StoredNetwork& network) {
  return network.user_defined || !network.driver.empty() || network.name == model::kBridgeNetwork ||
         network.name == drivers::kIngressScope;
}

Result<StoredNetwork> read_network(const Statement& row) {
  StoredNetwork network{.id = std::string(row.bytes(0))};
  if (!read_fields(json::parse(row.bytes(1), nullptr, false), network))
    return fail(ErrorKind::internal, "network " + network.id + " is damaged");
  return network;
}

Result<std::string> read_first_column(const Statement& row) {
  return std::string(row.bytes(0));
}

Result<int64_t> read_counter(const Statement& row) {
  return static_cast<int64_t>(row.number(0));
}

// Converts a SQLite error. Callers shouldn't retry, so all but a full disk become `internal`.
Error database_error(const Error& error) {
  const bool is_full = error.kind == ErrorKind::exhausted;
  return {is_full ? error.kind : ErrorKind::internal, "agent.db: " + error.message};
}

template <class Row>
Result<std::vector<Row>> read_all(storage::Connection& connection, std::string_view sql,
                                  Result<Row> (*read)(const Statement&)) {
  Result<Statement> rows = connection.prepare(sql);
  if (!rows) return fail(database_error(rows.error()));
  for (std::vector<Row> all;;) {
    const Result<bool> more = rows->next();
    if (!more) return fail(database_error(more.error()));
    if (!*more) return all;
    Result<Row> row = read(*rows);
    if (!row) return fail(database_error(row.error()));
    all.push_back(std::move(*row));
  }
}

Result<bool> has_unmarked_format(storage::Connection& connection) {
  SKEP_TRY_ASSIGN(Statement row, connection.prepare("PRAGMA user_version"));
  SKEP_TRY(row.next());
  return row.number(0) == kUnmarkedFormat;
}

Status set_up_database(storage::Connection& connection) {
  SKEP_TRY(connection.execute(kDbSettings));
  SKEP_TRY_ASSIGN(const bool is_unmarked, has_unmarked_format(connection));
  SKEP_TRY_ASSIGN(const bool is_new,
                  connection.needs_schema(is_unmarked ? kUnmarkedFormat : kDbFormat));
  return is_new ? connection.execute(kSchema) : Status();
}

// An older version would mount a volume whatever its mark says.
Status raise_format(storage::Connection& connection) {
  SKEP_TRY_ASSIGN(const bool is_unmarked, has_unmarked_format(connection));
  return is_unmarked ? connection.run("PRAGMA user_version=" + std::to_string(kDbFormat))
                     : Status();
}

}  // namespace

template <class... Values>
Status AgentDb::write(std::string_view sql, const Values&... values) {
  const Status written = connection_.run(sql, values...);
  return written ? written : fail(database_error(written.error()));
}

Result<std::unique_ptr<AgentDb>> AgentDb::open(const std::string& path) {
  // The file holds task environments and registry credentials, so only its owner may read it.
  if (const Descriptor file(::open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600));
      !file || ::fchmod(file.get(), 0600) != 0) {
    return fail(ErrorKind::unavailable, path + ": " + std::strerror(errno));
  }
  Result<storage::Connection> connection = storage::Connection::open(path, kVfs);
  const Status ready = connection ? set_up_database(*connection) : fail(connection.error());
  if (!ready) return fail(ready.error().within(path));
  SKEP_TRY(connection->take_over_checkpoints());  // keeps disk space reserved after skepd stops
  if (const Status reserved = connection->reserve_log(kReservedLogBytes); !reserved)
    base::log_info("agent", reserved.error().message);
  SKEP_TRY_ASSIGN(
      const std::vector<int64_t> counters,
      read_all(*connection, "SELECT value FROM counter WHERE name = 'generation'", read_counter));
  std::unique_ptr<AgentDb> db(new AgentDb(std::move(*connection), path));
  if (!counters.empty()) db->generation_ = counters.front();
  return db;
}

storage::Connection& AgentDb::idle_connection() {
  queue_.drain();
  return connection_;
}

Result<std::unique_ptr<AgentDb>> AgentDb::open_and_repair(const std::string& path) {
  Result<std::unique_ptr<AgentDb>> db = open(path);
  const Status intact = db ? (*db)->check_all_rows() : fail(db.error());
  if (!intact) {
    // A full disk, another process's lock or an unknown format doesn't mean the file is damaged.
    if (intact.error().kind != ErrorKind::internal) return fail(intact.error());
    base::log_error("agent", intact.error().message + "; the file is set aside as " + path +
                                 ".damaged, and the node finds its containers and volumes again");
    if (db) db->reset();
    const std::unique_ptr<storage::FileSystem> files = storage::machine_files();
    SKEP_TRY(files->rename(path, path + ".damaged"));
    SKEP_TRY(files->remove(path + "-wal"));
    SKEP_TRY_ASSIGN(db, open(path));
  }
  SKEP_TRY((*db)->merge_standalone_copies());
  SKEP_TRY((*db)->merge_network_copies());
  return db;
}

Status AgentDb::check_all_rows() {
  SKEP_TRY_ASSIGN(const std::vector<std::string> findings,
                  read_all(connection_, "PRAGMA integrity_check(1)", read_first_column));
  if (findings.at(0) != "ok") return fail(ErrorKind::internal, "agent.db: " + findings.at(0));
  SKEP_TRY(tasks());
  SKEP_TRY(standalone_containers());
  SKEP_TRY(networks());
  SKEP_TRY(volumes());
  return {};
}

// Each standalone container is stored as a row and in a backup file. This overwrites the older of
// the two with the newer. A backup file holds one line of JSON, followed by the spec.
Status AgentDb::merge_standalone_copies() {
  SKEP_TRY_ASSIGN(auto copies, standalone_copies_.load());
  for (const auto& [id, copy] : copies) {
    const size_t end = copy.find('\n');
    SKEP_TRY(
        write("INSERT INTO standalone VALUES(?1, ?2, ?3) ON CONFLICT(id) DO UPDATE SET spec = ?2, "
              "more = ?3"
              " WHERE json_extract(?3, '$.revision') > json_extract(more, '$.revision')",
              Text{id}, copy.substr(end + 1), Text{copy.substr(0, end)}));
  }
  SKEP_TRY_ASSIGN(Statement row,
                  connection_.prepare(
                      "SELECT id, spec, more, json_extract(more, '$.revision') FROM standalone"));
  while (true) {
    SKEP_TRY_ASSIGN(const bool has_row, row.next());
    if (!has_row) return {};
    const std::string id(row.bytes(0));
    const std::string copy = std::string(row.bytes(2)) + "\n" + std::string(row.bytes(1));
    if (copies[id] != copy) standalone_copies_.put(id, copy);
    revision_ = std::max(revision_, row.number(3));
  }
}

Status AgentDb::merge_network_copies() {
  SKEP_TRY_ASSIGN(const auto copies, network_copies_.load());
  for (const auto& [id, copy] : copies)
    SKEP_TRY(write("INSERT OR IGNORE INTO network VALUES(?, ?)", Text{id}, Text{copy}));
  networks_.reset();
  SKEP_TRY_ASSIGN(const std::vector<StoredNetwork> rows, networks());
  for (const StoredNetwork& row : rows) {
    if (needs_copy(row) && !copies.contains(row.id)) network_copies_.put(row.id, row_text(row));
  }
  return {};
}

boost::asio::awaitable<void> AgentDb::checkpoint(async::BlockingWork& disk) const {
  co_await queue_.caught_up();
  std::function<Status()> work = [path = path_]() -> Status {
    Result<storage::Connection> connection = storage::Connection::open(path, kVfs);
    const Status done = connection ? connection->checkpoint() : fail(connection.error());
    if (done || done.error().kind == ErrorKind::conflict) return {};
    return fail(ErrorKind::internal, path + ": " + done.error().message);
  };
  warn_on_error(co_await disk.run(std::move(work)));
}

Result<std::vector<StoredTask>> AgentDb::tasks() {
  return read_all(idle_connection(), "SELECT id, task, spec, status, more FROM task ORDER BY id",
                  read_task);
}

Status AgentDb::put(const StoredTask& task) {
  return queue_.submit([this, id = task.assigned.task.id.str(),
                        assigned = encoded<proto::Task>(task.assigned.task),
                        spec = encoded<proto::TaskSpec>(*task.assigned.spec),
                        status = encoded<proto::TaskStatus>(task.status), more = row_text(task)] {
    return write("INSERT OR REPLACE INTO task VALUES(?, ?, ?, ?, ?)", Text{id}, assigned, spec,
                 status, Text{more});
  });
}

Status AgentDb::put_status(model::TaskId id, const model::TaskStatus& status) {
  return queue_.submit([this, id, bytes = encoded<proto::TaskStatus>(status)] {
    return write("UPDATE task SET status = ? WHERE id = ?", bytes, Text{id.str()});
  });
}

Status AgentDb::remove(model::TaskId id) {
  return queue_.submit(
      [this, id] { return write("DELETE FROM task WHERE id = ?", Text{id.str()}); });
}

Result<std::vector<StoredStandalone>> AgentDb::standalone_containers() {
  return read_all(idle_connection(), "SELECT id, spec, more FROM standalone ORDER BY id",
                  read_standalone);
}

Status AgentDb::put(const StoredStandalone& standalone) {
  const std::string spec = encoded<proto::TaskSpec>(standalone.record.spec.task);
  json fields = standalone;
  fields["revision"] = ++revision_;
  const std::string more = row_text(fields);
  return queue_.submit([this, spec, more, id = standalone.record.id,
                        stage = standalone.record.stage]() -> Status {
    SKEP_TRY(
        write("INSERT OR REPLACE INTO standalone VALUES(?, ?, ?)", Text{id}, spec, Text{more}));
    // Also save the row to a backup file, but not in the stage `creating`, because a starting skepd
    // removes containers in that stage. If a full disk prevented later updates of the file, restoring
    // from it would remove a container that was fully created.
    if (stage != StandaloneStage::creating) standalone_copies_.put(id, more + "\n" + spec);
    return {};
  });
}

Status AgentDb::remove_standalone(const std::string& id) {
  return queue_.submit([this, id]() -> Status {
    SKEP_TRY(standalone_copies_.remove(id));
    return write("DELETE FROM standalone WHERE id = ?", Text{id});
  });
}

Result<std::vector<StoredNetwork>> AgentDb::networks() {
  if (!networks_) {
    SKEP_TRY_ASSIGN(const std::vector<StoredNetwork> rows,
                    read_all(idle_connection(), "SELECT id, more FROM network", read_network));
    networks_.emplace();
    for (const StoredNetwork& row : rows) networks_->emplace(row.id, row);
  }
  std::vector<StoredNetwork> all;
  for (const auto& [id, network] : *networks_) all.push_back(network);
  return all;
}

Status AgentDb::put(const StoredNetwork& network) {
  const Status written = queue_.submit([this, network, text = row_text(network)]() -> Status {
    SKEP_TRY(write("INSERT OR REPLACE INTO network VALUES(?, ?)", Text{network.id}, Text{text}));
    if (needs_copy(network)) network_copies_.put(network.id, text);
    return {};
  });
  if (written && networks_) networks_->insert_or_assign(network.id, network);
  return written;
}

Status AgentDb::remove_network(const std::string& id) {
  const Status removed = queue_.submit([this, id]() -> Status {
    SKEP_TRY(network_copies_.remove(id));
    return write("DELETE FROM network WHERE id = ?", Text{id});
  });
  if (removed && networks_) networks_->erase(id);
  return removed;
}

int64_t AgentDb::next_generation(int64_t above) {
  generation_ = std::max(generation_, above);
  if (generation_ < generation_reserved_) return ++generation_;
  generation_reserved_ = generation_ + kGenerationBlock;
  warn_on_error(queue_.submit([this, reserved = static_cast<uint64_t>(generation_reserved_)] {
    return write("INSERT OR REPLACE INTO counter VALUES('generation', ?)", reserved);
  }));
  return ++generation_;
}

Result<std::vector<StoredVolume>> AgentDb::volumes() {
  return read_all(idle_connection(), "SELECT name, more FROM volume ORDER BY name", read_volume);
}

Status AgentDb::put(const StoredVolume& volume) {
  const bool has_mark = volume.data != data::Mark();
  return queue_.submit([this, has_mark, name = volume.name, text = row_text(volume)]() -> Status {
    if (has_mark) SKEP_TRY(raise_format(connection_).map_error(database_error));
    return write("INSERT OR REPLACE INTO volume VALUES(?, ?)", Text{name}, Text{text});
  });
}

Status AgentDb::remove_volume(const std::string& name) {
  return queue_.submit(
      [this, name] { return write("DELETE FROM volume WHERE name = ?", Text{name}); });
}

std::vector<model::RemovedVolume> AgentDb::removed_volumes() const {
  Result<std::map<std::string, std::string>> lists = volume_lists_.load();
  if (!lists) base::log_warning("agent", lists.error().message);
  std::vector<model::RemovedVolume> volumes;
  if (!lists || !read_fields(json::parse((*lists)["removed"], nullptr, false), volumes)) return {};
  return volumes;
}

void AgentDb::put_removed_volumes(const std::vector<model::RemovedVolume>& volumes) {
  warn_on_error(queue_.submit([this, text = row_text(volumes)] {
    volume_lists_.put("removed", text);
    return Status();
  }));
}

Result<std::set<std::string>> AgentDb::volume_drivers() {
  SKEP_TRY_ASSIGN(const std::vector<std::string> names,
                  read_all(idle_connection(), "SELECT name FROM volume_driver", read_first_column));
  return std::set<std::string>(names.begin(), names.end());
}

Status AgentDb::put_volume_driver(const std::string& name) {
  return queue_.submit(
      [this, name] { return write("INSERT OR REPLACE INTO volume_driver VALUES(?)", Text{name}); });
}

// Returns the first line of a row's backup file. The checksum covers the format version, so a file
// in another format counts as damaged instead of being misread. These files have no marks.
static std::string checksum_line(const std::string& id, const std::string& row) {
  return os::sha256_hex(std::to_string(kUnmarkedFormat) + id + row) + "\n";
}

Result<std::map<std::string, std::string>> RowCopies::load() const {
  SKEP_TRY(base::make_folder(folder_, base::FolderMode::closed));
  SKEP_TRY_ASSIGN(const std::vector<std::string> ids, files_->list(folder_));
  std::map<std::string, std::string> rows;
  for (const std::string& id : ids) {
    const std::string text = os::read_or_empty(path(id));
    const std::string row = text.substr(text.find('\n') + 1);
    if (text.starts_with(checksum_line(id, row))) rows[id] = row;
  }
  return rows;
}

void RowCopies::put(const std::string& id, const std::string& row) const {
  const os::Result<> written = os::replace_file(path(id), checksum_line(id, row) + row,
                                                {.sync = false, .draft = path("new")});
  if (!written)
    base::log_warning("agent",
                      "the copy of " + id + " isn't updated: " + written.error().message());
}

}  // namespace skep::agent
