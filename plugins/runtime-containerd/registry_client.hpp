// Sends requests to one image registry server, and logs in when asked. libcurl does HTTP and TLS.
//
// The first request is anonymous. A 401 names the scheme: Basic repeats the request with the
// password, and Bearer first trades the credentials for a token at the server that the 401 names.
// Redirects of reads are followed, but never carry the credentials to another server.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <chrono>
#include <functional>
#include <map>
#include <mutex>
#include <string>
#include <vector>

#include "runtime-containerd/blobs.hpp"
#include "runtime-containerd/registry_hosts.hpp"

namespace skep::containerd {

// A login at a registry. If all fields are empty, requests are anonymous.
struct RegistryLogin {
  std::string username;
  std::string password;
  std::string identity_token;  // used instead of the other two
};

struct RegistryAnswer {
  long status = 0;
  std::string media_type;
  std::string body;
  std::vector<std::string> challenges;  // the WWW-Authenticate headers
  std::string location;
  std::string digest;  // the header Docker-Content-Digest
};

struct RegistryUpload {
  Blob blob;
  std::function<Pieces()> open;  // called again if the request is repeated
};

// An HTTP client for one registry server. Not thread-safe.
class RegistryClient {
 public:
  // `scope` is the access to request in a bearer token, such as "repository:a/b:pull"; it is empty
  // if only the login is checked. All requests end by `deadline`, or within a second after the
  // cancellation check `unwanted` returns true.
  RegistryClient(RegistryHost host, RegistryLogin login, std::string scope,
                 std::chrono::steady_clock::time_point deadline, std::function<bool()> unwanted);

  // Gets `path` below the API's root. Blocks. Throws Failure for anything but 200: SKEP_E_DENIED,
  // SKEP_E_NOTFOUND, or else SKEP_E_UNAVAILABLE. The message names the server.
  RegistryAnswer get(const std::string& path);
  // The digest that HEAD names, or "" if the server doesn't say. Throws if it is silent or at its limit.
  std::string digest_at(const std::string& path);
  // The calls of an image push. `repository` begins with "/". They block, and throw as get() does.
  bool has_blob(const std::string& repository, const std::string& digest);
  void put_blob(const std::string& repository, const RegistryUpload& upload);
  void put_manifest(const std::string& repository, const std::string& tag,
                    const RegistryUpload& upload);

 private:
  struct Request {
    std::string_view method;
    std::string url;
    std::string form{};                      // the body of a POST
    const RegistryUpload* upload = nullptr;  // the body of a PUT
  };
  // Sends a request. On a 401, as after a token has expired, logs in and sends it again.
  RegistryAnswer ask(const Request& request);
  RegistryAnswer send(const Request& request, const std::string& authorization) const;
  std::string token_for(const std::string& challenge) const;
  std::string basic_authorization() const;  // empty without a user

  RegistryHost host_;
  RegistryLogin login_;
  std::string scope_;
  std::chrono::steady_clock::time_point deadline_;
  std::function<bool()> unwanted_;
  std::string authorization_;  // the header's value, once the server has asked for one
};

// Looks manifests up. Docker Hub counts a GET as a pull, but not a HEAD, so only one with a new digest is fetched.
class Manifests {
 public:
  // Returns a manifest's digest, type, size and platforms as the reply of the driver operation
  // `resolve`. `object` is a tag or a digest. `query` is appended to each URL. Any thread. Blocks, and
  // throws as RegistryClient::get() does.
  sdk::json describe(RegistryClient& client, const std::string& repository,
                     const std::string& object, const std::string& query);

 private:
  std::mutex mutex_;
  std::map<std::string, sdk::json> known_;  // by digest
};

}  // namespace skep::containerd
