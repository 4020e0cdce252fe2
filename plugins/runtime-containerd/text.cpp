// Conversions of times, signals, image references and error messages. Signals are in a table,
// because their names must not depend on the C library. Known prefixes are stripped from runc's
// errors, since the wrapping (containerd, shim, runc create, init, exec) adds no information.
// SPDX-License-Identifier: Apache-2.0
#include "runtime-containerd/text.hpp"

#include <google/protobuf/timestamp.pb.h>

#include <algorithm>
#include <array>
#include <cctype>
#include <csignal>
#include <ctime>
#include <map>
#include <random>
#include <utility>
#include <vector>

#include "sdk/os/text.hpp"
#include "skep/cpp/driver.hpp"

namespace skep::containerd {

namespace {

constexpr std::array<std::pair<std::string_view, int>, 34> kSignalNames{{
    {"HUP", SIGHUP},       {"INT", SIGINT},   {"QUIT", SIGQUIT},     {"ILL", SIGILL},
    {"TRAP", SIGTRAP},     {"ABRT", SIGABRT}, {"BUS", SIGBUS},       {"FPE", SIGFPE},
    {"KILL", SIGKILL},     {"USR1", SIGUSR1}, {"SEGV", SIGSEGV},     {"USR2", SIGUSR2},
    {"PIPE", SIGPIPE},     {"ALRM", SIGALRM}, {"TERM", SIGTERM},     {"CHLD", SIGCHLD},
    {"CONT", SIGCONT},     {"STOP", SIGSTOP}, {"TSTP", SIGTSTP},     {"TTIN", SIGTTIN},
    {"TTOU", SIGTTOU},     {"URG", SIGURG},   {"XCPU", SIGXCPU},     {"XFSZ", SIGXFSZ},
    {"VTALRM", SIGVTALRM}, {"PROF", SIGPROF}, {"WINCH", SIGWINCH},   {"IO", SIGIO},
    {"PWR", SIGPWR},       {"SYS", SIGSYS},   {"STKFLT", SIGSTKFLT}, {"IOT", SIGIOT},
    {"CLD", SIGCLD},       {"POLL", SIGPOLL},
}};
constexpr uint32_t kSignalMax = 64;
// SIGRTMIN as programs in containers see it: the C library reserves the kernel's 32 and 33.
constexpr uint32_t kFirstRealtimeSignal = 34;

// Parses a realtime signal's name, such as "RTMIN", "RTMIN+3" or "RTMAX-1".
bool parse_realtime(std::string_view name, uint32_t& number) {
  const bool from_min = name.starts_with("RTMIN");
  if (!from_min && !name.starts_with("RTMAX")) return false;
  uint32_t offset = 0;
  if (name.size() > 5) {
    if (name[5] != (from_min ? '+' : '-')) return false;
    offset = os::parse_number<uint32_t>(name.substr(6)).value_or(UINT32_MAX);
  }
  if (offset > kSignalMax - kFirstRealtimeSignal) return false;
  number = from_min ? kFirstRealtimeSignal + offset : kSignalMax - offset;
  return true;
}

// Rewords an error of crun, which is recognised by its `quotes`. Docker's clients choose the exit
// codes 126 and 127 by searching the message for runc's words.
std::string in_words_of_runc(std::string text) {
  static constexpr std::pair<std::string_view, const char*> kCauses[] = {
      {"` not found in $PATH", "executable file not found in $PATH"},
      {"` in $PATH", "executable file not found in $PATH"},
      {"` not found", "no such file or directory"},
      {"` exists but it is not executable", "permission denied"},
      {"` is not a regular file", "permission denied"},
  };
  const size_t first = text.find('`');
  const size_t last = text.rfind('`');
  if (first == last) return text;
  for (const auto& [words, cause] : kCauses) {
    if (text.substr(last).starts_with(words))
      return "exec: \"" + text.substr(first + 1, last - first - 1) + "\": " + cause;
  }
  // C writes "Permission denied" where Go writes "permission denied".
  if (const size_t colon = text.find(": ", last); colon != std::string::npos) {
    char& initial = text[colon + 2];
    initial = static_cast<char>(std::tolower(static_cast<unsigned char>(initial)));
  }
  return text;
}

}  // namespace

bool contains(std::string_view text, std::string_view part) {
  return text.find(part) != std::string_view::npos;
}

std::string upper_case(std::string_view text) {
  std::string upper;
  for (const char c : text) upper += static_cast<char>(std::toupper(static_cast<unsigned char>(c)));
  return upper;
}

std::string rfc3339(int64_t seconds, int32_t nanos) {
  const time_t when = static_cast<time_t>(seconds);
  tm utc{};
  gmtime_r(&when, &utc);
  std::array<char, 64> text{};
  const size_t length = strftime(text.data(), text.size(), "%Y-%m-%dT%H:%M:%S", &utc);
  std::string fraction = std::to_string(nanos);
  fraction.insert(0, fraction.size() < 9 ? 9 - fraction.size() : 0, '0');
  return std::string(text.data(), length) + "." + fraction + "Z";
}

std::string rfc3339(const google::protobuf::Timestamp& time) {
  return rfc3339(time.seconds(), time.nanos());
}

std::string now_rfc3339() {
  timespec now{};
  clock_gettime(CLOCK_REALTIME, &now);
  return rfc3339(now.tv_sec, static_cast<int32_t>(now.tv_nsec));
}

bool is_set(const google::protobuf::Timestamp& time) {
  return time.seconds() > 0;
}

uint32_t parse_signal(std::string_view text) {
  uint32_t number = os::parse_number<uint32_t>(text).value_or(0);
  if (number >= 1 && number <= kSignalMax) return number;
  const std::string upper = upper_case(text);
  std::string_view name = upper;
  if (name.starts_with("SIG")) name.remove_prefix(3);
  for (const auto& [known, value] : kSignalNames) {
    if (known == name) return static_cast<uint32_t>(value);
  }
  if (parse_realtime(name, number)) return number;
  throw sdk::Failure(SKEP_E_INVALID, "Invalid signal: " + std::string(text));
}

std::string normalise_reference(std::string_view reference) {
  if (reference.starts_with("sha256:")) return std::string(reference);
  std::string name(reference);
  std::string digest;
  if (const size_t at = name.find('@'); at != std::string::npos) {
    digest = name.substr(at);
    name.resize(at);
  }
  const size_t first_slash = name.find('/');
  const std::string first = name.substr(0, first_slash);
  // As in Docker, the text before the first slash names a registry if it is "localhost", or
  // contains a dot, a colon or a capital letter. Repository names can't contain capitals.
  const bool has_registry =
      first_slash != std::string::npos &&
      (first.find_first_of(".:ABCDEFGHIJKLMNOPQRSTUVWXYZ") != std::string::npos ||
       first == "localhost");
  if (!has_registry) {
    const bool official = first_slash == std::string::npos;
    name.insert(0, official ? "docker.io/library/" : "docker.io/");
  }
  const size_t colon = name.find(':', name.rfind('/'));
  if (!digest.empty()) return name.substr(0, colon) + digest;
  return colon == std::string::npos ? name + ":latest" : name;
}

std::string registry_of(std::string_view reference) {
  return std::string(reference.substr(0, reference.find('/')));
}

std::string useful_part(std::string_view text) {
  static constexpr std::string_view kPrefixes[] = {
      "failed to create shim task: ",
      "failed to start shim: ",
      "OCI runtime create failed: ",
      "OCI runtime start failed: ",
      "OCI runtime exec failed: ",
      "exec failed: ",
      "runc create failed: ",
      "did not terminate successfully: exit status 1: ",
      "unable to start container process: ",
      "error during container init: ",
      "starting container process caused: ",
      "cannot start a stopped process: ",
  };
  for (const std::string_view prefix : kPrefixes) {
    if (const size_t at = text.find(prefix); at != std::string_view::npos) {
      text.remove_prefix(at + prefix.size());
    }
  }
  if (text.ends_with(": unknown")) text = text.substr(0, text.rfind(':'));
  if (text.ends_with('\n')) text.remove_suffix(1);
  return in_words_of_runc(std::string(text));
}

bool shows(std::string_view error, Symptom symptom) {
  // An error shows a symptom if it contains one of these phrases. A * stands for any text.
  static const std::map<Symptom, std::vector<std::string_view>> kPhrases = {
      {Symptom::missing_program,
       {"executable file not found", "exec: \"*no such file or directory"}},
      {Symptom::not_executable,
       {"permission denied", "exec format error", "is a directory", "exec: \"", "chdir to "}},
      {Symptom::bad_setting,
       {"is not in a separate kernel namespace", "the sysctl `", "open sysctl ", "write sysctl ",
        " /proc/sys/", " `/proc/sys/", "wrong rlimit value", "error setting rlimit", "rlimit `",
        "cannot be mounted because it is", "not a directory", "write *invalid argument",
        "write *numerical result out of range"}},
      {Symptom::paused, {"in a paused container", "` is paused"}},
      {Symptom::leftovers,
       {"mkdir *file exists", "container with given ID already exists",
        "container `*` already exists"}},
      {Symptom::timed_out, {"context deadline exceeded"}},
      {Symptom::disk_full, {"no space left on device"}},
      {Symptom::registry_unreachable,
       {"dial tcp", "read tcp", "write tcp", "failed to do request", "connection reset",
        "unexpected EOF", ": EOF", "i/o timeout", "handshake timeout", "500 Internal Server Error",
        "502 Bad Gateway", "503 Service Unavailable", "504 Gateway Timeout"}},
      {Symptom::registry_at_limit, {"429 Too Many Requests", "toomanyrequests"}},
      {Symptom::registry_denies,
       {"401 Unauthorized", "403 Forbidden", "authorization failed", "insufficient_scope",
        "failed to fetch oauth token", "failed to fetch anonymous token"}},
      {Symptom::wrong_platform, {"no match for platform"}},
      {Symptom::no_such_image, {": not found"}},
  };
  return std::ranges::any_of(kPhrases.at(symptom), [&](std::string_view phrase) {
    const size_t star = phrase.find('*');
    const size_t start = error.find(phrase.substr(0, star));
    return start != error.npos &&
           (star == phrase.npos || contains(error.substr(start), phrase.substr(star + 1)));
  });
}

void throw_if_bad_command(const std::string& error) {
  if (shows(error, Symptom::missing_program)) throw sdk::Failure(SKEP_E_NOCOMMAND, error);
  if (shows(error, Symptom::not_executable)) throw sdk::Failure(SKEP_E_NOEXEC, error);
}

std::string filter_quoted(std::string_view text) {
  std::string out = "\"";
  for (const char c : text) {
    if (c == '"' || c == '\\') out += '\\';
    out += c;
  }
  return out + "\"";
}

std::string random_name(std::string_view prefix) {
  std::random_device random;
  return std::string(prefix) + "-" + std::to_string(random()) + "-" + std::to_string(random());
}

}  // namespace skep::containerd
