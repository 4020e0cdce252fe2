// Reads and follows a container's log files, across rotations.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/containers/log_reader.hpp"

#include <fcntl.h>
#include <sys/inotify.h>
#include <sys/stat.h>
#include <unistd.h>
#include <zlib.h>

#include <algorithm>
#include <array>
#include <boost/asio/experimental/awaitable_operators.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <cerrno>
#include <chrono>
#include <csignal>
#include <cstring>
#include <deque>
#include <filesystem>
#include <map>
#include <memory>
#include <nlohmann/json.hpp>
#include <system_error>
#include <utility>
#include <vector>

#include "core/base/text.hpp"
#include "core/base/time_text.hpp"
#include "daemon/agent/containers/container_files.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/clock.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/descriptor.hpp"
#include "sdk/os/files.hpp"
#include "sdk/os/json.hpp"
#include "sdk/os/truncation.hpp"

namespace skep::agent {
using namespace asio::experimental::awaitable_operators;

namespace {

// Bytes per read. The readers of one request share the first, and each gets at least the second.
constexpr size_t kLogChunkMax = size_t{64} << 10, kLogChunkMin = size_t{16} << 10;
constexpr off_t kTailBytesFirst = 4 << 10;      // where the search for the last lines begins
constexpr size_t kRecordMax = size_t{1} << 20;  // longer ones are skipped as corrupt
constexpr size_t kLineMax = size_t{1} << 20;    // longer lines are split into pieces
constexpr size_t kStreams = 2;
constexpr off_t kProbeBytes = 64 << 10;  // usually has a whole record
// A search begins this much too early, for a clock that was set back a little, and for the coarse times of files.
constexpr std::chrono::seconds kClockSlack{2};
constexpr int kOpenTries = 10;
constexpr std::chrono::milliseconds kWriterBehindMax{1000};
constexpr std::chrono::milliseconds kWriterPollPeriod{20};

struct LogFile {
  std::string path;
  ino_t inode = 0;
  uint64_t bytes = 0;  // 0 if compressed
  bool compressed = false;
  int64_t modified_ns = 0;
};

int64_t modified_ns(const struct stat& about) {
  return int64_t{about.st_mtim.tv_sec} * 1'000'000'000 + about.st_mtim.tv_nsec;
}

// Finds the file or its compressed copy, which may replace the file at any time.
std::optional<LogFile> find_log_file(const std::string& path) {
  for (const bool compressed : {false, true}) {
    const std::string name = compressed ? path + ".gz" : path;
    struct stat about {};
    if (stat(name.c_str(), &about) != 0) continue;
    return LogFile{name, about.st_ino, compressed ? 0 : static_cast<uint64_t>(about.st_size),
                   compressed, modified_ns(about)};
  }
  return std::nullopt;
}

ino_t inode_of(const std::string& path) {
  struct stat about {};
  return stat(path.c_str(), &about) == 0 ? about.st_ino : 0;
}

// Lists the current and rotated log files in `folder`, oldest first.
std::vector<LogFile> list_files(const std::string& folder) {
  std::map<int, LogFile, std::greater<>> by_number;
  for (const std::filesystem::path& path : entries_of(folder)) {
    std::string name = path.filename().string();
    if (name.ends_with(".gz")) name.resize(name.size() - 3);
    constexpr std::string_view kEnding = "json.log";
    const size_t ending = name.rfind(kEnding);
    if (ending == name.npos) continue;
    const size_t dot = ending + kEnding.size();
    const auto number = model::parse_number<int>(dot < name.size() ? name.substr(dot + 1) : "0");
    if (!number) continue;
    if (const std::optional<LogFile> file = find_log_file(folder + "/" + name)) {
      by_number[*number] = *file;
    }
  }
  std::vector<LogFile> files;
  for (auto& [number, file] : by_number) files.push_back(std::move(file));
  return files;
}

// Lists the log files. Retries if the log is rotated meanwhile, so that the list is consistent.
std::vector<LogFile> log_files(const std::string& folder) {
  while (true) {
    const ino_t before = inode_of(current_log_file(folder));
    std::vector<LogFile> files = list_files(folder);
    if (inode_of(current_log_file(folder)) == before) return files;
  }
}

// Whether some process has the file open for writing, in which case the kernel refuses a read lease
// (F_SETLEASE). Also true if we can't tell: another user owns the file, or leases are unsupported.
bool may_have_writer(int fd) {
  // The kernel signals us if a writer opens the file while we hold the file lease. Ask for SIGURG,
  // because the default, SIGIO, would kill skepd.
  fcntl(fd, F_SETSIG, SIGURG);
  if (fcntl(fd, F_SETLEASE, F_RDLCK) != 0) return true;
  fcntl(fd, F_SETLEASE, F_UNLCK);
  return false;
}

// One JSON object from a container's log file. It holds a line of output, or part of one.
struct Record {
  LogLine piece;
  bool partial = false;  // continued in the stream's next record
};

// Parses the records' times. Many records share a second, so it remembers the last one.
class TimeParser {
 public:
  std::optional<model::WallTime> parse(std::string_view text) {
    constexpr size_t kSecondEnd = 20, kDigits = 9;  // 2026-01-01T00:00:00.
    const bool is_usual = text.size() == kSecondEnd + kDigits + 1 && text[kSecondEnd - 1] == '.' &&
                          text.back() == 'Z';
    const auto fraction =
        is_usual ? model::parse_number<uint32_t>(text.substr(kSecondEnd, kDigits)) : std::nullopt;
    if (!fraction) return model::parse_time(text);
    if (text.substr(0, kSecondEnd) != second_text_) {
      second_text_ = text.substr(0, kSecondEnd);
      second_ = model::parse_time(second_text_ + "0Z");
    }
    return second_ ? std::optional(*second_ + model::Nanoseconds(*fraction)) : std::nullopt;
  }

