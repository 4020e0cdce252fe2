// Serves one task's DNS queries, with a coroutine for each socket, connection and forwarded
// datagram.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/dns/task_server.hpp"

#include <algorithm>
#include <array>
#include <boost/asio/as_tuple.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/experimental/awaitable_operators.hpp>
#include <boost/asio/use_awaitable.hpp>

#include "daemon/dns/control.hpp"
#include "lib/os_error.hpp"

namespace skep::dns {
namespace {

namespace asio = boost::asio;
using asio::ip::tcp;
using asio::ip::udp;
using asio::experimental::awaitable_operators::operator||;
using RootVerb = RootProcess::Request::Verb;

// Limits on one task's pending forwarded queries and open TCP connections, each of which uses a
// file descriptor. A query over the limit gets SERVFAIL, and a connection over the limit is closed.
constexpr size_t kForwardsMax = 256;
constexpr size_t kConnectionsMax = 32;
// Limits the kernel memory that a TCP client can tie up by not reading its replies.
constexpr int kSendBufferBytes = 64 << 10;
// Time allowed for a TCP client to send its next query and read the reply.
constexpr std::chrono::seconds kExchangeLimit{10};
// Keeps the loop from spinning on a socket that fails, for example without free descriptors.
constexpr std::chrono::milliseconds kPauseAfterError{100};
// How long the nftables socket stays open after writing rules. Closing it at once would block.
constexpr std::chrono::milliseconds kRuleWriterLife{200};
// The rate limit's burst: the CPU time that a task's queries may use at once after a quiet period.
constexpr std::chrono::milliseconds kBurst{2};
// The time that a query spends in system calls isn't measured, so the task's rate limit uses these
// estimates of CPU time: one for answering a query, and one for forwarding it upstream.
constexpr std::chrono::microseconds kQueryCost{10};
constexpr std::chrono::microseconds kForwardCost{100};
// The most CPU time that one query deducts from its task's allowance. If a query seems to take
// longer, the machine has stalled, which isn't the task's fault.
constexpr std::chrono::milliseconds kCostMax{20};

asio::awaitable<void> close_later(RuleWriter writer) {
  co_await elapsed(kRuleWriterLife);
  writer.reset();
}

}  // namespace

TaskServer::TaskServer(const asio::any_io_executor& loop, Sources& sources, Client client)
    : sources_(sources),
      client_(std::move(client)),
      netns_identity_(sources.root.text({RootVerb::identity, client_.netns})),
      datagrams_(loop),
      acceptor_(loop),
      stopped_(loop, asio::steady_timer::time_point::max()) {}

Status TaskServer::start() {
  SKEP_TRY(sources_.root.ask({RootVerb::raise_loopback, client_.netns}));
  SKEP_TRY_ASSIGN(const ResolverPorts ports, open_sockets());
  Result<base::LinkMessage> written =
      sources_.root.ask({RootVerb::redirect, client_.netns, ports.udp, ports.tcp});
  if (!written) return fail(written.error());
  rules_ = written->text;
  spawn(close_later(std::move(written->socket)));
  spawn(serve_datagrams());
  spawn(accept_connections());
  return {};
}

bool TaskServer::update(const Client& client) {
  if (sources_.root.text({RootVerb::identity, client.netns}) != netns_identity_ || !check())
    return false;
  client_ = client;
  return true;
}

Status TaskServer::check() {
  int listens = 0;
  socklen_t size = sizeof listens;
  getsockopt(acceptor_.native_handle(), SOL_SOCKET, SO_ACCEPTCONN, &listens, &size);
  boost::system::error_code error;
  if (!listens || datagrams_.local_endpoint(error).port() == 0) {
    return fail(ErrorKind::internal, "a socket of the resolver was closed");
  }
  if (!loopback_is_up(datagrams_.native_handle())) return fail(ErrorKind::internal, "lo is down");
  const Result<base::LinkMessage> rules = sources_.root.ask({RootVerb::rules, client_.netns});
  if (!rules) return fail(rules.error());
  if (rules->text == rules_) return {};
  return fail(ErrorKind::internal, "the rules for port 53 are missing or changed");
}

void TaskServer::stop() {
  stopped_.expires_after(std::chrono::seconds(0));
}

Result<ResolverPorts> TaskServer::open_sockets() {
  SKEP_TRY(open_in(sources_.root, client_.netns, datagrams_, udp::v4()));
  SKEP_TRY(open_in(sources_.root, client_.netns, acceptor_, tcp::v4()));
  try {
    const asio::ip::address address = asio::ip::make_address(kResolverAddress);
    datagrams_.non_blocking(true);
    datagrams_.bind({address, 0});
    acceptor_.set_option(tcp::socket::send_buffer_size(kSendBufferBytes));
    acceptor_.set_option(tcp::no_delay(true));
    acceptor_.bind({address, 0});
    acceptor_.listen(kConnectionsMax);
    return ResolverPorts{.udp = datagrams_.local_endpoint().port(),
                         .tcp = acceptor_.local_endpoint().port()};
  } catch (const boost::system::system_error& error) {
    return fail_errno("listening in " + client_.netns, error.code().value());
  }
}

void TaskServer::spawn(asio::awaitable<void> work) {
  asio::co_spawn(stopped_.get_executor(), until_stopped(std::move(work)),
                 [self = shared_from_this()](std::exception_ptr error) {
                   if (error) std::rethrow_exception(error);
                 });
}

asio::awaitable<void> TaskServer::until_stopped(asio::awaitable<void> work) {
  co_await (std::move(work) || stopped_.async_wait(asio::as_tuple(asio::use_awaitable)));
}

// Returns the DNS servers to forward queries to. The machine's servers are queried from the node's
// network namespace, where a stub on 127.0.0.53 is reachable. Servers set in the service's spec are
// queried from the task's namespace: they may be on an overlay, and a spec that names 127.0.0.1
// must not give the task access to the node's loopback.
Upstreams TaskServer::upstreams() const {
  if (client_.upstreams.empty()) return {.servers = sources_.machine_servers};
  return {.servers = client_.upstreams, .netns = client_.netns, .root = &sources_.root};
}

asio::awaitable<Decision> TaskServer::decide_in_turn(std::string_view query, Transport transport) {
  while (base::mono_time() < pause_end_) co_await elapsed(pause_end_ - base::mono_time());
  const base::MonoTime start = base::mono_time();
  Decision decision = decide(query, transport, sources_.names, client_, sources_.random);
  const std::chrono::nanoseconds cost =
      std::min<std::chrono::nanoseconds>(base::mono_time() - start, kCostMax) +
      (decision.action == Decision::Action::forward ? kForwardCost : kQueryCost);
  pause_end_ = std::max<base::MonoTime>(pause_end_, start - kBurst) + 2 * cost;
  co_return decision;
}

void TaskServer::send_datagram(const std::string& reply, const udp::endpoint& peer) {
  boost::system::error_code ignored;  // the client retries
  datagrams_.send_to(asio::buffer(reply), peer, 0, ignored);
}

asio::awaitable<void> TaskServer::serve_datagrams() {
  std::array<char, kQueryBytesMax + 1> buffer;  // one more, so that a longer query is noticed
  udp::endpoint peer;
  while (true) {
    const auto [error, size] = co_await datagrams_.async_receive_from(
        asio::buffer(buffer), peer, asio::as_tuple(asio::use_awaitable));
    if (error) {
      co_await elapsed(kPauseAfterError);
      continue;
    }
    const std::string_view query(buffer.data(), size);
    Decision decision = co_await decide_in_turn(query, Transport::udp);
    if (decision.action == Decision::Action::forward && forwards_ < kForwardsMax) {
      ++forwards_;
      spawn(forward_datagram(std::string(query), std::move(decision), peer));
    } else if (decision.action != Decision::Action::drop) {
      send_datagram(decision.reply, peer);
    }
  }
}

asio::awaitable<void> TaskServer::forward_datagram(std::string query, Decision decision,
                                                   udp::endpoint peer) {
  Message reply = co_await forward_query(std::move(query), Transport::udp, upstreams());
  send_datagram(forwarded_reply(std::move(decision), std::move(reply)), peer);
  --forwards_;
}

asio::awaitable<void> TaskServer::accept_connections() {
  while (true) {
    auto [error, socket] = co_await acceptor_.async_accept(asio::as_tuple(asio::use_awaitable));
    if (error) {
      co_await elapsed(kPauseAfterError);
    } else if (connections_ < kConnectionsMax) {
      ++connections_;
      spawn(serve_connection(std::move(socket)));
    }
  }
}

asio::awaitable<void> TaskServer::serve_connection(tcp::socket socket) {
  while (true) {
    const auto outcome = co_await (serve_query(socket) || elapsed(kExchangeLimit));
    const bool* served = std::get_if<bool>(&outcome);
    if (served == nullptr || !*served) break;
  }
  --connections_;
}

asio::awaitable<bool> TaskServer::serve_query(tcp::socket& socket) {
  const Message query = co_await read_message(socket, kQueryBytesMax);
  if (!query) co_return false;
  Decision decision = co_await decide_in_turn(*query, Transport::tcp);
  if (decision.action == Decision::Action::drop) co_return false;
  if (decision.action == Decision::Action::forward) {
    Message reply = co_await forward_query(*query, Transport::tcp, upstreams());
    decision.reply = forwarded_reply(decision, std::move(reply));
  }
  co_return co_await write_message(socket, std::move(decision.reply));
}

}  // namespace skep::dns
