// The files of Docker's contexts. With ID the SHA-256 of a context's name, they are
// contexts/meta/ID/meta.json and contexts/tls/ID/docker/*.pem. config.json names the current one.
// SPDX-License-Identifier: Apache-2.0
#include "cli/client/contexts.hpp"

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <nlohmann/json.hpp>

#include "cli/json.hpp"
#include "core/base/text.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/files.hpp"
#include "sdk/os/json.hpp"
#include "sdk/os/sha256.hpp"

namespace skep::cli {
namespace {

namespace fs = std::filesystem;

// `part` is "meta" or "tls".
fs::path context_folder(const char* part, const std::string& name) {
  return fs::path(docker_config_folder()) / "contexts" / part / os::sha256_hex(name);
}

// A missing file counts as empty.
Result<std::string> read_setting(const fs::path& path) {
  const os::Result<std::string> text = os::read_file(path);
  if (!text && text.error().number == ENOENT) return "";
  return or_error(ErrorKind::invalid, text);
}

// Writes a settings file that only its owner can read. If `path` is a symlink, replaces its target
// and keeps the link, because many users link their settings to files in a repository.
Status write_setting(const fs::path& path, const std::string& text) {
  std::error_code error;
  const fs::path real = fs::weakly_canonical(path, error);
  if (!error) fs::create_directories(real.parent_path(), error);
  if (error) return fail_errno("can't write " + path.string(), error.value());
  return or_error(ErrorKind::internal, os::replace_file(real, text));
}

Status remove_setting(const fs::path& path) {
  std::error_code error;
  fs::remove_all(path, error);
  return error ? fail_errno("can't remove " + path.string(), error.value()) : Status();
}

std::string docker_config_file() {
  return docker_config_folder() + "/config.json";
}

Result<Json> read_docker_config() {
  SKEP_TRY_ASSIGN(const std::string text, read_setting(docker_config_file()));
  Json config = parse_json<Json>(text.empty() ? "{}" : text);
  if (config.is_object()) return config;
  return fail(ErrorKind::invalid,
              docker_config_file() + " is not a JSON object; correct that file");
}

}  // namespace

std::string environment_value(const char* name) {
  const char* value = std::getenv(name);
  return value != nullptr ? value : "";
}

std::string docker_config_folder() {
  const std::string folder = environment_value("DOCKER_CONFIG");
  return folder.empty() ? environment_value("HOME") + "/.docker" : folder;
}

Status validate_context_name(const std::string& name) {
  if (name.size() >= 2 && name != kDefaultContext && model::is_alphanumeric(name.substr(0, 1)) &&
      model::is_alphanumeric(name, "_.+-"))
    return {};
  return fail(ErrorKind::invalid,
              "a context's name has two or more letters, digits or characters of _.+-, begins "
              "with a letter or digit, and isn't \"default\"");
}

Result<Context> parse_context(const std::string& text) {
  const Json meta = parse_json<Json>(text);
  const std::string host = text_at(meta, "/Endpoints/docker/Host");
  if (host.empty()) return fail(ErrorKind::invalid, "it isn't a Docker context with a host");
  Context context{.name = text_at(meta, "/Name"),
                  .description = text_at(meta, "/Metadata/Description")};
  const std::string field = std::string("/Metadata/") + kContextHostsField;
  for (const Json& one : array_at(meta, field)) context.hosts.push_back(text_at(one, ""));
  // `docker context update` may have changed `host` to another manager, or to a daemon outside this
  // cluster. So use the stored list of managers only if it contains `host`.
  context.made_by_skep = std::erase(context.hosts, host) > 0;
  if (context.made_by_skep) context.cluster = text_at(meta, "/Metadata/skep.cluster");
  if (!context.made_by_skep) context.hosts.clear();
  context.hosts.insert(context.hosts.begin(), host);
  if (flag_at(meta, "/Endpoints/docker/SkipTLSVerify")) context.tls = TlsSettings{.verify = false};
  return context;
}

std::string context_json(const Context& context) {
  Json meta = {{"Name", context.name}};
  meta["Metadata"] = {{"Description", context.description}, {kContextHostsField, context.hosts}};
  if (!context.cluster.empty()) meta["Metadata"]["skep.cluster"] = context.cluster;
  meta["Endpoints"]["docker"] = {{"Host", context.hosts.front()},
                                 {"SkipTLSVerify", context.tls && !context.tls->verify}};
  return compact(meta);
}

Result<Context> read_context(const std::string& name) {
  const fs::path path = context_folder("meta", name) / "meta.json";
  SKEP_TRY_ASSIGN(const std::string text, read_setting(path));
  if (text.empty())
    return fail(ErrorKind::not_found,
                "there is no context \"" + name + "\"; see `skep context ls`");
  Result<Context> context = parse_context(text);
  if (!context) return fail(context.error().within(path.string()));
  TlsSettings tls = context->tls.value_or(TlsSettings());
  for (const auto& [file, pem] : kTlsFiles) {
    SKEP_TRY_ASSIGN(tls.*pem, read_setting(context_folder("tls", name) / "docker" / file));
    if (!(tls.*pem).empty()) context->tls = tls;
  }
  return context;
}

Result<std::vector<Context>> list_contexts() {
  const std::string folder = docker_config_folder() + "/contexts/meta";
  std::vector<Context> all;
  std::error_code error;
  for (fs::directory_iterator next(folder, error), end; next != end; next.increment(error)) {
    const fs::path path = next->path() / "meta.json";
    if (::access(path.c_str(), F_OK) != 0) continue;
    const Result<Context> context = read_setting(path).and_then(&parse_context);
    if (!context) return fail(context.error().within(path.string()));
    all.push_back(*context);
  }
  if (error && error.value() != ENOENT) return fail_errno("can't list " + folder, error.value());
  std::ranges::sort(all, {}, &Context::name);
  return all;
}

Status save_context(const Context& context) {
  SKEP_TRY(validate_context_name(context.name));
  if (context.hosts.empty()) return fail(ErrorKind::invalid, "a context needs a host");
  const TlsSettings tls = context.tls.value_or(TlsSettings());
  for (const auto& [file, pem] : kTlsFiles) {
    const fs::path path = context_folder("tls", context.name) / "docker" / file;
    SKEP_TRY((tls.*pem).empty() ? remove_setting(path) : write_setting(path, tls.*pem));
  }
  return write_setting(context_folder("meta", context.name) / "meta.json", context_json(context));
}

Status remove_context(const std::string& name) {
  const Result<Context> old = read_context(name);
  if (!old && old.error().kind == ErrorKind::not_found) return fail(old.error());
  SKEP_TRY_ASSIGN(const std::string current, current_context());
  if (current == name) SKEP_TRY(use_context(kDefaultContext));
  SKEP_TRY(remove_setting(context_folder("meta", name)));
  return remove_setting(context_folder("tls", name));
}

Result<std::string> current_context() {
  // Use the default context if the config file is missing or inaccessible. It can be inaccessible
  // after `su`, when HOME may still point to another account's home.
  if (::access(docker_config_file().c_str(), F_OK) != 0) return kDefaultContext;
  SKEP_TRY_ASSIGN(const Json config, read_docker_config());
  const std::string name = text_at(config, "/currentContext");
  return name.empty() ? kDefaultContext : name;
}

Status use_context(const std::string& name) {
  SKEP_TRY_ASSIGN(Json config, read_docker_config());
  config.erase("currentContext");
  if (name != kDefaultContext) {
    SKEP_TRY(read_context(name));
    config["currentContext"] = name;
  }
  return write_setting(docker_config_file(), indented(config) + "\n");
}

}  // namespace skep::cli
