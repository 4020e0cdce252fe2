// Runs scripts as root over ssh.
//
// The account's shell may be fish or csh, whose quoting differs, so a script travels in base64. That
// shell may also print a greeting, so the script's output begins with a marker.
// SPDX-License-Identifier: Apache-2.0
#include "cli/machine/machine.hpp"

#include <arpa/inet.h>
#include <fmt/core.h>
#include <netdb.h>
#include <sys/stat.h>

#include <atomic>
#include <thread>

#include "cli/clock.hpp"
#include "cli/machine/scripts.hpp"
#include "cli/output/terminal.hpp"
#include "cli/values.hpp"
#include "core/base/base64.hpp"
#include "core/base/text.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/files.hpp"

namespace skep::cli::machine {
namespace {

using Steady = std::chrono::steady_clock;

constexpr std::string_view kMarker = "--- skep machine ---\n";
// The start of every remote script. It ignores SIGHUP and SIGPIPE so that the script keeps running
// if the ssh connection drops.
constexpr char kPreamble[] = R"(exec 2>&1; trap '' HUP PIPE; umask 022; cd /; connection=$0
export LC_ALL=C SKEP_HOST=unix:///run/skep/skep.sock PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
)";

constexpr size_t kMachinesAtOnce = 16;       // they share this computer's uplink
constexpr off_t kOutputBytesMax = 1 << 20;   // of one script
constexpr off_t kLargeInputBytes = 1 << 20;  // from this size on, progress is reported
constexpr size_t kQuoteCharactersMax = 500;
constexpr std::chrono::milliseconds kWatchPeriod{100};
constexpr std::chrono::seconds kRetryPause{1};
constexpr std::chrono::seconds kLoginPause{7};  // `ufw limit ssh` blocks at six attempts in 30 s

std::string as_root(const std::string& script) {
  return fmt::format(
      R"sh(sh -c '[ "$(id -u)" = 0 ] || set -- sudo -n; exec "$@" sh -ec "$(echo {} | base64 -d)" "$SSH_CONNECTION"')sh",
      model::to_base64(fmt::format("{}echo {}{}", kPreamble, kMarker, script)));
}

off_t size_of(int descriptor) {
  struct stat file {};
  return fstat(descriptor, &file) == 0 ? file.st_size : 0;
}

std::string last_line(const std::string& text) {
  std::vector<std::string> lines = model::split(text, '\n');
  std::erase_if(lines, [](const std::string& line) { return stripped(line).empty(); });
  return lines.empty() ? "a command has failed without a message"
                       : ellipsis(stripped(lines.back()), kQuoteCharactersMax);
}

std::string on_one_line(const std::string& text, std::string_view separator) {
  std::vector<std::string> lines = model::split(text, '\n');
  std::erase(lines, "");
  return ellipsis(model::join(lines, separator), kQuoteCharactersMax);
}

}  // namespace

Status Machine::log_in() {
  if (login_) return {};
  SKEP_TRY_ASSIGN(login_,
                  SshLogin::open(target_, std::chrono::ceil<std::chrono::seconds>(timeout_ / 10)));
  return {};
}

// Waits for ssh to exit, and returns its exit status. ssh's stdin is a file descriptor inherited
// from us, so the file's offset shows how much ssh has sent. The timeout restarts whenever the
// offset moves, so an upload over a slow link doesn't time out.
Result<int> Machine::watch(os::Child& ssh, const os::Command& command) {
  const off_t size = size_of(command.input);
  off_t sent = 0;
  for (Steady::time_point moved = Steady::now(); Steady::now() - moved < timeout_;) {
    if (const std::optional<int> status = ssh.wait_for(kWatchPeriod)) return *status;
    if (size_of(command.output) + size_of(command.errors) > kOutputBytesMax)
      return fail(ErrorKind::too_large, "it has printed over 1 MiB: check its login scripts");
    const off_t position = lseek(command.input, 0, SEEK_CUR);
    if (std::exchange(sent, position) != position) moved = Steady::now();
    if (size >= kLargeInputBytes && sent * 4 >= size)
      report(sent == size ? "installing" : fmt::format("copied {} %", sent * 4 / size * 25));
  }
  return fail(ErrorKind::deadline, "a step hasn't ended within " +
                                       format_duration(timeout_.count()) +
                                       ": run the command again, with a longer --timeout");
}

Result<std::string> Machine::run_with_file(const std::string& script, int input) {
  SKEP_TRY(log_in());
  SKEP_TRY_ASSIGN(const Descriptor output, os::memory_file());
  SKEP_TRY_ASSIGN(const Descriptor errors, os::memory_file());
  os::Command command = login_->command(as_root(script));
  command.input = input;
  command.output = output.get();
  command.errors = errors.get();
  SKEP_TRY_ASSIGN(os::Child ssh, os::spawn(command));
  const Result<int> status = watch(ssh, command);
  if (!status || *status == kSshFailed) login_.reset();
  if (!status) return fail(status.error());
  if (*status == kSshFailed)
    return fail(ErrorKind::unknown_outcome, "the connection was lost: run the command again");
  SKEP_TRY_ASSIGN(std::string text, os::read_up_to(output.get(), kOutputBytesMax, "ssh", 0));
  const size_t start = text.find(kMarker);
  if (start == text.npos) {
    SKEP_TRY_ASSIGN(const std::string why, os::read_up_to(errors.get(), kOutputBytesMax, "ssh", 0));
    return fail(ErrorKind::denied,
                "this account can't act as root (" + last_line(text + "\n" + why) +
                    "): log in as root, or as a user who may use sudo without a password");
  }
  is_noisy_ = start > 0;
  text.erase(0, start + kMarker.size());
  if (*status != 0) return fail(ErrorKind::precondition, last_line(text));
  return text;
}

