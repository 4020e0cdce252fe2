// Starts the two programs that the runtime driver needs: skep-archive, which copies files, and
// skep-log, which handles a container's output. Also has the file lock (flock) that is held while
// the driver has a container's root file system mounted.
// SPDX-License-Identifier: Apache-2.0
#include "runtime-containerd/child.hpp"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/wait.h>

#include <cerrno>
#include <chrono>
#include <cstring>
#include <thread>

#include "sdk/os/json.hpp"
#include "sdk/os/process.hpp"
#include "skep/cpp/driver.hpp"

namespace skep::containerd {

// Starts the helper program skep-archive with two memfds: one holds the JSON request `job`, and the
// other receives the program's answer.
ArchiveJob::ArchiveJob(const std::filesystem::path& program, const char* action,
                       const sdk::json& job, const Descriptor& lock)
    : answer_(memfd_create("answer", MFD_CLOEXEC)) {
  const Descriptor input(memfd_create("job", MFD_CLOEXEC));
  const std::string text = job.dump();
  if (pwrite(input.get(), text.data(), text.size(), 0) != std::ssize(text)) {
    throw sdk::Failure(SKEP_E_INTERNAL,
                       std::string("can't start skep-archive: ") + std::strerror(errno));
  }
  pid_ = spawn_program({program.string(), action}, {input.get(), answer_.get(), lock.get()});
}

ArchiveJob::~ArchiveJob() {
  kill();
  if (pid_ > 0) waitpid(pid_, nullptr, 0);
}

bool ArchiveJob::wait(int timeout_ms) {
  if (pid_ == 0) return true;
  const Descriptor process(static_cast<int>(syscall(SYS_pidfd_open, pid_, 0)));
  pollfd exited = {process.get(), POLLIN, 0};
  poll(&exited, 1, timeout_ms);  // without a descriptor it just takes the whole time
  if (waitpid(pid_, nullptr, WNOHANG) != 0) pid_ = 0;
  return pid_ == 0;
}

void ArchiveJob::kill() const {
  if (pid_ > 0) ::kill(pid_, SIGKILL);
}

sdk::json ArchiveJob::reply() const {
  constexpr size_t kAnswerBytesMax = 64 << 10;  // a few paths and a sentence
  std::string text(kAnswerBytesMax, '\0');
  const ssize_t size = pread(answer_.get(), text.data(), text.size(), 0);
  text.resize(size > 0 ? static_cast<size_t>(size) : 0);
  sdk::json answer = parse_json(text);
  if (!answer.is_object()) throw sdk::Failure(SKEP_E_INTERNAL, "skep-archive was killed");
  if (!answer.contains("code")) return answer;
  throw sdk::Failure(answer.at("code").get<int>(), answer.at("message").get<std::string>());
}

pid_t spawn_program(std::vector<std::string> arguments, const std::vector<int>& files) {
  os::Result<os::Child> child = os::spawn({.arguments = std::move(arguments),
                                           .more_files = files,
                                           .environment = std::vector<std::string>()});
  if (!child) throw sdk::Failure(SKEP_E_INTERNAL, child.error().message());
  return child->release();
}

Descriptor lock_root(const std::filesystem::path& folder) {
  std::filesystem::create_directories(folder);
  std::filesystem::permissions(folder, std::filesystem::perms::owner_all);
  Descriptor lock(open(folder.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::seconds(20);
  while (flock(lock.get(), LOCK_EX | LOCK_NB) != 0) {
    if (errno != EWOULDBLOCK) throw sdk::Failure(SKEP_E_INTERNAL, "can't lock " + folder.string());
    std::this_thread::sleep_for(std::chrono::milliseconds(10));
    sdk::throw_if_cancelled();
    if (std::chrono::steady_clock::now() > deadline) {
      throw sdk::Failure(SKEP_E_BUSY,
                         "files are being copied to or from the stopped container; try again when "
                         "the copy has ended");
    }
  }
  return lock;
}

}  // namespace skep::containerd
