// Parses the requests of `docker exec`, and the registry login in the header X-Registry-Auth.
//
// An exec request may have no body. Its field ConsoleSize should be [rows, columns]; any other
// value is ignored, because clients without a terminal send arbitrary values there.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/docker_json/tables.hpp"

namespace skep::docker_json {

template <>
struct Codec<ConsoleSize> {
  static Status parse(const Json& json, ConsoleSize& out, const Path& path) {
    std::vector<uint16_t> size;
    if (!Codec<std::vector<uint16_t>>::parse(json, size, path) || size.size() != 2) return {};
    out = {size[0], size[1]};
    return {};
  }
  static void print(const ConsoleSize& value, Writer& out) {
    out.print(std::vector<uint16_t>{value.rows, value.columns});
  }
};

SKEP_TABLE(ExecCreate) = {
    {"User", SKEP_AT(user)},
    {"Privileged", SKEP_AT(privileged)},
    {"Tty", SKEP_AT(tty)},
    {"ConsoleSize", SKEP_AT(console)},
    {"AttachStdin", SKEP_AT(attach_stdin)},
    {"AttachStdout", SKEP_AT(attach_stdout)},
    {"AttachStderr", SKEP_AT(attach_stderr)},
    {"DetachKeys", SKEP_AT(detach_keys)},
    {"Env", SKEP_AT(env)},
    {"WorkingDir", SKEP_AT(working_dir)},
    {"Cmd", SKEP_AT(command)},
};

SKEP_TABLE(ExecStart) = {
    {"Detach", SKEP_AT(detach)},
    {"Tty", SKEP_AT(tty)},
    {"ConsoleSize", SKEP_AT(console)},
};

SKEP_TABLE(RegistryLogin) = {
    {"username", SKEP_AT(username)},
    {"password", SKEP_AT(password)},
    {"serveraddress", SKEP_AT(server_address)},
    {"identitytoken", SKEP_AT(identity_token)},
    {"registrytoken", SKEP_AT(registry_token)},
};

Result<ExecCreate> parse_exec_create(std::string_view json) {
  return parse_value<ExecCreate>(json.empty() ? "{}" : json);
}

Result<ExecStart> parse_exec_start(std::string_view json) {
  return parse_value<ExecStart>(json.empty() ? "{}" : json);
}

Result<RegistryLogin> parse_registry_login(std::string_view header) {
  if (header.empty()) return RegistryLogin();
  const std::optional<std::string> text = model::from_base64(header);
  Result<RegistryLogin> login = parse_value<RegistryLogin>(text ? *text : "");
  if (!login) {
    return fail(ErrorKind::invalid, "X-Registry-Auth: expected base64 of a JSON object");
  }
  if (!login->registry_token.empty()) {
    return fail(ErrorKind::unimplemented, "not implemented yet: registrytoken of X-Registry-Auth");
  }
  return login;
}

}  // namespace skep::docker_json
