// Multiplexes two output streams on one connection, with an eight-byte header before each chunk.
//
// Byte 0 is the stream (1 stdout, 2 stderr), and bytes 4 to 7 are the big-endian length. With a
// terminal there is one stream and no header.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <string_view>

namespace skep::api {

inline constexpr char kMultiplexed[] = "application/vnd.docker.multiplexed-stream";
inline constexpr char kRawStream[] = "application/vnd.docker.raw-stream";

inline std::string framed(bool is_stderr, std::string_view bytes) {
  const size_t size = bytes.size();
  std::string frame(8, '\0');
  frame[0] = is_stderr ? 2 : 1;
  for (int i = 0; i < 4; ++i) frame[4 + i] = static_cast<char>((size >> (24 - 8 * i)) & 0xff);
  return frame.append(bytes);
}

// The daemon's own error, on stream 3. The client prints `message` and fails.
inline std::string error_frame(std::string_view message) {
  std::string frame = framed(/*is_stderr=*/true, message);
  frame[0] = 3;
  return frame;
}

}  // namespace skep::api
