// Resolves tags, checks logins and pushes images, trying a registry's servers in order.
// SPDX-License-Identifier: Apache-2.0
#include "runtime-containerd/registries.hpp"

#include "cri.pb.h"
#include "runtime-containerd/record.hpp"
#include "runtime-containerd/registry_client.hpp"
#include "runtime-containerd/text.hpp"
#include "sdk/os/json.hpp"
#include "sdk/os/text.hpp"
#include "sdk/os/urls.hpp"

namespace skep::containerd {

using sdk::Failure;
using sdk::json;

namespace {

constexpr int64_t kRequestMs = 15'000;       // when the call has no deadline
constexpr int64_t kPushMs = 24 * 3'600'000;  // a stalled push ends much earlier
constexpr int64_t kReplySpareMs = 200;       // so that our error arrives before the call's deadline
constexpr int kStatusTimeoutMs = 2'000;

// Calls `ask` for each of `hosts` until one succeeds. If all fail, throws with each host's error.
json ask_in_order(const std::vector<RegistryHost>& hosts, const PendingCall& held,
                  const std::string& scope, int64_t usual_ms,
                  const std::function<json(RegistryClient&, const RegistryHost&)>& ask) {
  const json auth = held.request().value("auth", json::object());
  RegistryLogin login;
  if (auth.is_object()) {
    login = {auth.value("username", ""), auth.value("password", ""),
             auth.value("identity_token", "")};
  }
  skep_status code = SKEP_E_UNAVAILABLE;
  std::string reasons;
  for (const RegistryHost& host : hosts) {
    int64_t left_ms = held.remaining_ms().value_or(usual_ms) - kReplySpareMs;
    // The last host is the registry itself, and the others are mirrors. A mirror gets only two
    // thirds of the remaining time, so that the registry can still be tried if the mirror hangs. A
    // mirror with the registry's own URL gets all of it.
    if (host.url != hosts.back().url) left_ms = left_ms * 2 / 3;
    RegistryClient client(host, login, scope,
                          std::chrono::steady_clock::now() + std::chrono::milliseconds(left_ms),
                          [&held] { return held.finished(); });
    try {
      return ask(client, host);
    } catch (const Failure& failure) {
      if (code != SKEP_E_DENIED && failure.code() != SKEP_E_UNAVAILABLE) code = failure.code();
      if (reasons.find(failure.what()) != std::string::npos) continue;
      os::append_item(reasons, "; ", failure.what());
    }
  }
  throw Failure(code, reasons.empty() ? "its hosts.toml allows no server to answer" : reasons);
}

// Streams a blob from containerd for an upload. `progress` gets the number of bytes read so far.
RegistryUpload upload_of(Rpc& rpc, const PendingCall& held, const Blob& blob,
                         std::function<void(int64_t)> progress) {
  const auto open = [&rpc, &held, digest = blob.digest, progress]() -> Pieces {
    const Pieces pieces = read_blob(rpc, digest, 0, [&held] { return held.finished(); });
    return [pieces, progress, count = int64_t{0}]() mutable {
      std::string piece = pieces();
      progress(count += static_cast<int64_t>(piece.size()));
      return piece;
    };
  };
  return {blob, open};
}

// Uploads a blob unless the registry has it. As in Docker, progress is reported only for layers.
void push_blob(Rpc& rpc, PendingCall& held, RegistryClient& client, const std::string& repository,
               const Blob& blob, bool is_layer) {
  const auto report = [&](const char* status, int64_t current) {
    if (!is_layer) return;
    held.emit(
        {{"layer", blob.digest}, {"status", status}, {"current", current}, {"total", blob.size}});
  };
  if (client.has_blob(repository, blob.digest)) return report("Layer already exists", blob.size);
  client.put_blob(repository,
                  upload_of(rpc, held, blob, [&](int64_t current) { report("Pushing", current); }));
  report("Pushed", blob.size);
}

}  // namespace

void Registries::resolve(PendingCallPtr held) {
  const std::string reference = normalise_reference(text_of(held->request(), "image"));
  const size_t slash = reference.find('/');
  if (slash == std::string::npos) throw Failure(SKEP_E_INVALID, "an image id is in no registry");
  threads_.run(held, [this, held, reference, slash] {
    const std::string registry = reference.substr(0, slash);
    const size_t end = reference.find_first_of(":@", slash);
    const std::string repository = reference.substr(slash + 1, end - slash - 1);
    std::vector<RegistryHost> hosts = hosts_of(registry);
    std::erase_if(hosts, [&](const RegistryHost& host) {
      return !host.pulls || (reference[end] == ':' && !host.resolves);
    });
    return ask_in_order(hosts, *held, "repository:" + repository + ":pull", kRequestMs,
                        [&](RegistryClient& client, const RegistryHost& host) {
                          // A mirror may serve several registries. The query parameter "ns" tells
                          // it which one we want.
                          return manifests_.describe(
                              client, repository, reference.substr(end + 1),
                              host.is_mirror ? "?ns=" + os::url_escape(registry) : "");
                        });
  });
}

void Registries::login(PendingCallPtr held) {
  const std::string registry = text_of(held->request(), "registry");
  if (registry.empty() || registry.front() == '.' || registry.find('/') != std::string::npos) {
    throw Failure(SKEP_E_INVALID, "registry: not a host");
  }
  threads_.run(held, [this, held, registry] {
    return ask_in_order(own_hosts_of(registry), *held, "", kRequestMs,
                        [](RegistryClient& client, const RegistryHost&) {
                          client.get("/");
                          return json::object();
                        });
  });
}

void Registries::push(PendingCallPtr held) {
  const std::string reference = normalise_reference(text_of(held->request(), "image"));
  if (reference.find("sha256:") != std::string::npos) {
    throw Failure(SKEP_E_INVALID, "only an image's tag can be pushed");
  }
  threads_.run(held, [this, held, reference] {
    const ImageFactsPtr image = store_.find(reference);
    check_complete(rpc_, *image);
    const size_t slash = reference.find('/');
    const size_t colon = reference.rfind(':');
    const std::string repository = reference.substr(slash + 1, colon - slash - 1);
    const auto send = [&](RegistryClient& client, const RegistryHost&) {
      for (const Blob& blob : image->blobs) {
        push_blob(rpc_, *held, client, "/" + repository, blob, blob.digest != image->id);
      }
      client.put_manifest("/" + repository, reference.substr(colon + 1),
                          upload_of(rpc_, *held, image->manifest, [](int64_t) {}));
      return image->manifest.document();
    };
    return ask_in_order(own_hosts_of(reference.substr(0, slash)), *held,
                        "repository:" + repository + ":pull,push", kPushMs, send);
  });
}

// The registry's own servers, for logins and pushes. Mirrors are left out: they take no pushes, and
// a public mirror would accept a wrong password. A mirror at the registry's own address is kept,
// because operators commonly add such an entry to configure plain HTTP or a CA.
std::vector<RegistryHost> Registries::own_hosts_of(const std::string& registry) {
  std::vector<RegistryHost> hosts = hosts_of(registry);
  std::erase_if(hosts, [&](const RegistryHost& host) {
    return host.is_mirror && os::host_and_port(host.url) != registry;
  });
  return hosts;
}

std::vector<RegistryHost> Registries::hosts_of(const std::string& registry) {
  if (!config_.registry_config_path.empty()) {
    return registry_hosts(config_.registry_config_path, registry);
  }
  ::runtime::v1::StatusRequest request;
  request.set_verbose(true);
  const auto status = rpc_.call<::runtime::v1::StatusResponse>(
      "/runtime.v1.RuntimeService/Status", request, {.timeout_ms = kStatusTimeoutMs});
  json config;
  for (const auto& entry : status.info()) {
    if (entry.key() == "config") config = parse_json(entry.value());
  }
  if (config.is_discarded()) throw Failure(SKEP_E_INTERNAL, "containerd's settings can't be read");
  // containerd 2 no longer reports its registry settings, so assume the default folders.
  if (!config.contains("registry")) return registry_hosts(kContainerd2Folders, registry);
  json& settings = config["registry"];
  const std::string folders = settings.value("configPath", "");
  if (folders.empty() &&
      (settings["mirrors"].contains(registry) || settings["mirrors"].contains("*") ||
       settings["configs"].contains(registry))) {
    throw Failure(SKEP_E_PRECONDITION,
                  "containerd's config.toml sets up " + registry +
                      " by the deprecated registry.mirrors or registry.configs; use config_path");
  }
  return registry_hosts(folders, registry);
}

}  // namespace skep::containerd
