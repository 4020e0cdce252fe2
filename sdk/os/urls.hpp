// Splits and escapes URLs on any thread. A target that uses this header must link libcurl.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <curl/curl.h>

#include <memory>
#include <string>

namespace skep::os {

// A part of `url`, or of what `reference` names from there. Empty if it has none, or is no URL.
inline std::string url_part(const std::string& url, CURLUPart part,
                            const std::string& reference = {}) {
  const std::shared_ptr<CURLU> parsed(curl_url(), &curl_url_cleanup);
  const auto follow = [&](const std::string& to) {
    return curl_url_set(parsed.get(), CURLUPART_URL, to.c_str(), CURLU_NON_SUPPORT_SCHEME) == 0;
  };
  char* text = nullptr;
  if (follow(url) && (reference.empty() || follow(reference)))
    curl_url_get(parsed.get(), part, &text, 0);
  const std::shared_ptr<char> owner(text, &curl_free);
  return text != nullptr ? text : "";
}

// "host:5000" of "https://host:5000/v2/a?b".
inline std::string host_and_port(const std::string& url) {
  const std::string port = url_part(url, CURLUPART_PORT);
  return url_part(url, CURLUPART_HOST) + (port.empty() ? "" : ":") + port;
}

// Percent-encodes all but unreserved characters.
inline std::string url_escape(const std::string& text) {
  return std::shared_ptr<char>(curl_easy_escape(nullptr, text.c_str(), 0), &curl_free).get();
}

}  // namespace skep::os
