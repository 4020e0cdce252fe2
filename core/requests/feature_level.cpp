// Checks requests and managers against the cluster's feature level.
// SPDX-License-Identifier: Apache-2.0
#include "core/requests/feature_level.hpp"

#include "core/base/text.hpp"

namespace skep::requests {

using model::FeatureLevel;

bool is_or_becomes_manager(const model::Node& node) {
  return node.manager || node.spec.role == model::NodeRole::manager ||
         node.role == model::NodeRole::manager;
}

std::string described(const model::Node& node) {
  const std::string& name = node.spec.name.empty() ? node.description.hostname : node.spec.name;
  return "node " + (name.empty() ? node.id.str() : name);
}

Status needs_level(const store::View& view, FeatureLevel level, std::string_view what) {
  const store::Row<model::Cluster> cluster = view.cluster();
  if (!cluster || cluster->feature_level >= level) return {};
  std::vector<std::string> old;
  view.each_node([&](const store::Row<model::Node>& node) {
    if (is_or_becomes_manager(*node) && node->description.feature_level < level)
      old.push_back(described(*node));
  });
  if (old.empty() && cluster->spec.hold_feature_level == true) {
    return fail(
        ErrorKind::precondition,
        std::string(what) + " must wait for the end of the upgrade: run `skep machine upgrade`");
  }
  if (old.empty()) {
    return fail(ErrorKind::unavailable,
                std::string(what) +
                    " will be possible in a moment: the last manager has just been upgraded");
  }
  return fail(ErrorKind::precondition, std::string(what) + " needs all managers to run skep " +
                                           std::string(model::first_version(level)) +
                                           " or newer; " + model::join(old, ", ") +
                                           (old.size() > 1 ? " don't yet" : " doesn't yet"));
}

Status can_manage(const store::View& view, FeatureLevel program, std::string_view who) {
  const store::Row<model::Cluster> cluster = view.cluster();
  if (!cluster || program >= cluster->feature_level) return {};
  return fail(ErrorKind::precondition,
              std::string(who) +
                  " can't be a manager of this cluster: its skep is too old to read "
                  "what the managers write; upgrade it to " +
                  std::string(model::first_version(cluster->feature_level)) + " or newer first");
}

}  // namespace skep::requests
