// A host's record of a driver's objects: enough to restore them after its process is lost.
//
// The daemon keeps handles and holders in its own store. `skep plugin run` collects them here from
// the responses it sees, so kill and restart behave like a real crash. With --keep the record is
// persisted too, since a driver might delete objects that are not restored.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.hpp"
#include "sdk/host/catalog.hpp"

namespace skep::cli {

class ObjectBook {
 public:
  // Records a successful operation.
  void saw(const host::Operation& operation, std::string_view request, std::string_view reply);

  // Converts to and from JSON lines. Errors: invalid, for malformed text.
  std::string to_text() const;
  static Result<ObjectBook> from_text(std::string_view text);

  // The skep.base/1 restore requests, one per object, in id order.
  std::vector<std::string> restore_requests() const;
  // The restore_done request.
  std::string restore_done_request() const;

 private:
  struct Object {
    std::string handle;                               // JSON
    std::optional<std::vector<std::string>> holders;  // of a volume
  };
  std::map<std::string, Object> objects_;
};

}  // namespace skep::cli
