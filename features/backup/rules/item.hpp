// The *items* of a cluster: each body of data that a backup could save, once.
//
// They come from the managers' rows of data, and from nothing that a node reports. A local
// volume is one item on each node that has it. A share is one item, however many nodes have mounted
// it. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "features/backup/rules/label.hpp"

namespace skep::store {
class View;
}

namespace skep::backup {

// A replica whose next task would look for its data in the item.
struct Holder {
  std::string service;
  uint64_t slot = 0;
  std::string claimed{};  // VolumeClaim::volume; empty if the volume is named after its node
  bool operator==(const Holder&) const = default;
};

struct Item {
  enum class Kind : uint8_t { local, shared, cluster };
  std::string name;  // for a bind, which is local, its path
  Kind kind = Kind::local;
  model::NodeId node{};  // of a local item
  std::string hostname{};
  Method method = Method::none;  // the strongest that a label asks for, or else the default
  std::optional<model::VolumeDriverConfig> driver{};  // may have passwords
  model::Labels labels{};                             // the volume's own, about data
  bool reported_shared = false;
  std::vector<model::ServiceMount> mounts{};  // with their present labels
  std::vector<Holder> holders{};
  model::DataId data{};  // of a local item, unless skep 1.0 has saved it

  // Names its place. Local data may move, and other data may then come there.
  std::string key() const;
  // "volume data of node2", "folder /srv/app of node1".
  std::string title() const;
  std::vector<std::string> services() const;
  // The node's folder that it is, or that it binds. Otherwise "".
  std::string folder() const;
  bool is_saved() const { return method > Method::off; }
};

// An item, and what the record says of it now.
struct Holding {
  Item item;
  std::vector<model::NodeId> nodes{};  // whose rows it has
  bool is_lost = false;                // see data::is_lost(); only a local item can be
  bool is_confirmed = false;  // a task has started with it, or an administrator has made it
  bool is_filled = false;     // see Data::filled
  uint64_t epoch = 0;         // of a local item's data
  bool is_unasked = false;  // it is saved although no label asks for that, so its pause is limited
};

// Whether local data is saved without a label. While an upgrade can still be undone, it isn't.
bool saves_unasked(const store::View& view);
// Whether a service would mount the item in its next task.
bool is_used(const store::View& view, const Item& item);
// The folder that the repository is, if it is on `node`; otherwise "".
std::string repository_on(const store::View& view, model::NodeId node);

// Lists the items by key. Reads all records, claims, services and cluster volumes.
std::vector<Holding> holdings(const store::View& view);

// The outermost recorded bind of any node that is above the path `name`; "" if there is none. A
// container may have put symbolic links there.
std::string outer_bind(const store::View& view, const std::string& name);

}  // namespace skep::backup
