// Implements VolumeCapture with one skep-archive process for each volume (lib/archive/spool.hpp).
//
// Each volume has a CopyRecord for as long as it is mounted, so a crash resumes its containers as
// after any other copy. Once the staging copies are complete, the records go: the upload then keeps
// no volume from being used, moved or removed. A snapshot, if the driver has them, takes the place of a
// staging copy.
//
// A brief pause is ended by a coroutine of its own, so the limit holds whatever the disk, a driver or the
// client is waiting for.
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>
#include <list>

#include "core/rules/local_volumes.hpp"
#include "daemon/agent/copies/node_copies.hpp"
#include "daemon/agent/errors.hpp"
#include "daemon/base/async/spawn.hpp"

namespace skep::agent {
namespace {

// The volumes of replicas that share some of them may be more than one task has.
constexpr size_t kCapturedVolumesMax = 512;
// How long the client may take nothing. An upload over a slow link stalls for minutes at a time.
constexpr std::chrono::minutes kStallWhilePaused{15};
constexpr std::chrono::minutes kStallWhileRunning = std::chrono::hours(24);
// Leaves half a second of the promised ten for resuming the containers.
constexpr std::chrono::milliseconds kBriefPauseMax{9500};
// For work that begins by flushing the volume's disk.
constexpr ArchiveProcess::Patience kAfterFlush{ArchiveProcess::kFlushMax, ArchiveProcess::kStepMax};

}  // namespace

class NodeCopies::Capture final : public VolumeCapture {
 public:
  enum class Format : uint8_t { tar, tar_zstd };

  Capture(NodeCopies& copies, Format format)
      : copies_(copies), node_(copies.node_), format_(format) {}

  asio::awaitable<Result<CapturedVolume>> add(VolumeCopy copy) override {
    if (is_taken_) co_return fail(ErrorKind::invalid, "the capture is already taken");
    SKEP_CO_TRY_ASSIGN(CopyRecord* const record,
                       co_await copies_.begin_copy(copy, kCapturedVolumesMax));
    Part& part = parts_.emplace_back(node_.loop, std::move(copy), record);
    const Result<CapturedVolume> found = co_await prepare(part);
    if (found && part.is_ready) co_return found;
    co_await part.process.end();
    warn_on_error(co_await copies_.end_copy(*record));
    parts_.pop_back();
    co_return found;
  }

  asio::awaitable<Result<CapturedVolume>> stamp(VolumeCopy copy) override {
    SKEP_CO_TRY_ASSIGN(CopyRecord* const record,
                       co_await copies_.begin_copy(copy, kCapturedVolumesMax));
    Part part(node_.loop, std::move(copy), record);
    CapturedVolume found;
    const Status read = co_await async::catching(read_stamp(part, found));
    co_await part.process.end();
    warn_on_error(co_await copies_.end_copy(*record));
    SKEP_CO_TRY(read);
    co_return found;
  }

  asio::awaitable<Result<bool>> take() override {
    if (std::exchange(is_taken_, true))
      co_return fail(ErrorKind::invalid, "the capture is already taken");
    Status taken = co_await suspend();
    const auto is_brief = [](const Part& one) {
      return one.copy.users == VolumeUsers::pause_briefly;
    };
    if (taken && std::ranges::any_of(parts_, is_brief)) limiter_.start(limit_pause());
    if (taken) taken = co_await complete_copies();
    if (overrun_) taken = fail(*overrun_);
    if (!taken) {
      co_await end();
      co_return fail(taken.error());
    }
    SKEP_CO_TRY(co_await resume_if_done());
    for (Part& part : parts_) {
      if (part.snapshot && part.record && !holds_containers_)
        warn_on_error(co_await copies_.end_copy(*std::exchange(part.record, nullptr)));
    }
    co_return !holds_containers_;
  }

