// Reads the ELF note that identifies a plugin, and hashes its file.
//
// The reader handles 64-bit little-endian ELF, which all our targets use. It walks the program
// headers (PT_NOTE), because section headers may be stripped. The file is untrusted, so every
// offset is checked against its size.
// SPDX-License-Identifier: Apache-2.0
#include "lib/host/note.hpp"

#include <sys/stat.h>
#include <unistd.h>

#include <fmt/format.h>
#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <map>
#include <utility>

#include "sdk/os/sha256.hpp"
#include "sdk/os/text.hpp"
#include "skep/abi.h"

namespace skep::host {
namespace {

constexpr uint16_t kProgramHeadersMax = 256;    // real libraries have about ten
constexpr uint64_t kNoteSegmentMax = 1u << 20;  // bytes; real ones are under 1 KiB

// The parts of ELF's format that we read. The client installs plugins from macOS too, which has no <elf.h>.
struct FileHeader {
  char magic[4];
  uint8_t word_size, byte_order, unused[10];
  uint16_t type, machine;
  uint32_t version;
  uint64_t entry, segments_offset, sections_offset;
  uint32_t flags;
  uint16_t size, segment_size, segment_count, about_sections[3];
};
struct SegmentHeader {
  uint32_t type, flags;
  uint64_t offset, addresses[2], size, size_in_memory, alignment;
};
struct NoteHeader {
  uint32_t name_size, text_size, type;
};
static_assert(sizeof(FileHeader) == 64 && sizeof(SegmentHeader) == 56);
constexpr uint16_t kWords64 = 2, kLittleEndian = 1, kSharedObject = 3, kAmd64 = 62, kArm64 = 183;
constexpr uint32_t kLoadedSegment = 1, kNoteSegment = 4;

#if defined(__x86_64__)
constexpr uint16_t kOwnMachine = kAmd64;
#elif defined(__aarch64__)
constexpr uint16_t kOwnMachine = kArm64;
#else
#error "name this machine's ELF number here"
#endif

// Reads exactly `length` bytes at `offset`, or returns false.
bool read_at(int descriptor, void* buffer, size_t length, uint64_t offset) {
  auto* target = static_cast<char*>(buffer);
  while (length > 0) {
    const ssize_t count = pread(descriptor, target, length, static_cast<off_t>(offset));
    if (count < 0 && errno == EINTR) continue;
    if (count <= 0) return false;
    target += count;
    offset += static_cast<uint64_t>(count);
    length -= static_cast<size_t>(count);
  }
  return true;
}

Result<std::vector<SegmentHeader>> program_headers(int descriptor, const std::string& path,
                                                   uint16_t machine) {
  FileHeader header{};
  if (!read_at(descriptor, &header, sizeof header, 0) ||
      std::memcmp(header.magic, "\177ELF", sizeof header.magic) != 0) {
    return fail(
        ErrorKind::invalid,
        fmt::format("not_elf: {} is not a shared object; give the path of a .so file", path));
  }
  if (header.word_size != kWords64 || header.byte_order != kLittleEndian ||
      header.machine != machine) {
    return fail(ErrorKind::invalid,
                fmt::format("wrong_machine: {} is for ELF machine {}, this host is {}; install the "
                            "build for this machine",
                            path, header.machine, kOwnMachine));
  }
  if (header.type != kSharedObject || header.segment_size != sizeof(SegmentHeader) ||
      header.segment_count > kProgramHeadersMax) {
    return fail(
        ErrorKind::invalid,
        fmt::format(
            "not_elf: {} is an ELF file but not a shared object; give the path of a .so file",
            path));
  }
  std::vector<SegmentHeader> headers(header.segment_count);
  if (!read_at(descriptor, headers.data(), headers.size() * sizeof(SegmentHeader),
               header.segments_offset)) {
    return fail(ErrorKind::invalid,
                fmt::format("not_elf: {} is cut short; install it again", path));
  }
  struct stat status {};
  if (fstat(descriptor, &status) != 0) {
    return fail(ErrorKind::internal, path + ": " + std::strerror(errno));
  }
  const auto size = static_cast<uint64_t>(status.st_size);
  for (const SegmentHeader& segment : headers) {
    // Reject a truncated file: dlopen doesn't, and a missing page would kill us with SIGBUS.
    if (segment.type == kLoadedSegment &&
        (segment.offset > size || segment.size > size - segment.offset)) {
      return fail(ErrorKind::invalid,
                  fmt::format("not_elf: {} is cut short; install it again", path));
    }
  }
  return headers;
}

// The text of skep's note in one PT_NOTE segment, if it is there.
std::optional<std::string> find_note(std::string_view segment) {
  size_t at = 0;
  while (segment.size() - at >= sizeof(NoteHeader)) {
    NoteHeader note{};
    std::memcpy(&note, segment.data() + at, sizeof note);
    at += sizeof note;
    const auto padded = [](uint32_t size) { return (uint64_t{size} + 3) / 4 * 4; };
    const uint64_t name_size = padded(note.name_size);
    const uint64_t desc_size = padded(note.text_size);
    if (name_size + desc_size > segment.size() - at) return std::nullopt;
    const std::string_view name = segment.substr(at, note.name_size);
    const std::string_view desc = segment.substr(at + name_size, note.text_size);
    if (note.type == SKEP_NOTE_TYPE && name == std::string_view("skep\0", 5)) {
      return std::string(desc.substr(0, desc.find('\0')));
    }
    at += name_size + desc_size;
  }
  return std::nullopt;
}

// Whether the ABI allows this driver id. It becomes part of names and messages.
bool is_id(std::string_view text) {
  return !text.empty() && text.size() <= SKEP_ID_MAX &&
         std::all_of(text.begin(), text.end(), [](char c) {
           return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '-';
         });
}

// Sanitizes untrusted text for a message.
std::string shown(std::string_view text) {
  std::string line(text.substr(0, SKEP_NOTE_DESC_SIZE));
  std::replace_if(
      line.begin(), line.end(), [](char c) { return c < ' ' || c > '~'; }, '?');
  return line;
}

bool is_printable(std::string_view text) {
  return std::all_of(text.begin(), text.end(), [](char c) { return c >= ' ' && c <= '~'; });
}

std::vector<std::string> split(std::string_view text, char separator) {
  std::vector<std::string> parts;
  while (!text.empty()) {
    const size_t end = std::min(text.find(separator), text.size());
    if (end > 0) parts.emplace_back(text.substr(0, end));
    text.remove_prefix(std::min(end + 1, text.size()));
  }
  return parts;
}

Result<PluginIdentity> read_note_for(uint16_t machine, int descriptor, const std::string& path) {
  SKEP_TRY_ASSIGN(const std::vector<SegmentHeader> headers,
                  program_headers(descriptor, path, machine));
  for (const SegmentHeader& header : headers) {
    if (header.type != kNoteSegment || header.size > kNoteSegmentMax) continue;
    std::string segment(header.size, '\0');
    if (!read_at(descriptor, segment.data(), segment.size(), header.offset)) {
      return fail(ErrorKind::invalid,
                  fmt::format("not_elf: {} is cut short; install it again", path));
    }
    if (const std::optional<std::string> text = find_note(segment)) return parse_note(*text, path);
  }
  return fail(ErrorKind::invalid, fmt::format("no_note: {} carries no skep note, so it is not a "
                                              "plugin; its author must add SKEP_DECLARE_NOTE",
                                              path));
}

}  // namespace

Result<std::string> sha256_of(int descriptor) {
  os::Sha256 hash;
  std::array<char, 65536> buffer{};
  uint64_t offset = 0;
  for (;;) {
    const ssize_t count =
        pread(descriptor, buffer.data(), buffer.size(), static_cast<off_t>(offset));
    if (count == 0) break;
    if (count < 0 && errno == EINTR) continue;
    if (count < 0)
      return fail(ErrorKind::internal,
                  std::string("a plugin can't be read: ") + std::strerror(errno));
    hash.add({buffer.data(), static_cast<size_t>(count)});
    offset += static_cast<uint64_t>(count);
  }
  return hash.hex();
}

Result<PluginIdentity> read_note(const CheckedFile& file) {
  return read_note(file.descriptor(), file.path());
}

Result<PluginIdentity> read_note(int descriptor, const std::string& path) {
  return read_note_for(kOwnMachine, descriptor, path);
}

Result<PluginBuild> read_build(int descriptor, const std::string& path) {
  FileHeader header{};
  const bool is_arm = read_at(descriptor, &header, sizeof header, 0) && header.machine == kArm64;
  SKEP_TRY_ASSIGN(PluginIdentity identity,
                  read_note_for(is_arm ? kArm64 : kAmd64, descriptor, path));
  return PluginBuild{std::move(identity), is_arm ? "arm64" : "amd64"};
}

Result<PluginIdentity> parse_note(std::string_view text, std::string_view path) {
  std::map<std::string, std::string> fields;
  for (const std::string& field : split(text, ';')) {
    const size_t equals = field.find('=');
    if (equals != std::string::npos) fields[field.substr(0, equals)] = field.substr(equals + 1);
  }
  PluginIdentity identity;
  const std::string& abi = fields["abi"];
  const size_t dot = std::min(abi.find('.'), abi.size());
  const std::optional<uint32_t> major =
      os::parse_number<uint32_t>(std::string_view(abi).substr(0, dot));
  const std::optional<uint32_t> minor =
      os::parse_number<uint32_t>(std::string_view(abi).substr(std::min(dot + 1, abi.size())));
  const std::optional<uint32_t> host = os::parse_number<uint32_t>(fields["host"]);
  if (!is_printable(text) || !major || !minor || !host || fields["id"].empty() ||
      fields["ifs"].empty()) {
    return fail(ErrorKind::invalid, fmt::format("no_note: the skep note of {} can't be understood "
                                                "(\"{}\"); its author must use SKEP_DECLARE_NOTE",
                                                path, shown(text)));
  }
  if (!is_id(fields["id"])) {
    return fail(ErrorKind::invalid,
                fmt::format("no_note: the skep note of {} has the id \"{}\"; its author must give "
                            "it 1 to {} lower-case letters, digits and '-'",
                            path, shown(fields["id"]), SKEP_ID_MAX));
  }
  identity.abi_major = *major;
  identity.abi_minor = *minor;
  identity.host_minor_needed = *host;
  identity.id = fields["id"];
  identity.version = fields["ver"];
  identity.interfaces = split(fields["ifs"], ' ');
  if (identity.abi_major != SKEP_ABI_MAJOR) {
    return fail(
        ErrorKind::precondition,
        fmt::format("abi_major: {} speaks plugin ABI {}.{}, this host {}.{}; install a build "
                    "of {} for ABI {}",
                    path, identity.abi_major, identity.abi_minor, SKEP_ABI_MAJOR, SKEP_ABI_MINOR,
                    identity.id, SKEP_ABI_MAJOR));
  }
  // Only ABI minor version 0 exists today. The comparison is written to work for later ones too.
  if (identity.host_minor_needed > uint32_t{SKEP_ABI_MINOR}) {
    return fail(ErrorKind::precondition,
                fmt::format("host_too_old: {} needs plugin ABI {}.{}, this host has {}.{}; update "
                            "skep",
                            path, SKEP_ABI_MAJOR, identity.host_minor_needed, SKEP_ABI_MAJOR,
                            SKEP_ABI_MINOR));
  }
  return identity;
}

}  // namespace skep::host
