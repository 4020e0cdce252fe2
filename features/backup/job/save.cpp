// Carries out a SavePlan, moment by moment, and then saves the state and the stored images.
//
// A run may take hours, so the plan is fetched again as it goes: tasks change, and volumes move. A
// volume that fails doesn't stop the others. A repository that is full or gone ends the run.
// SPDX-License-Identifier: Apache-2.0
#include <fmt/core.h>

#include <algorithm>
#include <filesystem>
#include <future>
#include <list>
#include <thread>

#include "cli/client/volume_data.hpp"
#include "cli/clock.hpp"
#include "cli/commands/commands.hpp"
#include "cli/commands/task_rows.hpp"
#include "cli/values.hpp"
#include "core/base/printable.hpp"
#include "core/base/text.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/rules/mounts.hpp"
#include "core/rules/volume_devices.hpp"
#include "features/backup/job/capture.hpp"
#include "features/backup/job/repository.hpp"
#include "features/backup/job/small_copies.hpp"
#include "features/backup/job/stamps.hpp"
#include "features/backup/job/standalone.hpp"
#include "features/backup/json.hpp"
#include "features/backup/rules/state.hpp"
#include "lib/os_error.hpp"

namespace skep::backup {
namespace {

using Clock = cli::Deadline::clock;

constexpr std::chrono::hours kCommandTimeMax{1};
constexpr size_t kCommandOutputBytes = 200;  // of its end, for the user
// How long a command waits for its task to start, as during an update.
constexpr std::chrono::minutes kTaskStartWaitMax{2};
constexpr std::chrono::seconds kPlanAgeMax{2}, kCatalogAgeMax{30};
// A link that breaks gets this many tries for each snapshot, and this long to come back.
constexpr int kUploadTriesMax = 3;
constexpr std::chrono::minutes kLinkWaitMax{2}, kScheduledLinkWaitMax{35};
constexpr std::chrono::seconds kLinkPoll{5};
constexpr std::chrono::minutes kStallWhileStopped{15};  // as long as a node lets containers wait
constexpr size_t kPausesMax = 500, kNotesMax = 100;

// Runs `command` with the shell of its task's container.
Status run_command(const cli::Daemon& daemon, const Command& command, cli::Deadline deadline) {
  const Json exec = {
      {"Cmd", {"sh", "-c", command.text}}, {"AttachStdout", true}, {"AttachStderr", true}};
  SKEP_TRY_ASSIGN(const Json made,
                  daemon.post("/containers/" + command.task.str() + "/exec", exec));
  const std::string path = "/exec/" + cli::url_escape(cli::text_at(made, "/Id"));
  SKEP_TRY_ASSIGN(cli::Connection connection, cli::hijack(daemon, path + "/start", "{}"));
  std::string output;
  cli::FramedStream frames;
  while (true) {
    SKEP_TRY(frames.feed(std::exchange(connection.received(), ""),
                         [&](cli::OutputStream, std::string_view bytes) { output += bytes; }));
    output.erase(0, output.size() - std::min(output.size(), kCommandOutputBytes));
    if (connection.has_ended()) break;
    const Status advanced = connection.advance(deadline);
    if (Clock::now() >= deadline)
      return fail(ErrorKind::deadline, "its command didn't end within an hour");
    SKEP_TRY(advanced);
  }
  SKEP_TRY_ASSIGN(const Json ended, daemon.get(path + "/json"));
  const Json& code = cli::value_at(ended, "/ExitCode");
  if (!code.is_number()) return fail(ErrorKind::unavailable, "the connection to its command broke");
  if (code == 0) return {};
  // The output may hold secrets, so it isn't part of the failure, which every role can read.
  SKEP_TRY_ASSIGN(const Json task, daemon.get("/tasks/" + command.task.str()));
  SKEP_TRY_ASSIGN(const model::Redactor redactor, cli::passwords_around(daemon, task, {}));
  for (const std::string& line : model::split(redactor(output), '\n')) {
    if (!line.empty()) tell("  | " + line);
  }
  return fail(ErrorKind::unavailable, "its command exited with " + cli::compact(code));
}

// A node ignores a mount's options if it has a volume of that name, which then isn't the share.
Status check_is_share(const Item& item, const CaptureNote& found) {
  const auto identity = [](const model::VolumeDriverConfig& driver) {
    const bool is_local = model::volume_driver_name(driver.name) == model::kLocalVolumeDriver;
    return std::pair(is_local, model::share_address(driver));
  };
  if (item.kind != Item::Kind::shared || !item.driver ||
      identity(*item.driver) == identity(found.driver))
    return {};
  return fail(ErrorKind::conflict,
              "the node that reads it has another volume of that name; remove that with `skep "
              "volume rm`");
}

// A step while its moment is being saved.
struct Reading {
  Step step;
  std::string name;  // on its node
  Capture* capture = nullptr;
  std::optional<cli::VolumeLease> lease{};
  uint64_t bytes = 0;
  Copy copy{};
  bool is_staged = false;
  bool limits_pause = false;  // its node does
  bool is_ready = false;      // its first pass is done, and nothing has failed
  CaptureRequest request{};
  uint64_t stamp = 0;         // from before its first pass
  bool is_unchanged = false;  // `copy` is an earlier one, and it has no first pass
};

// Fails if a volume that no label asks for could keep containers waiting for long. A node limits its own
// pauses, but not the stop of a task.
Status check_is_brief(const std::list<Reading>& readings) {
  const bool stops = std::ranges::any_of(
      readings, [](const Reading& one) { return one.step.item.method == Method::stop; });
  for (const Reading& one : readings) {
    if (!one.is_ready || !one.step.is_unasked) continue;
    if (!one.limits_pause)
      return fail(ErrorKind::precondition,
                  "its node can't limit a pause; upgrade it, or set the label skep.backup");
    if (stops && !one.is_staged)
      return fail(
          ErrorKind::exhausted,
          "its node has no room for a staging copy; free some, or set the label skep.backup");
  }
  return {};
}

class BackupRun {
 public:
  explicit BackupRun(const Work& work) : work_(work) {}

