// Carries out a RestorePlan: checks each target, fills them, and only then has skepd create the
// services. A target that fails costs its own services, and the others go on.
//
// A node swaps a volume's files in only when they are complete, so an interrupted restore leaves no
// half-filled volume. Several volumes can't be swapped at once. So the job first marks the restore as
// unfinished, which keeps their tasks from starting even if the job dies. restic takes no lock here,
// so that a drill never holds up the backups of the live cluster.
// SPDX-License-Identifier: Apache-2.0
#include <fmt/core.h>
#include <sys/socket.h>

#include <future>
#include <set>

#include "cli/client/volume_data.hpp"
#include "cli/values.hpp"
#include "core/base/printable.hpp"
#include "core/base/text.hpp"
#include "core/rules/image_reference.hpp"
#include "core/rules/local_volumes.hpp"
#include "features/backup/job/repository.hpp"
#include "features/backup/json.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/files.hpp"
#include "sdk/os/sockets.hpp"

namespace skep::backup {
namespace {

// Set by skep: Marks a volume that `skep backup restore` has filled. The value is the id of restic's
// snapshot, by which a repeated restore sees that the volume is done. With `--as`, the file's name follows.
constexpr const char* kRestoredLabel = "skep.restored";

constexpr std::chrono::minutes kLinkStallMax{15};  // as long as a node waits with `slow=1`

const std::string kMarksPath = kBackupsPath + "/restores";

// The backups that the user may mean, the newest first.
Result<std::vector<Listed>> candidates(const Job& job, const Catalog& catalog) {
  const JobRequest& request = job.request;
  if (!request.backups.empty()) {
    SKEP_TRY_ASSIGN(const Listed one, catalog.find(request.backups[0]));
    if (one.stack.empty() || !request.wish.is_whole()) return std::vector{one};
    return fail(ErrorKind::invalid, "backup " + one.id + " has only the data of stack " +
                                        one.stack + "; restore it with --stack " + one.stack);
  }
  if (!catalog.is_whole)
    return fail(ErrorKind::unavailable,
                "a snapshot can't be read, and may be the newest backup; try again, or choose one "
                "from `skep backup ls` with --backup");
  std::map<std::string, std::vector<Listed>> by_cluster;
  for (const Listed& one : catalog.backups) {
    if (request.at && one.time > request.at) continue;
    if (!one.stack.empty() && (one.stack != request.wish.stack || !one.complete)) continue;
    by_cluster[one.cluster].insert(by_cluster[one.cluster].begin(), one);
  }
  if (by_cluster.size() == 1) return by_cluster.begin()->second;
  // A new cluster's first backups are empty, and must not hide those of the lost one.
  if (by_cluster.contains(job.cluster) && !request.wish.is_whole()) return by_cluster[job.cluster];
  if (by_cluster.empty()) {
    return fail(ErrorKind::not_found,
                "the repository has no backup" +
                    (request.at ? " from before " + second_text(request.at) : "") +
                    "; see `skep backup ls`");
  }
  return fail(ErrorKind::conflict,
              "the repository has backups of several clusters; choose one from `skep backup ls` "
              "with --backup");
}

// Posts one file of a snapshot to `path`, and shows the progress after `label`.
Status upload_from_backup(const Restic& restic, const Copy& copy, const cli::Daemon& daemon,
                          const std::string& path, const std::string& label) {
  return restic.read({"dump", "--no-lock", copy.snapshot, copy.file}, [&](int pipe) -> Status {
    constexpr size_t kChunkBytes = 1 << 20;
    // If restic fails at once, no volume is created for nothing.
    SKEP_TRY_ASSIGN(std::string chunk, os::read_up_to(pipe, kChunkBytes, "restic's output"));
    if (chunk.empty()) return fail(ErrorKind::invalid, "its copy in the repository is empty");
    SKEP_TRY_ASSIGN(os::SocketPair ends, os::socket_pair(SOCK_STREAM));
    std::future<Result<Json>> upload = std::async(std::launch::async, [&] {
      const Descriptor reader = std::move(ends.ours);
      return daemon.exchange(cli::Method::post, path, {},
                             {.headers = {{"Content-Type", "application/octet-stream"}},
                              .timeout = {},
                              .body_file = reader.get(),
                              .body_silence = kLinkStallMax});
    });
    uint64_t sent = 0;
    for (cli::Connection writer(std::move(ends.theirs)); !chunk.empty();) {
      if (!writer.send(chunk)) break;  // the upload has the reason
      tell_progress(label + ": " + share_text(sent += chunk.size(), copy.bytes));
      SKEP_TRY_ASSIGN(chunk, os::read_up_to(pipe, kChunkBytes, "restic's output"));
    }
    SKEP_TRY(upload.get());
    return {};
  });
}

// A target that will be filled.
struct Refill {
  Target target;
  cli::VolumeSite site;
  std::string query = "users=stop&plain=1&slow=1&planned=1";

