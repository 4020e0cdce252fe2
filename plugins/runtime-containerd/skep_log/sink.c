/* Writes and rotates a container's log file. As in Docker, it is named after the container's id:
 * ID/ID-json.log is the current file, ID-json.log.1 the previous one, and so on up to max_files -
 * 1; older ones are dropped. A reader that follows the current file sees its inode change. Each
 * record is written immediately with one write(2). A record that can't be written (disk full,
 * directory gone) is dropped, and the file is reopened before the next.
 *
 * A child process compresses a rotated file to ID-json.log.1.gz. The copy keeps the original's
 * modification time, by which readers recognise it. If compression fails, the file stays as it is.
 * SPDX-License-Identifier: Apache-2.0 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>
#include <zlib.h>

#include "log.h"

enum { path_max = 4200 };

static void path_of(const struct sink* sink, int number, const char* ending, char* path,
                    size_t size) {
  const char* slash = strrchr(sink->directory, '/');
  const char* id = slash ? slash + 1 : sink->directory;
  if (number == 0) {
    snprintf(path, size, "%s/%.64s-json.log", sink->directory, id);
  } else {
    snprintf(path, size, "%s/%.64s-json.log.%d%s", sink->directory, id, number, ending);
  }
}

/* A power loss can leave half a record and zero bytes. Without a newline after them, they would
 * spoil the next record. */
static void end_torn_record(struct sink* sink) {
  char last = 0;
  if (pread(sink->fd, &last, 1, (off_t)sink->size - 1) != 1 || last == '\n') return;
  if (write(sink->fd, "\n", 1) == 1) ++sink->size;
}

static int open_current(struct sink* sink) {
  char path[path_max];
  path_of(sink, 0, "", path, sizeof path);
  sink->fd = open(path, O_RDWR | O_APPEND | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0640);
  struct stat about;
  if (sink->fd < 0 || fstat(sink->fd, &about) != 0) return -1;
  sink->size = (int64_t)about.st_size;
  sink->inode = about.st_ino;
  end_torn_record(sink);
  return 0;
}

void sink_check(struct sink* sink) {
  if (sink->fd < 0) return;
  char path[path_max];
  path_of(sink, 0, "", path, sizeof path);
  struct stat about;
  if (lstat(path, &about) == 0 && about.st_ino == sink->inode && about.st_size == sink->size)
    return;
  close(sink->fd);
  sink->fd = -1;
}

int sink_open(struct sink* sink) {
  if (mkdir(sink->directory, 0750) != 0 && errno != EEXIST) return -1;
  return open_current(sink);
}

int sink_open_beside(const struct sink* sink, const char* name, int flags) {
  char path[path_max];
  snprintf(path, sizeof path, "%s/%.64s", sink->directory, name);
  return open(path, flags | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK, 0640);
}

static void compress_newest(const struct sink* sink) {
  static char chunk[64 << 10];
  char plain[path_max];
  char packed[path_max];
  char draft[path_max];
  path_of(sink, 1, "", plain, sizeof plain);
  path_of(sink, 1, ".gz", packed, sizeof packed);
  snprintf(draft, sizeof draft, "%s/compressing", sink->directory);
  struct stat about;
  const int in = open(plain, O_RDONLY | O_NOFOLLOW);
  if (in < 0 || fstat(in, &about) != 0) return;
  const int file = sink_open_beside(sink, "compressing", O_WRONLY | O_CREAT | O_TRUNC);
  gzFile out = gzdopen(dup(file), "wb1");
  if (out == NULL) return;
  ssize_t got = 0;
  do {
    got = read(in, chunk, sizeof chunk);
  } while (got > 0 && gzwrite(out, chunk, (unsigned)got) == got);
  const struct timespec times[2] = {about.st_atim, about.st_mtim};
  /* The copy must be on the disk before the original goes. */
  const int done = gzclose(out) == Z_OK && got == 0 && fdatasync(file) == 0 &&
                   utimensat(AT_FDCWD, draft, times, 0) == 0 && rename(draft, packed) == 0;
  unlink(done ? plain : draft);
}

void sink_settle(struct sink* sink) {
  if (sink->compressor > 0) waitpid(sink->compressor, NULL, 0);
  sink->compressor = 0;
}

static void rotate(struct sink* sink) {
  static const char* const endings[] = {"", ".gz"};
  char from[path_max];
  char to[path_max];
  /* Set an exact modification time: the kernel's own timestamps are too coarse to tell two files
   * apart. */
  struct timespec times[2] = {{.tv_nsec = UTIME_OMIT}};
  clock_gettime(CLOCK_REALTIME, &times[1]);
  futimens(sink->fd, times);
  close(sink->fd);
  sink->fd = -1;
  sink_settle(sink);
  for (int number = sink->max_files - 1; number >= 0; --number) {
    for (int i = 0; i <= (sink->compress && number > 0); ++i) {
      path_of(sink, number, endings[i], from, sizeof from);
      path_of(sink, number + 1, endings[i], to, sizeof to);
      /* Not an error if missing: the files accumulate over time. */
      if (number == sink->max_files - 1) {
        unlink(from);
      } else {
        rename(from, to);
      }
    }
  }
  if (!sink->compress || sink->max_files < 2 || (sink->compressor = fork()) != 0) return;
  compress_newest(sink);
  _exit(0);
}

void sink_write(struct sink* sink, const char* record, size_t length) {
  if (sink->fd >= 0 && sink->max_bytes > 0 && sink->size > 0 &&
      sink->size + (int64_t)length > sink->max_bytes) {
    rotate(sink);
  }
  if (sink->fd < 0 && sink_open(sink) != 0) return;
  size_t done = 0;
  while (done < length) {
    const ssize_t written = write(sink->fd, record + done, length - done);
    if (written < 0 && errno == EINTR) continue;
    if (written <= 0) {
      /* A partial record would corrupt the next one: truncate it. */
      if (done > 0 && ftruncate(sink->fd, (off_t)sink->size) != 0) close(sink->fd), sink->fd = -1;
      return;
    }
    done += (size_t)written;
  }
  sink->size += (int64_t)length;
}