  Result<JobReport> make() {
    if (work_.job.stack.empty()) {
      SKEP_TRY_ASSIGN(standalone_notes_, record_standalone_volumes(work_.daemon));
    }
    SKEP_TRY(fetch_plan());
    for (const Moment& moment : plan_.moments) {
      for (const Step& step : moment.steps) names_.insert(step.item.name);
    }
    for (std::optional<Moment> moment;;) {
      if (Clock::now() - fetched_at_ > kPlanAgeMax) SKEP_TRY(fetch_plan());
      if (!(moment = next_moment())) SKEP_TRY(fetch_plan());
      if (!moment && !(moment = next_moment())) break;
      SKEP_TRY(save_moment(*moment));
      if (small_.is_full()) SKEP_TRY(save_small_copies());
    }
    SKEP_TRY(save_small_copies());
    return conclude();
  }

 private:
  // Volumes that have appeared since the run began are left to the next one, so that it ends.
  Status fetch_plan() {
    const bool is_first = fetched_at_ == Clock::time_point();
    const std::string path = kBackupsPath + (is_first ? "/plan?first=1" : "/plan");
    SKEP_TRY_ASSIGN(plan_, work_.daemon.get(path).and_then(&decode<SavePlan>));
    fetched_at_ = Clock::now();
    if (!work_.job.stack.empty()) keep_stack(plan_, work_.job.stack);
    for (Moment& moment : plan_.moments) {
      std::erase_if(moment.steps, [&](const Step& step) {
        return !is_first && !names_.contains(step.item.name);
      });
    }
    return {};
  }

  std::optional<Moment> next_moment() const {
    const auto found = std::ranges::find_if(plan_.moments, [&](const Moment& moment) {
      return std::ranges::any_of(
          moment.steps, [&](const Step& step) { return !outcomes_.contains(step.item.key()); });
    });
    return found == plan_.moments.end() ? std::nullopt : std::optional(*found);
  }

  // Replaces `step` by its present form. Returns false if its item is no longer in the plan.
  Result<bool> refresh(Step& step) {
    SKEP_TRY(fetch_plan());
    for (const Moment& moment : plan_.moments) {
      for (const Step& now : moment.steps) {
        if (now.item.key() != step.item.key()) continue;
        step = now;
        return true;
      }
    }
    return false;
  }

  static Outcome failure_of(const Error& error) {
    return {.why = model::printable(cli::ellipsis(error.message, 1000))};
  }

  void note_failure(Reading& reading, const Error& error) {
    reading.is_ready = reading.is_unchanged = false;
    outcomes_[reading.step.item.key()] = failure_of(error);
  }

