// The messages of protocol.hpp, and the zstd stream that they carry.
//
// libarchive's own zstd filter isn't used. It writes no checksum, and stops reading at the tar's
// end, before the checksum. So damage would go unnoticed.
//
// A stream ends with the digest of its files, in a skippable frame, which other programs ignore.
// All calls block. One thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <zstd.h>

#include <memory>
#include <string>
#include <string_view>

#include "sdk/archive/protocol.hpp"

namespace skep::archiver {

// Both functions fail with `cancelled` if skepd has gone.
Status send_message(Head head, std::string_view payload = {});
Result<std::string> receive_message(Kind wanted);

// Compresses into `data` messages.
class Compressor {
 public:
  Compressor();
  Status write(std::string_view bytes) { return compress(bytes, ZSTD_e_continue); }
  // Ends the stream with the digest. Without this call, every reader sees a truncated stream.
  Status finish(uint64_t digest);

 private:
  Status compress(std::string_view bytes, ZSTD_EndDirective step);

  std::unique_ptr<ZSTD_CCtx, decltype(&ZSTD_freeCCtx)> zstd_{ZSTD_createCCtx(), &ZSTD_freeCCtx};
  std::string output_ = std::string(kPayloadBytesMax, '\0');
};

// Decompresses `data` messages.
class Decompressor {
 public:
  // The next bytes, valid until the next call; none at the end. Errors: invalid for a bad stream.
  Result<std::string_view> read();
  // Requires: read() has reached the end.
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
inline tl::unexpected<Error> truncated() {
  return fail(ErrorKind::invalid, "the archive is truncated");
}

}  // namespace skep::archiver
