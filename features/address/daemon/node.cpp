// The last order is kept in the run folder. So a new skepd goes on announcing without a leader, and a machine that has
// rebooted claims nothing until it is told to.
//
// An order is a query: `ip=ADDRESS,EPOCH,KIND` for each address, where KIND is lan, new or routed. The
// answer has a line `ADDRESS busy|unable REASON` for each address that the node couldn't take or drop.
// SPDX-License-Identifier: Apache-2.0
#include "features/address/daemon/node.hpp"

#include <fmt/core.h>

#include <algorithm>

#include "core/base/text.hpp"
#include "daemon/api/remote/node_client.hpp"
#include "daemon/base/async/signal.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/log.hpp"
#include "features/address/daemon/interfaces.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/files.hpp"

namespace skep::address {
namespace {

namespace asio = boost::asio;
using namespace std::chrono_literals;
using Words = std::vector<std::string>;

constexpr auto kProbePause = 100ms, kListenPeriod = 200ms;
constexpr int kProbes = 3, kFirstAnnouncements = 3;
constexpr auto kAnnouncePeriod = 10s;
constexpr size_t kAnswerBytesMax = 16 << 10;

// None needs escaping.
Words words_of(const Order& order) {
  Words words;
  for (const Order::Address& one : order.addresses)
    words.push_back(fmt::format("{},{},{}", one.ip.str(), one.epoch,
                                one.is_new      ? "new"
                                : one.is_on_lan ? "lan"
                                                : "routed"));
  return words;
}

Order order_of(const Words& words) {
  Order order;
  for (const std::string& text : words) {
    const Words parts = model::split(text, ',');
    const auto ip = parts.size() == 3 ? model::Ipv4::parse(parts[0]) : std::nullopt;
    if (ip)
      order.addresses.push_back({*ip, parts[2] != "routed", parts[2] == "new",
                                 model::parse_number<uint64_t>(parts[1]).value_or(0)});
  }
  return order;
}

std::string order_file(const api::Context& context) {
  return context.options.run_dir + "/floating-addresses";
}

Order stored_order(const api::Context& context) {
  return order_of(model::split(os::read_or_empty(order_file(context)), '\n'));
}

Status store_order(api::Context& context, const Order& order) {
  if (order == stored_order(context)) return {};
  SKEP_TRY(
      os::replace_file(order_file(context), model::join(words_of(order), "\n"), {.sync = false}));
  context.control.cluster_changes().notify();
  return {};
}

// Removes the addresses that `order` lacks.
Result<Refusals> drop_others(const Order& order) {
  SKEP_TRY_ASSIGN(const auto held, held_addresses());
  Refusals refusals;
  for (const auto& [ip, label] : held) {
    if (std::ranges::count(order.addresses, ip, &Order::Address::ip) > 0) continue;
    if (const Status removed = remove_address(label, ip); !removed)
      refusals.emplace(ip, removed.error());
  }
  return refusals;
}

Status keep_only(api::Context& context, const Order& order) {
  SKEP_TRY_ASSIGN(const Refusals refusals, drop_others(order));
  return refusals.empty() ? store_order(context, order) : fail(refusals.begin()->second);
}

asio::awaitable<Status> take(Order::Address address) {
  SKEP_CO_TRY_ASSIGN(const Interface interface,
                     interface_for(address.ip, address.is_on_lan ? Place::lan : Place::loopback));
  if (!address.is_on_lan) co_return add_address(interface, address.ip);
  SKEP_CO_TRY_ASSIGN(const Arp arp, Arp::open(interface, address.ip));
  for (int sent = 0; address.is_new && sent < kProbes; ++sent) {
    SKEP_CO_TRY(arp.probe());
    co_await async::sleep_for(kProbePause);
    if (const auto claim = arp.heard().claim)
      co_return fail(ErrorKind::busy, "the machine " + claim->mac + " has " + address.ip.str() +
                                          "; choose a free address");
  }
  SKEP_CO_TRY(add_address(interface, address.ip));
  co_return arp.announce(address.epoch);
}

// One epoch of an address on a LAN.
struct Voice {
  Arp arp;
  int announcements = 0;
  base::MonoTime announced_at{};
};

// Errors: conflict if a node has announced a later epoch.
Status speak(std::map<std::pair<model::Ipv4, uint64_t>, Voice>& voices,
             const Order::Address& address) {
  const std::pair key(address.ip, address.epoch);
  if (!voices.contains(key)) {
    SKEP_TRY_ASSIGN(const Interface interface, interface_for(address.ip, Place::lan));
    SKEP_TRY_ASSIGN(Arp arp, Arp::open(interface, address.ip));
    voices.emplace(key, Voice{std::move(arp)});
  }
  Voice& voice = voices.at(key);
  const auto [claim, is_sought] = voice.arp.heard();
  if (claim && claim->epoch > address.epoch)
    return fail(ErrorKind::conflict, "the node at " + claim->mac + " has taken over");
  // A former holder may have drawn the visitors to itself. One whose skepd is dead still answers when asked.
  if (claim || is_sought) voice.announcements = 0;
  if (base::mono_time() - voice.announced_at <
      (voice.announcements < kFirstAnnouncements ? kListenPeriod / 2 : kAnnouncePeriod))
    return {};
  ++voice.announcements;
  voice.announced_at = base::mono_time();
  return voice.arp.announce(address.epoch);
}

}  // namespace

asio::awaitable<Result<Refusals>> send_order(api::Context& context, model::NodeId node,
                                             Order order) {
  const api::Request asker = api::Request::routine();
  const std::string target =
      std::string(kOrderPath) + "?ip=" + model::join(words_of(order), "&ip=");
  SKEP_CO_TRY_ASSIGN(const std::string answer,
                     co_await api::fetch_from_node(context, asker, node, "POST", target,
                                                   kAnswerBytesMax, api::NodeInErrors::omitted));
  Refusals refusals;
  for (const std::string& line : model::split(answer, '\n')) {
    const Words words = model::split(line, ' ');
    if (const auto ip = words.size() > 2 ? model::Ipv4::parse(words[0]) : std::nullopt)
      refusals.emplace(*ip, Error{words[1] == "busy" ? ErrorKind::busy : ErrorKind::conflict,
                                  model::join({words.begin() + 2, words.end()}, " ")});
  }
  co_return refusals;
}

api::Answer obey_order(api::Context& context, const api::Request& request, api::Exchange&) {
  if (!request.is_routine())
    co_return fail(ErrorKind::denied, "only the managers give such orders; use `skep address`");
  const Order order = order_of(request.query_values("ip"));
  SKEP_CO_TRY_ASSIGN(Refusals refusals, drop_others(order));
  Order obeyed;
  for (const Order::Address& address : order.addresses) {
    const Status taken = co_await take(address);
    taken ? obeyed.addresses.push_back(address) : void(refusals.emplace(address.ip, taken.error()));
  }
  SKEP_CO_TRY(store_order(context, obeyed));
  std::string answer;
  for (const auto& [ip, why] : refusals)
    answer += fmt::format("{} {} {}\n", ip.str(), why.kind == ErrorKind::busy ? "busy" : "unable",
                          why.message);
  co_return api::Response::text(answer);
}

asio::awaitable<void> announce_addresses(api::Context& context) {
  std::map<std::pair<model::Ipv4, uint64_t>, Voice> voices;
  std::string last_warning;
  const auto warn = [&](const std::string& text) {
    if (std::exchange(last_warning, text) != text) base::log_warning("address", text);
  };
  while (true) {
    const Order before = stored_order(context);
    Order order =
        context.control.membership().state == manager::LocalState::inactive ? Order() : before;
    std::erase_if(order.addresses, [&](const Order::Address& address) {
      const Status spoken = address.is_on_lan ? speak(voices, address) : Status();
      if (spoken) return false;
      warn(address.ip.str() + ": " + spoken.error().message);
      voices.erase({address.ip, address.epoch});  // its interface may have been recreated
      return spoken.error().kind == ErrorKind::conflict;
    });
    std::erase_if(voices, [&](const auto& one) {
      return std::ranges::none_of(order.addresses, [&](const auto& address) {
        return std::pair(address.ip, address.epoch) == one.first;
      });
    });
    if (const Status kept = order == before ? Status() : keep_only(context, order); !kept)
      warn(kept.error().message);
    async::Signal& changes = context.control.cluster_changes();
    co_await (order.addresses.empty() ? changes.changed()
                                      : changes.changed_within(base::until_next(kListenPeriod)));
  }
}

}  // namespace skep::address
