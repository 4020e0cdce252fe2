// Finds the image's entry in "auths" and builds the header.
// SPDX-License-Identifier: Apache-2.0
#include "cli/client/registry_login.hpp"

#include <algorithm>
#include <cstdlib>
#include <fstream>
#include <nlohmann/json.hpp>

#include "core/model/base64.hpp"
#include "core/model/image_reference.hpp"

namespace skep::cli {
namespace {

constexpr const char* kDockerHub = "https://index.docker.io/v1/";  // as `docker login` names it

std::string base64url(const std::string& bytes) {
  std::string text = model::to_base64(bytes);
  std::ranges::replace(text, '+', '-');
  std::ranges::replace(text, '/', '_');
  return text;
}

Json login_of(const std::string& server, const Json& entry) {
  std::string user = text_at(entry, "/username");
  std::string password = text_at(entry, "/password");
  if (const std::string pair = model::from_base64(text_at(entry, "/auth")).value_or("");
      !pair.empty()) {
    const size_t colon = std::min(pair.find(':'), pair.size());
    user = pair.substr(0, colon);
    password = colon < pair.size() ? pair.substr(colon + 1) : "";
  }
  Json login = {{"username", user}, {"password", password}, {"serveraddress", server}};
  const std::string token = text_at(entry, "/identitytoken");
  if (!token.empty()) login["identitytoken"] = token;
  return login;
}

}  // namespace

Result<Json> read_docker_config() {
  const char* folder = std::getenv("DOCKER_CONFIG");
  const char* home = std::getenv("HOME");
  const std::string path =
      (folder != nullptr ? std::string(folder)
                         : std::string(home != nullptr ? home : "") + "/.docker") +
      "/config.json";
  std::ifstream file(path);
  if (!file || file.peek() == std::ifstream::traits_type::eof()) return Json::object();
  Json config = Json::parse(file, nullptr, /*allow_exceptions=*/false);
  if (config.is_object()) return config;
  return fail(ErrorKind::invalid, path + " is not a JSON object");
}

Result<std::string> registry_login(const Json& config, const std::string& image) {
  const std::string host =
      model::parse_image_reference(image).value_or(model::ImageReference()).registry;
  const std::string registry = host == "docker.io" ? kDockerHub : host;
  const Json& helpers = value_at(config, "/credHelpers");
  if (!text_at(config, "/credsStore").empty() ||
      (helpers.is_object() && helpers.contains(registry))) {
    return fail(ErrorKind::unimplemented,
                "not implemented yet: logins kept by a credential helper");
  }
  const Json& logins = value_at(config, "/auths");
  if (logins.is_object()) {
    for (const auto& [server, entry] : logins.items()) {
      if (model::registry_of_server(server) == host) {
        return base64url(compact(login_of(server, entry)));
      }
    }
  }
  return base64url("{}");
}

}  // namespace skep::cli
