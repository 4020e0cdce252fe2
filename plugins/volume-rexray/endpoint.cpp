// Reads the three kinds of discovery files, and the URLs in them.
// SPDX-License-Identifier: Apache-2.0
#include "endpoint.hpp"

#include <filesystem>
#include <fstream>

#include "sdk/os/json.hpp"
#include "skep/cpp/driver.hpp"

namespace skep::volume_rexray {
namespace {

constexpr size_t kDiscoveryBytesMax = 64 << 10;  // an address and three paths

// `tcp_scheme` is what tcp:// stands for.
Endpoint endpoint_at(const std::string& url, const std::string& tcp_scheme,
                     const std::string& file) {
  const size_t colon = url.find("://");
  const std::string scheme = url.substr(0, colon);
  const std::string rest = colon == std::string::npos ? "" : url.substr(colon + 3);
  Endpoint endpoint;
  if (scheme == "unix" && rest.starts_with('/')) {
    endpoint.socket = rest;
  } else if (!rest.empty() && (scheme == "tcp" || scheme == "http" || scheme == "https")) {
    endpoint.url = (scheme == "tcp" ? tcp_scheme : scheme) + "://" + rest.substr(0, rest.find('/'));
  } else {
    throw sdk::Failure(SKEP_E_UNAVAILABLE,
                       file + " has no address such as unix:///PATH or tcp://HOST:PORT");
  }
  return endpoint;
}

Endpoint read_spec(const std::string& file) {
  std::string url;
  std::ifstream(file) >> url;
  return endpoint_at(url, "http", file);
}

Endpoint read_json(const std::string& file) {
  try {
    std::string text(kDiscoveryBytesMax, '\0');
    std::ifstream input(file);
    text.resize(static_cast<size_t>(input.read(text.data(), kDiscoveryBytesMax).gcount()));
    const sdk::json document = parse_json(text);
    if (document.is_discarded())
      throw sdk::Failure(SKEP_E_UNAVAILABLE, file + " can't be read: it " + why_discarded(text));
    const sdk::json tls = document.value("TLSConfig", sdk::json());
    Endpoint endpoint =
        endpoint_at(document.value("Addr", ""), tls.is_null() ? "http" : "https", file);
    if (tls.is_null()) return endpoint;
    endpoint.ca_file = tls.value("CAFile", "");
    endpoint.certificate_file = tls.value("CertFile", "");
    endpoint.key_file = tls.value("KeyFile", "");
    endpoint.verify = !tls.value("InsecureSkipVerify", false);
    return endpoint;
  } catch (const sdk::json::exception& error) {
    throw sdk::Failure(SKEP_E_UNAVAILABLE, file + " can't be read: " + error.what());
  }
}

}  // namespace

std::optional<Endpoint> find_endpoint(const std::string& name,
                                      const std::vector<std::string>& directories) {
  namespace fs = std::filesystem;
  std::error_code absent;
  for (const std::string& directory : directories) {
    for (const std::string& stem : {directory + "/" + name, directory + "/" + name + "/" + name}) {
      if (fs::is_socket(stem + ".sock", absent)) {
        Endpoint endpoint;
        endpoint.socket = stem + ".sock";
        return endpoint;
      }
      if (fs::is_regular_file(stem + ".spec", absent)) return read_spec(stem + ".spec");
      if (fs::is_regular_file(stem + ".json", absent)) return read_json(stem + ".json");
    }
  }
  return std::nullopt;
}

}  // namespace skep::volume_rexray
