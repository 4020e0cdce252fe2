// The actions of skep-archive that serve skepd (protocol.hpp): measuring, packing and replacing a
// volume's files.
//
// A copy is verified by a digest: the sum of one hash per directory entry. So it depends neither on
// the order in a folder nor on where a file has holes, which both differ between file systems. It
// detects accidental damage, not forgery.
// SPDX-License-Identifier: Apache-2.0
#include <fcntl.h>
#include <linux/openat2.h>
#include <mntent.h>
#include <sys/socket.h>
#include <sys/statvfs.h>
#include <unistd.h>
#include <zstd.h>

#include <algorithm>
#include <clocale>
#include <cstdio>
#include <cstring>
#include <fstream>
#include <memory>
#include <set>
#include <string>
#include <string_view>

#include "lib/archive/copy.hpp"
#include "lib/archive/disk.hpp"
#include "lib/archive/edits.hpp"
#include "lib/archive/protocol.hpp"
#include "lib/archive/spool.hpp"
#include "lib/archive/staging.hpp"

namespace skep::archiver {
namespace {

// --- the streams
//
// The messages of protocol.hpp, and the zstd stream that they carry.
//
// libarchive's own zstd filter isn't used. It writes no checksum, and stops reading at the tar's
// end, before the checksum. So damage would go unnoticed.
//
// The stream of `pack` ends with the digest of its files, in a skippable frame, which other programs ignore.
// All calls block. One thread.
// Compression has its own threads, so it overlaps with reading the disk and with sending.

// Compresses a stream with zstd, and sends it to skepd in `data` messages.
class Compressor {
 public:
  Compressor();
  Status write(std::string_view bytes) { return compress(bytes, ZSTD_e_continue); }
  // Ends the zstd stream. Without this call, every reader sees a truncated stream.
  Status finish() { return compress({}, ZSTD_e_end); }

 private:
  Status compress(std::string_view bytes, ZSTD_EndDirective step);

  std::unique_ptr<ZSTD_CCtx, decltype(&ZSTD_freeCCtx)> zstd_{ZSTD_createCCtx(), &ZSTD_freeCCtx};
  std::string output_ = std::string(kPieceBytes, '\0');
};

// Receives `data` messages from skepd, and decompresses the zstd stream in them.
class Decompressor {
 public:
  // The next bytes, valid until the next call; none at the end. Errors: invalid for a bad stream.
  Result<std::string_view> read();
  // Whether the stream's last frame holds `digest`. Requires: read() has reached the end.
  bool ends_with_digest(uint64_t digest) const;