  // A stack whose commands hang delays the others' backup by one time limit, not by one for each task.
  Status run_unless_hanging(const Command& command) {
    const std::string& stack = command.owner;
    if (hanging_.contains(stack))
      return fail(ErrorKind::deadline,
                  "another command of " + stack + " didn't end within an hour");
    const cli::Deadline limit = cli::deadline_after(kCommandTimeMax);
    const Status ran = run_command(work_.daemon, command, limit);
    if (!ran && Clock::now() >= limit) hanging_.insert(stack);
    return ran;
  }

  Status run_commands(Reading& reading) {
    const Step& step = reading.step;
    if (!step.obstacle.empty()) return fail(ErrorKind::unavailable, step.obstacle);
    for (const Command& command : step.commands) {
      tell_progress(step.item.title() + ": running its command");
      const auto [known, is_new] = commands_.try_emplace(command);
      if (is_new) known->second = {run_unless_hanging(command), cli::now()};
      reading.copy.dumped_at = known->second.second;
      if (const Status& ran = known->second.first; !ran) return ran;
    }
    return {};
  }

  // Runs the step's commands. Waits a while for their tasks, and tries once more if an update has
  // stopped a task during its command.
  Status prepare(Reading& reading) {
    Step& step = reading.step;
    const cli::Deadline limit =
        start_limits_.try_emplace(step.item.services(), cli::deadline_after(kTaskStartWaitMax))
            .first->second;
    for (bool is_last_try = false;;) {
      const Status ran = run_commands(reading);
      const bool waits = step.may_clear && Clock::now() < limit;
      if (ran || (!waits && (!step.obstacle.empty() || std::exchange(is_last_try, true))))
        return ran;
      if (waits) {
        tell_progress(step.item.title() + ": waiting for its task to start");
        std::this_thread::sleep_for(std::chrono::seconds(1));
      }
      SKEP_TRY_ASSIGN(const bool is_planned, refresh(step));
      if (!is_planned) return ran;
    }
  }

  Result<cli::VolumeLease> lease_of(const Step& step) const {
    return cli::VolumeLease::take(work_.daemon, {.volumes = {step.item.name},
                                                 .node = step.reader ? step.reader.str() : "",
                                                 .purpose = "a backup",
                                                 .stops_users = step.item.method == Method::stop});
  }

  // Stamps the item, and takes its earlier copy if that is as good as a new one. A program that is stopped for its
  // backups may have more to write then.
  CaptureNote find_unchanged(Reading& reading) const {
    const Item& item = reading.step.item;
    if (item.kind != Item::Kind::local || item.method == Method::stop) return {};
    const CaptureNote found = reading.capture->stamp(reading.request, item.title());
    reading.stamp = found.stamp;
    const Copy* earlier = stamps_.find(item.key(), found.stamp);
    reading.is_unchanged = earlier && catalog_.get() && may_reuse(*earlier, *catalog_.get());
    if (!reading.is_unchanged) return found;
    reading.copy = {earlier->snapshot, earlier->file, earlier->run,
                    earlier->bytes,    cli::now(),    reading.copy.dumped_at};
    return found;
  }

  // Whether the earlier copies still fit, now that the moment of the other volumes is taken. If not, forgets them.
  bool confirm_unchanged(std::list<Reading>& readings) {
    const bool all_fit = std::ranges::all_of(readings, [](const Reading& one) {
      return !one.is_unchanged ||
             one.capture->stamp(one.request, one.step.item.title()).stamp == one.stamp;
    });
    for (Reading& one : readings) {
      if (!all_fit) stamps_.forget(one.step.item.key());
    }
    return all_fit;
  }