  // Those whose tasks may mount it.
  std::vector<model::NodeId> nodes() const {
    std::vector<model::NodeId> all = target.other_nodes;
    all.insert(all.begin(), target.node);
    return all;
  }
};

class RestoreRun {
 public:
  explicit RestoreRun(const Work& work) : work_(work), request_(work.job.request) {}

  Result<JobReport> make() {
    SKEP_TRY(choose_backup());
    tell("Using backup " + backup_.id + " of " + second_text(merge_.manifest.time) + ".");
    tell_of_old_copies();
    for (const std::string& note : plan_.notes) tell("Note: " + note + ".");
    SKEP_TRY(meet_prerequisites());
    SKEP_TRY_ASSIGN(const std::vector<RestoreMark> marks, read_marks());
    for (const RestoreMark& one : marks) {
      if (one.options == options_to_repeat())
        interrupted_.insert(one.volumes.begin(), one.volumes.end());
    }
    for (const Target& target : plan_.targets) SKEP_TRY(check(target));
    spare_services_of_failures();
    SKEP_TRY_ASSIGN(const Settings settings,
                    work_.daemon.get(kBackupsPath).and_then(&decode<Settings>));
    const std::string verb = request_.dry_run ? "Would restore " : "Restored ";
    if (request_.dry_run) {
      for (const Refill& one : refills_) tell(verb + one.target.title() + ".");
      SKEP_TRY_ASSIGN(plan_, merge());
    } else {
      SKEP_TRY(carry_out().map_error([&](Error error) {
        if (is_marked_) tell("WARNING: " + unfinished_restore_advice(options_to_repeat()) + ".");
        return error;
      }));
    }
    std::set<std::string> images;  // a name may have several builds
    for (const RestoredImage& one : plan_.images) {
      if (images.insert(one.name).second) tell(verb + "image " + one.name + ".");
    }
    for (const std::string& name : plan_.services) tell(verb + "service " + name + ".");
    if (!request_.dry_run && !settings.is_on)
      tell("This cluster makes no backups. Unless this is a drill, run `skep backup init`.");
    std::ranges::copy(plan_.left_out, std::back_inserter(report_.left_out));
    if (!report_.left_out.empty() && std::ranges::any_of(restored_, &model::names_a_bind))
      tell("Note: to keep the restored folders when you repeat this command, add --skip-existing.");
    return report_;
  }

 private:
  const Copy& copy_of(const Target& target) const {
    return merge_.manifest.entries.at(target.entry).copy;
  }

  Result<std::vector<RestoreMark>> read_marks() const {
    return work_.daemon.get(kMarksPath).and_then(&decode<std::vector<RestoreMark>>);
  }

  // Asks skepd for the plan. If `merge_` has the filled targets, has skepd make its writes.
  Result<MergeAnswer> merge() const {
    SKEP_TRY_ASSIGN(const cli::Response answer,
                    work_.daemon.call(cli::Method::post, kBackupsPath + "/merge",
                                      encode_text(merge_) + "\n" + state_, {.timeout = {}}));
    return decode_text<MergeAnswer>(answer.body);
  }

