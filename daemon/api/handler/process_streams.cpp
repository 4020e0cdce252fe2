// Copies stdio between an exec or attach client and a container's process, with one coroutine for
// input and one for output. Both stop when the process's output ends or the client detaches.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/handler/process_streams.hpp"

#include <algorithm>
#include <boost/asio/experimental/awaitable_operators.hpp>
#include <boost/asio/this_coro.hpp>

#include "core/rules/networks.hpp"
#include "core/rules/roles.hpp"
#include "core/rules/system_objects.hpp"
#include "daemon/api/http/http.hpp"
#include "daemon/base/async/signal.hpp"

namespace skep::api {
namespace {

// The byte that a key such as "a" or "ctrl-p" sends, or -1 for an unknown name.
int key_code(std::string_view name) {
  if (name.size() == 1) return static_cast<unsigned char>(name[0]);
  if (name == "DEL") return 127;
  if (name.size() != 6 || !name.starts_with("ctrl-")) return -1;
  const size_t code = std::string_view("@abcdefghijklmnopqrstuvwxyz[\\]^_").find(name[5]);
  return code == std::string_view::npos ? -1 : static_cast<int>(code);
}

struct StreamRelay {
  asio::awaitable<void> send_output() {
    while (auto chunk = co_await streams.read()) {
      if (!(chunk->is_stderr ? rules.err : rules.out)) continue;
      std::string bytes =
          rules.raw ? std::move(chunk->bytes) : framed(chunk->is_stderr, chunk->bytes);
      if (!co_await exchange.write_raw(std::move(bytes))) co_return;
    }
  }

  asio::awaitable<void> until_detached() {
    while (!detached) co_await changed.changed();
  }

  asio::awaitable<void> run_output() {
    using namespace asio::experimental::awaitable_operators;
    co_await (send_output() || until_detached());
  }

  // Copies the client's input to the process. If stdin isn't attached, the input is still read and
  // discarded, so that the client never blocks sending it.
  asio::awaitable<void> run_input() {
    while (!rules.keys.pressed()) {
      const std::optional<std::string> bytes = co_await exchange.read_raw();
      if (!bytes) break;
      if (!rules.input) continue;
      const Status written = co_await streams.write(rules.keys.filter(*bytes));
      if (!written) co_return;  // the process closed its input or exited
    }
    if (!rules.input) co_return;
    detached = rules.keys.pressed() || !rules.closes_input;
    changed.notify();
    if (!detached) co_await streams.close_input();
  }

  agent::ExecStreams& streams;
  StreamRules rules;
  Exchange& exchange;
  async::Signal changed;
  bool detached = false;
};

}  // namespace

Status may_enter(const Context& context, const Request& request, const agent::Container& container,
                 std::string_view what) {
  SKEP_TRY(model::may_manage(request.principal, container.name));
  std::string_view access = container.standalone
                                ? model::host_access(container.standalone->spec.task)
                                : model::host_access(container.spec);
  for (const agent::ContainerNetwork& network : container.networks) {
    if (network.name == model::kHostNetwork) access = "the host network";
  }
  if (container.is_sidecar_task) access = "another service's network";
  if (access.empty() && container.standalone && !container.standalone->spec.network_of.empty()) {
    // This container shares the network namespace of the container `owner`, so the user must be
    // allowed to enter `owner` too. The recursion ends there, because `owner` has its own
    // namespace. The ids are compared because find() also matches names: if the real owner was
    // removed, a new container could have its id as a name.
    const std::string& id = container.standalone->spec.network_of;
    if (const auto owner = context.containers.find(id); owner && (*owner)->id == id)
      return may_enter(context, request, **owner, std::string(what) + " a sidecar of");
  }
  if (access.empty()) return {};
  return model::admin_only(request.principal,
                           std::string(what) + " a container with " + std::string(access));
}

Result<std::pair<uint16_t, uint16_t>> terminal_size_query(const Request& request) {
  SKEP_TRY_ASSIGN(const std::optional<int64_t> rows, request.query_number("h"));
  SKEP_TRY_ASSIGN(const std::optional<int64_t> columns, request.query_number("w"));
  if (!rows || !columns || !std::in_range<uint16_t>(*rows) || !std::in_range<uint16_t>(*columns)) {
    return fail(ErrorKind::invalid, "query h and w: the new height and width are needed");
  }
  return std::pair(static_cast<uint16_t>(*rows), static_cast<uint16_t>(*columns));
}

Result<DetachKeys> DetachKeys::parse(std::string_view text) {
  constexpr size_t kKeysMax = 64;
  DetachKeys made;
  if (text.empty()) text = "ctrl-p,ctrl-q";
  for (size_t at = 0; at <= text.size();) {
    const size_t end = std::min(text.find(',', at), text.size());
    const int code = key_code(text.substr(at, end - at));
    if (code < 0 || made.keys_.size() == kKeysMax) {
      return fail(ErrorKind::invalid, "Invalid detach keys (" + std::string(text) + ") provided");
    }
    made.keys_ += static_cast<char>(code);
    at = end + 1;
  }
  return made;
}

std::string DetachKeys::filter(std::string_view input) {
  if (keys_.empty()) return std::string(input);
  std::string passed;
  for (const char byte : input) {
    if (pressed()) break;
    for (held_ += byte; !keys_.starts_with(held_); held_.erase(0, 1)) passed += held_.front();
  }
  return passed;
}

asio::awaitable<bool> relay_streams(agent::ExecStreams& streams, StreamRules rules,
                                    Exchange& exchange) {
  const asio::any_io_executor loop = co_await asio::this_coro::executor;
  StreamRelay relay{streams, std::move(rules), exchange, async::Signal(loop)};
  co_await exchange.until_first_ends(relay.run_output(), relay.run_input());
  co_return relay.detached;
}

}  // namespace skep::api
