// The main loop of `skep plugin run`: reads commands, calls the driver, and prints its output.
//
// The driver's output is read only when we poll for it, so every wait is split into short ticks,
// and each tick polls both the user's input and the driver.
// SPDX-License-Identifier: Apache-2.0
#include "cli/plugin/console.hpp"

#include <poll.h>
#include <sys/signalfd.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <csignal>
#include <cstdint>
#include <filesystem>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "cli/json.hpp"
#include "cli/plugin/console_line.hpp"
#include "cli/plugin/object_book.hpp"
#include "core/base/result.hpp"
#include "lib/conformance/child.hpp"
#include "lib/conformance/driver.hpp"
#include "lib/conformance/namespaces.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/descriptor.hpp"
#include "sdk/os/files.hpp"
#include "sdk/os/json.hpp"

namespace skep::cli {
namespace {

// --- input
//
// Reads lines from a terminal or a pipe, for a caller that has other things to poll.
//
// Waits with a timeout and reports Ctrl-C as an event. SIGINT is blocked for this thread and the
// threads it starts, so it also doesn't kill an in-process driver or a helper that inherits the
// mask.

enum class Heard : uint8_t { nothing, line, interrupt, end };

class InputLines {
 public:
  // The caller keeps ownership of `descriptor`. Requires: no other thread is running yet.
  static Result<InputLines> on(int descriptor);

  // Waits up to `timeout_ms` for input. After Heard::line, text() is the line without its newline,
  // which the last line may lack. Returns Heard::end at EOF. Errors: a line over 2 MiB.
  Result<Heard> next(int timeout_ms);
  const std::string& text() const { return text_; }
  // Whether Ctrl-C was pressed. Doesn't consume any lines.
  bool interrupted();

 private:
  InputLines(int descriptor, int signals) : descriptor_(descriptor), signals_(signals) {}
  bool take_line();

