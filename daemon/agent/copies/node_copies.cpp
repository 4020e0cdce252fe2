// Backs up and restores volumes. The file has three parts: transferring the data, pausing or
// stopping the containers that use the volume, and cleaning up afterwards.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/copies/node_copies.hpp"

#include <fmt/core.h>
#include <algorithm>
#include <fstream>
#include <nlohmann/json.hpp>

#include "core/base/text.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/rules/mounts.hpp"
#include "core/rules/project_folders.hpp"
#include "core/rules/volume_devices.hpp"
#include "daemon/agent/errors.hpp"
#include "daemon/agent/identity_text.hpp"
#include "daemon/agent/lifecycle/steps.hpp"
#include "daemon/agent/standalone/standalone_container.hpp"
#include "daemon/agent/volumes/volumes.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/async/spawn.hpp"
#include "daemon/base/log.hpp"
#include "daemon/storage/file_system.hpp"
#include "sdk/os/backoff.hpp"
#include "sdk/os/sha256.hpp"

namespace skep::agent {

NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(CopyRecord, volume, holder, of_cluster, created,
                                                staging, paused, stopped, part, folder, converting)

namespace {

constexpr size_t kVolumeCopiesMax = 16;  // each is a process
// How long to wait for a volume's previous backup or restore, which may just have been interrupted.
constexpr std::chrono::seconds kEarlierCopyWait{10};
// How long a backup or restore retries mounting a cluster volume. This node may mount it only after
// learning that the leader has reserved it for the operation (a hold), and the client's
// request may arrive before that news.
constexpr std::chrono::seconds kGrantWait{10};
constexpr std::chrono::milliseconds kGrantPoll{200};
constexpr int kRecoveryAttempts = 12;  // for over a minute, which lets drivers start after a boot
constexpr char kRecordSuffix[] = ".json";

bool excludes_users(VolumeUsers users) {
  return users >= VolumeUsers::refuse;
}

// Names the backup that a volume's files are from. So it neither precedes nor outlasts them.
const std::string kOriginMark = "skep.restored";

// Returns why the running container `user` prevents a backup or restore of its volume, as text to
// append to an error message. Returns null if the container is no obstacle.
const char* objection(VolumeUsers rule, const Container& user) {
  switch (rule) {
    case VolumeUsers::ignore:
    case VolumeUsers::pause_briefly:
    case VolumeUsers::pause:
      break;
    case VolumeUsers::refuse_standalone:
      return user.standalone ? ", which is no task and can't move: stop it first" : nullptr;
    case VolumeUsers::refuse:
      return ": stop it first, as `restore --stop` does";
    case VolumeUsers::stop:
      if (!user.standalone) return ", a task, which only a manager can stop: run this on a manager";
      if (user.standalone->spec.auto_remove)
        return ", which a stop would remove, because of its --rm";
  }
  return nullptr;
}

// Gives a volume the labels and the mark of its new files, just before those take the place of the old.
Status mark_restored(const VolumeCopy& copy, StoredVolume& row) {
  data::Mark mark = data::accepted(mark_of(row));
  if (copy.move) {
    SKEP_TRY(data::may_overwrite(row.name, mark_of(row), *copy.move));
    mark = {copy.move->id, copy.move->epoch, data::Mark::State::spare};
    row.labels = copy.volume.labels;
  }
  row.labels.erase(kOriginMark);
  set_mark(row, std::move(mark));
  return {};
}

Status check_room(const VolumeSize& needs, const archiver::Head& room) {
  const auto lacks = [](uint64_t wanted, uint64_t free, const char* unit) {
    return fail(
        ErrorKind::exhausted,
        fmt::format("there is no room for it: it needs {}{}, and {} are free", wanted, unit, free));
  };
  if (needs.bytes > room.bytes) return lacks((needs.bytes >> 20) + 1, room.bytes >> 20, " MiB");
  if (needs.files > room.files) return lacks(needs.files, room.files, " inodes");
  return {};
}

}  // namespace

asio::awaitable<Result<CopyRecord*>> NodeCopies::begin_copy(const VolumeCopy& copy,
                                                            size_t records_max) {
  const std::string& name = copy.volume.name;
  SKEP_CO_TRY(model::validate_data_name(name));
  SKEP_CO_TRY_ASSIGN(const std::string holder, copy.lease.empty() ? random_hex_id() : copy.lease);
  const base::MonoTime limit = base::mono_time() + kEarlierCopyWait;
  while (records_.contains(name) || records_.size() >= records_max) {
    if (base::mono_time() >= limit)
      co_return fail(
          ErrorKind::busy,
          "volume " + name +
              ": another copy is in progress, or is being cleaned up; try again when it has ended");
    co_await ended_.changed_within(limit - base::mono_time());
  }
  co_return &(records_[name] = CopyRecord{name, holder, !copy.lease.empty()});
}

asio::awaitable<Status> NodeCopies::end_copy(CopyRecord& record) {
  const Status ended = co_await recover(record);
  if (ended) {
    forget(record.volume);
  } else {
    node_.background.start(recover_later(record));
  }
  co_return ended;
}

asio::awaitable<Status> NodeCopies::run(VolumeCopy copy) {
  const std::string name = copy.volume.name;
  const auto runs = [](const auto& user) { return user->state == ContainerState::running; };
  if (copy.users == VolumeUsers::pause_briefly && copy.action == VolumeCopy::Action::backup &&
      std::ranges::any_of(users_of(name), runs)) {
    const Status captured = co_await read_in_use(std::move(copy));
    co_return captured ? captured : fail(captured.error().within("volume " + name));
  }
  SKEP_CO_TRY_ASSIGN(CopyRecord* const record, co_await begin_copy(copy, kVolumeCopiesMax));
  if (excludes_users(copy.users)) node_.volumes.reserve(name, record->holder);
  const bool reads =
      copy.action == VolumeCopy::Action::measure || copy.action == VolumeCopy::Action::backup;
  std::optional<BackupSnapshot> snapshot;
  asio::awaitable<Status> work = reads ? read(copy, *record, snapshot) : write(copy, *record);
  Status done = co_await async::catching(std::move(work));
  const bool names_volume = record->mount_failed;
  const Status ended = co_await end_copy(*record);
  if (snapshot) {
    const std::vector<std::string> pack = command("pack", CopyRecord(), snapshot->path);
    if (done) done = co_await async::catching(send_files(copy, pack));
    if (done) done = co_await check_snapshot(*snapshot);
    co_await remove_snapshot(*snapshot);
  }
  if (!done && names_volume) co_return done;
  if (!done) co_return fail(done.error().within("volume " + name));
  if (!ended) co_return fail(ended.error().within("after volume " + name + " was copied"));
  co_return Status();
}

std::vector<std::string> NodeCopies::command(const char* action, const CopyRecord& record,
                                             const std::string& path) const {
  return {node_.options.archive_program, action, path, record.holder, record.part};
}

asio::awaitable<Result<std::pair<archiver::Head, std::string>>> NodeCopies::resolve(
    std::string path) {
  const std::vector<std::string> words = {node_.options.archive_program, "locate", path, ""};
  SKEP_CO_TRY_ASSIGN(const ArchiverReply found, co_await ask_archiver(words, archiver::Kind::room));
  co_return std::pair(found.head, found.payload);
}

std::string NodeCopies::folder_of(const std::string& name) const {
  if (model::names_a_bind(name)) return model::clean_path(name);
  const Result<Volume> volume = node_.volumes.find(name);
  return volume ? model::bound_folder({volume->driver, volume->options}) : "";
}

asio::awaitable<Result<std::pair<archiver::Head, std::string>>> NodeCopies::admit(
    const VolumeCopy& copy, std::string given, Access access) {
  SKEP_CO_TRY_ASSIGN(const auto resolved, co_await resolve(given));
  const auto& [found, path] = resolved;
  if (model::is_in_folder(node_.options.data_dir, path))
    co_return fail(ErrorKind::denied, "it contains skep's own data");
  // A container may have put a link into its bind, to have another folder read or replaced.
  std::string outer = given;
  const auto widen = [&](const std::string& folder) {
    if (model::names_a_bind(folder) && model::is_in_folder(outer, model::clean_path(folder)))
      outer = model::clean_path(folder);
  };
  widen(copy.outer_bind);
  for (const auto& container : node_.table.list()) {
    for (const ContainerMount& mount : container->mounts) {
      if (!mount.read_only)
        widen(folder_of(mount.type == model::MountType::bind ? mount.source : mount.name));
    }
  }
  if (path != given && outer != given) {
    SKEP_CO_TRY_ASSIGN(const auto top, co_await resolve(outer));
    if (path != model::clean_path(top.second + "/" + given.substr(outer.size())))
      co_return fail(ErrorKind::denied,
                     "its path has a symbolic link in " + outer +
                         ", which a container may have made; mount the link's target instead");
  }
  if (access == Access::write && found.has_data)
    co_return fail(ErrorKind::precondition,
                   "another file system is mounted inside it; unmount that, or restore with --as");
  co_return resolved;
}

asio::awaitable<Result<archiver::PathType>> NodeCopies::locate(const VolumeCopy& copy,
                                                               CopyRecord& record,
                                                               archiver::PathType wanted) {
  using enum archiver::PathType;
  SKEP_CO_TRY_ASSIGN(
      const auto resolved,
      co_await admit(copy, record.volume, wanted == missing ? Access::read : Access::write));
  const auto& [found, path] = resolved;
  const archiver::PathType type = found.type == missing ? wanted : found.type;
  const size_t slash = path.rfind('/');
  if (type == folder || type == file) {
    record.folder = type == folder ? path : path.substr(0, std::max<size_t>(slash, 1));
    record.part = type == folder ? "." : path.substr(slash + 1);
  }
  co_return found.type;
}

asio::awaitable<Status> NodeCopies::read(const VolumeCopy& copy, CopyRecord& record,
                                         std::optional<BackupSnapshot>& snapshot) {
  if (model::names_a_bind(record.volume)) {
    SKEP_CO_TRY(co_await locate(copy, record, archiver::PathType::missing));
    if (record.part.empty()) co_return fail(ErrorKind::not_found, "no folder or file is there");
  } else if (copy.lease.empty()) {
    SKEP_CO_TRY(node_.volumes.find(record.volume));  // mounting would make it
  }
  SKEP_CO_TRY_ASSIGN(const std::string path, co_await mount_for(copy, record, Access::read));
  const bool is_backup = copy.action == VolumeCopy::Action::backup;
  bool has_snapshots =
      is_backup && copy.users != VolumeUsers::stop && copy.users != VolumeUsers::refuse;
  if (has_snapshots) has_snapshots = co_await try_snapshot(record);
  // No container ran when a backup with `pause_briefly` came here. One that starts is not kept waiting.
  const bool is_brief = copy.users == VolumeUsers::pause_briefly;
  if (!is_brief) SKEP_CO_TRY(co_await suspend_users(copy, record));
  const model::WallTime since = node_.options.clock();
  if (has_snapshots) {
    SKEP_CO_TRY_ASSIGN(snapshot, co_await take_snapshot(record.volume, record.holder));
  } else {
    const char* action = copy.action == VolumeCopy::Action::measure ? "measure" : "pack";
    SKEP_CO_TRY(co_await send_files(copy, command(action, record, path)));
  }
  const Status unused = check_unused(record.volume, since);
  if (!unused && is_brief && is_backup && !has_snapshots)
    co_return fail(ErrorKind::conflict, unused.error().message + "; try again, or use --pause");
  co_return excludes_users(copy.users) ? unused : Status();
}

asio::awaitable<Status> NodeCopies::send_files(const VolumeCopy& copy,
                                               std::vector<std::string> command) {
  const ArchiveProcess::Patience patience{ArchiveProcess::kStepMax, ArchiveProcess::kStepMax};
  ArchiveProcess process(node_.loop);
  Status done = process.start(std::move(command));
  if (done)
    done = co_await copy.while_wanted(process.send_to(copy, archiver::Kind::done, patience));
  co_await process.end();
  co_return done;
}

asio::awaitable<Status> NodeCopies::write(const VolumeCopy& copy, CopyRecord& record) {
  SKEP_CO_TRY_ASSIGN(const std::string path, co_await prepare_target(copy, record));
  if (copy.action == VolumeCopy::Action::check && copy.users == VolumeUsers::stop)
    co_return Status();
  SKEP_CO_TRY(co_await suspend_users(copy, record));
  if (copy.action == VolumeCopy::Action::check) co_return Status();
  const model::WallTime since = node_.options.clock();
  record.staging = true;
  SKEP_CO_TRY(co_await save(record));
  const char* action = copy.move ? "verify" : copy.plain ? "unpack-plain" : "unpack";
  ArchiveProcess process(node_.loop);
  const bool is_edit = copy.upload.find('\n') != copy.upload.npos;
  const std::vector<std::string> edit = {node_.options.archive_program, "edit", path, copy.upload};
  Status done = process.start(is_edit ? edit : command(action, record, path));
  if (done) done = co_await copy.while_wanted(process.stage(copy.source));
  if (done) done = check_unused(record.volume, since);
  const bool has_labels = !model::names_a_bind(record.volume);
  const auto mark = [&copy](StoredVolume& row) { return mark_restored(copy, row); };
  if (done && has_labels) done = co_await node_.volumes.edit(record.volume, mark);
  if (done) done = co_await process.commit(is_edit ? std::string() : copy.upload);
  co_await process.end();
  if (done) record.created = record.staging = false;
  if (done && has_labels) done = co_await node_.volumes.accept(record.volume);
  if (done && has_labels && copy.volume.labels.contains(kOriginMark))
    done = co_await node_.volumes.set_label(record.volume, kOriginMark,
                                            copy.volume.labels.at(kOriginMark));
  co_return done;
}

asio::awaitable<Result<std::string>> NodeCopies::prepare_target(const VolumeCopy& copy,
                                                                CopyRecord& record) {
  bool may_replace = copy.replace;
  if (model::names_a_bind(record.volume)) {
    using enum archiver::PathType;
    const archiver::PathType wanted = copy.is_file ? file : folder;
    SKEP_CO_TRY_ASSIGN(const archiver::PathType found, co_await locate(copy, record, wanted));
    if (found != missing && found != wanted)
      co_return fail(ErrorKind::precondition, std::string("it isn't a ") +
                                                  (copy.is_file ? "file" : "folder") +
                                                  ", as in the archive; move it away");
    if (found == missing && copy.action == VolumeCopy::Action::check) co_return record.folder;
    SKEP_CO_TRY(
        co_await ask_archiver(command("create", record, record.folder), archiver::Kind::done));
  } else if (copy.lease.empty()) {
    record.created = !node_.volumes.find(record.volume);
    if (record.created) SKEP_CO_TRY(co_await save(record));
    auto wanted = copy.volume;
    wanted.labels.erase(kOriginMark);
    // The archive replaces the files, and the snapshot that the volume once began with may be gone.
    if (const auto driver = node_.volumes.driver_set().find(wanted.driver);
        driver && (*driver)->snapshots == drivers::SnapshotSupport::sends)
      wanted.options.erase("from");
    // A plain volume must be restored on a node without btrfs too.
    if (wanted.driver == model::kSnapshotVolumeDriver && wanted.options.empty())
      wanted.preferred_driver =
          std::exchange(wanted.driver, std::string(model::kLocalVolumeDriver));
    SKEP_CO_TRY_ASSIGN(const Volume volume, co_await node_.volumes.find_or_create(wanted));
    if (copy.move && volume.options != wanted.options)
      co_return fail(ErrorKind::conflict, "it exists there with other options: remove that first");
    if (copy.move) {
      SKEP_CO_TRY_ASSIGN(may_replace, co_await may_move_onto(copy, volume));
    } else {
      // The move would leave the restored files behind.
      SKEP_CO_TRY(data::check_not_held(volume.name, node_.options.hostname, volume.data));
    }
  }
  SKEP_CO_TRY_ASSIGN(const std::string path, co_await mount_for(copy, record, Access::write));
  SKEP_CO_TRY_ASSIGN(const archiver::Head room, co_await tidy(record, path));
  if (room.has_data && !may_replace) {
    co_return fail(ErrorKind::conflict, copy.move ? "it has data there: remove that volume first"
                                                  : "it has data: use --replace to delete that");
  }
  SKEP_CO_TRY(check_room(copy.needs, room));
  co_return path;
}

asio::awaitable<Result<bool>> NodeCopies::may_move_onto(const VolumeCopy& copy, Volume volume) {
  SKEP_CO_TRY_ASSIGN(const bool is_spare,
                     data::may_overwrite(volume.name, volume.data, *copy.move));
  if (is_spare || !copy.replaces_upload || !volume.labels.contains(model::kStackFolderLabel))
    co_return is_spare;
  co_return co_await snapshots().is_unwritten(volume.name);
}

asio::awaitable<Result<std::string>> NodeCopies::mount_for(const VolumeCopy& copy,
                                                           CopyRecord& record, Access access) {
  const std::string folder = folder_of(record.volume);
  if (!folder.empty() && !model::names_a_bind(record.volume))
    SKEP_CO_TRY(co_await admit(copy, folder, access));
  co_return co_await mount(record, access);
}

asio::awaitable<Result<std::string>> NodeCopies::mount(CopyRecord& record, Access access) {
  if (model::names_a_bind(record.volume)) co_return record.folder;
  model::Mount wanted;
  wanted.type = record.of_cluster ? model::MountType::cluster : model::MountType::volume;
  wanted.source = record.volume;
  wanted.read_only = access == Access::read;
  const base::MonoTime limit = base::mono_time() + kGrantWait;
  while (true) {
    const Result<PublishedVolume> volume = co_await node_.volumes.publish(record.holder, wanted);
    if (volume) co_return volume->path;
    const bool may_come = record.of_cluster && volume.error().kind == ErrorKind::busy;
    record.mount_failed = !may_come || base::mono_time() > limit;
    if (record.mount_failed) co_return fail(volume.error());
    co_await async::sleep_for(kGrantPoll);
  }
}

asio::awaitable<Result<archiver::Head>> NodeCopies::tidy(const CopyRecord& record,
                                                         std::string path) {
  SKEP_CO_TRY_ASSIGN(const ArchiverReply room,
                     co_await ask_archiver(command("tidy", record, path), archiver::Kind::room));
  co_return room.head;
}

asio::awaitable<Result<std::string>> NodeCopies::conflicts(std::string volume, std::string order,
                                                           std::string list) {
  return find_conflicts(node_, std::move(volume), std::move(order), std::move(list));
}

asio::awaitable<Status> NodeCopies::mark(std::string volume, data::Order order) {
  const auto obey = [&](StoredVolume& row) -> Status {
    SKEP_TRY_ASSIGN(const data::Mark mark, data::obey(volume, mark_of(row), order));
    for (const auto& user : users_of(volume)) {
      if (mark.state != data::Mark::State::live && user->has_process())
        return fail(ErrorKind::conflict,
                    "volume " + volume + " is in use by " + user->name + ": stop it first");
    }
    if (mark.state == data::Mark::State::spare) row.labels.erase(kMovedHereLabel);
    set_mark(row, mark);
    return {};
  };
  co_return co_await node_.volumes.edit(volume, obey);
}

asio::awaitable<Status> NodeCopies::remove(std::string volume, data::Order order) {
  const std::vector<std::string> names = {volume};
  const auto work = [&] {
    return node_.volumes.erase_on_order(volume, order, has_stopped_on(node_));
  };
  co_return co_await snapshots().exclusively(names, work);
}

// --- pausing and stopping the containers that use the volume

std::vector<std::shared_ptr<const Container>> NodeCopies::users_of(
    const std::string& volume) const {
  std::vector<std::shared_ptr<const Container>> users = node_.table.list();
  const std::string folder = folder_of(volume);
  const auto uses = [&](const ContainerMount& mount) {
    if (mount.name == volume) return true;
    // A bind of a folder above it doesn't count, or an agent that binds / would use everything.
    return !folder.empty() &&
           model::is_in_folder(
               folder_of(mount.type == model::MountType::bind ? mount.source : mount.name), folder);
  };
  std::erase_if(users, [&](const auto& row) { return std::ranges::none_of(row->mounts, uses); });
  return users;
}

asio::awaitable<Status> NodeCopies::suspend_users(const VolumeCopy& copy, CopyRecord& record) {
  std::set<std::string> ids;
  for (const auto& user : users_of(record.volume)) {
    const bool paused = user->state == ContainerState::paused;
    if (!paused && user->state != ContainerState::running) continue;
    if (const char* why = objection(copy.users, *user))
      co_return fail(ErrorKind::conflict, "it is in use by " + user->name + why);
    if (paused && copy.users != VolumeUsers::stop) continue;
    ids.insert(user->id);
  }
  if (ids.empty() || copy.users == VolumeUsers::ignore ||
      copy.users == VolumeUsers::refuse_standalone)
    co_return Status();
  (copy.users == VolumeUsers::stop ? record.stopped : record.paused) = ids;
  SKEP_CO_TRY(co_await save(record));
  for (const std::string& id : record.paused) SKEP_CO_TRY(co_await set_paused(id, /*paused=*/true));
  for (const std::string& id : record.stopped)
    SKEP_CO_TRY(co_await set_stopped(id, /*stopped=*/true));
  co_return Status();
}

Status NodeCopies::check_unused(const std::string& volume, model::WallTime since) const {
  for (const auto& user : users_of(volume)) {
    const bool ran = user->finished_at > since && user->finished_at <= node_.options.clock();
    if (ran || user->state == ContainerState::running)
      return fail(ErrorKind::conflict, user->name + " has used it during the copy");
  }
  return {};
}

// set_paused() and set_stopped() succeed for a container that has ended or is gone.
asio::awaitable<Status> NodeCopies::set_paused(std::string id, bool paused) {
  constexpr std::chrono::seconds kExecWaitMax{5};  // an exec that takes longer may then fail
  if (paused) {
    node_.table.change(id, [](Container& one) { one.is_paused_for_copy = true; });
    const auto is_quiet = [](const Container& one) { return one.execs_starting <= 0; };
    co_await node_.table.wait_until(id, is_quiet, kExecWaitMax);
  }
  const Status done = co_await node_.runtime.pause(id, paused);
  const std::shared_ptr<const Container> row = node_.table.get(id);
  if (!row) co_return Status();
  if (!done && !says_no_process(done.error())) co_return fail(done.error().within(row->name));
  if (done && row->state == (paused ? ContainerState::running : ContainerState::paused)) {
    node_.table.change(id, [paused](Container& one) {
      one.state = paused ? ContainerState::paused : ContainerState::running;
    });
    node_.table.publish(*row, paused ? "pause" : "unpause", {});
  }
  if (!paused) node_.table.change(id, [](Container& one) { one.is_paused_for_copy = false; });
  co_return Status();
}

asio::awaitable<Status> NodeCopies::set_stopped(std::string id, bool stopped) {
  const Result<StandaloneContainer*> owner = standalone_.owner(id);
  if (!owner) co_return Status();
  const std::string name = (*owner)->record().name;
  asio::awaitable<Result<bool>> change = stopped ? (*owner)->stop({}) : (*owner)->start();
  const Result<bool> done = co_await std::move(change);
  co_return done ? Status() : fail(done.error().within("container " + name));
}

// --- cleaning up after a backup or restore

// Saves a record of what must be undone if skepd dies during a backup or restore, such as which
// containers were paused. If the disk is full, a backup's record goes to `run_folder_`, which is in
// memory. A reboot loses that record, but a backup changes no files, so nothing is left to undo by
// then.
asio::awaitable<Status> NodeCopies::save(CopyRecord record) {
  const std::string name = os::sha256_hex(record.volume) + kRecordSuffix;
  return node_.disk.run(
      [record, path = folder_ + name, in_memory = run_folder_ + name]() -> Status {
        const std::unique_ptr<storage::FileSystem> files = storage::machine_files();
        const bool changes_files = record.created || record.staging || record.converting;
        if (changes_files || !record.paused.empty() || !record.stopped.empty()) {
          const std::string text = nlohmann::json(record).dump();
          const Status saved = storage::replace_file(*files, path, text);
          if (!saved && saved.error().kind == ErrorKind::exhausted && !changes_files)
            return storage::replace_file(*files, in_memory, text);
          SKEP_TRY(saved);
        } else {
          SKEP_TRY(files->remove(path));
          SKEP_TRY(files->sync_folder(storage::folder_of(path)));
        }
        return files->remove(in_memory);
      });
}

Status NodeCopies::load() {
  for (const std::string& folder : {run_folder_, folder_}) {
    SKEP_TRY_ASSIGN(const std::vector<std::string> names, storage::machine_files()->list(folder));
    for (const std::string& name : names) {
      if (!name.ends_with(kRecordSuffix)) continue;
      try {
        const auto record = nlohmann::json::parse(std::ifstream(folder + name)).get<CopyRecord>();
        node_.volumes.reserve(record.volume, record.holder);
        records_[record.volume] = record;
      } catch (const nlohmann::json::exception& damaged) {
        base::log_error("agent", folder + name + ": " + damaged.what());
      }
    }
  }
  return {};
}

void NodeCopies::begin() {
  for (auto at = records_.begin(); at != records_.end();)  // each erases its own record
    node_.background.start(recover_later(at++->second));
  node_.background.start(remove_old_snapshots());
}

asio::awaitable<Status> NodeCopies::recover(CopyRecord& record) {
  if (record.converting) SKEP_CO_TRY(co_await settle_conversion(record));
  SKEP_CO_TRY(co_await recover_files(record));
  node_.volumes.unreserve(record.volume);
  SKEP_CO_TRY(co_await resume_users(record));  // before the release, which would empty a tmpfs
  SKEP_CO_TRY(co_await node_.volumes.release(record.holder));
  co_return co_await save(record);
}

asio::awaitable<Status> NodeCopies::recover_files(CopyRecord& record) {
  if (record.staging && model::names_a_bind(record.volume))
    SKEP_CO_TRY(co_await tidy(record, record.folder));
  const Result<Volume> volume = node_.volumes.find(record.volume);
  // Cleaning up requires the volume to be mounted. A local volume is simply mounted again. A
  // cluster volume must still be mounted for this backup or restore: it can't be mounted again once
  // the operation's reservation of it (a hold) has ended.
  const bool reachable = volume && (!record.of_cluster || volume->holders.contains(record.holder));
  if ((record.staging || record.created) && reachable) {
    std::string path = volume->path;
    if (!record.of_cluster) {
      SKEP_CO_TRY_ASSIGN(path, co_await mount(record, Access::write));
    }
    SKEP_CO_TRY_ASSIGN(const archiver::Head room, co_await tidy(record, path));
    if (record.created && !room.has_data) {
      SKEP_CO_TRY(co_await node_.volumes.release(record.holder));
      SKEP_CO_TRY(co_await node_.volumes.erase(record.volume));
    }
  }
  record.staging = record.created = false;
  co_return Status();
}

// Resumes the containers that were paused or stopped for a volume's backup or restore. If one fails
// to resume, the others are still tried.
asio::awaitable<Status> NodeCopies::resume_users(CopyRecord& record) {
  Status all;
  for (std::set<std::string>* ids : {&record.paused, &record.stopped}) {
    for (const std::string& id : std::set(*ids)) {
      asio::awaitable<Status> resuming = ids == &record.paused ? set_paused(id, /*paused=*/false)
                                                               : set_stopped(id, /*stopped=*/false);
      const Status resumed = co_await std::move(resuming);
      if (resumed) ids->erase(id);
      if (!resumed) all = resumed;
    }
  }
  co_return all;
}

asio::awaitable<void> NodeCopies::recover_later(CopyRecord& record) {
  Backoff backoff(node_.options.retry_first, node_.options.retry_max);
  Status done = co_await recover(record);
  // Keep retrying without a limit while any container is still paused for this backup or restore,
  // because a user can't unpause a task's container by hand.
  for (int attempt = 1; !done && (attempt < kRecoveryAttempts || !record.paused.empty());
       ++attempt) {
    if (attempt == kRecoveryAttempts)
      warn_on_error(done, "still can't resume the containers of volume " + record.volume);
    co_await async::sleep_for(backoff.next());
    done = co_await recover(record);
  }
  if (!done) {
    base::log_error("agent", "can't clean up after a copy of volume " + record.volume +
                                 " until skepd's next start: " + done.error().message);
  }
  forget(record.volume);
}

void NodeCopies::forget(std::string volume) {
  node_.volumes.unreserve(volume);
  records_.erase(volume);
  ended_.notify();
}

std::set<std::string> NodeCopies::holders() const {
  std::set<std::string> all;
  for (const auto& [volume, record] : records_) all.insert(record.holder);
  return all;
}

}  // namespace skep::agent