  // Has the step's node mount the item, and make the first pass.
  Status add(Reading& reading, std::map<model::NodeId, Capture>& captures) {
    Step& step = reading.step;
    const Item& item = step.item;
    model::NodeId node = step.reader;
    if (item.kind == Item::Kind::cluster) {
      SKEP_TRY_ASSIGN(reading.lease, lease_of(step));
      SKEP_TRY_ASSIGN(const std::string id, reading.lease->wait());
      node = model::NodeId::parse(id).value_or(model::NodeId());
    }
    CaptureNote found;
    if (node && step.is_mounted_anew) {
      reading.name = fmt::format("skep-backup-{:016x}", model::fnv1a(item.key()));
      SKEP_TRY(work_.daemon.on_node(node.str())
                   .post("/volumes/create",
                         Json{{"Name", reading.name}, {"DriverOpts", item.driver->options}}));
    }
    if (node) {
      if (!captures.contains(node)) {
        SKEP_TRY_ASSIGN(Capture capture, Capture::open(work_, node, waited_[node]));
        captures.emplace(node, std::move(capture));
      }
      reading.capture = &captures.at(node);
      reading.request = {CaptureRequest::Op::add,
                         reading.name,
                         reading.lease ? reading.lease->id() : "",
                         item.method,
                         step.outer_bind,
                         step.may_be_absent ? model::DataId() : item.data,
                         step.epoch,
                         step.is_unasked};
      found = find_unchanged(reading);
      if (!reading.is_unchanged) {
        SKEP_TRY_ASSIGN(found, reading.capture->add(reading.request, item.title()));
      }
    }
    if (found.type == CaptureNote::Type::missing || found.type == CaptureNote::Type::special) {
      const bool is_special =
          found.type == CaptureNote::Type::special && model::names_a_bind(item.name);
      outcomes_[item.key()] = {is_special ? Outcome::Kind::no_data : Outcome::Kind::absent};
      return {};
    }
    SKEP_TRY(check_is_share(item, found));
    note_settings(found.driver, found.labels, reading.copy);
    reading.copy.is_file = found.type == CaptureNote::Type::file;
    if (reading.is_unchanged) return {};
    reading.bytes = found.bytes;
    reading.is_staged = found.is_staged;
    reading.limits_pause = found.is_brief;
    reading.copy.lacked_room = item.method != Method::live && !found.is_staged;
    reading.is_ready = true;
    return {};
  }

  // Stops the tasks that must stop, and has the nodes take the moment. Returns whether all containers
  // may run again.
  Result<bool> take(std::list<Reading>& readings) {
    std::set<Capture*> captures;
    for (Reading& one : readings) {
      if (!one.is_ready) continue;
      captures.insert(one.capture);
      if (one.step.item.method != Method::stop || one.lease) continue;
      SKEP_TRY_ASSIGN(one.lease, lease_of(one.step));
      SKEP_TRY(one.lease->wait());
    }
    for (Reading& one : readings) one.copy.time = cli::now();
    bool is_staged = true;
    for (Capture* capture : captures) {
      SKEP_TRY_ASSIGN(const bool has_resumed, capture->take());
      is_staged &= has_resumed;
    }
    return is_staged;
  }

  // Fails if a lease has ended before, because its tasks may then have run during the copy.
  static Status end_leases(std::list<Reading>& readings, Method from) {
    Status all;
    for (Reading& one : readings) {
      if (!one.lease || one.step.item.method < from) continue;
      if (const Status ended = std::exchange(one.lease, std::nullopt)->end(); !ended) all = ended;
    }
    return all;
  }

  // Calls `save`, and again if the link to the repository has broken and come back. Sets `fatal_` if
  // the repository is full or gone. `may_repeat` tells whether the failure may be restic's.
  template <class Save>
  auto insist(const Save& save, const std::function<bool()>& may_repeat) -> decltype(save()) {
    for (int tries = 1;; ++tries) {
      auto saved = save();
      if (saved || !may_repeat()) return saved;
      const ErrorKind kind = saved.error().kind;
      Status reached = kind == ErrorKind::unavailable ? work_.restic.reach() : fail(saved.error());
      const auto is_passing = [&] {
        return !reached && kind == ErrorKind::unavailable &&
               (reached.error().kind == ErrorKind::deadline || reached.error().kind == kind);
      };
      const auto wait = work_.job.is_scheduled ? kScheduledLinkWaitMax : kLinkWaitMax;
      for (const cli::Deadline end = cli::deadline_after(wait); is_passing() && Clock::now() < end;
           reached = work_.restic.reach()) {
        tell_progress("Waiting for the repository");
        std::this_thread::sleep_for(kLinkPoll);
      }
      if (!reached) fatal_ = reached;
      if (!reached || tries == kUploadTriesMax) return saved;
      tell("Trying again after: " + saved.error().message);
    }
  }