 private:
  std::unique_ptr<ZSTD_DCtx, decltype(&ZSTD_freeDCtx)> zstd_{ZSTD_createDCtx(), &ZSTD_freeDCtx};
  std::string input_;
  ZSTD_inBuffer unread_{};  // of input_
  std::string output_ = std::string(ZSTD_DStreamOutSize(), '\0');
  std::string tail_;  // the last bytes received
  bool frame_ended_ = false;
};

// The error for a stream, or the tar in it, that ends too early.
tl::unexpected<Error> truncated() {
  return fail(ErrorKind::invalid, "the archive is truncated");
}

// The fastest zstd level, because the volume's tasks wait during a copy. At the default of 3,
// compression is half the work of moving a volume.
constexpr int kLevel = 1;
constexpr int kThreads = 2;
constexpr int kJobBytes = 1 << 20;  // zstd buffers about ten jobs, by default of 8 MB each
constexpr size_t kDigestFrameBytes = 16;

// Encodes `digest` as a zstd skippable frame: magic number, length and digest, all little-endian.
std::string digest_frame(uint64_t digest) {
  std::string frame("\x5b\x2a\x4d\x18\x08\0\0\0", 8);
  for (; frame.size() < kDigestFrameBytes; digest >>= 8) frame += static_cast<char>(digest);
  return frame;
}

// Repeats `call`, which is send() or recv(), until all bytes have passed.
template <class Call, class Byte>
Status pass_all(Call call, Byte* bytes, size_t size) {
  for (size_t done = 0; done < size;) {
    const ssize_t count = call(STDIN_FILENO, bytes + done, size - done, MSG_NOSIGNAL);
    if (count <= 0) return fail(ErrorKind::cancelled, "skepd has gone");
    done += static_cast<size_t>(count);
  }
  return {};
}

// Sends one message to skepd. Fails with `cancelled` if skepd has gone.
Status send_message(Head head, std::string_view payload = {}) {
  head.size = static_cast<uint32_t>(std::min<size_t>(payload.size(), kPayloadBytesMax));
  SKEP_TRY(pass_all(&send, reinterpret_cast<const char*>(&head), sizeof head));
  return pass_all(&send, payload.data(), head.size);
}

Result<std::string> receive_message(Kind wanted, Head* into = nullptr) {
  Head head;
  SKEP_TRY(pass_all(&recv, reinterpret_cast<char*>(&head), sizeof head));
  SKEP_ASSERT(head.kind == wanted, "skepd follows the protocol");
  if (into) *into = head;
  std::string payload(head.size, '\0');
  SKEP_TRY(pass_all(&recv, payload.data(), payload.size()));
  return payload;
}

Compressor::Compressor() {
  ZSTD_CCtx_setParameter(zstd_.get(), ZSTD_c_compressionLevel, kLevel);
  ZSTD_CCtx_setParameter(zstd_.get(), ZSTD_c_checksumFlag, 1);
  // A zstd built without threads refuses these two settings, and is then only slower.
  ZSTD_CCtx_setParameter(zstd_.get(), ZSTD_c_nbWorkers, kThreads);
  ZSTD_CCtx_setParameter(zstd_.get(), ZSTD_c_jobSize, kJobBytes);
}

Status Compressor::compress(std::string_view bytes, ZSTD_EndDirective step) {
  ZSTD_inBuffer in{bytes.data(), bytes.size(), 0};
  while (true) {
    ZSTD_outBuffer out{output_.data(), output_.size(), 0};
    const size_t left = ZSTD_compressStream2(zstd_.get(), &out, &in, step);
    if (ZSTD_isError(left)) return fail(ErrorKind::internal, ZSTD_getErrorName(left));
    if (out.pos > 0) SKEP_TRY(send_message({Kind::data}, {output_.data(), out.pos}));
    if (step == ZSTD_e_end ? left == 0 : in.pos == in.size) return {};
  }
}

Result<std::string_view> Decompressor::read() {
  ZSTD_outBuffer out{output_.data(), output_.size(), 0};
  while (out.pos == 0) {
    // Fetch more input when zstd has consumed all of it. If the input ends here, zstd holds back no
    // output: it consumes a frame's last byte only after it has returned all of that frame's
    // output.
    if (unread_.pos == unread_.size) {
      SKEP_TRY_ASSIGN(input_, receive_message(Kind::data));
      if (input_.empty() && !frame_ended_) return truncated();
      if (input_.empty()) break;
      unread_ = {input_.data(), input_.size(), 0};
      tail_.append(input_, input_.size() - std::min(input_.size(), kDigestFrameBytes));
      tail_.erase(0, tail_.size() - std::min(tail_.size(), kDigestFrameBytes));
    }
    const size_t left = ZSTD_decompressStream(zstd_.get(), &out, &unread_);
    if (ZSTD_isError(left)) {
      return fail(ErrorKind::invalid, "the archive is damaged, or isn't compressed with zstd: " +
                                          std::string(ZSTD_getErrorName(left)));
    }
    frame_ended_ = left == 0;
  }
  return std::string_view(output_.data(), out.pos);
}

bool Decompressor::ends_with_digest(uint64_t digest) const {
  return tail_ == digest_frame(digest);
}

// --- the actions that skepd requests (protocol.hpp)

// A progress report is sent to skepd each time this many files or chunks have been processed. The
// reports also show skepd that the volume's storage isn't hung.
constexpr uint64_t kStepsPerReport = 32;

uint64_t hash(std::string_view bytes, uint64_t seed) {
  return XXH3_64bits_withSeed(bytes.data(), bytes.size(), seed);
}

uint64_t hash_of_metadata(const Entry& entry) {
  const struct stat& about = entry.about;
  std::string text = entry.name;
  for (const int64_t number :
       {int64_t{about.st_mode}, int64_t{about.st_uid}, int64_t{about.st_gid}, about.st_mtime,
        static_cast<int64_t>(about.st_rdev), S_ISREG(about.st_mode) ? about.st_size : 0}) {
    text += " " + std::to_string(number);
  }
  uint64_t attributes = 0;
  for (const auto& [name, value] : entry.attributes) {
    if (name == "security.selinux") continue;  // a node may add its own
    attributes += hash(value, hash(name, 0));
  }
  return hash(text + entry.symlink, attributes);
}

// A volume, or what a bind mount has of a folder.
struct Volume : Tree {
  std::string only;  // the name of the one file that counts; empty: all do