Result<std::string> Machine::run(const std::string& script, std::string_view input) {
  SKEP_TRY_ASSIGN(const Descriptor file, os::memory_file(input));
  return run_with_file(script, file.get());
}

Status Machine::survey() {
  SKEP_TRY_ASSIGN(const std::string text, run(kSurveyScript));
  SKEP_TRY_ASSIGN(facts_, parse_facts(text, now()));
  facts_.target = target_.str();
  return {};
}

Status Machine::check() {
  // Capture all of the check script's output. If the script simply failed, the error from run()
  // would contain only the last line, and so only one of the problems.
  SKEP_TRY_ASSIGN(const std::string reasons,
                  run(R"(reasons=$(sh) || echo "$reasons")", kCheckScript));
  if (reasons.empty()) return {};
  return fail(ErrorKind::precondition, on_one_line(reasons, "; "));
}

Status Machine::probe(const std::vector<std::string>& managers) {
  std::string input;
  for (const std::string& manager : managers) {
    const std::vector<std::string> parts = model::split(manager, ':');
    const std::optional<model::Ipv4> address = model::Ipv4::parse(parts.front());
    const std::optional<uint16_t> port = model::parse_number<uint16_t>(parts.back());
    if (address && port) input += fmt::format("{} {}\n", address->str(), *port);
  }
  SKEP_TRY_ASSIGN(const std::string blocked, run(kProbeScript, input));
  if (blocked.empty()) return {};
  return fail(ErrorKind::unavailable,
              "it can't reach " + on_one_line(blocked, " or ") +
                  ": open that port, or choose another network with --advertise-addr");
}

Status Machine::install(const Archive& archive) {
  const Descriptor file{open(archive.path.c_str(), O_RDONLY | O_CLOEXEC)};
  if (!file) return fail_errno("can't read " + archive.path);
  report("copying " + archive.path);
  SKEP_TRY(run_with_file("sha256=" + archive.sha256 + "\n" + kInstallScript, file.get()));
  return {};
}

void Machine::report(const std::string& text) {
  if (std::exchange(reported_, text) != text) say(name_ + ": " + text);
}

Status Machine::retry(const std::function<Status()>& attempt, model::Nanoseconds limit) {
  const Steady::time_point start = Steady::now();
  while (true) {
    const Status status = attempt();
    if (status || Steady::now() - start >= limit) return status;
    // Errors have the form "problem: advice". While retrying, print only the problem, because the
    // advice applies only after the timeout.
    const std::string& why = status.error().message;
    report("waiting: " + (login_ ? why.substr(0, why.find(": ")) : "ssh doesn't answer"));
    std::this_thread::sleep_for(login_ ? kRetryPause : kLoginPause);
  }
}

Status on_each(Machines& machines, const std::function<Status(Machine&, size_t)>& step) {
  std::vector<std::string> problems(machines.size());
  std::atomic<size_t> next = 0;
  const auto work = [&] {
    for (size_t i = next++; i < machines.size(); i = next++) {
      const Status status = step(machines[i], i);
      if (!status) problems[i] = status.error().within(machines[i].name()).message;
    }
  };
  std::vector<std::jthread> threads;
  while (threads.size() < std::min(machines.size(), kMachinesAtOnce)) threads.emplace_back(work);
  threads.clear();
  std::erase(problems, "");
  return refuse_if_any(problems);
}

Status survey_all(Machines& machines, const std::function<Status(Machine&, size_t)>& check) {
  std::vector<Status> logins;
  for (Machine& machine : machines) {
    machine.report("checking");
    logins.push_back(machine.log_in());
  }
  return on_each(machines, [&](Machine& machine, size_t i) -> Status {
    SKEP_TRY(logins[i]);
    SKEP_TRY(machine.survey());
    return check(machine, i);
  });
}

model::Ipv4 dialled_address(const SshTarget& target) {
  const os::Result<os::Exit> settings = os::run({.arguments = {"ssh", "-G", "--", target.host},
                                                 .output = os::kCaptured,
                                                 .errors = os::kNullDevice});
  if (!settings) return {};
  const std::string host = value_of(model::replace_all(settings->output, " ", "="), "hostname");
  const addrinfo hints{.ai_family = AF_INET};
  addrinfo* found = nullptr;
  if (getaddrinfo(host.c_str(), nullptr, &hints, &found) != 0) return {};
  const model::Ipv4 address{ntohl(reinterpret_cast<sockaddr_in*>(found->ai_addr)->sin_addr.s_addr)};
  freeaddrinfo(found);
  return address;
}

}  // namespace skep::cli::machine
