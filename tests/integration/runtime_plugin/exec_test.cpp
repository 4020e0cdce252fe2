// Tests exec processes in a running container, with FIFOs like the host's.
// SPDX-License-Identifier: Apache-2.0
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <catch2/catch.hpp>

#include "tests/integration/runtime_plugin/world.hpp"

namespace skep::test {

namespace {

// The host's end of one FIFO, opened for reading before the process starts.
class Output {
 public:
  explicit Output(std::string path) : path_(std::move(path)) {
    REQUIRE(mkfifo(path_.c_str(), 0600) == 0);
    fd_ = open(path_.c_str(), O_RDONLY | O_NONBLOCK);
    fcntl(fd_, F_SETFL, 0);
  }
  ~Output() {
    close(fd_);
    unlink(path_.c_str());
  }
  Output(const Output&) = delete;
  Output& operator=(const Output&) = delete;
  const std::string& path() const { return path_; }
  // Reads until the last writer closes. Call after wait() has replied.
  std::string rest() {
    std::string text;
    char chunk[4096];
    ssize_t got = 0;
    while ((got = read(fd_, chunk, sizeof chunk)) > 0) text.append(chunk, static_cast<size_t>(got));
    return text;
  }

 private:
  std::string path_;
  int fd_ = -1;
};

// A running container, a new exec's id, and a FIFO for its output.
struct WithExec : WithDriver {
  // The request that names the exec, with `more` fields.
  json with(json more) const {
    more.update(both);
    return more;
  }

  const std::string id = run("sleep 60");
  const json both = {{"id", id}, {"exec_id", world.new_id()}};
  Output out{world.folder() + "/exec-out"};
};

}  // namespace

TEST_CASE_METHOD(WithExec, "an exec writes its output to the FIFOs and reports its exit code") {
  Output err(world.folder() + "/exec-err");
  ok(exec.create, with({{"argv", {"sh", "-c", "id -u; echo $MORE; echo bad >&2; exit 5"}},
                        {"env", {"MORE=more"}},
                        {"user", "alice"},
                        {"stdout", out.path()},
                        {"stderr", err.path()}}));
  ok(exec.start, both);
  CHECK(call(exec.wait, both).reply.at("exit_code") == 5);
  CHECK(out.rest() == "1000\nmore\n");
  CHECK(err.rest() == "bad\n");
  remove(id);
}

TEST_CASE_METHOD(WithExec, "an exec reads its input until the host closes it") {
  const std::string in = world.folder() + "/exec-in";
  REQUIRE(mkfifo(in.c_str(), 0600) == 0);
  const int writer = open(in.c_str(), O_RDWR | O_NONBLOCK);
  ok(exec.create, with({{"argv", {"cat"}}, {"stdin", in}, {"stdout", out.path()}}));
  ok(exec.start, both);
  REQUIRE(write(writer, "hello\n", 6) == 6);
  close(writer);
  ok(exec.close_stdin, both);
  CHECK(call(exec.wait, both).reply.at("exit_code") == 0);
  CHECK(out.rest() == "hello\n");
  unlink(in.c_str());
  remove(id);
}

TEST_CASE_METHOD(WithExec,
                 "an exec's terminal gets the requested size, even if set before the start") {
  const std::string script =
      "trap 'stty size; exit 0' WINCH; stty size; while :; do sleep 0.05; done";
  ok(exec.create, with({{"argv", {"sh", "-c", script}},
                        {"tty", true},
                        {"rows", 30},
                        {"cols", 100},
                        {"stdout", out.path()}}));
  ok(exec.start, both);
  char chunk[64] = {};
  const int reader = open(out.path().c_str(), O_RDONLY);
  REQUIRE(read(reader, chunk, sizeof chunk) > 0);
  CHECK(std::string(chunk).starts_with("30 100"));
  ok(exec.resize, with({{"rows", 41}, {"cols", 99}}));
  CHECK(call(exec.wait, both).reply.at("exit_code") == 0);
  close(reader);
  CHECK(out.rest().find("41 99") != std::string::npos);
  remove(id);
}

// Regression: a health check always uses the same exec id, and its first probe after a restart
// failed.
TEST_CASE_METHOD(WithDriver,
                 "the id of an exec that ended with its container is free in the next run") {
  const std::string id = world.new_id();
  json request = world.request(id, "sleep 60");
  request["keep_files"] = true;
  const json probe = {{"id", id}, {"exec_id", world.new_id()}, {"argv", {"sleep", "60"}}};
  const json both = {{"id", id}, {"exec_id", probe.at("exec_id")}};
  for (int runs = 0; runs < 2; ++runs) {
    start(request);
    CHECK(call(exec.wait, both).status == SKEP_E_NOTFOUND);
    ok(exec.create, probe);
    ok(exec.start, both);
    ok(runtime.stop, {{"id", id}, {"grace_ms", 0}});
    ok(runtime.release, {{"id", id}});
  }
  remove(id);
}

TEST_CASE_METHOD(WithExec,
                 "an exec of a missing program or in an exited container fails with the reason") {
  ok(exec.create, with({{"argv", {"no-such-program"}}}));
  const Outcome started = call(exec.start, both);
  INFO(started.error);
  CHECK(started.status == SKEP_E_NOTFOUND);
  CHECK(started.error.find("executable file not found in $PATH") != std::string::npos);
  CHECK(started.error.starts_with("exec: \"no-such-program\""));
  call(runtime.stop, {{"id", id}, {"grace_ms", 0}});
  const json late = {{"id", id}, {"exec_id", world.new_id()}, {"argv", {"true"}}};
  CHECK(call(exec.create, late).status == SKEP_E_PRECONDITION);
  remove(id);
}

}  // namespace skep::test
