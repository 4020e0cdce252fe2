// light_agents FIRST_ADDRESS MANAGER...: many light agents on one event loop, driven through a
// pipe.
//
// Each line of input is a command. Each is answered at once with one line of JSON, which has the
// counts of `Fleet`. The process ends with its input. fleet.py is the other end.
//
//   join COUNT TOKEN   more agents begin to join; each takes the next address, which must be local
//   kill COUNT         the newest agents die
//   reconnect          all agents drop their connections and dial again
//   fail SERVICE       one of its tasks fails
//   freeze, thaw       tasks that arrive in between don't start
//   counts             does nothing
//   reporting          also answers whether a report is not yet committed
//   slots              also answers how many different slots have a running task
// SPDX-License-Identifier: Apache-2.0
#include <unistd.h>

#include <algorithm>
#include <boost/asio/io_context.hpp>
#include <boost/asio/posix/stream_descriptor.hpp>
#include <boost/asio/read_until.hpp>
#include <boost/asio/redirect_error.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <deque>
#include <iostream>
#include <sstream>

#include "daemon/base/async/spawn.hpp"
#include "daemon/transport/join.hpp"
#include "tests/bench/scale/light_agent.hpp"

namespace skep::bench {
namespace {

namespace asio = boost::asio;

// Enough to reach a manager's limit on joins. Each refused join wastes two handshakes.
constexpr int kJoinsPerManager = 4;
constexpr std::chrono::minutes kJoinDeadline{2};

class Commands {
 public:
  Commands(asio::any_io_executor loop, model::Ipv4 first, std::vector<std::string> managers)
      : loop_(std::move(loop)), next_address_(first), managers_(std::move(managers)) {}

  asio::awaitable<void> serve() {
    asio::posix::stream_descriptor input(loop_, STDIN_FILENO);
    for (std::string text;;) {
      boost::system::error_code code;
      const size_t length = co_await asio::async_read_until(
          input, asio::dynamic_buffer(text), '\n', asio::redirect_error(asio::use_awaitable, code));
      if (code) std::_Exit(code == asio::error::eof ? 0 : 1);
      answer(run(std::istringstream(text.substr(0, length))));
      text.erase(0, length);
    }
  }

 private:
  using Counts = std::map<std::string, int64_t>;

  // Returns what the command adds to the answer.
  Counts run(std::istringstream words) {
    std::string command, word;
    size_t count = 0;
    words >> command;
    if (command == "join" && words >> count >> word) {
      joins_left_ += count;
      for (size_t i = 0; i < kJoinsPerManager * managers_.size(); ++i) {
        async::spawn(loop_, join(managers_[i % managers_.size()], word));
      }
    } else if (command == "kill" && words >> count && count <= agents_.size()) {
      while (count-- > 0) agents_.pop_back();
    } else if (command == "reconnect") {
      for (LightAgent& agent : agents_) agent.reconnect();
    } else if (command == "fail" && words >> word) {
      return {{"failed", any_agent([&](LightAgent& agent) { return agent.fail_task(word); })}};
    } else if (command == "freeze" || command == "thaw") {
      fleet_.frozen = command == "freeze";
    } else if (command == "reporting") {
      return {{"reporting", any_agent(&LightAgent::reporting)}};
    } else if (command == "slots") {
      std::vector<LightAgent::Slot> slots;
      for (const LightAgent& agent : agents_) agent.list_slots(slots);
      std::sort(slots.begin(), slots.end());
      return {{"slots", std::unique(slots.begin(), slots.end()) - slots.begin()}};
    } else {
      SKEP_ASSERT(command == "counts", "fleet.py sends only valid commands");
    }
    return {};
  }

  void answer(Counts counts) const {
    counts.insert({{"synced", fleet_.synced},
                   {"tasks", fleet_.tasks},
                   {"running", fleet_.running},
                   {"sessions", fleet_.sessions},
                   {"items", fleet_.items},
                   {"started", fleet_.started},
                   {"stopped", fleet_.stopped},
                   {"placed_at_ns", fleet_.placed_at_ns}});
    std::cout << "{\"agents\":" << agents_.size();
    for (const auto& [name, count] : counts) std::cout << ",\"" << name << "\":" << count;
    std::cout << "}" << std::endl;
  }

  // Each search begins where the last one ended, so that failures hit different nodes.
  bool any_agent(const std::function<bool(LightAgent&)>& matches) {
    for (size_t i = 0; i < agents_.size(); ++i) {
      if (matches(agents_[++cursor_ % agents_.size()])) return true;
    }
    return false;
  }

  asio::awaitable<void> join(std::string manager, std::string token) {
    transport::JoinOrder order{{manager}, token};
    order.deadline = kJoinDeadline;
    while (joins_left_ > 0) {
      --joins_left_;
      Result<pki::NodeCredentials> joined = co_await transport::obtain_certificate(loop_, order);
      if (!joined) {
        std::cerr << "an agent can't join: " << joined.error().message << "\n";
        continue;
      }
      agent::SessionOptions options;
      options.credentials = std::move(*joined);
      options.managers = {{{}, managers_.front()}};  // the likely leader, which saves a handshake
      options.source = {next_address_.bits++};
      agents_.emplace_back(loop_, std::move(options), fleet_);
    }
  }

  asio::any_io_executor loop_;
  model::Ipv4 next_address_;
  std::vector<std::string> managers_;
  Fleet fleet_;
  std::deque<LightAgent> agents_;
  size_t joins_left_ = 0;
  size_t cursor_ = 0;
};

}  // namespace
}  // namespace skep::bench

int main(int argc, char** argv) {
  const auto first = argc > 2 ? skep::model::Ipv4::parse(argv[1]) : std::nullopt;
  if (!first) {
    std::cerr << "usage: light_agents FIRST_ADDRESS MANAGER...\n";
    return 2;
  }
  boost::asio::io_context loop(1);
  skep::bench::Commands commands(loop.get_executor(), *first, {argv + 2, argv + argc});
  skep::async::spawn(loop.get_executor(), commands.serve());
  loop.run();
}
