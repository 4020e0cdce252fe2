// Splits and escapes URLs, with Boost.URL.
//
// A URL may have what people type and libcurl accepts, although RFC 3986 wants it escaped, such as
// '|' in a query or a lone '%'. Its parts come back as they were written.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace skep::model {

struct Url {
  std::string scheme;
  bool has_login = false;
  std::string server;            // "[::1]:5000"
  std::string host;              // "::1"; it may be empty
  std::optional<uint16_t> port;  // 0 if it is empty or too large
  std::string target;            // all that follows the server
};

// Parses "SCHEME://...". A text without that beginning gets `default_scheme`, if there is one.
std::optional<Url> parse_url(std::string_view text, std::string_view default_scheme = {});

// Percent-encodes all but unreserved characters, for names in paths and query values.
std::string url_escape(std::string_view text);
// Decodes escapes such as "%2F", and in a query '+'. Returns nullopt for a bad escape.
std::optional<std::string> url_unescape(std::string_view text, bool plus_is_space);

}  // namespace skep::model
