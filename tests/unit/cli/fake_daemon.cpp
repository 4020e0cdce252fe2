// Just enough HTTP for the CLI: headers, Content-Length and one request per connection.
// SPDX-License-Identifier: Apache-2.0
#include "tests/unit/cli/fake_daemon.hpp"

#include <sys/socket.h>
#include <unistd.h>

#include <catch2/catch.hpp>

#include "sdk/os/process.hpp"

namespace skep::cli::test {
namespace {

std::string unescaped(const std::string& text) {
  std::string plain;
  for (size_t i = 0; i < text.size(); ++i) {
    if (text[i] == '%' && i + 2 < text.size()) {
      plain += static_cast<char>(std::stoi(text.substr(i + 1, 2), nullptr, 16));
      i += 2;
    } else {
      plain += text[i];
    }
  }
  return plain;
}

// Headers and body; empty if the client disconnected early.
std::string read_request(int connection) {
  std::string text;
  while (true) {
    const size_t head = text.find("\r\n\r\n");
    if (head != std::string::npos) {
      const size_t length = text.find("Content-Length: ");
      const size_t body = length < head ? std::stoul(text.substr(length + 16)) : 0;
      if (text.size() >= head + 4 + body) return text;
    }
    char bytes[4096];
    const ssize_t got = ::read(connection, bytes, sizeof bytes);
    if (got <= 0) return "";
    text.append(bytes, static_cast<size_t>(got));
  }
}

}  // namespace

FakeDaemon::FakeDaemon() : thread_([this] { serve(); }) {}

FakeDaemon::~FakeDaemon() {
  ::shutdown(listener_.get(), SHUT_RDWR);  // ends accept()
  thread_.join();
}

void FakeDaemon::serve() {
  while (const Descriptor connection{::accept(listener_.get(), nullptr, nullptr)})
    answer_one(connection.get());
}

void FakeDaemon::answer(const std::string& call, int status, const std::string& body) {
  const std::lock_guard lock(mutex_);
  answers_[call] = Answer{status, body};
}

std::vector<std::string> FakeDaemon::asked() const {
  const std::lock_guard lock(mutex_);
  return asked_;
}

std::string FakeDaemon::reply_to(const std::string& request) {
  const std::string method = request.substr(0, request.find(' '));
  std::string target = request.substr(method.size() + 1);
  target.resize(target.find(' '));
  if (target.starts_with("/v1.")) target.erase(0, target.find('/', 1));
  const std::string body = request.substr(request.find("\r\n\r\n") + 4);
  const std::lock_guard lock(mutex_);
  asked_.push_back(method + " " + unescaped(target) + (body.empty() ? "" : " " + body));
  Answer answer{404, R"({"message":"page not found"})"};
  const auto known = answers_.find(method + " " + target.substr(0, target.find('?')));
  if (known != answers_.end()) answer = known->second;
  return "HTTP/1.1 " + std::to_string(answer.status) +
         " Told\r\nContent-Type: application/json\r\nContent-Length: " +
         std::to_string(answer.body.size()) + "\r\nConnection: close\r\n\r\n" + answer.body;
}

void FakeDaemon::answer_one(int connection) {
  const std::string request = read_request(connection);
  if (request.empty()) return;
  const std::string reply = reply_to(request);
  size_t sent = 0;
  while (sent < reply.size()) {
    const ssize_t more = ::send(connection, reply.data() + sent, reply.size() - sent, MSG_NOSIGNAL);
    if (more <= 0) return;
    sent += static_cast<size_t>(more);
  }
}

std::string run_skep(const FakeDaemon& daemon, const std::string& arguments,
                     const std::string& input) {
  const std::string command = "printf '" + input + "' | '" SKEP_TEST_PROGRAM "' -H " +
                              daemon.host() + " " + arguments + " 2>&1";
  const os::Exit ended =
      os::must(os::run({.arguments = {"sh", "-c", command}, .output = os::kCaptured}));
  REQUIRE(ended.status < 128);  // a higher status means that a signal ended skep
  return ended.output + (ended.status == 0 ? "" : "exit " + std::to_string(ended.status) + "\n");
}

}  // namespace skep::cli::test
