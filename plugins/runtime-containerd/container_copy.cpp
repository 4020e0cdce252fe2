// Copies files into and out of containers (the interface skep.runtime.files/1). Finds a container's
// root file system, and runs the helper program skep-archive on it. No thread of the plugin host
// waits for the program: a timer checks whether it has ended.
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>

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
// How long skep-archive may run after its copy is cancelled, before it is killed. The cancellation
// breaks its FIFO, and it needs this time to remove a half-written file.
constexpr int kCopyGraceMs = 2000;

// Polls `job` until it ends, and then answers the driver call `held`. `unwanted_ms` is how long ago
// that call was cancelled; after kCopyGraceMs the job is killed.
void follow_copy(Rpc& rpc, const PendingCallPtr& held, const std::shared_ptr<ArchiveJob>& job,
                 int delay_ms = 1, int unwanted_ms = 0) {
  if (unwanted_ms > kCopyGraceMs) job->kill();
  rpc.after(delay_ms, [=, &rpc] {
    if (!job->wait(0)) {
      return follow_copy(rpc, held, job, std::min(delay_ms + 1, kCopyPollMaxMs),
                         held->finished() ? unwanted_ms + delay_ms : 0);
    }
    held->fail_if_throws([&] { held->reply(job->reply()); });
  });
}

}  // namespace

void Containers::copy(PendingCallPtr held, const char* action) {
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
    const auto ask =
        for_snapshot<snapshots::MountsRequest>(known.snapshotter(), known.snapshot_key());
    const auto found = rpc_.call<snapshots::MountsResponse>("Snapshots/Mounts", ask);
    if (found.mounts_size() != 1) {
      throw Failure(SKEP_E_UNIMPLEMENTED, "the root of a stopped container must be one mount");
    }
    const auto& root = found.mounts(0);
    const std::vector<std::string> options(root.options().begin(), root.options().end());
    job["root"] = {{"type", root.type()}, {"source", root.source()}, {"options", options}};
  }
  follow_copy(rpc_, held, std::make_shared<ArchiveJob>(config_.copy_program, action, job, lock));
}

}  // namespace skep::containerd
