// The feature's one write: the result of a check, and the notice of it.
// SPDX-License-Identifier: Apache-2.0
#include "core/model/codec/cluster.pb.h"
#include "core/model/codec/codec.hpp"
#include "core/requests/feature_level.hpp"
#include "features/image_notices/feature.hpp"
#include "features/image_notices/rules/check.hpp"

namespace skep::image_notices {
namespace {

// An hour short of a week, so that the notice keeps its day.
constexpr std::chrono::hours kNoticePeriod{7 * 24 - 1};
constexpr size_t kOutdatedMax = 256;  // they are a part of the cluster's row

}  // namespace

model::FeatureRequest request_for(const model::ImageCheck& check) {
  proto::ImageCheck message;
  codec::encode(check, &message);
  return {std::string(kRules.name), message.SerializeAsString()};
}

Status apply_request(store::Draft& draft, std::string_view data, model::IdSource&,
                     model::WallTime now) {
  SKEP_TRY(
      requests::needs_level(draft, model::FeatureLevel::releases, "the check for newer images"));
  proto::ImageCheck message;
  if (!message.ParseFromString(std::string(data)))
    return fail(ErrorKind::invalid, "the check of images can't be decoded");
  SKEP_TRY_ASSIGN(model::ImageCheck check, codec::decode(message));
  model::Cluster cluster = *draft.cluster();
  check.outdated.resize(std::min(check.outdated.size(), kOutdatedMax));
  check.checked_at = now;
  check.noticed_at = cluster.image_check.noticed_at;
  cluster.image_check = std::move(check);
  draft.put(cluster);
  model::Notifications& state = cluster.notifications;
  const std::string what = summary(draft);
  const model::WallTime last = cluster.image_check.noticed_at;
  if (what.empty() || state.receivers.empty() ||
      (last && std::chrono::abs(now - last) < kNoticePeriod))
    return {};
  state.add_news({"images", false, what, "skep stack outdated", now});
  cluster.image_check.noticed_at = now;
  draft.put(std::move(cluster));
  return {};
}

}  // namespace skep::image_notices