  // Finds the newest backup that has what the user asks for. A stack may have been removed days ago.
  Status choose_backup() {
    SKEP_TRY_ASSIGN(const Catalog catalog, read_catalog(work_.restic));
    SKEP_TRY_ASSIGN(const std::vector<Listed> backups, candidates(work_.job, catalog));
    Result<MergeAnswer> plan;
    for (const Listed& backup : backups) {
      tell_progress("Reading backup " + backup.id);
      // Older data in place of a damaged backup is for the user to choose.
      const Result<Manifest> manifest = read_manifest(work_.restic, backup);
      if (!manifest)
        return fail(
            manifest.error().kind,
            manifest.error().message + "; choose another from `skep backup ls` with --backup");
      merge_ = {request_.wish, *manifest};
      merge_.wish.is_dry_run = request_.dry_run;
      SKEP_TRY_ASSIGN(
          state_, work_.restic.run({"dump", "--no-lock", backup.snapshot, "/cluster.snapshot"}));
      plan = merge();
      if (!plan && plan.error().kind == ErrorKind::not_found) continue;
      SKEP_TRY_ASSIGN(plan_, plan);
      backup_ = backup;
      return {};
    }
    if (catalog.backups.size() > backups.size())
      plan.error().message +=
          fmt::format(" among the {} searched; choose another from `skep backup ls` with --backup",
                      backups.size());
    return fail(plan.error());
  }

  // One that fails costs only the volumes and services that need it.
  Status meet_prerequisites() {
    if (plan_.prerequisites.empty()) return {};
    for (const RestoredImage& one : plan_.prerequisites) {
      tell((request_.dry_run ? "Would install " : "Installing ") + one.name +
           (one.digest.empty() ? "." : ", which runs as root on every node (" + one.digest + ")."));
    }
    if (request_.dry_run) return {};
    SKEP_TRY(upload_blobs(plan_.prerequisites));
    tell_progress("Waiting for each node in turn");
    merge_.prepares = true;
    SKEP_TRY_ASSIGN(const MergeAnswer met, merge());
    merge_.prepares = false;
    std::ranges::copy(met.left_out, std::back_inserter(report_.left_out));
    SKEP_TRY_ASSIGN(plan_, merge());
    return {};
  }

  // The value of kRestoredLabel. One snapshot may have several volumes.
  std::string mark_of(const Target& target) const {
    const Entry& entry = merge_.manifest.entries.at(target.entry);
    return entry.copy.snapshot + (entry.item.name == target.name ? "" : entry.copy.file);
  }

  void tell_of_old_copies() const {
    for (const Target& target : plan_.targets) {
      const Copy& copy = copy_of(target);
      if (!is_of_run(copy, backup_.runs[0])) {
        tell("WARNING: this backup is partial, and its copy of " +
             merge_.manifest.entries.at(target.entry).item.name + " is from " +
             second_text(copy.time) + ".");
      } else if (copy.dumped_at && copy.time - copy.dumped_at > std::chrono::hours(1)) {
        tell("Note: the dump in " + target.name + " is from " + second_text(copy.dumped_at) + ".");
      }
    }
  }

  void note_failure(const Target& target, const Error& error) {
    merge_.wish.failed.push_back(target.entry);
    report_.left_out.push_back(target.title() + ": " + model::printable(error.message));
  }

  // Checks that `target` can be filled, and adds it to the refills unless its data stays. An error ends
  // the restore before it has changed anything, because the user must decide.
  Status check(const Target& target) {
    const Result<cli::VolumeSite> site =
        target.node ? cli::volume_on(work_.daemon, target.node.str(), target.name)
                    : cli::find_volume(work_.daemon, std::nullopt, target.name);
    Status free = site.map([](const auto&) {});
    if (site && target.must_exist && !site->exists() && !model::names_a_bind(target.name))
      free = fail(ErrorKind::precondition,
                  "it wasn't a plain volume; create it with `skep volume create`, and repeat this "
                  "command");
    if (!free) {
      note_failure(target, free.error());
      return {};
    }
    const Copy& copy = copy_of(target);
    Refill refill{target, *site};
    Json like = {{"Labels", {{kRestoredLabel, mark_of(target)}}}};
    if (!site->exists()) {
      like.update({{"Driver", target.driver.name}, {"DriverOpts", target.driver.options}});
      like["Labels"].update(Json(target.labels));
    }
    refill.query += "&like=" + cli::url_escape(cli::compact(like));
    if (target.is_file) refill.query += "&file=1";
    if (!target.outer_bind.empty()) refill.query += "&outer=" + cli::url_escape(target.outer_bind);
    const bool replaces = request_.existing == Existing::replace;
    const std::string query = refill.query;
    if (replaces || target.overlaps) refill.query += "&replace=1";
    const std::string room = fmt::format("&bytes={}", copy.bytes);
    free = cli::check_restore(work_.daemon, *site, query + room + (replaces ? "&replace=1" : ""));
    // The folder that a volume binds may come with an earlier target. Until then the volume can't be
    // mounted, which the API reports as 503.
    if (!free && target.overlaps && !site->exists() && free.error().kind == ErrorKind::unavailable)
      free = {};
    // A dry run hasn't installed the drivers that the real one would.
    if (!free && request_.dry_run && !plan_.prerequisites.empty() &&
        free.error().kind == ErrorKind::not_found)
      free = {};
    if (free) refills_.push_back(refill);
    // The conflict is about existing data if the permission to replace that resolves it.
    if (!free && !replaces && free.error().kind == ErrorKind::conflict) {
      free = cli::check_restore(work_.daemon, *site, query + "&replace=1");
      if (free) return keep_existing(target, *site);
    }
    if (!free) note_failure(target, free.error());
    return {};
  }

