// Runs nftables commands, given as text, in the network namespace where Nftables was constructed.
//
// Throws sdk::Failure. Thread-safe: calls are serialized across all drivers in the process.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <memory>
#include <string>

namespace skep::net {

class Nftables {
 public:
  Nftables();
  ~Nftables();

  // Runs all commands in one transaction. Throws SKEP_E_UNAVAILABLE if nftables refuses them.
  void run(const std::string& commands);
  // The output of `nft list` for `object`, such as "table ip NAME". Empty if it doesn't exist.
  std::string list(const std::string& object);
  // The same in JSON. Don't ask for a table: libnftables 1.0 may crash on one that has flags.
  std::string list_json(const std::string& object);

 private:
  class Context;
  std::string list_with(const std::string& object, unsigned output_flags);

  std::unique_ptr<Context> context_;
};

}  // namespace skep::net
