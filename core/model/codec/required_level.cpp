// Computes the feature level that a spec needs: the highest level of any field or value it uses.
// SPDX-License-Identifier: Apache-2.0
#include "core/model/codec/required_level.hpp"

#include <algorithm>

namespace skep::codec {

RequiredLevel required_level(const model::ServiceSpec& spec) {
  RequiredLevel required = level_of_fields(spec);
  for (const model::NewSetting& setting : model::kNewSettings) {
    if (!setting.is_set(spec)) continue;
    if (setting.level > required.managers) {
      required.managers = setting.level;
      required.what = setting.what;
    }
    if (setting.read_by == model::NewSetting::ReadBy::all_nodes)
      required.nodes = std::max(required.nodes, setting.level);
  }
  return required;
}

}  // namespace skep::codec
