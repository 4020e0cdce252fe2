// `skep volume backup`, `restore` and `move`. See docs/reference/backups.md and docs/reference/volumes.md#moves.
//
// The leader carries out a move, and this only watches it. So a move goes on if the command is interrupted.
// SPDX-License-Identifier: Apache-2.0
#include <fcntl.h>
#include <fmt/core.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <nlohmann/json.hpp>

#include "cli/client/volume_data.hpp"
#include "cli/client/volume_operations.hpp"
#include "cli/commands/commands.hpp"
#include "cli/features.hpp"
#include "cli/output/copy_bar.hpp"
#include "cli/output/new_file.hpp"
#include "cli/output/terminal.hpp"
#include "cli/values.hpp"
#include "core/base/printable.hpp"
#include "core/base/text.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/files.hpp"
#include "sdk/os/json.hpp"
#include "sdk/os/platform.hpp"

namespace skep::cli {
namespace {

struct CopyOptions {
  std::optional<std::string> node;
  bool stop = false;
  bool pause = false;
  bool live = false;
  bool replace = false;
  bool no_copy = false;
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
  if (options.stop + options.pause + options.live > 1)
    return fail(ErrorKind::invalid, "--stop, --pause and --live exclude each other");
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
  std::string query = options.stop    ? "users=stop"
                      : options.pause ? "users=pause"
                      : options.live  ? "users=ignore"
                                      : "users=warn";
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

Status check_movable(const VolumeSite& site) {
  if (site.kind != VolumeSite::Kind::shared && site.kind != VolumeSite::Kind::cluster)
    return site.exists();
  return fail(ErrorKind::invalid,
              "volume " + site.name + " isn't a local volume, and only those are moved");
}

// Implements `volume move --no-copy`. Moves the tasks that use the volumes of the node `from` to the
// target node, and copies nothing. The user must already have restored the volumes there.
Result<int> move_without_copy(const Daemon& daemon, const std::string& from, const VolumeSite& to) {
  SKEP_TRY_ASSIGN(const Json begun, begin_operation(daemon, "redirect", {to.name}, from, to.node));
  for (const Json& name : array_at(begun, "/Spares"))
    say("WARNING: " + text_at(name, "") + " is a spare copy there, as old as its last move",
        stderr);
  SKEP_TRY_ASSIGN(const VolumeOperation ended, watch_operation(daemon, text_at(begun, "/ID")));
  if (!ended.failure.empty()) return fail(ErrorKind::conflict, ended.failure);
  for (const std::string& name : ended.volumes)
    say("The tasks of volume " + name + " now use the one on " + to.hostname + ".");
  if (!ended.warning.empty()) say("WARNING: " + ended.warning, stderr);
  return 0;
}

// Names the node in a command that the user will paste into a shell. A worker chooses its own host
// name, so the ID is used unless that name is harmless and leads to this node.
std::string node_argument(const Daemon& daemon, const std::string& id,
                          const std::string& hostname) {
  if (!model::is_alphanumeric(hostname, "-._") || hostname.starts_with('-')) return id;
  const Result<Json> named = daemon.get("/nodes/" + hostname);
  return named && text_at(*named, "/ID") == id ? hostname : id;
}

Result<int> watch_move(const Daemon& daemon, const std::string& id) {
  SKEP_TRY_ASSIGN(const VolumeOperation move, watch_operation(daemon, id));
  if (!move.failure.empty())
    return fail(ErrorKind::conflict, move.failure + "; it stays on " + move.hostname);
  const std::string there = "skep --node " + node_argument(daemon, move.node, move.hostname);
  const std::string size =
      format_decimal_bytes(move.bytes) + (move.volumes.size() > 1 ? " in all" : "");
  for (const std::string& name : move.volumes) {
    say(fmt::format("Moved volume {} to {} ({}), and verified the copy. A spare copy stays on {}.",
                    name, move.to_hostname, size, move.hostname));
    say("To delete it, remove its stopped containers, if any, and then the volume:");
    say(fmt::format("  {0} rm $({0} ps -aq --filter volume={1})", there, name));
    say(fmt::format("  {} volume rm {}", there, name));
  }
  if (!move.warning.empty()) say("WARNING: " + move.warning, stderr);
  return 0;
}

// Calls the move off, unless it is decided already, and waits for its end.
Status call_off(const Daemon& daemon, const VolumeOperation& move) {
  const Status asked = call_off_operation(daemon, move.id);
  if (!asked && asked.error().kind != ErrorKind::conflict) return asked;
  SKEP_TRY_ASSIGN(const VolumeOperation ended, watch_operation(daemon, move.id));
  if (!ended.failure.empty()) say("The move to " + ended.to_hostname + " is called off.");
  if (!ended.warning.empty()) say("WARNING: " + ended.warning, stderr);
  return {};
}

Result<int> move_volume(const Daemon& daemon, const CopyOptions& options,
                        const Strings& arguments) {
  SKEP_TRY_ASSIGN(const VolumeSite to, volume_on(daemon, arguments[1], arguments[0]));
  if (options.no_copy) return move_without_copy(daemon, options.node.value_or(""), to);
  SKEP_TRY_ASSIGN(const std::vector<VolumeOperation> running,
                  running_operations(daemon, "move", to.name, options.node.value_or("")));
  for (const VolumeOperation& move : running) {
    if (move.to == to.node && move.failure.empty()) return watch_move(daemon, move.id);
    if (move.node == to.node || !move.failure.empty()) SKEP_TRY(call_off(daemon, move));
  }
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
  SKEP_TRY_ASSIGN(const Json begun, begin_operation(daemon, "move", {to.name}, from.node, to.node));
  return watch_move(daemon, text_at(begun, "/ID"));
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
        ". Its files there stay. Later backups have it only if a service mounts it there.");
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
  backup.flag("--pause", options.pause,
              "Pause the containers that use it for the whole copy, not for at most 10 s");
  backup.flag("--live", options.live, "Pause nothing, so the files may be from different moments");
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
