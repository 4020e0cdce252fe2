// Which images the daily check looks up, and what it stores. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <string>
#include <vector>

#include "core/rules/features.hpp"

namespace skep::image_notices {

// An image that services run.
struct Lookup {
  std::string image;  // with its tag and digest
  std::string login;  // see TaskSpec::registry_auth
  auto operator<=>(const Lookup&) const = default;

  std::string tag() const { return image.substr(0, image.find('@')); }
};

// Those with a tag and a digest, unless the managers store them.
std::set<Lookup> lookups_in(const store::View& view);
// Whether a day has passed since the last check, or since the cluster was made.
bool is_due(const model::Cluster& cluster, model::WallTime now);
// The tags of the services whose images the last check has found outdated, by the services' names.
std::map<std::string, std::string> outdated_services(const store::View& view);
// "2 services have newer images: shop_db (postgres:17), ...". Empty if none has.
std::string summary(const store::View& view);

// The write that stores a check's `outdated`.
model::FeatureRequest request_for(const model::ImageCheck& check);
// See model::FeatureRules::apply.
Status apply_request(store::Draft& draft, std::string_view data, model::IdSource& ids,
                     model::WallTime now);

}  // namespace skep::image_notices
