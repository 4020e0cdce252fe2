// Searches the program's list of features. The list is short, so nothing is indexed.
// SPDX-License-Identifier: Apache-2.0
#include "core/rules/features.hpp"

#include <algorithm>

#include "core/base/printable.hpp"
#include "core/rules/local_volumes.hpp"

namespace skep::model {

const FeatureLabel* find_feature_label(std::string_view name) {
  const FeatureLabel* parent = nullptr;
  for (const FeatureRules* feature : feature_rules()) {
    for (const FeatureLabel& label : feature->labels) {
      if (label.name == name) return &label;
      if (label.has_sublabels && name.starts_with(label.name) && name[label.name.size()] == '.')
        parent = &label;
    }
  }
  return parent;
}

std::vector<const FeatureLabel*> feature_labels_in(const Labels& service_labels) {
  std::vector<const FeatureLabel*> found;
  for (auto next = service_labels.lower_bound("skep.");
       next != service_labels.end() && next->first.starts_with("skep."); ++next) {
    const FeatureLabel* label = find_feature_label(next->first);
    if (label && std::ranges::count(found, label) == 0) found.push_back(label);
  }
  return found;
}

Labels data_labels_in(const Labels& labels) {
  Labels found;
  for (const FeatureLabel* label : feature_labels_in(labels)) {
    if (label->validate_value) found.insert(*labels.find(std::string(label->name)));
  }
  return found;
}

Status validate_data_labels(const Labels& labels) {
  for (const auto& [name, value] : labels) {
    const FeatureLabel* label = find_feature_label(name);
    Status valid = label && label->validate_value ? label->validate_value(value) : Status();
    if (name == kSharedLabel && value != "true" && value != "false")
      valid = fail(ErrorKind::invalid, "expected true or false");
    if (valid) continue;
    return fail(ErrorKind::invalid,
                "Labels: label '" + name + "' is '" + value + "'; " + valid.error().message);
  }
  return {};
}

bool guards_data(const Labels& labels) {
  return std::ranges::any_of(feature_labels_in(labels), [&](const FeatureLabel* label) {
    return label->guards_data && label->guards_data(label_value(labels, label->name));
  });
}

bool needs_snapshots(const Labels& service_labels) {
  return std::ranges::any_of(feature_labels_in(service_labels), &FeatureLabel::needs_snapshots);
}

bool moves_with_its_data(const store::View& view, const Task& task) {
  return std::ranges::any_of(feature_rules(), [&](const FeatureRules* feature) {
    return feature->moves_data_of && feature->moves_data_of(view, task);
  });
}

bool delays_shutdown(const store::View& view, NodeId node, WallTime now) {
  return std::ranges::any_of(feature_rules(), [&](const FeatureRules* feature) {
    return feature->delays_shutdown && feature->delays_shutdown(view, node, now);
  });
}

Status features_admit(const store::View& view, const ServiceSpec& spec,
                      const std::set<std::string>& changing) {
  for (const FeatureRules* feature : feature_rules()) {
    if (feature->admit_service) SKEP_TRY(feature->admit_service(view, spec, changing));
  }
  return {};
}

void amend_rollback(std::span<const ServiceSpec> present, std::span<ServiceSpec> restored) {
  for (const FeatureRules* feature : feature_rules()) {
    if (feature->amend_rollback) feature->amend_rollback(present, restored);
  }
}

Status apply_feature_request(store::Draft& draft, const FeatureRequest& request, IdSource& ids,
                             WallTime now) {
  for (const FeatureRules* feature : feature_rules()) {
    if (feature->name == request.feature && feature->apply)
      return feature->apply(draft, request.data, ids, now);
  }
  return fail(ErrorKind::unimplemented, "the leader's skepd lacks the feature " +
                                            printable(request.feature) + "; upgrade all managers");
}

}  // namespace skep::model
