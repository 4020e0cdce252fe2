// Splits Docker's multiplexed stream, as used by logs and exec, into stdout and stderr. Each frame
// is an 8-byte header (stream id, length) followed by a payload.
//
// Input may be split anywhere. A payload may be delivered in pieces; a piece never spans frames.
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

  // Parses `bytes` and passes the payloads to `sink`. Fails if the input is malformed, or carries
  // an error message from the daemon (stream id 3).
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
