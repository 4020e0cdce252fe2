// Conversions shared by all object types: ids, maps, lists, enums, and errors that name the field.
// It includes generated headers, so only codecs should include it. Codecs for other .proto
// files, such as the node protocol, may use it too.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <array>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/base/result.hpp"
#include "core/model/codec/codec.hpp"
#include "core/model/codec/common.pb.h"
#include "core/model/objects.hpp"

namespace skep::codec {

using Texts = google::protobuf::RepeatedPtrField<std::string>;
using KeyValues = google::protobuf::RepeatedPtrField<proto::KeyValue>;

inline constexpr size_t kIdBytes = 16;

// Returns the `invalid` error "FIELD: WHY", or just "WHY" if `field` is empty.
tl::unexpected<Error> bad_field(std::string_view field, std::string why);

// Encodes an id as 16 bytes, most significant first.
std::string id_bytes(model::IdBits bits);
// Decodes an id. Unless `from` is 16 bytes and not all zero, returns an error that names `field`.
Result<model::IdBits> decode_id_bits(const std::string& from, std::string_view field);

// Encodes an id as its raw bytes, and an unset id as an empty string.
template <class Tag>
std::string encode_id(model::Id<Tag> id) {
  return id.none() ? std::string() : id_bytes(id.bits);
}
template <class I>
Result<I> decode_id(const std::string& from, std::string_view field) {
  SKEP_TRY_ASSIGN(const model::IdBits bits, decode_id_bits(from, field));
  return I{bits};
}
// Decodes an optional id. An empty string gives an unset id.
template <class I>
Result<I> decode_id_or_none(const std::string& from, std::string_view field) {
  if (from.empty()) return I{};
  return decode_id<I>(from, field);
}

void encode(const std::vector<std::string>& from, Texts* to);
std::vector<std::string> decode_texts(const Texts& from);

void encode(const std::map<std::string, std::string>& from, KeyValues* to);
// Converts a list of keys and values to a map. A duplicate key is an error that names `field`.
Result<std::map<std::string, std::string>> decode_map(const KeyValues& from,
                                                      std::string_view field);

// An enum is converted by a table of pairs, so the numbers on disk never depend on the order of
// the enumerators in C++.
template <class Model, class Proto, size_t N>
using EnumTable = std::array<std::pair<Model, Proto>, N>;

template <class Model, class Proto, size_t N>
Proto encode_enum(const EnumTable<Model, Proto, N>& table, Model value) {
  for (const auto& [model_value, proto_value] : table) {
    if (model_value == value) return proto_value;
  }
  assertion_failed("the table holds the value", "enumerator without a number", __FILE__, __LINE__);
}

template <class Model, class Proto, size_t N>
Result<Model> decode_enum(const EnumTable<Model, Proto, N>& table, Proto value,
                          std::string_view field) {
  for (const auto& [model_value, proto_value] : table) {
    if (proto_value == value) return model_value;
  }
  return bad_field(field, "unknown value " + std::to_string(static_cast<int>(value)));
}

}  // namespace skep::codec
