// Tests the real skep-dns, driven as by the agent and queried from inside namespaces.
//
// isolated.sh makes this program process 1 of private PID, mount and network namespaces. So it
// inherits every skep-dns and sees it end, and no query can leave the machine.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/dns/resolver.hpp"

#include <arpa/inet.h>
#include <fcntl.h>
#include <net/if.h>
#include <signal.h>
#include <sys/file.h>
#include <sys/ioctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <catch2/catch.hpp>
#include <ctime>
#include <filesystem>
#include <fstream>
#include <list>

#include "daemon/base/sandbox.hpp"
#include "tests/integration/net_bridge/namespaces.hpp"
#include "tests/unit/dns/messages.hpp"
#include "tests/unit/until.hpp"

namespace skep::dns {
namespace {

using namespace std::chrono_literals;
using test::Inside;
using test::NamedNamespace;

constexpr const char* kProgram = "/run/skep-dns";
const Texts kWeb = {"10.0.1.2"};

// A blocking socket that sends and receives whole DNS messages.
class Port53 {
 public:
  // A client of the task's resolver.
  Port53(const NamedNamespace& task, int type) : type_(type) {
    const Inside inside(task);
    open("127.0.0.11");
    REQUIRE(connect(socket_, peer(), sizeof peer_) == 0);
  }
  // A server in the current namespace.
  Port53(const char* address, int type) : type_(type) {
    open(address);
    REQUIRE(bind(socket_, peer(), sizeof peer_) == 0);
    if (type == SOCK_STREAM) REQUIRE(listen(socket_, 1) == 0);
  }
  Port53(const Port53&) = delete;
  ~Port53() { close(socket_); }

  void send(std::string message) {
    if (type_ == SOCK_STREAM)
      message.insert(message.begin(), {0, static_cast<char>(message.size())});
    sendto(socket_, message.data(), message.size(), MSG_NOSIGNAL, peer(), sizeof peer_);
  }
  std::string receive() {
    std::string message(4096, '\0');
    socklen_t length = sizeof peer_;
    message.resize(std::max<ssize_t>(
        0, recvfrom(socket_, message.data(), message.size(), 0, peer(), &length)));
    return type_ == SOCK_STREAM ? message.erase(0, 2) : message;
  }
  // As a server: replies to one query with this code.
  void serve(ldns_pkt_rcode code) {
    if (type_ == SOCK_STREAM) close(std::exchange(socket_, accept(socket_, nullptr, nullptr)));
    std::string message = receive();
    REQUIRE(message.size() > LDNS_HEADER_SIZE);
    LDNS_QR_SET(message.data());
    message[3] = static_cast<char>(code);
    send(message);
  }

 private:
  void open(const char* address) {
    socket_ = socket(AF_INET, type_, 0);
    const timeval limit{.tv_sec = 5};
    setsockopt(socket_, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
    peer_ = {.sin_family = AF_INET, .sin_port = htons(53), .sin_addr = {inet_addr(address)}};
  }
  sockaddr* peer() { return reinterpret_cast<sockaddr*>(&peer_); }

  int type_;
  int socket_ = -1;
  sockaddr_in peer_{};
};

Reply lookup(const NamedNamespace& task, const std::string& name, int type = SOCK_DGRAM) {
  Port53 client(task, type);
  client.send(query_for(name));
  return Reply(client.receive());
}

std::string proc_file(pid_t pid, const std::string& name) {
  std::string text;
  std::ifstream file("/proc/" + std::to_string(pid) + "/" + name);
  std::getline(file, text, '\0');
  return text;
}

// The processes with this name, zombies included.
std::vector<pid_t> processes(const std::string& name = "skep-dns") {
  std::vector<pid_t> found;
  for (const auto& entry : std::filesystem::directory_iterator("/proc")) {
    const pid_t pid = std::atoi(entry.path().filename().c_str());
    if (pid > 1 && proc_file(pid, "comm") == name + "\n") found.push_back(pid);
  }
  return found;
}

// Ends skep-dns first: this process then inherits its child skep-dns-root.
void end_processes() {
  for (const char* const name : {"skep-dns", "skep-dns-root"}) {
    for (const pid_t pid : processes(name)) {
      kill(pid, SIGKILL);
      waitpid(pid, nullptr, 0);
    }
  }
}

// The processor time that the process has used.
std::chrono::nanoseconds time_used(pid_t pid) {
  clockid_t clock_id = 0;
  timespec used{};
  REQUIRE((clock_getcpuclockid(pid, &clock_id) == 0 && clock_gettime(clock_id, &used) == 0));
  return std::chrono::seconds(used.tv_sec) + std::chrono::nanoseconds(used.tv_nsec);
}

int open_sockets(const NamedNamespace& task) {
  std::string count;
  task.run("ss -Htuap | grep -c skep-dns", &count);
  return std::stoi(count);
}

struct NodeWithTasks {
  NodeWithTasks() {
    SKEP_ASSERT(getpid() == 1, "this test ends every process it sees: run it with isolated.sh");
    REQUIRE((one.run("ip link set lo up") && two.run("ip link set lo up")));
    install();
    restart_daemon();
    tell_names();
  }
  ~NodeWithTasks() {
    resolver.reset();
    end_processes();
  }

