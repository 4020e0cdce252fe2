// skep-backup: reads a Job from standard input, carries it out, and writes a JobReport to descriptor 3.
// What it writes to standard error is for the user.
// SPDX-License-Identifier: Apache-2.0
#include <fcntl.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/stat.h>

#include "cli/clock.hpp"
#include "cli/output/terminal.hpp"
#include "cli/values.hpp"
#include "core/base/printable.hpp"
#include "features/backup/job/repository.hpp"
#include "features/backup/json.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/files.hpp"

namespace skep::backup {
namespace {

constexpr int kReportFile = 3;
// A scheduled backup outwaits the lock of a machine that has died, which restic gives 30 minutes.
constexpr std::chrono::minutes kScheduledLockWait{35};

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

Result<JobReport> perform() {
  SKEP_TRY_ASSIGN(const std::string text, os::read_file("/proc/self/fd/0"));
  SKEP_TRY_ASSIGN(const Job job, decode_text<Job>(text));
  const std::string folder = job.data_dir + "/backup";
  SKEP_TRY(enter_private_folder(folder));
  // If memory runs out, the kernel should end restic rather than skepd or a container.
  SKEP_TRY(os::write_file("/proc/self/oom_score_adj", "1000"));
  const auto wait = job.is_scheduled ? kScheduledLockWait : std::chrono::minutes(0);
  SKEP_TRY_ASSIGN(const Restic restic, Restic::open(job.request.repository, folder, wait));
  const cli::Daemon daemon{.host = "unix://" + job.socket};
  const Work work{job, daemon, restic};
  tell_progress("Opening the repository");
  const Action action = job.request.action;
  if (action != Action::init && action != Action::run) SKEP_TRY(restic.reach());
  switch (action) {
    case Action::init:
      return open_or_create(work, folder);
    case Action::run:
      return save_backup(work);
    case Action::restore:
      return restore_backup(work);
    case Action::check:
      return check_repository(work);
    case Action::ls:
      return list_backups(work);
    case Action::rm:
    case Action::prune:
      return make_room(work);
    case Action::pin:
    case Action::unpin:
      return set_pinned(work);
  }
  return fail(ErrorKind::invalid, "this manager doesn't know that job");
}

}  // namespace

void tell(const std::string& line) {
  cli::say(line, stderr);
}

void tell_progress(const std::string& line) {
  thread_local model::WallTime shown_at;
  if (std::chrono::abs(cli::now() - shown_at) < std::chrono::milliseconds(100)) return;
  // A client that has stopped reading must not hold up a restore, whose services are down.
  if (pollfd output{STDERR_FILENO, POLLOUT, 0}; ::poll(&output, 1, 0) == 0) return;
  shown_at = cli::now();
  tell(kProgressMark + line);
}

std::string share_text(uint64_t done_bytes, uint64_t total_bytes) {
  return cli::format_decimal_bytes(done_bytes) + " of " +
         cli::format_decimal_bytes(std::max(done_bytes, total_bytes));
}

}  // namespace skep::backup

int main() {
  using namespace skep::backup;
  if (fcntl(kReportFile, F_SETFD, FD_CLOEXEC) != 0) {
    std::fputs("skep-backup is started by skepd, not by hand; see `skep backup --help`\n", stderr);
    return 2;
  }
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  ::signal(SIGPIPE, SIG_IGN);
  const skep::Result<JobReport> done = perform();
  const JobReport report = done ? *done : JobReport{.failure = done.error().message};
  return skep::os::write_all(kReportFile, encode_text(report), "the report") ? 0 : 1;
}
