// Counts a protobuf message's strings and nested messages before parsing it, to bound its memory.
// It walks the wire format by the message's descriptor. No type contains itself, so recursion ends.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/transport/bounded_message.hpp"

#include <fmt/core.h>
#include <google/protobuf/descriptor.h>
#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/wire_format.h>

namespace skep::transport {
namespace {

namespace protobuf = google::protobuf;

// Adds the number of strings, nested messages and unknown fields to `parts`. Returns false if that
// exceeds the limit, or if the message is malformed.
bool count_parts(protobuf::io::CodedInputStream& input, const protobuf::Descriptor& type,
                 size_t& parts) {
  using Wire = protobuf::internal::WireFormatLite;
  while (const uint32_t tag = input.ReadTag()) {
    const Wire::WireType form = Wire::GetTagWireType(tag);
    if (form == Wire::WIRETYPE_START_GROUP) return false;  // proto3 has none
    const protobuf::FieldDescriptor* field = type.FindFieldByNumber(Wire::GetTagFieldNumber(tag));
    const bool is_known = field && form == protobuf::internal::WireFormat::WireTypeForField(field);
    if (!is_known || form == Wire::WIRETYPE_LENGTH_DELIMITED) ++parts;
    if (parts > kMessagePartsMax) return false;
    if (is_known && field->message_type()) {
      int length = 0;
      if (!input.ReadVarintSizeAsInt(&length)) return false;
      const auto outer = input.PushLimit(length);
      if (!count_parts(input, *field->message_type(), parts)) return false;
      input.PopLimit(outer);
    } else if (!Wire::SkipField(&input, tag)) {
      return false;
    }
  }
  return input.ConsumedEntireMessage();
}

}  // namespace

Status parse_bounded(std::string_view bytes, google::protobuf::Message& into) {
  const int size = static_cast<int>(bytes.size());
  protobuf::io::CodedInputStream input(reinterpret_cast<const uint8_t*>(bytes.data()), size);
  size_t parts = 0;
  const bool is_short = bytes.size() <= 2 * kMessagePartsMax;  // a part has at least two bytes
  if ((is_short || count_parts(input, *into.GetDescriptor(), parts)) &&
      into.ParseFromArray(bytes.data(), size))
    return {};
  if (parts <= kMessagePartsMax) return fail(ErrorKind::invalid, "the message can't be decoded");
  return fail(
      ErrorKind::too_large,
      fmt::format("the message has more than {} parts; send fewer at a time", kMessagePartsMax));
}

}  // namespace skep::transport