  static void install() {
    std::filesystem::remove(kProgram);
    std::filesystem::copy_file(SKEP_TEST_DNS, kProgram);
  }
  void restart_daemon() {
    resolver.reset();
    resolver = make_resolver(loop.get_executor(), {.program = kProgram, .run_dir = "/run"});
  }
  void tell_names() {
    resolver->change(
        {.zone = "z", .name = "net", .full = true, .upsert = {record(kWeb[0], {"web"})}});
  }
  void run_until(const std::function<bool()>& holds) {
    const auto work = boost::asio::make_work_guard(loop);
    REQUIRE(skep::testing::until(loop, holds));
  }
  Status attach(const NamedNamespace& task, Texts zones = {"z"}, Texts upstreams = {}) {
    const Client client{
        .task = task.name(), .netns = task.path(), .zones = zones, .upstreams = upstreams};
    std::optional<Status> outcome;
    boost::asio::co_spawn(loop, resolver->attach(client),
                          [&](std::exception_ptr, Status status) { outcome = status; });
    run_until([&] { return outcome.has_value(); });
    return *outcome;
  }

  Texts drift() {
    std::optional<Result<Texts>> found;
    boost::asio::co_spawn(loop, resolver->check(),
                          [&](std::exception_ptr, Result<Texts> texts) { found = texts; });
    run_until([&] { return found.has_value(); });
    return found->value();
  }