  // `can_repeat`: its node can send it twice.
  Status upload(Reading& reading, bool can_repeat) {
    const std::string title = reading.step.item.title();
    const bool is_small = reading.bytes <= SmallCopies::kVolumeBytesMax;
    const bool is_reusable = !is_small && reading.stamp != 0;
    reading.copy.run = is_reusable ? fmt::format("{}-{}", run_, ++reusable_count_) : run_;
    const auto [file, words] = volume_words(work_, reading.copy.run, reading.step.item.name);
    reading.copy.file = file;
    const bool holds_tasks = reading.lease && reading.step.item.method == Method::stop;
    bool node_has_failed = false;
    const auto produce = [&](const Restic::Write& write) {
      uint64_t sent = 0;
      Status written;
      const Restic::Write count = [&](std::string_view bytes) {
        tell_progress(title + ": uploading, " + share_text(sent += bytes.size(), reading.bytes));
        const auto pass = [&] { return write(bytes); };
        return written = holds_tasks ? reading.lease->during(pass, kStallWhileStopped) : pass();
      };
      const Status done = reading.capture->send(reading.name, title, count);
      node_has_failed = !done && written;
      return done;
    };
    if (is_small && can_repeat) {
      const Result<uint64_t> bytes = small_.add(file, produce);
      if (bytes) reading.copy.bytes = *bytes;
      if (bytes || bytes.error().kind != ErrorKind::too_large) return bytes.map([](uint64_t) {});
    }
    const auto save = [&, words = words] { return work_.restic.save(words, produce); };
    SKEP_TRY_ASSIGN(const Restic::Saved saved, insist(save, [&] { return !node_has_failed; }));
    reading.copy.snapshot = saved.snapshot;
    reading.copy.bytes = saved.bytes;
    report(title, saved);
    return {};
  }

  // Gives a snapshot to the copies that lack one. An error ends the run.
  Status save_small_copies() {
    if (small_.is_empty()) return {};
    tell_progress("Saving the small volumes");
    const auto save = [&] { return work_.restic.save(small_.words(work_, run_)); };
    const Result<Restic::Saved> saved = insist(save, [] { return true; });
    small_.clear();
    for (auto& [key, outcome] : outcomes_) {
      if (outcome.kind != Outcome::Kind::saved || !outcome.copy.snapshot.empty()) continue;
      if (!saved) {
        outcome = failure_of(saved.error());
        continue;
      }
      outcome.copy.snapshot = saved->snapshot;
      tell(fmt::format("Saved {} ({}).", saved_steps_.at(key).item.title(),
                       cli::format_decimal_bytes(outcome.copy.bytes)));
    }
    return fatal_;
  }

  static void report(const std::string& what, const Restic::Saved& saved) {
    tell(fmt::format("Saved {} ({}, {} new).", what, cli::format_decimal_bytes(saved.bytes),
                     cli::format_decimal_bytes(saved.new_bytes)));
  }

  void note_pause(const Moment& moment, Clock::time_point since) {
    const model::Nanoseconds length = Clock::now() - since;
    for (const std::string& service : moment.services)
      pauses_[service] = std::max(pauses_[service], length);
  }

  // Takes the moment, and uploads the readings that are ready. An error is one of the whole moment.
  // Returns false, with nothing uploaded, if a volume that was unchanged has changed meanwhile.
  Result<bool> take_and_upload(const Moment& moment, std::list<Reading>& readings,
                               std::optional<Clock::time_point> stopped_since) {
    SKEP_TRY(check_is_brief(readings));
    const bool is_brief = std::ranges::any_of(readings, &Reading::limits_pause);
    const auto lacks_room = [](const Reading& one) { return one.is_ready && one.copy.lacked_room; };
    const std::string long_pause = "WARNING: the node has no room for a staging copy of " +
                                   moment.steps[0].item.title() +
                                   ", so its users wait for the whole upload";
    const bool was_told = !is_brief && std::ranges::any_of(readings, lacks_room);
    if (was_told) {
      tell(long_pause);
      SKEP_TRY(work_.restic.run({"cat", "config"}));  // waits for a lock while the containers run
    }
    const Clock::time_point since = stopped_since.value_or(Clock::now());
    SKEP_TRY_ASSIGN(const bool is_staged, take(readings));
    if (is_staged) SKEP_TRY(end_leases(readings, Method::pause));
    if (is_staged) note_pause(moment, since);
    if (!confirm_unchanged(readings)) return false;
    if (!is_staged && !was_told && !is_brief) tell(long_pause);
    Status first_error;
    for (Reading& one : readings) {
      if (!one.is_ready || !fatal_) continue;
      one.copy.lacked_room = !is_staged && !is_brief;
      const Status saved = upload(one, /*can_repeat=*/is_staged);
      if (!saved) note_failure(one, saved.error());
      if (first_error) first_error = saved;
    }
    if (!is_staged) note_pause(moment, since);
    SKEP_TRY(end_leases(readings, Method::none));
    // Without a staging copy, only the last volume's answer says that no container ran in between.
    if (!is_staged) SKEP_TRY(first_error);
    return true;
  }

