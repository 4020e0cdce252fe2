// The feature's one write: it replaces model::Backups, if nobody else has since it was read.
// SPDX-License-Identifier: Apache-2.0
#include "core/model/codec/cluster.pb.h"
#include "core/model/codec/codec.hpp"
#include "core/store/draft.hpp"
#include "features/backup/feature.hpp"
#include "features/backup/rules/state.hpp"

namespace skep::backup {

model::FeatureRequest request_for(const model::Backups& backups) {
  proto::Backups message;
  codec::encode(backups, &message);
  return {std::string(kRules.name), message.SerializeAsString()};
}

Status apply_request(store::Draft& draft, std::string_view data, model::IdSource&,
                     model::WallTime) {
  proto::Backups message;
  if (!message.ParseFromString(std::string(data)))
    return fail(ErrorKind::invalid, "the request about backups can't be decoded");
  SKEP_TRY_ASSIGN(model::Backups backups, codec::decode(message));
  model::Cluster cluster = *draft.cluster();
  if (backups.revision++ != cluster.backups.revision)
    return fail(ErrorKind::conflict, "the state of the backups has changed meanwhile; try again");
  cluster.backups = std::move(backups);
  draft.put(std::move(cluster));
  return {};
}

}  // namespace skep::backup
