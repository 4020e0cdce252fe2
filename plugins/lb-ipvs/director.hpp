// One scope in the kernel: a network namespace with an IPVS table, and the packet path to it.
//
// An overlay's table is in the overlay's own namespace. The driver creates a namespace for the
// published ports, and one for any scope without an ingress tunnel, which no packet reaches. Each
// scope has one file in run_dir: the namespace, or a symbolic link to it. So a later driver can
// remove a scope that it has never seen. Destroying the object changes nothing in the kernel.
//
// Throws sdk::Failure. One thread at a time.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <filesystem>
#include <optional>

#include "entries.hpp"
#include "sdk/net/namespace_file.hpp"

namespace skep::lb_ipvs {

class Director {
 public:
  struct Place {
    std::filesystem::path file;  // its name is "ingress" for the published ports
    std::optional<sdk::IngressTunnel> ingress_tunnel = {};
    std::optional<sdk::LbEndpoint> bridge = {};  // for ingress

    bool is_ingress() const { return file.filename() == kIngressScope; }
  };

  // Creates or corrects everything, whatever the kernel's state. Flows of unchanged entries
  // survive.
  Director(Place place, const Entries& all);
  // Removes a scope from the kernel. Succeeds if it is already gone.
  static void remove(const std::filesystem::path& file);

  // Replaces a part of the entries.
  void change(const Entries& before, const Entries& after);
  // Ends the flows to these servers of `services`, and returns their number.
  int64_t cut(const Table& services, const std::set<RealServer>& servers);
  // The tables that hold the flows of `services`. `scope` goes into their names.
  std::vector<sdk::LbTableStats> table_stats(const Table& services, const std::string& scope);
  // One message per difference outside the IPVS table.
  std::vector<std::string> drift(const Entries& all);
  Ipvs& ipvs() { return *ipvs_; }

 private:
  void inside(const std::function<void()>& work) const;

  Place place_;
  net::NamespaceFile netns_;
  std::optional<Ipvs> ipvs_;
  std::optional<Rules> rules_;  // once packets can arrive
};

}  // namespace skep::lb_ipvs
