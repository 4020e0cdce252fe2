// Forwards calls to the leader: dials, sends the call, and classifies the error if the connection
// breaks.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/manager/writes/forwarder.hpp"

#include <optional>

#include "daemon/base/async/signal.hpp"
#include "daemon/base/async/spawn.hpp"

namespace skep::manager {
namespace {

constexpr std::chrono::milliseconds kForwardTimeout{1'500};

}  // namespace

struct Forwarder::Dial {
  Dial(asio::any_io_executor loop, std::string to)
      : address(std::move(to)), finished(std::move(loop)) {}

  // Records the result of this connection attempt and wakes its waiters. Only the first call
  // counts.
  void end(Result<std::shared_ptr<transport::RpcClient>> with) {
    if (outcome) return;
    outcome = std::move(with);
    finished.notify();
  }
  // Whether the dial is still in progress, or its connection is open.
  bool good() const { return !outcome || (*outcome && (**outcome)->open()); }

  std::string address;
  std::optional<Result<std::shared_ptr<transport::RpcClient>>> outcome;
  async::Signal finished;
};

std::shared_ptr<Forwarder::Dial> Forwarder::dial_to(const std::string& address) {
  if (dial_ && dial_->address == address && dial_->good()) return dial_;
  dial_ = std::make_shared<Dial>(loop_, address);
  async::spawn(loop_, run(dial_), shared_from_this());
  return dial_;
}

asio::awaitable<void> Forwarder::run(std::shared_ptr<Dial> dial) {
  transport::ClientOptions options = transport::dial_as(credentials_, kForwardTimeout, timeouts_);
  options.handshake_timeout_min = transport::kPatientHandshake;
  std::string address = dial->address;
  Result<std::unique_ptr<transport::RpcClient>> client =
      co_await transport::RpcClient::connect(loop_, std::move(address), std::move(options));
  if (client) {
    dial->end(std::shared_ptr<transport::RpcClient>(std::move(*client)));
  } else {
    dial->end(fail(ErrorKind::unavailable, client.error().message));
  }
}

asio::awaitable<Result<std::string>> Forwarder::call(std::string address, transport::Method method,
                                                     std::string payload,
                                                     std::chrono::milliseconds deadline) {
  const std::shared_ptr<Forwarder> self = shared_from_this();
  const std::shared_ptr<Dial> dial = dial_to(address);
  if (!dial->outcome) co_await dial->finished.changed_within(2 * kForwardTimeout);
  if (!dial->outcome) co_return fail(ErrorKind::unavailable, "no connection to " + address);
  if (!*dial->outcome) co_return fail(dial->outcome->error());
  const std::shared_ptr<transport::RpcClient> client = **dial->outcome;
  if (!client->open()) co_return fail(ErrorKind::unavailable, "the connection was lost");
  Result<std::string> answer = co_await client->call(method, std::move(payload), deadline);
  if (answer) co_return answer;
  // Without a response from the leader, the request may or may not have been carried out.
  const bool lost = !client->open() || answer.error().kind == ErrorKind::deadline;
  if (lost) co_return fail(ErrorKind::unknown_outcome, answer.error().message);
  co_return answer;
}

void Forwarder::abandon(const std::string& why) {
  if (!dial_) return;
  const std::shared_ptr<Dial> given_up = std::move(dial_);
  dial_.reset();
  given_up->end(fail(ErrorKind::unavailable, why));
  if (*given_up->outcome) (**given_up->outcome)->close(why);
}

void Forwarder::set_credentials(pki::NodeCredentials credentials) {
  credentials_ = std::move(credentials);
}

}  // namespace skep::manager
