// Works with restic 0.14 and later. That version has one exit code for all failures and can't wait
// for a lock, so failures are told apart by their text, and the waiting is done here.
// SPDX-License-Identifier: Apache-2.0
#include "features/backup/job/restic.hpp"

#include <signal.h>

#include <algorithm>
#include <nlohmann/json.hpp>
#include <thread>

#include "cli/clock.hpp"
#include "cli/output/new_file.hpp"
#include "cli/values.hpp"
#include "core/base/printable.hpp"
#include "core/base/text.hpp"
#include "core/base/text_file.hpp"
#include "features/backup/job/job.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/files.hpp"
#include "sdk/os/json.hpp"
#include "sdk/os/process.hpp"

namespace skep::backup {
namespace {

using cli::ellipsis, cli::Json, cli::now, cli::stripped, cli::text_at, cli::write_fully;

constexpr std::chrono::minutes kReachTimeMax{1};
constexpr std::chrono::seconds kReachSilenceMax{10};
constexpr std::chrono::seconds kBriefRunMax{3};
constexpr std::chrono::seconds kInterruptWait{10};  // for restic to remove its lock
constexpr std::chrono::seconds kLockRetryPause{15};
constexpr size_t kResticOutputBytesMax = 256 << 20;
constexpr size_t kResticErrorBytesMax = 64 << 10;
constexpr size_t kResticReasonMax = 400;  // characters
constexpr int kResticPipeBytes = 1 << 20;

// Whether the store itself has said that the repository's file `config`, or its bucket, doesn't exist.
// restic asks "Is there a repository at the following location?" after any failure to find that file.
bool says_no_repository(const std::string& errors) {
  return std::ranges::any_of(model::split(errors, '\n'), [](const std::string& line) {
    const auto has = [&](const char* text) { return line.find(text) != std::string::npos; };
    return (has("unable to open config file: ") || line.starts_with("Stat(<config/")) &&
           (has("/config: no such file or directory") ||  // a folder
            has(": file does not exist") ||               // SFTP
            has("The specified key does not exist") || has("The specified bucket does not exist"));
  });
}

// The store's reason for withholding a file that it has, such as a cap on downloads; else empty. `restic check`
// calls that an error of the repository too.
std::string why_download_failed(const std::string& errors) {
  for (const std::string& line : model::split(errors, '\n')) {
    const auto has = [&](const char* text) { return line.find(text) != std::string::npos; };
    constexpr const char* kDamage[] = {"does not exist",    "no such file", "EOF",
                                       "too short",         "invalid data", "range",
                                       "input/output error"};
    if (line.starts_with("Load(<") && std::ranges::none_of(kDamage, has))
      return model::printable(ellipsis(line.substr(line.find(": ") + 2), kResticReasonMax));
  }
  return "";
}

// Makes one sentence of restic's standard error.
Error restic_failure(const std::string& errors) {
  const auto has = [&](const char* text) { return errors.find(text) != std::string::npos; };
  if (has("failed to execute restic"))
    return {ErrorKind::precondition, "restic isn't installed on the manager"};
  if (has("wrong password")) return {ErrorKind::denied, "the password doesn't open the repository"};
  if (has("config or key ") && has(" is damaged"))
    return {ErrorKind::denied,
            "the repository's file `config` doesn't fit its key; put the right one back"};
  if (has("repository already contains")) return Restic::remains_found();
  if (has("no space left on device") || has("quota exceeded") || has("minimum free d")) {
    return {ErrorKind::exhausted,
            "the repository's disk or the manager's is full; make room with `skep backup prune` or "
            "`skep backup rm`"};
  }
  if (says_no_repository(errors) && has("bucket does not exist"))
    return {ErrorKind::not_found, "the repository's bucket does not exist"};
  if (says_no_repository(errors))
    return {ErrorKind::not_found,
            "the manager finds no repository at that location; check that its disk is mounted, and "
            "what `skep backup inspect` shows"};
  if (has("repository contains errors")) {
    const std::string why = why_download_failed(errors);
    if (why.empty()) return {ErrorKind::invalid, "the repository is damaged"};
    return {ErrorKind::unavailable,
            "the check couldn't download all files, so repeat it later: " + why};
  }
  // The first line mostly has the cause, such as a message of ssh.
  std::string reason;
  for (std::string line : model::split(errors, '\n')) {
    if (line.starts_with('{')) line = text_at(parse_json<Json>(line), "/message");
    line = std::string(stripped(model::split(line, '\n')[0]));
    if (const size_t at = line.find("repository is already locked"); at != std::string::npos) {
      return {ErrorKind::busy,
              "the " + model::printable(line.substr(at)) +
                  "; if that process has died, its lock expires within 30 minutes"};
    }
    if (reason.empty() || line.starts_with("Fatal: "))
      model::append_item(reason, "; ",
                         ellipsis(model::replace_all(line, "Fatal: ", ""), kResticReasonMax));
  }
  // An SFTP server has only this one code for a full disk.
  if (has("SSH_FX_FAILURE")) reason += "; if its disk is full, make room with `skep backup rm`";
  if (has("Host key verification failed"))
    reason += "; pass --known-hosts with a file that has the output of `ssh-keyscan HOST`";
  else if (has("Permission denied (publickey"))
    reason += "; pass --ssh-key with a private key that the server accepts";
  else if (has("verification failed"))
    reason += "; run `skep backup check --read-data`";
  return {ErrorKind::unavailable,
          reason.empty() ? "restic gave no answer" : "restic says: " + model::printable(reason)};
}

// Looks for snapshots that a successful restic has left out. See Restic::run().
Status check_skipped(const std::string& errors, std::string* skipped) {
  for (const std::string& line : model::split(errors, '\n')) {
    const bool is_list = line.starts_with("could not load snapshots");
    if (!line.starts_with("could not load snapshot") && !line.starts_with("Ignoring \"")) continue;
    const std::string why = "restic says: " + model::printable(ellipsis(line, kResticReasonMax));
    if (is_list || !skipped) return fail(ErrorKind::unavailable, why);
    *skipped = why;
  }
  return {};
}

// Returns the end for reading, and the end for writing.
Result<std::pair<Descriptor, Descriptor>> restic_pipe() {
  int ends[2];
  if (::pipe2(ends, O_CLOEXEC) != 0) return fail_errno("can't make a pipe");
  ::fcntl(ends[1], F_SETPIPE_SZ, kResticPipeBytes);  // a failure costs only speed
  return std::pair(Descriptor(ends[0]), Descriptor(ends[1]));
}

}  // namespace

struct Restic::Process {
  os::Child child;
  Descriptor errors;

