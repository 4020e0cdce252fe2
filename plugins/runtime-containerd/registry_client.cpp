// The HTTP client for registries, with Basic and Bearer logins. Each request has its own libcurl
// handle.
// SPDX-License-Identifier: Apache-2.0
#include "runtime-containerd/registry_client.hpp"

#include <curl/curl.h>
#include <openssl/evp.h>
#include <strings.h>

#include <algorithm>
#include <exception>
#include <memory>

#include "runtime-containerd/image_documents.hpp"
#include "runtime-containerd/text.hpp"
#include "sdk/os/files.hpp"
#include "sdk/os/json.hpp"
#include "sdk/os/sha256.hpp"
#include "sdk/os/urls.hpp"
#include "skep/cpp/driver.hpp"

namespace skep::containerd {

using sdk::Failure;
using sdk::json;

namespace {

constexpr size_t kAnswerBytesMax = 4u << 20;  // containerd's limit for a manifest
constexpr long kRedirectsMax = 5;
constexpr long kConnectS = 15;
constexpr long kSilenceS = 300;  // a registry copies a large layer before it answers
constexpr const char* kAcceptManifests =
    "Accept: application/vnd.docker.distribution.manifest.v2+json, "
    "application/vnd.docker.distribution.manifest.list.v2+json, "
    "application/vnd.oci.image.manifest.v1+json, application/vnd.oci.image.index.v1+json, */*";

size_t append_answer(char* bytes, size_t, size_t count, void* body) {
  std::string& text = *static_cast<std::string*>(body);
  return text.size() + count > kAnswerBytesMax ? 0 : (text.append(bytes, count), count);
}

int stop_if_unwanted(void* unwanted, curl_off_t, curl_off_t, curl_off_t, curl_off_t) {
  return (*static_cast<const std::function<bool()>*>(unwanted))() ? 1 : 0;
}

// "https://host:5000/v2/a?b" -> "https://host:5000"
std::string server_of(const std::string& url) {
  return os::url_part(url, CURLUPART_SCHEME) + "://" + os::host_and_port(url);
}

void set_tls(CURL* curl, const RegistryHost& host) {
  std::string certificates;
  for (const std::string& path : host.ca_files) {
    const os::Result<std::string> text = os::read_file(path);
    if (!text) throw sdk::Failure(SKEP_E_PRECONDITION, text.error().message());
    certificates += *text + "\n";
  }
  // This replaces libcurl's CA bundle. The system's CAs are still trusted through its CA directory.
  curl_blob blob{certificates.data(), certificates.size(), CURL_BLOB_COPY};
  if (!certificates.empty()) curl_easy_setopt(curl, CURLOPT_CAINFO_BLOB, &blob);
  if (!host.client_certificate.empty()) {
    curl_easy_setopt(curl, CURLOPT_SSLCERT, host.client_certificate.c_str());
  }
  if (!host.client_key.empty()) curl_easy_setopt(curl, CURLOPT_SSLKEY, host.client_key.c_str());
  if (host.skip_verify) {
    curl_easy_setopt(curl, CURLOPT_SSL_VERIFYPEER, 0L);
    curl_easy_setopt(curl, CURLOPT_SSL_VERIFYHOST, 0L);
  }
}

std::vector<std::string> headers_named(CURL* curl, const char* name) {
  std::vector<std::string> values;
  curl_header* header = nullptr;
  while (curl_easy_header(curl, name, values.size(), CURLH_HEADER, -1, &header) == CURLHE_OK) {
    values.emplace_back(header->value);
  }
  return values;
}

// The value of `name` in: Bearer realm="https://auth.example/token",service=registry
std::string challenge_value(const std::string& challenge, const std::string& name) {
  size_t from = challenge.find(name + "=");
  if (from == std::string::npos) return {};
  from += name.size() + 1;
  const bool quoted = challenge[from] == '"';
  if (quoted) ++from;
  return challenge.substr(from, challenge.find(quoted ? '"' : ',', from) - from);
}

void throw_unless_ok(const RegistryAnswer& answer, const std::string& url, long ok = 200) {
  if (answer.status == ok) return;
  const std::string text = server_of(url) + " answered " + std::to_string(answer.status);
  const sdk::json body = parse_json(answer.body, kDocumentBounds);
  const sdk::json::json_pointer reason("/errors/0/message");
  const bool explains = body.contains(reason) && body[reason].is_string();
  const std::string words =
      explains ? " (" + body[reason].get<std::string>().substr(0, 200) + ")" : "";
  if (answer.status == 401 || answer.status == 403)
    throw sdk::Failure(SKEP_E_DENIED, text + ", access denied" + words);
  if (answer.status == 404) throw sdk::Failure(SKEP_E_NOTFOUND, text + ", not found" + words);
  const char* const cause =
      answer.status == 429 ? ", because its limit of requests is reached" : "";
  throw sdk::Failure(SKEP_E_UNAVAILABLE, text + cause + words);
}

bool same_server(const std::string& one, const std::string& other) {
  return strcasecmp(server_of(one).c_str(), server_of(other).c_str()) == 0;
}

// The body of a PUT, as libcurl reads it.
struct UploadBody {
  Pieces pieces;
  std::string piece;
  size_t sent = 0;            // bytes of the piece
  std::exception_ptr thrown;  // an exception must not pass through libcurl