  // Gives each step of the moment an outcome. An error ends the run.
  Status save_moment(const Moment& moment) {
    std::list<Reading> readings;
    std::map<model::NodeId, Capture> captures;
    std::optional<Clock::time_point> stopped_since;
    for (const Step& step : moment.steps) {
      Reading& one = readings.emplace_back(Reading{step, step.item.name});
      // A cluster volume has one lease, so its tasks stop before the first pass.
      const bool stops_now =
          step.item.kind == Item::Kind::cluster && step.item.method == Method::stop;
      if (stops_now || !step.commands.empty()) SKEP_TRY(reached_.get());
      if (stops_now && !stopped_since) stopped_since = Clock::now();
      const Status added = prepare(one).and_then([&] { return add(one, captures); });
      if (!added) note_failure(one, added.error());
    }
    SKEP_TRY(reached_.get());  // nothing is paused for a repository that is gone
    const Result<bool> saved = std::ranges::any_of(readings, &Reading::is_ready)
                                   ? take_and_upload(moment, readings, stopped_since)
                                   : true;
    captures.clear();
    const bool is_outdated = saved && !*saved;
    for (Reading& one : readings) {
      if (!is_outdated && (one.is_ready || one.is_unchanged))
        saved ? note_success(one) : note_failure(one, saved.error());
      if (one.name != one.step.item.name) remove_borrowed_volume(one);
    }
    // The limit of the pause was for the whole moment. What a label asks for gets a try without it.
    Moment asked = moment;
    std::erase_if(asked.steps, [](const Step& step) { return step.is_unasked; });
    const bool has_second_try =
        !saved && !asked.steps.empty() && asked.steps.size() < moment.steps.size();
    if (!fatal_ || (!is_outdated && !has_second_try)) return fatal_;
    // A lease that has lapsed is gone as well.
    std::ignore = end_leases(readings, Method::none);
    return save_moment(is_outdated ? moment : asked);
  }

  void note_success(const Reading& reading) {
    const Item& item = reading.step.item;
    outcomes_[item.key()] = {Outcome::Kind::saved, reading.copy};
    saved_steps_.insert_or_assign(item.key(), reading.step);
    reused_.erase(item.key());
    if (reading.is_unchanged) {
      reused_.insert(item.key());
      tell(fmt::format("Saved {} ({}, unchanged).", item.title(),
                       cli::format_decimal_bytes(reading.copy.bytes)));
    } else if (reading.copy.run != run_) {
      stamps_.add({item.key(), reading.stamp, reading.copy});
    }
  }

  // Another cluster's user may have deleted a reused copy during a long run.
  Status check_reused() {
    if (reused_.empty() || Clock::now() - begun_at_ < kCatalogAgeMax) return {};
    SKEP_TRY_ASSIGN(const Catalog catalog,
                    insist([&] { return read_catalog(work_.restic); }, [] { return true; }));
    for (const std::string& key : reused_) {
      if (!may_reuse(outcomes_.at(key).copy, catalog))
        outcomes_[key] = {
            .why = "its earlier copy was deleted or damaged meanwhile; run the backup again"};
    }
    return {};
  }

  // This deletes no data of a share. The node needs a moment to see that the capture has ended.
  void remove_borrowed_volume(const Reading& reading) const {
    const cli::Daemon node = work_.daemon.on_node(reading.step.reader.str());
    Result<Json> removed = node.del("/volumes/" + reading.name);
    for (const cli::Deadline end = cli::deadline_after(std::chrono::seconds(10));
         !removed && removed.error().kind == ErrorKind::conflict && Clock::now() < end;
         removed = node.del("/volumes/" + reading.name))
      std::this_thread::sleep_for(std::chrono::milliseconds(100));
    if (!removed && removed.error().kind != ErrorKind::not_found)
      tell("WARNING: " + removed.error().message);
  }

  // Returns the folders of the stored images that this manager has in full.
  Result<Restic::Words> image_folders(Manifest& manifest) const {
    SKEP_TRY_ASSIGN(const Json images, work_.daemon.get("/skep/v1/images"));
    if (::symlink((work_.job.data_dir + "/stored-images").c_str(), "images") != 0)
      return fail_errno("can't link the stored images");
    std::set<std::string> folders;
    for (const Json& image : images) {
      const std::string folder =
          "images/" + model::split(cli::text_at(image, "/Digest"), ':').back();
      std::error_code error;
      uint64_t bytes = 0;
      for (std::filesystem::directory_iterator file(folder, error), end; !error && file != end;) {
        bytes += file->file_size(error);
        if (!error) file.increment(error);
      }
      if (error || std::cmp_less(bytes, cli::integer_at(image, "/Size"))) {
        manifest.failures.push_back(
            {"image " + cli::text_at(image, "/Name"), "this manager has no whole copy of it yet"});
      } else {
        folders.insert(folder);
      }
    }
    return Restic::Words(folders.begin(), folders.end());
  }