  os::Result<std::string> errors_so_far(size_t bytes_max = kResticErrorBytesMax) const {
    return os::read_up_to(errors.get(), bytes_max, "restic's errors", 0);
  }
  // Waits for the end.
  Status finish() {
    if (child.wait() == 0) return {};
    SKEP_TRY_ASSIGN(const std::string text, errors_so_far());
    return fail(restic_failure(text));
  }
  // Ends the process. Requires: finish() wasn't called.
  void interrupt() {
    ::kill(child.pid(), SIGINT);
    if (!child.wait_for(kInterruptWait)) child.kill();
  }
};

Result<Restic> Restic::open(const Repository& repository, const std::string& folder,
                            std::chrono::minutes lock_wait) {
  Restic restic;
  restic.lock_wait_ = lock_wait;
  restic.password_ = repository.password;
  const char* path = std::getenv("PATH");
  restic.environment_ = {"PATH=" + folder + ":" + (path ? path : "/usr/bin:/bin"),
                         "RESTIC_REPOSITORY=" + repository.location,
                         "RESTIC_CACHE_DIR=" + folder + "-cache"};
  for (const auto& [name, value] : repository.environment) {
    if (!name.starts_with("AWS_") && !name.ends_with("_PROXY"))
      return fail(ErrorKind::invalid, "--env-file may set only the variables AWS_* and *_PROXY");
    restic.environment_.push_back(name + "=" + value);
  }
  SKEP_TRY(os::replace_file(folder + "/SSHKey", repository.ssh_key));
  SKEP_TRY(os::replace_file(folder + "/KnownHosts", repository.known_hosts));
  SKEP_TRY(os::replace_file(folder + "/CA", repository.ca));
  if (!repository.ca.empty()) restic.options_ = {"--cacert", folder + "/CA"};
  // restic 0.14 can't pass options to ssh, so it finds this script first. A link may stall for a
  // quarter of an hour before ssh gives up.
  std::string ssh =
      "#!/bin/sh\ncd \"${0%/*}\"\nPATH=${PATH#*:}\n"
      "exec ssh -o BatchMode=yes -o ServerAliveInterval=30 -o ServerAliveCountMax=30 "
      "-o LogLevel=ERROR";
  if (!repository.ssh_key.empty()) ssh += " -o IdentitiesOnly=yes -i SSHKey";
  if (!repository.known_hosts.empty()) ssh += " -o UserKnownHostsFile=KnownHosts";
  SKEP_TRY(os::replace_file(folder + "/ssh", ssh + " \"$@\" 2>&3\n", {.mode = 0700}));
  return restic;
}

Result<Restic::Process> Restic::start(const Words& words, int input, int output) const {
  SKEP_TRY_ASSIGN(Descriptor errors, os::memory_file());
  os::Command command{{"setpriv", "--pdeathsig", "INT", "restic"}, input, output, errors.get()};
  for (const Words* more : {&options_, &words})
    command.arguments.insert(command.arguments.end(), more->begin(), more->end());
  command.environment = environment_;
  command.environment->push_back(
      "RESTIC_PASSWORD=" + std::string(*has_mark_ ? model::kByteOrderMark : "") + password_);
  // For ssh's errors. restic would relay them, but sometimes exits before it has.
  command.more_files = {errors.get()};
  SKEP_TRY_ASSIGN(os::Child child, os::spawn(command));
  return Process{std::move(child), std::move(errors)};
}

Status Restic::reach() const {
  const Status reached = try_password();
  if (reached || reached.error().kind != ErrorKind::denied || has_mark_->exchange(true))
    return reached;
  *has_mark_ = try_password().has_value();
  return *has_mark_ ? Status() : reached;
}

Status Restic::try_password() const {
  SKEP_TRY_ASSIGN(Process process,
                  start({"--no-lock", "cat", "config"}, os::kNullDevice, os::kNullDevice));
  for (std::chrono::seconds waited{0}; waited < kReachTimeMax; ++waited) {
    if (process.child.wait_for(std::chrono::seconds(1))) return process.finish();
    // restic 0.18 retries a missing bucket for minutes, so `init` would never get to create it.
    SKEP_TRY_ASSIGN(const std::string errors, process.errors_so_far());
    if (says_no_repository(errors)) return fail(restic_failure(errors));
    if (waited == kReachSilenceMax)
      tell("The repository doesn't answer this node yet; trying for up to a minute.");
  }
  process.child.kill();
  return process.finish().map_error([](const Error& error) {
    return Error{ErrorKind::deadline,
                 "the repository didn't open within a minute: " + error.message};
  });
}

Result<bool> Restic::init_looks_for_remains() const {
  SKEP_TRY_ASSIGN(const std::string text, run({"version"}));  // "restic 0.14.0 compiled with ..."
  const Words parts = model::split(text, '.');
  return parts.size() > 1 && parts[0] == "restic 0" &&
         model::parse_number<uint16_t>(parts[1]).value_or(0) >= 17;
}

Error Restic::remains_found() {
  return {ErrorKind::conflict,
          "nothing was created, because that location has files of a repository that has lost its "
          "file `config`; put that back, or choose another location"};
}

Result<std::string> Restic::attempt(const Words& words,
                                    const std::function<Status(const Write&)>& produce,
                                    std::string* skipped) const {
  SKEP_TRY_ASSIGN(auto ends, restic_pipe());
  SKEP_TRY_ASSIGN(const Descriptor output, os::memory_file());
  SKEP_TRY_ASSIGN(Process process, start(words, ends.first.get(), output.get()));
  ends.first.reset();
  Status piped;
  const Write write = [&](std::string_view bytes) {
    return piped = write_fully(ends.second.get(), bytes, "restic");
  };
  if (const Status produced = produce ? produce(write) : Status(); !produced && piped) {
    process.interrupt();
    return fail(produced.error());
  }
  ends.second.reset();
  SKEP_TRY(process.finish());
  SKEP_TRY(piped);
  // After many retries, the line that counts may come late.
  SKEP_TRY_ASSIGN(const std::string errors, process.errors_so_far(kResticOutputBytesMax));
  SKEP_TRY(check_skipped(errors, skipped));
  return or_error(ErrorKind::internal,
                  os::read_up_to(output.get(), kResticOutputBytesMax, "restic's output", 0));
}

Result<std::string> Restic::run(const Words& words, std::string* skipped) const {
  const model::WallTime deadline = now() + lock_wait_;
  for (bool is_first = true;; is_first = false) {
    Result<std::string> output = attempt(words, nullptr, skipped);
    if (output || output.error().kind != ErrorKind::busy) return output;
    if (!is_first && now() >= deadline) return output;
    if (!is_first) std::this_thread::sleep_for(kLockRetryPause);
    SKEP_TRY(attempt({"unlock"}, nullptr));  // removes only the locks that are stale
  }
}

std::optional<std::string> Restic::try_briefly(const Words& words) const {
  const os::Result<Descriptor> output = os::memory_file();
  if (!output) return std::nullopt;
  Result<Process> process = start(words, os::kNullDevice, output->get());
  if (!process || process->child.wait_for(kBriefRunMax) != 0) return std::nullopt;
  const os::Result<std::string> errors = process->errors_so_far(kResticOutputBytesMax);
  const os::Result<std::string> text =
      os::read_up_to(output->get(), kResticOutputBytesMax, "restic's output", 0);
  return text && errors && check_skipped(*errors, nullptr) ? std::optional(*text) : std::nullopt;
}

Status Restic::read(const Words& words, const std::function<Status(int pipe)>& consume) const {
  SKEP_TRY_ASSIGN(auto ends, restic_pipe());
  SKEP_TRY_ASSIGN(Process process, start(words, os::kNullDevice, ends.second.get()));
  ends.second.reset();
  const Status consumed = consume(ends.first.get());
  // If restic has ended by itself, its failure is the cause of the consumer's.
  if (!consumed && !process.child.wait_for(std::chrono::milliseconds(100))) {
    process.interrupt();
    return consumed;
  }
  ends.first.reset();
  SKEP_TRY(process.finish());
  return consumed;
}

Result<Restic::Saved> Restic::save(Words words,
                                   const std::function<Status(const Write&)>& produce) const {
  words.insert(words.begin(), {"backup", "--json", "--quiet"});
  Result<std::string> output = attempt(words, produce);
  if (!output && output.error().kind == ErrorKind::busy) {
    SKEP_TRY(run({"cat", "config"}));  // waits for the lock
    output = attempt(words, produce);
  }
  SKEP_TRY(output);
  for (const std::string& line : model::split(*output, '\n')) {
    const Json summary = parse_json<Json>(line);
    const auto size = [&](const char* path) {
      return static_cast<uint64_t>(cli::integer_at(summary, path));
    };
    if (summary.contains("snapshot_id"))
      return Saved{text_at(summary, "/snapshot_id"), size("/total_bytes_processed"),
                   size("/data_added")};
  }
  return fail(ErrorKind::internal, "restic has named no snapshot");
}

}  // namespace skep::backup
