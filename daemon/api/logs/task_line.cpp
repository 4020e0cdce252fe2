// Encodes and decodes the log lines that nodes send to a manager. A manager doesn't trust a node,
// so the decoder checks sizes and kinds.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/logs/task_line.hpp"

#include <boost/endian/conversion.hpp>
#include <cstring>
#include <utility>

namespace skep::api {
namespace {

constexpr size_t kTaskLineHeaderBytes = 33;
constexpr uint64_t kTaskLineBytesMax = 4 << 20;  // twice what log_reader.hpp delivers at once

template <class Number>
char* put_big_endian(Number number, char* at) {
  boost::endian::native_to_big_inplace(number);
  std::memcpy(at, &number, sizeof number);
  return at + sizeof number;
}

template <class Number>
Number take_big_endian(std::string_view* bytes) {
  Number number = 0;
  std::memcpy(&number, bytes->data(), sizeof number);
  bytes->remove_prefix(sizeof number);
  return boost::endian::big_to_native(number);
}

}  // namespace

void encode_task_line(const TaskLine& line, std::string* bytes) {
  char header[kTaskLineHeaderBytes];
  char* at = put_big_endian(static_cast<uint8_t>(line.kind), header);
  at = put_big_endian(line.time.unix_ns, at);
  at = put_big_endian(line.task.bits.high, at);
  at = put_big_endian(line.task.bits.low, at);
  at = put_big_endian(static_cast<uint32_t>(line.details.size()), at);
  put_big_endian(static_cast<uint32_t>(line.text.size()), at);
  bytes->append(header, sizeof header).append(line.details).append(line.text);
}

void TaskLineDecoder::feed(std::string_view piece) {
  bytes_.erase(0, std::exchange(taken_, 0));
  bytes_.append(piece);
}

Result<std::optional<TaskLine>> TaskLineDecoder::next() {
  std::string_view rest = std::string_view(bytes_).substr(taken_);
  if (rest.size() < kTaskLineHeaderBytes) return std::optional<TaskLine>();
  TaskLine line;
  line.kind = static_cast<TaskLine::Kind>(take_big_endian<uint8_t>(&rest));
  line.time.unix_ns = take_big_endian<int64_t>(&rest);
  line.task.bits.high = take_big_endian<uint64_t>(&rest);
  line.task.bits.low = take_big_endian<uint64_t>(&rest);
  const uint64_t details_bytes = take_big_endian<uint32_t>(&rest);
  const uint64_t text_bytes = take_big_endian<uint32_t>(&rest);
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
