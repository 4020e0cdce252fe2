// Reads the file in which a Docker plugin announces its address, sends it requests through
// libcurl's multi interface, and parses its replies and errors.
// SPDX-License-Identifier: Apache-2.0
#include "request.hpp"

#include <algorithm>
#include <filesystem>
#include <fstream>

#include "sdk/os/json.hpp"
#include "sdk/os/urls.hpp"
#include "skep/cpp/driver.hpp"

namespace skep::volume_rexray {
namespace {

constexpr size_t kDiscoveryBytesMax = 64 << 10;  // an address and three paths

// Parses a Docker plugin's URL from `file`. tcp:// is replaced by `tcp_scheme`, http or https.
Endpoint endpoint_at(const std::string& url, const std::string& tcp_scheme,
                     const std::string& file) {
  const std::string scheme = os::url_part(url, CURLUPART_SCHEME);
  Endpoint endpoint;
  if (url.starts_with("unix:///")) {
    endpoint.socket = url.substr(std::strlen("unix://"));
  } else if (scheme == "tcp" || scheme == "http" || scheme == "https") {
    endpoint.url = (scheme == "tcp" ? tcp_scheme : scheme) + "://" + os::host_and_port(url);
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

namespace {

constexpr size_t kAnswerBytesMax = 8 << 20;  // a list of some ten thousand volumes
constexpr size_t kRefusalBytesMax = 500;     // ends up in a task's status
constexpr size_t kGarbageBytesMax = 60;      // enough to recognise it
constexpr long kLifetimeMs = 600'000;        // then an unanswered request is given up
constexpr int kCancelCheckMs = 50;
constexpr int64_t kDeadlineSpareMs = 200;  // to report a time-out before the plugin host does

// Makes a Docker plugin's text safe for terminals: truncates it, and replaces control characters.
std::string printable(std::string text, size_t size_max) {
  if (text.size() > size_max) text = text.substr(0, size_max) + "...";
  std::replace_if(
      text.begin(), text.end(), [](unsigned char c) { return c < ' '; }, ' ');
  std::replace_if(
      text.begin(), text.end(), [](unsigned char c) { return c > '~'; }, '?');
  return text;
}

void set_endpoint(CURL* easy, const Endpoint& endpoint) {
  for (const auto& [option, path] : {std::pair(CURLOPT_UNIX_SOCKET_PATH, endpoint.socket),
                                     std::pair(CURLOPT_CAINFO, endpoint.ca_file),
                                     std::pair(CURLOPT_SSLCERT, endpoint.certificate_file),
                                     std::pair(CURLOPT_SSLKEY, endpoint.key_file)}) {
    if (!path.empty()) curl_easy_setopt(easy, option, path.c_str());
  }
  if (!endpoint.ca_file.empty()) curl_easy_setopt(easy, CURLOPT_CAPATH, nullptr);
  curl_easy_setopt(easy, CURLOPT_SSL_VERIFYPEER, endpoint.verify ? 1L : 0L);
  curl_easy_setopt(easy, CURLOPT_SSL_VERIFYHOST, endpoint.verify ? 2L : 0L);
  curl_easy_setopt(easy, CURLOPT_PROXY, "");  // ignores the environment's proxy settings
}

}  // namespace

std::string Answer::text(const std::string& pointer) const {
  const sdk::json::json_pointer at(pointer);
  if (!document.contains(at) || !document.at(at).is_string()) return {};
  return document.at(at).get<std::string>();
}

Request::Request(const Endpoint& endpoint, std::string method, std::string body)
    : method_(std::move(method)),
      body_(std::move(body)),
      address_(endpoint.socket.empty() ? endpoint.url : endpoint.socket),
      headers_(curl_slist_append(nullptr, "Accept: application/vnd.docker.plugins.v1.2+json"),
               &curl_slist_free_all),
      multi_(curl_multi_init(), &curl_multi_cleanup),
      easy_(curl_easy_init(), &curl_easy_cleanup) {
  if (!headers_ || !multi_ || !easy_ ||
      !curl_slist_append(headers_.get(), "Content-Type: application/json")) {
    throw std::bad_alloc();
  }
  CURL* const easy = easy_.get();
  set_endpoint(easy, endpoint);
  curl_easy_setopt(easy, CURLOPT_URL, (endpoint.url + "/" + method_).c_str());
  curl_easy_setopt(easy, CURLOPT_HTTPHEADER, headers_.get());
  curl_easy_setopt(easy, CURLOPT_POSTFIELDS, body_.c_str());
  curl_easy_setopt(easy, CURLOPT_WRITEFUNCTION, &Request::receive);
  curl_easy_setopt(easy, CURLOPT_WRITEDATA, this);
  curl_easy_setopt(easy, CURLOPT_TIMEOUT_MS, kLifetimeMs);
  curl_easy_setopt(easy, CURLOPT_NOSIGNAL, 1L);
  if (curl_multi_add_handle(multi_.get(), easy) != CURLM_OK) throw std::bad_alloc();
}

Request::~Request() {
  curl_multi_remove_handle(multi_.get(), easy_.get());
}

size_t Request::receive(char* bytes, size_t, size_t size, void* self) noexcept {
  std::string& received = static_cast<Request*>(self)->received_;
  if (received.size() + size > kAnswerBytesMax) return 0;
  received.append(bytes, size);
  return size;
}

bool Request::wait(std::chrono::milliseconds timeout) {
  if (result_) return true;
  const auto limit = std::chrono::steady_clock::now() + timeout;
  while (true) {
    int count = 0;
    const CURLMcode code = curl_multi_perform(multi_.get(), &count);
    if (code != CURLM_OK) throw sdk::Failure(SKEP_E_INTERNAL, curl_multi_strerror(code));
    if (const CURLMsg* ended = curl_multi_info_read(multi_.get(), &count)) {
      result_ = ended->data.result;
      return true;
    }
    if (std::chrono::steady_clock::now() >= limit) return false;
    sdk::throw_if_cancelled(kDeadlineSpareMs);
    curl_multi_poll(multi_.get(), nullptr, 0, kCancelCheckMs, nullptr);
  }
}

Answer Request::answer() const {
  if (result_ != CURLE_OK) {
    const std::string why =
        result_ == CURLE_WRITE_ERROR ? "the answer is too long" : curl_easy_strerror(*result_);
    throw sdk::Failure(SKEP_E_UNAVAILABLE, method_ + " at " + address_ + " failed: " + why);
  }
  long status = 0;
  curl_easy_getinfo(easy_.get(), CURLINFO_RESPONSE_CODE, &status);
  Answer answer;
  answer.document = parse_json(received_);
  // A plugin reports an error by a non-empty field "Err", or by an HTTP status other than 200.
  answer.refusal = answer.text("/Err");
  if (answer.ok() && status != 200) {
    answer.refusal = "HTTP status " + std::to_string(status) + ": " + received_;
  }
  if (answer.ok() && !answer.document.is_object()) {
    throw sdk::Failure(SKEP_E_UNAVAILABLE, "the answer to " + method_ +
                                               " is not a JSON object: \"" +
                                               printable(received_, kGarbageBytesMax) + "\"");
  }
  if (!answer.ok()) answer.refusal = method_ + ": " + printable(answer.refusal, kRefusalBytesMax);
  return answer;
}

}  // namespace skep::volume_rexray