  int descriptor_;
  Descriptor signals_;
  std::string buffer_;
  std::string text_;
  bool ended_ = false;
};

constexpr size_t kLineBytesMax = 2u << 20;  // twice the request size limit

Result<InputLines> InputLines::on(int descriptor) {
  sigset_t signals;
  sigemptyset(&signals);
  sigaddset(&signals, SIGINT);
  pthread_sigmask(SIG_BLOCK, &signals, nullptr);
  const int file = ::signalfd(-1, &signals, SFD_CLOEXEC | SFD_NONBLOCK);
  if (file < 0) {
    return fail_errno("cannot catch Ctrl-C");
  }
  return InputLines(descriptor, file);
}

bool InputLines::take_line() {
  const size_t end = buffer_.find('\n');
  if (end == std::string::npos && (!ended_ || buffer_.empty())) return false;
  text_ = buffer_.substr(0, end);
  buffer_.erase(0, end == std::string::npos ? end : end + 1);
  return true;
}

bool InputLines::interrupted() {
  signalfd_siginfo told{};
  return ::read(signals_.get(), &told, sizeof told) == sizeof told;
}

Result<Heard> InputLines::next(int timeout_ms) {
  if (take_line()) return Heard::line;
  std::array<pollfd, 2> files = {pollfd{signals_.get(), POLLIN, 0}, pollfd{descriptor_, POLLIN, 0}};
  // A pipe stays readable after EOF, so wait only for signals then.
  if (::poll(files.data(), ended_ ? 1 : 2, timeout_ms) <= 0) {
    return ended_ ? Heard::end : Heard::nothing;
  }
  if (files[0].revents != 0 && interrupted()) return Heard::interrupt;
  if (ended_) return Heard::end;
  if (files[1].revents == 0) return Heard::nothing;
  std::array<char, 65536> bytes{};
  const ssize_t count = ::read(descriptor_, bytes.data(), bytes.size());
  if (count < 0 && errno == EINTR) return Heard::nothing;
  if (count < 0) {
    return fail_errno("cannot read the input");
  }
  ended_ = count == 0;
  buffer_.append(bytes.data(), static_cast<size_t>(count));
  if (take_line()) return Heard::line;
  if (buffer_.size() > kLineBytesMax) return fail(ErrorKind::invalid, "a line over 2 MiB");
  return ended_ ? Heard::end : Heard::nothing;
}

// --- the console

namespace fs = std::filesystem;
using conformance::Driver;
using conformance::Outcome;
using Clock = std::chrono::steady_clock;
using std::chrono::milliseconds;

constexpr int kTickMs = 50;
constexpr milliseconds kAfterDeadline{200};  // the wait from a call's deadline to its cancellation
constexpr milliseconds kAfterCancel{1'000};  // the wait from the cancellation to giving up
constexpr int64_t kForEverMs = int64_t{365} * 24 * 3600 * 1000;

constexpr const char* kHelp =
    "OPERATION {JSON}   call it: publish {\"volume\": \"a\", \"holder\": \"c1\", \"holders\": []}\n"
    "! OPERATION ...    the same, and it has to fail\n"
    "ops                the operations this driver has\n"
    "log LEVEL          debug, info, warning or error: what is shown from now on\n"
    "metrics            the driver's own metrics\n"
    "kill               SIGKILL to the driver's process\n"
    "restart            start it again: configure, restore what was made here, restore_done\n"
    "quit               or the end of the input\n"
    "Enter or Ctrl-C ends a call that is under way.\n";

// The folder for the driver's data. It is temporary, unless the user has named one with --keep.
class Folder {
 public:
  static Result<Folder> make(const std::string& keep) {
    Folder folder;
    if (!keep.empty()) {
      std::error_code error;
      folder.path_ = fs::absolute(keep, error);
      if (!error) fs::create_directories(folder.path_, error);
      if (error) return fail(ErrorKind::invalid, keep + ": " + error.message());
      return folder;
    }
    std::string pattern = (fs::temp_directory_path() / "skep-plugin-XXXXXX").string();
    if (::mkdtemp(pattern.data()) == nullptr) {
      return fail_errno(pattern);
    }
    folder.path_ = pattern;
    folder.goes_ = true;
    return folder;
  }
  const std::string& path() const { return path_; }
  // The file in which the console saves which objects (such as volumes) the driver has, for the
  // console's next run. Empty if the folder is temporary.
  std::string book_file() const { return goes_ ? "" : path_ + "/objects"; }
  // Removes the folder if it is temporary. Fails and removes nothing if anything is mounted in it,
  // because the mount holds user data.
  Status leave() const {
    if (!goes_) return {};
    SKEP_TRY_ASSIGN(const std::vector<std::string> mounts, conformance::mounts_below(path_));
    if (!mounts.empty()) {
      return fail(ErrorKind::busy,
                  "the driver left mounts below " + path_ + "; unmount them and remove the folder");
    }
    std::error_code error;
    fs::remove_all(path_, error);
    if (error) return fail(ErrorKind::internal, path_ + ": " + error.message());
    return {};
  }

 private:
  std::string path_;
  bool goes_ = false;
};

// The attributes used to detect a change to the plugin's file.
struct FileState {
  uint64_t device = 0;
  uint64_t inode = 0;
  int64_t size = -1;
  int64_t changed_ns = 0;
  bool operator==(const FileState&) const = default;
};

FileState state_of(const std::string& path) {
  struct stat status {};
  if (::stat(path.c_str(), &status) != 0) return {};
  return {.device = status.st_dev,
          .inode = status.st_ino,
          .size = status.st_size,
          .changed_ns = int64_t{status.st_mtim.tv_sec} * 1'000'000'000 + status.st_mtim.tv_nsec};
}

std::string code_word(skep_status status) {
  constexpr std::string_view kPrefix = "SKEP_E_";
  const std::string name = conformance::status_name(status);
  return name.starts_with(kPrefix) ? name.substr(kPrefix.size()) : name;
}

std::string pretty(const std::string& document) {
  const Json parsed = parse_json<Json>(document);
  return parsed.is_discarded() ? document : indented(parsed);
}

constexpr const char* kLevelNames[] = {"debug", "info", "warning", "error"};  // by SKEP_LOG_*

const char* level_name(int32_t level) {
  return level >= 0 && level < std::ssize(kLevelNames) ? kLevelNames[level] : "log";
}

class Console {
 public:
  Console(const ConsoleOptions& options, conformance::Plugin plugin, Folder folder,
          InputLines input, std::FILE* out)
      : options_(options),
        plugin_(std::move(plugin)),
        folder_(std::move(folder)),
        input_(std::move(input)),
        out_(out),
        driver_(std::make_unique<Driver>(plugin_, plugin_.mode, folder_.path(), observations_)) {}

  // Returns an error if the driver fails to start initially.
  Result<int> run() {
    SKEP_TRY(read_book());
    file_state_ = state_of(plugin_.path);
    const Status started = start();
    while (started && one_line()) {
    }
    if (driver_) finish();
    SKEP_TRY(started);
    return failures_ == 0 || options_.interactive ? 0 : 1;
  }

 private:
  // ---- output
  void say(const std::string& text) {
    std::fprintf(out_, "%s\n", text.c_str());
    std::fflush(out_);
  }
  void say_dimmed(const std::string& text) {
    say(options_.color ? "\033[2m" + text + "\033[0m" : text);
  }
  void report_error(const std::string& text) {
    ++failures_;
    say(text);
  }
  // Prints log lines and contract violations since the last call.
  void show_new_output() {
    const std::vector<conformance::LogLine> lines = driver_->log();
    if (lines.size() < lines_shown_) lines_shown_ = 0;  // the driver was restarted
    for (; lines_shown_ < lines.size(); ++lines_shown_) {
      const conformance::LogLine& line = lines[lines_shown_];
      if (line.level < log_level_) continue;
      say_dimmed(std::string("  ") + level_name(line.level) + ": " + line.text);
    }
    for (; observations_shown_ < observations_.size(); ++observations_shown_) {
      const conformance::Observation& seen = observations_[observations_shown_];
      report_error("  breaks rule " + std::to_string(seen.rule) + ": " + seen.text);
    }
    const std::string how = driver_->lost();
    if (!how.empty() && !loss_reported_) {
      loss_reported_ = true;
      report_error("the driver's process is gone: " + how + "; \"restart\" starts it again");
    }
  }

  // ---- the life cycle
  Status start() {
    loss_reported_ = false;
    lines_shown_ = 0;
    SKEP_TRY_ASSIGN(plugin_.identity, identity_now());
    SKEP_TRY(driver_->load({.debug = true}));
    driver_->set_log_level(log_level_);
    say(plugin_.identity.id + " " + plugin_.identity.version + " in " +
        (options_.in_process ? "this process" : "process " + std::to_string(driver_->pid())) +
        ", its folders below " + folder_.path());
    SKEP_TRY(as_status(driver_->configure()));
    for (const std::string& request : book_.restore_requests()) {
      say("> restore " + request);
      SKEP_TRY(as_status(driver_->call_text(conformance::base("restore"), request)));
    }
    const Outcome done =
        driver_->call_text(conformance::base("restore_done"), book_.restore_done_request());
    if (done.status != SKEP_E_UNIMPLEMENTED) SKEP_TRY(as_status(done));
    const Outcome probed = driver_->call_text(conformance::base("probe"), "{}");
    SKEP_TRY(as_status(probed));
    const std::string reason = probed.text("reason");
    say(probed.text("state") + (reason.empty() ? "" : ": " + reason));
    show_new_output();
    return {};
  }
  Result<host::PluginIdentity> identity_now() const {
    SKEP_TRY_ASSIGN(const host::CheckedFile file,
                    host::CheckedFile::open(plugin_.path, std::nullopt));
    return host::read_note(file);
  }
  Status as_status(const Outcome& outcome) {
    show_new_output();
    if (outcome.ok()) return {};
    return fail(error_kind_from_abi(outcome.status), std::string(outcome.operation->name) + ": " +
                                                         code_word(outcome.status) + ": " +
                                                         outcome.error);
  }
  void restart() {
    end_instance();
    if (const Status started = start(); !started) report_error("error: " + started.error().message);
  }
  void kill() {
    if (options_.in_process) return report_error("error: the driver is in this process");
    if (!is_up()) return report_error("error: there is no process to kill");
    loss_reported_ = true;  // the user asked for it, so report no crash
    driver_->kill();
    say("killed");
  }
  void end_instance() {
    driver_->listen(0);
    show_new_output();
    loss_reported_ = true;  // the user asked for it, so report no crash
    // If a call is still in progress, the driver can't shut down cleanly, so kill its process.
    if (holds_a_call_ && is_up() && !options_.in_process) driver_->kill();
    holds_a_call_ = false;
    driver_->drop();
    show_new_output();
  }
  void finish() {
    end_instance();
    driver_.reset();
    for (; observations_shown_ < observations_.size(); ++observations_shown_) {
      const conformance::Observation& seen = observations_[observations_shown_];
      report_error("breaks rule " + std::to_string(seen.rule) + ": " + seen.text);
    }
    if (const Status left = folder_.leave(); !left) report_error("error: " + left.error().message);
  }
  bool is_up() const { return driver_->loaded() && driver_->lost().empty(); }

  // ---- input lines
  // Waits for a line and executes it. Returns false when there are no more.
  bool one_line() {
    if (options_.interactive) {
      std::fprintf(out_, "%s> ", plugin_.identity.id.c_str());
      std::fflush(out_);
    }
    for (;;) {
      const Result<Heard> heard = input_.next(kTickMs);
      if (!heard) {
        report_error("error: " + heard.error().message);
        return false;
      }
      driver_->listen(0);
      show_new_output();
      if (options_.watch) check_file_changed();
      if (*heard == Heard::line) return obey(input_.text());
      if (*heard != Heard::nothing) {
        if (options_.interactive) say("");  // newline for the shell's prompt
        return false;
      }
    }
  }
  // Restarts the driver if the plugin's file has changed (--watch). A build may still be writing
  // the file, so the restart waits until two consecutive checks find the file in the same state.
  void check_file_changed() {
    const FileState now = state_of(plugin_.path);
    const bool settled = now == file_seen_;
    file_seen_ = now;
    if (!settled || now == file_state_ || now.size < 0) return;
    file_state_ = now;
    say("the file has changed");
    restart();
  }
  bool obey(const std::string& text) {
    const Result<ConsoleLine> line = parse_console_line(text, plugin_.identity.interfaces);
    const bool empty = line && std::holds_alternative<Nothing>(*line);
    if (!options_.interactive && !empty) say("> " + text);
    if (!line) {
      report_error("error: " + line.error().message);
    } else if (const auto* word = std::get_if<ConsoleCommand>(&*line)) {
      return obey_command(*word);
    } else if (const auto* called = std::get_if<ConsoleCall>(&*line)) {
      call(*called);
    }
    return true;
  }
  bool obey_command(const ConsoleCommand& line) {
    if (line.word == "quit") return false;
    if (line.word == "help") std::fputs(kHelp, out_);
    if (line.word == "kill") kill();
    if (line.word == "restart") restart();
    if (line.word == "ops") list_operations();
    if (line.word == "metrics") say(indented(Json(driver_->metrics())));
    if (line.word == "log") set_log_level(line.argument);
    return true;
  }
  void set_log_level(const std::string& name) {
    const auto level = std::find(std::begin(kLevelNames), std::end(kLevelNames), name);
    if (level == std::end(kLevelNames))
      return report_error("error: log needs debug, info, warning or error");
    if (!is_up()) return report_error("error: the driver's process is gone");
    log_level_ = static_cast<int32_t>(level - kLevelNames);
    driver_->set_log_level(log_level_);
  }
  void list_operations() {
    if (!is_up()) return report_error("error: the driver's process is gone");
    for (const host::Operation* operation : operations_of(plugin_.identity.interfaces)) {
      if (driver_->has(*operation)) say(full_name(*operation));
    }
  }

  // ---- one call
  void call(const ConsoleCall& called) {
    if (!is_up()) {
      return report_error("error: the driver's process is gone; \"restart\" starts it again");
    }
    const uint64_t number =
        driver_->begin_text(*called.operation, called.request,
                            {.deadline_ms = options_.deadline_ms, .timeout_ms = kForEverMs});
    const bool was_cancelled = follow(number, *called.operation);
    const Outcome outcome = driver_->wait(number, 0);
    show_new_output();
    if (!outcome.answered) {
      holds_a_call_ = true;
      return report_error("error: no answer, not even to the cancel; \"restart\" starts it again");
    }
    show(outcome);
    if (outcome.ok()) note(*called.operation, called.request, outcome.reply_text);
    const bool ended_as_asked = was_cancelled && outcome.status == SKEP_E_CANCELLED;
    if (called.has_to_fail == outcome.ok() && !ended_as_asked) {
      ++failures_;
      if (called.has_to_fail) say("error: it should have failed");
    }
  }
  void note(const host::Operation& operation, const std::string& request,
            const std::string& reply) {
    book_.saw(operation, request, reply);
    if (folder_.book_file().empty()) return;
    if (!os::write_file(folder_.book_file(), book_.to_text()))
      report_error("error: " + folder_.book_file() + " can't be written");
  }
  Status read_book() {
    const std::string path = folder_.book_file();
    if (path.empty() || !fs::exists(path)) return {};
    SKEP_TRY_ASSIGN(const std::string text, os::read_file(path));
    Result<ObjectBook> book = ObjectBook::from_text(text);
    if (!book) return fail(book.error().within(path));
    book_ = std::move(*book);
    return {};
  }
  void show(const Outcome& outcome) {
    if (outcome.ok()) return say(pretty(outcome.reply_text));
    say("error " + code_word(outcome.status) + ": " + outcome.error);
    if (!outcome.reply_text.empty()) say(pretty(outcome.reply_text));
  }
  // Prints the items of a streaming call to the driver; `number` identifies the call. Stops when
  // the call ends, when the driver ignores a request to cancel it, or when the driver's process
  // dies. Returns whether the call was cancelled.
  bool follow(uint64_t number, const host::Operation& operation) {
    std::optional<Clock::time_point> cancelled;
    const Clock::time_point begun = Clock::now();
    for (;;) {
      // Ask whether the call has ended before reading an item. In the other order, we could miss a
      // last item that arrives between the two.
      const bool ended = driver_->ended(number);
      const auto item = driver_->item(number, ended ? 0 : kTickMs);
      if (item) say(item->dump(-1, ' ', false, nlohmann::json::error_handler_t::replace));
      show_new_output();
      if (!item && (ended || !driver_->lost().empty())) return cancelled.has_value();
      const Clock::time_point now = Clock::now();
      if (cancelled && now - *cancelled > kAfterCancel) return true;
      if (!cancelled && !ended && wants_end(operation, now - begun)) {
        driver_->cancel(number);
        cancelled = now;
      }
    }
  }
  bool wants_end(const host::Operation& operation, Clock::duration running) {
    if (input_.interrupted()) return true;
    if (options_.interactive) {
      const Result<Heard> heard = input_.next(0);
      if (!heard || *heard != Heard::nothing) return true;
    } else if (operation.effect == host::Effect::streams &&
               running > milliseconds(options_.stream_for_ms)) {
      return true;
    }
    const int64_t deadline_ms = options_.deadline_ms.value_or(operation.deadline_ms);
    return deadline_ms >= 0 && running > milliseconds(deadline_ms) + kAfterDeadline;
  }

  const ConsoleOptions& options_;
  conformance::Plugin plugin_;
  const Folder folder_;
  InputLines input_;
  std::FILE* out_;
  std::vector<conformance::Observation> observations_;
  std::unique_ptr<Driver> driver_;
  ObjectBook book_;
  FileState file_state_;  // of the plugin's file when it was loaded
  FileState file_seen_;   // at the last poll
  int32_t log_level_ = options_.log_level;
  size_t lines_shown_ = 0;
  size_t observations_shown_ = 0;
  int failures_ = 0;
  bool loss_reported_ = false;
  bool holds_a_call_ = false;  // the driver never answered an abandoned call
};

}  // namespace

Result<int> run_console(const ConsoleOptions& options, int input, std::FILE* out) {
  const conformance::KitOptions wanted{
      .file = options.file,
      .mode = options.in_process ? conformance::Mode::in_process : conformance::Mode::process,
      .config = options.config,
      .host_program = options.host_program};
  if (options.watch && options.in_process) {
    return fail(ErrorKind::invalid,
                "--watch and --in-process exclude each other: a loaded library can't be unloaded");
  }
  SKEP_TRY_ASSIGN(conformance::Plugin plugin, conformance::plugin_of(wanted));
  if (plugin.changes_network && !options.this_network) SKEP_TRY(conformance::leave_network());
  SKEP_TRY_ASSIGN(Folder folder, Folder::make(options.keep));
  SKEP_TRY_ASSIGN(InputLines lines, InputLines::on(input));
  Console console(options, std::move(plugin), std::move(folder), std::move(lines), out);
  return console.run();
}

}  // namespace skep::cli
