// The fake runtime's images: one file per image name. A pull copies the file from another folder,
// the registry.
//
// The image "plain" always exists and represents the machine's own files. A file's content
// determines only the image's size and id. Each image has one name.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>
#include <mutex>
#include <optional>
#include <string>

#include "skep/cpp/driver.hpp"
#include "tests/fakes/wrong/put_off.hpp"

namespace wrong_driver {

using skep::sdk::json;

// Errors are skep::sdk::Failure with the texts of skep/runtime.h. [any thread]
class Images {
 public:
  // `user_of` returns a container that uses the image, if any.
  using UserOf = std::function<std::optional<std::string>(const std::string& name)>;

  Images(std::string folder, std::string registry, UserOf user_of, PutOff& put_off);

  bool has(const std::string& name) const;
  std::string id_of(const std::string& name) const;
  json inspect(const std::string& name_or_id) const;
  json list() const;
  // Copies the image. Idempotent. `tell` receives the stream's only item.
  json pull(const std::string& name, const std::function<void(const json&)>& tell);
  json remove(const std::string& name_or_id, bool force);

 private:
  std::string path(const std::string& name) const;
  // These two require the lock.
  std::string name_of(const std::string& name_or_id) const;
  json all() const;

  mutable std::mutex lock_;
  const std::string folder_;
  const std::string registry_;  // empty: nothing can be pulled
  const UserOf user_of_;
  PutOff& put_off_;
};

}  // namespace wrong_driver
