// The endpoints that attach a client to a container's main process and resize its terminal.
//
// The client is attached before the response header is sent, so it misses no output if it then
// starts the container. As in Docker, EOF from the client closes the process's stdin only if the
// container has StdinOnce and no terminal. Otherwise EOF just detaches the client.
// SPDX-License-Identifier: Apache-2.0
#include "core/rules/system_objects.hpp"
#include "daemon/api/handler/process_streams.hpp"
#include "daemon/api/http/http.hpp"

namespace skep::api {
namespace {

// Long log lines are split into frames of at most this size. The output of `docker attach` may
// reach the client through a manager, which buffers each frame whole and refuses large ones.
constexpr size_t kLoggedFrameBytesMax = size_t{64} << 10;

Result<StreamRules> attach_rules(const Request& request, const agent::Container& container) {
  StreamRules rules;
  rules.raw = container.spec.tty;
  rules.out = request.query_flag("stdout");
  rules.err = request.query_flag("stderr");
  rules.input = request.query_flag("stdin") && container.spec.stdin_open;
  rules.closes_input = container.has_input_once();
  SKEP_TRY_ASSIGN(const DetachKeys keys, DetachKeys::parse(request.query_value("detachKeys")));
  if (container.spec.tty) rules.keys = keys;
  return rules;
}

asio::awaitable<bool> send_logged_lines(bool raw, std::span<agent::LogLine> lines,
                                        Exchange& exchange) {
  std::string frames;
  for (const agent::LogLine& line : lines) {
    const std::string_view text = line.text;
    if (raw) frames += text;
    for (size_t at = 0; !raw && at < text.size(); at += kLoggedFrameBytesMax)
      frames += framed(line.is_stderr, text.substr(at, kLoggedFrameBytesMax));
  }
  return exchange.write_raw(std::move(frames));
}

// Sends an attaching client the lines that the container has logged so far. Later output is read
// from the container's stdout and stderr instead of its log.
asio::awaitable<Status> send_past_output(Context& context, const std::string& id,
                                         const StreamRules& rules, Exchange& exchange) {
  agent::LogQuery query;
  query.out = rules.out;
  query.err = rules.err;
  query.until = context.options.now();
  return context.containers.logs(id, query,
                                 [raw = rules.raw, &exchange](std::span<agent::LogLine> lines) {
                                   return send_logged_lines(raw, lines, exchange);
                                 });
}

Answer attach_container(Context& context, const Request& request, Exchange& exchange) {
  SKEP_CO_TRY_ASSIGN(const auto container, context.containers.find(request.parameter("id")));
  SKEP_CO_TRY(may_enter(context, request, *container, "attaching to"));
  SKEP_CO_TRY_ASSIGN(const StreamRules rules, attach_rules(request, *container));
  if (container->state == agent::ContainerState::paused && !container->is_paused_for_copy) {
    co_return fail(ErrorKind::conflict, "container " + container->name +
                                            " is paused, unpause the container before attach");
  }
  std::unique_ptr<agent::ExecStreams> streams;
  if (request.query_flag("stream")) {
    const agent::WithInput input = rules.input ? agent::WithInput::yes : agent::WithInput::no;
    SKEP_CO_TRY_ASSIGN(streams, co_await context.access.attach(container->id, input));
  }
  if (rules.input) audit(request, "attaches to the input of " + container->id);
  if (!co_await exchange.hijack(rules.raw ? kRawStream : kMultiplexed)) co_return Response::sent();
  if (request.query_flag("logs")) {
    const Status sent = co_await send_past_output(context, container->id, rules, exchange);
    if (!sent) {
      const std::string& why = sent.error().message;
      std::string last = rules.raw ? why + "\r\n" : error_frame(why);
      co_await exchange.write_raw(std::move(last));
      co_return Response::sent();
    }
  }
  if (!streams) co_return Response::sent();
  co_await relay_streams(*streams, rules, exchange);
  if (rules.closes_input) co_await streams->close_input();  // also if the client has vanished
  co_return Response::sent();
}

Answer resize_container(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY_ASSIGN(const auto container, context.containers.find(request.parameter("id")));
  SKEP_CO_TRY(model::may_manage(request.principal, container->name));
  SKEP_CO_TRY_ASSIGN(const auto size, terminal_size_query(request));
  SKEP_CO_TRY(co_await context.access.resize(container->id, size.first, size.second));
  co_return Response::empty(200);
}

}  // namespace

const Routes kAttachRoutes = {
    {"POST", "/containers/{id}/attach", &attach_container, kStackDeployOnNode},
    {"POST", "/containers/{id}/resize", &resize_container, kStackDeployOnNode},
};

}  // namespace skep::api