  static size_t read(char* bytes, size_t, size_t room, void* self) {
    UploadBody& body = *static_cast<UploadBody*>(self);
    try {
      if (body.sent == body.piece.size()) {
        body.piece = body.pieces();
        body.sent = 0;
      }
    } catch (const std::exception&) {
      body.thrown = std::current_exception();
      return CURL_READFUNC_ABORT;
    }
    const size_t count = body.piece.copy(bytes, room, body.sent);
    body.sent += count;
    return count;
  }
  void attach(CURL* curl, const RegistryUpload& upload) {
    pieces = upload.open();
    curl_easy_setopt(curl, CURLOPT_UPLOAD, 1L);
    curl_easy_setopt(curl, CURLOPT_INFILESIZE_LARGE, static_cast<curl_off_t>(upload.blob.size));
    curl_easy_setopt(curl, CURLOPT_READFUNCTION, &UploadBody::read);
    curl_easy_setopt(curl, CURLOPT_READDATA, this);
  }
};

void set_limits(CURL* curl, std::chrono::steady_clock::time_point deadline) {
  const auto left = std::chrono::duration_cast<std::chrono::milliseconds>(
      deadline - std::chrono::steady_clock::now());
  curl_easy_setopt(curl, CURLOPT_PROTOCOLS_STR, "http,https");
  curl_easy_setopt(curl, CURLOPT_MAXREDIRS, kRedirectsMax);
  curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
  curl_easy_setopt(curl, CURLOPT_TIMEOUT_MS, std::max<long>(left.count(), 1));
  curl_easy_setopt(curl, CURLOPT_CONNECTTIMEOUT, kConnectS);
  curl_easy_setopt(curl, CURLOPT_LOW_SPEED_LIMIT, 1L);
  curl_easy_setopt(curl, CURLOPT_LOW_SPEED_TIME, kSilenceS);
}

json platform_of(const json& described) {
  json platform = json::object();
  for (const char* name : {"os", "architecture", "variant"}) {
    if (described.contains(name) && described[name].is_string()) platform[name] = described[name];
  }
  return platform;
}

// The platforms that a multi-platform image's index lists. If an entry names no platform, returns
// an empty list, which means any platform. Skips attestations, whose platform is "unknown".
json platforms_of_index(const json& entries) {
  json platforms = json::array();
  for (const json& entry : entries) {
    if (!entry.contains("platform")) return json::array();
    json platform = platform_of(entry["platform"]);
    if (platform.value("os", "") != "unknown") platforms.push_back(std::move(platform));
  }
  return platforms;
}

}  // namespace

RegistryClient::RegistryClient(RegistryHost host, RegistryLogin login, std::string scope,
                               std::chrono::steady_clock::time_point deadline,
                               std::function<bool()> unwanted)
    : host_(std::move(host)),
      login_(std::move(login)),
      scope_(std::move(scope)),
      deadline_(deadline),
      unwanted_(std::move(unwanted)) {}

RegistryAnswer RegistryClient::ask(const Request& request) {
  // A registry may direct an upload to another server. Don't send the registry's credentials there.
  if (!same_server(request.url, host_.url)) return send(request, "");
  RegistryAnswer answer = send(request, authorization_);
  if (answer.status != 401) return answer;
  std::string fresh;
  for (const std::string& challenge : answer.challenges) {
    if (!fresh.empty()) break;
    if (strncasecmp(challenge.c_str(), "Bearer", 6) == 0) {
      fresh = "Bearer " + token_for(challenge);
    } else if (strncasecmp(challenge.c_str(), "Basic", 5) == 0) {
      fresh = basic_authorization();
    }
  }
  if (fresh.empty() || fresh == authorization_) return answer;
  authorization_ = fresh;
  return send(request, authorization_);
}

RegistryAnswer RegistryClient::get(const std::string& path) {
  RegistryAnswer answer = ask({"GET", host_.url + path});
  throw_unless_ok(answer, host_.url);
  return answer;
}

// Whether the registry already has the blob. Any status but 200, even an error, counts as "no": the
// caller then tries the upload, whose error message is clearer.
bool RegistryClient::has_blob(const std::string& repository, const std::string& digest) {
  return ask({"HEAD", host_.url + repository + "/blobs/" + digest}).status == 200;
}

void RegistryClient::put_blob(const std::string& repository, const RegistryUpload& upload) {
  const std::string uploads = host_.url + repository + "/blobs/uploads/";
  const RegistryAnswer begun = ask({"POST", uploads});
  throw_unless_ok(begun, host_.url, 202);
  std::string url = os::url_part(uploads, CURLUPART_URL, begun.location);
  url += url.find('?') == std::string::npos ? "?" : "&";
  url += "digest=" + os::url_escape(upload.blob.digest);
  throw_unless_ok(ask({"PUT", url, "", &upload}), url, 201);
}

std::string RegistryClient::digest_at(const std::string& path) {
  const RegistryAnswer answer = ask({"HEAD", host_.url + path});
  if (answer.status == 429) throw_unless_ok(answer, host_.url);
  return answer.status == 200 ? answer.digest : "";
}

void RegistryClient::put_manifest(const std::string& repository, const std::string& tag,
                                  const RegistryUpload& upload) {
  const std::string url = host_.url + repository + "/manifests/" + tag;
  throw_unless_ok(ask({"PUT", url, "", &upload}), url, 201);
}

std::string RegistryClient::basic_authorization() const {
  if (login_.username.empty()) return {};
  const std::string pair = login_.username + ":" + login_.password;
  std::string text(4 * ((pair.size() + 2) / 3), '\0');
  EVP_EncodeBlock(reinterpret_cast<unsigned char*>(text.data()),
                  reinterpret_cast<const unsigned char*>(pair.data()),
                  static_cast<int>(pair.size()));
  return "Basic " + text;
}

std::string RegistryClient::token_for(const std::string& challenge) const {
  const std::string realm = challenge_value(challenge, "realm");
  const bool anonymous = login_.username.empty() && login_.identity_token.empty();
  if (!anonymous && host_.url.starts_with("https:") && !realm.starts_with("https:")) {
    throw sdk::Failure(SKEP_E_PRECONDITION,
                       server_of(host_.url) + " asks for the login at " + realm + ", without TLS");
  }
  std::string query =
      "client_id=skep&service=" + os::url_escape(challenge_value(challenge, "service"));
  if (!scope_.empty()) query += "&scope=" + os::url_escape(scope_);
  const char* const joint = realm.find('?') == std::string::npos ? "?" : "&";
  const std::string form =
      query + "&grant_type=refresh_token&refresh_token=" + os::url_escape(login_.identity_token);
  const RegistryAnswer answer = login_.identity_token.empty()
                                    ? send({"GET", realm + joint + query}, basic_authorization())
                                    : send({"POST", realm, form}, "");
  throw_unless_ok(answer, realm);
  const sdk::json document = parse_json(answer.body, kDocumentBounds);
  for (const char* name : {"access_token", "token"}) {
    if (!document.contains(name) || !document[name].is_string()) continue;
    const std::string token = document[name];
    if (!token.empty() && token.find_first_of("\r\n") == std::string::npos) return token;
  }
  throw sdk::Failure(SKEP_E_UNAVAILABLE, server_of(realm) + " answered without a token");
}

RegistryAnswer RegistryClient::send(const Request& request,
                                    const std::string& authorization) const {
  const std::string& url = request.url;
  std::vector<std::string> lines = host_.headers;
  const bool is_manifest = url.find("/manifests/") != std::string::npos;
  if (is_manifest) lines.emplace_back(kAcceptManifests);
  if (request.upload != nullptr) {
    lines.push_back("Content-Type: " +
                    (is_manifest ? request.upload->blob.media_type : "application/octet-stream"));
  }
  if (!authorization.empty()) lines.push_back("Authorization: " + authorization);
  std::unique_ptr<curl_slist, void (*)(curl_slist*)> headers(nullptr, &curl_slist_free_all);
  for (const std::string& line : lines) {
    headers.reset(curl_slist_append(headers.release(), line.c_str()));
  }
  RegistryAnswer answer;
  char reason[CURL_ERROR_SIZE] = "";
  const std::unique_ptr<CURL, void (*)(CURL*)> handle(curl_easy_init(), &curl_easy_cleanup);
  CURL* const curl = handle.get();
  if (curl == nullptr) throw sdk::Failure(SKEP_E_INTERNAL, "libcurl could not be started");
  curl_easy_setopt(curl, CURLOPT_URL, url.c_str());
  curl_easy_setopt(curl, CURLOPT_USERAGENT, "skep");
  // containerd never asks a proxy for this machine's own registry, and libcurl would.
  const std::string name = os::url_part(url, CURLUPART_HOST);
  if (name == "localhost" || name == "[::1]" || name.starts_with("127.0.0."))
    curl_easy_setopt(curl, CURLOPT_PROXY, "");
  curl_easy_setopt(curl, CURLOPT_HTTPHEADER, headers.get());
  if (request.method == "HEAD") curl_easy_setopt(curl, CURLOPT_NOBODY, 1L);
  if (request.method == "POST") curl_easy_setopt(curl, CURLOPT_POSTFIELDS, request.form.c_str());
  UploadBody body;
  if (request.upload != nullptr) body.attach(curl, *request.upload);
  const bool only_reads = request.method == "GET" || request.method == "HEAD";
  curl_easy_setopt(curl, CURLOPT_FOLLOWLOCATION, only_reads ? 1L : 0L);
  set_limits(curl, deadline_);
  curl_easy_setopt(curl, CURLOPT_NOPROGRESS, 0L);
  curl_easy_setopt(curl, CURLOPT_XFERINFOFUNCTION, &stop_if_unwanted);
  curl_easy_setopt(curl, CURLOPT_XFERINFODATA, &unwanted_);
  curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, &append_answer);
  curl_easy_setopt(curl, CURLOPT_WRITEDATA, &answer.body);
  curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, reason);
  set_tls(curl, host_);
  if (const CURLcode code = curl_easy_perform(curl); code != CURLE_OK) {
    if (body.thrown) std::rethrow_exception(body.thrown);
    std::string why = reason[0] != '\0' ? reason : curl_easy_strerror(code);
    if (code == CURLE_WRITE_ERROR) why = "its answer is longer than 4 MiB";
    if (code == CURLE_SSL_CONNECT_ERROR && why.find("wrong version number") != std::string::npos)
      why = "it doesn't speak TLS; a registry with plain HTTP needs a hosts.toml that says so";
    throw sdk::Failure(SKEP_E_UNAVAILABLE, server_of(url) + ": " + why);
  }
  curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &answer.status);
  for (const std::string& type : headers_named(curl, "Content-Type")) {
    answer.media_type = type.substr(0, type.find(';'));
  }
  for (const std::string& place : headers_named(curl, "Location")) answer.location = place;
  for (const std::string& one : headers_named(curl, "Docker-Content-Digest")) answer.digest = one;
  // Ignore a login challenge after a redirect: a CDN must not choose where the credentials go.
  const char* last_url = nullptr;
  curl_easy_getinfo(curl, CURLINFO_EFFECTIVE_URL, &last_url);
  if (last_url != nullptr && same_server(last_url, url)) {
    answer.challenges = headers_named(curl, "WWW-Authenticate");
  }
  return answer;
}