  bool has_failed(const Target& target) const {
    return std::ranges::count(merge_.wish.failed, target.entry) > 0;
  }

  // A service with both old and restored volumes must not run. So if one of its volumes is known to
  // fail before any is filled, the others stay as they are, and the service goes on.
  void spare_services_of_failures() {
    const auto spare = [&](const Refill& one) {
      for (const Target& other : plan_.targets) {
        const auto service = std::ranges::find_first_of(one.target.services, other.services);
        if (!has_failed(other) || service == one.target.services.end()) continue;
        note_failure(one.target,
                     {ErrorKind::conflict, "service " + *service + " also mounts " + other.title() +
                                               "; to restore one without the other, use --volume"});
        return true;
      }
      return false;
    };
    for (size_t spared = 1; spared > 0;) spared = std::erase_if(refills_, spare);
  }

  Status keep_existing(const Target& target, const cli::VolumeSite& site) {
    const Json present = parse_json<Json>(site.settings);
    // A folder has no label. The same command has found it empty, and no task has started since.
    const bool is_resumed = interrupted_.contains(target.name);
    const bool has_label =
        cli::text_at(present, std::string("/Labels/") + kRestoredLabel) == mark_of(target);
    // Whoever asks for one volume again wants its files back, which its service may have changed.
    const bool is_done = model::names_a_bind(target.name)
                             ? is_resumed
                             : has_label && (is_resumed || request_.wish.volume.empty());
    // The spare copy that a move has left behind may be months older than the backup.
    const bool is_spare = site.kind == cli::VolumeSite::Kind::spare;
    if (is_spare || (!is_done && request_.existing != Existing::skip)) {
      return fail(ErrorKind::conflict,
                  target.title() + " has data; add --replace to overwrite it" +
                      (is_spare ? "" : ", or --skip-existing to use it as it is"));
    }
    if (is_done) restored_.insert(target.name);
    if (target.node) kept_.push_back(target);
    if (target.is_unknown && !model::names_a_bind(target.name)) adopted_.push_back(site);
    tell("Keeping " + target.title() +
         (is_done ? ", which was restored before; --replace fills it again." : "."));
    return {};
  }

  Status hold_on(model::NodeId node, cli::VolumeLease::Wish wish) {
    if (leases_.contains({wish.volumes[0], node})) return {};
    wish.node = node.str();
    SKEP_TRY_ASSIGN(cli::VolumeLease lease, cli::VolumeLease::take(work_.daemon, wish));
    leases_.emplace(std::pair(wish.volumes[0], node), std::move(lease));
    return {};
  }

  // Has the target to itself, on all nodes that share it. Its tasks begin to stop.
  Status hold(Refill& refill) {
    cli::VolumeLease::Wish wish{.volumes = {refill.target.name},
                                .purpose = kRestorePurpose,
                                .stops_users = true,
                                .writes = true};
    if (!refill.target.node) {
      SKEP_TRY_ASSIGN(auto lease,
                      cli::lease_for_copy(work_.daemon, wish, refill.site, refill.query));
      if (lease) leases_.emplace(std::pair(refill.target.name, model::NodeId()), std::move(*lease));
      return {};
    }
    for (const model::NodeId node : refill.nodes()) SKEP_TRY(hold_on(node, wish));
    return {};
  }

