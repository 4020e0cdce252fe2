// `skep volume backup`, `restore` and `move`. See docs/reference/backups.md.
//
// A move pipes a backup into a restore, under a volume lease. The target node marks its new copy as
// "spare", meaning that a later move may overwrite it. Ending the lease commits the move: the tasks
// then start on the target. Afterwards the old copy is marked as spare instead. So an interrupted
// move deletes no data.
// SPDX-License-Identifier: Apache-2.0
#include <fcntl.h>
#include <fmt/core.h>
#include <signal.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <future>
#include <nlohmann/json.hpp>

#include "cli/client/volume_data.hpp"
#include "cli/clock.hpp"
#include "cli/commands/commands.hpp"
#include "cli/features.hpp"
#include "cli/output/new_file.hpp"
#include "cli/output/terminal.hpp"
#include "cli/values.hpp"
#include "core/base/printable.hpp"
#include "core/base/text.hpp"
#include "core/rules/mounts.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/files.hpp"
#include "sdk/os/json.hpp"
#include "sdk/os/platform.hpp"

namespace skep::cli {
namespace {

constexpr int kMovePipeBytes = 1 << 20;

struct CopyOptions {
  std::optional<std::string> node;
  bool stop = false;
  bool pause = false;
  bool replace = false;
  bool no_copy = false;
};

// A progress bar on standard error, if that is a terminal. The next output overwrites it.
class CopyBar {
 public:
  // If `total` is 0, only the number of bytes is shown.
  CopyBar(std::string name, uint64_t total) : name_(std::move(name)), total_(total) {}
  ~CopyBar() { draw(""); }

  void operator()(uint64_t bytes) {
    if (now() - drawn_at_ < std::chrono::milliseconds(100)) return;
    drawn_at_ = now();
    if (total_ == 0) return say(format_decimal_bytes(bytes));
    constexpr uint64_t kWidth = 30;
    const size_t done = std::min(kWidth, bytes * kWidth / total_);
    say("[" + std::string(done, '=') + ">" + std::string(kWidth - done, ' ') + "] " +
        format_decimal_bytes(bytes) + "/" + format_decimal_bytes(total_));
  }
  void say(const std::string& text) const { draw(name_ + ": " + text); }

 private:
  static void draw(const std::string& line) {
    if (is_terminal(STDERR_FILENO)) print_raw("\x1b[2K" + model::printable(line) + "\r", stderr);
  }

