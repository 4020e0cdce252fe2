// A service is outdated for as long as it runs an image that the check has listed, so a deploy ends that at once.
// SPDX-License-Identifier: Apache-2.0
#include "features/image_notices/rules/check.hpp"

#include <fmt/core.h>

#include <algorithm>

#include "core/base/text.hpp"
#include "core/requests/image_requests.hpp"
#include "core/rules/image_reference.hpp"
#include "core/rules/system_objects.hpp"

namespace skep::image_notices {
namespace {

constexpr std::chrono::hours kCheckPeriod{24};
constexpr size_t kNamedMax = 5;

}  // namespace

std::set<Lookup> lookups_in(const store::View& view) {
  std::set<Lookup> lookups;
  view.each_service([&](const store::Row<model::Service>& service) {
    const store::Row<model::ServiceSpec> spec = view.spec_of(*service);
    const Lookup lookup{spec->task.container.image, spec->task.registry_auth};
    const auto name = model::parse_image_reference(lookup.tag());
    if (name && !name->tag.empty() && lookup.tag() != lookup.image &&
        !model::is_system_name(service->name) &&
        !requests::find_stored_image(view.cluster()->images, lookup.image))
      lookups.insert(lookup);
  });
  return lookups;
}

bool is_due(const model::Cluster& cluster, model::WallTime now) {
  const model::WallTime last = std::max(cluster.image_check.checked_at, cluster.meta.created_at);
  return cluster.feature_level >= model::FeatureLevel::releases &&
         cluster.spec.checks_images.value_or(true) && std::chrono::abs(now - last) >= kCheckPeriod;
}

std::map<std::string, std::string> outdated_services(const store::View& view) {
  std::map<std::string, std::string> services;
  const store::Row<model::Cluster> cluster = view.cluster();
  if (!cluster || cluster->image_check.outdated.empty()) return services;
  view.each_service([&](const store::Row<model::Service>& service) {
    const std::string image = view.spec_of(*service)->task.container.image;
    if (std::ranges::count(cluster->image_check.outdated, image) > 0)
      services[service->name] = image.substr(0, image.find('@'));
  });
  return services;
}

std::string summary(const store::View& view) {
  const std::map<std::string, std::string> services = outdated_services(view);
  if (services.empty()) return "";
  std::vector<std::string> named;
  for (const auto& [name, tag] : services) {
    if (named.size() < kNamedMax) named.push_back(name + " (" + tag + ")");
  }
  if (services.size() > kNamedMax) named.emplace_back("...");
  return (services.size() == 1 ? "1 service has a newer image: "
                               : fmt::format("{} services have newer images: ", services.size())) +
         model::join(named, ", ");
}

}  // namespace skep::image_notices
