// The documents of skep/runtime.h, to and from the structs of runtime_driver.hpp.
//
// Writers omit default values, because the contract defines an absent member as its default.
// Readers throw nlohmann::json::exception on a wrong type or a missing required member; their
// caller (typed_call.hpp) turns that into an Error.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <nlohmann/json_fwd.hpp>

#include "daemon/drivers/runtime_driver.hpp"

namespace skep::drivers {

nlohmann::json mount_json(const ContainerMount& mount);
nlohmann::json to_json(const ContainerRequest& request);
nlohmann::json to_json(const ExecRequest& request);
nlohmann::json to_json(const RegistryAuth& auth);

// The members of a create request that not every driver honours, and those that this one does.
std::vector<std::string> optional_members(const nlohmann::json& create);
std::vector<std::string> honoured_members(const nlohmann::json& capabilities);

CreatedContainer created_container(const nlohmann::json& document);
StartedContainer started_container(const nlohmann::json& document);
ContainerExit container_exit(const nlohmann::json& document);
ContainerState container_state(const nlohmann::json& document);
std::vector<ContainerState> container_states(const nlohmann::json& document);
RuntimeHealth runtime_health(const nlohmann::json& document);
ImageInfo image_info(const nlohmann::json& document);
std::vector<ImageInfo> image_infos(const nlohmann::json& document);
PullProgress pull_progress(const nlohmann::json& document);
ResolvedImage resolved_image(const nlohmann::json& document);
RemovedImage removed_image(const nlohmann::json& document);

}  // namespace skep::drivers