  std::string name_;
  uint64_t total_;
  model::WallTime drawn_at_;
};

// --- backup and restore

void warn_of_other_nodes(const VolumeSite& site, const CopyOptions& options) {
  if (!site.on_many_nodes || (site.kind == VolumeSite::Kind::cluster && options.stop)) return;
  std::fprintf(stderr, "WARNING: containers on other nodes may use the data of %s meanwhile\n",
               site.name.c_str());
}

Result<int> back_up_volume(const Daemon& daemon, const CopyOptions& options,
                           const Strings& arguments) {
  const std::string& path = arguments[1];
  if (options.stop && options.pause)
    return fail(ErrorKind::invalid, "--stop and --pause exclude each other");
  if (path == "-" && is_terminal(STDOUT_FILENO))
    return fail(ErrorKind::invalid, "standard output is a terminal: name a file, or redirect it");
  std::optional<NewFile> file;
  if (path != "-") {
    SKEP_TRY_ASSIGN(NewFile made, NewFile::create(path));
    file.emplace(std::move(made));
  }
  const auto write = [&](std::string_view bytes) {
    return file ? file->write(bytes) : write_fully(STDOUT_FILENO, bytes, "standard output");
  };
  SKEP_TRY_ASSIGN(VolumeSite site, find_volume(daemon, options.node, arguments[0]));
  SKEP_TRY(site.exists());
  if (site.kind == VolumeSite::Kind::spare)
    std::fputs("WARNING: this is a spare copy or a standby copy, not the volume in use\n", stderr);
  warn_of_other_nodes(site, options);
  std::string query = options.stop ? "users=stop" : options.pause ? "users=pause" : "users=warn";
  const VolumeLease::Wish wish{.purpose = "a backup", .stops_users = options.stop};
  SKEP_TRY_ASSIGN(const std::optional<VolumeLease> lease,
                  lease_for_copy(daemon, wish, site, query));
  const auto write_leased = [&](std::string_view bytes) {
    return lease ? lease->during([&] { return write(bytes); }) : write(bytes);
  };
  SKEP_TRY_ASSIGN(const VolumeRead read,
                  read_volume(site, "backup?" + query, write_leased, CopyBar(site.name, 0)));
  if (lease) SKEP_TRY(lease->end());
  SKEP_TRY(write(read.tail));
  if (!file) return 0;
  SKEP_TRY(file->keep());
  std::printf("Saved volume %s of %s to %s (%s before compression).\n", site.name.c_str(),
              site.hostname.c_str(), path.c_str(), format_decimal_bytes(read.bytes).c_str());
  return 0;
}

Result<int> restore_volume(const Daemon& daemon, const CopyOptions& options,
                           const Strings& arguments) {
  const std::string& path = arguments[1];
  const Descriptor file(path == "-" ? ::dup(STDIN_FILENO) : ::open(path.c_str(), O_RDONLY));
  if (!file || ::read(file.get(), nullptr, 0) != 0)  // the empty read fails for a folder
    return fail(ErrorKind::invalid, path + ": " + std::strerror(errno));
  if (is_terminal(file.get()))
    return fail(ErrorKind::invalid, "standard input is a terminal: name a file, or redirect it");
  SKEP_TRY_ASSIGN(VolumeSite site,
                  find_volume(daemon, options.node, arguments[0], VolumeAccess::write));
  std::string query = options.stop ? "users=stop" : "users=refuse";
  const bool is_new = !site.exists();
  if (options.replace) query += "&replace=1";
  if (site.kind != VolumeSite::Kind::cluster) warn_of_other_nodes(site, options);
  if (options.stop) SKEP_TRY(check_restore(daemon, site, query));
  const VolumeLease::Wish wish{.purpose = "a restore", .stops_users = options.stop, .writes = true};
  SKEP_TRY_ASSIGN(const std::optional<VolumeLease> lease,
                  lease_for_copy(daemon, wish, site, query));
  SKEP_TRY(site.daemon.upload_file(site.path("restore?" + query), file.get()));
  std::printf("Restored volume %s on %s%s.\n", site.name.c_str(), site.hostname.c_str(),
              is_new ? ", as a new volume" : "");
  if (lease) SKEP_TRY(lease->end());
  return 0;
}

// --- move

// A volume that `volume move` copies: its source, its destination and its size.
struct MovingVolume {
  VolumeSite from;
  VolumeSite to;
  uint64_t bytes = 0;

