// Reads credentials from the user's files, and shows a job's output as it arrives.
// SPDX-License-Identifier: Apache-2.0
#include "features/backup/cli/request.hpp"

#include "cli/client/framed_stream.hpp"
#include "cli/client/user_files.hpp"
#include "cli/clock.hpp"
#include "cli/output/terminal.hpp"
#include "cli/values.hpp"
#include "core/base/printable.hpp"
#include "features/backup/json.hpp"

namespace skep::backup {
namespace {

// Without a terminal, as in a log, a line of progress is printed this often.
constexpr std::chrono::seconds kLoggedProgressPeriod{30};

void show_job_line(const std::string& line, model::WallTime& printed_at) {
  const bool is_progress = line.starts_with(kProgressMark);
  if (cli::is_terminal(STDERR_FILENO)) {
    cli::print_raw("\x1b[2K" + (is_progress ? model::printable(line.substr(1)) : "") + "\r",
                   stderr);
    if (is_progress) return;
  }
  if (is_progress && (line.size() == 1 || cli::now() - printed_at < kLoggedProgressPeriod)) return;
  printed_at = cli::now();
  cli::say(line.substr(is_progress), stderr);
}

// Posts `body` to `path`, shows the lines of the job that this starts, and returns its report.
Result<JobReport> attend(const cli::Daemon& manager, const std::string& path,
                         const cli::Json& body) {
  std::string result, lines;
  model::WallTime printed_at = cli::now();
  const cli::FramedStream::Sink take = [&](cli::OutputStream stream, std::string_view bytes) {
    (stream == cli::OutputStream::standard_output ? result : lines) += bytes;
    for (size_t end; (end = lines.find('\n')) != std::string::npos; lines.erase(0, end + 1))
      show_job_line(lines.substr(0, end), printed_at);
  };
  cli::FramedStream frames;
  Status taken;
  const Status received = manager.download(path, body, [&](std::string_view chunk) {
    return (taken = frames.feed(chunk, take)).has_value();
  });
  show_job_line(std::string(1, kProgressMark), printed_at);
  SKEP_TRY(taken);
  SKEP_TRY(received);
  if (Result<JobReport> report = decode_text<JobReport>(result)) return report;
  return fail(ErrorKind::unavailable, "the manager's answer was cut off");
}

}  // namespace

void RepositoryFlags::add_to(const cli::Command& command) {
  command.text("--password-file", password_file, "file",
               "Take the repository's password from this file (- for standard input)");
  command.text("--env-file", env_file, "file",
               "For S3: a file that sets AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY");
  command.text("--cacert", ca, "file", "For S3: the root certificate of a private server");
  command.text("--ssh-key", ssh_key, "file", "For SFTP: a private key without a passphrase");
  command.text("--known-hosts", known_hosts, "file", "For SFTP: the output of ssh-keyscan");
}

Result<Repository> RepositoryFlags::read(const cli::Strings& arguments) const {
  if (arguments.empty() && (password_file || env_file || ssh_key || known_hosts || ca))
    return fail(ErrorKind::invalid, "name the repository that these credentials are for");
  if (arguments.empty()) return Repository();
  if (arguments[0].empty()) return fail(ErrorKind::invalid, "the repository's name is empty");
  Result<std::string> password = fail(
      ErrorKind::invalid, "there is no terminal to ask for the password: give --password-file");
  if (password_file == "-") {
    password = cli::read_line(STDIN_FILENO);
  } else if (password_file) {
    password = cli::read_text_file(*password_file);
  } else if (cli::is_terminal(STDIN_FILENO)) {
    password = cli::read_hidden_line(STDIN_FILENO, "Password of the repository: ");
  }
  SKEP_TRY(password);
  // restic strips a password file too.
  password->erase(password->find_last_not_of(" \t\r\n") + 1);
  Repository repository{arguments[0], std::string(cli::stripped(*password))};
  if (repository.password.empty() || model::printable(repository.password) != repository.password)
    return fail(ErrorKind::invalid, "the password must be one line of text that isn't empty");
  for (const auto& [file, into] :
       {std::pair(&ssh_key, &repository.ssh_key), std::pair(&known_hosts, &repository.known_hosts),
        std::pair(&ca, &repository.ca)}) {
    if (!*file) continue;
    SKEP_TRY_ASSIGN(*into, cli::read_text_file(**file));
    if (into->empty()) return fail(ErrorKind::invalid, **file + " is empty");
    if (!into->ends_with('\n')) *into += '\n';  // ssh refuses a key without it
  }
  if (!env_file) return repository;
  SKEP_TRY_ASSIGN(const auto keys, cli::read_variables_file(*env_file, model::Dialect::keys));
  for (const model::Assignment& key : keys) repository.environment[key.name] = *key.value;
  return repository;
}

Result<std::string> save_stack(const cli::Daemon& daemon, const std::string& stack) {
  const Result<JobReport> report =
      attend(daemon, "/skep/v1/stacks/" + cli::url_escape(stack) + "/backup", cli::Json::object());
  if (!report)
    return fail(report.error().within("nothing was deployed, because the backup has failed"));
  return report->run.value_or(model::BackupRun()).backup;
}

Result<Settings> read_settings(const cli::Daemon& daemon) {
  return daemon.get(kBackupsPath).and_then(&decode<Settings>);
}

Result<JobReport> request_job(const cli::Daemon& daemon, const JobRequest& request) {
  cli::Daemon manager = daemon;
  if (request.repository.location.empty() && request.action != Action::init) {
    SKEP_TRY_ASSIGN(const Settings settings, read_settings(daemon));
    if (settings.folder_node) manager.node = settings.folder_node.str();
    const Result<cli::Json> node =
        settings.folder_node ? daemon.get("/nodes/" + *manager.node) : cli::Json();
    if (!node && node.error().kind == ErrorKind::not_found)
      return fail(
          ErrorKind::not_found,
          "the repository is a folder on a node that has left; run `skep backup init` again");
  }
  return attend(manager, kBackupsPath + "/jobs", encode(request));
}

}  // namespace skep::backup
