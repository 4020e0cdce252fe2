// `skep snapshot`: saves the cluster's state to a file, and restores a cluster from such a file.
//
// The file contains the cluster's root CA key, so it is encrypted with a passphrase unless --plain
// is given. A failed save leaves no partial file. The passphrase comes from a prompt or a file,
// never from an argument, which other users could see.
// SPDX-License-Identifier: Apache-2.0
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstring>
#include <nlohmann/json.hpp>

#include "cli/client/user_files.hpp"
#include "cli/commands/commands.hpp"
#include "cli/commands/swarm_lock.hpp"
#include "cli/output/new_file.hpp"
#include "cli/output/terminal.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/files.hpp"

namespace skep::cli {
namespace {

// Magic strings of the snapshot file format. They must match daemon/storage/archive.hpp.
constexpr std::string_view kMagic = "skep snapshot ";
constexpr std::string_view kSealedMark = "key scrypt\n";
constexpr size_t kMarkWithin = 64;
constexpr std::string_view kEnd = "skep end";

struct SecretOptions {
  std::optional<std::string> passphrase_file;
  bool plain = false;
};

// --- the passphrase ------------------------------------------------------------------------

// Reads the first line; "-" is standard input.
Result<std::string> passphrase_from(const std::string& path) {
  SKEP_TRY_ASSIGN(std::string line, path == "-" ? read_line(STDIN_FILENO) : read_text_file(path));
  line.resize(std::min(line.find('\n'), line.size()));
  if (line.empty())
    return fail(ErrorKind::invalid,
                "there is no passphrase in " + path + "; write it on the first line");
  return line;
}

Result<std::string> ask_passphrase(const std::string& prompt) {
  if (!is_terminal(STDIN_FILENO)) {
    return fail(ErrorKind::invalid,
                "there is no terminal to ask for the passphrase: give --passphrase-file FILE, or - "
                "for standard input");
  }
  SKEP_TRY_ASSIGN(std::string line, read_hidden_line(STDIN_FILENO, prompt));
  if (line.empty())
    return fail(ErrorKind::invalid,
                "an empty passphrase protects nothing; enter one that isn't empty");
  return line;
}

Result<std::optional<std::string>> new_passphrase(const SecretOptions& options) {
  if (options.plain && options.passphrase_file) {
    return fail(ErrorKind::invalid, "--plain and --passphrase-file exclude each other");
  }
  if (options.plain) return std::optional<std::string>();
  if (options.passphrase_file) {
    SKEP_TRY_ASSIGN(std::string given, passphrase_from(*options.passphrase_file));
    return std::optional(std::move(given));
  }
  SKEP_TRY_ASSIGN(std::string first, ask_passphrase("Passphrase for the snapshot: "));
  SKEP_TRY_ASSIGN(const std::string again, ask_passphrase("Repeat the passphrase: "));
  if (first != again)
    return fail(ErrorKind::invalid, "the two passphrases are not the same; run the command again");
  return std::optional(std::move(first));
}

// --- save ----------------------------------------------------------------------------------

Result<int> save(const SecretOptions& options, const std::string& path, const Daemon& daemon) {
  SKEP_TRY_ASSIGN(const std::optional<std::string> passphrase, new_passphrase(options));
  Json body = Json::object();
  if (passphrase) body["passphrase"] = *passphrase;
  if (options.plain) body["plain"] = true;
  SKEP_TRY_ASSIGN(const uint64_t size, download_snapshot(daemon, body, path));
  std::printf("Saved the cluster to %s (%llu bytes%s).\n", path.c_str(),
              static_cast<unsigned long long>(size),
              options.plain ? ", not sealed: anyone who reads it has the cluster's root key" : "");
  return 0;
}

// --- restore -------------------------------------------------------------------------------

struct RestoreOptions {
  SecretOptions secret;
  std::optional<std::string> listen;
  std::optional<std::string> advertise;
};

Result<int> restore(const RestoreOptions& options, const std::string& path, const Daemon& daemon) {
  SKEP_TRY(daemon.stay_on_machine());
  SKEP_TRY_ASSIGN(const std::string file,
                  or_error(ErrorKind::invalid, os::read_file(path, {.bytes_max = SIZE_MAX})));
  if (file.empty()) return fail(ErrorKind::invalid, path + " is empty");
  if (!file.starts_with(kMagic)) {
    return fail(
        ErrorKind::invalid,
        path + " is not a snapshot of a cluster; name a file that `skep snapshot save` wrote");
  }
  Json head = {{"listen_addr", options.listen.value_or("")},
               {"advertise_addr", options.advertise.value_or("")}};
  const bool sealed =
      std::string_view(file).substr(0, kMarkWithin).find(kSealedMark) != std::string_view::npos;
  if (options.secret.passphrase_file) {
    SKEP_TRY_ASSIGN(head["passphrase"], passphrase_from(*options.secret.passphrase_file));
  } else if (sealed) {
    SKEP_TRY_ASSIGN(head["passphrase"], ask_passphrase("Passphrase of the snapshot: "));
  }
  SKEP_TRY_ASSIGN(const Json made,
                  daemon.upload("/skep/v1/snapshot/restore", compact(head) + "\n" + file));
  std::printf("Restored the cluster: this node (%s) is its only manager.\n",
              text_at(made, "/node").c_str());
  // With autolock, the disk is now encrypted with the snapshot's key, which the user may have
  // replaced and discarded since. The restore has succeeded even if that key can't be shown.
  if (const Status shown = print_unlock_instructions(daemon); !shown) {
    say("WARNING: if the cluster uses autolock, run `skep swarm unlock-key` before skepd restarts. "
        "The key couldn't be read: " +
            shown.error().message,
        stderr);
  }
  return 0;
}

}  // namespace

Result<uint64_t> download_snapshot(const Daemon& daemon, const Json& body,
                                   const std::string& path) {
  SKEP_TRY_ASSIGN(NewFile file, NewFile::create(path));
  Status written;
  std::string end;
  uint64_t size = 0;
  const ChunkSink sink = [&](std::string_view chunk) {
    written = file.write(chunk);
    size += chunk.size();
    end += chunk.substr(chunk.size() - std::min(chunk.size(), kEnd.size()));
    end.erase(0, end.size() - std::min(end.size(), kEnd.size()));
    return written.has_value();
  };
  SKEP_TRY(daemon.download("/skep/v1/snapshot/save", body, sink));
  SKEP_TRY(written);
  if (end != kEnd) {
    return fail(
        ErrorKind::unavailable,
        "the daemon did not send all of the snapshot; nothing was kept, so run the command again");
  }
  SKEP_TRY(file.keep());
  return size;
}

Status save_snapshot(const Daemon& daemon, const std::string& path,
                     const std::optional<std::string>& passphrase_file) {
  SKEP_TRY(save({passphrase_file}, path, daemon));
  return {};
}

void add_snapshot_commands(Command root, const Daemon& daemon) {
  const Command group = root.group("snapshot", "Save and restore the whole cluster");

  const Command saving = group.command("save", "Save the cluster's state to a file", "FILE");
  SecretOptions& secret = saving.own<SecretOptions>();
  saving.text("--passphrase-file", secret.passphrase_file, "string",
              "Take the passphrase from the first line of this file (- for standard input)");
  saving.flag("--plain", secret.plain,
              "Don't seal the file: anyone who reads it has the cluster's root key");
  saving.run([&](const Strings& arguments) { return save(secret, arguments[0], daemon); });

  const Command restoring = group.command(
      "restore", "Make the daemon's node the only manager of a saved cluster", "FILE");
  RestoreOptions& options = restoring.own<RestoreOptions>();
  restoring.text("--passphrase-file", options.secret.passphrase_file, "string",
                 "Take the passphrase from the first line of this file (- for standard input)");
  restoring.text("--advertise-addr", options.advertise, "string",
                 "Advertised address (format: \"<ip|interface>[:port]\")");
  restoring.text("--listen-addr", options.listen, "node-addr",
                 "Listen address (format: \"<ip|interface>[:port]\") (default 0.0.0.0:2377)");
  restoring.run([&](const Strings& arguments) { return restore(options, arguments[0], daemon); });
}

}  // namespace skep::cli
