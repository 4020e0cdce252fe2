// The job's end of a capture on one node (features/backup/daemon/capture.cpp), and the check that
// each of its archives can be restored.
//
// The node may be hostile: its notes are bounded, and it gets a limited time. All calls block.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "cli/client/connection.hpp"
#include "cli/client/framed_stream.hpp"
#include "features/backup/job/job.hpp"

namespace skep::backup {

class Capture {
 public:
  // `waited` adds up the time spent waiting for this node in the whole run, and outlives the result.
  static Result<Capture> open(const Work& work, model::NodeId node, model::Nanoseconds& waited);

  // See agent::VolumeCapture. `title` names the volume in the lines for the user.
  Result<CaptureNote> add(const CaptureRequest& request, const std::string& title);
  // Has no stamp after an error, as from an older node. The volume is then added, which meets any true error again.
  CaptureNote stamp(CaptureRequest request, const std::string& title);
  // Returns whether the containers run again.
  Result<bool> take();
  // Passes the volume's tar to `write`. Fails if the reader of a restore wouldn't accept it.
  Status send(const std::string& name, const std::string& title, const Restic::Write& write);

 private:
  Capture(const Work& work, cli::Connection connection, model::Nanoseconds& waited)
      : work_(&work), connection_(std::move(connection)), waited_(&waited) {}

  // Sends the request, and returns its last note. An error of the connection or of `write` closes it.
  Result<CaptureNote> ask(const CaptureRequest& request, const std::string& title,
                          const Restic::Write& write);

  const Work* work_;
  std::optional<cli::Connection> connection_;
  cli::FramedStream frames_;
  model::Nanoseconds* waited_;
  bool holds_containers_ = false;
};

}  // namespace skep::backup
