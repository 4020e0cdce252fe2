// An announcement goes out three times when an address arrives or is contested, and then every ten seconds.
// SPDX-License-Identifier: Apache-2.0
#include "features/address/companion/speaker.hpp"

#include <algorithm>
#include <cstdio>
#include <utility>

namespace skep::address {
namespace {

constexpr int kFirstAnnouncements = 3;
constexpr std::chrono::seconds kAnnouncePeriod{10};

}  // namespace

Status Speaker::speak(const Order::Address& address) {
  const std::pair key(address.ip, address.epoch);
  if (!voices_.contains(key)) {
    SKEP_TRY_ASSIGN(const Interface interface, interface_for(address.ip, Place::lan));
    SKEP_TRY_ASSIGN(Arp arp, Arp::open(interface, address.ip));
    voices_.emplace(key, Voice{std::move(arp)});
  }
  Voice& voice = voices_.at(key);
  const auto [claim, is_sought] = voice.arp.heard();
  if (claim && claim->epoch > address.epoch)
    return fail(ErrorKind::conflict, "the node at " + claim->mac + " has taken over");
  // A former holder that was cut off answers too, until it hears an announcement.
  if (claim || is_sought) voice.announcements = 0;
  const auto now = std::chrono::steady_clock::now();
  if (voice.announcements >= kFirstAnnouncements && now - voice.announced_at < kAnnouncePeriod)
    return {};
  ++voice.announcements;
  voice.announced_at = now;
  return voice.arp.announce(address.epoch);
}

void Speaker::warn(const std::string& text) {
  if (std::exchange(last_warning_, text) != text)
    std::fprintf(stderr, "skep-address: %s\n", text.c_str());
}

bool Speaker::tick() {
  Order order = stored_order(run_dir_);
  const size_t lost = std::erase_if(order.addresses, [&](const Order::Address& address) {
    const Status spoken = address.is_on_lan ? speak(address) : Status();
    if (spoken) return false;
    warn(address.ip.str() + ": " + spoken.error().message);
    voices_.erase({address.ip, address.epoch});  // its interface may have been recreated
    return spoken.error().kind == ErrorKind::conflict;
  });
  std::erase_if(voices_, [&](const auto& one) {
    return std::ranges::none_of(order.addresses, [&](const Order::Address& address) {
      return std::pair(address.ip, address.epoch) == one.first;
    });
  });
  if (const Status kept = lost == 0 ? Status() : keep_only(run_dir_, order); !kept)
    warn(kept.error().message);
  return has_lan_address(order);
}

}  // namespace skep::address
