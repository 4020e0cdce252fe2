// A node's answer counts only for the epoch that it was asked about.
// SPDX-License-Identifier: Apache-2.0
#include "features/address/rules/requests.hpp"

#include <fmt/core.h>

#include <algorithm>

#include "core/base/printable.hpp"
#include "core/base/text.hpp"
#include "core/model/codec/cluster.pb.h"
#include "core/model/codec/codec.hpp"
#include "core/requests/feature_level.hpp"
#include "core/requests/system_jobs.hpp"
#include "core/rules/constraint.hpp"
#include "core/rules/image_reference.hpp"
#include "core/rules/networks.hpp"
#include "core/rules/validate.hpp"
#include "features/address/feature.hpp"
#include "features/address/rules/choice.hpp"
#include "features/address/rules/jobs.hpp"

namespace skep::address {
namespace {

using model::AddressChange, model::FloatingAddress;
using Addresses = std::vector<FloatingAddress>;

// They are a part of the cluster's row, and a name is a part of its job's.
constexpr size_t kAddressesMax = 16, kSpecBytesMax = 16 << 10, kNameLengthMax = 30,
                 kProblemBytesMax = 256;
constexpr std::chrono::minutes kSparedTime{
    5};  // for the move, a record's TTL, and the start of the restart

Status refuse(const std::string& why) {
  return fail(ErrorKind::invalid, model::printable(why));
}

Status check_means(const model::AddressSpec& spec) {
  if (spec.kind == Kind::lan) {
    if (spec.provider.empty() && spec.image.empty() && spec.command.empty() && spec.keys.empty())
      return {};
    return refuse("--lan needs no provider, image, command or keys; leave out one or the other");
  }
  if (spec.provider.empty() == spec.command.empty())
    return refuse("say who moves it: --lan, --provider, or --image with a command");
  if (!model::is_alphanumeric(spec.provider, "_") ||
      (spec.kind == Kind::routed && !spec.provider.empty() && spec.provider != kHetzner))
    return refuse(spec.kind == Kind::dns
                      ? "'" + spec.provider +
                            "' isn't lexicon's name for a provider, such as cloudflare"
                      : "the only provider with a preset is hetzner; for another, give --image and "
                        "a command");
  if (spec.image.empty()) return refuse("a command needs --image");
  SKEP_TRY(model::parse_image_reference(spec.image));
  SKEP_TRY_ASSIGN(const std::string keys, requests::provider_variables(spec.keys));
  if (keys.empty() && !spec.provider.empty())
    return refuse("the provider needs its keys; give --keys-file with lines of NAME=VALUE");
  return {};
}

std::string why_no_node(const store::View& view, const FloatingAddress& address,
                        model::WallTime now) {
  std::string why;
  view.each_node([&](const store::Row<model::Node>& node) {
    if (why.empty() || node->is_ready())
      why = node->shown_name() + " " + why_unfit(address, *node, now);
  });
  return why;
}

Status put(store::Draft& draft, Addresses& all, model::AddressSpec spec, model::WallTime now) {
  SKEP_TRY(check_spec(spec));
  SKEP_TRY_ASSIGN(spec.keys, requests::provider_variables(spec.keys));
  const auto is_same = [&](const FloatingAddress& one) {
    return one.spec.ip == spec.ip && one.spec.host == spec.host;
  };
  auto own =
      std::ranges::find(all, spec.name, [](const FloatingAddress& one) { return one.spec.name; });
  if (const auto other = std::ranges::find_if(all, is_same); other != all.end() && other != own)
    return fail(ErrorKind::conflict,
                "that is the address " + other->spec.name + " already; use that name");
  if (own != all.end() && (!is_same(*own) || own->spec.kind != spec.kind))
    return fail(ErrorKind::conflict,
                "the name " + spec.name +
                    " belongs to another IP or DNS name; run `skep address rm " + spec.name +
                    "` first, or choose another");
  if (const auto node = draft.first<model::Node>([&](const model::Node& one) {
        return spec.ip && !one.has_left() &&
               std::ranges::count(model::known_addresses(one), spec.ip) > 0;
      }))
    return fail(ErrorKind::conflict, spec.ip.str() + " is the own address of " +
                                         node->shown_name() + "; choose a free one");
  if (own == all.end() && all.size() == kAddressesMax)
    return fail(ErrorKind::too_large, "a cluster can have 16 addresses; remove one");
  if (own == all.end()) own = all.emplace(all.end());
  if (!own->proven && !own->is_removed && own->was_held) own->proven = own->spec;
  own->spec = std::move(spec);
  own->is_removed = false;
  own->unable.clear();
  if (fit_nodes(draft, *own, now).empty())
    return fail(ErrorKind::conflict, "no node can have it: " + why_no_node(draft, *own, now));
  erase_job(draft, *own);
  // New settings are tried at once.
  own->successes = own->failures = 0;
  own->is_held &= own->spec.kind != Kind::lan;
  own->tried_at = {};
  own->problem.clear();
  std::ranges::sort(all, {}, [](const FloatingAddress& one) { return one.spec.name; });
  return {};
}

Status move(store::Draft& draft, FloatingAddress& address, model::NodeId to, model::WallTime now) {
  if (address.spec.kind == Kind::dns)
    return fail(ErrorKind::conflict,
                address.spec.name + " leads to all fit nodes; to leave one out, drain it");
  const store::Row<model::Node> node = draft.node(to);
  if (!node) return fail(ErrorKind::not_found, "node " + to.str() + " not found");
  std::erase(address.unable, to);
  if (address.spared == to) address.spared_until = {};
  if (const std::string why = why_unfit(address, *node, now); !why.empty())
    return fail(ErrorKind::conflict, node->shown_name() + " " + why + "; choose another node");
  if (has_node(address.targets, to)) return {};
  erase_job(draft, address);
  retarget(address, {{to, known_as(address.spec, *node)}}, now);
  return {};
}

void take_answer(const store::View& view, FloatingAddress& address, const AddressChange& answer,
                 model::WallTime now) {
  if (answer.epoch != address.epoch) return;
  if (answer.kind == AddressChange::Kind::released) {
    std::erase_if(address.former,
                  [&](const model::AddressTarget& one) { return one.node == answer.node; });
    return;
  }
  const store::Row<model::Node> node = view.node(answer.node);
  if (!node || !has_node(address.targets, answer.node)) return;
  address.is_held = answer.kind == AddressChange::Kind::held;
  if (address.is_held) {
    address.was_held = true;
    address.unable.clear();
    if (address.spec.kind == Kind::lan) end_attempt(address, "", now);
    return;
  }
  address.successes = 0;
  if (answer.kind == AddressChange::Kind::unable &&
      std::ranges::count(address.unable, answer.node) == 0)
    address.unable.push_back(answer.node);
  end_attempt(
      address,
      node->shown_name() + ": " + model::printable(answer.problem.substr(0, kProblemBytesMax)),
      now);
}

Status change_one(store::Draft& draft, Addresses& all, const AddressChange& change,
                  model::WallTime now) {
  const auto own = std::ranges::find(all, change.spec.name,
                                     [](const FloatingAddress& one) { return one.spec.name; });
  const bool is_answer = change.kind >= AddressChange::Kind::held;
  if (own == all.end() || (own->is_removed && change.kind == AddressChange::Kind::move))
    return is_answer ? Status()
                     : fail(ErrorKind::not_found, "no such address; see `skep address ls`");
  if (change.kind == AddressChange::Kind::move) return move(draft, *own, change.node, now);
  if (is_answer) return take_answer(draft, *own, change, now), Status();
  erase_job(draft, *own);
  retarget(*own, {}, now);
  own->is_removed = true;
  own->spec.keys.clear();
  own->proven.reset();
  if (own->spec.kind == Kind::dns) own->former.clear();  // its records stay, so that the site does
  return {};
}

}  // namespace

Status check_spec(const model::AddressSpec& spec) {
  SKEP_TRY(model::validate_name("the address's name", spec.name));
  if (spec.name.size() > kNameLengthMax || spec.name != model::lower_case(spec.name))
    return refuse("an address's name has up to 30 characters, and no capitals");
  if (spec.keys.size() + model::join(spec.command, " ").size() +
          model::join(spec.constraints, " ").size() >
      kSpecBytesMax)
    return fail(
        ErrorKind::too_large,
        "an address's keys, command and constraints are over 16 KiB; put a script into the image");
  const bool is_dns = spec.kind == Kind::dns;
  if (is_dns ? spec.ip || spec.host.empty()
             : !spec.host.empty() || !model::is_remote_unicast(spec.ip))
    return refuse(
        "give either --ip with one IPv4 address, such as 192.0.2.100, or --dns with a name");
  const std::vector<std::string> parts = model::split(spec.host, '.');
  if (is_dns &&
      (parts.size() < 2 || spec.host.size() > 253 || spec.host.starts_with('-') ||
       std::ranges::count(parts, "") > 0 ||
       !model::is_alphanumeric(spec.host.substr(spec.host.starts_with("*.") ? 1 : 0), "-.") ||
       model::Ipv4::parse(spec.host)))
    return refuse("'" + spec.host + "' isn't a name such as shop.example.com");
  SKEP_TRY(model::parse_constraints(spec.constraints));
  return check_means(spec);
}

model::FeatureRequest request_for(const AddressChange& change) {
  proto::AddressChange message;
  codec::encode(change, &message);
  return {std::string(kRules.name), message.SerializeAsString()};
}

Status apply_request(store::Draft& draft, std::string_view data, model::IdSource&,
                     model::WallTime now) {
  proto::AddressChange message;
  if (!message.ParseFromString(std::string(data)))
    return fail(ErrorKind::invalid, "the change of an address can't be decoded");
  SKEP_TRY_ASSIGN(const AddressChange change, codec::decode(message));
  SKEP_TRY(requests::needs_level(draft, model::FeatureLevel::failover, "an address"));
  model::Cluster cluster = *draft.cluster();
  if (change.kind == AddressChange::Kind::put) {
    SKEP_TRY(put(draft, cluster.addresses, change.spec, now));
  } else if (change.kind == AddressChange::Kind::spare) {
    for (FloatingAddress& address : cluster.addresses) {
      address.spared = change.node;
      address.spared_until = now + kSparedTime;
    }
  } else {
    SKEP_TRY(change_one(draft, cluster.addresses, change, now));
  }
  draft.put(std::move(cluster));
  return {};
}

}  // namespace skep::address
