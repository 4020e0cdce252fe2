// Encodes and decodes the log lines that nodes send to a manager. A manager doesn't trust a node,
// so the decoder checks sizes and kinds.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/logs/task_line.hpp"

#include <utility>

namespace skep::api {
namespace {

constexpr size_t kTaskLineHeaderBytes = 33;
constexpr uint64_t kTaskLineBytesMax = 4 << 20;  // twice what log_reader.hpp delivers at once

void put_big_endian(uint64_t number, int size, std::string* bytes) {
  while (size-- > 0) bytes->push_back(static_cast<char>((number >> (8 * size)) & 0xff));
}

uint64_t take_big_endian(size_t size, std::string_view* bytes) {
  uint64_t number = 0;
  for (const unsigned char byte : bytes->substr(0, size)) number = (number << 8) | byte;
  bytes->remove_prefix(size);
  return number;
}

}  // namespace

void encode_task_line(const TaskLine& line, std::string* bytes) {
  put_big_endian(static_cast<uint64_t>(line.kind), 1, bytes);
  put_big_endian(static_cast<uint64_t>(line.time.unix_ns), 8, bytes);
  put_big_endian(line.task.bits.high, 8, bytes);
  put_big_endian(line.task.bits.low, 8, bytes);
  put_big_endian(line.details.size(), 4, bytes);
  put_big_endian(line.text.size(), 4, bytes);
  bytes->append(line.details).append(line.text);
}

void TaskLineDecoder::feed(std::string_view piece) {
  bytes_.erase(0, std::exchange(taken_, 0));
  bytes_.append(piece);
}

Result<std::optional<TaskLine>> TaskLineDecoder::next() {
  std::string_view rest = std::string_view(bytes_).substr(taken_);
  if (rest.size() < kTaskLineHeaderBytes) return std::optional<TaskLine>();
  TaskLine line;
  line.kind = static_cast<TaskLine::Kind>(take_big_endian(1, &rest));
  line.time.unix_ns = static_cast<int64_t>(take_big_endian(8, &rest));
  line.task.bits.high = take_big_endian(8, &rest);
  line.task.bits.low = take_big_endian(8, &rest);
  const uint64_t details_bytes = take_big_endian(4, &rest);
  const uint64_t text_bytes = take_big_endian(4, &rest);
  if (line.kind > TaskLine::Kind::history_end || line.time.unix_ns < 0 ||
      line.time.unix_ns == INT64_MAX || details_bytes + text_bytes > kTaskLineBytesMax ||
      rest.substr(0, details_bytes).find_first_of(" \n") != std::string_view::npos) {
    return fail(ErrorKind::internal, "it sent a malformed line");
  }
  if (rest.size() < details_bytes + text_bytes) return std::optional<TaskLine>();
  line.details = rest.substr(0, details_bytes);
  line.text = rest.substr(details_bytes, text_bytes);
  taken_ += kTaskLineHeaderBytes + details_bytes + text_bytes;
  return std::optional<TaskLine>(std::move(line));
}

}  // namespace skep::api
