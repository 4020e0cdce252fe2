// Reads and writes the commands' bytes. The checksum is CRC-32C, without the usual inversions.
// SPDX-License-Identifier: Apache-2.0
#include "commands.hpp"

#include <array>

#include "skep/cpp/driver.hpp"

namespace skep::volume_btrfs {
namespace {

constexpr size_t kVerbAt = 4, kChecksumAt = 6, kFieldsAt = 10;
constexpr size_t kCommandBytesMax = 64 << 10;  // of version 1

uint64_t number_at(std::string_view bytes, size_t at, size_t size) {
  if (at + size > bytes.size()) refuse_stream("a command is cut short");
  uint64_t number = 0;
  while (size-- > 0) number = number << 8 | static_cast<uint8_t>(bytes[at + size]);
  return number;
}

std::string bytes_of(uint64_t number, size_t size) {
  std::string bytes;
  for (; bytes.size() < size; number >>= 8) bytes += static_cast<char>(number);
  return bytes;
}

// Row N has the checksum of each byte with N zeros after it, so that one step takes eight bytes.
constexpr auto kChecksums = [] {
  constexpr uint32_t kPolynomial = 0x82f63b78;
  std::array<std::array<uint32_t, 256>, 8> rows{};
  for (uint32_t byte = 0; byte < 256; ++byte) {
    uint32_t sum = byte;
    for (auto& row : rows) {
      for (int bit = 0; bit < 8; ++bit) sum = sum >> 1 ^ (sum & 1) * kPolynomial;
      row[byte] = sum;
    }
  }
  return rows;
}();

uint32_t add_to_checksum(uint32_t sum, std::string_view bytes) {
  const auto* at = reinterpret_cast<const uint8_t*>(bytes.data());
  const uint8_t* const end = at + bytes.size();
  const auto& rows = kChecksums;
  for (; end - at >= 8; at += 8) {
    sum = rows[7][(sum ^ at[0]) & 255] ^ rows[6][(sum >> 8 ^ at[1]) & 255] ^
          rows[5][(sum >> 16 ^ at[2]) & 255] ^ rows[4][sum >> 24 ^ at[3]] ^ rows[3][at[4]] ^
          rows[2][at[5]] ^ rows[1][at[6]] ^ rows[0][at[7]];
  }
  for (; at != end; ++at) sum = rows[0][(sum ^ *at) & 255] ^ sum >> 8;
  return sum;
}

// The checksum's own place counts as zeros.
uint32_t checksum_of(std::string_view command) {
  const std::string head = std::string(command.substr(0, kChecksumAt)) + bytes_of(0, 4);
  return add_to_checksum(add_to_checksum(0, head), command.substr(kFieldsAt));
}

std::string field_bytes(Field type, std::string_view value) {
  return bytes_of(static_cast<uint16_t>(type), 2) + bytes_of(value.size(), 2) + std::string(value);
}

}  // namespace

void refuse_stream(const std::string& why) {
  throw sdk::Failure(SKEP_E_INVALID, "the stream is damaged: " + why);
}

Verb Command::verb() const {
  return static_cast<Verb>(number_at(bytes, kVerbAt, 2));
}

void Command::verify_checksum() const {
  if (checksum_of(bytes) != number_at(bytes, kChecksumAt, 4)) refuse_stream("a checksum is wrong");
}

std::string_view Command::field(Field type) const {
  for (size_t at = kFieldsAt; at < bytes.size();) {
    const size_t size = number_at(bytes, at + 2, 2);
    if (at + 4 + size > bytes.size()) break;
    if (number_at(bytes, at, 2) == static_cast<uint16_t>(type)) return bytes.substr(at + 4, size);
    at += 4 + size;
  }
  refuse_stream("a command lacks a field");
}

std::string Command::text(Field type) const {
  const std::string_view value = field(type);
  if (value.find('\0') != std::string_view::npos) refuse_stream("a name has a zero byte");
  return std::string(value);
}

uint64_t Command::number(Field type) const {
  return number_at(field(type), 0, 8);
}

timespec Command::time(Field type) const {
  return {static_cast<time_t>(number(type)), static_cast<long>(number_at(field(type), 8, 4))};
}

std::string fileattr_command(std::string_view path, uint64_t flags) {
  const std::string fields =
      field_bytes(Field::path, path) + field_bytes(Field::fileattr, bytes_of(flags, 8));
  std::string command = bytes_of(fields.size(), 4) +
                        bytes_of(static_cast<uint16_t>(Verb::fileattr), 2) + bytes_of(0, 4) +
                        fields;
  return command.replace(kChecksumAt, 4, bytes_of(checksum_of(command), 4));
}

void CommandSplitter::feed(std::string_view bytes,
                           const std::function<void(const Command&)>& take) {
  std::string_view rest = unread_ += bytes;
  if (!has_header_) {
    if (rest.size() < kStreamHeader.size()) return;
    if (!rest.starts_with(kStreamHeader)) refuse_stream("it isn't one of btrfs, version 1");
    rest.remove_prefix(kStreamHeader.size());
    has_header_ = true;
  }
  while (rest.size() >= kFieldsAt) {
    const size_t size = kFieldsAt + number_at(rest, 0, 4);
    if (size > kCommandBytesMax) refuse_stream("a command is too long");
    if (size > rest.size()) break;
    take({rest.substr(0, size)});
    rest.remove_prefix(size);
  }
  unread_.erase(0, unread_.size() - rest.size());
}

}  // namespace skep::volume_btrfs
