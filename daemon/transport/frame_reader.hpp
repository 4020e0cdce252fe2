// Converts between bytes and frames. This is the first code to see a peer's input.
//
// It accepts input in pieces of any size and yields whole frames. The length is checked as soon as
// its four bytes arrive, so it buffers at most one maximum-size frame plus one piece. After an
// error it yields nothing more, since the next frame can't be located. It uses no socket, so the
// fuzzer can drive it just as the connection does.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "core/base/result.hpp"
#include "daemon/transport/frame.pb.h"

namespace skep::transport {

// The protocol this build speaks; peers one version up or down are accepted.
inline constexpr uint32_t kProtocolVersion = 1;
constexpr bool version_accepted(uint32_t theirs) {
  return theirs + 1 >= kProtocolVersion && theirs <= kProtocolVersion + 1;
}

inline constexpr size_t kFrameLengthBytes = 4;
// Space for the envelope fields around the largest payload of any method.
inline constexpr uint32_t kFrameEnvelopeBytes = 1024;
inline constexpr uint32_t kFrameBytesMax = 4 * 1024 * 1024 + kFrameEnvelopeBytes;
// The frame size limit, in both directions, for a peer without a certificate.
inline constexpr uint32_t kAnonymousFrameBytesMax = 64 * 1024 + kFrameEnvelopeBytes;

class FrameReader {
 public:
  // frame_bytes_max is the largest accepted frame, excluding the length prefix.
  explicit FrameReader(uint32_t frame_bytes_max) : frame_bytes_max_(frame_bytes_max) {}

  void feed(std::string_view bytes) { buffer_.append(bytes); }
  // The next whole frame, or nullopt if more bytes are needed. Errors: too_large for a frame over
  // the limit; invalid if it is malformed or has no kind.
  Result<std::optional<rpc::Frame>> next();
  // True between the first byte of a frame and its last.
  bool in_frame() const { return buffer_.size() > consumed_; }

 private:
  void compact();

  uint32_t frame_bytes_max_;
  std::string buffer_;
  size_t consumed_ = 0;
  std::optional<Error> broken_;
};

// Serialises the frame with its length prefix.
std::string frame_bytes(const rpc::Frame& frame);

void encode_failure(const Error& error, rpc::Failure* to);
Error decode_failure(const rpc::Failure& from);

}  // namespace skep::transport
