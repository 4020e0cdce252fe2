// The nftables rules of the namespace in which the object was created, as text.
//
// Throws sdk::Failure. Thread-safe: of all drivers in a process, one call runs at a time.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <memory>
#include <string>

namespace skep::net {

class Nftables {
 public:
  Nftables();
  ~Nftables();

  // Runs all commands in one transaction. UNAVAILABLE with the reason when they are refused.
  void run(const std::string& commands);
  // `object` is "table ip NAME" or the like. Empty when there is none.
  std::string list(const std::string& object);

 private:
  class Context;
  std::unique_ptr<Context> context_;
};

}  // namespace skep::net
