// The record that `skep plugin run` keeps of the objects (such as volumes) that a driver created.
//
// A restarted driver must be given each object's handle and holders through `restore`. skepd stores
// them itself; `plugin run` collects them from the driver's replies, so that its `kill` and
// `restart` behave like a real crash. With --keep the record is saved to disk, since a driver might
// delete objects that are not restored.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.hpp"
#include "lib/host/catalog.hpp"

namespace skep::cli {

class ObjectBook {
 public:
  // Updates the record of the driver's objects (such as volumes) after a successful driver call.
  // The record is used to restore those objects when the driver restarts.
  void saw(const host::Operation& operation, std::string_view request, std::string_view reply);

  // Converts to and from JSON lines. Errors: invalid, for malformed text.
  std::string to_text() const;
  static Result<ObjectBook> from_text(std::string_view text);

  // The requests for the driver's `restore` operation, one for each recorded object, in id order.
  std::vector<std::string> restore_requests() const;
  // The request for the driver's `restore_done` operation, which follows the last `restore`.
  std::string restore_done_request() const;

 private:
  struct Object {
    std::string handle;                               // JSON
    std::optional<std::vector<std::string>> holders;  // of a volume
  };
  std::map<std::string, Object> objects_;
};

}  // namespace skep::cli