  Status await_stop(const Refill& refill) const {
    if (!refill.target.node) return {};  // hold() has waited for a cluster volume
    for (const model::NodeId node : refill.nodes())
      SKEP_TRY(leases_.at({refill.target.name, node}).wait());
    return {};
  }

  // Leaves out the refills for which `step` fails.
  void for_each_refill(const std::function<Status(Refill&)>& step) {
    std::erase_if(refills_, [&](Refill& one) {
      const Status done = step(one);
      if (!done) note_failure(one.target, done.error());
      return !done;
    });
    spare_services_of_failures();
  }

  // Holds all targets before it waits for any task, so that no move or switch takes one away meanwhile. One
  // may have done so since the plan was made, which a second plan shows.
  Status stop_users() {
    if (refills_.empty()) return {};
    for_each_refill([&](Refill& one) { return hold(one); });
    for (const Target& one : kept_) {
      const Status held = hold_on(one.node, {.volumes = {one.name}, .purpose = kRestorePurpose});
      if (!held) note_failure(one, held.error());
    }
    SKEP_TRY_ASSIGN(const MergeAnswer now, merge());
    if (!fill_the_same({}, now.targets, plan_.targets))
      return fail(ErrorKind::conflict,
                  "a volume has moved meanwhile, so none was filled; repeat the command");
    tell("Note: the restore goes on if you end this command.");
    for_each_refill([&](Refill& one) { return await_stop(one); });
    return {};
  }

  // Gives this manager the blobs that it lacks for `images`. One that fails is missed later.
  Status upload_blobs(const std::vector<RestoredImage>& images) const {
    SKEP_TRY_ASSIGN(const Json stored, work_.daemon.get("/skep/v1/blobs"));
    std::set<std::string> present;
    for (const Json& digest : stored) present.insert(cli::text_at(digest, ""));
    for (const RestoredImage& image : images) {
      if (image.digest.empty()) continue;
      const std::string folder = model::replace_all(image.digest, "sha256:", "/images/");
      SKEP_TRY_ASSIGN(const std::string files,
                      work_.restic.run({"ls", "--no-lock", backup_.snapshot, folder}));
      for (const std::string& file : model::split(files, '\n')) {
        const std::string digest = "sha256:" + file.substr(file.rfind('/') + 1);
        if (!file.starts_with(folder + "/") || !model::is_image_id(digest)) continue;
        if (!present.insert(digest).second) continue;
        const Status sent =
            upload_from_backup(work_.restic, {backup_.snapshot, file}, work_.daemon,
                               "/skep/v1/blobs/" + digest + "?slow=1", "image " + image.name);
        if (!sent) tell("WARNING: image " + image.name + ": " + sent.error().message);
      }
    }
    return {};
  }

  // The options that choose the same backup and volumes again.
  std::string options_to_repeat() const {
    const RestoreWish& wish = request_.wish;
    const char* const kFlags[] = {"", " --replace", " --skip-existing"};  // for each Existing
    const std::string what = !wish.stack.empty()   ? " --stack " + wish.stack
                             : wish.volume.empty() ? " --all"
                                                   : " --volume " + wish.volume;
    return "--backup " + backup_.id + what + kFlags[static_cast<size_t>(request_.existing)];
  }

  // Keeps tasks from starting on `names`. Returns the mark's id.
  Result<std::string> mark(const std::set<std::string>& names) const {
    const RestoreMark wanted{.options = options_to_repeat(),
                             .volumes = {names.begin(), names.end()}};
    SKEP_TRY_ASSIGN(const Json made, work_.daemon.post(kMarksPath, encode(wanted)));
    return cli::text_at(made, "/ID");
  }

  // The volumes of the running services that now have both old and restored data.
  std::set<std::string> mixed_volumes() const {
    std::map<std::string, std::pair<bool, bool>> services;  // has a filled target, and a failed one
    for (const Target& one : plan_.targets) {
      for (const std::string& name : one.services) {
        services[name].first |= !has_failed(one) && restored_.contains(one.name);
        services[name].second |= has_failed(one);
      }
    }
    std::set<std::string> names;
    for (const Target& one : plan_.targets) {
      for (const std::string& name : one.services) {
        if (services[name].first && services[name].second) names.insert(one.name);
      }
    }
    return names;
  }

