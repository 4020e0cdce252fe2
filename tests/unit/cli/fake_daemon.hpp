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

namespace skep::cli::test {

class FakeDaemon {
 public:
  FakeDaemon();
  ~FakeDaemon();
  FakeDaemon(const FakeDaemon&) = delete;
  FakeDaemon& operator=(const FakeDaemon&) = delete;

  // For --host.
  std::string host() const { return "unix://" + folder_ + "/d.sock"; }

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
  std::string folder_;
  int listener_ = -1;
  std::thread thread_;
};

// Returns stdout and stderr, followed by "exit N" if N isn't 0. `input` is stdin. `words` are
// quoted as for a shell.
std::string run_skep(const FakeDaemon& daemon, const std::string& words,
                     const std::string& input = "");

}  // namespace skep::cli::test
