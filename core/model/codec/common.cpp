// Converts ids, string lists and string maps to and from their protobuf form, for all codecs.
// SPDX-License-Identifier: Apache-2.0
#include "core/model/codec/common.hpp"

namespace skep::codec {
namespace {

void write_word(uint64_t word, char* to) {
  for (int shift = 56; shift >= 0; shift -= 8) *to++ = static_cast<char>(word >> shift);
}

uint64_t read_word(std::string_view from) {
  uint64_t word = 0;
  for (size_t i = 0; i < 8; ++i) word = (word << 8) | static_cast<unsigned char>(from[i]);
  return word;
}

}  // namespace

tl::unexpected<Error> bad_field(std::string_view field, std::string why) {
  return fail(ErrorKind::invalid, field.empty() ? std::move(why) : std::string(field) + ": " + why);
}

std::string id_bytes(model::IdBits bits) {
  std::string bytes(kIdBytes, '\0');
  write_word(bits.high, &bytes[0]);
  write_word(bits.low, &bytes[8]);
  return bytes;
}

Result<model::IdBits> decode_id_bits(const std::string& from, std::string_view field) {
  if (from.size() != kIdBytes) {
    return bad_field(field, "an id is 16 bytes, this is " + std::to_string(from.size()));
  }
  const std::string_view view = from;
  const model::IdBits bits{read_word(view.substr(0, 8)), read_word(view.substr(8))};
  if (bits == model::IdBits{}) {
    return bad_field(field, "the id is all zero");
  }
  return bits;
}

void encode(const std::vector<std::string>& from, Texts* to) {
  to->Clear();
  to->Reserve(static_cast<int>(from.size()));
  for (const std::string& text : from) *to->Add() = text;
}

std::vector<std::string> decode_texts(const Texts& from) {
  return {from.begin(), from.end()};
}

void encode(const std::map<std::string, std::string>& from, KeyValues* to) {
  to->Clear();
  to->Reserve(static_cast<int>(from.size()));
  for (const auto& [key, value] : from) {
    proto::KeyValue* pair = to->Add();
    pair->set_key(key);
    pair->set_value(value);
  }
}

Result<std::map<std::string, std::string>> decode_map(const KeyValues& from,
                                                      std::string_view field) {
  std::map<std::string, std::string> map;
  for (const proto::KeyValue& pair : from) {
    if (!map.emplace(pair.key(), pair.value()).second) {
      return bad_field(field, "the key \"" + pair.key() + "\" appears twice");
    }
  }
  return map;
}

}  // namespace skep::codec
