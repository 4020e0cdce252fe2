// Forwards each call to the chosen balancer driver and, while one is being replaced, to the old one
// too. The old driver's errors are only logged: they may be the reason for replacing it.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/networks/cluster/balancers.hpp"

#include <algorithm>

#include "core/base/text.hpp"
#include "daemon/base/folders.hpp"
#include "daemon/base/log.hpp"
#include "daemon/drivers/plugin.hpp"
#include "sdk/os/files.hpp"

namespace skep::agent {

namespace asio = boost::asio;

Balancers::Balancers(asio::any_io_executor loop,
                     const std::map<std::string, BalancerDriver*>& loaded,
                     std::filesystem::path directory, drivers::RestoreSource plan)
    : directory_(std::move(directory)), plan_(std::move(plan)), locks_(std::move(loop)) {
  for (const auto& [name, driver] : loaded) members_.push_back({name, driver});
  std::error_code missing;
  for (const auto& file : std::filesystem::directory_iterator(directory_, missing))
    marked_.insert(file.path().filename());
}

bool Balancers::add(const std::string& name, BalancerDriver* driver) {
  const auto removed = std::ranges::find(members_, name, &Member::name);
  (removed == members_.end() ? members_.emplace_back() : *removed) = {name, driver};
  return has_rules(name);
}

bool Balancers::has_leftovers() const {
  return std::ranges::any_of(
      members_, [this](const Member& one) { return !one.in_force && has_rules(one.name); });
}

void Balancers::describe(model::NodeDescription& node) const {
  for (const std::string& name : marked_) {
    const auto member = std::ranges::find(members_, name, &Member::name);
    if (member != members_.end()) {
      const drivers::Plugin* plugin = member->driver->plugin();
      if (!plugin || plugin->report().state != drivers::RunState::unhealthy) continue;
    }
    node.has_frozen_rules = true;
    model::append_item(node.error, "; ",
                       "the rules of balancer " + name +
                           " are frozen, so updates wait until that driver works, or the node is "
                           "drained or rebooted");
  }
}

Balancers::~Balancers() {
  for (const Member& member : members_) {
    if (member.in_force) member.driver->forget_source();
  }
}

asio::awaitable<void> Balancers::choose(BalancerDriver* driver) {
  const auto next = std::ranges::find(members_, driver, &Member::driver);
  SKEP_ASSERT(next != members_.end(), "the chosen balancer is one of those loaded");
  const async::NameLocks::Guard lock = co_await locks_.hold(next->name);
  for (Member& member : members_) {
    if (!member.in_force && (has_rules(member.name) || member.driver == driver))
      co_await activate(member);
  }
  if (std::exchange(next->was_revived, false)) co_await activate(*next);  // it has lost its source
  chosen_ = &*next;
}

asio::awaitable<void> Balancers::activate(Member& member) {
  // Create a file that marks this balancer as active, so that a restarted skepd knows that it may
  // have state in the kernel. A failure is only logged, because traffic must not depend on the
  // disk.
  if (!base::make_folder(directory_, base::FolderMode::closed) ||
      !os::write_file(directory_ / member.name, "")) {
    base::log_warning("agent", "can't create " + (directory_ / member.name).string());
  }
  member.in_force = true;
  member.was_revived = false;
  marked_.insert(member.name);
  const Status restored = co_await member.driver->restore_from(plan_);
  if (restored) co_return;
  base::log_warning(
      "agent", "balancer " + member.name + " is not restored yet: " + restored.error().message);
}

bool Balancers::has_previous() const {
  return std::ranges::any_of(members_, [this](const Member& one) { return is_previous(one); });
}

asio::awaitable<Status> Balancers::release_previous(const BalancerDriver* complete) {
  for (Member& member : members_) {
    const async::NameLocks::Guard lock = co_await locks_.hold(member.name);
    if (chosen() != complete || !is_previous(member)) continue;
    const Status retired = co_await retire(member);
    if (retired) continue;
    co_return fail(retired.error().within(chosen_->name + " is in use, but " + member.name +
                                          " is not released yet"));
  }
  co_return Status();
}

asio::awaitable<Status> Balancers::retire(Member& member) {
  // Only the driver can remove its rules. If it keeps dying, it gets one start without any state, which
  // may be what kills it. Otherwise it is released after one of its regular restarts.
  drivers::Plugin* const plugin = member.driver->plugin();
  if (plugin && plugin->report().state == drivers::RunState::unhealthy &&
      !std::exchange(member.was_revived, true)) {
    member.driver->forget_source();
    member.scopes.clear();
    SKEP_CO_TRY(co_await plugin->reload(plugin->config()));
  }
  while (!member.scopes.empty()) {
    const std::string scope = *member.scopes.begin();
    SKEP_CO_TRY(co_await member.driver->release(scope));
    member.scopes.erase(scope);
  }
  // The driver may still have networks ("scopes") from before skepd restarted, which
  // `member.scopes` lacks. restore_done() removes all but the listed ones, so an empty list removes
  // them all.
  const Status swept = co_await member.driver->restore_done(std::vector<std::string>());
  if (!swept && swept.error().kind != ErrorKind::unimplemented) co_return swept;
  member.driver->forget_source();
  member.in_force = false;
  marked_.erase(member.name);
  std::error_code ignored;  // a leftover file causes a needless release
  std::filesystem::remove(directory_ / member.name, ignored);
  base::log_info("agent", "balancer " + member.name + " is released");
  co_return Status();
}

template <class T>
asio::awaitable<Result<T>> Balancers::call_all(std::function<Reply<T>(Member&)> call) {
  const Result<T> answer = co_await call(*chosen_);
  for (Member& member : members_) {
    if (!is_previous(member)) continue;
    const async::NameLocks::Guard lock = co_await locks_.hold(member.name);
    if (!is_previous(member)) continue;
    const Result<T> told = co_await call(member);
    if (!told)
      base::log_debug("agent", "previous balancer " + member.name + ": " + told.error().message);
  }
  co_return answer;
}

asio::awaitable<Status> Balancers::endpoint_attach(drivers::BalancerEndpoint endpoint) {
  return call_all<void>([=](Member& one) { return one.driver->endpoint_attach(endpoint); });
}

asio::awaitable<Status> Balancers::endpoint_detach(std::string scope, std::string endpoint) {
  return call_all<void>([=](Member& one) { return one.driver->endpoint_detach(scope, endpoint); });
}

// Sends a change of one network's services to each load balancer in use. `scope` is the network's
// id, or "ingress". Fails if a balancer hasn't been set up for that network by ingress_tunnel_set()
// yet. That happens if the node switched balancers while the network was being updated.
asio::awaitable<Result<int64_t>> Balancers::apply(
    std::string scope, drivers::NumberedChange<drivers::LbService> change) {
  return call_all<int64_t>([scope, change = std::move(change)](Member& one) -> Reply<int64_t> {
    if (one.scopes.contains(scope)) co_return co_await one.driver->apply(scope, change);
    co_return fail(ErrorKind::unavailable, "balancer " + one.name + " is not set up yet");
  });
}

asio::awaitable<Status> Balancers::cut(std::string scope, std::string task) {
  return call_all<void>([=](Member& one) { return one.driver->cut(scope, task); });
}

asio::awaitable<Status> Balancers::release(std::string scope) {
  return call_all<void>([=](Member& one) {
    one.scopes.erase(scope);
    return one.driver->release(scope);
  });
}

asio::awaitable<Status> Balancers::ingress_tunnel_set(std::string scope,
                                                      std::string ingress_tunnel) {
  return call_all<void>([=](Member& one) {
    one.scopes.insert(scope);
    return one.driver->ingress_tunnel_set(scope, ingress_tunnel);
  });
}

asio::awaitable<Status> Balancers::restore_done(std::vector<std::string> ids) {
  return call_all<void>([=](Member& one) { return one.driver->restore_done(ids); });
}

}  // namespace skep::agent
