// Small conversions between containerd's formats and those of skep's driver API: times, signals,
// image references, and the useful part of runc's error messages. No state.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace google::protobuf {
class Timestamp;
}

namespace skep::containerd {

// Formats a time as in "2026-01-02T03:04:05.000000006Z".
std::string rfc3339(int64_t seconds, int32_t nanos);
std::string rfc3339(const google::protobuf::Timestamp& time);
std::string now_rfc3339();
// False for a time that containerd left unset (zero, or Go's year 1).
bool is_set(const google::protobuf::Timestamp& time);

bool contains(std::string_view text, std::string_view part);
std::string upper_case(std::string_view text);

// "SIGTERM", "term" or "15" -> 15. Throws Failure(SKEP_E_INVALID).
uint32_t parse_signal(std::string_view text);

// "httpd" -> "docker.io/library/httpd:latest". A tag beside a digest is dropped: containerd's CRI
// stores such an image by its digest alone. An image id ("sha256:...") stays as it is.
std::string normalise_reference(std::string_view reference);
// "docker.io/library/httpd:2.4" -> "docker.io".
std::string registry_of(std::string_view reference);

// Strips runc's and containerd's prefixes from an error message, leaving the cause for the user.
// An error of crun gets runc's words where clients depend on them.
std::string useful_part(std::string_view runtime_error);

// What an error of containerd, runc or crun can tell us. They give it only as text.
enum class Symptom : uint8_t {
  missing_program,  // this and the next three need the result of useful_part()
  not_executable,
  bad_setting,  // the runtime or the kernel refuses one of the container's settings
  paused,
  leftovers,  // a folder or container with the same id is left over from an earlier task
  timed_out,
  disk_full,
  registry_unreachable,
  registry_at_limit,
  registry_denies,
  wrong_platform,
  no_such_image,
};
bool shows(std::string_view error, Symptom symptom);

// Throws Failure with SKEP_E_NOCOMMAND or SKEP_E_NOEXEC if the result of useful_part() says that
// a container's command can't be run.
void throw_if_bad_command(const std::string& error);

// A value for containerd's filter language, in quotes.
std::string filter_quoted(std::string_view text);

// Returns a new random name of the form "PREFIX-123-456".
std::string random_name(std::string_view prefix);

}  // namespace skep::containerd