  // Returns a note for each volume on `node` that ends with its container, such as that of an
  // image's VOLUME, unless its service's label leaves it out. The managers don't know these volumes.
  // `mounts` has one of each service's recorded mounts, by the service's name.
  Result<std::set<std::string>> passing_volumes(
      model::NodeId node, std::map<std::string, model::ServiceMount> mounts) const {
    const cli::Daemon daemon = work_.daemon.on_node(node.str());
    SKEP_TRY_ASSIGN(const std::string filter,
                    cli::filters_value({"label=com.docker.volume.anonymous"}));
    SKEP_TRY_ASSIGN(const Json volumes, daemon.get("/volumes?filters=" + filter));
    std::set<std::string> anonymous, notes;
    for (const Json& volume : cli::array_at(volumes, "/Volumes"))
      anonymous.insert(cli::text_at(volume, "/Name"));
    if (anonymous.empty()) return notes;
    SKEP_TRY_ASSIGN(const Json containers, daemon.get("/containers/json"));
    for (const Json& container : containers) {
      const auto own =
          mounts.find(cli::text_at(container, "/Labels/com.docker.swarm.service.name"));
      for (const Json& mount : cli::array_at(container, "/Mounts")) {
        const std::string name = cli::text_at(mount, "/Name");
        if (own == mounts.end() || !anonymous.contains(name) || names_.contains(name)) continue;
        own->second.target =
            cli::ellipsis(model::printable(cli::text_at(mount, "/Destination")), 200);
        if (choice_of(own->second, name).method != Method::off)
          notes.insert(own->second.target + " of service " + own->first +
                       " isn't saved, because it ends with its task; mount a named volume there");
      }
    }
    return notes;
  }

  void note_passing_volumes(Manifest& manifest) const {
    std::map<model::NodeId, std::map<std::string, model::ServiceMount>> services;
    for (const Entry& entry : manifest.entries) {
      if (!entry.item.node || !is_of_run(entry.copy, run_)) continue;
      for (const model::ServiceMount& mount : entry.item.mounts)
        services[entry.item.node].emplace(mount.service, mount);
    }
    std::set<std::string> notes;
    for (const std::string& note : standalone_notes_) {
      if (notes.size() < kNotesMax) notes.insert(note);
    }
    for (const auto& [node, mounts] : services) {
      Result<std::set<std::string>> found = passing_volumes(node, mounts);
      if (!found) {
        found = std::set{"can't list the anonymous volumes of node " + node.str() + ": " +
                         cli::ellipsis(model::printable(found.error().message), 200)};
      }
      for (const std::string& note : *found) {
        if (notes.size() < kNotesMax) notes.insert(note);
      }
    }
    manifest.notes.insert(manifest.notes.end(), notes.begin(), notes.end());
  }

  JobReport report_of(const Manifest& manifest, const Listed& backup) const {
    JobReport report{.run = model::BackupRun{.backup = backup.id,
                                             .complete = backup.complete,
                                             .bytes = backup.bytes},
                     .copies = copies_in(manifest)};
    for (const auto& [service, length] : pauses_) {
      tell(fmt::format("Service {} was paused for {:.2f} s.", service, length.count() / 1e9));
      if (report.pauses.size() < kPausesMax) report.pauses.push_back({service, length});
    }
    for (const Moment& moment : plan_.moments) {
      for (const Step& step : moment.steps) {
        const Outcome::Kind kind = outcomes_.at(step.item.key()).kind;
        const Item place{.name = step.item.name, .node = step.item.node, .data = step.item.data};
        if (place.node && kind == Outcome::Kind::absent && is_missed(step, manifest))
          report.gone.push_back(place);
      }
    }
    for (const std::string& note : manifest.notes) tell("Note: " + note + ".");
    for (const std::string& name : plan_.uncovered) tell(uncovered_text(name));
    std::string failures;
    for (const Failure& one : manifest.failures) {
      tell("Can't save " + one.what + ": " + one.why);
      model::append_item(failures, "; ", one.what + ": " + one.why);
    }
    if (!failures.empty())
      report.failure = "backup " + backup.id + " is partial; it has no new copy of " + failures;
    return report;
  }

