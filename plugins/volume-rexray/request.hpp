// Finds a Docker plugin's address, and sends it an HTTP request that can be waited for repeatedly.
//
// A wait that times out leaves the connection open, so a later wait still gets the answer. No
// thread runs in between: the answer stays in the socket. One thread at a time.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <curl/curl.h>

#include <chrono>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "skep/cpp/driver.hpp"

namespace skep::volume_rexray {

struct Endpoint {
  std::string socket;                 // path of a Unix socket; empty: TCP
  std::string url = "http://plugin";  // scheme, host and port
  std::string ca_file;                // empty: the system's authorities
  std::string certificate_file;       // of the client; empty: none
  std::string key_file;
  bool verify = true;  // whether to verify the server's certificate
};

// Finds a Docker plugin's address in its discovery file.
//
// NAME.sock is the socket itself, NAME.spec holds a URL, and NAME.json holds a URL and TLS
// settings. Each may also be in a subdirectory NAME. The lookup is repeated for every request,
// because a restarted plugin may choose another port.
//
// Reads the first discovery file for `name` in `directories`, if any. Throws Failure(UNAVAILABLE)
// for a malformed file: its plugin may still be writing it.
std::optional<Endpoint> find_endpoint(const std::string& name,
                                      const std::vector<std::string>& directories);

// A Docker plugin's parsed reply: a JSON document, or an error message.
struct Answer {
  sdk::json document = sdk::json::object();
  std::string refusal;  // the plugin's message; empty: success

  bool ok() const { return refusal.empty(); }
  // The string at a JSON pointer such as "/Volume/Name"; empty if there is none.
  std::string text(const std::string& pointer) const;
};

class Request {
 public:
  // `method` is, for example, "VolumeDriver.Mount". Nothing is sent before wait().
  Request(const Endpoint& endpoint, std::string method, std::string body);
  ~Request();
  Request(const Request&) = delete;
  Request& operator=(const Request&) = delete;

  // Waits up to `timeout`, and returns whether the request has ended. Throws if the driver
  // operation that is waiting was cancelled or has passed its deadline (sdk::throw_if_cancelled()).
  bool wait(std::chrono::milliseconds timeout);
  // Returns the Docker plugin's answer. Requires: the request has ended. Throws
  // Failure(UNAVAILABLE) if no well-formed answer came.
  Answer answer() const;

  const std::string& method() const { return method_; }
  const std::string& body() const { return body_; }

 private:
  static size_t receive(char* bytes, size_t, size_t size, void* self) noexcept;

  std::string method_;
  std::string body_;
  std::string address_;  // for messages
  std::string received_;
  std::optional<CURLcode> result_;  // set once the request has ended
  std::unique_ptr<curl_slist, decltype(&curl_slist_free_all)> headers_;
  std::unique_ptr<CURLM, decltype(&curl_multi_cleanup)> multi_;
  std::unique_ptr<CURL, decltype(&curl_easy_cleanup)> easy_;
};

}  // namespace skep::volume_rexray
