// A fake daemon for command tests. It records requests and returns canned responses.
//
// One thread serves one connection at a time, on a socket in a temporary folder. Unknown requests
// get 404 with Docker's message.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "sdk/os/sockets.hpp"
#include "tests/unit/temporary_folder.hpp"

namespace skep::cli::test {

class FakeDaemon {
 public:
  FakeDaemon();
  ~FakeDaemon();

  // For --host.
  std::string host() const { return "unix://" + folder_.file("d.sock"); }

  // `call` is "POST /volumes/prune": without version and query.
  void answer(const std::string& call, int status, const std::string& body);
  // "POST /volumes/prune?filters={...} BODY", without version and unescaped.
  std::vector<std::string> asked() const;

 private:
  void serve();
  void answer_one(int connection);
  std::string reply_to(const std::string& request);

  struct Answer {
    int status = 0;
    std::string body;
  };
  mutable std::mutex mutex_;
  std::map<std::string, Answer> answers_;
  std::vector<std::string> asked_;
  testing::TemporaryFolder folder_;
  Descriptor listener_ = os::must(os::listen_unix(folder_.file("d.sock"), SOCK_STREAM));
  std::thread thread_;
};

// Returns stdout and stderr, followed by "exit N" if N isn't 0. `input` is stdin. `arguments` are
// quoted as for a shell.
std::string run_skep(const FakeDaemon& daemon, const std::string& arguments,
                     const std::string& input = "");

}  // namespace skep::cli::test
