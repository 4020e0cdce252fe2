// The names of a node's overlay networks, and which of them a task may see. No I/O.
//
// A task sees the zones of its own networks only. Of the records that have a name, it gets:
//   1. those of its own stack, if there are any. Two stacks that both have an `app` and share a
//      proxy's network would otherwise reach each other's (moby 40129);
//   2. of these, the ones that serve, if there are any;
//   3. of these, the ones in its first network, so that one answer never mixes two networks.
// The task's own aliases (`--link`) come before all of these, if the aliased name exists.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "daemon/dns/records.hpp"

namespace skep::dns {

class NameTable {
 public:
  // Takes time in proportion to the change, not to the zone.
  void apply(const ZoneChange& change);
  void remove_zone(const std::string& zone) { zones_.erase(zone); }
  // Removes all zones but `zones`.
  void keep_zones(const std::set<std::string>& zones);
  // The ids of all zones.
  std::set<std::string> zones() const;
  // One change per zone that rebuilds it. It is `full` if the zone has had a full change.
  std::vector<ZoneChange> snapshot() const;
  // A hash that is equal for tables with the same records. Linear in the number of zones.
  uint64_t digest() const;

  // The sorted, unique addresses of "NAME" or "NAME.NETWORK" (case-insensitive, without the final
  // dot). Empty if the client sees no such name.
  std::vector<model::Ipv4> addresses(const Client& client, const std::string& name) const;
  // Whether the name is the cluster's, with or without an address.
  bool knows(const Client& client, const std::string& name) const;
  // "NAME.NETWORK" of an address on one of the client's networks.
  std::optional<std::string> name_of(const Client& client, model::Ipv4 address) const;

 private:
  using NameIndex = std::map<std::string, std::set<const Record*>>;  // by lower-case name
  struct Zone {
    void insert(const Record& record);
    void erase(const std::string& key);
    std::vector<const Record*> find(const NameIndex& index, const std::string& lower_name) const;

    std::string name;
    bool complete = false;
    uint64_t digest = 0;                                           // the sum of its records' hashes
    std::map<std::string, std::unique_ptr<const Record>> records;  // by key
    std::set<std::string> stale;  // keys that an unfinished full change hasn't had yet
    NameIndex by_name;
    NameIndex reserved;
    std::set<std::pair<model::Ipv4, std::string>> by_address;  // address, key
  };

  // nullopt: the client sees no such name.
  std::optional<std::vector<model::Ipv4>> look_up(const Client& client,
                                                  const std::string& name) const;
  std::optional<std::vector<model::Ipv4>> look_up_in_zones(const Client& client,
                                                           const std::string& name) const;

  std::map<std::string, Zone> zones_;
};

}  // namespace skep::dns
