// skep-copy stat|read|write: does one call of skep.runtime.files/1 for the driver.
//
// Descriptor 3 has the job: the call's request, and what ../container_copy.cpp adds to it. The reply
// goes to descriptor 4, or else {"code", "message"}. Descriptor 5 is the lock of the container's root.
// SPDX-License-Identifier: Apache-2.0
#include <fcntl.h>
#include <signal.h>
#include <sys/resource.h>

#include <climits>
#include <cstdio>
#include <ctime>
#include <fstream>

#include "runtime-containerd/copy/copy.hpp"

namespace skep::copy {
namespace {

constexpr int kAnswerFd = 4;
constexpr int kLockFd = 5;
// Bounds what an archive can ask for, by a dictionary or by its number of folders.
constexpr rlim_t kMemoryBytesMax = 256 << 20;

// Where a link leads in the container. For one that leads nowhere, only its own text is followed.
std::string link_target(const Root& root, const Found& link) {
  if (const Descriptor target = root.find(link.path, 0)) {
    const fs::path top = fs::read_symlink(path_of(root.find("/", 0)));
    return ("/" / fs::read_symlink(path_of(target)).lexically_relative(top)).lexically_normal();
  }
  std::string text(PATH_MAX, '\0');
  text.resize(static_cast<size_t>(
      must(readlinkat(link.file.get(), "", text.data(), text.size()), link.path)));
  return (link.path.parent_path() / text).lexically_normal();
}

json describe(const Root& root, const Found& found) {
  tm utc{};
  char time[64] = {};
  gmtime_r(&found.about.st_mtim.tv_sec, &utc);
  const size_t length = std::strftime(time, sizeof time, "%Y-%m-%dT%H:%M:%S", &utc);
  std::snprintf(time + length, sizeof time - length, ".%09ldZ", found.about.st_mtim.tv_nsec);
  json reply = {{"name", found.name.empty() ? "/" : found.name},
                {"size", found.about.st_size},
                {"mode", found.about.st_mode},
                {"modified_at", std::string(time)}};
  if (S_ISLNK(found.about.st_mode)) reply["link_target"] = link_target(root, found);
  return reply;
}

json work(const std::string& action) {
  std::ifstream input("/proc/self/fd/3");
  const json job = json::parse(input);
  const std::string path = job.at("path").get<std::string>();
  if (path.find('\0') != std::string::npos) throw Failure(SKEP_E_INVALID, "path: has a zero byte");
  Descriptor lock(kLockFd);
  const Root root(job, std::move(lock));
  if (action == "stat") return describe(root, Found(root, path));
  const std::string name = job.at("fifo").get<std::string>();
  const Descriptor fifo(
      must(open(name.c_str(), (action == "read" ? O_WRONLY : O_RDONLY) | O_NONBLOCK), name));
  if (action == "read") {
    pack(root, Found(root, path), fifo.get());
  } else {
    unpack(root, job, fifo.get());
  }
  return json::object();
}

int answer(const std::string& action) {
  rlim_t pages = 0;
  std::ifstream usage("/proc/self/statm");
  for (int field = 0; field < 6; ++field) usage >> pages;  // of data; terabytes with a sanitizer
  const rlim_t bytes = pages * static_cast<rlim_t>(getpagesize()) + kMemoryBytesMax;
  const rlimit memory = {bytes, bytes};
  setrlimit(RLIMIT_DATA, &memory);  // fails only if the limit is lower already
  signal(SIGPIPE, SIG_IGN);
  umask(0);
  json reply;
  try {
    reply = work(action);
  } catch (const Failure& failure) {
    reply = {{"code", failure.code()}, {"message", failure.what()}};
  } catch (const json::exception& bad) {
    reply = {{"code", SKEP_E_INVALID}, {"message", bad.what()}};
  } catch (const std::exception& other) {
    reply = {{"code", SKEP_E_INTERNAL}, {"message", other.what()}};
  }
  const std::string text = reply.dump(-1, ' ', false, json::error_handler_t::replace);
  return write(kAnswerFd, text.data(), text.size()) == std::ssize(text) ? 0 : 1;
}

}  // namespace
}  // namespace skep::copy

int main(int count, char** words) {
  if (count == 2) return skep::copy::answer(words[1]);
  std::fputs("usage: skep-copy stat|read|write, as the driver runs it\n", stderr);
  return 2;
}
