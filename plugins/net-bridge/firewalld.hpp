// Asks firewalld, over D-Bus, to put skep's links into its zone `trusted`.
//
// From version 2.2 on no other program can write to firewalld's nftables table. A zone of skep's
// own would be narrower, but needs a reload, which discards whatever the operator hasn't saved. The
// change is never saved either: a reload forgets it, and the repair makes it again.
//
// Every call blocks, for 2 s at most for each answer, and throws sdk::Failure. One thread at a
// time.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <memory>
#include <string>
#include <vector>

struct sd_bus;

namespace skep::net_bridge {

// In all lists, a link's name that ends in + is a prefix.
class Firewalld {
 public:
  // Connects to the system's bus. No call ever starts firewalld.
  Firewalld();

  // Returns the links that are in the default zone. A link that the operator has put into another
  // zone is left out, so it stays there.
  std::vector<std::string> untrusted(const std::vector<std::string>& links);
  void trust(const std::vector<std::string>& links);
  // Takes the links out of the zone `trusted`. Skips links that aren't in it.
  void distrust(const std::vector<std::string>& links);

 private:
  // `part` is appended to firewalld's interface name. The answer is a string, or a list of them.
  std::vector<std::string> call(const char* part, const char* method,
                                const std::vector<std::string>& arguments);

  std::unique_ptr<sd_bus, sd_bus* (*)(sd_bus*)> bus_;
};

}  // namespace skep::net_bridge
