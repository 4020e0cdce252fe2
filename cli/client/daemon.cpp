// Implements Daemon, the CLI's JSON client for skepd's API, and encodes --filter values for URLs.
// SPDX-License-Identifier: Apache-2.0
#include "cli/client/daemon.hpp"

#include <fmt/core.h>
#include <sys/stat.h>

#include <cstdio>
#include <map>
#include <nlohmann/json.hpp>
#include <set>

#include "cli/output/copy_bar.hpp"
#include "core/base/printable.hpp"
#include "core/base/text.hpp"
#include "sdk/os/json.hpp"

namespace skep::cli {
namespace {

constexpr std::chrono::milliseconds kNoTimeout{0};
// Limits on a JSON response, which with --node may come from an untrusted worker. They are large
// enough to list 200,000 tasks, or a /16 network with every address in use.
constexpr JsonBounds kAnswerBounds{.values = 20'000'000, .members = 65'536};

// Fails on a connection error or an HTTP error status. The latter gets docker's message prefix.
Status accepted(const Result<Response>& response) {
  if (!response) return fail(response.error());
  const Status status = success_of(*response);
  return status ? status : fail(status.error().within("Error response from daemon"));
}

Result<Json> json_of(const Result<Response>& response, std::string_view path,
                     Daemon::Shared& shared) {
  SKEP_TRY(accepted(response));
  if (response->header("Skep-Stale") && !shared.has_warned.exchange(true))
    std::fputs("WARNING: this manager reaches no leader, so its answer may be out of date\n",
               stderr);
  if (response->body.empty()) return Json();
  Json parsed = parse_json<Json>(response->body, kAnswerBounds);
  if (parsed.is_discarded()) {
    return fail(ErrorKind::internal, "the daemon's answer to " + std::string(path) + " " +
                                         why_discarded(response->body, kAnswerBounds) + ": " +
                                         model::printable(response->body.substr(0, 200)));
  }
  return parsed;
}

RequestOptions upload_options(int file = -1) {
  return {.headers = {{"Content-Type", "application/octet-stream"}},
          .timeout = kNoTimeout,
          .body_file = file};
}

}  // namespace

struct Daemon::Memory {
  std::map<std::string, Result<Response>> answers;  // by EngineClient::whole_path()
  std::optional<std::set<std::string>> missed;      // during a rehearsal
};

Daemon Daemon::remembering() const {
  return {host, node, flags, shared, std::make_shared<Memory>()};
}

Daemon Daemon::forgetting() const {
  if (memory) memory->answers.clear();
  return {host, node, flags, shared};
}

void Daemon::rehearse(const std::function<void()>& look) const {
  const Result<EngineClient> engine = on_node(std::nullopt).client();
  while (engine) {  // otherwise the next request reports the failure
    memory->missed.emplace();
    look();
    const std::vector<std::string> paths(memory->missed->begin(), memory->missed->end());
    memory->missed.reset();
    if (paths.empty()) return;
    std::vector<Result<Response>> answers = engine->request_all(Method::get, paths);
    for (size_t i = 0; i < paths.size(); ++i)
      memory->answers.emplace(paths[i], std::move(answers[i]));
  }
}

Result<Response> Daemon::request(Method method, std::string_view path, std::string_view body,
                                 const RequestOptions& options) const {
  SKEP_TRY_ASSIGN(const EngineClient engine, client());
  SKEP_ASSERT(!memory || !memory->missed || method == Method::get, "a rehearsal only reads");
  if (!memory || method != Method::get) return engine.request(method, path, body, options);
  const std::string key = engine.whole_path(path);
  if (const auto known = memory->answers.find(key); known != memory->answers.end())
    return known->second;
  if (!memory->missed)
    return memory->answers.emplace(key, engine.request(method, path, body, options)).first->second;
  memory->missed->insert(key);
  return fail(ErrorKind::unavailable, "it is yet to be fetched");
}

Result<Daemon> Daemon::docker_at(const std::string& address) {
  SKEP_TRY(DaemonAddress::parse(address));  // an empty one would mean skepd
  const Daemon docker{.host = address};
  SKEP_TRY_ASSIGN(const Context chosen, docker.context());
  SKEP_TRY_ASSIGN(docker.shared->client, EngineClient::open(chosen, DaemonKind::docker));
  return docker;
}

Result<Context> Daemon::context() const {
  SKEP_TRY_ASSIGN(const Destination chosen, choose_destination(host.value_or(""), flags));
  return chosen.context;
}

Result<EngineClient> Daemon::client() const {
  const std::lock_guard lock(shared->mutex);
  if (!shared->client) {
    SKEP_TRY_ASSIGN(const Destination chosen, choose_destination(host.value_or(""), flags));
    SKEP_TRY_ASSIGN(shared->client, EngineClient::open(chosen.context, chosen.kind));
  }
  return node ? shared->client->on_node(*node) : *shared->client;
}

bool Daemon::is_remote() const {
  const Result<EngineClient> engine = client();  // the next request reports a failure
  return engine && engine->dialer().is_remote();
}

Status Daemon::stay_on_machine() const {
  SKEP_TRY_ASSIGN(const EngineClient engine, client());
  if (!node) engine.dialer().stay();
  return {};
}

Result<Response> Daemon::call(Method method, std::string_view path, std::string_view body,
                              const RequestOptions& options) const {
  SKEP_TRY_ASSIGN(Response response, request(method, path, body, options));
  SKEP_TRY(success_of(response));
  return response;
}

Result<Json> Daemon::exchange(Method method, std::string_view path, std::string_view body,
                              const RequestOptions& options) const {
  return json_of(request(method, path, body, options), path, *shared);
}

std::vector<Result<Json>> Daemon::exchange_all(Method method,
                                               const std::vector<std::string>& paths) const {
  const Result<EngineClient> engine = client();
  if (!engine) return std::vector<Result<Json>>(paths.size(), fail(engine.error()));
  std::vector<Result<Json>> all;
  for (const Result<Response>& response : engine->request_all(method, paths))
    all.push_back(json_of(response, paths[all.size()], *shared));
  return all;
}

Result<Json> Daemon::get(std::string_view path) const {
  return exchange(Method::get, path, {}, {});
}

Result<Json> Daemon::post(std::string_view path) const {
  return exchange(Method::post, path, {}, {});
}

Result<Json> Daemon::post(std::string_view path, const Json& body,
                          const std::vector<Header>& headers) const {
  return exchange(Method::post, path, compact(body), {.headers = headers});
}

Result<Json> Daemon::put(std::string_view path, const Json& body) const {
  return exchange(Method::put, path, compact(body), {});
}

Result<Json> Daemon::del(std::string_view path) const {
  return exchange(Method::del, path, {}, {});
}

Result<Json> Daemon::post_without_timeout(std::string_view path, std::string_view body) const {
  return exchange(Method::post, path, body, {.timeout = kNoTimeout});
}

Status Daemon::stream_lines(Method method, std::string_view path,
                            const std::function<bool(std::string_view line)>& line,
                            const std::vector<Header>& headers) const {
  constexpr size_t kLineBytesMax = 16 * 1024 * 1024;  // limit for one line of JSON
  const RequestOptions options{.headers = headers, .timeout = kNoTimeout};
  std::string pending;
  const ChunkSink sink = [&](std::string_view chunk) {
    pending.append(chunk);
    size_t start = 0;
    for (size_t end; (end = pending.find('\n', start)) != std::string::npos; start = end + 1) {
      std::string_view one = std::string_view(pending).substr(start, end - start);
      if (one.ends_with('\r')) one.remove_suffix(1);
      if (!one.empty() && !line(one)) return false;
    }
    pending.erase(0, start);
    return pending.size() <= kLineBytesMax;
  };
  SKEP_TRY_ASSIGN(const EngineClient engine, client());
  SKEP_TRY(accepted(engine.stream(method, path, {}, options, sink)));
  if (pending.size() > kLineBytesMax)
    return fail(ErrorKind::too_large, "the daemon sent a line of more than 16 MiB");
  if (!pending.empty()) line(pending);
  return {};
}

Status Daemon::stream(std::string_view path, const ChunkSink& sink) const {
  SKEP_TRY_ASSIGN(const EngineClient engine, client());
  return accepted(engine.stream(Method::get, path, {}, {.timeout = kNoTimeout}, sink));
}

Status Daemon::download(std::string_view path, const Json& body, const ChunkSink& sink,
                        std::chrono::milliseconds timeout) const {
  SKEP_TRY_ASSIGN(const EngineClient engine, client());
  return accepted(engine.stream(Method::post, path, compact(body), {.timeout = timeout}, sink));
}

Result<Json> Daemon::upload(std::string_view path, std::string_view bytes) const {
  return exchange(Method::post, path, bytes, upload_options());
}

Result<Json> Daemon::upload_file(std::string_view path, int file, Method method) const {
  struct stat about {};
  const bool has_size = ::fstat(file, &about) == 0 && S_ISREG(about.st_mode);
  CopyBar bar("Sending", has_size ? static_cast<uint64_t>(about.st_size) : 0);
  RequestOptions options = upload_options(file);
  options.on_read = [&bar, sent = uint64_t{0}](size_t bytes) mutable { bar(sent += bytes); };
  return exchange(method, path, {}, options);
}

Result<HttpCall> Daemon::begin_post(std::string_view path, std::string_view body,
                                    const std::vector<Header>& headers) const {
  SKEP_TRY_ASSIGN(const EngineClient engine, client());
  const RequestOptions options{.headers = headers, .timeout = kNoTimeout};
  SKEP_TRY_ASSIGN(HttpCall begun, engine.begin_post(path, body, options));
  SKEP_TRY(accepted(begun.response()));
  return begun;
}

Result<Connection> hijack(const Daemon& daemon, const std::string& path, const std::string& body) {
  const std::vector<Header> upgrade = {{"Connection", "Upgrade"}, {"Upgrade", "tcp"}};
  SKEP_TRY_ASSIGN(HttpCall call, daemon.begin_post(path, body, upgrade));
  const int status = call.response().status;
  if (status == 101 || status == 200) return call.release();
  return fail(ErrorKind::internal,
              fmt::format("the daemon answered HTTP status {} to an upgrade", status));
}

Result<int> request_each(const std::vector<std::string>& names,
                         const std::function<Result<Json>(const std::string& name)>& request) {
  std::string failures;
  for (const std::string& name : names) {
    if (const Result<Json> answer = request(name)) {
      std::printf("%s\n", name.c_str());
      std::fflush(stdout);
    } else {
      model::append_item(failures, "\n", answer.error().message);
    }
  }
  if (!failures.empty()) return fail(ErrorKind::conflict, failures);
  return 0;
}

Result<int> remove_each(const Daemon& daemon, const std::string& path,
                        const std::vector<std::string>& names, const std::string& query) {
  return request_each(names, [&](const std::string& name) {
    return daemon.del(path + "/" + url_escape(name) + query);
  });
}

Result<std::string> filters_value(const std::vector<std::string>& filters) {
  Json document = Json::object();
  for (const std::string& filter : filters) {
    const size_t equals = filter.find('=');
    if (equals == std::string::npos || equals == 0) {
      return fail(ErrorKind::invalid, "invalid argument \"" + filter +
                                          "\" for \"-f, --filter\" flag: bad format of filter "
                                          "(expected name=value)");
    }
    document[filter.substr(0, equals)][filter.substr(equals + 1)] = true;
  }
  return url_escape(compact(document));
}

}  // namespace skep::cli