  // Reads the files, and sends the warnings to skepd.
  Status read(ReadOptions options, const Sink& sink) const {
    options.includes = [&](const std::string& name) {
      return only.empty() ? is_data(name) : name == only;
    };
    options.warn = [](const std::string& text) { return send_message({Kind::warning}, text); };
    return read_tree(*this, root, ".", options, sink);
  }
};

// Reads all of a volume's files once, and computes a digest of them. Meanwhile sends progress
// reports and warnings to skepd.
class Scan {
 public:
  Status run(const Volume& volume, const ReadOptions& options, const Sink& sink) {
    return run([&](const Sink& take) { return volume.read(options, take); }, sink);
  }
  Status run(const Source& source, const Sink& sink) {
    SKEP_TRY(source([&](const Entry& entry) { return add(entry, sink); }));
    return send_message(progress_);
  }

  // The digest of all scanned files. Requires: the sink given to run() has read all their content.
  uint64_t digest() const { return digest_; }
  // The disk space that the scanned files take.
  uint64_t bytes() const { return progress_.bytes; }

 private:
  // A file with several hard links. It is remembered until all of them have been visited.
  struct Linked {
    uint64_t content = 0;  // its hash
    nlink_t names_left = 0;
  };

  Status step() { return ++steps_ % kStepsPerReport == 0 ? send_message(progress_) : Status(); }

  Status add(const Entry& entry, const Sink& sink) {
    const struct stat& about = entry.about;
    const uint64_t after = progress_.bytes + static_cast<uint64_t>(about.st_blocks) * S_BLKSIZE;
    uint64_t content = 0;
    Entry hashed = entry;
    if (entry.content) {
      hashed.content = [&](const PieceSink& take) {
        return entry.content([&](off_t at, std::string_view piece) -> Status {
          if (!zeros_.starts_with(piece)) content += hash(piece, static_cast<uint64_t>(at));
          progress_.bytes += piece.size();
          SKEP_TRY(step());
          return take(at, piece);
        });
      };
    }
    SKEP_TRY(sink(hashed));
    if (const auto first = linked_.find(entry.hardlink); first != linked_.end()) {
      content = first->second.content;
      ++digest_;  // tells a hard link from two equal files
      if (--first->second.names_left == 0) linked_.erase(first);
    } else {
      progress_.bytes = after;
      ++progress_.files;
      if (about.st_nlink > 1 && !S_ISDIR(about.st_mode))
        linked_[entry.name] = {content, about.st_nlink - 1};
    }
    digest_ += hash(std::to_string(content), hash_of_metadata(entry));
    return step();
  }