  NamedNamespace one{"one"};
  NamedNamespace two{"two"};
  boost::asio::io_context loop;
  std::unique_ptr<Resolver> resolver;
};

TEST_CASE_METHOD(NodeWithTasks, "each task sees its own networks and may use port 53 itself") {
  CHECK(processes().empty());
  REQUIRE(attach(one));
  REQUIRE(attach(two, {"other"}));
  for (const int type : {SOCK_DGRAM, SOCK_STREAM}) {
    const Inside inside(one);
    const Port53 own_server("0.0.0.0", type);
    CHECK(lookup(one, "web", type).answers == kWeb);
    CHECK(lookup(two, "web", type).code == LDNS_RCODE_SERVFAIL);
  }
}

TEST_CASE_METHOD(NodeWithTasks,
                 "damage in a task is found and repaired; its own rules are ignored") {
  REQUIRE(attach(one));
  REQUIRE(one.run("nft add table t && nft add chain t output && nft add rule t output accept"));
  CHECK(drift().empty());
  for (const char* damage :
       {"nft insert rule skep-dns output drop", "nft flush ruleset", "ip link set lo down"}) {
    INFO(damage);
    REQUIRE(one.run(damage));
    CHECK(drift().size() == 1);
    resolver->repair();
    CHECK(drift().empty());
    CHECK(lookup(one, "web").answers == kWeb);
  }
}

TEST_CASE_METHOD(NodeWithTasks, "other names go to the machine's servers, or to the task's own") {
  REQUIRE(attach(one));
  REQUIRE(attach(two, {"z"}, {"127.0.0.11", "127.0.0.2", "127.0.0.3", "127.0.0.53"}));
  for (const int type : {SOCK_DGRAM, SOCK_STREAM}) {
    Port53 machine("127.0.0.53", type), first(one, type), second(two, type);
    first.send(query_for("outside.test"));
    machine.serve(LDNS_RCODE_NXDOMAIN);
    CHECK(Reply(first.receive()).code == LDNS_RCODE_NXDOMAIN);

    const Inside inside(two);
    Port53 refusing("127.0.0.3", type), own("127.0.0.53", type);
    second.send(query_for("outside.test"));
    refusing.serve(LDNS_RCODE_REFUSED);
    own.serve(LDNS_RCODE_NOERROR);
    CHECK(Reply(second.receive()).code == LDNS_RCODE_NOERROR);
  }
}

TEST_CASE_METHOD(NodeWithTasks,
                 "a flooding task holds a bounded number of sockets until detached") {
  REQUIRE(attach(one, {"z"}, {"127.0.0.2"}));
  REQUIRE(attach(two));
  const Inside inside(one);
  Port53 silent("127.0.0.2", SOCK_DGRAM), flood(one, SOCK_DGRAM);
  std::list<Port53> idle;
  for (int round = 0; round < 60; ++round) {
    idle.emplace_back(one, SOCK_STREAM);
    for (int count = 0; count < 10; ++count) flood.send(query_for("outside.test"));
    REQUIRE(lookup(one, "web").answers == kWeb);
  }
  CHECK(Reply(flood.receive()).code == LDNS_RCODE_SERVFAIL);
  CHECK(open_sockets(one) < 300);
  resolver->detach(one.name());
  run_until([&] { return open_sockets(one) == 0; });
  CHECK(lookup(two, "web", SOCK_STREAM).answers == kWeb);
}

TEST_CASE_METHOD(NodeWithTasks,
                 "the process outlives skepd, without its locks, and is found again") {
  int lock = open("/run/lock-file", O_CREAT | O_RDWR, 0600);
  REQUIRE(flock(lock, LOCK_EX) == 0);
  REQUIRE((attach(one) && attach(two)));
  close(std::exchange(lock, open("/run/lock-file", O_RDWR)));
  CHECK(flock(lock, LOCK_EX | LOCK_NB) == 0);
  close(lock);
  const std::vector<pid_t> before = processes();
  CHECK(before.size() == 1);

  restart_daemon();
  REQUIRE(attach(one));
  CHECK(lookup(two, "web").answers == kWeb);
  resolver->drop_unknown();
  run_until([&] { return open_sockets(two) == 0; });
  CHECK(lookup(one, "web").answers.empty());
  CHECK(processes() == before);
}

// libnftables used to exit the process when its descriptor was too high for select().
TEST_CASE_METHOD(NodeWithTasks, "a task is attached while others hold over a thousand sockets") {
  std::list<NamedNamespace> tasks;
  std::list<Port53> silent;
  for (const char* name : {"a", "b", "c", "d", "e"}) {
    const NamedNamespace& task = tasks.emplace_back(name);
    REQUIRE(task.run("ip link set lo up"));
    REQUIRE(attach(task, {"z"}, {"127.0.0.2"}));
  }
  const std::vector<pid_t> before = processes();
  for (const NamedNamespace& task : tasks) {
    const Inside inside(task);
    Port53& server = silent.emplace_back("127.0.0.2", SOCK_DGRAM);
    Port53 flood(task, SOCK_DGRAM);
    for (int count = 0; count < 250; ++count) {
      flood.send(query_for("outside.test"));
      REQUIRE_FALSE(server.receive().empty());
    }
  }
  CHECK(attach(one));
  CHECK(processes() == before);
}

TEST_CASE_METHOD(NodeWithTasks, "the process that reads queries has no rights") {
  REQUIRE(attach(one));
  const std::string status = proc_file(processes().at(0), "status");
  for (const char* const line : {"Uid:\t65053\t65053\t65053", "Gid:\t65053\t65053\t65053",
                                 "CapPrm:\t0000000000000000", "NoNewPrivs:\t1", "Seccomp:\t2"}) {
    INFO(line);
    CHECK(status.find(line) != std::string::npos);
  }
}

TEST_CASE("the sandbox leaves IP sockets, but no file, local socket, process or other ioctl") {
  const pid_t child = fork();
  if (child == 0) {
    const auto refused = [](long result) { return result < 0 && errno == EPERM; };
    int bytes = 0;
    const bool steps[] = {base::enter_sandbox(base::SandboxUser::resolver).has_value(),
                          socket(AF_INET, SOCK_DGRAM, 0) >= 0,
                          if_nametoindex("lo") == 1,
                          refused(open("/etc/passwd", O_RDONLY)),
                          refused(socket(AF_UNIX, SOCK_STREAM, 0)),
                          refused(ioctl(STDIN_FILENO, FIONREAD, &bytes)),
                          refused(execl("/bin/true", "true", nullptr)),
                          refused(fork())};
    _exit(static_cast<int>(std::ranges::find(steps, false) - steps));
  }
  int status = 0;
  REQUIRE(waitpid(child, &status, 0) == child);
  CHECK(WEXITSTATUS(status) == 8);  // else the number of the step that went wrong
}

TEST_CASE_METHOD(NodeWithTasks, "the root process makes no socket in the node's namespace") {
  REQUIRE(std::system(("mount --bind /proc/1/ns/net " + two.path()).c_str()) == 0);
  CHECK_FALSE(attach(two));
  REQUIRE(std::system(("umount " + two.path()).c_str()) == 0);
}

TEST_CASE_METHOD(NodeWithTasks, "both processes are replaced when the root process ends") {
  REQUIRE(attach(one));
  const pid_t server = processes().at(0);
  kill(processes("skep-dns-root").at(0), SIGKILL);
  run_until([&] { return waitpid(server, nullptr, WNOHANG) == server; });
  run_until([&] { return open_sockets(one) == 2; });
  REQUIRE(attach(one));
  CHECK(lookup(one, "web").answers == kWeb);
}

TEST_CASE_METHOD(NodeWithTasks, "the resolver outlasts a long stall of the root process") {
  REQUIRE(attach(one));
  const pid_t server = processes().at(0), root = processes("skep-dns-root").at(0);
  kill(root, SIGSTOP);
  const auto end = std::chrono::steady_clock::now() + std::chrono::seconds(7);  // a link waits 5
  run_until([&] { return std::chrono::steady_clock::now() > end; });
  kill(root, SIGCONT);
  CHECK(lookup(one, "web").answers == kWeb);
  CHECK(waitpid(server, nullptr, WNOHANG) == 0);
}

// Regression: one container could slow down DNS for its whole node with costly queries.
// Each query here has 4 000 addresses to choose from.
// Only an idle machine shows the fault, because a busy one limits the process anyway.
TEST_CASE_METHOD(NodeWithTasks, "a task with costly queries on many sockets gets half the time") {
  ZoneChange many{.zone = "z", .name = "net"};
  for (int host = 0; host < 4000; ++host) {
    const std::string address =
        "10.1." + std::to_string(host / 250) + "." + std::to_string(host % 250);
    many.upsert.push_back(record(address, {"many"}));
  }
  resolver->change(many);
  REQUIRE((attach(one) && attach(two)));
  const pid_t server = processes().at(0);
  const std::string query = query_for("many");
  std::list<Port53> flood;
  for (int count = 0; count < 30; ++count) flood.emplace_back(one, SOCK_STREAM);
  Port53 last(one, SOCK_DGRAM);
  const auto used_before = time_used(server);
  const auto start = std::chrono::steady_clock::now();
  for (Port53& connection : flood) connection.send(query);
  for (int count = 0; count < 100; ++count) last.send(query);
  CHECK(lookup(two, "web").answers == kWeb);
  for (int count = 0; count < 100; ++count) REQUIRE_FALSE(last.receive().empty());
  const auto used = time_used(server) - used_before;
  CHECK((used * 4).count() < ((std::chrono::steady_clock::now() - start) * 3).count());
}

TEST_CASE_METHOD(NodeWithTasks, "a killed process is replaced, also for a client's old socket") {
  REQUIRE(attach(one));
  Port53 client(one, SOCK_DGRAM);
  end_processes();
  run_until([&] { return open_sockets(one) == 2; });
  REQUIRE(attach(two));
  client.send(query_for("web"));
  CHECK(Reply(client.receive()).answers == kWeb);
}

TEST_CASE_METHOD(NodeWithTasks, "an upgrade loses no lookup, and unneeded processes exit") {
  REQUIRE(attach(one));
  install();
  restart_daemon();
  tell_names();
  REQUIRE(attach(one));
  CHECK(processes().size() == 1);
  resolver->drop_unknown();
  run_until([&] {
    REQUIRE(lookup(one, "web").answers == kWeb);
    return open_sockets(one) == 4;
  });
  resolver->change({.zone = "z", .upsert = {record(kWeb[0], {"new"})}});
  run_until([&] { return lookup(one, "new").answers == kWeb; });
  // The new process's launcher is reaped when the loop reads the greeting, which may come last.
  run_until([&] { return processes().size() == 2; });

  resolver->detach(one.name());
  for (const pid_t pid : processes()) {
    int status = -1;
    run_until([&] { return waitpid(pid, &status, WNOHANG) == pid; });
    CHECK(status == 0);
  }
}

TEST_CASE_METHOD(NodeWithTasks, "a missing program or namespace is an error, and a retry works") {
  std::filesystem::remove(kProgram);
  const Status status = attach(one);
  REQUIRE_FALSE(status);
  CHECK(status.error().kind == ErrorKind::unavailable);
  install();
  two.remove();
  CHECK_FALSE(attach(two));
  CHECK(attach(one));
}

}  // namespace
}  // namespace skep::dns
