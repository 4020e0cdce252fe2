// Wraps this node's balancer drivers as a single one, so that they can be swapped under traffic.
//
// Usually only the chosen balancer is active. During a swap the previous one may still carry the
// traffic, so every change goes to both until release_previous(). Callers get the chosen one's
// result. Each active balancer has a marker file, written before its first call and removed after
// its release, so that a restarted skepd can finish the swap. The files are in the run directory,
// which is lost on reboot, like the kernel's state. Runs on the event loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <filesystem>
#include <list>
#include <map>
#include <set>

#include "core/model/node_description.hpp"
#include "daemon/base/async/name_locks.hpp"
#include "daemon/drivers/balancer_driver.hpp"

namespace skep::agent {

class Balancers final : public drivers::BalancerDriver {
 public:
  // The `loaded` drivers must outlive this object. `plan` lists the networks ("scopes") that a
  // driver must restore on first use and after each restart.
  Balancers(boost::asio::any_io_executor loop, const std::map<std::string, BalancerDriver*>& loaded,
            std::filesystem::path directory, drivers::RestoreSource plan);
  ~Balancers() override;

  // Adds a driver that was loaded later. Returns whether it has rules from before skepd started.
  bool add(const std::string& name, BalancerDriver* driver);
  // Whether the balancer may have rules in the kernel.
  bool has_rules(const std::string& name) const { return marked_.contains(name); }
  // Whether a loaded balancer has rules that only the next choose() takes charge of.
  bool has_leftovers() const;
  // Says in `node` if a balancer has rules, and is unhealthy or not loaded.
  void describe(model::NodeDescription& node) const;

  // Switches to `driver`, one of the loaded load balancer drivers. The caller must then send all
  // networks, services and endpoints again, so that the new driver has them.
  boost::asio::awaitable<void> choose(BalancerDriver* driver);
  // The driver of the chosen balancer; null before the first choose().
  BalancerDriver* chosen() const { return chosen_ ? chosen_->driver : nullptr; }
  // Whether a balancer that was in use before the chosen one may still have state in the kernel.
  bool has_previous() const;
  // Finishes a switch to a new balancer, by removing the old balancers' state from the kernel. Pass
  // the new balancer, once it knows all networks and containers. Does nothing if it is no longer the
  // chosen one. If an old balancer can't be removed, returns the error and keeps it up to date.
  Reply<void> release_previous(const BalancerDriver* complete);

  // The BalancerDriver interface. These methods require that choose() has selected a balancer.
  Reply<void> endpoint_attach(drivers::BalancerEndpoint endpoint) override;
  Reply<void> endpoint_detach(std::string scope, std::string endpoint) override;
  Reply<int64_t> apply(std::string scope,
                       drivers::NumberedChange<drivers::LbService> change) override;
  Reply<void> cut(std::string scope, std::string task) override;
  Reply<void> release(std::string scope) override;
  Reply<void> ingress_tunnel_set(std::string scope, std::string ingress_tunnel) override;
  Reply<std::vector<std::string>> check(std::string scope) override {
    return chosen()->check(std::move(scope));
  }
  Reply<drivers::BalancerStats> stats(std::string scope) override {
    return chosen()->stats(std::move(scope));
  }
  Reply<bool> has_port_addresses() override { return chosen()->has_port_addresses(); }
  Reply<void> restore_done(std::vector<std::string> ids) override;

 private:
  struct Member {
    std::string name;
    BalancerDriver* driver = nullptr;
    bool in_force = false;
    std::set<std::string> scopes;  // the scopes for which it got ingress_tunnel_set()
    bool was_revived = false;      // retire() has restarted it
  };

  bool is_previous(const Member& member) const { return member.in_force && &member != chosen_; }
  boost::asio::awaitable<void> activate(Member& member);
  Reply<void> retire(Member& member);
  template <class T>
  Reply<T> call_all(std::function<Reply<T>(Member&)> call);

  std::list<Member> members_;     // only appended to
  std::set<std::string> marked_;  // the names that have a marker file
  Member* chosen_ = nullptr;
  std::filesystem::path directory_;
  drivers::RestoreSource plan_;
  // One lock per balancer driver. When the node switches balancers, the lock keeps calls from
  // reaching the old one while or after its state is removed from the kernel.
  async::NameLocks locks_;
};

}  // namespace skep::agent
