// Sends and receives the messages on the socket to skepd, and compresses their data with zstd.
//
// Compression has its own threads, so it overlaps with reading the disk and with sending.
// SPDX-License-Identifier: Apache-2.0
#include "sdk/archive/streams.hpp"

#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>

namespace skep::archiver {
namespace {

// The fastest level, because the volume's users wait during a copy. At zstd's default of 3,
// compression is half of a move's work.
constexpr int kLevel = 1;
constexpr int kThreads = 2;
constexpr int kJobBytes = 1 << 20;  // zstd buffers about ten jobs, by default of 8 MB each
constexpr size_t kDigestFrameBytes = 16;

// The magic number of a skippable frame, its length and the digest, all little-endian.
std::string digest_frame(uint64_t digest) {
  std::string frame("\x5b\x2a\x4d\x18\x08\0\0\0", 8);
  for (; frame.size() < kDigestFrameBytes; digest >>= 8) frame += static_cast<char>(digest);
  return frame;
}

// Repeats `call`, which is send() or recv(), until all bytes have passed.
template <class Call, class Byte>
Status pass_all(Call call, Byte* bytes, size_t size) {
  for (size_t done = 0; done < size;) {
    const ssize_t count = call(STDIN_FILENO, bytes + done, size - done, MSG_NOSIGNAL);
    if (count <= 0) return fail(ErrorKind::cancelled, "skepd has gone");
    done += static_cast<size_t>(count);
  }
  return {};
}

}  // namespace

Status send_message(Head head, std::string_view payload) {
  head.size = static_cast<uint32_t>(std::min<size_t>(payload.size(), kPayloadBytesMax));
  SKEP_TRY(pass_all(&send, reinterpret_cast<const char*>(&head), sizeof head));
  return pass_all(&send, payload.data(), head.size);
}

Result<std::string> receive_message(Kind wanted) {
  Head head;
  SKEP_TRY(pass_all(&recv, reinterpret_cast<char*>(&head), sizeof head));
  SKEP_ASSERT(head.kind == wanted, "skepd follows the protocol");
  std::string payload(head.size, '\0');
  SKEP_TRY(pass_all(&recv, payload.data(), payload.size()));
  return payload;
}

Compressor::Compressor() {
  ZSTD_CCtx_setParameter(zstd_.get(), ZSTD_c_compressionLevel, kLevel);
  ZSTD_CCtx_setParameter(zstd_.get(), ZSTD_c_checksumFlag, 1);
  // A zstd built without threads refuses these two settings, and is then only slower.
  ZSTD_CCtx_setParameter(zstd_.get(), ZSTD_c_nbWorkers, kThreads);
  ZSTD_CCtx_setParameter(zstd_.get(), ZSTD_c_jobSize, kJobBytes);
}

Status Compressor::compress(std::string_view bytes, ZSTD_EndDirective step) {
  ZSTD_inBuffer in{bytes.data(), bytes.size(), 0};
  while (true) {
    ZSTD_outBuffer out{output_.data(), output_.size(), 0};
    const size_t left = ZSTD_compressStream2(zstd_.get(), &out, &in, step);
    if (ZSTD_isError(left)) return fail(ErrorKind::internal, ZSTD_getErrorName(left));
    if (out.pos > 0) SKEP_TRY(send_message({Kind::data}, {output_.data(), out.pos}));
    if (step == ZSTD_e_end ? left == 0 : in.pos == in.size) return {};
  }
}

Status Compressor::finish(uint64_t digest) {
  SKEP_TRY(compress({}, ZSTD_e_end));
  return send_message({Kind::data}, digest_frame(digest));
}

Result<std::string_view> Decompressor::read() {
  ZSTD_outBuffer out{output_.data(), output_.size(), 0};
  while (out.pos == 0) {
    // zstd leaves a frame's last byte unread until it has handed out all of the frame.
    if (unread_.pos == unread_.size) {
      SKEP_TRY_ASSIGN(input_, receive_message(Kind::data));
      if (input_.empty() && !frame_ended_) return truncated();
      if (input_.empty()) break;
      unread_ = {input_.data(), input_.size(), 0};
      tail_.append(input_, input_.size() - std::min(input_.size(), kDigestFrameBytes));
      tail_.erase(0, tail_.size() - std::min(tail_.size(), kDigestFrameBytes));
    }
    const size_t left = ZSTD_decompressStream(zstd_.get(), &out, &unread_);
    if (ZSTD_isError(left)) {
      return fail(ErrorKind::invalid, "the archive is damaged, or isn't compressed with zstd: " +
                                          std::string(ZSTD_getErrorName(left)));
    }
    frame_ended_ = left == 0;
  }
  return std::string_view(output_.data(), out.pos);
}

bool Decompressor::ends_with_digest(uint64_t digest) const {
  return tail_ == digest_frame(digest);
}

}  // namespace skep::archiver