  std::map<std::string, Linked> linked_;  // by first name
  const std::string zeros_ = std::string(kPieceBytes, '\0');
  Head progress_{Kind::progress};
  uint64_t steps_ = 0;
  uint64_t digest_ = 0;
};

Status pack_compressed(const Source& source) {
  Compressor output;
  SKEP_TRY(write_tar([&](std::string_view bytes) { return output.write(bytes); }, Detail::exact,
                     source));
  return output.finish();
}

Status pack(const Volume& volume) {
  Scan scan;
  SKEP_TRY(pack_compressed([&](const Sink& sink) { return scan.run(volume, {}, sink); }));
  return send_message({Kind::data}, digest_frame(scan.digest()));
}

// Sends full messages, because each costs skepd two timers, whatever its size.
Status pack_plain(const Source& source) {
  std::string unsent;
  const Output output = [&](std::string_view bytes) -> Status {
    for (unsent += bytes; unsent.size() > kPayloadBytesMax; unsent.erase(0, kPayloadBytesMax))
      SKEP_TRY(send_message({Kind::data}, std::string_view(unsent).substr(0, kPayloadBytesMax)));
    return {};
  };
  SKEP_TRY(write_tar(output, Detail::exact, source));
  return send_message({Kind::data}, unsent);
}

// Makes one pass of the spool over the volume, and tells skepd whether the spool has it all.
Result<bool> make_pass(const Volume& volume, Spool& spool, uint64_t total_bytes) {
  Head progress{Kind::progress};
  uint64_t steps = 0;
  const Spool::Tick tick = [&](uint64_t bytes) {
    progress.bytes += bytes;
    const bool is_due = ++steps % (8 * kStepsPerReport) == 0 || bytes > kPayloadBytesMax;
    return is_due ? send_message(progress) : Status();
  };
  if (!spool.is_dropped()) {
    SKEP_TRY(volume.read({}, [&](const Entry& entry) {
      return spool.add(entry, tick).and_then([&] { return tick(0); });
    }));
  }
  const Head answer{.kind = Kind::room, .has_data = !spool.is_dropped(), .bytes = total_bytes};
  SKEP_TRY(send_message(answer));
  return answer.has_data;
}

// Closes all that leads to the volume, so that it can be unmounted during the upload.
Status leave(Volume& volume) {
  volume.root.reset();
  for (const int stream : {STDOUT_FILENO, STDERR_FILENO})
    SKEP_TRY(must(dup2(STDIN_FILENO, stream), "leaving the volume"));
  return must(chdir("/"), "leaving the volume");
}

Status capture(Volume& volume, Spool& spool) {
  Scan size;
  SKEP_TRY(size.run(volume, {Detail::basic}, [](const Entry&) { return Status(); }));
  SKEP_TRY(spool.begin(volume.root, size.bytes()));
  SKEP_TRY(make_pass(volume, spool, size.bytes()));
  Head commit;
  SKEP_TRY_ASSIGN(const std::string inodes, receive_message(Kind::commit, &commit));
  std::vector<ino_t> mapped(inodes.size() / sizeof(ino_t));
  std::copy_n(inodes.data(), mapped.size() * sizeof(ino_t), reinterpret_cast<char*>(mapped.data()));
  spool.begin_second_pass(commit.has_data ? std::nullopt
                                          : std::optional(std::set(mapped.begin(), mapped.end())));
  SKEP_TRY_ASSIGN(const bool is_spooled, make_pass(volume, spool, size.bytes()));
  if (is_spooled) SKEP_TRY(leave(volume));
  const Source replay = [&](const Sink& sink) { return spool.replay(sink); };
  const Source scanned = [&](const Sink& sink) {
    return is_spooled ? Scan().run(replay, sink) : Scan().run(volume, {}, sink);
  };
  for (Head request; receive_message(Kind::data, &request);) {
    // Only a compressed stream needs reports of progress: its reader can't count the files' bytes.
    SKEP_TRY(request.has_data ? pack_compressed(scanned)
                              : pack_plain(is_spooled ? replay : scanned));
    SKEP_TRY(send_message({Kind::staged}));
  }
  return {};
}

Status send_stamp(const Volume& volume) {
  const Source files = [&](const Sink& sink) { return Scan().run(volume, {Detail::basic}, sink); };
  SKEP_TRY_ASSIGN(const uint64_t stamp, stamp_of(volume.root, files));
  return send_message({.kind = Kind::room, .bytes = stamp});
}

// Lists the files that any process has mapped as shared and writable. Numbers of different file
// systems aren't told apart: btrfs names other devices here than in stat().
Status send_mapped() {
  std::set<ino_t> inodes;
  SKEP_TRY(each_name(Descriptor(open("/proc", O_DIRECTORY)), "/proc", [&](const std::string& pid) {
    if (pid.find_first_not_of("0123456789") != pid.npos) return Status();
    std::ifstream maps("/proc/" + pid + "/maps");  // empty if the process has ended
    for (std::string line; std::getline(maps, line);) {
      char rights[5] = "";
      unsigned long inode = 0;
      if (std::sscanf(line.c_str(), "%*s %4s %*s %*s %lu", rights, &inode) == 2 &&
          rights[1] == 'w' && rights[3] == 's')
        inodes.insert(inode);
    }
    return Status();
  }));
  const std::vector<ino_t> list(inodes.begin(), inodes.end());
  const std::string_view bytes(reinterpret_cast<const char*>(list.data()),
                               list.size() * sizeof(ino_t));
  return send_message({.kind = Kind::room, .has_data = bytes.size() > kPayloadBytesMax}, bytes);
}

// Calls `visit` with each mount point in a file such as /etc/fstab. A missing file has none.
void each_mount_point(const char* table, const std::function<void(const std::string&)>& visit) {
  const std::unique_ptr<FILE, int (*)(FILE*)> file(setmntent(table, "r"), &endmntent);
  while (const mntent* mount = file ? getmntent(file.get()) : nullptr) visit(mount->mnt_dir);
}

Status send_location(const std::string& path) {
  std::error_code error;
  const fs::path real = fs::weakly_canonical(path, error);
  if (error) return fail(ErrorKind::invalid, path + ": " + error.message());
  Head answer{Kind::room};
  struct stat about {};
  if (lstat(real.c_str(), &about) == 0) {
    answer.type = S_ISDIR(about.st_mode)   ? PathType::folder
                  : S_ISREG(about.st_mode) ? PathType::file
                                           : PathType::other;
  } else if (errno != ENOENT) {
    return must(-1, path);
  }
  std::set<std::string> mounted;
  each_mount_point("/proc/self/mounts", [&](const std::string& point) {
    mounted.insert(point);
    answer.has_data |= point.starts_with(real.native() + "/");
  });
  if (mounted.empty()) return fail(ErrorKind::internal, "the mounts can't be listed");
  // A disk that has failed to mount leaves an empty folder, which must not pass for its data.
  std::string missing;
  each_mount_point("/etc/fstab", [&](const std::string& given) {
    std::string point = fs::weakly_canonical(given, error);
    if (point.ends_with('/')) point.pop_back();
    if (given.starts_with('/') && !point.empty() &&
        (real.native() + "/").starts_with(point + "/") && !mounted.contains(point))
      missing = point;
  });
  if (!missing.empty())
    return fail(ErrorKind::precondition,
                missing + " is in /etc/fstab, but isn't mounted; mount it");
  return send_message(answer, real.native());
}

// Parses the tar of a volume, and reads `next` to its end. A backup is checked by this as it passes,
// so all that is saved can be restored.
Status read_archive(const Input& next, const Sink& sink) {
  const Input tar = [&]() -> Result<std::string_view> {
    SKEP_TRY_ASSIGN(const std::string_view piece, next());
    // libarchive wants more, but the input has ended. Report that ourselves: libarchive would
    // accept a tar that is cut off between two files.
    if (piece.empty()) return truncated();
    return piece;
  };
  bool has_entry = false;
  SKEP_TRY(read_tar(tar, Detail::exact, [&](const Entry& entry) {
    has_entry = true;
    return sink(entry);
  }));
  // Even the archive of an empty volume has its top folder. A run of zeros has not.
  if (!has_entry) return fail(ErrorKind::invalid, "the archive has no entry");
  return drain(next);  // up to the checksum
}

Status check_stream() {
  std::string buffer(kPayloadBytesMax, '\0');
  const Input next = [&]() -> Result<std::string_view> {
    const ssize_t size = recv(STDIN_FILENO, buffer.data(), buffer.size(), 0);
    SKEP_TRY(must(size, "reading the archive"));
    return std::string_view(buffer.data(), static_cast<size_t>(size));
  };
  return check_tree([&](const Sink& sink) { return read_archive(next, sink); });
}

Status verify(const Tree& staged, const Decompressor& input) {
  Scan scan;
  const Volume volume{{Descriptor(dup(staged.root.get()))}};
  SKEP_TRY(scan.run(volume, {.uncached = true}, [](const Entry& entry) {
    if (!entry.content) return Status();
    return entry.content([](off_t, std::string_view) { return Status(); });
  }));
  if (input.ends_with_digest(scan.digest())) return {};
  return fail(ErrorKind::internal, "the copy on the disk differs from the original");
}

// Unpacks the archive that skepd sends. Returns the payload of its `commit`.
Result<std::string> stage_archive(const Tree& staged, const std::string& action) {
  Decompressor input;
  std::string plain;
  const Input next = [&]() -> Result<std::string_view> {
    if (action != "unpack-plain") return input.read();
    SKEP_TRY_ASSIGN(plain, receive_message(Kind::data));
    return std::string_view(plain);
  };
  SKEP_TRY(write_tree(staged, {}, [&](const Sink& sink) { return read_archive(next, sink); }));
  SKEP_TRY(flush(staged));
  if (action == "verify") SKEP_TRY(verify(staged, input));
  SKEP_TRY(send_message({Kind::staged}));
  return receive_message(Kind::commit);
}

// Shows skepd now and then that the storage isn't hung.
Pulse make_pulse() {
  return [steps = uint64_t{0}]() mutable {
    return ++steps % (8 * kStepsPerReport) == 0 ? send_message({Kind::progress}) : Status();
  };
}

// `stamp` is from an earlier look that found the folder unwritten, or empty.
Status look_at_folder(const Volume& volume, const std::string& stamp) {
  SKEP_TRY_ASSIGN(const uint64_t now, folder_stamp(volume, make_pulse()));
  FolderSurvey survey;
  if (stamp != std::to_string(now)) {
    SKEP_TRY_ASSIGN(survey, survey_folder(volume, ".", {}, make_pulse()));
  }
  return send_message({.kind = Kind::room, .has_data = survey.is_written(), .bytes = now});
}

Status send_upload(const Volume& volume, const std::string& part) {
  const std::string id = upload_of(volume, part);
  return send_message({.kind = Kind::room, .has_data = id.empty() && has_other_data(volume, part)},
                      id);
}

Status compare_folder(const Volume& volume, const EditOrder& order) {
  std::string list, answer;
  for (size_t before = std::string::npos; std::exchange(before, list.size()) != list.size();) {
    SKEP_TRY_ASSIGN(const std::string piece, receive_message(Kind::data));
    list += piece;
  }
  if (order.id.empty()) {
    SKEP_TRY_ASSIGN(const FolderSurvey survey, survey_folder(volume, order.part, {}, make_pulse()));
    return send_message({Kind::room}, survey.has_data() ? order.part + '\0' : "");
  }
  if (order.take.empty() && upload_of(volume, order.part) == order.id)
    return send_message({Kind::room});
  SKEP_TRY_ASSIGN(const Conflicts all,
                  find_conflicts(volume, parse_list(list), order, make_pulse()));
  for (const std::string& path : all) {
    if (answer.size() + path.size() < kPayloadBytesMax) answer += path + '\0';
  }
  return send_message({Kind::room}, answer);
}

Status edit_folder(const Volume& volume, const EditOrder& order) {
  SKEP_TRY(tidy(kFillId));
  const Status edited = stage_files(kFillId, [&](const Tree& staged) -> Status {
    SKEP_TRY_ASSIGN(const std::string keys, stage_archive(staged, "unpack"));
    const Input next = [rest = std::string_view(keys)]() mutable -> Result<std::string_view> {
      return std::exchange(rest, {});
    };
    if (!keys.empty())
      SKEP_TRY(write_tree(staged, {}, [&](const Sink& sink) { return read_archive(next, sink); }));
    SKEP_TRY_ASSIGN(const Conflicts left, apply_upload(volume, staged, order, make_pulse()));
    if (left.empty()) return {};
    const std::string others = std::to_string(left.size() - 1);
    return fail(ErrorKind::conflict, "the program has changed " + *left.begin() + " too" +
                                         (left.size() == 1 ? "" : ", and " + others + " more"));
  });
  const Status tidied = tidy(kFillId);
  return edited ? tidied : edited;
}

Status send_room(const Volume& volume) {
  struct statvfs disk {};
  SKEP_TRY(must(statvfs(".", &disk), "measuring the free space"));
  Head room{.kind = Kind::room,
            .bytes = disk.f_bavail * disk.f_frsize,
            .files = disk.f_files == 0 ? UINT64_MAX : disk.f_favail};  // Btrfs has no limit
  SKEP_TRY(each_name(Descriptor(open(".", O_DIRECTORY)), ".", [&](const std::string& name) {
    std::error_code unreadable;  // then it counts as data
    room.has_data |= volume.only.empty()
                         ? is_data(name)
                         : name == volume.only && fs::file_size(name, unreadable) > 0;
    return Status();
  }));
  return send_message(room);
}

// Gives root's files in a part of the volume to a user, unless that part has another owner. `order` is
// UID:GID and the part's path. The part's top comes last, so an interrupted run is repeated.
Status hand_over(const Volume& volume, const std::string& order) {
  uid_t uid = 0;
  gid_t gid = 0;
  const size_t dot = order.find('.');
  if (std::sscanf(order.c_str(), "%u:%u", &uid, &gid) != 2 || dot == order.npos)
    return fail(ErrorKind::invalid, "'" + order + "' isn't UID:GID and a path");
  const std::string part = order.substr(dot);
  const auto give = [&](const std::string& name) -> Status {
    const Descriptor file = volume.find(name, O_NOFOLLOW);
    if (!file && errno == ENOENT) return {};  // a container has just removed it
    return must(file ? fchownat(file.get(), "", uid, gid, AT_EMPTY_PATH) : -1, name);
  };
  const Descriptor found = volume.find(part, O_NOFOLLOW);
  struct stat whole {};
  struct stat top {};
  SKEP_TRY(must(fstat(volume.root.get(), &whole), "its owner"));
  SKEP_TRY(must(fstat(found.get(), &top), "its owner"));
  if (top.st_uid != 0) {
    // A service that mounts the whole volume may have come first.
    std::error_code unreadable;
    const bool is_unused =
        part != "." && top.st_uid == whole.st_uid && fs::is_empty(path_of(found), unreadable);
    return is_unused ? give(part) : Status();
  }
  SKEP_TRY(Scan().run(volume, {Detail::basic}, [&](const Entry& entry) {
    const bool is_given = entry.about.st_uid == 0 && is_within(entry.name, part);
    return is_given && entry.name != part ? give(entry.name) : Status();
  }));
  return give(part);
}

Status volume_job(const std::string& action, const std::string& folder, const std::string& id,
                  const std::string& part) {
  if (action == "mapped") return send_mapped();
  if (action == "locate") return send_location(folder);
  if (action == "create") {
    umask(022);
    std::error_code error;
    fs::create_directories(folder, error);
    return error ? fail(ErrorKind::invalid, folder + ": " + error.message()) : Status();
  }
  std::vector<std::string> interrupted;
  if (action == "recover") {
    SKEP_TRY_ASSIGN(interrupted, interrupted_copies(folder));
    if (interrupted.empty()) return {};  // the usual case, which must work before Linux 5.12 too
  }
  // Without this locale, libarchive marks UTF-8 file names as binary. Set it only for packing: when
  // unpacking with this locale, libarchive would apply Unicode normalisation to the names.
  const bool packs = action == "pack" || action == "capture";
  if (packs) std::setlocale(LC_CTYPE, "C.UTF-8");
  const bool reads = packs || action == "measure" || action == "check" || action == "look" ||
                     action == "upload" || action == "compare" || action == "stamp";
  Spool spool(action == "capture" ? id : "");
  Volume volume;
  if (part != ".") volume.only = part;
  SKEP_TRY_ASSIGN(volume.root, isolate(folder, reads ? Access::read : Access::write,
                                       part.empty() ? 0 : RESOLVE_NO_SYMLINKS));
  SKEP_TRY(enter_sandbox(volume.root));
  if (action == "pack") return pack(volume);
  if (action == "capture") return capture(volume, spool);
  if (action == "check") return check_stream();
  if (action == "stamp") return send_stamp(volume);
  if (action == "upload") return send_upload(volume, EditOrder::parse(id).part);
  if (action == "look") return look_at_folder(volume, id);
  if (action == "edit") return edit_folder(volume, EditOrder::parse(id));
  if (action == "compare") return compare_folder(volume, EditOrder::parse(id));
  if (action == "chown") return hand_over(volume, id);
  if (action == "measure")
    return Scan().run(volume, {Detail::basic}, [](const Entry&) { return Status(); });
  for (const std::string& other : interrupted) SKEP_TRY(tidy(other));
  if (action == "recover") return {};
  if (action == "tidy") return tidy(id).and_then([&] { return send_room(volume); });
  const Status replaced = replace_files(id, volume.only, [&](const Tree& staged) -> Status {
    SKEP_TRY_ASSIGN(const std::string upload, stage_archive(staged, action));
    return upload.empty() ? Status() : mark_upload(staged, upload, make_pulse());
  });
  const Status tidied = tidy(id);
  return replaced ? tidied : replaced;
}

}  // namespace

Status serve_daemon(const std::string& action, const std::string& folder, const std::string& id,
                    const std::string& part) {
  const Status done = volume_job(action, folder, id, part);
  return done ? send_message({Kind::done})
              : send_message({Kind::failed, done.error().kind}, done.error().message);
}

}  // namespace skep::archiver
