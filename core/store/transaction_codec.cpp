// Encodes and decodes transactions.
// SPDX-License-Identifier: Apache-2.0
#include "core/store/transaction_codec.hpp"

#include <fmt/core.h>

#include <limits>
#include <optional>

#include "core/model/codec/codec.hpp"
#include "core/model/codec/common.hpp"
#include "core/model/codec/early.hpp"
#include "core/model/codec/transaction.pb.h"

namespace skep::store {
namespace {

constexpr codec::EnumTable<ErrorKind, proto::StoredErrorKind, 15> kErrorKinds = {{
    {ErrorKind::invalid, proto::STORED_ERROR_INVALID},
    {ErrorKind::unauthenticated, proto::STORED_ERROR_UNAUTHENTICATED},
    {ErrorKind::denied, proto::STORED_ERROR_DENIED},
    {ErrorKind::not_found, proto::STORED_ERROR_NOT_FOUND},
    {ErrorKind::conflict, proto::STORED_ERROR_CONFLICT},
    {ErrorKind::precondition, proto::STORED_ERROR_PRECONDITION},
    {ErrorKind::too_large, proto::STORED_ERROR_TOO_LARGE},
    {ErrorKind::exhausted, proto::STORED_ERROR_EXHAUSTED},
    {ErrorKind::unimplemented, proto::STORED_ERROR_UNIMPLEMENTED},
    {ErrorKind::unavailable, proto::STORED_ERROR_UNAVAILABLE},
    {ErrorKind::unknown_outcome, proto::STORED_ERROR_UNKNOWN_OUTCOME},
    {ErrorKind::deadline, proto::STORED_ERROR_DEADLINE},
    {ErrorKind::cancelled, proto::STORED_ERROR_CANCELLED},
    {ErrorKind::internal, proto::STORED_ERROR_INTERNAL},
    {ErrorKind::plugin_lost, proto::STORED_ERROR_PLUGIN_LOST},
}};

// Finds the Change field for an object type by its message type.
template <class T>
const google::protobuf::FieldDescriptor* field_of() {
  static const google::protobuf::FieldDescriptor* const found = [] {
    const google::protobuf::Descriptor* change = proto::Change::descriptor();
    for (int i = 0; i < change->field_count(); ++i) {
      if (change->field(i)->message_type() == ObjectType<T>::Message::descriptor()) {
        return change->field(i);
      }
    }
    assertion_failed("a Change has a field for each object type", "a type without one", __FILE__,
                     __LINE__);
  }();
  return found;
}

// Encodes one Change. Overwrites all of `to`, which may still hold the previous change.
struct Encoder {
  proto::Change* to;

