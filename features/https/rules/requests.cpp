// A request's data is the protobuf message of the model's codec.
// SPDX-License-Identifier: Apache-2.0
#include "features/https/rules/requests.hpp"

#include "core/model/codec/cluster.pb.h"
#include "core/model/codec/codec.hpp"
#include "features/https/feature.hpp"
#include "features/https/rules/certificates.hpp"

namespace skep::https {

model::FeatureRequest request_for(const model::HttpsChange& change) {
  proto::HttpsChange message;
  codec::encode(change, &message);
  return {std::string(kRules.name), message.SerializeAsString()};
}

Status apply_request(store::Draft& draft, std::string_view data, model::IdSource& ids,
                     model::WallTime now) {
  proto::HttpsChange message;
  if (!message.ParseFromString(std::string(data)))
    return fail(ErrorKind::invalid, "the request about HTTPS can't be decoded");
  SKEP_TRY_ASSIGN(const model::HttpsChange change, codec::decode(message));
  return apply_change(draft, change, ids, now);
}

}  // namespace skep::https