json Manifests::describe(RegistryClient& client, const std::string& repository,
                         const std::string& object, const std::string& query) {
  constexpr size_t kKnownMax = 1024;
  const std::string place = "/" + repository + "/manifests/" + object + query;
  const std::string named = client.digest_at(place);
  if (const std::lock_guard lock(mutex_);
      known_.contains(named) && (!object.starts_with("sha256:") || named == object))
    return known_.at(named);
  const RegistryAnswer answer = client.get(place);
  const std::string digest = os::sha256_digest(answer.body);
  if (object.starts_with("sha256:") && digest != object) {
    throw Failure(SKEP_E_UNAVAILABLE, "the registry's manifest has the digest " + digest);
  }
  const json manifest = parse_json(answer.body, kDocumentBounds);
  const json::json_pointer config("/config/digest");
  json platforms = json::array();
  if (manifest.contains("manifests")) {
    platforms = platforms_of_index(manifest["manifests"]);
  } else if (manifest.contains(config) && manifest[config].is_string()) {
    try {
      const std::string path = "/" + repository + "/blobs/" + manifest[config].get<std::string>();
      const json platform = platform_of(parse_json(client.get(path + query).body, kDocumentBounds));
      if (!platform.empty()) platforms.push_back(platform);
    } catch (const Failure&) {
      platforms.clear();  // blobs often come from another, slower server; the digest matters more
    }
  } else {
    throw Failure(SKEP_E_UNAVAILABLE, "the registry's answer is not a manifest of schema 2");
  }
  const json found = {{"digest", digest},
                      {"media_type", answer.media_type},
                      {"size", answer.body.size()},
                      {"platforms", platforms}};
  const std::lock_guard lock(mutex_);
  if (known_.size() >= kKnownMax) known_.clear();
  if (!platforms.empty()) known_[digest] = found;  // else the next call may learn them
  return found;
}

}  // namespace skep::containerd
