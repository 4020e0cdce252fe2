// `skep cp`: copies a file or a folder into or out of a container, as a tar that is streamed.
//
// As with `docker cp`, the copy goes into the destination if that is a folder, and otherwise takes its
// name. A source that ends in "/." stands for the folder's contents. The tar from a container is hostile:
// only files, folders and links are made, below the destination, and no link is followed.
// SPDX-License-Identifier: Apache-2.0
#include <archive.h>
#include <archive_entry.h>
#include <sys/socket.h>
#include <unistd.h>

#include <atomic>
#include <filesystem>
#include <nlohmann/json.hpp>
#include <thread>

#include "cli/commands/commands.hpp"
#include "cli/output/copy_bar.hpp"
#include "core/base/base64.hpp"
#include "core/base/printable.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/json.hpp"
#include "sdk/os/platform.hpp"
#include "sdk/os/sockets.hpp"

namespace skep::cli {
namespace {

namespace fs = std::filesystem;
using OwnedArchive = std::unique_ptr<archive, decltype(&archive_free)>;

// One argument of the command.
struct CopyEnd {
  std::string container;  // empty: this computer
  std::string path;

  static CopyEnd parse(const std::string& text) {
    const size_t colon = text.find(':');
    if (colon == text.npos || text.starts_with('/') || text.starts_with('.')) return {"", text};
    return {text.substr(0, colon), text.substr(colon + 1)};
  }
  // The last part of the path; "." for a folder's contents.
  std::string name() const {
    const fs::path own = fs::path(path).filename();
    return own.empty() ? fs::path(path).parent_path().filename() : own;
  }
  std::string archive_at(const std::string& where) const {
    return "/containers/" + url_escape(container) + "/archive?path=" + url_escape(where);
  }
};

Status archive_status(archive* handle, la_ssize_t result) {
  if (result >= ARCHIVE_WARN && result != ARCHIVE_RETRY) return {};
  const char* text = archive_error_string(handle);
  return fail(ErrorKind::invalid, model::printable(text ? text : "the archive is damaged"));
}

// Passes all entries from `reader` to `writer`, with the names that `rename` gives them.
Status pass_entries(archive* reader, archive* writer,
                    const std::function<std::string(std::string)>& rename) {
  std::string buffer(128 << 10, '\0');
  for (archive_entry* entry = nullptr;;) {
    const int next = archive_read_next_header(reader, &entry);
    if (next == ARCHIVE_EOF) return archive_status(writer, archive_write_close(writer));
    SKEP_TRY(archive_status(reader, next));
    const mode_t type = archive_entry_filetype(entry);
    const char *name = archive_entry_pathname(entry), *earlier = archive_entry_hardlink(entry);
    if (!name || (!earlier && type != AE_IFREG && type != AE_IFDIR && type != AE_IFLNK)) continue;
    if (archive_format(reader) == 0 && type == AE_IFDIR) archive_read_disk_descend(reader);
    if (earlier) archive_entry_copy_hardlink(entry, rename(earlier).c_str());
    archive_entry_copy_pathname(entry, rename(name).c_str());
    SKEP_TRY(archive_status(writer, archive_write_header(writer, entry)));
    while (type == AE_IFREG) {
      const la_ssize_t size = archive_read_data(reader, buffer.data(), buffer.size());
      SKEP_TRY(archive_status(reader, size < 0 ? ARCHIVE_FATAL : 0));
      if (size == 0) break;
      const la_ssize_t written =
          archive_write_data(writer, buffer.data(), static_cast<size_t>(size));
      SKEP_TRY(archive_status(writer, written < 0 ? ARCHIVE_FATAL : 0));
    }
  }
}

// After an error, `writer` doesn't fill up the file that it has begun.
Status copy_entries(archive* reader, archive* writer,
                    const std::function<std::string(std::string)>& rename) {
  const Status passed = pass_entries(reader, writer, rename);
  if (!passed) archive_write_fail(writer);
  return passed;
}

// Runs `produce` and `consume` at once, each with its end of a socket. An error of `produce` comes first, unless the
// other has left before.
Status pipe_through(const std::function<Status(int)>& produce,
                    const std::function<Status(int)>& consume) {
  constexpr int kBufferBytes = 1 << 20;
  SKEP_TRY_ASSIGN(os::SocketPair ends, os::socket_pair(SOCK_STREAM));
  ::setsockopt(ends.theirs.get(), SOL_SOCKET, SO_SNDBUF, &kBufferBytes,
               sizeof kBufferBytes);  // a failure costs only speed
  std::atomic<bool> has_left = false;
  Status produced;
  std::thread producer([&] {
    const Status own = produce(ends.theirs.get());
    if (!has_left) produced = own;
    ends.theirs.reset();
  });
  const Status consumed = consume(ends.ours.get());
  has_left = true;
  ends.ours.reset();
  producer.join();
  return produced ? consumed : produced;
}

bool send_all(int socket, std::string_view bytes) {
  for (ssize_t sent = 0; !bytes.empty(); bytes.remove_prefix(static_cast<size_t>(sent))) {
    if ((sent = ::send(socket, bytes.data(), bytes.size(), MSG_NOSIGNAL)) < 0) return false;
  }
  return true;
}

Status copy_out(const Daemon& daemon, const CopyEnd& from, const std::string& to) {
  std::error_code error;
  fs::path top = fs::weakly_canonical(fs::absolute(to, error), error);
  if (fs::is_directory(top, error)) {
    if (!model::is_among(from.name(), ". ..")) top /= from.name();
  } else if (to.ends_with('/') || !fs::is_directory(top.parent_path(), error)) {
    return fail(ErrorKind::not_found, "the folder of " + to + " doesn't exist; create it first");
  }
  const auto download = [&](int tar) {
    CopyBar bar("Receiving", 0);
    uint64_t received = 0;
    return daemon.stream(from.archive_at(from.path), [&](std::string_view bytes) {
      bar(received += bytes.size());
      return send_all(tar, bytes);
    });
  };
  return pipe_through(download, [&](int tar) -> Status {
    const OwnedArchive reader(archive_read_new(), &archive_free),
        writer(archive_write_disk_new(), &archive_free);
    archive_read_support_format_tar(reader.get());
    SKEP_TRY(archive_status(reader.get(), archive_read_open_fd(reader.get(), tar, kPieceBytes)));
    // A file is replaced only once its successor is whole.
    archive_write_disk_set_options(
        writer.get(), ARCHIVE_EXTRACT_TIME | ARCHIVE_EXTRACT_SAFE_WRITES |
                          ARCHIVE_EXTRACT_SECURE_SYMLINKS | ARCHIVE_EXTRACT_SECURE_NODOTDOT);
    SKEP_TRY(copy_entries(reader.get(), writer.get(), [&](const std::string& name) {
      return top.string() + name.substr(std::min(name.find('/'), name.size()));
    }));
    // A tar that is cut off between two files looks whole, so the download must have its say.
    for (char rest[1024]; ::read(tar, rest, sizeof rest) > 0;) continue;
    return {};
  });
}

Status copy_in(const Daemon& daemon, const CopyEnd& from, const CopyEnd& to) {
  constexpr int64_t kFolderBit = int64_t{1} << 31;  // of Go's file mode
  const Result<Response> found = daemon.call(Method::head, to.archive_at(to.path + "/."));
  const std::string about =
      found ? std::string(found->header("X-Docker-Container-Path-Stat").value_or("")) : "";
  const bool is_into =
      to.path.ends_with('/') ||
      (integer_at(parse_json<Json>(model::from_base64(about).value_or("")), "/mode") &
       kFolderBit) != 0;
  const OwnedArchive reader(archive_read_disk_new(), &archive_free);
  archive_read_disk_set_behavior(reader.get(), ARCHIVE_READDISK_NO_XATTR | ARCHIVE_READDISK_NO_ACL |
                                                   ARCHIVE_READDISK_NO_FFLAGS |
                                                   ARCHIVE_READDISK_NO_SPARSE);
  SKEP_TRY(archive_status(reader.get(), archive_read_disk_open(reader.get(), from.path.c_str())));
  const auto pack = [&](int tar) -> Status {
    const OwnedArchive writer(archive_write_new(), &archive_free);
    const auto send = [](archive*, void* socket, const void* bytes, size_t size) -> la_ssize_t {
      return send_all(*static_cast<int*>(socket), {static_cast<const char*>(bytes), size})
                 ? static_cast<la_ssize_t>(size)
                 : -1;
    };
    archive_write_set_format_gnutar(writer.get());
    archive_write_set_bytes_per_block(writer.get(), kPieceBytes);
    archive_write_set_bytes_in_last_block(writer.get(), 1);
    SKEP_TRY(archive_status(writer.get(),
                            archive_write_open(writer.get(), &tar, nullptr, send, nullptr)));
    return copy_entries(reader.get(), writer.get(), [&](const std::string& name) {
      const std::string rest = name.substr(std::min(from.path.size(), name.size()));
      return (is_into ? from.name() : to.name()) +
             (rest.empty() || rest.starts_with('/') ? "" : "/") + rest;
    });
  };
  const std::string folder = is_into ? to.path : fs::path("/" + to.path).parent_path().string();
  return pipe_through(pack, [&](int tar) {
    return daemon.upload_file(to.archive_at(folder) + "&noOverwriteDirNonDir=1", tar, Method::put)
        .map([](const Json&) {});
  });
}

}  // namespace

void add_copy_command(Command parent, const Daemon& daemon) {
  parent
      .command("cp", "Copy files between this computer and CONTAINER:PATH or SERVICE:PATH",
               "SOURCE DESTINATION")
      .run([&daemon](const Strings& arguments) -> Result<int> {
        const CopyEnd from = CopyEnd::parse(arguments[0]), to = CopyEnd::parse(arguments[1]);
        if (from.container.empty() == to.container.empty() || from.path.empty() || to.path.empty())
          return fail(ErrorKind::invalid,
                      "name one path of this computer, and one as CONTAINER:PATH");
        if (from.path == "-" || to.path == "-")
          return fail(ErrorKind::unimplemented, "a tar stream is not implemented; use `docker cp`");
        SKEP_TRY(to.container.empty() ? copy_out(daemon, from, to.path)
                                      : copy_in(daemon, from, to));
        return 0;
      });
}

}  // namespace skep::cli
