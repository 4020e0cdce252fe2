// The parent's side of a helper process, the child process in which a driver runs.
//
// One epoll descriptor covers the socket, the output pipe, the process and a timer. Process exit is
// the subtle part. Death doesn't always close the socket, because a forked child may hold it open.
// So the pidfd decides, and data already in the socket is read first. Conversely, a closed socket
// doesn't always mean death, because the driver may have closed it. The process then gets a moment
// to exit on its own, which preserves its real exit status, before it is killed.
// SPDX-License-Identifier: Apache-2.0
#include "lib/host/helper.hpp"

#include <fcntl.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/timerfd.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <chrono>
#include <csignal>
#include <cstring>
#include <span>
#include <unordered_map>
#include <utility>

#include "lib/host/spawner.hpp"
#include "lib/host/utf8.hpp"
#include "lib/host/wire.hpp"
#include "sdk/os/descriptor.hpp"
#include "sdk/os/linux/pidfd.hpp"

namespace skep::host {
namespace {

constexpr size_t kBatchMax = size_t{1} << 20;          // bytes read from a socket in one batch
constexpr size_t kPrintedBatchMax = 64u << 10;         // bytes read from a pipe in one batch
constexpr size_t kFinalOutputMax = size_t{128} << 20;  // bytes read from a dead process
constexpr uint32_t kTakenEvery = 64;                   // items per acknowledgement
constexpr int64_t kClosedTimeoutNs = 200'000'000;      // from socket EOF to process exit

tl::unexpected<Error> failed(const std::string& what) {
  return fail(ErrorKind::internal, what + ": " + std::strerror(errno));
}

std::string how_it_ended(const siginfo_t& info) {
  if (info.si_code == CLD_EXITED && info.si_status == kExitOverMemory)
    return "used more memory than its limits.memory allows";
  if (info.si_code == CLD_EXITED) return "exited with code " + std::to_string(info.si_status);
  const char* name = sigdescr_np(info.si_status);
  return "killed by signal " + std::to_string(info.si_status) + " (" +
         (name != nullptr ? name : "unknown") + ")";
}

}  // namespace

// Splits a process's output into lines and rate-limits them for the log.
//
// The process is never blocked: excess output is read and counted. A driver that hangs on its own
// standard error would be very hard to diagnose.
class PrintedLines {
 public:
  // Lines are delivered to `events` through printed().
  explicit PrintedLines(HelperEvents& events) : events_(events) {}

  // Consumes a chunk of output, which may begin and end mid-line.
  void take(std::string_view piece) {
    while (!piece.empty()) {
      const size_t end = piece.find('\n');
      const std::string_view part = piece.substr(0, end);
      // Truncate at kLogLineMax instead of splitting: a line's rest is useless without its start.
      begun_.append(part.substr(0, kLogLineMax - std::min(begun_.size(), kLogLineMax)));
      if (end == std::string_view::npos) return;
      print(std::exchange(begun_, {}));
      piece.remove_prefix(end + 1);
    }
  }

  // Marks the end of the output and flushes an unterminated last line.
  void end() {
    if (!begun_.empty()) print(std::exchange(begun_, {}));
    report_dropped();
  }

 private:
  static constexpr uint32_t kLinesPerSecondMax = 1000;

  void print(std::string_view line) {
    const auto now = std::chrono::steady_clock::now();
    if (now - second_begin_ >= std::chrono::seconds(1)) {
      report_dropped();
      second_begin_ = now;
      in_second_ = 0;
    }
    if (++in_second_ > kLinesPerSecondMax) {
      ++dropped_;
    } else {
      events_.printed(readable(line, kLogLineMax));
    }
  }

  void report_dropped() {
    if (dropped_ == 0) return;
    events_.printed("(" + std::to_string(std::exchange(dropped_, 0)) +
                    " further lines were dropped: it printed more than " +
                    std::to_string(kLinesPerSecondMax) + " in a second)");
  }