  asio::awaitable<Status> send(std::string name) override {
    if (overrun_) co_return fail(*overrun_);
    const auto part =
        std::ranges::find_if(parts_, [&](const Part& one) { return one.copy.volume.name == name; });
    if (!is_taken_ || part == parts_.end() || (!part->is_staged && !part->record))
      co_return fail(ErrorKind::invalid, "volume " + name + " can't be sent now");
    const archiver::Head request{.kind = archiver::Kind::data,
                                 .has_data = format_ == Format::tar_zstd};
    const ArchiveProcess::Patience patience{
        ArchiveProcess::kStepMax, holds_containers_ ? kStallWhilePaused : kStallWhileRunning};
    Status sent;
    if (part->snapshot && !part->is_read) sent = co_await open_snapshot(*part);
    if (sent) sent = co_await part->process.send(request, "");
    if (sent) sent = co_await part->process.send_to(part->copy, archiver::Kind::staged, patience);
    if (sent && part->snapshot) sent = co_await copies_.check_snapshot(*part->snapshot);
    part->is_read = true;
    if (overrun_) co_return fail(*overrun_);
    const Status resumed = co_await resume_if_done();
    co_return sent ? resumed : sent;
  }

  bool holds_containers() const override { return holds_containers_; }

  asio::awaitable<void> end() override {
    warn_on_error(co_await resume());
    for (Part& part : parts_) {
      co_await part.process.end();
      if (part.record) warn_on_error(co_await copies_.end_copy(*part.record));
      if (part.snapshot) co_await copies_.remove_snapshot(*part.snapshot);
    }
    parts_.clear();
  }

 private:
  struct Part {
    Part(const asio::any_io_executor& loop, VolumeCopy wish, CopyRecord* own)
        : copy(std::move(wish)), record(own), process(loop) {}
    bool is_live() const { return copy.users == VolumeUsers::ignore; }

    VolumeCopy copy;
    CopyRecord* record;  // null once the volume is unmounted
    ArchiveProcess process;
    bool is_ready = false;  // its first pass has ended
    bool is_staged = false;
    bool is_read = false;  // send() has been called
    bool has_snapshots = false;
    std::optional<BackupSnapshot> snapshot;
  };

  // Says in `found` what the part's name stands for. Mounts that, and returns its path; "" if it has no files.
  asio::awaitable<Result<std::string>> mount(Part& part, CapturedVolume& found) {
    using Type = CapturedVolume::Type;
    CopyRecord& record = *part.record;
    if (model::names_a_bind(record.volume)) {
      SKEP_CO_TRY_ASSIGN(const archiver::PathType type,
                         co_await copies_.locate(part.copy, record, archiver::PathType::missing));
      if (type == archiver::PathType::other) found.type = Type::special;
      if (record.part.empty()) co_return "";
    } else if (!record.of_cluster) {
      const Result<Volume> volume = node_.volumes.find(record.volume);
      if (!volume) co_return "";
      found.settings = {volume->name, volume->driver, volume->options, volume->labels};
    }
    found.type = record.part.empty() || record.part == "." ? Type::folder : Type::file;
    co_return co_await copies_.mount_for(part.copy, record, Access::read);
  }

  asio::awaitable<Status> read_stamp(Part& part, CapturedVolume& found) {
    SKEP_CO_TRY_ASSIGN(const std::string path, co_await mount(part, found));
    if (path.empty()) co_return Status();
    SKEP_CO_TRY(part.process.start(copies_.command("stamp", *part.record, path)));
    SKEP_CO_TRY(co_await part.process.send_to(part.copy, archiver::Kind::room, kAfterFlush));
    found.stamp = part.process.head().bytes;
    co_return Status();
  }

