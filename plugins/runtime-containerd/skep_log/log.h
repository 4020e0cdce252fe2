/* Declarations shared by the parts of skep-log, the program that writes a container's log. main.c
 * reads the container's stdout and stderr. line.c encodes their lines as JSON. sink.c appends those
 * to a file that is rotated by size. children.c starts the optional processes that buffer or
 * forward output, and attach.c serves attached clients. Nothing here waits for a log server, and a
 * full disk loses lines rather than stopping the container.
 * SPDX-License-Identifier: Apache-2.0 */
#ifndef SKEP_LOG_H
#define SKEP_LOG_H

#include <poll.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

enum { fd_stdout = 3, fd_stderr = 4, fd_ready = 5 };

#define ATTRS_MAX_BYTES (128u << 10)

/* Longer lines are split; all but the last piece are "partial". */
#define LINE_MAX_BYTES (16u << 10)

/* A container's log file, which is rotated by size. */
struct sink {
  char directory[4000];
  int64_t max_bytes; /* 0: never rotated */
  int max_files;     /* the current one included; at least 1 */
  int fd;            /* -1 while it could not be opened */
  int64_t size;
  ino_t inode;
  int compress;      /* rotated files become NAME.gz */
  pid_t compressor;  /* the child that compresses; 0: none */
  const char* attrs; /* a JSON object for each record; empty: none */
};

/* Creates the directory and opens the file in it for appending. Returns 0, or -1 with errno. */
int sink_open(struct sink* sink);
/* If another program has truncated, renamed or removed the file, the next write opens it again. */
void sink_check(struct sink* sink);
/* Appends one record that is never split over two files. */
void sink_write(struct sink* sink, const char* record, size_t length);
/* Waits until the last rotated file is compressed. */
void sink_settle(struct sink* sink);
/* Opens another file in the directory. Returns as open(2). */
int sink_open_beside(const struct sink* sink, const char* name, int flags);

/* The unfinished line of the container's stdout or stderr. */
struct line {
  const char* stream; /* "stdout" or "stderr" */
  size_t length;
  char bytes[LINE_MAX_BYTES];
};

/* Consumes raw bytes and writes every complete line. */
void line_feed(struct line* line, struct sink* sink, const char* bytes, size_t length);
/* Writes the unfinished line, if any, as a "partial" piece. */
void line_split(struct line* line, struct sink* sink);
/* Writes what is left when the stream has ended. */
void line_end(struct line* line, struct sink* sink);

/* Puts a child and a buffer of `bytes` between the container and each of the two pipes. The child
 * drops output when a buffer is full, and says so in the stream. Returns 0, or -1 with errno. */
int relay_start(int64_t bytes);

/* The child that sends the file's lines to a log server. */
struct forwarder {
  const char* program;
  pid_t pid;       /* 0: none is wanted; -1: the fork failed */
  int wake;        /* the pipe to its stdin, while pid > 0; polls as an error once it has ended */
  int pause_s;     /* between its fork and its start; 0 for the first one */
  time_t forked_s; /* on the monotonic clock */
};

/* Starts `program`. A failure shows in the next forwarder_wake(). */
void forwarder_start(struct forwarder* forwarder, const char* program, const struct sink* sink);
/* Tells the forwarder that the file has grown. If it is gone, writes that into the file "problem",
 * and starts it again after a pause. */
void forwarder_wake(struct forwarder* forwarder, const struct sink* sink);
/* Gives the forwarder a short time to send its remaining lines. By default it is killed when this
 * process exits. */
void forwarder_end(struct forwarder* forwarder);

enum { clients_max = 64 }; /* above skepd's own limit on attached clients */

struct clients {
  int listener; /* -1: none */
  int count;
  int fd[clients_max];
  int ending[clients_max];
};

enum clients_state { clients_ready, clients_ending, clients_full };

/* Listens on DIRECTORY/output. After a failure there is no socket, which the driver reports. */
void clients_listen(struct clients* clients, const char* directory);
/* Fills 1 + count entries for poll(2). No output may be read while the result is clients_full. */
enum clients_state clients_watch(const struct clients* clients, struct pollfd* polled);
/* Accepts and drops clients, after poll(2) on the entries that clients_watch() has filled. */
void clients_update(struct clients* clients, const struct pollfd* polled);
void clients_send(struct clients* clients, const char* packet, size_t length);
void clients_close_ending(struct clients* clients);
void clients_end(struct clients* clients);

#endif
