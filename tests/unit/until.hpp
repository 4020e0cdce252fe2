// Lets a test wait for a condition while its event loop runs.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/io_context.hpp>
#include <chrono>
#include <functional>

namespace skep::testing {

// Runs the loop and checks `holds` after each event. Returns false if `limit` passes first.
inline bool until(boost::asio::io_context& loop, const std::function<bool()>& holds,
                  std::chrono::milliseconds limit = std::chrono::seconds(20)) {
  const auto deadline = std::chrono::steady_clock::now() + limit;
  for (loop.restart(); !holds(); loop.restart()) {
    if (std::chrono::steady_clock::now() > deadline) return false;
    loop.run_one_for(std::chrono::milliseconds(10));
  }
  return true;
}

}  // namespace skep::testing
