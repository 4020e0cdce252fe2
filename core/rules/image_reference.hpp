// Parses image references: the short form "httpd", the full form "docker.io/library/httpd:latest",
// either of them with a digest, or an image id.
//
// Invalid references are rejected with Docker's error messages, because clients display them. The
// first component is a registry only if it can't be a path (it has a dot, a colon or a capital, or
// is "localhost"), so "team/web" is docker.io/team/web. If a reference has both a tag and a digest,
// the digest selects the image and the tag is only informative.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <string_view>

#include "core/base/result.hpp"

namespace skep::model {

struct ImageReference {
  std::string registry;    // "docker.io", "host:5000"
  std::string repository;  // "library/httpd"
  std::string tag;         // empty: none was given
  std::string digest;      // "sha256:..."; empty: none was given

  // "docker.io/library/httpd:latest". The tag "latest" is added if there is no tag and no digest.
  std::string full() const;
  // The shortest equivalent: "httpd:2.4". A given tag is kept, even "latest".
  std::string familiar() const;
};

// Parses a reference such as "httpd:2.4". Errors: invalid ("invalid reference format", plus
// Docker's reason if it has one) for malformed text, and also for a full-length image id.
Result<ImageReference> parse_image_reference(std::string_view text);

// Whether the text names an image by its id: 12 to 64 hex digits, with or without "sha256:". A
// repository with such a name must be written with a tag.
bool is_image_id(std::string_view text);

// Shorthands for full() and familiar(). Both return an id or an invalid reference unchanged.
std::string full_image_name(std::string_view text);
std::string familiar_image_name(std::string_view text);

// For listings: "httpd:2.4@sha256:..." becomes "httpd:2.4". A digest stays if there is no tag.
std::string without_needless_digest(std::string_view text);

// The registry that a login is for: "https://index.docker.io/v1/" is "docker.io", and
// "https://host:5000/v2/" is "host:5000".
std::string registry_of_server(std::string_view server_address);

}  // namespace skep::model
