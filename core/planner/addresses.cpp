// First the index that tracks the rows, then the allocation decisions that use it.
// SPDX-License-Identifier: Apache-2.0
#include "core/planner/addresses.hpp"

#include <algorithm>
#include <functional>
#include <utility>

#include "core/allocator/networks.hpp"
#include "core/model/networks.hpp"

namespace skep::planner {
namespace {

using model::NetworkAddress;
using model::Task;
using model::TaskState;

bool needs_addresses(const store::View& view, const Task& task) {
  if (task.node || task.ended() || !task.wanted()) return false;
  return !model::has_addresses_for(task, view.spec_of(task)->task);
}

// A node that is only down may still run the task. One that was removed never reports again.
bool returns_addresses(const store::View& view, const Task& task) {
  if (task.addresses.empty() || !task.ended()) return false;
  return !task.status.holds_addresses || !view.node(task.node);
}

std::vector<NetworkAddress> addresses_of_guests(const store::Row<model::Node>& node) {
  std::vector<NetworkAddress> all;
  if (!node) return all;
  for (const model::OverlayGuest& guest : node->guests) {
    if (guest.address) all.push_back({guest.network, guest.address});
  }
  return all;
}

// A worker asks for its containers' addresses itself. Beyond a few, it must leave as many free as it has.
bool has_its_share(const model::Node& node, model::NetworkId network,
                   const allocator::NumberPool& free) {
  constexpr uint64_t kAlwaysGranted = 16;
  const auto held = static_cast<uint64_t>(std::ranges::count_if(
      node.guests,
      [&](const model::OverlayGuest& guest) { return guest.network == network && guest.address; }));
  return node.role == model::NodeRole::worker && held >= kAlwaysGranted && held >= free.size();
}

std::string why_no_address(const store::View& view, model::NetworkId id) {
  const store::Row<model::Network> network = view.network(id);
  if (!network) return "network " + id.str() + " was removed";
  const std::string all = std::to_string(allocator::host_addresses(*network).size());
  return "no address left in network " + network->spec.name + " (" + all + " of " + all + ")";
}

}  // namespace

void Addresses::start(const store::View& view) {
  view.each_network([&](const store::Row<model::Network>& row) { follow_network({nullptr, row}); });
  view.each_service([&](const store::Row<model::Service>& row) { follow_service({nullptr, row}); });
  view.each_node([&](const store::Row<model::Node>& row) { follow_node({nullptr, row}); });
}

void Addresses::load_task(const store::View& view, const store::Row<Task>& task) {
  if (follow_task(view, {nullptr, task})) due_.defer(Claim(*task));
}

void Addresses::follow(const store::View& view, const store::RowChange& change) {
  if (const auto* task = std::get_if<store::Replaced<Task>>(&change)) {
    if (follow_task(view, *task)) due_.insert(Claim(task->after ? *task->after : *task->before));
  } else if (const auto* service = std::get_if<store::Replaced<model::Service>>(&change)) {
    follow_service(*service);
  } else if (const auto* network = std::get_if<store::Replaced<model::Network>>(&change)) {
    follow_network(*network);
  } else if (const auto* node = std::get_if<store::Replaced<model::Node>>(&change)) {
    follow_node(*node);
    if (node->after) return;
    view.each_task_of_node(node->before->id,
                           [&](const store::Row<Task>& row) { due_.insert(Claim(*row)); });
  }
}

void Addresses::follow_network(const store::Replaced<model::Network>& change) {
  if (!change.before) {
    Pool& pool = pools_[change.after->id];
    pool.free = allocator::host_addresses(*change.after);
    pool.last = change.after->last_address;
    pool.ended_max = std::clamp<size_t>(pool.free.size() / 8, 3, 32);
  } else if (!change.after) {
    Pool& pool = pools_[change.before->id];
    for (const auto& [service, count] : pool.tasks) due_.insert(Claim(service));
    for (const Claim claim : pool.waiting) due_.insert(claim);
    for (const auto& [node, tasks] : pool.ended) over_limit_.erase({change.before->id, node});
    pools_.erase(change.before->id);
  }
}

void Addresses::follow_service(const store::Replaced<model::Service>& change) {
  const auto& [before, after] = change;
  follow_holder(before ? before->virtual_ips : List(), after ? after->virtual_ips : List());
  if (before && after && before->spec_version == after->spec_version) return;
  due_.insert(Claim((after ? after : before)->id));
}

void Addresses::follow_node(const store::Replaced<model::Node>& change) {
  const List held = addresses_of_guests(change.after);
  follow_holder(addresses_of_guests(change.before), held);
  const model::NodeId id = (change.after ? change.after : change.before)->id;
  waiting_nodes_.erase(id);
  if (!change.after || held.size() == change.after->guests.size()) return;
  waiting_nodes_.insert(id);
  due_nodes_.insert(id);
}

bool Addresses::follow_task(const store::View& view, const store::Replaced<Task>& change) {
  const Task& task = change.after ? *change.after : *change.before;
  const bool due = waits_for_.contains(Claim(task)) ||
                   (change.after && (needs_addresses(view, task) || returns_addresses(view, task)));
  follow_ended(change);
  const List none;
  const List& before = change.before ? change.before->addresses : none;
  const List& after = change.after ? change.after->addresses : none;
  if (before == after) return due;
  follow_holder(before, after);
  for (const NetworkAddress& address : after) {
    if (Pool* pool = pool_of(address.network)) ++pool->tasks[task.service];
  }
  for (const NetworkAddress& address : before) {
    Pool* pool = pool_of(address.network);
    if (pool == nullptr || --pool->tasks[task.service] > 0) continue;
    pool->tasks.erase(task.service);
    due_.insert(Claim(task.service));
  }
  return due;
}

void Addresses::follow_ended(const store::Replaced<Task>& change) {
  for (const Task* task : {change.before.get(), change.after.get()}) {
    if (task == nullptr || !task->ended()) continue;
    for (const NetworkAddress& address : task->addresses) {
      Pool* pool = pool_of(address.network);
      if (pool == nullptr) continue;
      auto& ended = pool->ended[task->node];
      ended.erase({task->status.applied_at, task->id});
      if (task == change.after.get() && task->status.holds_addresses)
        ended.emplace(task->status.applied_at, task->id);
      over_limit_.erase({address.network, task->node});
      if (ended.size() > pool->ended_max) over_limit_.emplace(address.network, task->node);
      if (ended.empty()) pool->ended.erase(task->node);
    }
  }
}

// A worker that never releases the addresses of its ended tasks would use up the subnet. An honest
// one may just be slow to stop many tasks, so it loses none while the network has others.
void Addresses::take_back(store::Draft& draft, Turn& turn) {
  for (const auto& [network, node_id] : over_limit_) {
    const Pool& pool = *pool_of(network);
    const store::Row<model::Node> node = pool.free.empty() ? draft.node(node_id) : nullptr;
    if (!node || node->role != model::NodeRole::worker) continue;
    const auto& ended = pool.ended.at(node_id);
    auto oldest = ended.begin();
    for (size_t left = ended.size(); left > pool.ended_max && turn.deadlines > 0; --left) {
      Task task = *draft.task((oldest++)->second);
      task.status.holds_addresses = false;
      task.addresses.clear();
      turn.deadlines -= std::min(turn.deadlines, draft.weight_of(task));
      draft.put(std::move(task));
    }
  }
}

void Addresses::follow_holder(const List& before, const List& after) {
  for (const NetworkAddress& held : before) {
    if (std::ranges::find(after, held) == after.end()) freed_.push_back(held);
  }
  for (const NetworkAddress& held : after) {
    if (Pool* pool = pool_of(held.network)) pool->free.remove(held.address.address.bits);
  }
}

void Addresses::decide(store::Draft& draft, model::WallTime now, Turn& turn) {
  if (!freed_.empty()) delayed_.emplace_back(now + kAddressReuseDelay, std::exchange(freed_, {}));
  const std::set<model::NetworkId> refilled = reuse_freed(now);
  if (!refilled.empty()) due_nodes_ = waiting_nodes_;
  for (const model::NodeId id : std::exchange(due_nodes_, {})) {
    if (const store::Row<model::Node> node = draft.node(id)) serve_guests(draft, *node);
  }
  for (const model::NetworkId id : refilled) {
    const Pool& pool = *pool_of(id);
    while (!pool.free.empty() && !pool.waiting.empty()) serve(draft, *pool.waiting.begin());
  }
  due_.work_off(draft, turn, [&](Claim claim, store::Budget&) {
    serve(draft, claim);
    return true;
  });
  take_back(draft, turn);
  for (const model::NetworkId id : std::exchange(moved_, {})) {
    model::Network network = *draft.network(id);
    network.last_address = pool_of(id)->last;
    draft.put(std::move(network));
  }
}

std::optional<model::WallTime> Addresses::next_deadline() const {
  if (delayed_.empty() || (waits_for_.empty() && waiting_nodes_.empty())) return std::nullopt;
  return delayed_.front().first;
}

std::set<model::NetworkId> Addresses::reuse_freed(model::WallTime now) {
  std::set<model::NetworkId> refilled;
  for (; !delayed_.empty() && delayed_.front().first <= now; delayed_.pop_front()) {
    for (const NetworkAddress& freed : delayed_.front().second) {
      Pool* pool = pool_of(freed.network);
      if (pool == nullptr) continue;
      pool->free.add(freed.address.address.bits);
      refilled.insert(freed.network);
    }
  }
  return refilled;
}

void Addresses::serve(store::Draft& draft, Claim claim) {
  if (const auto waited = waits_for_.extract(claim)) {
    if (Pool* pool = pool_of(waited.mapped())) pool->waiting.erase(claim);
  }
  if (!claim.slot) {
    if (const store::Row<model::Service> service = draft.service({claim.id}))
      serve_service(draft, *service);
  } else if (const store::Row<Task> task = draft.task({claim.id})) {
    serve_task(draft, *task);
  }
}

void Addresses::serve_service(store::Draft& draft, model::Service service) {
  const store::Row<model::ServiceSpec> spec = draft.spec_of(service);
  const List held = std::exchange(service.virtual_ips, {});
  if (!spec->endpoint || spec->endpoint->mode == model::EndpointMode::vip) {
    for (const model::NetworkId network : model::overlays_of(spec->task)) {
      if (const NetworkAddress* kept = model::address_on(held, network)) {
        service.virtual_ips.push_back(*kept);
      } else if (available(network, Claim(service.id))) {
        service.virtual_ips.push_back(take(draft, network));
      }
    }
    for (const NetworkAddress& old : held) {
      const Pool* pool = pool_of(old.network);
      const bool left = model::address_on(service.virtual_ips, old.network) == nullptr;
      if (left && pool != nullptr && pool->tasks.contains(service.id))
        service.virtual_ips.push_back(old);
    }
  }
  draft.put(std::move(service));
}

void Addresses::serve_task(store::Draft& draft, Task task) {
  if (returns_addresses(draft, task)) {
    task.addresses.clear();
    return draft.put(std::move(task));
  }
  if (!needs_addresses(draft, task)) return;
  const store::Row<model::ServiceSpec> spec = draft.spec_of(task);
  task.addresses.clear();  // an update may have changed its spec before placement
  const std::vector<model::NetworkId> overlays = model::overlays_of(spec->task);
  for (const model::NetworkId network : overlays) {
    if (available(network, Claim(task))) continue;
    task.status.error = why_no_address(draft, network);
    return draft.put(std::move(task));
  }
  for (const model::NetworkId network : overlays) task.addresses.push_back(take(draft, network));
  task.status.error.clear();
  draft.put(std::move(task));
}

void Addresses::serve_guests(store::Draft& draft, model::Node node) {
  bool served = false;
  // Chosen addresses come first, so that another container doesn't draw one of them.
  std::vector<std::reference_wrapper<model::OverlayGuest>> guests(node.guests.begin(),
                                                                  node.guests.end());
  std::stable_partition(guests.begin(), guests.end(),
                        [](const model::OverlayGuest& guest) { return guest.asked.bits != 0; });
  for (model::OverlayGuest& guest : guests) {
    Pool* pool = pool_of(guest.network);
    if (guest.address || pool == nullptr || pool->free.empty()) continue;
    if (has_its_share(node, guest.network, pool->free)) continue;
    if (!guest.asked) {
      guest.address = take(draft, guest.network).address;
    } else if (pool->free.next_after(guest.asked.bits - 1) == guest.asked.bits) {
      pool->free.remove(guest.asked.bits);
      for (const model::Subnet& one : model::subnets_of(*draft.network(guest.network))) {
        if (one.subnet.contains(guest.asked)) guest.address = {guest.asked, one.subnet.prefix};
      }
    }
    served = served || static_cast<bool>(guest.address);
  }
  if (served) draft.put(std::move(node));
}

bool Addresses::available(model::NetworkId network, Claim claim) {
  Pool* pool = pool_of(network);
  if (pool == nullptr) return false;
  if (!pool->free.empty()) return true;
  if (waits_for_.emplace(claim, network).second) pool->waiting.insert(claim);
  return false;
}

NetworkAddress Addresses::take(const store::View& view, model::NetworkId network) {
  Pool& pool = *pool_of(network);
  const model::Cidr host = allocator::next_host(*view.network(network), pool.free, pool.last);
  pool.last = host.address;
  pool.free.remove(pool.last.bits);
  moved_.insert(network);
  return {network, host};
}

Addresses::Pool* Addresses::pool_of(model::NetworkId network) {
  const auto found = pools_.find(network);
  return found == pools_.end() ? nullptr : &found->second;
}

}  // namespace skep::planner
