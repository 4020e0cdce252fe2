// Finds the pieces in a sorted set, so the time doesn't grow with their number.
// SPDX-License-Identifier: Apache-2.0
#include "core/rules/redaction.hpp"

#include <algorithm>
#include <array>

#include "core/base/text.hpp"

namespace skep::model {
namespace {

constexpr size_t kPasswordBytesMin = 4;
constexpr size_t kValueBytesMin = 8;
constexpr size_t kPieceBytesMax =
    128;  // bounds one comparison; a longer line becomes several pieces
constexpr std::array kPasswordWords = {"pass", "_pw", "secret", "token", "key", "_pin"};

// The password of "scheme://user:password@host", or "".
std::string_view password_in_url(std::string_view url) {
  const size_t scheme = url.find("://");
  const size_t end = url.rfind('@');
  if (scheme == std::string_view::npos || end == std::string_view::npos) return {};
  const size_t colon = url.find(':', scheme + 1);
  return colon < end ? url.substr(colon + 1, end - colon - 1) : std::string_view();
}

}  // namespace

void Redactor::add_lines(std::string_view text, size_t bytes_min) {
  while (!text.empty()) {
    const std::string_view line = text.substr(0, text.find_first_of("\r\n"));
    text.remove_prefix(std::min(line.size() + 1, text.size()));
    if (line.size() < bytes_min) continue;
    // The last piece overlaps the one before it, or it could be short.
    const size_t last = line.size() - std::min(line.size(), kPieceBytesMax);
    for (size_t at = 0; at < line.size(); at += kPieceBytesMax)
      pieces_.emplace(line.substr(std::min(at, last), kPieceBytesMax));
  }
}

void Redactor::add_secret(std::string_view text) {
  add_lines(text, kPasswordBytesMin);
}

void Redactor::add_environment(const std::vector<std::string>& env) {
  for (const std::string& variable : env) {
    const size_t equals = variable.find('=');
    if (equals == std::string::npos) continue;
    const std::string name = "_" + lower_case(variable.substr(0, equals));
    const std::string_view value = std::string_view(variable).substr(equals + 1);
    const bool is_password = std::ranges::any_of(
        kPasswordWords, [&](const char* word) { return name.find(word) != std::string::npos; });
    add_lines(value, is_password ? kPasswordBytesMin : kValueBytesMin);
    add_secret(password_in_url(value));
  }
}

// A piece that begins the text sorts before it. So does any other that shares only a part with it, and a
// shorter piece can match only within that part.
size_t Redactor::match(std::string_view text) const {
  text = text.substr(0, kPieceBytesMax);
  while (text.size() >= kPasswordBytesMin) {
    const auto after = pieces_.upper_bound(text);
    if (after == pieces_.begin()) break;
    const std::string& piece = *std::prev(after);
    if (text.starts_with(piece)) return piece.size();
    text = std::string_view(text.begin(), std::ranges::mismatch(text, piece).in1);
  }
  return 0;
}

std::string Redactor::operator()(std::string_view text) const {
  std::string shown;
  size_t hidden_until = 0;
  bool is_hiding = false;
  for (size_t at = 0; at < text.size(); ++at) {
    hidden_until = std::max(hidden_until, at + match(text.substr(at)));
    if (at >= hidden_until) {
      shown += text[at];
    } else if (!is_hiding) {
      shown += kRedacted;
    }
    is_hiding = at < hidden_until;
  }
  return shown;
}

void Redactor::apply(std::vector<std::string>& words) const {
  if (pieces_.empty()) return;
  for (std::string& word : words) word = (*this)(word);
}

void Redactor::apply(ContainerSpec& container) const {
  apply(container.command);
  apply(container.args);
  if (container.health_check) apply(container.health_check->test);
}

}  // namespace skep::model