  HelperEvents& events_;
  std::string begun_;  // the current, incomplete line
  std::chrono::steady_clock::time_point second_begin_{};
  uint32_t in_second_ = 0;
  uint64_t dropped_ = 0;
};

struct Helper::Parts {
  enum class Mark : uint32_t { socket, printed, process, alarm };

  Parts(Child started, HelperEvents& heard_by)
      : pid(started.pid), process(started.pidfd), events(heard_by), lines(heard_by) {}
  ~Parts();

  Status watch();
  void step();
  void send(FrameHead head, std::string_view first = {}, std::string_view second = {},
            std::string_view rest = {});
  void kill() const { pidfd_send_signal(process.get(), SIGKILL, nullptr, 0); }
  // Kills the helper process after a communication failure. `why` becomes part of the message that
  // HelperEvents::lost() receives.
  void give_up(std::string why);

  bool done = false;
  std::unordered_map<uint64_t, uint32_t> in_flight;  // number -> unacknowledged items
  Descriptor all;                                    // epoll
  Descriptor socket;
  Descriptor printed;
  const pid_t pid;

 private:
  bool add(int descriptor, Mark mark, uint32_t what) const;
  void want_to_write(bool wanted);
  void write_more();
  void forget_sent();
  // Reads and handles the helper's frames, up to `bytes_max`. Returns false if the socket closed.
  bool read_socket(size_t bytes_max);
  void read_printed(size_t bytes_max);
  void handle(const Frame& frame);
  // These return false for a frame that a correct helper never sends.
  bool handle_reply(const Frame& frame);
  bool handle_handshake(const Frame& frame);
  bool handle_item(const Frame& frame);
  void await_end();
  void finish();

  Descriptor process;  // pidfd
  Descriptor alarm;
  HelperEvents& events;
  PrintedLines lines;
  FrameReader reader{Side::helper};
  std::string unsent;       // what the socket did not take
  size_t unsent_begin = 0;  // bytes already sent
  bool writing = false;     // epoll waits for writability
  bool introduced = false;  // it has sent ready or refused
  std::string killed_for;   // why the host killed it; empty if it hasn't
};

Helper::Parts::~Parts() {
  if (done || !process) return;
  kill();
  killpg(pid, SIGKILL);
  reap_later(process.release());
}

bool Helper::Parts::add(int descriptor, Mark mark, uint32_t what) const {
  epoll_event event{};
  event.events = what;
  event.data.u32 = static_cast<uint32_t>(mark);
  return epoll_ctl(all.get(), EPOLL_CTL_ADD, descriptor, &event) == 0;
}

Status Helper::Parts::watch() {
  all = Descriptor(epoll_create1(EPOLL_CLOEXEC));
  alarm = Descriptor(timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC | TFD_NONBLOCK));
  if (!all || !alarm || !add(socket.get(), Mark::socket, EPOLLIN) ||
      !add(printed.get(), Mark::printed, EPOLLIN) || !add(process.get(), Mark::process, EPOLLIN) ||
      !add(alarm.get(), Mark::alarm, EPOLLIN)) {
    return failed("a helper process can't be watched");
  }
  return {};
}

void Helper::Parts::want_to_write(bool wanted) {
  if (writing == wanted || !socket) return;
  epoll_event event{};
  event.events = EPOLLIN | (wanted ? uint32_t{EPOLLOUT} : 0);
  event.data.u32 = static_cast<uint32_t>(Mark::socket);
  if (epoll_ctl(all.get(), EPOLL_CTL_MOD, socket.get(), &event) == 0) writing = wanted;
}

void Helper::Parts::send(FrameHead head, std::string_view first, std::string_view second,
                         std::string_view rest) {
  if (!socket) return;
  FramePieces pieces(head, first, second, rest);
  // Ignore send errors: a dead helper process is detected by its exit.
  if (unsent.empty() && pieces.send_some(socket.get()) != FramePieces::Sent::part) return;
  forget_sent();
  unsent += pieces.left();
  want_to_write(true);
}

