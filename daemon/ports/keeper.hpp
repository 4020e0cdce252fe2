// skepd's side of protocol.hpp: finds or starts skep-ports, and tells it which sockets to keep.
//
// Any failure closes the link. The owner then starts another process and gives it all sockets; the
// one before it lets go of its copies, and ends with its last connection. All calls block, for
// seconds if the process is stalled. One thread at a time.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "core/model/result.hpp"
#include "sdk/os/descriptor.hpp"

namespace skep::ports {

class Keeper {
 public:
  // `program` is the path of skep-ports, and `path` that of the link.
  Keeper(std::string program, std::string path)
      : program_(std::move(program)), path_(std::move(path)) {}

  // The sockets that a running skep-ports holds. Empty if none runs.
  std::vector<Descriptor> adopt();
  // Starts a process without sockets, unless one is linked that runs the program on disk. Returns
  // whether it did. Errors: internal, with the system's reason.
  Result<bool> ensure_current();
  // Does nothing without a link. `socket` stays the caller's.
  void tell(std::string text, int socket = -1);
  // Waits until the process has done all that it was told. False if there is no link afterwards.
  bool sync();
  // Lets the process end. Call it when that has no socket left.
  void dismiss();

 private:
  bool connect_link();
  Status launch();
  std::vector<Descriptor> ask(const char* question);

  std::string program_;
  std::string path_;
  Descriptor link_;
  Descriptor predecessor_;  // it keeps its sockets until its successor has them
  std::string running_;     // the linked process's program_identity()
};

}  // namespace skep::ports
