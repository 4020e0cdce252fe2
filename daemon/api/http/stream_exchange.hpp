// A base class for Exchange (an API handler's access to its connection), shared by HTTP and
// WebSocket. It reads and writes raw bytes, and cancels a handler's work if the client disconnects.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <chrono>

#include "daemon/api/http/http.hpp"
#include "daemon/api/http/stream.hpp"

namespace skep::api {

class StreamExchange : public Exchange {
 public:
  // Borrows `client`.
  explicit StreamExchange(Stream& client) : client_(client) {}

  void abort() override { client_.close(); }
  asio::awaitable<std::optional<std::string>> read_raw() override;
  asio::awaitable<bool> write_raw(std::string bytes) override;
  asio::awaitable<bool> until_gone(asio::awaitable<void> work) override;
  asio::awaitable<void> until_first_ends(asio::awaitable<void> output,
                                         asio::awaitable<void> input) override;

 protected:
  static constexpr size_t kReadBytes = 32 * 1024;  // asked of the stream at a time
  // After one side has closed a connection, the other side gets this long to finish.
  static constexpr std::chrono::seconds kLingerMax{10};

 private:
  asio::awaitable<void> run_or_close(asio::awaitable<void> work);
  asio::awaitable<void> run_then_wait(asio::awaitable<void> work);
  asio::awaitable<void> wait_until_abandoned();

  Stream& client_;
};

}  // namespace skep::api
