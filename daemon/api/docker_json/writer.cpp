// Strings that need no escaping, which are nearly all, are copied; the JSON library prints the rest.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/docker_json/writer.hpp"

#include "daemon/api/docker_json/docker_json.hpp"

namespace skep::docker_json {

void Writer::string(std::string_view bytes) {
  for (const char c : bytes) {
    if (c < ' ' || c > '~' || c == '"' || c == '\\') return raw(text_to_json(bytes));
  }
  text += '"';
  text += bytes;
  text += '"';
}

void Writer::insert_key(size_t start, std::string_view key) {
  Writer head;
  if (text[start - 1] != '{') head.text += ',';
  head.string(key);
  head.text += ':';
  text.insert(start, head.text);
}

Writer::Place Writer::enter(std::string_view name) {
  const Place outer{given_, pointer_.size()};
  if (!given_) return outer;
  pointer_ += '/';
  pointer_ += name;
  const auto next = given_->lower_bound(pointer_);
  if (next == given_->end() || !next->first.starts_with(pointer_)) given_ = nullptr;
  return outer;
}

void Writer::leave(const Place& outer) {
  given_ = outer.given;
  if (given_) pointer_.resize(outer.pointer_size);
}

const std::string* Writer::given_here() const {
  if (!given_) return nullptr;
  const auto found = given_->find(pointer_);
  return found == given_->end() ? nullptr : &found->second;
}

bool Writer::is_shown(size_t start, Show show) const {
  const std::string_view value = std::string_view(text).substr(start);
  if (value.empty()) return false;
  if (show == Show::always) return true;
  if (value == "null") return false;
  return show == Show::if_not_null ||
         (value != "\"\"" && value != "[]" && value != "{}" && value != "0" && value != "false");
}

}  // namespace skep::docker_json
