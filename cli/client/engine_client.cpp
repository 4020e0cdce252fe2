// The libcurl side of EngineClient: one easy handle per request, created and freed here.
//
// Failures are classified carefully. "Nothing is listening" must read differently from "permission
// denied". If the connection breaks after a POST was sent, the caller can't know whether it was
// executed, so that case has its own ErrorKind. Buffered responses are bounded: whatever listens on
// the socket must not be able to exhaust the client's memory.
// SPDX-License-Identifier: Apache-2.0
#include "cli/client/engine_client.hpp"

#include <curl/curl.h>
#include <fcntl.h>
#include <fmt/core.h>
#include <poll.h>
#include <unistd.h>

#include <algorithm>
#include <cctype>
#include <cerrno>
#include <memory>
#include <nlohmann/json.hpp>

#include "core/base/text.hpp"
#include "sdk/os/fail.hpp"
#include "sdk/os/json.hpp"

namespace skep::cli {
namespace {

constexpr size_t kSocketPathBytesMax = 107;  // sockaddr_un::sun_path less its final zero
constexpr size_t kKeptBodyBytesMax = 256 * 1024 * 1024;  // some 200 000 tasks
constexpr long kStreamBufferBytes = 256 * 1024;          // fewer system calls for a backup
constexpr size_t kHeadersMax = 256;
// Size limit for the headers of the response to an HTTP upgrade, and for its body if it's an error.
constexpr size_t kUpgradeAnswerBytesMax = 64 * 1024;
constexpr long kConnectTimeoutMs = 5'000;  // one LAN round trip with a few lost packets
// An upload is aborted if its input yields no data for this long. The daemon has timed out by then,
// and `volume restore` must end so that the tasks that it has stopped can start again.
constexpr int kUploadSilenceMs = 120'000;

using EasyHandle = std::unique_ptr<CURL, decltype(&curl_easy_cleanup)>;
using HeaderList = std::unique_ptr<curl_slist, decltype(&curl_slist_free_all)>;

// State shared by libcurl's header and body callbacks during one request.
struct Exchange {
  CURL* handle = nullptr;
  Response response;
  const ChunkSink* sink = nullptr;
  bool stopped_by_sink = false;
  bool too_large = false;
};

bool same_name(std::string_view a, std::string_view b) {
  return model::lower_case(a) == model::lower_case(b);
}

std::string_view trimmed(std::string_view text) {
  constexpr std::string_view kBlank = " \t\r\n";
  const size_t first = text.find_first_not_of(kBlank);
  if (first == std::string_view::npos) return {};
  return text.substr(first, text.find_last_not_of(kBlank) - first + 1);
}

void add_header_line(Response& response, std::string_view line) {
  // A new status line (after "100 Continue") starts the final response's headers.
  if (line.starts_with("HTTP/")) {
    response.headers.clear();
    response.status = model::parse_number<int>(line.substr(line.find(' ') + 1, 3)).value_or(0);
  }
  const size_t colon = line.find(':');
  if (colon != std::string_view::npos && response.headers.size() < kHeadersMax) {
    response.headers.push_back({std::string(trimmed(line.substr(0, colon))),
                                std::string(trimmed(line.substr(colon + 1)))});
  }
}

size_t on_header(char* data, size_t size, size_t count, void* context) {
  add_header_line(static_cast<Exchange*>(context)->response, {data, size * count});
  return size * count;
}

size_t on_body(char* data, size_t size, size_t count, void* context) {
  Exchange& exchange = *static_cast<Exchange*>(context);
  const std::string_view chunk(data, size * count);
  const int status = exchange.response.status;
  if (exchange.sink != nullptr && status >= 200 && status < 300) {
    if ((*exchange.sink)(chunk)) return chunk.size();
    exchange.stopped_by_sink = true;
    return 0;
  }
  if (exchange.response.body.size() + chunk.size() > kKeptBodyBytesMax) {
    exchange.too_large = true;
    return 0;
  }
  exchange.response.body.append(chunk);
  return chunk.size();
}

size_t on_upload(char* data, size_t size, size_t count, void* context) {
  const int file = static_cast<const RequestOptions*>(context)->body_file;
  pollfd input{file, POLLIN, 0};
  if (::poll(&input, 1, kUploadSilenceMs) == 0) return CURL_READFUNC_ABORT;
  ssize_t got = 0;
  while ((got = ::read(file, data, size * count)) < 0 && errno == EINTR) continue;
  return got < 0 ? size_t{CURL_READFUNC_ABORT} : static_cast<size_t>(got);
}

const char* name_of(Method method) {
  constexpr const char* kNames[] = {"GET", "HEAD", "POST", "PUT", "DELETE"};  // in Method's order
  return kNames[static_cast<size_t>(method)];
}

HeaderList header_list(std::string_view body, const RequestOptions& options) {
  curl_slist* list = nullptr;
  bool has_type = false;
  for (const Header& header : options.headers) {
    has_type = has_type || same_name(header.name, "Content-Type");
    list = curl_slist_append(list, (header.name + ": " + header.value).c_str());
  }
  if (!body.empty() && !has_type) {
    list = curl_slist_append(list, "Content-Type: application/json");
  }
  // Without this curl waits up to a second for "100 Continue" before a body over 1 MB.
  list = curl_slist_append(list, "Expect:");
  return HeaderList(list, &curl_slist_free_all);
}

// Creates a libcurl handle for a request to the daemon. `socket_path` is empty for TCP.
Result<EasyHandle> handle_for(const std::string& url, const std::string& socket_path) {
  CURL* const curl = curl_easy_init();
  if (!curl) return fail(ErrorKind::internal, "libcurl could not be started");
  curl_easy_setopt(curl, CURLOPT_URL, url.c_str());
  if (!socket_path.empty()) curl_easy_setopt(curl, CURLOPT_UNIX_SOCKET_PATH, socket_path.c_str());
  curl_easy_setopt(curl, CURLOPT_CONNECTTIMEOUT_MS, kConnectTimeoutMs);
  curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
  curl_easy_setopt(curl, CURLOPT_NOPROXY, "*");
  curl_easy_setopt(curl, CURLOPT_PROTOCOLS_STR, "http");
  // Send the caller's path unchanged: "/.." must reach the daemon without being normalised.
  curl_easy_setopt(curl, CURLOPT_PATH_AS_IS, 1L);
  return EasyHandle(curl, &curl_easy_cleanup);
}

void set_method(CURL* handle, Method method, std::string_view body) {
  if (method == Method::head) {
    curl_easy_setopt(handle, CURLOPT_NOBODY, 1L);
    return;
  }
  if (method == Method::post || method == Method::put || !body.empty()) {
    curl_easy_setopt(handle, CURLOPT_POST, 1L);
    curl_easy_setopt(handle, CURLOPT_POSTFIELDSIZE_LARGE, static_cast<curl_off_t>(body.size()));
    curl_easy_setopt(handle, CURLOPT_POSTFIELDS, body.empty() ? "" : body.data());
  }
  curl_easy_setopt(handle, CURLOPT_CUSTOMREQUEST, name_of(method));
}

Error error_of(CURLcode code, const Exchange& exchange, Method method, const std::string& address) {
  long os_error = 0;
  curl_easy_getinfo(exchange.handle, CURLINFO_OS_ERRNO, &os_error);
  curl_off_t connect_us = 0;
  curl_easy_getinfo(exchange.handle, CURLINFO_CONNECT_TIME_T, &connect_us);
  const bool timed_out = code == CURLE_OPERATION_TIMEDOUT;
  if (code == CURLE_COULDNT_CONNECT || code == CURLE_COULDNT_RESOLVE_HOST ||
      (timed_out && connect_us == 0)) {
    if (os_error == EACCES || os_error == EPERM) {
      return {ErrorKind::denied,
              "permission denied while connecting to the skep daemon at " + address};
    }
    return {ErrorKind::unavailable,
            "Cannot connect to the skep daemon at " + address + ". Is skepd running?"};
  }
  if (exchange.too_large) {
    return {ErrorKind::too_large,
            fmt::format("the answer of {} is larger than {} bytes; ask for less, as with --filter",
                        address, kKeptBodyBytesMax)};
  }
  if (code == CURLE_ABORTED_BY_CALLBACK)
    return {ErrorKind::invalid, "the input can't be read, or was silent for two minutes"};
  const std::string reason = curl_easy_strerror(code);
  if (timed_out) {
    return {ErrorKind::deadline, "the skep daemon at " + address + " did not answer in time"};
  }
  const bool changes_something = method != Method::get && method != Method::head;
  return {changes_something ? ErrorKind::unknown_outcome : ErrorKind::unavailable,
          "the connection to the skep daemon at " + address + " broke: " + reason};
}

}  // namespace

std::optional<std::string_view> Response::header(std::string_view name) const {
  for (const Header& header : headers) {
    if (same_name(header.name, name)) return header.value;
  }
  return std::nullopt;
}

Result<EngineClient> EngineClient::open(std::string_view address) {
  constexpr std::string_view kUnix = "unix://";
  constexpr std::string_view kTcp = "tcp://";
  EngineClient client;
  client.address_ = std::string(address);
  if (address.starts_with(kTcp) && address.size() > kTcp.size()) {
    std::string_view host = address.substr(kTcp.size());
    while (host.ends_with('/')) host.remove_suffix(1);
    client.base_url_ = "http://" + std::string(host);
    return client;
  }
  std::string_view path = address;
  if (path.starts_with(kUnix)) path.remove_prefix(kUnix.size());
  if (!path.starts_with('/')) {
    return fail(ErrorKind::invalid, "the daemon's address \"" + client.address_ +
                                        "\" is neither unix:///path, a path, nor tcp://host:port");
  }
  if (path.size() > kSocketPathBytesMax) {
    return fail(ErrorKind::invalid, fmt::format("the socket path {} is longer than {} bytes", path,
                                                kSocketPathBytesMax));
  }
  client.socket_path_ = std::string(path);
  client.address_ = std::string(kUnix) + client.socket_path_;
  client.base_url_ = "http://localhost";
  return client;
}

EngineClient EngineClient::on_node(std::string_view node) const {
  EngineClient client = *this;
  client.path_prefix_ = "/skep/v1/nodes/" + url_escape(node) + "/engine";
  return client;
}

Result<Response> EngineClient::request(Method method, std::string_view path, std::string_view body,
                                       const RequestOptions& options) const {
  return stream(method, path, body, options, ChunkSink());
}

Result<Response> EngineClient::stream(Method method, std::string_view path, std::string_view body,
                                      const RequestOptions& options, const ChunkSink& sink) const {
  SKEP_TRY_ASSIGN(const EasyHandle handle,
                  handle_for(base_url_ + path_prefix_ + std::string(path), socket_path_));
  const HeaderList headers = header_list(body, options);
  Exchange exchange{.handle = handle.get()};
  if (sink) exchange.sink = &sink;

  CURL* const curl = handle.get();
  if (options.body_file < 0) {
    set_method(curl, method, body);
  } else {  // the body's length is unknown, so it is sent in chunks
    curl_easy_setopt(curl, CURLOPT_CUSTOMREQUEST, name_of(method));
    curl_easy_setopt(curl, CURLOPT_UPLOAD, 1L);
    curl_easy_setopt(curl, CURLOPT_READFUNCTION, on_upload);
    curl_easy_setopt(curl, CURLOPT_READDATA, &options);
  }
  curl_easy_setopt(curl, CURLOPT_HTTPHEADER, headers.get());
  curl_easy_setopt(curl, CURLOPT_HEADERFUNCTION, on_header);
  curl_easy_setopt(curl, CURLOPT_HEADERDATA, &exchange);
  curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, on_body);
  curl_easy_setopt(curl, CURLOPT_WRITEDATA, &exchange);
  curl_easy_setopt(curl, CURLOPT_TIMEOUT_MS, static_cast<long>(options.timeout.count()));
  if (sink) curl_easy_setopt(curl, CURLOPT_BUFFERSIZE, kStreamBufferBytes);

