// What nodes and managers tell each other of a body of data (data.hpp): which one a task is to mount, and
// which ones a person has removed on a node.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <string>

#include "core/base/ids.hpp"

namespace skep::model {

using DataId = Id<struct DataTag>;

// The data that a task must find under a volume's name. Its node holds that against the volume's mark
// (core/data/marks.hpp).
struct DataUse {
  std::string name;
  DataId id{};
  uint64_t epoch = 0;  // Data::epoch when the task was placed
  bool has_files =
      false;          // false: the data is new, and begins with what the node has under the name
  DataId replaces{};  // removed data, whose spare copy on this node is to make way
  bool operator==(const DataUse&) const = default;
};

// A volume that a person has removed on its node.
struct RemovedVolume {
  std::string name;
  DataId id{};  // from its mark; none if it had none
  bool operator==(const RemovedVolume&) const = default;
};

}  // namespace skep::model