// Once over half of the send buffer has been sent, removes the sent bytes and overwrites them,
// because they may hold secrets. Removing them also keeps a buffer that is never completely sent
// from growing forever.
void Helper::Parts::forget_sent() {
  if (unsent_begin <= unsent.size() / 2) return;
  std::string rest = unsent.substr(unsent_begin);
  explicit_bzero(unsent.data(), unsent.size());
  unsent = std::move(rest);
  unsent_begin = 0;
}

void Helper::Parts::write_more() {
  while (unsent_begin < unsent.size()) {
    const ssize_t count = ::send(socket.get(), unsent.data() + unsent_begin,
                                 unsent.size() - unsent_begin, MSG_NOSIGNAL | MSG_DONTWAIT);
    if (count < 0 && errno == EINTR) continue;
    if (count < 0 && errno == EAGAIN) return;
    if (count < 0) break;
    unsent_begin += static_cast<size_t>(count);
  }
  unsent_begin = unsent.size();
  forget_sent();
  want_to_write(false);
}

bool Helper::Parts::read_socket(size_t bytes_max) {
  for (size_t total = 0; total < bytes_max && socket;) {
    const std::span<char> room = reader.room();
    const ssize_t count = recv(socket.get(), room.data(), room.size(), MSG_DONTWAIT);
    if (count < 0 && errno == EINTR) continue;
    if (count < 0 && errno == EAGAIN) return true;
    if (count <= 0) return false;
    reader.received(static_cast<size_t>(count));
    total += static_cast<size_t>(count);
    Frame frame;
    FrameReader::Next next = FrameReader::Next::more;
    while (socket && (next = reader.next(frame)) == FrameReader::Next::frame) handle(frame);
    if (next == FrameReader::Next::broken) {
      give_up("broke the protocol with its host");
    }
    if (static_cast<size_t>(count) < room.size()) return true;
  }
  return true;
}

void Helper::Parts::read_printed(size_t bytes_max) {
  std::array<char, 16384> buffer;
  for (size_t total = 0; total < bytes_max;) {
    const ssize_t count = read(printed.get(), buffer.data(), buffer.size());
    if (count < 0 && errno == EINTR) continue;
    if (count < 0 && errno == EAGAIN) return;
    if (count <= 0) return printed.reset();  // which takes it out of `all` too
    lines.take({buffer.data(), static_cast<size_t>(count)});
    total += static_cast<size_t>(count);
  }
}

// Validates and dispatches a frame from the helper process. That process's own checks aren't
// enough, because the driver runs inside it and can write to its memory and its socket.
void Helper::Parts::handle(const Frame& frame) {
  const FrameHead& head = frame.head;
  bool sound = false;
  if (head.kind == FrameKind::item) {
    sound = handle_item(frame);
  } else if (head.kind == FrameKind::log) {
    sound = head.code >= SKEP_LOG_DEBUG && head.code <= SKEP_LOG_ERROR;
    if (sound) events.logged(head.number, head.code, readable(frame.rest, kLogLineMax));
  } else if (head.kind == FrameKind::violation) {
    sound = head.code >= 1 && head.code <= static_cast<int32_t>(kLastViolation);
    const auto kind = static_cast<Violation>(head.code);
    if (sound) events.misbehaved(head.number, kind, readable(frame.rest, kLogLineMax));
  } else if (head.kind == FrameKind::metric) {
    sound = is_utf8(frame.rest);
    if (sound) events.metric(frame.rest, head.value, head.code != 0);
  } else if (head.kind == FrameKind::reply) {
    sound = handle_reply(frame);
  } else if (!introduced) {
    introduced = true;
    sound = handle_handshake(frame);
  }
  if (!sound) give_up("broke the protocol with its host");
}

