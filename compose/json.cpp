// Looks a path up in JSON. Unlike a JSON pointer, a path has no array indexes and no escapes.
// SPDX-License-Identifier: Apache-2.0
#include "compose/json.hpp"

#include <nlohmann/json.hpp>

namespace skep::compose {

const Json& value_at(const Json& in, std::string_view path) {
  static const Json kNull;
  const Json* at = &in;
  while (!path.empty()) {
    path.remove_prefix(1);  // the slash
    const size_t end = std::min(path.find('/'), path.size());
    const std::string key(path.substr(0, end));
    path.remove_prefix(end);
    const auto found = at->find(key);  // finds nothing in a value that is no object
    if (found == at->end()) return kNull;
    at = &*found;
  }
  return *at;
}

}  // namespace skep::compose
