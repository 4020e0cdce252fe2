// Reads containerd's record of a container. The create request is stored in one of its extension
// fields. If that is missing or isn't a JSON object, this driver didn't create the record, and the
// request reads as empty.
// SPDX-License-Identifier: Apache-2.0
#include "runtime-containerd/record.hpp"

#include <algorithm>

#include "github.com/containerd/containerd/api/services/containers/v1/containers.pb.h"
#include "schema_fields.hpp"
#include "skep/cpp/fields.hpp"

namespace skep::containerd {

using sdk::Failure;
using sdk::json;

std::string text_of(const json& request, const char* field) {
  return sdk::Fields(request).text(field);
}

std::string id_of(const json& request, const char* field) {
  return sdk::Fields(request).id(field);
}

bool is_same_request(const json& one, const json& other) {
  return std::ranges::all_of(kRecordFields, [&](const char* field) {
    return one.value(field, json()) == other.value(field, json());
  });
}

json request_of(const ContainerRecord& record) {
  const auto found = record.extensions().find(kRequestExtension);
  if (found == record.extensions().end()) return json::object();
  json request = json::parse(found->second.value(), nullptr, false);
  return request.is_object() ? request : json::object();
}

bool is_ours(const ContainerRecord& record, const std::string& node) {
  const auto label = record.labels().find(kNodeLabel);
  return label != record.labels().end() && label->second == node;
}

std::string cgroup_path(const json& request) {
  if (const std::string scope = request.value(kScopeField, std::string()); !scope.empty())
    return "/system.slice/skep-" + scope + ".scope";
  return request.value("cgroup_parent", std::string("/skep")) + "/" +
         request.value("id", std::string("unknown"));
}

Failure no_such_container(const std::string& id) {
  return Failure(SKEP_E_NOTFOUND, "No such container: " + id);
}

Failure not_running(const std::string& id) {
  return Failure(SKEP_E_PRECONDITION, "Container " + id + " is not running");
}

}  // namespace skep::containerd
