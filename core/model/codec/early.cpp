// Rewrites the early format field by field, on protobuf's wire format. All other fields keep their bytes.
// SPDX-License-Identifier: Apache-2.0
#include "core/model/codec/early.hpp"

#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/wire_format_lite.h>

#include <algorithm>
#include <limits>

#include "core/base/text.hpp"
#include "core/model/codec/transaction.pb.h"
#include "core/model/task_conditions.hpp"

namespace skep::codec {
namespace {

using model::ConditionKind;
using Converted = std::optional<std::string>;
using WireFormat = google::protobuf::internal::WireFormatLite;

// The numbers of the early fields that have another meaning now, or none.
constexpr int kEarlyError = 5;  // of a task's status, as are all down to kEarlyInterrupted
constexpr int kEarlyUnhealthy = 11;
constexpr int kEarlyFitsNoNode = 15;
constexpr int kEarlyExitCode = 16;
constexpr int kEarlyOutOfMemory = 17;
constexpr int kEarlyResources = 18;
constexpr int kEarlyConstraints = 19;
constexpr int kEarlyInterrupted = 20;
constexpr int kEarlyBackupFailure = 10;
constexpr int kEarlyBackupLabelled = 11;

struct WireField {
  int number = 0;
  bool is_number = false;
  uint64_t value = 0;        // of a number
  std::string_view bytes{};  // of a text or a message
  std::string_view whole{};  // with its tag
};

// Visits the fields of `message`, and returns what is left after the last well-formed one.
std::string_view each_wire_field(std::string_view message, auto visit) {
  if (message.size() > static_cast<size_t>(std::numeric_limits<int>::max())) return message;
  google::protobuf::io::CodedInputStream in(reinterpret_cast<const uint8_t*>(message.data()),
                                            static_cast<int>(message.size()));
  for (size_t begin = 0;;) {
    const uint32_t tag = in.ReadTag();
    const WireFormat::WireType type = WireFormat::GetTagWireType(tag);
    WireField field{WireFormat::GetTagFieldNumber(tag), type == WireFormat::WIRETYPE_VARINT};
    int size = 0;
    const bool is_read = type == WireFormat::WIRETYPE_LENGTH_DELIMITED
                             ? in.ReadVarintSizeAsInt(&size) && in.Skip(size)
                         : field.is_number ? in.ReadVarint64(&field.value)
                                           : WireFormat::SkipField(&in, tag);
    if (tag == 0 || !is_read) return message.substr(begin);
    const auto end = static_cast<size_t>(in.CurrentPosition());
    field.whole = message.substr(begin, end - begin);
    field.bytes = message.substr(end - static_cast<size_t>(size), static_cast<size_t>(size));
    visit(field);
    begin = end;
  }
}

// The last field with this number; one with the number 0 if there is none.
WireField wire_field(std::string_view message, int number) {
  WireField found;
  each_wire_field(message, [&](const WireField& field) {
    if (field.number == number) found = field;
  });
  return found;
}

std::string without_fields(std::string_view message, std::initializer_list<int> numbers) {
  std::string kept;
  const std::string_view rest = each_wire_field(message, [&](const WireField& field) {
    if (std::ranges::count(numbers, field.number) == 0) kept += field.whole;
  });
  return kept.append(rest);
}

// Applies `convert` to the messages in the fields with this number.
Converted convert_inner(std::string_view message, int number,
                        Converted (*convert)(std::string_view)) {
  std::string out;
  size_t copied = 0;
  each_wire_field(message, [&](const WireField& field) {
    const Converted inner = field.number == number ? convert(field.bytes) : std::nullopt;
    if (!inner) return;
    const auto begin = static_cast<size_t>(field.whole.data() - message.data());
    out += message.substr(copied, begin - copied);
    google::protobuf::UnknownFieldSet replacement;
    replacement.AddLengthDelimited(number, *inner);
    std::string bytes;
    SKEP_ASSERT(replacement.SerializeToString(&bytes), "a row stays below protobuf's 2 GiB");
    out += bytes;
    copied = begin + field.whole.size();
  });
  if (copied == 0) return std::nullopt;
  return out.append(message.substr(copied));
}

// --- a task's status

// An encoded condition begins with the tag of its kind, its text or its ports. All three are control
// characters, with which no early error began.
bool is_early_text(std::string_view bytes) {
  return !bytes.empty() && bytes[0] != '\x08' && bytes[0] != '\x12' && bytes[0] != '\x1a';
}

// The early programs told the kinds apart by these words too, and will never reword them.
ConditionKind early_kind(std::string_view status, std::string_view words) {
  const auto has = [&](int number) { return wire_field(status, number).value != 0; };
  const uint64_t state = wire_field(status, proto::TaskStatus::kStateFieldNumber).value;
  if (has(kEarlyUnhealthy)) return ConditionKind::unhealthy;
  if (state > proto::TASK_STATE_RUNNING)
    return has(kEarlyConstraints) ? ConditionKind::misplaced : ConditionKind::failed;
  if (has(kEarlyFitsNoNode)) return ConditionKind::fits_no_node;
  if (state < proto::TASK_STATE_ASSIGNED)
    return words.starts_with("waiting for a task ") ? ConditionKind::awaits_stop
                                                    : ConditionKind::awaits_node;
  if (state < proto::TASK_STATE_RUNNING) return ConditionKind::retrying;
  if (words.starts_with("doesn't listen on its port")) return ConditionKind::required_ports_closed;
  if (words.starts_with("listened on none of")) return ConditionKind::not_listening;
  if (words.ends_with("has rejected its new files")) return ConditionKind::reload_rejected;
  if (words.starts_with("can't apply a change")) return ConditionKind::reload_failed;
  if (words.starts_with("log driver: ")) return ConditionKind::logs_undelivered;
  return has(proto::TaskStatus::kHealthCheckedFieldNumber) ? ConditionKind::probe_failed
                                                           : ConditionKind::degraded;
}

void add_early_condition(std::string_view status, std::string_view words, proto::TaskStatus& to) {
  const auto has = [&](int number) { return wire_field(status, number).value != 0; };
  const ConditionKind kind = early_kind(status, words);
  proto::TaskCondition& condition = *to.add_conditions();
  condition.set_kind(static_cast<uint32_t>(kind));
  condition.set_text(std::string(words));
  condition.set_caused_by_exit_code(has(kEarlyExitCode));
  condition.set_caused_by_out_of_memory(has(kEarlyOutOfMemory));
  condition.set_caused_by_resources(has(kEarlyResources));
  condition.set_caused_by_constraints(has(kEarlyConstraints));
  if (kind != ConditionKind::required_ports_closed) return;
  for (const std::string& word : model::split(words, ' ')) {
    if (const auto port = model::parse_number<uint16_t>(word)) condition.add_ports(*port);
  }
}

// --- the cluster

Converted convert_early_backups(std::string_view backups) {
  proto::Backups added;
  if (const WireField last = wire_field(backups, kEarlyBackupFailure); !last.bytes.empty())
    added.add_runs()->set_failure(std::string(last.bytes));
  return without_fields(backups, {kEarlyBackupFailure, kEarlyBackupLabelled}) +
         added.SerializeAsString();
}

// From 1.0.0 on, the row always has the field `notifications`, even if that is empty.
Converted convert_early_cluster(std::string_view cluster) {
  using Row = proto::Cluster;
  if (wire_field(cluster, Row::kNotificationsFieldNumber).number != 0 ||
      wire_field(cluster, Row::kFeatureLevelFieldNumber).value !=
          static_cast<uint32_t>(model::FeatureLevel::base))
    return std::nullopt;
  Row added;  // of two values of a field, protobuf takes the last
  added.set_feature_level(static_cast<uint32_t>(kEarlyLevel));
  return convert_inner(cluster, Row::kBackupsFieldNumber, &convert_early_backups)
             .value_or(std::string(cluster)) +
         added.SerializeAsString();
}

Converted convert_early_change(std::string_view change) {
  if (Converted task = convert_inner(change, proto::Change::kTaskFieldNumber, &convert_early_task))
    return task;
  return convert_inner(change, proto::Change::kClusterFieldNumber, &convert_early_cluster);
}

}  // namespace

// An early status had no flag but `interrupted` without an error text.
Converted convert_early_status(std::string_view status) {
  std::string_view words;
  bool is_interrupted = false;
  each_wire_field(status, [&](const WireField& field) {
    if (field.number == kEarlyError && is_early_text(field.bytes)) words = field.bytes;
    is_interrupted |= field.number == kEarlyInterrupted;
  });
  if (words.empty() && !is_interrupted) return std::nullopt;
  proto::TaskStatus added;
  added.set_interrupted(is_interrupted);
  if (!words.empty()) add_early_condition(status, words, added);
  return without_fields(
             status, {kEarlyError, kEarlyUnhealthy, kEarlyFitsNoNode, kEarlyExitCode,
                      kEarlyOutOfMemory, kEarlyResources, kEarlyConstraints, kEarlyInterrupted}) +
         added.SerializeAsString();
}

Converted convert_early_task(std::string_view task) {
  return convert_inner(task, proto::Task::kStatusFieldNumber, &convert_early_status);
}

Converted convert_early_entry(std::string_view entry) {
  return convert_inner(entry, proto::Entry::kChangeFieldNumber, &convert_early_change);
}

}  // namespace skep::codec
