// The JSON of the manifest, and of the messages between the three programs: one table for each struct.
//
// A reader ignores unknown keys, and leaves the default for a missing one. A value of the wrong type
// is an error. Times are RFC 3339 and ids are text, or "" if unset; durations are nanoseconds. Any
// thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <nlohmann/json.hpp>

#include "core/base/time_text.hpp"
#include "features/backup/messages.hpp"
#include "sdk/os/json.hpp"

namespace skep::backup {

using Json = nlohmann::ordered_json;

namespace wire {

template <class T, class Struct>
concept Is = std::same_as<std::remove_const_t<T>, Struct>;

void fields(auto& field, Is<model::VolumeDriverConfig> auto& value) {
  field("Name", value.name);
  field("Options", value.options);
}

void fields(auto& field, Is<model::ServiceMount> auto& value) {
  field("Service", value.service);
  field("Slot", value.slot);
  field("Stack", value.stack);
  field("Source", value.source);
  field("Target", value.target);
  field("Labels", value.labels);
  field("UsedAt", value.used_at);
}

void fields(auto& field, Is<model::BackupPause> auto& value) {
  field("Service", value.service);
  field("Duration", value.duration);
}

void fields(auto& field, Is<model::BackupRun> auto& value) {
  field("StartedAt", value.started_at);
  field("EndedAt", value.ended_at);
  field("Backup", value.backup);
  field("Complete", value.complete);
  field("Bytes", value.bytes);
  field("Failure", value.failure);
}

void fields(auto& field, Is<model::BackupCopy> auto& value) {
  field("Key", value.key);
  field("Time", value.time);
  field("Bytes", value.bytes);
  field("LackedRoom", value.lacked_room);
  field("Data", value.data);
}

void fields(auto& field, Is<Holder> auto& value) {
  field("Service", value.service);
  field("Slot", value.slot);
  field("Claimed", value.claimed);
}

void fields(auto& field, Is<Item> auto& value) {
  field("Name", value.name);
  field("Kind", value.kind);
  field("Node", value.node);
  field("Hostname", value.hostname);
  field("Method", value.method);
  field("Driver", value.driver);
  field("Labels", value.labels);
  field("ReportedShared", value.reported_shared);
  field("Mounts", value.mounts);
  field("Holders", value.holders);
  field("Data", value.data);
}

void fields(auto& field, Is<Command> auto& value) {
  field("Task", value.task);
  field("Text", value.text);
  field("Owner", value.owner);
}

void fields(auto& field, Is<Step> auto& value) {
  field("Item", value.item);
  field("Reader", value.reader);
  field("Commands", value.commands);
  field("Obstacle", value.obstacle);
  field("MayClear", value.may_clear);
  field("MayBeAbsent", value.may_be_absent);
  field("IsFilled", value.is_filled);
  field("Epoch", value.epoch);
  field("IsMountedAnew", value.is_mounted_anew);
  field("HasOldDump", value.has_old_dump);
  field("NeedsDump", value.needs_dump);
  field("OuterBind", value.outer_bind);
  field("IsUnasked", value.is_unasked);
  field("IsLeftover", value.is_leftover);
  field("Loss", value.loss);
}

void fields(auto& field, Is<Moment> auto& value) {
  field("Steps", value.steps);
  field("Services", value.services);
}

void fields(auto& field, Is<SavePlan> auto& value) {
  field("Moments", value.moments);
  field("Uncovered", value.uncovered);
}

void fields(auto& field, Is<Copy> auto& value) {
  field("Snapshot", value.snapshot);
  field("File", value.file);
  field("Run", value.run);
  field("Bytes", value.bytes);
  field("Time", value.time);
  field("DumpedAt", value.dumped_at);
  field("LackedRoom", value.lacked_room);
  field("IsFile", value.is_file);
  field("HasSettings", value.has_settings);
  field("SizeOption", value.size_option);
  field("VolumeLabels", value.volume_labels);
}

void fields(auto& field, Is<Entry> auto& value) {
  fields(field, value.item);
  fields(field, value.copy);
}

void fields(auto& field, Is<StampedCopy> auto& value) {
  field("Key", value.key);
  field("Stamp", value.stamp);
  fields(field, value.copy);
}

void fields(auto& field, Is<Failure> auto& value) {
  field("What", value.what);
  field("Why", value.why);
}

void fields(auto& field, Is<Manifest> auto& value) {
  field("Version", value.version);
  field("Cluster", value.cluster);
  field("Time", value.time);
  field("Volumes", value.entries);
  field("Failures", value.failures);
  field("Notes", value.notes);
}

void fields(auto& field, Is<Listed> auto& value) {
  field("ID", value.id);
  field("Snapshot", value.snapshot);
  field("Cluster", value.cluster);
  field("Time", value.time);
  field("Complete", value.complete);
  field("Pinned", value.pinned);
  field("Stack", value.stack);
  field("Volumes", value.volumes);
  field("Bytes", value.bytes);
}

void fields(auto& field, Is<RestoreWish> auto& value) {
  field("Stack", value.stack);
  field("Volume", value.volume);
  field("As", value.as);
  field("Substitutes", value.substitutes);
  field("AllowEmpty", value.allow_empty);
  field("Failed", value.failed);
  field("DryRun", value.is_dry_run);
}

void fields(auto& field, Is<Target> auto& value) {
  field("Entry", value.entry);
  field("Name", value.name);
  field("Node", value.node);
  field("Hostname", value.hostname);
  field("Driver", value.driver);
  field("Labels", value.labels);
  field("MustExist", value.must_exist);
  field("IsUnknown", value.is_unknown);
  field("IsFile", value.is_file);
  field("Overlaps", value.overlaps);
  field("OtherNodes", value.other_nodes);
  field("OuterBind", value.outer_bind);
  field("Services", value.services);
}

void fields(auto& field, Is<Repository> auto& value) {
  field("Location", value.location);
  field("Password", value.password);
  field("Environment", value.environment);
  field("SSHKey", value.ssh_key);
  field("KnownHosts", value.known_hosts);
  field("CA", value.ca);
}

void fields(auto& field, Is<JobRequest> auto& value) {
  field("Action", value.action);
  field("Repository", value.repository);
  field("Schedule", value.schedule);
  field("Keep", value.keep);
  field("Backups", value.backups);
  field("At", value.at);
  field("Wish", value.wish);
  field("Existing", value.existing);
  field("DryRun", value.dry_run);
  field("ReadData", value.read_data);
  field("Force", value.force);
}

void fields(auto& field, Is<Job> auto& value) {
  field("Request", value.request);
  field("Cluster", value.cluster);
  field("Stack", value.stack);
  field("Retention", value.retention);
  field("IsScheduled", value.is_scheduled);
  field("DataDir", value.data_dir);
  field("ProgramsDir", value.programs_dir);
  field("Socket", value.socket);
}

void fields(auto& field, Is<JobReport> auto& value) {
  field("Failure", value.failure);
  field("Backups", value.backups);
  field("Run", value.run);
  field("Pauses", value.pauses);
  field("Gone", value.gone);
  field("Copies", value.copies);
  field("LastComplete", value.last_complete);
  field("LeftOut", value.left_out);
  field("Starting", value.starting);
  field("IsDamaged", value.is_damaged);
  field("Entries", value.entries);
}

void fields(auto& field, Is<Settings> auto& value) {
  field("On", value.is_on);
  field("Repository", value.repository);
  field("FolderNode", value.folder_node);
  field("Schedule", value.schedule);
  field("Keep", value.keep);
  field("NextRun", value.next_run);
  field("RunningOn", value.running_on);
  field("Progress", value.progress);
  field("LastSuccess", value.last_success);
  field("Failure", value.failure);
  field("Runs", value.runs);
  field("Pauses", value.pauses);
  field("Revision", value.revision);
}

void fields(auto& field, Is<Coverage> auto& value) {
  field("Name", value.name);
  field("Kind", value.kind);
  field("Node", value.node);
  field("Hostname", value.hostname);
  field("Services", value.services);
  field("Method", value.method);
  field("HasCommand", value.has_command);
  field("Uncovered", value.is_uncovered);
  field("Lost", value.is_lost);
  field("CopiedAt", value.copied_at);
  field("Bytes", value.bytes);
  field("LackedRoom", value.lacked_room);
  field("Unasked", value.is_unasked);
}

void fields(auto& field, Is<MergeRequest> auto& value) {
  field("Wish", value.wish);
  field("Manifest", value.manifest);
  field("Filled", value.filled);
  field("Prepares", value.prepares);
}

void fields(auto& field, Is<RestoredImage> auto& value) {
  field("Name", value.name);
  field("Digest", value.digest);
}

void fields(auto& field, Is<MergeAnswer> auto& value) {
  field("Targets", value.targets);
  field("Images", value.images);
  field("Prerequisites", value.prerequisites);
  field("Services", value.services);
  field("Notes", value.notes);
  field("LeftOut", value.left_out);
}

void fields(auto& field, Is<RestoreMark> auto& value) {
  field("ID", value.id);
  field("Options", value.options);
  field("Volumes", value.volumes);
  field("Running", value.is_running);
}

void fields(auto& field, Is<CaptureRequest> auto& value) {
  field("Op", value.op);
  field("Name", value.name);
  field("Lease", value.lease);
  field("OuterBind", value.outer_bind);
  field("Method", value.method);
  field("Data", value.data);
  field("Epoch", value.epoch);
  field("IsUnasked", value.is_unasked);
}

void fields(auto& field, Is<CaptureNote> auto& value) {
  field("Done", value.done);
  field("Bytes", value.bytes);
  field("Warning", value.warning);
  field("Error", value.error);
  field("IsStaged", value.is_staged);
  field("Type", value.type);
  field("Driver", value.driver);
  field("Labels", value.labels);
  field("IsBrief", value.is_brief);
  field("Stamp", value.stamp);
}

// The words for the values of each enum, in their order.
using Words = std::vector<std::string_view>;
inline Words words_of(Method) {
  return {kMethodNames.begin(), kMethodNames.end()};
}
inline Words words_of(Item::Kind) {
  return {"local", "shared", "cluster"};
}
inline Words words_of(Action) {
  return {"init", "run", "restore", "check", "ls", "rm", "prune", "pin", "unpin"};
}
inline Words words_of(Existing) {
  return {"refuse", "replace", "skip"};
}
inline Words words_of(CaptureRequest::Op) {
  return {"add", "take", "send", "stamp"};
}
inline Words words_of(CaptureNote::Type) {
  return {"missing", "folder", "file", "special"};
}

template <class T>
concept Plain = std::is_arithmetic_v<T> || Is<T, std::string>;
template <class T>
concept Optional = requires(T value) {
  value.has_value();
};
template <class T>
concept AnId = requires(T value) {
  value.bits;
};

template <class T>
Json put(const T& value) {
  if constexpr (Plain<T> || Is<T, model::Labels>) {
    return value;
  } else if constexpr (std::is_enum_v<T>) {
    return words_of(value).at(static_cast<size_t>(value));
  } else if constexpr (Is<T, model::WallTime>) {
    return value ? model::time_text(value) : "";
  } else if constexpr (Is<T, model::Nanoseconds>) {
    return value.count();
  } else if constexpr (AnId<T>) {
    return value ? value.str() : "";
  } else if constexpr (Optional<T>) {
    return value ? put(*value) : Json();
  } else if constexpr (std::ranges::range<T>) {
    Json list = Json::array();
    for (const auto& one : value) list.push_back(put(one));
    return list;
  } else {
    Json object = Json::object();
    auto add = [&](const char* key, const auto& member) { object[key] = put(member); };
    fields(add, value);
    return object;
  }
}

// Reads a value that is written as text. Returns whether `text` is one.
template <class T>
bool get_text(const std::string& text, T& value) {
  if constexpr (std::is_enum_v<T>) {
    const Words words = words_of(value);
    value = static_cast<T>(std::ranges::find(words, text) - words.begin());
    return static_cast<size_t>(value) < words.size();
  } else if constexpr (Is<T, std::string>) {
    value = text;
    return true;
  } else {
    std::optional<T> parsed;
    if constexpr (AnId<T>) parsed = T::parse(text);
    if constexpr (!AnId<T>) parsed = model::parse_time(text);
    value = parsed.value_or(T());
    return parsed || text.empty();
  }
}

// Returns whether `json` has the type of `value`.
template <class T>
bool get(const Json& json, T& value) {
  if constexpr (std::is_enum_v<T> || Is<T, std::string> || AnId<T> || Is<T, model::WallTime>) {
    return json.is_string() && get_text(json.get_ref<const std::string&>(), value);
  } else if constexpr (Plain<T>) {
    const bool fits = Is<T, bool> ? json.is_boolean() : json.is_number_unsigned();
    if (fits) json.get_to(value);
    return fits;
  } else if constexpr (Is<T, model::Nanoseconds>) {
    if (json.is_number_integer()) value = T(json.get<int64_t>());
    return json.is_number_integer();
  } else if constexpr (Optional<T>) {
    return json.is_null() || get(json, value.emplace());
  } else if constexpr (Is<T, model::Labels>) {
    bool fits = json.is_object();
    for (auto one = json.begin(); fits && one != json.end(); ++one)
      fits = get(*one, value[one.key()]);
    return fits;
  } else if constexpr (std::ranges::range<T>) {
    bool fits = json.is_array();
    for (auto one = json.begin(); fits && one != json.end(); ++one)
      fits = get(*one, value.emplace_back());
    return fits;
  } else {
    bool fits = json.is_object();
    auto read = [&](const char* key, auto& member) {
      if (const auto found = json.find(key); fits && found != json.end())
        fits = get(*found, member);
    };
    fields(read, value);
    return fits;
  }
}

}  // namespace wire

// The JSON of a struct of messages.hpp, or of a vector of them.
template <class T>
Json encode(const T& value) {
  return wire::put(value);
}

// The same on one line. Bytes that aren't UTF-8 are replaced.
template <class T>
std::string encode_text(const T& value) {
  return encode(value).dump(-1, ' ', /*ensure_ascii=*/false, Json::error_handler_t::replace);
}

// Errors: invalid.
template <class T>
Result<T> decode(const Json& json) {
  T value{};
  if (wire::get(json, value)) return value;
  return fail(ErrorKind::invalid, "a message about backups isn't JSON of the expected form");
}

template <class T>
Result<T> decode_text(std::string_view text) {
  constexpr JsonBounds kBounds{.values = 20'000'000};  // a manifest has about 50 for each volume
  return decode<T>(parse_json<Json>(text, kBounds));
}

}  // namespace skep::backup
