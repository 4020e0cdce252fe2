// An order is a query, with `ip=WORD` for each of its words_of(). The answer has a line `ADDRESS busy|unable REASON` for
// each address that the node couldn't take or drop.
// SPDX-License-Identifier: Apache-2.0
#include "features/address/daemon/node.hpp"

#include <fmt/core.h>
#include <poll.h>
#include <sys/socket.h>

#include "core/base/text.hpp"
#include "daemon/api/remote/node_client.hpp"
#include "daemon/base/async/signal.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/companion.hpp"
#include "daemon/base/log.hpp"
#include "features/address/held_order.hpp"
#include "features/address/interfaces.hpp"

namespace skep::address {
namespace {

namespace asio = boost::asio;
using namespace std::chrono_literals;

constexpr auto kProbePause = 100ms;
constexpr int kProbes = 3;
constexpr auto kCompanionCheckPeriod = 1s;
constexpr size_t kAnswerBytesMax = 16 << 10;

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

// A new skepd replaces the companion that it finds, so that an upgrade reaches that too.
Status keep_running(std::optional<base::LinkedCompanion>& companion, const api::Context& context) {
  if (companion) {
    companion->launcher.wait_for({});
    pollfd link{companion->link.get(), POLLIN};
    if (poll(&link, 1, 0) == 0) return {};
    companion.reset();
  }
  const base::CompanionOptions options{context.options.programs_dir + "/skep-address",
                                       context.options.run_dir + "/address.sock"};
  SKEP_TRY_ASSIGN(base::LinkedCompanion made, base::replace_companion(options, SOCK_STREAM));
  companion.emplace(std::move(made));
  return {};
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
    const std::vector<std::string> words = model::split(line, ' ');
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
  SKEP_CO_TRY(store_order(context.options.run_dir, obeyed));
  context.control.cluster_changes().notify();
  std::string answer;
  for (const auto& [ip, why] : refusals)
    answer += fmt::format("{} {} {}\n", ip.str(), why.kind == ErrorKind::busy ? "busy" : "unable",
                          why.message);
  co_return api::Response::text(answer);
}

asio::awaitable<void> keep_companion(api::Context& context) {
  std::optional<base::LinkedCompanion> companion;
  std::string last_problem;
  async::Signal& changes = context.control.cluster_changes();
  while (true) {
    const Order order = stored_order(context.options.run_dir);
    const bool has_left = context.control.membership().state == manager::LocalState::inactive;
    const Status kept = has_left && !order.addresses.empty()
                            ? keep_only(context.options.run_dir, {})
                        : has_lan_address(order) ? keep_running(companion, context)
                                                 : Status();
    const std::string problem = kept ? "" : kept.error().message;
    if (std::exchange(last_problem, problem) != problem && !kept)
      base::log_warning("address", problem);
    co_await (order.addresses.empty()
                  ? changes.changed()
                  : changes.changed_within(base::until_next(kCompanionCheckPeriod)));
  }
}

}  // namespace skep::address