  const CURLcode code = curl_easy_perform(curl);
  if (code != CURLE_OK && !exchange.stopped_by_sink) {
    return fail(error_of(code, exchange, method, address_));
  }
  return std::move(exchange.response);
}

Result<Response> EngineClient::call(Method method, std::string_view path, std::string_view body,
                                    const RequestOptions& options) const {
  SKEP_TRY_ASSIGN(Response response, request(method, path, body, options));
  SKEP_TRY(success_of(response));
  return response;
}

Result<HijackedConnection> EngineClient::connect() const {
  SKEP_TRY_ASSIGN(const EasyHandle handle, handle_for(base_url_, socket_path_));
  curl_easy_setopt(handle.get(), CURLOPT_CONNECT_ONLY, 1L);
  if (const CURLcode code = curl_easy_perform(handle.get()); code != CURLE_OK)
    return fail(error_of(code, {.handle = handle.get()}, Method::get, address_));
  curl_socket_t connected = CURL_SOCKET_BAD;
  curl_easy_getinfo(handle.get(), CURLINFO_ACTIVESOCKET, &connected);
  // Duplicate the socket and make it blocking: libcurl's is non-blocking, and closes with `handle`.
  Descriptor socket(::fcntl(connected, F_DUPFD_CLOEXEC, 0));
  if (!socket || ::fcntl(socket.get(), F_SETFL, 0) != 0)
    return fail_errno("connecting to " + address_);
  return HijackedConnection(std::move(socket));
}

