/* Declarations shared by the three parts of skep-log. main.c reads the two pipes. line.c splits
 * each stream into lines and encodes them as JSON objects. sink.c appends them to a file that is
 * rotated by size. Nothing waits for anything but the pipes, and a full disk loses lines rather
 * than stopping the container.
 * SPDX-License-Identifier: Apache-2.0 */
#ifndef SKEP_LOG_H
#define SKEP_LOG_H

#include <stddef.h>
#include <stdint.h>

#define LINE_MAX_BYTES \
  (16u << 10) /* longer lines are split; all but the last piece are "partial" */

/* The rotated file. */
struct sink {
  char directory[4000];
  int64_t max_bytes; /* 0: never rotated */
  int max_files;     /* the current one included; at least 1 */
  int fd;            /* -1 while it could not be opened */
  int64_t size;
};

/* Creates the directory and opens the file in it for appending. Returns 0, or -1 with errno. */
int sink_open(struct sink* sink);
/* Appends one record that is never split over two files. */
void sink_write(struct sink* sink, const char* record, size_t length);

/* One of the container's two outputs. */
struct line {
  const char* stream; /* "stdout" or "stderr" */
  size_t length;
  char bytes[LINE_MAX_BYTES];
};

/* Consumes raw bytes and writes every complete line. */
void line_feed(struct line* line, struct sink* sink, const char* bytes, size_t length);
/* Writes the begun line, if any, as a "partial" piece. */
void line_split(struct line* line, struct sink* sink);
/* Writes what is left when the stream has ended. */
void line_end(struct line* line, struct sink* sink);

#endif
