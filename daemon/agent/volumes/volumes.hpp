// The volumes of this node, as the Engine API needs them.
//
// Queries are served from the agent's table, so `docker volume ls` never waits for a driver. A
// volume belongs to one driver, persists until it is removed, and can't be removed while a
// container uses it. Everything runs on the daemon's loop.
//
// Errors use Docker's messages: not_found "get X: no such volume" for an unknown volume; conflict
// for one in use; not_found, with its name, for an unknown driver. Driver errors include the
// driver's name.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/awaitable.hpp>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.hpp"
#include "core/data/marks.hpp"
#include "core/model/standby.hpp"

namespace skep::agent {

struct Volume {
  std::string name;
  std::string driver;  // "local", or a plugin's id
  std::map<std::string, std::string> options;
  model::Labels labels;
  model::WallTime created_at;
  std::string path;               // data location on the node; empty if unknown until first use
  std::string scope;              // "local" or "global"
  std::set<std::string> holders;  // ids of the containers using it
  bool cluster = false;           // the managers own it; list() leaves it out
  model::VolumeMark mark{};
  data::Mark data{};
};

struct VolumeDetails {
  std::string status;  // a JSON object for people, or empty
  std::optional<int64_t> capacity_bytes;
};

struct VolumeSpec {
  std::string name;    // if empty, generated, and the volume is labelled anonymous
  std::string driver;  // as given by the user; empty: local, or the existing volume's
  std::map<std::string, std::string> options;
  model::Labels labels;
  // If the spec is of a plain volume, a new one gets this driver, unless that fails on this node.
  std::string preferred_driver{};
  model::VolumeMark mark{};    // for a new volume
  bool releases_hold = false;  // an existing volume is accepted even if a move has held it
};

// Docker's label for anonymous volumes. By default `volume prune` removes only these.
inline constexpr const char* kAnonymousVolumeLabel = "com.docker.volume.anonymous";
// Set by skep: Marks the old copy of a volume that `skep volume move` leaves on the source node.
// No container can mount that copy, unless the volume moves back.
inline constexpr const char* kSpareVolumeLabel = "skep.spare-copy";
// Set by skep: Marks the standby copy of a volume that is in use on another node. It can't be mounted.
inline constexpr const char* kStandbyCopyLabel = "skep.standby-copy";

class Volumes {
 public:
  virtual ~Volumes() = default;

  virtual std::vector<Volume> list() const = 0;  // by name
  virtual Result<Volume> find(std::string_view name) const = 0;

  // Creates a volume. As in Docker, if one with this name and driver exists, returns it instead,
  // even if its options differ. Any task may then take that as its data, unless it is a spare copy.
  virtual boost::asio::awaitable<Result<Volume>> create(VolumeSpec wish) = 0;
  // Removes the volume and its data for a person, and reports that to the managers. With `force`, also
  // succeeds if the data is unreachable, the driver is gone or the volume is unknown. Never removes a
  // volume that a container uses.
  virtual boost::asio::awaitable<Status> remove(std::string name, bool force) = 0;
  // The size of the volume's data in bytes. May be slow.
  virtual boost::asio::awaitable<Result<int64_t>> usage(std::string name) = 0;
  // Asks the volume's driver for what only it knows.
  virtual boost::asio::awaitable<Result<VolumeDetails>> details(std::string name) = 0;

  // The user-visible names of this node's drivers.
  virtual std::vector<std::string> drivers() const = 0;
};

// Set by skep: Marks a volume that was moved or restored to a node, until a container first mounts it.
// Its task may take minutes to pull an image, so `skep volume prune` leaves the volume alone
// although it looks unused. `skep volume rm` removes it as usual.
inline constexpr const char* kMovedHereLabel = "skep.moved-here";

}  // namespace skep::agent
