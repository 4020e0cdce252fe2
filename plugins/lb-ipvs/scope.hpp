// One scope's desired state, and the director that implements it in the kernel.
//
// A delta is applied to the driver's cached state. A full state, a new ingress tunnel, and the
// first call after a failure rebuild the director from the kernel's actual state. Nothing is
// touched before the first full state, so an earlier driver's entries serve until then.
//
// The functions are those of skep/lb.h. Throws sdk::Failure. One thread at a time.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "director.hpp"

namespace skep::lb_ipvs {

class Scope {
 public:
  Scope(std::filesystem::path file, std::string scheduler);

  void set_ingress_tunnel(const sdk::IngressTunnel& ingress_tunnel);
  // Every task on an overlay's bridge is served, so a task's endpoint is only remembered.
  void attach(const sdk::LbEndpoint& endpoint);
  void detach(const std::string& endpoint);
  int64_t apply(const sdk::LbApply& request);
  // Adds the ranges that the attached tasks reach through this scope.
  void list_networks(TaskNetworks& networks) const;
  // For ingress: the networks of this node's tasks, from all scopes.
  void set_networks(TaskNetworks networks);

  // Whether a full state was received. The functions below require it.
  bool applied() const { return applied_; }
  int64_t cut(const std::string& task);
  // Counts the flows to all of a service's backends.
  int64_t connections(const std::string& service);
  sdk::LbState in_force();
  std::vector<std::string> drift();
  std::vector<sdk::LbTableStats> table_stats(const std::string& id);

 private:
  struct Service {
    sdk::LbService applied;
    Entries entries;
  };

  // Removes the services `gone`, and adds or replaces those in `changed`.
  void replace(std::set<std::string> gone, std::map<std::string, Service> changed);
  Entries all_entries() const;
  Director& director();
  void rebuild();

  Director::Place place_;
  std::string scheduler_;
  Translator translator_;
  std::map<std::string, sdk::LbEndpoint> endpoints_;
  std::map<std::string, std::set<std::string>> ranges_;  // behind each endpoint of a task
  TaskNetworks networks_;
  std::map<std::string, Service> services_;
  bool applied_ = false;
  int64_t generation_ = 0;
  std::optional<Director> director_;  // none while the kernel's state is unknown
};

}  // namespace skep::lb_ipvs
