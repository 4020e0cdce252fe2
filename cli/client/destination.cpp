// Applies docker's rules for hosts, contexts and TLS. A flag that docker would ignore is refused.
// SPDX-License-Identifier: Apache-2.0
#include "cli/client/destination.hpp"

#include <algorithm>

#include "cli/client/user_files.hpp"

namespace skep::cli {
namespace {

bool path_exists(const std::string& path) {
  return ::access(path.c_str(), F_OK) == 0;
}

Result<std::optional<TlsSettings>> chosen_tls(const ConnectionFlags& flags) {
  TlsSettings tls{.verify =
                      flags.tls_verify.value_or(!environment_value("DOCKER_TLS_VERIFY").empty())};
  // Even --tlsverify=false turns TLS on.
  if (!tls.verify && !flags.tls_verify &&
      !flags.tls.value_or(!environment_value("DOCKER_TLS").empty()))
    return std::nullopt;
  std::string folder = environment_value("DOCKER_CERT_PATH");
  if (folder.empty()) folder = docker_config_folder();
  for (size_t index = 0; index < std::size(kTlsFiles); ++index) {
    const auto& [file, pem] = kTlsFiles[index];
    const std::string path = flags.tls_files[index].value_or(folder + "/" + file);
    const bool is_needed = flags.tls_files[index] || (tls.verify && pem == &TlsSettings::ca);
    if (!is_needed && !path_exists(path)) continue;
    SKEP_TRY_ASSIGN(tls.*pem, read_text_file(path));
    if ((tls.*pem).empty()) return fail(ErrorKind::invalid, path + " is empty");
  }
  return tls;
}

Result<Destination> destination_at(const std::string& host, const ConnectionFlags& flags) {
  SKEP_TRY_ASSIGN(const DaemonAddress address, DaemonAddress::parse(host));
  Context context{.name = kDefaultContext, .hosts = {host}};
  if (address.scheme == DaemonAddress::Scheme::tcp) {
    SKEP_TRY_ASSIGN(context.tls, chosen_tls(flags));
  }
  return Destination{context};
}

// Fails with another kind than not_found, which a command would take for the absence of its own object.
Result<Context> chosen_context(const std::string& name) {
  return read_context(name).map_error([](const Error& error) {
    return Error{ErrorKind::invalid, error.message};
  });
}

// Returns the daemons to connect to for the Docker context `name`. If `host` isn't empty, it must
// be the address of one of the context's managers, and only that manager is used.
Result<Destination> destination_named(const std::string& name, const std::string& host) {
  SKEP_TRY_ASSIGN(Context context, chosen_context(name));
  if (host.empty()) return Destination{context};
  if (std::ranges::count(context.hosts, host) == 0)
    return fail(ErrorKind::invalid,
                "with --context, --host must be one of its managers; see `skep context ls`");
  context.hosts = {host};
  return Destination{context};
}

Result<Destination> by_precedence(std::string host, const ConnectionFlags& flags) {
  std::string name = flags.context.value_or("");
  if (!name.empty() && name != kDefaultContext) return destination_named(name, host);
  if (host.empty()) host = environment_value("SKEP_HOST");
  if (host.empty()) host = environment_value("DOCKER_HOST");
  if (!host.empty()) return destination_at(host, flags);
  if (name.empty()) name = environment_value("DOCKER_CONTEXT");
  const bool is_current = name.empty();
  if (is_current) {
    SKEP_TRY_ASSIGN(name, current_context());
  }
  if (name == kDefaultContext) return destination_at(kLocalHost, flags);
  SKEP_TRY_ASSIGN(const Context context, chosen_context(name));
  if (!is_current || context.made_by_skep) return Destination{context};
  return is_on_node() ? destination_at(kLocalHost, flags)
                      : Destination{context, DaemonKind::unsure};
}

}  // namespace

bool is_on_node() {
  return path_exists("/run/skep");
}

Result<Destination> choose_destination(std::string host, const ConnectionFlags& flags) {
  SKEP_TRY_ASSIGN(Destination chosen, by_precedence(std::move(host), flags));
  const bool wants_tls =
      flags.tls == true || flags.tls_verify ||
      std::ranges::any_of(flags.tls_files, [](auto& path) { return bool(path); });
  if (!wants_tls || (chosen.context.tls && chosen.context.name == kDefaultContext)) return chosen;
  return fail(ErrorKind::invalid,
              "the TLS flags need a host of the form tcp://HOST:PORT, and --tlsverify or --tls");
}

std::optional<std::string> local_docker() {
  const Result<Context> current = current_context().and_then(&read_context);
  for (const std::string& host :
       {current && !current->made_by_skep ? current->hosts.front() : "", std::string(kSystemDocker),
        environment_value("XDG_RUNTIME_DIR") + "/docker.sock",
        environment_value("HOME") + "/.docker/desktop/docker.sock",
        environment_value("HOME") + "/.docker/run/docker.sock"}) {
    const Result<DaemonAddress> address = DaemonAddress::parse(host);
    if (address && address->scheme == DaemonAddress::Scheme::local &&
        host.ends_with("/docker.sock") && path_exists(address->socket))
      return address->url;
  }
  return std::nullopt;
}

}  // namespace skep::cli