 private:
  std::string second_text_;
  std::optional<model::WallTime> second_;
};

// A fast path for the usual log record: a whole line, without attributes or rare escapes. Returns
// nullopt for any other. Without it, `docker logs` spends most of its time in the JSON parser.
std::optional<Record> parse_usual_record(std::string_view text, TimeParser& times) {
  const auto take = [&text](std::string_view start) {
    const bool found = text.starts_with(start);
    if (found) text.remove_prefix(start.size());
    return found;
  };
  if (!take(R"({"log":")")) return std::nullopt;
  Record record;
  std::string& line = record.piece.text;
  while (true) {
    std::string_view plain = text.substr(0, text.find('"'));
    plain = plain.substr(0, plain.find('\\'));
    if (line.empty()) line.reserve(plain.size() + 1);  // mostly, only the newline follows
    line += plain;
    text.remove_prefix(plain.size());
    if (take(R"(\n)")) {
      line += '\n';
    } else if (text.starts_with(R"(\")") || text.starts_with(R"(\\)")) {
      line += text[1];
      text.remove_prefix(2);
    } else if (take(R"(\u00)")) {  // such as a tab, or the start of a colour
      const std::optional<uint8_t> code = model::parse_number<uint8_t>(text.substr(0, 2), 16);
      if (text.size() < 2 || !code || *code >= 0x80) return std::nullopt;
      line += static_cast<char>(*code);
      text.remove_prefix(2);
    } else {
      break;
    }
  }
  record.piece.is_stderr = take(R"(","stream":"stderr","time":")");
  if (!record.piece.is_stderr && !take(R"(","stream":"stdout","time":")")) return std::nullopt;
  if (!text.ends_with(R"("})")) return std::nullopt;
  const std::optional<model::WallTime> time = times.parse(text.substr(0, text.size() - 2));
  if (!time) return std::nullopt;
  record.piece.time = *time;
  return record;
}

// Returns nullopt for a malformed record.
std::optional<Record> parse_record(std::string_view text, TimeParser& times) {
  if (std::optional<Record> usual = parse_usual_record(text, times)) return usual;
  const nlohmann::json object = parse_json(text);
  if (!object.is_object()) return std::nullopt;
  const auto log = object.find("log");
  const auto time = object.find("time");
  const auto stream = object.find("stream");
  const auto partial = object.find("partial");
  if (log == object.end() || !log->is_string()) return std::nullopt;
  Record record;
  record.piece.text = log->get<std::string>();
  if (time != object.end() && time->is_string()) {
    record.piece.time = model::time_or_unset(time->get_ref<const std::string&>());
  }
  record.piece.is_stderr = stream != object.end() && *stream == "stderr";
  if (const auto attrs = object.find("attrs"); attrs != object.end() && attrs->is_object()) {
    for (const auto& one : attrs->items()) {
      if (one.value().is_string()) record.piece.attrs[one.key()] = one.value();
    }
  }
  record.partial = partial != object.end() && *partial == true;
  return record;
}

// Joins partial log records into whole lines, separately for stdout and stderr.
class Joiner {
 public:
  void add(Record&& record, std::vector<LogLine>* lines) {
    std::optional<LogLine>& begun = begun_[record.piece.is_stderr ? 1 : 0];
    if (!begun && !record.partial) return lines->push_back(std::move(record.piece));
    if (begun) {
      begun->text += record.piece.text;
    } else {
      begun = std::move(record.piece);
    }
    if (record.partial && begun->text.size() < kLineMax) return;
    LogLine rest{begun->time, begun->is_stderr, "", /*begins=*/false};
    lines->push_back(*std::exchange(begun, std::nullopt));
    if (record.partial) begun = std::move(rest);
  }
  bool has_begun() const { return begun_[0] || begun_[1]; }
  // Flushes partial lines at the end of the log.
  void end(std::vector<LogLine>* lines) {
    for (std::optional<LogLine>& begun : begun_) {
      if (begun && !begun->text.empty()) lines->push_back(std::move(*begun));
      begun.reset();
    }
  }

 private:
  std::array<std::optional<LogLine>, kStreams> begun_;
};

// Reads a container's log files in order, from older to newer.
class Reader {
 public:
  Reader(const LogSource& source, const LogQuery& query)
      : folder_(source.folder),
        disk_(source.disk),
        chunk_bytes_(std::max(kLogChunkMin, kLogChunkMax / query.readers)) {}

  // Calls one of the methods below off the event loop, because the disk may hang. BlockingWork
  // waits for its job even after a cancellation, so the job may use references.
  template <class Method, class... Arguments>
  asio::awaitable<Result<bool>> on_disk(Method method, Arguments... arguments) {
    if (disk_ == nullptr) co_return (this->*method)(arguments...);
    Result<bool> result = false;
    std::function<Status()> job = [&] {
      result = (this->*method)(arguments...);
      return Status();
    };
    SKEP_CO_TRY(co_await disk_->run(std::move(job)));
    co_return result;
  }

  // Prepares for reading, and sets `end` to the bytes_read() at the log's present end. Returns false
  // if there is no file.
  bool begin(uint64_t* end) {
    if (!is_open() && !open_next()) return false;
    rewind_if_truncated();
    *end = bytes_read() + bytes_ahead();
    return true;
  }

  // Opens the file after the current one (or the oldest). Returns false if there is none.
  bool open_next() {
    for (int tries = 0; tries < kOpenTries; ++tries) {
      const std::vector<LogFile> next = next_files();
      if (next.empty()) return false;
      if (open(next.front())) return true;  // else it was rotated meanwhile
    }
    return false;
  }

  bool has_next() const { return !next_files().empty(); }

  // Bytes read so far, and bytes left to read. Compressed files count for neither.
  uint64_t bytes_read() const { return bytes_read_; }
  uint64_t bytes_ahead() const {
    struct stat about {};
    if (!file_ || fstat(file_->get(), &about) != 0) return 0;
    const off_t offset = lseek(file_->get(), 0, SEEK_CUR);
    uint64_t bytes =
        unpacked_ ? 0 : static_cast<uint64_t>(std::max(about.st_size - offset, off_t{0}));
    for (const LogFile& file : next_files()) bytes += file.bytes;
    return bytes;
  }

  // Opens the file `back` positions before the newest, or the oldest if there are fewer files.
  bool open_back(size_t back) {
    const std::vector<LogFile> files = log_files(folder_);
    if (files.empty()) return false;
    return open(files[back + 1 >= files.size() ? 0 : files.size() - 1 - back]);
  }

  // Seeks to `bytes` before the offset `end`, or else before the end of the file. Returns false if the file is
  // compressed or has no such place. If this lands inside a record, the fragment is skipped as invalid JSON.
  bool skip_to_last(off_t bytes, std::optional<off_t> end) {
    struct stat about {};
    if (unpacked_ || fstat(file_->get(), &about) != 0) return false;
    const off_t offset = std::min(about.st_size, end.value_or(about.st_size)) - bytes;
    return offset > 0 && lseek(file_->get(), offset, SEEK_SET) > 0;
  }

  // Says where seek() goes for `time`: how many files before the newest, and to which offset.
  bool locate(model::WallTime time, size_t* back, std::optional<off_t>* offset) {
    if (!seek(time)) return false;
    *back = next_files().size();
    *offset = lseek(file_->get(), 0, SEEK_CUR);
    return true;
  }

  // Goes to a place before the first line of the time `since` or later, and near it. Returns false if there is no file.
  bool seek(model::WallTime since) {
    const std::vector<LogFile> files = log_files(folder_);
    const auto first = std::ranges::find_if(files, [&](const LogFile& one) {
      return one.modified_ns >= (since + -kClockSlack).unix_ns;
    });
    if (files.empty() || !open(first == files.end() ? files.back() : *first)) return false;
    off_t before = 0;
    for (off_t after = unpacked_ ? 0 : lseek(file_->get(), 0, SEEK_END);
         after - before > kProbeBytes;) {
      const off_t middle = before + (after - before) / 2;
      const model::WallTime time = time_after(middle);
      (time && time < since + -kClockSlack ? before : after) = middle;
    }
    return lseek(file_->get(), before, SEEK_SET) == before;
  }

  // A saved position. It stays valid even if the file is rotated away.
  struct Place {
    std::shared_ptr<const Descriptor> file;
    ino_t inode = 0;
    off_t offset = 0;
    bool compressed = false;
  };
  // Returns the position of the next line, for a later go_to(). Returns nullopt if the reader is
  // partway through a line, or partway through a compressed file.
  std::optional<Place> place() const {
    if (!file_ || joiner_.has_begun()) return std::nullopt;
    const off_t offset = lseek(file_->get(), 0, SEEK_CUR);
    if (unpacked_ && offset != 0) return std::nullopt;
    return Place{file_, inode_, offset - static_cast<off_t>(rest_.size()), is_compressed()};
  }
  void go_to(const Place& place) {
    file_ = place.file;
    inode_ = place.inode;
    lseek(file_->get(), place.offset, SEEK_SET);
    begin_file(place.compressed);
    joiner_ = {};
  }

  // Goes back to the start of the open file if it was truncated, and returns whether it did.
  bool rewind_if_truncated() {
    const off_t used = lseek(file_->get(), 0, SEEK_CUR) - std::ssize(rest_);
    if (unpacked_ || !truncation_.was_truncated(file_->get(), used)) return false;
    lseek(file_->get(), 0, SEEK_SET);
    rest_.clear();
    return true;
  }

  // Appends the next chunk's lines to `lines`. Returns false at the current end of the file.
  Result<bool> read_chunk(std::vector<LogLine>* lines) {
    const auto bytes = std::make_unique_for_overwrite<char[]>(chunk_bytes_);
    ssize_t count = 0;
    do {
      count = unpacked_ ? gzread(unpacked_->get(), bytes.get(), static_cast<unsigned>(chunk_bytes_))
                        : read(file_->get(), bytes.get(), chunk_bytes_);
    } while (count < 0 && errno == EINTR && !unpacked_);
    if (count < 0 && !unpacked_) return fail_errno("can't read the log");
    if (count <= 0) return false;  // the rest of a damaged compressed file is skipped
    if (!unpacked_) bytes_read_ += static_cast<uint64_t>(count);
    rest_.append(bytes.get(), static_cast<size_t>(count));
    if (rewind_if_truncated()) return true;
    size_t from = 0;
    for (size_t end = rest_.find('\n'); end != std::string::npos; end = rest_.find('\n', from)) {
      std::optional<Record> record =
          parse_record(std::string_view(rest_).substr(from, end - from), times_);
      if (record) joiner_.add(std::move(*record), lines);
      from = end + 1;
    }
    rest_ = rest_.substr(from);  // a reader that waits keeps no large buffer
    if (rest_.size() > kRecordMax) rest_.clear();
    return true;
  }

  // Returns any unterminated lines.
  std::vector<LogLine> unfinished() {
    std::vector<LogLine> lines;
    joiner_.end(&lines);
    return lines;
  }

  bool is_open() const { return file_ != nullptr; }
  bool is_compressed() const { return unpacked_.has_value(); }

 private:
  // Returns the time of the first whole record after `offset`. It is unset if no record is near.
  model::WallTime time_after(off_t offset) {
    const std::string bytes =
        os::read_up_to(file_->get(), kProbeBytes, "the log", offset).value_or("");
    const size_t start = bytes.find('\n') + 1, end = bytes.find('\n', start);
    const std::optional<Record> record =
        end == bytes.npos
            ? std::nullopt
            : parse_record(std::string_view(bytes).substr(start, end - start), times_);
    return record ? record->piece.time : model::WallTime();
  }

  // The files that are newer than the open one. All files if none is open, or if it was deleted.
  std::vector<LogFile> next_files() const {
    if (file_ && inode_of(current_log_file(folder_)) == inode_) return {};  // saves a listing
    std::vector<LogFile> files = log_files(folder_);
    auto now = std::ranges::find(files, inode_, &LogFile::inode);
    if (struct stat about{}; now == files.end() && file_ && fstat(file_->get(), &about) == 0) {
      now = std::ranges::find_if(files, [&](const LogFile& file) {
        return file.compressed && file.modified_ns == modified_ns(about);
      });
    }
    if (file_ && now != files.end()) files.erase(files.begin(), now + 1);
    return files;
  }

  bool open(const LogFile& file) {
    auto opened = std::make_shared<const Descriptor>(
        ::open(file.path.c_str(), O_RDONLY | O_CLOEXEC | O_NOFOLLOW));
    struct stat about {};
    if (!*opened || fstat(opened->get(), &about) != 0 || about.st_ino != file.inode) return false;
    file_ = std::move(opened);
    inode_ = about.st_ino;
    begin_file(file.compressed);
    return true;
  }

  void begin_file(bool compressed) {
    rest_.clear();
    unpacked_.reset();
    truncation_ = {};
    if (compressed)
      unpacked_.emplace(gzdopen(fcntl(file_->get(), F_DUPFD_CLOEXEC, 0), "rb"), &gzclose);
  }

  std::string folder_;
  async::BlockingWork* disk_;
  const size_t chunk_bytes_;
  // The decompressor for the open file; nullopt if the file isn't compressed. It holds a null
  // pointer if gzdopen() failed, and the file is then skipped.
  std::optional<std::unique_ptr<gzFile_s, int (*)(gzFile)>> unpacked_;
  std::shared_ptr<const Descriptor> file_;
  ino_t inode_ = 0;
  uint64_t bytes_read_ = 0;
  std::string rest_;
  Joiner joiner_;
  TimeParser times_;
  TruncationCheck truncation_;
};

bool matches(const LogLine& line, const LogQuery& query) {
  if (line.is_stderr ? !query.err : !query.out) return false;
  if (query.since && line.time < query.since) return false;
  return !query.until || line.time <= query.until;
}

// A filter that accepts the log lines that match `query`, after skipping the first `passed_over`
// matching lines.
class Choice {
 public:
  explicit Choice(const LogQuery& query, uint64_t passed_over = 0)
      : query_(query), passed_over_(passed_over) {}

  bool takes(const LogLine& line) {
    bool& taken = taken_[line.is_stderr ? 1 : 0];
    if (!line.begins) return taken;
    taken = matches(line, query_);
    if (taken && passed_over_ > 0) {
      --passed_over_;
      taken = false;
    }
    if (taken) ++count_;
    return taken;
  }
  uint64_t count() const { return count_; }  // lines selected

 private:
  const LogQuery& query_;
  uint64_t passed_over_;
  uint64_t count_ = 0;
  std::array<bool, kStreams> taken_{};
};

asio::awaitable<void> yield_to_loop() {
  co_await asio::post(co_await asio::this_coro::executor, asio::use_awaitable);
}

constexpr auto kNothing = [] {};

// Passes log lines to `take`, which returns false to stop, and calls `between` after each chunk.
// Stops where the log ended when this call began, because a container may write new lines faster
// than they are consumed.
template <class Take, class Between = decltype(kNothing)>
asio::awaitable<Result<bool>> drain(Reader& reader, Take take, Between between = kNothing) {
  std::vector<LogLine> lines;
  uint64_t end = 0;
  SKEP_CO_TRY_ASSIGN(const bool exists, co_await reader.on_disk(&Reader::begin, &end));
  if (!exists) co_return true;
  bool rotated = false;  // this file no longer grows
  while (true) {
    SKEP_CO_TRY_ASSIGN(const bool more, co_await reader.on_disk(&Reader::read_chunk, &lines));
    const bool go_on = co_await take(lines);
    if (!go_on) co_return false;
    lines.clear();
    between();
    if (more) {
      if (reader.bytes_read() >= end && !reader.is_compressed()) co_return true;
      co_await yield_to_loop();
    } else if (!rotated) {
      // If the file was rotated, read it once more: it may have grown between EOF and rotation.
      SKEP_CO_TRY_ASSIGN(rotated, co_await reader.on_disk(&Reader::has_next));
      if (!rotated) co_return true;
    } else {
      rotated = false;
      SKEP_CO_TRY_ASSIGN(const bool opened, co_await reader.on_disk(&Reader::open_next));
      if (!opened) co_return true;
    }
  }
}

// Positions the reader at or before the last `count` lines. Returns how many lines to skip to reach
// them.
asio::awaitable<Result<uint64_t>> find_last(Reader& reader, const std::string& folder,
                                            const LogQuery& query, uint64_t count) {
  struct Mark {
    Reader::Place place;
    uint64_t lines_before = 0;
  };
  off_t bytes = kTailBytesFirst;
  size_t first_back = 0;
  std::optional<off_t> end;
  if (query.until) {
    SKEP_CO_TRY(co_await reader.on_disk(&Reader::locate, query.until, &first_back, &end));
  }
  for (size_t back = first_back;;) {
    Choice choice(query);
    std::deque<Mark> marks;
    const auto mark = [&] {
      const std::optional<Reader::Place> place = reader.place();
      if (place) marks.push_back({*place, choice.count()});
      // A mark is a position from which reading could start. The oldest mark is no longer needed
      // once the requested `count` lines all lie after the next mark.
      while (marks.size() > 1 && choice.count() - marks[1].lines_before >= count) marks.pop_front();
    };
    bool is_before_since = false;
    const auto look = [&](std::span<LogLine> lines) -> asio::awaitable<bool> {
      is_before_since |=
          query.since && !lines.empty() && lines.front().time < query.since + -kClockSlack;
      for (const LogLine& line : lines) choice.takes(line);
      co_return !query.until || lines.empty() || lines.back().time <= query.until;
    };
    SKEP_CO_TRY_ASSIGN(const bool opened, co_await reader.on_disk(&Reader::open_back, back));
    if (!opened) co_return 0;  // there is no log yet
    const bool skipped = back == first_back && reader.skip_to_last(bytes, end);
    mark();
    SKEP_CO_TRY(co_await drain(reader, look, mark));
    for (const LogLine& line : reader.unfinished()) choice.takes(line);
    // Check whether we have found the last `count` lines. Reading may have begun in mid-line, so
    // the first line of stdout and the first of stderr don't count.
    const bool enough =
        is_before_since || (choice.count() >= kStreams && choice.count() - kStreams >= count);
    if (!enough && (skipped || back + 1 < log_files(folder).size())) {
      if (skipped) bytes *= 8;
      if (!skipped) back += back - first_back + 1;
      continue;
    }
    reader.go_to(marks.front().place);
    co_return choice.count() - std::min(choice.count(), count) - marks.front().lines_before;
  }
}

// Waits briefly for the logger of an exited container to write its last output and close the file.
asio::awaitable<void> await_writer_end(std::string folder) {
  const base::MonoTime limit = base::mono_time() + kWriterBehindMax;
  while (base::mono_time() < limit) {
    const Descriptor file(
        open(current_log_file(folder).c_str(), O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK));
    if (!file || !may_have_writer(file.get())) break;
    co_await async::sleep_for(kWriterPollPeriod);
  }
}

// Passes log lines to `take` as they are written, until the container has exited.
template <class Take>
asio::awaitable<Result<bool>> follow(Reader& reader, const LogSource& source, const LogQuery& query,
                                     Take take) {
  FolderWatch watch(source.watches, source.folder);
  while (!source.ended()) {
    SKEP_CO_TRY_ASSIGN(const bool go_on, co_await drain(reader, take));
    if (!go_on) co_return false;
    if (query.caught_up) query.caught_up();
    // Wait for more lines, unless the container exited during drain(): nothing would wake us then.
    if (!source.ended()) co_await (watch.changed() || source.change());
  }
  co_await await_writer_end(source.folder);
  co_return co_await drain(reader, take);
}

}  // namespace

std::string current_log_file(const std::string& folder) {
  return folder + folder.substr(folder.rfind('/')) + "-json.log";
}

asio::awaitable<Status> read_log(LogSource source, LogQuery query, LogSink sink) {
  if (!query.follow && source.ended()) co_await await_writer_end(source.folder);
  Reader reader(source, query);
  uint64_t passed_over = 0;
  if (query.tail) {
    SKEP_CO_TRY_ASSIGN(passed_over, co_await find_last(reader, source.folder, query, *query.tail));
  } else if (query.since) {
    SKEP_CO_TRY(co_await reader.on_disk(&Reader::seek, query.since));
  }
  Choice choice(query, passed_over);
  const auto give = [&](std::span<LogLine> lines) -> asio::awaitable<bool> {
    size_t chosen = 0;
    bool is_over = false;
    for (LogLine& line : lines) {
      is_over = query.until && line.time > query.until;
      if (!is_over && !choice.takes(line)) continue;
      // Without `follow`, stop after `tail` lines, even if more were written since they were counted.
      is_over |= query.tail && !query.follow && choice.count() > *query.tail;
      if (is_over) break;
      if (&line != &lines[chosen]) lines[chosen] = std::move(line);
      ++chosen;
    }
    if (chosen == 0) co_return !is_over;
    const bool wants_more = co_await sink(lines.first(chosen));
    co_return (wants_more && !is_over);
  };
  Result<bool> read =
      query.follow ? co_await follow(reader, source, query, give) : co_await drain(reader, give);
  if (!read) co_return fail(std::move(read).error());
  if (!*read) co_return Status();
  std::vector<LogLine> rest = reader.unfinished();
  co_await give(rest);
  co_return Status();
}

FolderWatch::FolderWatch(std::shared_ptr<Shared> shared, const std::string& folder)
    : shared_(std::move(shared)), signal_(shared_->stream_.get_executor()) {
  if (!shared_->stream_.is_open()) {
    const int instance = inotify_init1(IN_NONBLOCK | IN_CLOEXEC);
    if (instance < 0) return;
    shared_->stream_.assign(instance);
  }
  number_ = inotify_add_watch(shared_->stream_.native_handle(), folder.c_str(),
                              IN_MODIFY | IN_CREATE | IN_MOVED_TO | IN_CLOSE_WRITE);
  if (number_ < 0) return;
  shared_->watches_.emplace(number_, this);
  pass_events(shared_);
}

// All FolderWatch objects for one folder share an inotify watch descriptor, so only the last of
// them to be destroyed removes it.
FolderWatch::~FolderWatch() {
  if (number_ < 0) return;
  auto own = shared_->watches_.lower_bound(number_);
  while (own->second != this) ++own;
  shared_->watches_.erase(own);
  if (shared_->watches_.contains(number_)) return;
  inotify_rm_watch(shared_->stream_.native_handle(), number_);
  boost::system::error_code ignored;  // the wait then ends with the next event
  if (shared_->watches_.empty()) shared_->stream_.cancel(ignored);
}

asio::awaitable<void> FolderWatch::changed() {
  constexpr std::chrono::seconds kUnwatchedPeriod{5};
  if (number_ < 0) {
    co_await signal_.changed_within(kUnwatchedPeriod);
  } else if (!changed_) {
    co_await signal_.changed();
  }
  changed_ = false;
}

void FolderWatch::pass_events(const std::shared_ptr<Shared>& shared) {
  if (shared->watches_.empty() || std::exchange(shared->waiting_, true)) return;
  const auto on_readable = [shared](const boost::system::error_code&) {
    shared->waiting_ = false;
    char bytes[16 << 10];
    const ssize_t count = ::read(shared->stream_.native_handle(), bytes, sizeof bytes);
    inotify_event event;
    for (ssize_t at = 0; at < count; at += static_cast<ssize_t>(sizeof event + event.len)) {
      std::memcpy(&event, bytes + at, sizeof event);
      auto [first, last] = shared->watches_.equal_range(event.wd);
      if (event.mask & IN_Q_OVERFLOW) last = shared->watches_.end();  // wd is -1: wakes all
      for (; first != last; ++first) {
        if (!std::exchange(first->second->changed_, true)) first->second->signal_.notify();
      }
    }
    pass_events(shared);
  };
  shared->stream_.async_wait(asio::posix::stream_descriptor::wait_read, on_readable);
}

}  // namespace skep::agent
