// Requests about this node's containers and images: the exec bodies and the registry login.
//
// An exec's body may be missing entirely. ConsoleSize is [rows, columns]. Any other value is
// ignored, since clients without a terminal send all sorts of things there.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/docker_json/tables.hpp"

#include "core/model/base64.hpp"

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

std::span<const Field<ExecCreate>> Table<ExecCreate>::fields() {
  using T = ExecCreate;
  static const Field<T> rows[] = {
      field<T, &T::user>("User"),
      field<T, &T::privileged>("Privileged"),
      field<T, &T::tty>("Tty"),
      field<T, &T::console>("ConsoleSize"),
      field<T, &T::attach_stdin>("AttachStdin"),
      field<T, &T::attach_stdout>("AttachStdout"),
      field<T, &T::attach_stderr>("AttachStderr"),
      field<T, &T::detach_keys>("DetachKeys"),
      field<T, &T::env>("Env"),
      field<T, &T::working_dir>("WorkingDir"),
      field<T, &T::command>("Cmd"),
  };
  return rows;
}

std::span<const Field<ExecStart>> Table<ExecStart>::fields() {
  using T = ExecStart;
  static const Field<T> rows[] = {
      field<T, &T::detach>("Detach"),
      field<T, &T::tty>("Tty"),
      field<T, &T::console>("ConsoleSize"),
  };
  return rows;
}

std::span<const Field<RegistryLogin>> Table<RegistryLogin>::fields() {
  using T = RegistryLogin;
  static const Field<T> rows[] = {
      field<T, &T::username>("username"),
      field<T, &T::password>("password"),
      field<T, &T::server_address>("serveraddress"),
      field<T, &T::identity_token>("identitytoken"),
      field<T, &T::registry_token>("registrytoken"),
  };
  return rows;
}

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
