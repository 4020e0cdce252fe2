// Turns a short input into an answer of a peer, which may be deep enough to overflow a stack.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <string>

namespace skep::fuzz {

// The input, with 100 000 nested arrays in place of its first "@@".
inline std::string with_nesting(const uint8_t* data, size_t size) {
  constexpr size_t kDepth = 100'000;
  std::string text(reinterpret_cast<const char*>(data), size);
  const size_t at = text.find("@@");
  if (at != text.npos) text.replace(at, 2, std::string(kDepth, '[') + std::string(kDepth, ']'));
  return text;
}

// `text` if it begins like an HTTP answer, else a successful answer with that body.
inline std::string as_http_answer(const std::string& text) {
  if (text.starts_with("HTTP")) return text;
  return "HTTP/1.1 200 OK\r\nContent-Length: " + std::to_string(text.size()) + "\r\n\r\n" + text;
}

}  // namespace skep::fuzz
