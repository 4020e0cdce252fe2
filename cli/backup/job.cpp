// Both ends of a backup job: the user's command that requests it, and the process that serves it.
//
// The process reads its request from standard input, and writes its result to descriptor 3. If it
// fails, that result is {"Failure": SENTENCE} and its exit code is 1.
// SPDX-License-Identifier: Apache-2.0
#include "cli/backup/job.hpp"

#include <sched.h>
#include <signal.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/stat.h>

#include <nlohmann/json.hpp>

#include "cli/client/framed_stream.hpp"
#include "cli/clock.hpp"
#include "cli/output/terminal.hpp"
#include "cli/values.hpp"
#include "core/base/printable.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/files.hpp"
#include "sdk/os/json.hpp"

namespace skep::cli {
namespace {

constexpr int kJobResultFile = 3;
constexpr char kProgressMark = '~';  // begins a line of job_progress()
// A scheduled backup outwaits the lock of a machine that has died, which restic gives 30 minutes.
constexpr std::chrono::minutes kScheduledLockWait{35};

Result<Json> open_or_create_repository(const BackupJob& job) {
  // A repository in the job's own folder, which is in memory, would vanish at once.
  const std::string own = text_at(job.request, "/Folder");
  if ((text_at(job.request, "/Repository/Location") + "/").starts_with(own + "/"))
    return fail(ErrorKind::invalid, "skepd uses " + own + " itself; choose another folder");
  const Status reached = job.restic.reach();
  if (!reached && reached.error().kind != ErrorKind::unavailable) return fail(reached.error());
  if (!reached) SKEP_TRY(job.restic.run({"init"}));  // which never replaces a repository
  job_says(reached ? "Opened the existing repository." : "Created the repository.");
  return Json::object();
}

Result<Json> check_repository(const BackupJob& job) {
  job_progress("Checking the repository");
  Restic::Words words = {"check"};
  if (flag_at(job.request, "/ReadData")) words.push_back("--read-data");
  SKEP_TRY(job.restic.run(words));
  SKEP_TRY(check_backups(job.restic));
  return Json::object();
}

constexpr std::pair<std::string_view, Result<Json> (*)(const BackupJob&)> kJobActions[] = {
    {"init", &open_or_create_repository},
    {"run", &save_backup},
    {"restore", &restore_backup},
    {"check", &check_repository},
    {"ls", [](const BackupJob& job) { return list_backups(job.restic); }},
};

// Covers `folder` with a file system in memory that ends with this process, and enters it. So the
// cluster's keys reach no disk, as autolock promises.
Status enter_private_folder(const std::string& folder) {
  // With MS_SLAVE, a volume that the node unmounts meanwhile is unmounted here too.
  if ((mkdir(folder.c_str(), 0700) != 0 && errno != EEXIST) || unshare(CLONE_NEWNS) != 0 ||
      mount(nullptr, "/", nullptr, MS_REC | MS_SLAVE, nullptr) != 0 ||
      mount("backup", folder.c_str(), "tmpfs", MS_NOSUID | MS_NODEV, "mode=700") != 0 ||
      chdir(folder.c_str()) != 0)
    return fail_errno("can't mount a private folder at " + folder);
  return {};
}

Result<Json> perform_job(const Daemon& daemon) {
  SKEP_TRY_ASSIGN(const std::string text, os::read_file("/proc/self/fd/0"));
  const Json request = parse_json<Json>(text);
  const std::string action = text_at(request, "/Action"), folder = text_at(request, "/Folder");
  SKEP_TRY(enter_private_folder(folder));
  // If memory runs out, the kernel should end restic rather than skepd or a container.
  SKEP_TRY(os::write_file("/proc/self/oom_score_adj", "1000"));
  const auto wait = flag_at(request, "/Scheduled") ? kScheduledLockWait : std::chrono::minutes(0);
  SKEP_TRY_ASSIGN(const Restic restic,
                  Restic::open(value_at(request, "/Repository"), folder, wait));
  job_progress("Opening the repository");
  if (action != "init") SKEP_TRY(restic.reach());
  for (const auto& [name, perform] : kJobActions) {
    if (name == action) return perform({daemon, restic, request});
  }
  return fail(ErrorKind::invalid, "this manager doesn't know the backup job '" + action + "'");
}

void show_job_line(const std::string& line) {
  const bool is_progress = line.starts_with(kProgressMark);
  if (is_terminal(STDERR_FILENO))
    print_raw("\x1b[2K" + (is_progress ? model::printable(line.substr(1)) : "") + "\r", stderr);
  if (!is_progress) say(line, stderr);
}

}  // namespace

void RepositoryFlags::add_to(const Command& command) {
  command.text("--password-file", password_file, "file",
               "Take the repository's password from this file (- for standard input)");
  command.text("--env-file", env_file, "file",
               "For S3: a file that sets AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY");
  command.text("--cacert", ca, "file", "For S3: the root certificate of a private server");
  command.text("--ssh-key", ssh_key, "file", "For SFTP: a private key without a passphrase");
  command.text("--known-hosts", known_hosts, "file", "For SFTP: the output of ssh-keyscan");
}

Result<Json> RepositoryFlags::read(const std::string& location) const {
  Json repository = {{"Location", location}};
  Result<std::string> password = fail(
      ErrorKind::invalid, "there is no terminal to ask for the password: give --password-file");
  if (password_file == "-") {
    password = read_line(STDIN_FILENO);
  } else if (password_file) {
    password = or_error(ErrorKind::invalid, os::read_file(*password_file));
  } else if (is_terminal(STDIN_FILENO)) {
    password = read_hidden_line(STDIN_FILENO, "Password of the repository: ");
  }
  SKEP_TRY(password);
  // restic strips a password file too. JSON would alter bytes that aren't text.
  password->erase(password->find_last_not_of(" \t\r\n") + 1);
  const std::string bare(stripped(*password));
  if (bare.empty() || model::printable(bare) != bare)
    return fail(ErrorKind::invalid, "the password must be one line of text that isn't empty");
  repository["Password"] = bare;
  for (const auto& [key, file] :
       {std::pair<std::string, const std::optional<std::string>*>("SSHKey", &ssh_key),
        {"KnownHosts", &known_hosts},
        {"CA", &ca}}) {
    if (!*file) continue;
    SKEP_TRY_ASSIGN(repository[key], os::read_file(**file));
  }
  if (!env_file) return repository;
  SKEP_TRY_ASSIGN(const std::string variables, os::read_file(*env_file));
  for (const std::string& line : model::split(variables, '\n')) {
    if (stripped(line).starts_with('#')) continue;
    const Result<Strings> words = shell_words(stripped(line));
    for (const std::string& word : words.value_or(Strings(1))) {
      if (word == "export") continue;
      const size_t sign = word.find('=');
      if (sign == std::string::npos)
        return fail(ErrorKind::invalid, *env_file + " has a line that isn't NAME=VALUE");
      repository["Environment"][word.substr(0, sign)] = word.substr(sign + 1);
    }
  }
  return repository;
}

Result<Json> request_job(const Daemon& daemon, const Json& request) {
  Daemon manager = daemon;
  if (!request.contains("Repository") && text_at(request, "/Action") != "init") {
    SKEP_TRY_ASSIGN(const Json settings, daemon.get(kBackupsPath));
    if (const std::string node = text_at(settings, "/FolderNode"); !node.empty())
      manager.node = node;
  }
  std::string result, lines;
  const FramedStream::Sink take = [&](OutputStream stream, std::string_view bytes) {
    (stream == OutputStream::standard_output ? result : lines) += bytes;
    for (size_t end; (end = lines.find('\n')) != std::string::npos; lines.erase(0, end + 1))
      show_job_line(lines.substr(0, end));
  };
  FramedStream frames;
  Status taken;
  const Status received = manager.download(
      kBackupsPath + "/jobs", request,
      [&](std::string_view chunk) { return (taken = frames.feed(chunk, take)).has_value(); });
  show_job_line(std::string(1, kProgressMark));
  SKEP_TRY(taken);
  SKEP_TRY(received);
  Json answer = parse_json<Json>(result);
  if (answer.is_discarded())
    return fail(ErrorKind::unavailable, "the manager's answer was cut off");
  return answer;
}

void job_says(const std::string& line) {
  say(line, stderr);
}

void job_progress(const std::string& line) {
  thread_local model::WallTime shown_at;
  if (std::chrono::abs(now() - shown_at) < std::chrono::milliseconds(100)) return;
  shown_at = now();
  say(kProgressMark + line, stderr);
}

int serve_job(const Daemon& daemon) {
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  ::signal(SIGPIPE, SIG_IGN);
  const Result<Json> done = perform_job(daemon);
  const Json result = done ? *done : Json{{"Failure", done.error().message}};
  return os::write_all(kJobResultFile, compact(result), "the result") && done ? 0 : 1;
}

}  // namespace skep::cli