  template <class T>
  void operator()(const Upsert<T>& c) {
    google::protobuf::Message* message = to->GetReflection()->MutableMessage(to, field_of<T>());
    codec::encode(*c.row, static_cast<typename ObjectType<T>::Message*>(message));
  }
  void operator()(const SpecRow& row) {
    to->mutable_spec()->set_service(codec::encode_id(row.key.service));
    to->mutable_spec()->set_version(row.key.version);
    codec::encode(*row.spec, to->mutable_spec()->mutable_spec());
  }
  void operator()(const Erase& erased) {
    to->mutable_erase()->set_kind(static_cast<proto::RowKind>(erased.kind));
    to->mutable_erase()->set_id(codec::id_bytes(erased.id));
    to->mutable_erase()->set_version(erased.version);
  }
};

template <class T>
Result<Change> decode_row(const proto::Change& from) {
  const google::protobuf::Message& message = from.GetReflection()->GetMessage(from, field_of<T>());
  SKEP_TRY_ASSIGN(T row,
                  codec::decode(static_cast<const typename ObjectType<T>::Message&>(message)));
  return Change(upsert(std::move(row)));
}

Result<Change> decode_spec(const proto::SpecRow& from) {
  SpecRow row;
  SKEP_TRY_ASSIGN(row.key.service,
                  codec::decode_id<model::ServiceId>(from.service(), "spec: service"));
  row.key.version = from.version();
  SKEP_TRY_ASSIGN(model::ServiceSpec spec, codec::decode(from.spec()));
  row.spec = std::make_shared<const model::ServiceSpec>(std::move(spec));
  return Change(std::move(row));
}

Result<Kind> decode_kind(proto::RowKind from) {
  bool known = from == proto::ROW_KIND_SPEC;
  each_object_type(
      [&]<class T>() { known = known || from == static_cast<int>(ObjectType<T>::kKind); });
  if (known) return static_cast<Kind>(from);
  return fail(ErrorKind::invalid,
              "erase: kind: unknown value " + std::to_string(static_cast<int>(from)));
}

Result<Change> decode_erase(const proto::Erase& from) {
  Erase erased;
  SKEP_TRY_ASSIGN(erased.kind, decode_kind(from.kind()));
  SKEP_TRY_ASSIGN(erased.id, codec::decode_id_bits(from.id(), "erase: id"));
  erased.version = from.version();
  return Change(erased);
}

Result<Change> decode_change(const proto::Change& from) {
  if (from.has_spec()) return decode_spec(from.spec());
  if (from.has_erase()) return decode_erase(from.erase());
  std::optional<Result<Change>> row;
  each_object_type([&]<class T>() {
    if (from.change_case() == field_of<T>()->number()) row = decode_row<T>(from);
  });
  if (row) return std::move(*row);
  return fail(ErrorKind::unimplemented, "this version does not know the kind of change");
}

void encode_answer(const AnsweredRequest& from, proto::AnsweredRequest* to) {
  to->set_id(codec::encode_id(from.id));
  to->set_answered_at_unix_ns(from.at.unix_ns);
  if (from.outcome) {
    to->set_result(*from.outcome);
  } else {
    to->set_error_kind(codec::encode_enum(kErrorKinds, from.outcome.error().kind));
    to->set_error_message(from.outcome.error().message);
  }
}

Result<std::shared_ptr<const AnsweredRequest>> decode_answer(const proto::AnsweredRequest& from) {
  AnsweredRequest to;
  SKEP_TRY_ASSIGN(to.id, codec::decode_id<model::RequestId>(from.id(), "id"));
  to.at = {from.answered_at_unix_ns()};
  to.outcome = from.result();
  if (from.error_kind() != proto::STORED_ERROR_NONE) {
    SKEP_TRY_ASSIGN(const ErrorKind kind,
                    codec::decode_enum(kErrorKinds, from.error_kind(), "error kind"));
    to.outcome = fail(kind, from.error_message());
  }
  return std::make_shared<const AnsweredRequest>(std::move(to));
}

// The encoded size of a field of `message` bytes. The protobuf tag is one byte (field numbers <
// 16).
size_t field_bytes(size_t message) {
  size_t bytes = 2 + message;
  for (size_t rest = message >> 7; rest != 0; rest >>= 7) ++bytes;
  return bytes;
}

}  // namespace

size_t encoded_bytes(const Change& change) {
  proto::Change message;
  std::visit(Encoder{&message}, change);
  return field_bytes(message.ByteSizeLong());
}

size_t encoded_bytes(const AnsweredRequest& request) {
  proto::AnsweredRequest message;
  encode_answer(request, &message);
  return field_bytes(message.ByteSizeLong());
}

// Protobuf parses concatenated messages as one merged message. So each change is encoded separately
// and appended, reusing one message object that stays in the CPU cache.
std::string encode(const Transaction& transaction) {
  std::string bytes;
  proto::Entry part;
  const auto append = [&] {
    SKEP_ASSERT(part.AppendToString(&bytes), "a row stays below protobuf's 2 GiB");
  };
  part.set_wall_time_ns(transaction.time.unix_ns);
  part.set_stepped_from_ns(transaction.stepped_from.unix_ns);
  append();
  part.Clear();
  Encoder encoder{part.add_change()};
  for (const Change& change : transaction.changes) {
    std::visit(encoder, change);
    append();
  }
  part.Clear();
  for (const auto& request : transaction.answered) encode_answer(*request, part.add_answered());
  append();
  bytes.shrink_to_fit();  // the log keeps this string
  return bytes;
}

Result<Transaction> decode_transaction(std::string_view bytes) {
  const std::optional<std::string> converted = codec::convert_early_entry(bytes);
  if (converted) bytes = *converted;
  google::protobuf::Arena arena;
  proto::Entry& entry = *google::protobuf::Arena::CreateMessage<proto::Entry>(&arena);
  if (bytes.size() > static_cast<size_t>(std::numeric_limits<int>::max()) ||
      !entry.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) {
    return fail(
        ErrorKind::invalid,
        fmt::format("transaction: {} bytes that are cut short or not a transaction", bytes.size()));
  }
  Transaction transaction;
  transaction.time = {entry.wall_time_ns()};
  transaction.stepped_from = {entry.stepped_from_ns()};
  transaction.changes.reserve(static_cast<size_t>(entry.change_size()));
  for (int i = 0; i < entry.change_size(); ++i) {
    Result<Change> change = decode_change(entry.change(i));
    if (!change) {
      return fail(change.error().within("transaction: change " + std::to_string(i + 1)));
    }
    transaction.changes.push_back(std::move(*change));
  }
  for (int i = 0; i < entry.answered_size(); ++i) {
    auto request = decode_answer(entry.answered(i));
    if (!request) {
      return fail(request.error().within("transaction: answered request " + std::to_string(i + 1)));
    }
    transaction.answered.push_back(std::move(*request));
  }
  return transaction;
}

}  // namespace skep::store
