// Most keys of version 1 are still the same, so only the others are read here:
//
//   {"Format": 1, "Failures": ["WHAT: WHY"],
//    "Volumes": [{"Services", "Stack", "Labelled", "Settings": {"Driver", "DriverOpts", "Labels"}}]}
//
// There, "Node" also names the node at which a share was read, and "Method" may be a whole label.
// SPDX-License-Identifier: Apache-2.0
#include "features/backup/job/first_manifest.hpp"

#include "cli/json.hpp"
#include "features/backup/json.hpp"

namespace skep::backup {
namespace {

model::Labels texts_at(const Json& json, const char* path) {
  return decode<model::Labels>(cli::value_at(json, path)).value_or(model::Labels());
}

// An entry that can't be read stays empty, so that validate() calls the manifest damaged.
Entry first_entry(Json volume) {
  const std::string label = cli::text_at(volume, "/Method");
  if (volume.is_object()) volume.erase("Method");
  Entry entry = decode<Entry>(volume).value_or(Entry());
  Item& item = entry.item;
  item.method = parse_choice(label).value_or(Choice()).method;
  if (item.kind != Item::Kind::local) item.node = {};
  if (cli::flag_at(volume, "/Labelled")) item.labels.emplace(kBackupLabel, label);
  for (const Json& service : cli::array_at(volume, "/Services"))
    item.mounts.push_back(
        {cli::text_at(service, ""), 0, cli::text_at(volume, "/Stack"), item.name});
  note_settings(
      {cli::text_at(volume, "/Settings/Driver"), texts_at(volume, "/Settings/DriverOpts")},
      texts_at(volume, "/Settings/Labels"), entry.copy);
  return entry;
}

}  // namespace

std::optional<Manifest> decode_first_manifest(std::string_view text) {
  const Json json = parse_json<Json>(text, {.values = 20'000'000});
  if (cli::integer_at(json, "/Format") != kFirstManifestVersion) return std::nullopt;
  Manifest manifest{.version = kFirstManifestVersion,
                    .cluster = cli::text_at(json, "/Cluster"),
                    .time = model::time_or_unset(cli::text_at(json, "/Time"))};
  for (const Json& volume : cli::array_at(json, "/Volumes"))
    manifest.entries.push_back(first_entry(volume));
  for (const Json& one : cli::array_at(json, "/Failures")) {
    const std::string line = cli::text_at(one, "");
    const size_t end = std::min(line.find(": "), line.size());
    manifest.failures.push_back({line.substr(0, end), line.substr(std::min(end + 2, line.size()))});
  }
  return manifest;
}

}  // namespace skep::backup