  asio::awaitable<Result<CapturedVolume>> prepare(Part& part) {
    CopyRecord& record = *part.record;
    CapturedVolume found;
    SKEP_CO_TRY_ASSIGN(const std::string path, co_await mount(part, found));
    if (path.empty()) co_return found;
    part.has_snapshots = co_await copies_.try_snapshot(record);
    if (part.has_snapshots) {
      const std::vector<std::string> measure = copies_.command("measure", record, path);
      VolumeCopy counting = part.copy;
      counting.while_wanted = std::identity();
      counting.progress = [&](VolumeSize size) {
        found.bytes = size.bytes;
        return part.copy.progress(size);
      };
      SKEP_CO_TRY(co_await copies_.send_files(counting, measure));
      found.is_staged = part.is_staged = part.is_ready = true;
      co_return found;
    }
    const std::string spool = part.is_live() ? "" : node_.options.data_dir;
    SKEP_CO_TRY(
        part.process.start({node_.options.archive_program, "capture", path, spool, record.part}));
    SKEP_CO_TRY(co_await part.process.send_to(part.copy, archiver::Kind::room, kAfterFlush));
    found.bytes = part.process.head().bytes;
    found.is_staged = part.is_staged = part.process.head().has_data;
    part.is_ready = true;
    co_return found;
  }

  // Takes the part's process through both passes, which copy nothing without a spool.
  asio::awaitable<Status> open_snapshot(Part& part) {
    SKEP_CO_TRY(
        part.process.start({node_.options.archive_program, "capture", part.snapshot->path, ""}));
    const archiver::Head commit{archiver::Kind::commit};
    SKEP_CO_TRY(co_await part.process.wait_for(archiver::Kind::room, ArchiveProcess::kFlushMax));
    SKEP_CO_TRY(co_await part.process.send(commit, ""));
    SKEP_CO_TRY(co_await part.process.wait_for(archiver::Kind::room, ArchiveProcess::kStepMax));
    co_return Status();
  }

  // A paused container can't stop cleanly, so those to stop come first.
  asio::awaitable<Status> suspend() {
    for (const VolumeUsers users :
         {VolumeUsers::stop, VolumeUsers::pause, VolumeUsers::pause_briefly}) {
      if (users == VolumeUsers::pause) paused_at_ = base::mono_time();
      for (Part& part : parts_) {
        if (part.copy.users != users) continue;
        holds_containers_ = true;
        node_.volumes.reserve(part.record->volume, part.record->holder);
        SKEP_CO_TRY(co_await copies_.suspend_users(part.copy, *part.record));
      }
    }
    suspended_at_ = node_.options.clock();
    co_return Status();
  }

  // Lets the containers run once the time of a brief pause is up. If none was waiting, the copy goes on, and
  // fails only if one starts before its end.
  asio::awaitable<void> limit_pause() {
    const base::MonoTime limit = paused_at_ + kBriefPauseMax;
    while (holds_containers_ && base::mono_time() < limit)
      co_await resuming_.changed_within(limit - base::mono_time());
    if (!holds_containers_) co_return;
    const auto holds_any = [](const Part& one) {
      return !one.record->paused.empty() || !one.record->stopped.empty();
    };
    const auto lacks_room = [](const Part& one) { return !one.is_live() && !one.is_staged; };
    if (std::ranges::any_of(parts_, holds_any)) {
      overrun_ = Error{ErrorKind::too_large,
                       std::string(std::ranges::any_of(parts_, lacks_room)
                                       ? "its node has no room for a staging copy, so "
                                       : "") +
                           "its containers would have to pause for over 10 s"};
    }
    warn_on_error(co_await let_go());
    if (!overrun_) co_return;
    for (Part& part : parts_) co_await part.process.end();
  }

