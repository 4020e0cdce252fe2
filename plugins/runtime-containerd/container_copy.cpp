// skep.runtime.files/1: finds a container's root, and has skep-copy (copy/main.cpp) work in it.
//
// The work is a process of its own, because it parses a user's archive and can hang on a volume. No
// host thread waits for it: a timer looks whether it has ended.
// SPDX-License-Identifier: Apache-2.0
#include <signal.h>
#include <sys/mman.h>
#include <sys/wait.h>

#include <algorithm>
#include <cerrno>
#include <cstring>

#include "github.com/containerd/containerd/api/services/containers/v1/containers.pb.h"
#include "github.com/containerd/containerd/api/services/snapshots/v1/snapshots.pb.h"
#include "runtime-containerd/child.hpp"
#include "runtime-containerd/containers.hpp"
#include "sdk/os/json.hpp"

namespace skep::containerd {

namespace snapshots = ::containerd::services::snapshots::v1;
using sdk::Failure;
using sdk::json;

namespace {

constexpr int kCopyPollMaxMs = 50;
// After a cancellation its FIFO breaks, and it removes a half-written file before it exits.
constexpr int kCopyGraceMs = 2000;
constexpr size_t kCopyAnswerMax = 64 << 10;  // bytes: a few paths and a sentence

// A running skep-copy. Destroying it kills the process.
struct Copier {
  ~Copier() {
    if (pid > 0 && kill(pid, SIGKILL) == 0) waitpid(pid, nullptr, 0);
  }
  HeldPtr held;
  Descriptor answer{memfd_create("answer", MFD_CLOEXEC)};
  pid_t pid = 0;
  int unwanted_ms = 0;
};

void report_copy(Copier& copier) {
  copier.pid = 0;
  std::string text(kCopyAnswerMax, '\0');
  const ssize_t size = pread(copier.answer.get(), text.data(), text.size(), 0);
  text.resize(size > 0 ? static_cast<size_t>(size) : 0);
  const json answer = parse_json(text);
  if (!answer.is_object()) return copier.held->fail(SKEP_E_INTERNAL, "skep-copy was killed");
  if (!answer.contains("code")) return copier.held->reply(answer);
  copier.held->fail(answer.at("code").get<int>(), answer.at("message").get<std::string>());
}

void follow_copy(Rpc& rpc, const std::shared_ptr<Copier>& copier, int delay_ms) {
  rpc.after(delay_ms, [&rpc, copier, delay_ms] {
    if (waitpid(copier->pid, nullptr, WNOHANG) != 0) return report_copy(*copier);
    if (copier->held->finished()) copier->unwanted_ms += delay_ms;
    if (copier->unwanted_ms > kCopyGraceMs) kill(copier->pid, SIGKILL);
    follow_copy(rpc, copier, std::min(delay_ms + 1, kCopyPollMaxMs));
  });
}

}  // namespace

void Containers::copy(HeldPtr held, const char* action) {
  json job = held->request();
  const std::string id = id_of(job);
  text_of(job, "path");
  const ContainerRecord known = record(id);
  const json spec = parse_json(known.spec().value());
  job["user"] = spec.at("process").at("user");
  job["read_only"] = request_of(known).value("read_only", false);
  job["folder"] = streams_folder(id).string();
  const Descriptor lock = lock_root(streams_folder(id));
  job["pid"] = live_pid(id);
  if (job.at("pid") == 0) {
    if (!job.contains("mounts")) throw Failure(SKEP_E_BUSY, "the container has just stopped");
    snapshots::MountsRequest ask;
    ask.set_snapshotter(known.snapshotter());
    ask.set_key(known.snapshot_key());
    const auto found = rpc_.call<snapshots::MountsResponse>(
        "/containerd.services.snapshots.v1.Snapshots/Mounts", ask);
    if (found.mounts_size() != 1) {
      throw Failure(SKEP_E_UNIMPLEMENTED, "the root of a stopped container must be one mount");
    }
    const auto& root = found.mounts(0);
    const std::vector<std::string> options(root.options().begin(), root.options().end());
    job["root"] = {{"type", root.type()}, {"source", root.source()}, {"options", options}};
  }
  const auto copier = std::make_shared<Copier>();
  copier->held = std::move(held);
  const Descriptor input(memfd_create("job", MFD_CLOEXEC));
  const std::string text = job.dump();
  if (pwrite(input.get(), text.data(), text.size(), 0) != std::ssize(text)) {
    throw Failure(SKEP_E_INTERNAL, std::string("can't start skep-copy: ") + std::strerror(errno));
  }
  copier->pid = spawn_program({config_.copy_program.string(), action},
                              {input.get(), copier->answer.get(), lock.get()});
  follow_copy(rpc_, copier, 1);
}

}  // namespace skep::containerd
