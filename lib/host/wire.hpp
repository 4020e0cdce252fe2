// The protocol between a host (such as skepd) and the helper process that runs one of its drivers.
// A frame has a fixed-size head and a body of up to three strings.
//
// Both ends are built from the same source and use the same version, which the first frame states.
// Integers are in native byte order. The head gives the body's length and where its strings begin;
// JSON is sent unchanged. No input is trusted: the receiver closes the connection if a frame is too
// long for its type, points beyond its end, or comes from the wrong side. `number` is a call's id.
//
//   host                                     helper
//   hello   (limits, identity, ...)    ->
//                                      <-    ready (the driver's operations) | refused (why)
//   call    number, deadline, request  ->
//                                      <-    item number, document    zero or more, for a stream
//   taken   number, count              ->    (acknowledges `count` items)
//                                      <-    reply number, status, reply, error
//   cancel  number, log_level, end     ->
//                                      <-    log, metric, violation   at any time
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <sys/uio.h>

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "lib/host/instance.hpp"
#include "lib/host/note.hpp"

namespace skep::host {

inline constexpr uint32_t kWireVersion = 1;

enum class FrameKind : uint16_t {
  hello = 1,
  call = 2,       // first: interface, second: key, rest: request; code: offset; value: deadline
  cancel = 3,     // number
  taken = 4,      // number; value: items read since the last such frame
  log_level = 5,  // code
  end = 6,
  // The frames below are sent by the driver's helper process, and those above by its parent.
  ready = 16,
  refused = 17,    // code: ErrorKind; rest: message
  reply = 20,      // number; code: status; second: reply; rest: error
  item = 21,       // number; rest: document
  log = 22,        // number; code: level; rest: message
  metric = 23,     // code: 1 sets a gauge, 0 adds; value; rest: name
  violation = 24,  // number; code: Violation; rest: description
};

struct FrameHead {
  uint32_t size = 0;  // of the body, bytes
  FrameKind kind = FrameKind::hello;
  uint16_t first = 0;   // length of the body's first text
  uint32_t second = 0;  // length of the second; the rest of the body is the third
  int32_t code = 0;
  uint64_t number = 0;
  int64_t value = 0;
};
static_assert(sizeof(FrameHead) == 32);

// A received frame. Its strings are borrowed from the reader.
struct Frame {
  FrameHead head;
  std::string_view first;
  std::string_view second;
  std::string_view rest;
};

// The sender of a frame: the parent process (host), or the helper process that runs the driver.
enum class Side : uint8_t { host, helper };

// Whether a frame with this head may come from `sender`.
bool is_sound(const FrameHead& head, Side sender);

// Splits the bytes from a stream socket into frames.
class FrameReader {
 public:
  explicit FrameReader(Side sender);

  // The buffer to receive into; never empty. Invalidates frames returned earlier.
  std::span<char> room();
  void received(size_t count) { end_ += count; }

  enum class Next : uint8_t { frame, more, broken };
  // Parses the next frame into `frame`, which is valid until room() is called. Returns Next::more
  // if the frame is incomplete, and Next::broken if it is invalid.
  Next next(Frame& frame);
  // Wipes a frame's body, which may hold secrets. The frame must still be valid.
  void forget(const Frame& frame);

 private:
  size_t wanted() const;  // bytes of the frame at the front, as far as known

  const Side sender_;
  std::unique_ptr<char[]> buffer_;
  size_t capacity_ = 0;
  size_t begin_ = 0;
  size_t end_ = 0;
};

// An outgoing frame, as borrowed pieces. Sending can stop at any point and resume later.
class FramePieces {
 public:
  // Prepares to send a frame: `head`, then the three strings. Sets the header's length fields.
  FramePieces(FrameHead head, std::string_view first, std::string_view second,
              std::string_view rest);
  FramePieces(const FramePieces&) = delete;
  FramePieces& operator=(const FramePieces&) = delete;

  enum class Sent : uint8_t { all, part, gone };
  // Sends as much as `socket` accepts without blocking. `gone` means that the socket has failed
  // permanently.
  Sent send_some(int socket);
  // The bytes not yet sent.
  std::string left() const;
  size_t size() const { return left_; }

 private:
  FrameHead head_;
  std::array<iovec, 4> pieces_{};
  size_t left_ = 0;  // bytes
};

// The first frame: everything that the helper process needs before it loads the driver's library.
struct Hello {
  std::string name;
  std::string path;  // of the library, for messages
  std::string cgroup;
  bool load_path = false;  // map `path` itself, not descriptor 4
  bool core_dump = false;
  int64_t memory_bytes = 0;
  int64_t open_files = 0;
  int32_t log_level = SKEP_LOG_INFO;
  HostShape shape;
  PluginIdentity identity;

  bool operator==(const Hello& other) const;
};
std::string to_body(const Hello& hello);
// Decodes `body` into `hello`. Returns false if it is malformed or its wire version isn't ours.
bool from_body(std::string_view body, Hello& hello);

// The reply to Hello: what the driver implements.
struct Ready {
  uint32_t flags = 0;
  std::string config_schema;
  std::string options_schema;
  std::vector<const Operation*> present;
};
std::string to_body(const Ready& ready);
bool from_body(std::string_view body, Ready& ready);

}  // namespace skep::host
