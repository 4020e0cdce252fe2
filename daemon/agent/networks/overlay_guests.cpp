// One call to the leader at a time carries all changes since the last one.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/networks/overlay_guests.hpp"

#include <algorithm>

#include "core/model/networks.hpp"
#include "daemon/agent/temporary_errors.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/clock.hpp"

namespace skep::agent {

namespace asio = boost::asio;

namespace {

// The leader holds a freed address back for 100 ms, and a restarted container may ask for its own.
// Another node's release may also still be on its way, and so may an outdated row of this node.
constexpr std::chrono::milliseconds kClaimRetryDelay{200};
constexpr int kClaimRounds = 4;
// A session also ends when nothing is wrong, as when the node's role changes.
constexpr std::chrono::seconds kNextSessionWaitMax{5};

}  // namespace

OverlayGuests::OverlayGuests(asio::any_io_executor loop, const AgentOptions& options,
                             std::function<void()> lost)
    : options_(options), lost_(std::move(lost)), woken_(loop), served_(loop) {}

void OverlayGuests::wake() {
  ++wakes_;
  woken_.notify();
}

void OverlayGuests::keep(model::OverlayGuest guest) {
  wanted_[{guest.container, guest.network}] = guest;
  wake();
}

void OverlayGuests::drop(const std::string& container, model::NetworkId network) {
  if (wanted_.erase({container, network}) > 0) wake();
}

void OverlayGuests::seen(std::vector<model::OverlayGuest> stored) {
  if (stored == stored_ && outcome_) return;
  stored_ = std::move(stored);
  wake();
}

const model::OverlayGuest* OverlayGuests::stored_as(const model::OverlayGuest& wanted) const {
  for (const model::OverlayGuest& guest : stored_) {
    if (guest.container != wanted.container || guest.network != wanted.network) continue;
    const bool fits = !wanted.asked || !guest.address || guest.address.address == wanted.asked;
    return fits && guest.names == wanted.names ? &guest : nullptr;
  }
  return nullptr;
}

bool OverlayGuests::all_granted() const {
  return std::ranges::all_of(wanted_, [this](const auto& one) {
    const model::OverlayGuest* stored = stored_as(one.second);
    return stored != nullptr && static_cast<bool>(stored->address);
  });
}

asio::awaitable<Result<model::Cidr>> OverlayGuests::claim(model::OverlayGuest guest) {
  // The leader would refuse the whole list for either.
  SKEP_CO_TRY(model::validate_guest_names(guest.names));
  const std::pair<std::string, model::NetworkId> key(guest.container, guest.network);
  if (!wanted_.contains(key) && wanted_.size() >= model::kGuestsMax) {
    co_return fail(ErrorKind::exhausted, "this node's containers already have " +
                                             std::to_string(model::kGuestsMax) +
                                             " addresses on overlays, which is the limit");
  }
  keep(guest);
  for (int round = 0; round < kClaimRounds; ++round) {
    if (round > 0) co_await async::sleep_for(kClaimRetryDelay);
    wake();
    const uint64_t wakes = wakes_;
    while (wakes_served_ < wakes) co_await served_.changed();
    const auto deadline = base::mono_time() + kNextSessionWaitMax;
    while (!outcome_ && is_temporary(outcome_.error().kind) && base::mono_time() < deadline)
      co_await served_.changed_within(deadline - base::mono_time());
    const model::OverlayGuest* stored = stored_as(wanted_.at(key));  // it may be renamed
    if (stored && stored->address) {
      wanted_.at(key).asked = stored->address.address;
      co_return stored->address;
    }
    if (!outcome_) co_return fail(outcome_.error());
  }
  if (!stored_as(wanted_.at(key)))
    co_return fail(ErrorKind::not_found, "it was removed, or isn't attachable");
  if (!guest.asked)
    co_return fail(ErrorKind::exhausted, "no address is left for this node; use a larger subnet");
  co_return fail(ErrorKind::conflict, "address " + guest.asked.str() + " is not free");
}

asio::awaitable<Status> OverlayGuests::send() {
  if (stored_.size() == wanted_.size() && all_granted()) co_return Status();
  std::vector<model::OverlayGuest> all;
  for (const auto& [key, guest] : wanted_) all.push_back(guest);
  const size_t asked = all.size();
  SKEP_CO_TRY_ASSIGN(stored_, co_await options_.set_guests(std::move(all)));
  const auto is_refused = [](const model::OverlayGuest& guest) { return !guest.address; };
  if (stored_.size() < asked || std::ranges::any_of(stored_, is_refused)) lost_();
  co_return Status();
}

asio::awaitable<void> OverlayGuests::run() {
  while (true) {
    const uint64_t wakes = wakes_;
    outcome_ = co_await send();
    wakes_served_ = wakes;
    served_.notify();
    if (wakes != wakes_) continue;
    if (outcome_) {
      co_await woken_.changed();
    } else {
      co_await woken_.changed_within(options_.retry_max);  // a new session wakes it earlier
    }
  }
}

}  // namespace skep::agent
