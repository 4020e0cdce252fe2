// Demultiplexes the logs and exec stream: 8-byte headers (stream, length), each followed by a
// payload.
//
// Input may be split anywhere. Payloads are delivered whole or in pieces, but never mixed.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "core/base/result.hpp"

namespace skep::cli {

enum class OutputStream : uint8_t { standard_input = 0, standard_output = 1, standard_error = 2 };

class FramedStream {
 public:
  using Sink = std::function<void(OutputStream stream, std::string_view payload)>;

  // Fails if the stream is malformed or carries a daemon error (stream 3).
  Status feed(std::string_view bytes, const Sink& sink);

  // Whether the last byte fed ended a frame.
  bool at_boundary() const { return header_bytes_ == 0 && payload_left_ == 0; }

 private:
  std::array<unsigned char, 8> header_{};
  size_t header_bytes_ = 0;
  uint32_t payload_left_ = 0;
  std::string system_error_;
};

}  // namespace skep::cli
