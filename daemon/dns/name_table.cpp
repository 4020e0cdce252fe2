// Records by key, with one index for names and one for addresses.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/dns/name_table.hpp"

#include <algorithm>

namespace skep::dns {
namespace {

// DNS ignores the case of ASCII letters only (RFC 4343).
std::string lower_case(std::string text) {
  for (char& letter : text) {
    if (letter >= 'A' && letter <= 'Z') letter += 'a' - 'A';
  }
  return text;
}

std::vector<model::Ipv4> addresses_of(const std::vector<const Record*>& records) {
  std::set<model::Ipv4> distinct;
  for (const Record* record : records) distinct.insert(record->address);
  return {distinct.begin(), distinct.end()};
}

uint64_t hash_of(const Record& record) {
  std::string text = record.key + " " + record.address.str() + " " + record.stack;
  for (const std::string& name : record.names) text += " " + name;
  return std::hash<std::string>()(text);
}

}  // namespace

void NameTable::Zone::insert(const Record& record) {
  erase(record.key);
  digest += hash_of(record);
  records.emplace(record.key, record);
  for (const std::string& one : record.names) by_name.emplace(lower_case(one), record.key);
  if (!record.names.empty()) by_address.emplace(record.address, record.key);
}

void NameTable::Zone::erase(const std::string& key) {
  const auto found = records.find(key);
  if (found == records.end()) return;
  for (const std::string& one : found->second.names) by_name.erase({lower_case(one), key});
  by_address.erase({found->second.address, key});
  digest -= hash_of(found->second);
  records.erase(found);
}

std::vector<const Record*> NameTable::Zone::find(const std::string& lower_name) const {
  std::vector<const Record*> found;
  const auto collect = [&](const std::string& wanted) {
    auto at = by_name.lower_bound({wanted, ""});
    for (; at != by_name.end() && at->first == wanted; ++at)
      found.push_back(&records.at(at->second));
  };
  collect(lower_name);
  const std::string suffix = "." + lower_case(name);
  if (found.empty() && lower_name.ends_with(suffix)) {
    collect(lower_name.substr(0, lower_name.size() - suffix.size()));
  }
  return found;
}

void NameTable::apply(const ZoneChange& change) {
  Zone& zone = zones_[change.zone];
  if (change.full) zone = Zone{.complete = true};
  zone.name = change.name;
  for (const std::string& key : change.remove) zone.erase(key);
  for (const Record& record : change.upsert) zone.insert(record);
}

void NameTable::keep_zones(const std::set<std::string>& zones) {
  std::erase_if(zones_, [&](const auto& entry) { return !zones.contains(entry.first); });
}

std::vector<ZoneChange> NameTable::snapshot() const {
  std::vector<ZoneChange> changes;
  for (const auto& [id, zone] : zones_) {
    changes.push_back({.zone = id, .name = zone.name, .full = zone.complete});
    for (const auto& [key, record] : zone.records) changes.back().upsert.push_back(record);
  }
  return changes;
}

uint64_t NameTable::digest() const {
  uint64_t sum = 0;
  for (const auto& [id, zone] : zones_) sum += zone.digest;
  return sum;
}

std::vector<model::Ipv4> NameTable::addresses(const Client& client, const std::string& name) const {
  const std::string wanted = lower_case(name);
  std::vector<const Record*> first;
  for (const std::string& id : client.zones) {
    const auto zone = zones_.find(id);
    if (zone == zones_.end()) continue;
    std::vector<const Record*> found = zone->second.find(wanted);
    if (first.empty()) first = found;
    if (client.stack.empty()) continue;
    std::erase_if(found, [&](const Record* record) { return record->stack != client.stack; });
    if (!found.empty()) return addresses_of(found);
  }
  return addresses_of(first);
}

std::optional<std::string> NameTable::name_of(const Client& client, model::Ipv4 address) const {
  for (const std::string& id : client.zones) {
    const auto found = zones_.find(id);
    if (found == zones_.end()) continue;
    const Zone& zone = found->second;
    const auto at = zone.by_address.lower_bound({address, ""});
    if (at == zone.by_address.end() || at->first != address) continue;
    return zone.records.at(at->second).names.front() + "." + zone.name;
  }
  return std::nullopt;
}

}  // namespace skep::dns