// libcurl can't hand a connection over after a request, so this request is written by hand.
Result<Response> EngineClient::upgrade(const HijackedConnection& connection, std::string_view path,
                                       std::string_view json_body) const {
  std::string text = "POST " + path_prefix_ + std::string(path) + " HTTP/1.1\r\nHost: skep\r\n";
  text += "Connection: Upgrade\r\nUpgrade: tcp\r\nContent-Type: application/json\r\n";
  text += "Content-Length: " + std::to_string(json_body.size()) + "\r\n\r\n";
  SKEP_TRY(connection.send(text.append(json_body)));
  std::string head;
  while (!head.ends_with("\r\n\r\n")) {
    if (head.size() > kUpgradeAnswerBytesMax)
      return fail(ErrorKind::internal, "the header of the daemon's answer is too long");
    // Read byte by byte, so that the stream data after the headers stays in the socket.
    SKEP_TRY_ASSIGN(const std::string byte, connection.receive(1));
    if (byte.empty()) return fail(ErrorKind::unavailable, "the daemon closed the connection");
    head += byte;
  }
  Response response;
  for (const std::string& line : model::split(head, '\n')) add_header_line(response, line);
  if (response.status == 101 || response.status == 200) return response;
  // Without a length, the body ends when the connection closes.
  const auto length = model::parse_number<size_t>(response.header("Content-Length").value_or(""));
  SKEP_TRY_ASSIGN(response.body,
                  connection.receive(std::min(length.value_or(SIZE_MAX), kUpgradeAnswerBytesMax)));
  return response;
}

Status success_of(const Response& response) {
  if (response.status < 400) return {};
  const nlohmann::json body = parse_json(response.body);
  std::string message;
  if (body.is_object() && body.contains("message") && body["message"].is_string()) {
    message = body["message"].get<std::string>();
  }
  if (message.empty()) message = std::string(trimmed(response.body.substr(0, 400)));
  if (message.empty()) {
    message = "the daemon answered with HTTP status " + std::to_string(response.status);
  }
  return fail(error_kind_from_http(response.status), std::move(message));
}

std::string url_escape(std::string_view text) {
  constexpr std::string_view kHex = "0123456789ABCDEF";
  std::string out;
  for (const char c : text) {
    const unsigned char byte = static_cast<unsigned char>(c);
    if (std::isalnum(byte) != 0 || c == '-' || c == '_' || c == '.' || c == '~') {
      out += c;
    } else {
      out += {'%', kHex[byte >> 4], kHex[byte & 15]};
    }
  }
  return out;
}

}  // namespace skep::cli