bool Helper::Parts::handle_reply(const Frame& frame) {
  const int32_t status = frame.head.code;
  if (status > SKEP_OK || status <= SKEP_E_PLUGIN_LOST || !is_utf8(frame.second) ||
      in_flight.erase(frame.head.number) == 0) {
    return false;
  }
  const std::string error = readable(frame.rest, SKEP_ERROR_MAX);
  events.completed(frame.head.number, status, frame.second, error);
  return true;
}

bool Helper::Parts::handle_handshake(const Frame& frame) {
  const FrameHead& head = frame.head;
  Ready ready;
  if (head.kind == FrameKind::ready && from_body(frame.rest, ready)) {
    events.ready(ready.present, ready.config_schema, ready.options_schema, ready.flags);
    return true;
  }
  if (head.kind != FrameKind::refused || head.code < 0 ||
      head.code > static_cast<int32_t>(ErrorKind::plugin_lost)) {
    return false;
  }
  events.refused({static_cast<ErrorKind>(head.code), readable(frame.rest, frame.rest.size())});
  return true;
}

bool Helper::Parts::handle_item(const Frame& frame) {
  const uint64_t number = frame.head.number;
  const auto found = in_flight.find(number);
  if (found == in_flight.end()) {
    // The driver emitted a stream item on one thread while another thread completed the operation.
    // Log that as a driver bug, but keep the helper process, which still works.
    events.misbehaved(
        number, Violation::completion,
        "operation " + std::to_string(number) + " emitted an item after it had ended");
    return true;
  }
  if (!is_utf8(frame.rest)) return false;
  const bool tell = ++found->second == kTakenEvery;
  if (tell) found->second = 0;
  events.emitted(number, frame.rest);
  if (!tell) return true;
  FrameHead head;
  head.kind = FrameKind::taken;
  head.number = number;
  head.value = kTakenEvery;
  send(head);
  return true;
}

void Helper::Parts::give_up(std::string why) {
  killed_for = std::move(why);
  kill();  // before it can see socket EOF and exit cleanly
  socket.reset();
}

// Handles a closed socket: starts a timer that gives the process a moment to exit on its own.
void Helper::Parts::await_end() {
  socket.reset();
  itimerspec when{};
  when.it_value.tv_nsec = kClosedTimeoutNs;
  timerfd_settime(alarm.get(), 0, &when, nullptr);
}

void Helper::Parts::step() {
  if (done) return;
  std::array<epoll_event, 4> ready{};
  const int count = epoll_wait(all.get(), ready.data(), static_cast<int>(ready.size()), 0);
  bool ended = false;
  for (int index = 0; index < count; ++index) {
    const epoll_event& event = ready.at(static_cast<size_t>(index));
    switch (static_cast<Mark>(event.data.u32)) {
      case Mark::socket:
        if ((event.events & EPOLLOUT) != 0) write_more();
        if ((event.events & ~uint32_t{EPOLLOUT}) != 0 && !read_socket(kBatchMax)) await_end();
        break;
      case Mark::printed:
        read_printed(kPrintedBatchMax);
        break;
      case Mark::process:
        ended = true;
        break;
      case Mark::alarm:
        uint64_t times = 0;
        if (read(alarm.get(), &times, sizeof times) > 0) {
          give_up("closed its connection to its host");
        }
        break;
    }
  }
  if (ended) finish();
}