  // A service may have started or stopped since its volume was read. The copy has the dump of then.
  void recall_dumps() {
    for (Moment& moment : plan_.moments) {
      for (Step& step : moment.steps) {
        const auto read = saved_steps_.find(step.item.key());
        if (read == saved_steps_.end()) continue;
        step.commands = read->second.commands;
        step.has_old_dump = read->second.has_old_dump;
        step.needs_dump = read->second.needs_dump;
      }
    }
  }

  Result<JobReport> conclude() {
    recall_dumps();
    SKEP_TRY(reached_.get());
    SKEP_TRY(check_reused());
    stamps_.store();
    tell_progress("Saving the cluster's state");
    SKEP_TRY(cli::download_snapshot(work_.daemon, Json{{"plain", true}}, "cluster.snapshot"));
    Result<Catalog> catalog = catalog_.get();
    if (!catalog) catalog = insist([&] { return read_catalog(work_.restic); }, [] { return true; });
    SKEP_TRY(catalog);
    SKEP_TRY_ASSIGN(const Manifest previous,
                    work_.job.stack.empty() && needs_previous(plan_, outcomes_)
                        ? newest_manifest(work_, *catalog)
                        : Result<Manifest>(Manifest()));
    Manifest manifest = make_manifest(plan_, outcomes_, previous);
    manifest.cluster = work_.job.cluster;
    manifest.time = cli::now();
    note_passing_volumes(manifest);
    if (!catalog->damage_marks.empty())
      manifest.failures.push_back({"data that is in damaged blocks", kDamageAdvice});
    SKEP_TRY_ASSIGN(Restic::Words paths, image_folders(manifest));
    const size_t images = paths.size();
    paths.push_back("cluster.snapshot");
    const auto write = [&] { return write_backup(work_, run_, manifest, paths); };
    SKEP_TRY_ASSIGN(const auto written, insist(write, [] { return true; }));
    report(fmt::format("the cluster's state and {} stored image{}", images, images == 1 ? "" : "s"),
           written.second);
    JobReport report = report_of(manifest, written.first);
    catalog->backups.push_back(written.first);
    // A backup may have been pinned during the run, so the list is read again before any goes.
    Status pruned;
    if (has_garbage(work_, *catalog)) {
      catalog = read_catalog(work_.restic);
      pruned = catalog ? apply_retention(work_, *catalog) : fail(catalog.error());
    }
    if (!pruned && report.failure.empty()) {
      report.failure = "backup " + written.first.id +
                       " is complete, but old ones weren't deleted: " + pruned.error().message;
    }
    keep_reserve(work_);
    return report;
  }

  const Work& work_;
  const std::string run_ = std::to_string(cli::now().unix_ns);
  const Clock::time_point begun_at_ = Clock::now();
  // Each start of restic takes half a second for its key, so these run beside the first pass. Usually the first
  // answers the others too.
  const std::shared_future<std::optional<Catalog>> first_look_ =
      std::async(std::launch::async, [this] { return try_catalog(work_.restic); });
  const std::shared_future<Status> reached_ = std::async(
      std::launch::async,
      [this, look = first_look_] { return look.get() ? Status() : work_.restic.reach(); });
  const std::shared_future<Result<Catalog>> catalog_ =
      std::async(std::launch::async, [this, look = first_look_, reached = reached_] {
        return look.get() ? *look.get()
                          : reached.get().and_then([&] { return read_catalog(work_.restic); });
      });
  Stamps stamps_{work_};
  SmallCopies small_;
  std::set<std::string> reused_;  // by Item::key()
  uint64_t reusable_count_ = 0;
  SavePlan plan_;
  Clock::time_point fetched_at_;
  std::set<std::string> names_;  // of the items in the first plan
  std::vector<std::string> standalone_notes_;
  Outcomes outcomes_;
  std::map<std::string, Step> saved_steps_;  // as they were when read; by Item::key()
  // Each command runs once, even if its task has several volumes. The time is that of its end.
  std::map<Command, std::pair<Status, model::WallTime>> commands_;
  std::set<std::string> hanging_;  // stacks, and services that have none
  std::map<std::vector<std::string>, cli::Deadline> start_limits_;  // by the services waited for
  std::map<model::NodeId, model::Nanoseconds> waited_;
  std::map<std::string, model::Nanoseconds> pauses_;  // by service
  Status fatal_;
};

}  // namespace

Result<JobReport> save_backup(const Work& work) {
  return BackupRun(work).make();
}

}  // namespace skep::backup