  // Ends this restore's mark, and each interrupted restore whose volumes are now all from this backup.
  Status finish_marks(const std::string& own) {
    const std::set<std::string> mixed = mixed_volumes();
    SKEP_TRY_ASSIGN(const std::string kept, mixed.empty() ? std::string() : mark(mixed));
    for (const Target& one : plan_.targets) {
      if (has_failed(one)) restored_.erase(one.name);
    }
    // NAME@NODE restores only one of the volumes of that name.
    const bool is_one_copy = request_.wish.volume.find('@') != std::string::npos;
    SKEP_TRY_ASSIGN(const auto marks, read_marks());
    for (const RestoreMark& one : marks) {
      const bool is_covered = (!is_one_copy || one.options == options_to_repeat()) &&
                              std::ranges::all_of(one.volumes, [&](const auto& name) {
                                return restored_.contains(name);
                              });
      if (one.id != kept && (one.id == own || is_covered)) {
        SKEP_TRY(work_.daemon.del("/skep/v1/volume-leases/" + one.id));
      } else {
        tell("WARNING: a restore is unfinished: " + unfinished_restore_advice(one.options) + ".");
      }
    }
    if (!mixed.empty()) report_.starting.clear();  // some of them wait, and the user has been told
    return {};
  }

  // Running services stay stopped until all volumes are filled, so none sees a mix of old and new.
  Status carry_out() {
    SKEP_TRY(stop_users());
    // To create a volume that exists tells its node that tasks may take it under any id.
    for (const cli::VolumeSite& site : adopted_)
      SKEP_TRY(site.daemon.post("/volumes/create", Json{{"Name", site.name}}));
    std::string own_mark;
    if (refills_.size() > 1) {
      std::set<std::string> names;
      for (const Refill& one : refills_) names.insert(one.target.name);
      SKEP_TRY_ASSIGN(const auto earlier, read_marks());
      SKEP_TRY_ASSIGN(own_mark, mark(names));
      is_marked_ = true;
      // The same mark of an interrupted restore may guard a mix, so it ends only when all is filled.
      if (std::ranges::count(earlier, own_mark, &RestoreMark::id) > 0) own_mark.clear();
    }
    for (const Refill& one : refills_) {
      const Copy& copy = copy_of(one.target);
      const Status filled =
          upload_from_backup(work_.restic, copy, one.site.daemon,
                             one.site.path("restore?" + one.query), one.target.title());
      if (!filled) {
        note_failure(one.target, filled.error());
        SKEP_TRY(work_.restic.reach());  // the others would fail as well
        continue;
      }
      tell("Restored " + one.target.title() + " (" + cli::format_decimal_bytes(copy.bytes) + ").");
      restored_.insert(one.target.name);
      std::ranges::copy(one.target.services, std::back_inserter(report_.starting));
    }
    SKEP_TRY(upload_blobs(plan_.images));
    tell_progress("Creating the services");
    merge_.filled = plan_.targets;
    SKEP_TRY_ASSIGN(plan_, merge());
    SKEP_TRY(finish_marks(own_mark));
    is_marked_ = false;
    for (const auto& [place, lease] : leases_) SKEP_TRY(lease.end());
    std::ranges::copy(plan_.services, std::back_inserter(report_.starting));
    return {};
  }

  const Work& work_;
  const JobRequest& request_;
  Listed backup_;
  MergeRequest merge_;
  std::string state_;  // the cluster's snapshot
  MergeAnswer plan_;
  std::vector<Refill> refills_;
  std::vector<Target> kept_;              // as they are, on a node
  std::vector<cli::VolumeSite> adopted_;  // kept, and new to the managers
  std::map<std::pair<std::string, model::NodeId>, cli::VolumeLease> leases_;
  std::set<std::string> restored_;     // the names of the targets that have this backup's data
  std::set<std::string> interrupted_;  // the names that the same command has marked before
  bool is_marked_ = false;             // a failure now leaves the restore unfinished
  JobReport report_;
};

}  // namespace

Result<JobReport> restore_backup(const Work& work) {
  return RestoreRun(work).make();
}

}  // namespace skep::backup