  std::string query() const { return "?users=refuse&move=" + url_escape(from.settings); }
  Error at_target(const Error& error) const {
    return {error.kind, "can't move to " + to.hostname + ": " + model::printable(error.message)};
  }
};

Status check_movable(const VolumeSite& site) {
  if (site.kind != VolumeSite::Kind::shared && site.kind != VolumeSite::Kind::cluster)
    return site.exists();
  return fail(ErrorKind::invalid,
              "volume " + site.name + " isn't a local volume, and only those are moved");
}

// A move creates the volume with the settings that its node reports, and a worker could name any
// folder or disk of the target. So a driver or options need the word of the managers, or of the target.
Status confirm_settings(const Daemon& daemon, VolumeSite& from, const VolumeSite& to) {
  const auto driver_in = [](const Json& settings) {
    const Json& options = value_at(settings, "/DriverOpts");
    return std::pair(text_at(settings, "/Driver"),
                     options.is_object() ? nlohmann::json(options) : nlohmann::json::object());
  };
  const auto reported = driver_in(parse_json<Json>(from.settings));
  if (model::is_plain_volume({reported.first}) &&
      reported.second.size() == reported.second.count("size"))
    return {};
  SKEP_TRY_ASSIGN(const Json records, daemon.get("/skep/v1/volume-records?node=" + from.node +
                                                 "&name=" + url_escape(from.name)));
  SKEP_TRY_ASSIGN(const VolumeSite there, volume_on(daemon, to.node, from.name));
  const auto recorded = driver_in(records.empty() ? Json() : records.front());
  if (reported == recorded || reported == driver_in(parse_json<Json>(there.settings))) return {};
  // A node reports a driver by its own name, and the record may have the name from skepd.toml.
  if (!recorded.first.empty() && recorded.first != "local" && reported.first != "local" &&
      reported.second == recorded.second) {
    Json settings = parse_json<Json>(from.settings);
    settings["Driver"] = recorded.first;
    from.settings = compact(settings);
    return {};
  }
  return fail(ErrorKind::conflict, "the managers don't know how volume " + from.name +
                                       " was made; first create it on " + to.hostname +
                                       " with the same driver and options");
}

// Asks the manager which volumes must move together. Returns a request to reserve those volumes on
// the source node and to stop the tasks that use them. `from` is the URL query parameter that names
// the source node.
Result<VolumeLease::Wish> wish_to_move(const Daemon& daemon, const std::string& from,
                                       const VolumeSite& to) {
  SKEP_TRY_ASSIGN(const Json plan, daemon.get(to.path("move?" + from + "&to=" + to.node)));
  VolumeLease::Wish wish{
      .node = text_at(plan, "/From"), .purpose = "a move to " + to.hostname, .stops_users = true};
  for (const Json& name : array_at(plan, "/Volumes")) wish.volumes.push_back(text_at(name, ""));
  return wish;
}

// Checks that each volume can be moved and fits on the target node, before any task is stopped.
Result<std::vector<MovingVolume>> check_move(const Daemon& daemon, const VolumeLease::Wish& wish,
                                             VolumeSite to) {
  std::vector<MovingVolume> volumes;
  VolumeRead all;
  for (const std::string& name : wish.volumes) {
    SKEP_TRY_ASSIGN(VolumeSite from, volume_on(daemon, wish.node, name));
    if (!from.exists()) continue;  // the volume was removed while its service had no task
    SKEP_TRY(check_movable(from));
    SKEP_TRY(confirm_settings(daemon, from, to));
    const auto no_archive = [](std::string_view) { return Status(); };
    SKEP_TRY_ASSIGN(const VolumeRead size, read_volume(from, "measure?users=refuse-standalone",
                                                       no_archive, CopyBar(name, 0)));
    all.bytes += size.bytes;
    all.files += size.files;
    to.name = name;
    volumes.push_back({from, to, size.bytes});
    // Check that the target node has room for this volume. A volume with a quota gets its own
    // space, so only its own size must fit. Other volumes share the node's disk, so the total size
    // of all volumes checked so far must fit.
    const VolumeRead& needs = from.has_quota ? size : all;
    const std::string amounts = fmt::format("&bytes={}&files={}", needs.bytes, needs.files);
    const Result<Json> fits = to.daemon.post(to.path("check" + volumes.back().query()) + amounts);
    if (!fits) return fail(volumes.back().at_target(fits.error()));
  }
  return volumes;
}

Status copy_to_target(const MovingVolume& volume) {
  SKEP_TRY_ASSIGN(os::Pipe pipe, os::make_pipe());
  os::widen_pipe(pipe.writer.get(), kMovePipeBytes);
  ::signal(SIGPIPE, SIG_IGN);
  std::future<Result<Json>> upload = std::async(std::launch::async, [&] {
    const Descriptor reader = std::move(pipe.reader);
    return volume.to.daemon.upload_file(volume.to.path("restore" + volume.query()), reader.get());
  });
  Descriptor writer = std::move(pipe.writer);
  Status piped;
  const auto write = [&](std::string_view bytes) {
    return piped = write_fully(writer.get(), bytes, volume.to.hostname);
  };
  CopyBar bar(volume.from.name, volume.bytes);
  const Status sent = read_volume(volume.from, "backup?users=refuse", write, std::ref(bar))
                          .and_then([&](const VolumeRead& read) { return write(read.tail); });
  writer.reset();
  if (sent) bar.say("verifying");
  const Result<Json> stored = upload.get();
  const bool source_failed = !sent && piped;
  return stored || source_failed ? sent : fail(volume.at_target(stored.error()));
}

// Copies all volumes, and then checks that the copies still exist. No task uses a finished copy
// yet, so nothing prevents someone from deleting it with `volume rm` while the next volume is being
// copied.
Status copy_all(const Daemon& daemon, const std::vector<MovingVolume>& volumes) {
  for (const MovingVolume& volume : volumes) SKEP_TRY(copy_to_target(volume));
  for (const MovingVolume& volume : volumes) {
    SKEP_TRY_ASSIGN(const VolumeSite copy, volume_on(daemon, volume.to.node, volume.to.name));
    if (copy.kind != VolumeSite::Kind::spare)
      return fail(ErrorKind::conflict, "the copy of " + copy.name +
                                           " was removed or used meanwhile; run the move again");
  }
  return {};
}

// Implements `volume move --no-copy`, for when the node that has the data (`lost`) is gone. Moves
// the tasks that use the volumes to the target node, and copies nothing. The user must already have
// restored the volumes there.
Result<int> move_without_copy(const Daemon& daemon, const std::string& lost, const VolumeSite& to) {
  SKEP_TRY_ASSIGN(const VolumeLease::Wish wish,
                  wish_to_move(daemon, "lost=" + url_escape(lost), to));
  for (const std::string& name : wish.volumes) {
    SKEP_TRY_ASSIGN(const VolumeSite site, volume_on(daemon, to.node, name));
    if (!site.exists())
      return fail(ErrorKind::conflict,
                  to.hostname + " has no volume " + name + ": restore it there first");
    if (site.kind == VolumeSite::Kind::spare)
      std::fprintf(stderr, "WARNING: %s is a spare copy there, as old as its last move\n",
                   name.c_str());
  }
  SKEP_TRY_ASSIGN(const VolumeLease lease, VolumeLease::take(daemon, wish));
  SKEP_TRY(lease.end(to.node));
  for (const std::string& name : wish.volumes)
    std::printf("The tasks of volume %s now use the one on %s.\n", name.c_str(),
                to.hostname.c_str());
  return 0;
}

// Names the node in a command that the user will paste into a shell. A worker chooses its own host
// name, so the ID is used unless that name is harmless and leads to this node.
std::string node_argument(const Daemon& daemon, const VolumeSite& site) {
  if (!model::is_alphanumeric(site.hostname, "-._") || site.hostname.starts_with('-'))
    return site.node;
  const Result<Json> named = daemon.get("/nodes/" + site.hostname);
  return named && text_at(*named, "/ID") == site.node ? site.hostname : site.node;
}

Result<int> move_volume(const Daemon& daemon, const CopyOptions& options,
                        const Strings& arguments) {
  SKEP_TRY_ASSIGN(const VolumeSite to, volume_on(daemon, arguments[1], arguments[0]));
  if (options.no_copy) return move_without_copy(daemon, options.node.value_or(""), to);
  SKEP_TRY_ASSIGN(const VolumeSite from, find_volume(daemon, options.node, to.name));
  SKEP_TRY(check_movable(from));
  if (from.kind == VolumeSite::Kind::spare)
    return fail(ErrorKind::conflict,
                "volume " + from.name + " on " + from.hostname + " is a spare copy, with old data");
  if (from.node == to.node) {
    std::printf("Volume %s is already on %s.\n", to.name.c_str(), to.hostname.c_str());
    return 0;
  }
  for (const VolumeKeeper* keeper : volume_keepers()) {
    SKEP_TRY_ASSIGN(const bool has_moved, keeper->move(daemon, from.name, from.node, to.node));
    if (has_moved) return 0;
  }
  SKEP_TRY_ASSIGN(const VolumeLease::Wish wish, wish_to_move(daemon, "from=" + from.node, to));
  SKEP_TRY_ASSIGN(const std::vector<MovingVolume> volumes, check_move(daemon, wish, to));
  SKEP_TRY_ASSIGN(const VolumeLease lease, VolumeLease::take(daemon, wish));
  SKEP_TRY(lease.wait());
  if (const Status copied = copy_all(daemon, volumes); !copied)
    return fail(copied.error().kind, copied.error().message + "; it stays on " + from.hostname);
  if (const Status moved = lease.end(to.node); !moved)
    return fail(
        moved.error().within("both nodes have the data, and `service ps` shows which is used"));
  for (const MovingVolume& volume : volumes) {
    std::printf("Moved volume %s to %s (%s), and verified the copy. A spare copy stays on %s.\n",
                volume.to.name.c_str(), to.hostname.c_str(),
                format_decimal_bytes(volume.bytes).c_str(), from.hostname.c_str());
    // A copy of a volume that is marked "spare" may be overwritten. Remove that mark from the new
    // copy before setting it on the old one, so that one of them is always protected.
    Result<Json> marked = to.daemon.del(volume.to.path("spare"));
    if (marked) marked = from.daemon.post(volume.from.path("spare"));
    if (!marked)
      return fail(
          marked.error().within("the move is done, but the old copy isn't marked as spare"));
    const std::string there = "skep --node " + node_argument(daemon, from);
    std::printf(
        "To delete it, remove its stopped containers, if any, and then the volume:\n"
        "  %s rm $(%s ps -aq --filter volume=%s)\n"
        "  %s volume rm %s\n",
        there.c_str(), there.c_str(), volume.to.name.c_str(), there.c_str(),
        volume.to.name.c_str());
  }
  return 0;
}

// Drops the record's rows for NAME@NODE, or those of NAME that are lost.
Result<int> forget_volume(const Daemon& daemon, const std::string& argument) {
  const size_t sign = argument.rfind('@');
  const std::string name = argument.substr(0, sign);
  const std::string node = sign == argument.npos ? "" : argument.substr(sign + 1);
  const std::string path = "/skep/v1/volume-records?name=" + url_escape(name);
  SKEP_TRY_ASSIGN(Json rows, name.empty() ? Json::array() : daemon.get(path));
  auto& list = rows.get_ref<Json::array_t&>();
  std::erase_if(list, [&](const Json& row) {
    return !node.empty() && text_at(row, "/Hostname") != node && text_at(row, "/Node") != node;
  });
  // A machine that has joined again has its old host name, and perhaps a new volume of that name.
  const auto is_there = [](const Json& row) { return text_at(row, "/State") != "lost"; };
  const auto is_local = [](const Json& row) { return !flag_at(row, "/Shared"); };
  if (!std::ranges::all_of(list, is_there) || (node.empty() && std::ranges::any_of(list, is_local)))
    std::erase_if(list, is_there);
  if (list.empty()) {
    return fail(ErrorKind::not_found, "the managers have no record of " +
                                          std::string(node.empty() ? "a lost volume " : "") +
                                          argument + "; see `skep backup volumes`");
  }
  for (const Json& row : list) {
    SKEP_TRY(daemon.del(path + "&node=" + text_at(row, "/Node")));
    say("Forgot " + name + " of " + text_at(row, "/Hostname") +
        ". No file was deleted. Later backups have it only if a service mounts it there.");
  }
  return 0;
}

}  // namespace

void add_volume_copy_commands(const Command& group, const Daemon& daemon) {
  CopyOptions& options = group.own<CopyOptions>();
  const auto add = [&](const char* name, const char* usage, auto action, const char* about) {
    const Command command = group.command(name, about, usage);
    command.text("--node", options.node, "string",
                 "The volume's node (default: the one that has it)");
    command.run([&options, &daemon, action](const Strings& arguments) -> Result<int> {
      if (!options.node) options.node = daemon.node;
      return action(daemon.on_node(std::nullopt), options, arguments);
    });
    return command;
  };
  const Command backup =
      add("backup", "VOLUME FILE|-", &back_up_volume, "Save a volume as a tar archive with zstd");
  backup.flag("--stop", options.stop, "Stop the containers that use it, and start them afterwards");
  backup.flag("--pause", options.pause, "Pause the containers that use it meanwhile");
  const Command restore =
      add("restore", "VOLUME FILE|-", &restore_volume, "Fill a volume from a backup");
  restore.flag("--stop", options.stop,
               "Stop the containers that use it, and start them afterwards");
  restore.flag("--replace", options.replace, "Delete the data that it has");
  add("move", "VOLUME NODE", &move_volume, "Move a local volume and its tasks to another node")
      .flag("--no-copy", options.no_copy, "Its node is lost: use the volume that NODE has");
  group.command("forget", "Give up a lost volume, or stop saving a bound folder", "VOLUME[@NODE]")
      .run([&daemon](const Strings& arguments) { return forget_volume(daemon, arguments[0]); });
}

}  // namespace skep::cli
