// The two forms of an image name: "httpd", as people write it, and
// "docker.io/library/httpd:latest", as a runtime stores it.
//
// normalize_image_name() converts any accepted form to the full one, and familiar_image_name()
// returns the shortest equivalent. Invalid references are rejected with Docker's error messages,
// because clients display them. 64 hex digits are rejected as a name (they could only be an image
// id). The first component is a registry only if it contains a dot or a colon, or is "localhost",
// so "team/web" is docker.io/team/web. Pure.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <string_view>

#include "core/model/result.hpp"

namespace skep::agent {

// "httpd" -> "docker.io/library/httpd:latest"; "r:5000/a@sha256:..." is unchanged. A name with both
// tag and digest keeps both. Errors: invalid "invalid reference format" (with a reason where Docker
// has one).
Result<std::string> normalize_image_name(std::string_view reference);

// "docker.io/library/httpd:2.4" -> "httpd:2.4". Tags are kept, including "latest". An invalid
// reference is returned unchanged.
std::string familiar_image_name(std::string_view reference);

// Whether the text is an image id: "sha256:" and 64 hex digits, or 4 to 64 hex digits.
bool looks_like_image_id(std::string_view text);

}  // namespace skep::agent
