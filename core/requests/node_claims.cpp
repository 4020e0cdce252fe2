// Checks the names that a node claims for itself. Every check is a lookup by tag or id, because a
// hostile node may repeat its claims at will.
// SPDX-License-Identifier: Apache-2.0
#include "core/requests/node_claims.hpp"

#include <fmt/core.h>

#include <algorithm>

#include "core/base/text.hpp"
#include "core/model/limits.hpp"
#include "core/rules/address_labels.hpp"
#include "core/rules/validate.hpp"
#include "core/store/tags.hpp"

namespace skep::requests {
namespace {

// Users can name a node by a prefix of its id, so a node may not take a host name that is a prefix
// of another node's id. Names shorter than this are exempt, as they often match by chance.
constexpr size_t kProtectedIdPrefixMin = 4;
// The length limit for the names that a node reports about itself, because they are copied into
// stored tasks and volumes. It keeps a host name within 255 bytes even after
// store::hostname_suffix() is appended.
constexpr size_t kClaimedNameBytesMax = 248;
constexpr size_t kStorageNodeBytesMax = 256;  // of skep.volume/1's node_info
constexpr size_t kTopologySegmentsMax = 16;

// Removes overlong names from `claimed`, the description that a node has sent of itself. Returns
// whether there were any. An overlong host name is replaced by the node's stored host name, or by
// its id if none is stored.
bool drop_long_names(const model::Node& node, model::NodeDescription& claimed) {
  const auto is_long = [](const std::string& name) { return name.size() > kClaimedNameBytesMax; };
  size_t dropped = std::erase_if(claimed.cluster_drivers, [&](const model::ClusterDriver& driver) {
    for (const auto& [key, value] : driver.topology) {
      if (is_long(key) || is_long(value)) return true;
    }
    return driver.topology.size() > kTopologySegmentsMax || is_long(driver.name) ||
           is_long(driver.id) || driver.storage_node.size() > kStorageNodeBytesMax;
  });
  dropped += std::erase_if(claimed.shared_drivers, is_long);
  dropped += std::erase_if(claimed.resources.generic, [&](const model::GenericResource& unit) {
    return is_long(unit.kind) || is_long(unit.name);
  });
  for (std::string* name : {&claimed.platform.os, &claimed.platform.architecture}) {
    if (!is_long(*name)) continue;
    name->clear();
    ++dropped;
  }
  if (!is_long(claimed.hostname)) return dropped > 0;
  claimed.hostname = node.description.hostname.empty() ? node.id.str() : node.description.hostname;
  return true;
}

// Another node that has `name` as its name, host name or id prefix; null if there is none.
store::Row<model::Node> hostname_owner(const store::View& view, const model::Node& node,
                                       const std::string& name) {
  for (const store::Row<model::Node>& other : view.nodes_by_name(name)) {
    // A machine that rejoins the cluster gets a new Node object. Don't count the machine's own old
    // Node as the owner of the name.
    const bool is_former_self = other->status.address == node.status.address &&
                                (other->has_left() || node.role == model::NodeRole::manager);
    if (other->id != node.id && !is_former_self) return other;
  }
  store::Row<model::Node> holder;
  const std::string prefix = model::lower_case(name);
  const std::optional<model::IdBits> first = model::first_with_prefix(prefix);
  if (!first || prefix.size() < kProtectedIdPrefixMin) return holder;
  view.walk_nodes({*first}, [&](const store::Row<model::Node>& other) {
    if (other->id != node.id && other->id.str().starts_with(prefix)) holder = other;
    return other->id == node.id;
  });
  return holder;
}

bool is_in_a_constraint(const store::View& view, const std::string& hostname) {
  return !view.tagged<model::Service>(store::constrained_host_tag(hostname)).empty();
}

// Why the node's claim to this new host name is refused; empty if it is accepted.
std::string hostname_refusal(const store::View& view, const model::Node& node,
                             const std::string& name) {
  const std::string& present = node.description.hostname;
  if (const store::Row<model::Node> holder = hostname_owner(view, node, name)) {
    // Suggest removing the other node only if this node would then inherit `name`. This node would
    // if it has no host name yet, or if it is called `name` plus a suffix from its id, the fallback
    // for a name that is taken.
    const bool may_inherit = present.empty() || present == name + store::hostname_suffix(node.id);
    return "node " + holder->id.str() + " has it;" +
           (may_inherit ? " remove that node if this one replaces it, or" : "");
  }
  if (name.ends_with(store::hostname_suffix(node.id))) return "its ending is reserved;";
  if (present.empty() || node.role == model::NodeRole::manager) return {};
  if (is_in_a_constraint(view, name) || is_in_a_constraint(view, present))
    return "a service's constraint has the old or the new name;";
  return {};
}

std::string refusal_message(const model::Node& node, const std::string& name,
                            const std::string& refusal) {
  return "this node doesn't get the host name " + name + ", because " + refusal +
         " name it with `docker node update --label-add skep.hostname=NAME " + node.id.str() + "`";
}

std::string granted_hostname(const store::View& view, const model::Node& node,
                             const std::string& name, std::vector<std::string>& messages) {
  const std::string& present = node.description.hostname;
  if (name == present || name.empty() || node.spec.labels.contains(kHostnameLabel)) return present;
  const std::string refusal = hostname_refusal(view, node, name);
  if (refusal.empty()) return name;
  messages.push_back(refusal_message(node, name, refusal));
  if (!present.empty()) return present;
  const std::string suffixed = name + store::hostname_suffix(node.id);
  return hostname_owner(view, node, suffixed) ? node.id.str() : suffixed;
}

// `node` reports that the storage system knows it as `name`. Returns another node that has that
// name there, and so would lose its access too if `name` were cut off from the storage (fenced).
// Returns null if there is no such node, or if the name does belong to `node`.
store::Row<model::Node> storage_name_owner(const store::View& view, const model::Node& node,
                                           const std::string& name) {
  if (name.empty() || name == node.id.str()) return nullptr;
  if (const auto id = model::NodeId::parse(name)) return view.node(*id);
  const auto has_it = [&](const model::Node& one) {
    return std::ranges::count(one.description.cluster_drivers, name,
                              &model::ClusterDriver::storage_node) > 0;
  };
  for (const auto& other : view.tagged<model::Node>(store::storage_name_tag(name))) {
    if (other->id == node.id || other->has_left()) continue;
    if (other->status.address == node.status.address) {
      // Either both are behind one NAT, or `other` is this machine before it was reinstalled.
      // The leader can't tell which, so the name is free only once `other` is removed.
      if (has_it(*other)) return other;
      continue;
    }
    if (name == node.status.address) continue;
    if (!has_it(node) || (!other->is_down() && other->status.address == name)) return other;
  }
  return nullptr;
}

// Sets the node's host name. Also resets its status message, which may say that a requested name
// was refused. If that name is still refused, the message is set again when the node next reports
// its description.
void give_hostname(model::Node& node, const std::string& name) {
  node.description.hostname = name;
  if (node.is_ready()) node.status.message = node.description.error;
}

Status validate_with_address_labels(model::NodeSpec spec) {
  const auto id = spec.labels.extract(std::string(model::kProviderIdLabel));
  const auto ip = spec.labels.extract(std::string(model::kPublicIpLabel));
  if (id && (id.mapped().empty() || id.mapped().size() > 255 ||
             !model::is_alphanumeric(id.mapped(), "-_.:/")))
    return fail(ErrorKind::invalid,
                "label skep.provider-id: expected a server's name or id, without spaces");
  if (ip && !model::Ipv4::parse(ip.mapped()))
    return fail(ErrorKind::invalid,
                "label skep.public-ip: expected one IPv4 address, such as 203.0.113.7");
  return model::validate_node_spec(spec);
}

}  // namespace

void accept_description(const store::View& view, model::Node& node,
                        model::NodeDescription claimed) {
  std::vector<std::string> messages;
  if (claimed.shutting_down) {
    claimed.takes_no_tasks = true;
    claimed.error = "it is shutting down";
  }
  if (!claimed.error.empty()) messages.push_back(claimed.error);
  if (drop_long_names(node, claimed))
    messages.push_back(
        "a name of this host, a driver or a resource is ignored; shorten it to 248 bytes");
  const auto bound = [&](auto& list, std::string_view what) {
    if (list.size() <= model::kIndexedNamesMax) return;
    list.resize(model::kIndexedNamesMax);
    messages.push_back(fmt::format("only the first {} {} are used", list.size(), what));
  };
  bound(claimed.standalone_volumes, "volumes of standalone containers");
  bound(claimed.removed_volumes, "removed volumes");
  bound(claimed.shared_drivers, "shared volume drivers");
  bound(claimed.cluster_drivers, "drivers of cluster volumes");
  bound(claimed.drivers, "reports of drivers");
  bound(claimed.plugin_outcomes, "reports of installed plugins");
  claimed.hostname = granted_hostname(view, node, claimed.hostname, messages);
  std::string driver_refusal;
  std::erase_if(claimed.cluster_drivers, [&](const model::ClusterDriver& driver) {
    const store::Row<model::Node> holder = storage_name_owner(view, node, driver.storage_node);
    if (!holder) return false;
    driver_refusal = "the driver " + driver.name + " gets no cluster volumes, because node " +
                     holder->id.str() +
                     " has its name at the storage; change that name or remove that node, then "
                     "restart this skepd";
    return true;
  });
  if (!driver_refusal.empty()) messages.push_back(driver_refusal);
  // Negative amounts could overflow when the scheduler subtracts from them.
  for (int64_t* amount : {&claimed.resources.nano_cpus, &claimed.resources.memory_bytes})
    *amount = std::max<int64_t>(*amount, 0);
  node.description = std::move(claimed);
  if (node.is_ready()) node.status.message = model::join(messages, "; ");
}

Status accept_node_spec(const store::View& view, model::Node& node, model::NodeSpec spec) {
  auto label = spec.labels.extract(kHostnameLabel);
  SKEP_TRY(validate_with_address_labels(spec));
  if (label) {
    const std::string name = label.mapped();
    SKEP_TRY(model::validate_name("Labels: skep.hostname", name));
    const store::Row<model::Node> holder = hostname_owner(view, node, name);
    if (holder && name != node.description.hostname) {
      return fail(ErrorKind::conflict, "node " + holder->id.str() + " has the name " + name +
                                           "; remove that node, or choose another name");
    }
    spec.labels.insert(std::move(label));
    if (spec.labels != node.spec.labels) give_hostname(node, name);
  }
  if (spec.ssh_target.empty()) spec.ssh_target = node.spec.ssh_target;
  node.spec = std::move(spec);
  return {};
}

store::Row<model::Node> replaced_by_restore(const store::View& view, const model::Node& node,
                                            const std::string& hostname) {
  if (!node.manager || !node.description.hostname.empty()) return nullptr;
  bool has_joined = false;
  store::Row<model::Node> newest;
  view.each_node([&](const store::Row<model::Node>& other) {
    if (other->id == node.id) return;
    has_joined |= other->manager.has_value();
    const std::string& name = other->description.hostname;
    const bool name_fits = name == hostname ||
                           name == hostname + store::hostname_suffix(other->id) ||
                           other->spec.labels.contains(kHostnameLabel);
    if (!name_fits || other->status.address != node.status.address) return;
    if (!newest || newest->meta.created_at < other->meta.created_at) newest = other;
  });
  return has_joined ? nullptr : newest;
}

// Gives the host name of `removed` to the node that has replaced it. A worker doesn't count as the
// replacement if it joined from another address while `removed` was alive, because it may be an
// unrelated machine. Such a worker gets the name only if it passes the usual check,
// hostname_refusal().
void pass_on_hostname(store::Draft& draft, const model::Node& removed) {
  const std::string& name = removed.description.hostname;
  const model::WallTime gone_at =
      removed.status.down_since ? removed.status.down_since : removed.meta.updated_at;
  std::vector<store::Row<model::Node>> asking =
      draft.tagged<model::Node>(store::suffixed_tag(name));
  std::erase_if(asking, [](const store::Row<model::Node>& node) {
    return node->has_left() || node->spec.labels.contains(kHostnameLabel);
  });
  const auto replaces = [&](const store::Row<model::Node>& node) {
    const bool came_later = removed.is_down() && node->meta.created_at >= gone_at;
    return (came_later || node->status.address == removed.status.address ||
            node->role == model::NodeRole::manager) &&
           !is_in_a_constraint(draft, node->description.hostname) &&
           !hostname_owner(draft, *node, name);
  };
  const model::NodeId replacement = std::ranges::count_if(asking, replaces) == 1
                                        ? (*std::ranges::find_if(asking, replaces))->id
                                        : model::NodeId{};
  for (const store::Row<model::Node>& row : asking) {
    model::Node node = *row;
    const std::string refusal =
        asking.size() > 1 ? "several nodes ask for it;" : hostname_refusal(draft, node, name);
    if (node.id == replacement || refusal.empty()) {
      give_hostname(node, name);
    } else if (node.is_ready()) {
      const std::string& node_error = node.description.error;
      node.status.message =
          node_error + (node_error.empty() ? "" : "; ") + refusal_message(node, name, refusal);
    }
    draft.put(std::move(node));
  }
}

}  // namespace skep::requests