void Helper::Parts::finish() {
  siginfo_t info{};
  const auto id = static_cast<id_t>(process.get());
  if (waitid(P_PIDFD, id, &info, WEXITED | WNOHANG | WNOWAIT) == 0) {
    if (info.si_pid == 0) return;
    // Its children could undo the work of the next helper. Until it is reaped, no other group has its id.
    killpg(pid, SIGKILL);
    waitid(P_PIDFD, id, &info, WEXITED | WNOHANG);
  }
  // Read the remaining output, up to a limit: a child of the dead process may keep writing.
  if (socket) read_socket(kFinalOutputMax);
  if (printed) read_printed(kFinalOutputMax);
  lines.end();
  done = true;
  socket.reset();
  printed.reset();
  alarm.reset();
  process.reset();
  in_flight.clear();
  const bool by_us = !killed_for.empty() && info.si_code != CLD_EXITED && info.si_status == SIGKILL;
  events.lost(by_us ? killed_for + " and was killed" : how_it_ended(info));
}

Helper::Helper(std::unique_ptr<Parts> parts) : parts_(std::move(parts)) {}
Helper::~Helper() = default;

Result<std::unique_ptr<Helper>> Helper::spawn(const CheckedFile& file,
                                              const PluginIdentity& identity,
                                              const HelperOptions& options, HelperEvents& events) {
  std::array<int, 2> sockets{-1, -1};
  std::array<int, 2> pipe{-1, -1};
  if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, sockets.data()) != 0) {
    return failed("a helper process has no socket");
  }
  Descriptor socket(sockets[0]);
  const Descriptor their_socket(sockets[1]);
  if (pipe2(pipe.data(), O_CLOEXEC) != 0) return failed("a helper process has no pipe");
  Descriptor printed(pipe[0]);
  const Descriptor their_output(pipe[1]);
  fcntl(printed.get(), F_SETFL, O_NONBLOCK);

  SKEP_TRY_ASSIGN(const Child child, spawn_child({options.program, options.name, their_socket.get(),
                                                  file.descriptor(), their_output.get()}));
  auto parts = std::make_unique<Parts>(child, events);
  parts->socket = std::move(socket);
  parts->printed = std::move(printed);
  SKEP_TRY(parts->watch());

  Hello hello;
  hello.name = options.name;
  hello.path = file.path();
  hello.cgroup = options.limits.cgroup;
  hello.load_path = options.debug;
  hello.core_dump = options.limits.core_dump;
  hello.memory_bytes = options.limits.memory_bytes;
  hello.open_files = options.limits.open_files;
  hello.log_level = options.log_level;
  hello.shape = options.shape;
  hello.identity = identity;
  FrameHead head;
  head.kind = FrameKind::hello;
  parts->send(head, {}, {}, to_body(hello));
  return std::unique_ptr<Helper>(new Helper(std::move(parts)));
}

pid_t Helper::pid() const {
  return parts_->pid;
}
int Helper::descriptor() const {
  return parts_->all.get();
}
void Helper::step() {
  parts_->step();
}

void Helper::call(const Operation& operation, uint64_t number, std::string_view key,
                  int64_t deadline_ms, std::string_view request) {
  if (parts_->done) return;
  // Cut an oversized request to one byte over the limit: the helper still rejects it, and the frame
  // stays within the maximum frame size.
  const std::string_view bounded = request.substr(0, size_t{SKEP_REQUEST_MAX} + 1);
  const bool ordered = operation.effect == Effect::changes;
  parts_->in_flight.emplace(number, 0);
  FrameHead head;
  head.kind = FrameKind::call;
  head.number = number;
  head.code = static_cast<int32_t>(operation.offset);
  head.value = deadline_ms;
  parts_->send(head, operation.interface, ordered ? key.substr(0, SKEP_ID_MAX) : std::string_view(),
               bounded);
}

void Helper::cancel(uint64_t number) {
  FrameHead head;
  head.kind = FrameKind::cancel;
  head.number = number;
  parts_->send(head);
}

void Helper::set_log_level(int32_t level) {
  FrameHead head;
  head.kind = FrameKind::log_level;
  head.code = level;
  parts_->send(head);
}

void Helper::end() {
  FrameHead head;
  head.kind = FrameKind::end;
  parts_->send(head);
}

void Helper::kill() {
  if (!parts_->done) parts_->kill();
}

}  // namespace skep::host
