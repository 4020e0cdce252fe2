// Searches the program's list of features. The list is short, so nothing is indexed.
// SPDX-License-Identifier: Apache-2.0
#include "core/rules/features.hpp"

#include "core/base/printable.hpp"

namespace skep::model {

const FeatureLabel* find_feature_label(std::string_view name) {
  for (const FeatureRules* feature : feature_rules()) {
    for (const FeatureLabel& label : feature->labels) {
      if (label.name == name) return &label;
    }
  }
  return nullptr;
}

std::vector<const FeatureLabel*> feature_labels_in(const Labels& service_labels) {
  std::vector<const FeatureLabel*> found;
  for (const FeatureRules* feature : feature_rules()) {
    for (const FeatureLabel& label : feature->labels) {
      if (service_labels.contains(std::string(label.name))) found.push_back(&label);
    }
  }
  return found;
}

Status features_admit(const store::View& view, const ServiceSpec& spec,
                      const std::set<std::string>& changing) {
  for (const FeatureRules* feature : feature_rules()) {
    if (feature->admit_service) SKEP_TRY(feature->admit_service(view, spec, changing));
  }
  return {};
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