  asio::awaitable<Status> complete_copies() {
    archiver::Head commit{archiver::Kind::commit};
    std::string mapped;
    if (holds_containers_ && !std::ranges::all_of(parts_, &Part::has_snapshots)) {
      ArchiveProcess scan(node_.loop);
      SKEP_CO_TRY(scan.start({node_.options.archive_program, "mapped", "", ""}));
      const auto found = co_await scan.wait_for(archiver::Kind::room, ArchiveProcess::kStepMax);
      co_await scan.end();
      SKEP_CO_TRY(found);
      commit.has_data = found->has_data;
      mapped = scan.payload();
    }
    const ArchiveProcess::Patience patience{ArchiveProcess::kStepMax, ArchiveProcess::kStepMax};
    for (Part& part : parts_) {
      if (part.has_snapshots) {
        SKEP_CO_TRY_ASSIGN(part.snapshot, co_await copies_.take_snapshot(part.record->volume,
                                                                         part.record->holder));
        continue;
      }
      SKEP_CO_TRY(co_await part.process.send(commit, mapped));
      SKEP_CO_TRY(co_await part.process.send_to(part.copy, archiver::Kind::room, patience));
      part.is_staged = part.process.head().has_data;
    }
    co_return Status();
  }

  // Resumes the containers once nothing is left to read from the volumes themselves. Fails if one has
  // run meanwhile, because the files are then not of one moment.
  asio::awaitable<Status> resume_if_done() {
    const auto is_done = [](const Part& one) {
      return one.is_live() || one.is_staged || one.is_read;
    };
    if (!holds_containers_ || !std::ranges::all_of(parts_, is_done)) co_return Status();
    Status all;
    for (const Part& part : parts_) {
      if (all && !part.is_live()) all = copies_.check_unused(part.record->volume, suspended_at_);
    }
    const Status resumed = co_await resume();
    for (Part& part : parts_) {
      if (part.is_live()) continue;
      if (!part.is_staged) co_await part.process.end();
      warn_on_error(co_await copies_.end_copy(*std::exchange(part.record, nullptr)));
    }
    co_return all ? resumed : all;
  }

  // Comes before the cleanup, which waits for drivers and for the disk.
  asio::awaitable<Status> resume() {
    if (!std::exchange(holds_containers_, false)) co_return Status();
    resuming_.notify();
    co_await limiter_.done();
    co_return co_await let_go();
  }

  // May be repeated.
  asio::awaitable<Status> let_go() {
    Status all;
    for (const Part& part : parts_) node_.volumes.unreserve(part.record->volume);
    for (Part& part : parts_) {
      if (const Status one = co_await copies_.resume_users(*part.record); !one) all = one;
    }
    co_return all;
  }

  NodeCopies& copies_;
  NodeContext& node_;
  const Format format_;
  std::list<Part> parts_;
  model::WallTime suspended_at_;
  base::MonoTime paused_at_;
  std::optional<Error> overrun_;  // a brief pause has ended before the copy
  async::Signal resuming_{node_.loop};
  async::CoroutineGroup limiter_{node_.loop};  // runs only while `holds_containers_`
  bool is_taken_ = false;
  bool holds_containers_ = false;
};

std::unique_ptr<VolumeCapture> NodeCopies::capture() {
  return std::make_unique<Capture>(*this, Capture::Format::tar);
}

asio::awaitable<Status> NodeCopies::read_in_use(VolumeCopy copy) {
  Capture capture(*this, Capture::Format::tar_zstd);
  const auto read = [&]() -> asio::awaitable<Status> {
    SKEP_CO_TRY_ASSIGN(const CapturedVolume found, co_await capture.add(copy));
    if (found.type == CapturedVolume::Type::missing || found.type == CapturedVolume::Type::special)
      co_return fail(ErrorKind::not_found, "no folder or file is there");
    SKEP_CO_TRY(co_await capture.take());
    co_return co_await capture.send(copy.volume.name);
  };
  const Status done = co_await async::catching(read());
  co_await capture.end();
  if (done || done.error().kind != ErrorKind::too_large) co_return done;
  co_return fail(ErrorKind::too_large,
                 done.error().message + "; allow that with --pause, or choose --stop or --live");
}

}  // namespace skep::agent
