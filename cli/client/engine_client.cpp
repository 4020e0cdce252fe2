// Sends requests on the Dialer's connections, and decides what a broken connection means.
//
// If it breaks after a POST was sent, nobody knows whether that was carried out. So such a request
// is never repeated, and its error has its own ErrorKind.
// SPDX-License-Identifier: Apache-2.0
#include "cli/client/engine_client.hpp"

namespace skep::cli {
namespace {

bool only_reads(Method method) {
  return method == Method::get || method == Method::head;
}

Error explain_call(const Error& error, Method method, const DaemonAddress& address) {
  const std::string daemon = "the skep daemon at " + address.url;
  if (error.kind == ErrorKind::deadline) return {error.kind, daemon + " did not answer in time"};
  if (error.kind != ErrorKind::unavailable) return error;
  Error broken = error.within("the connection to " + daemon + " broke");
  if (address.scheme == DaemonAddress::Scheme::tcp && !address.tls)
    broken.message += " (if it expects TLS, add --tlsverify)";
  if (only_reads(method)) return broken;
  return {ErrorKind::unknown_outcome, broken.message + "; the request may have been carried out"};
}

}  // namespace

Result<EngineClient> EngineClient::open(std::string_view address) {
  return open({.hosts = {std::string(address)}}, DaemonKind::skep);
}

Result<EngineClient> EngineClient::open(const Context& context, DaemonKind kind) {
  std::vector<DaemonAddress> addresses;
  for (const std::string& host : context.hosts) {
    SKEP_TRY_ASSIGN(addresses.emplace_back(), DaemonAddress::parse(host, context.tls));
  }
  EngineClient client;
  client.dialer_ = std::make_shared<Dialer>(std::move(addresses), kind, context.cluster);
  return client;
}

EngineClient EngineClient::on_node(std::string_view node) const {
  EngineClient client = *this;
  client.path_prefix_ = "/skep/v1/nodes/" + url_escape(node) + "/engine";
  return client;
}

Result<Response> EngineClient::request(Method method, std::string_view path, std::string_view body,
                                       const RequestOptions& options) const {
  return stream(method, path, body, options, ChunkSink());
}

Result<Response> EngineClient::stream(Method method, std::string_view path, std::string_view body,
                                      const RequestOptions& options, const ChunkSink& sink) const {
  for (bool may_repeat = only_reads(method) && dialer_->is_remote();; may_repeat = false) {
    SKEP_TRY_ASSIGN(Dialer::Link link, dialer_->take());
    HttpCall call(std::move(link.connection), link.address->authority(), method, whole_path(path),
                  body, options);
    const Status read = call.read_all(sink);
    if (read && call.is_reusable()) dialer_->put_back({call.release(), link.address});
    if (read) return std::move(call.response());
    const bool has_streamed = sink && call.response().status != 0;
    if (!may_repeat || has_streamed || read.error().kind != ErrorKind::unavailable)
      return fail(explain_call(read.error(), method, *link.address));
  }
}

std::vector<Result<Response>> EngineClient::request_all(
    Method method, const std::vector<std::string>& paths) const {
  std::vector<Result<Response>> all;
  const RequestOptions options;
  while (all.size() < paths.size()) {
    Result<Dialer::Link> link = dialer_->take();
    if (!link) {
      all.resize(paths.size(), fail(link.error()));
      break;
    }
    const std::string host = link->address->authority();
    HttpCall call(std::move(link->connection), host, method, whole_path(paths[all.size()]), {},
                  options);
    for (size_t i = all.size() + 1; i < paths.size(); ++i)
      call.append(host, method, whole_path(paths[i]));
    // A daemon that closes the connection after a response has served none of the later requests.
    for (bool goes_on = true; goes_on;) {
      if (const Status read = call.read_all(); !read) {
        if (only_reads(method) && read.error().kind == ErrorKind::unavailable) {
          all.push_back(request(method, paths[all.size()]));
        } else {
          all.resize(paths.size(), fail(explain_call(read.error(), method, *link->address)));
        }
        break;
      }
      all.emplace_back(std::move(call.response()));
      goes_on = all.size() < paths.size() && call.has_next();
      if (goes_on) call.next(options.timeout);
    }
    if (call.is_reusable()) dialer_->put_back({call.release(), link->address});
  }
  return all;
}

Result<Response> EngineClient::call(Method method, std::string_view path, std::string_view body,
                                    const RequestOptions& options) const {
  SKEP_TRY_ASSIGN(Response response, request(method, path, body, options));
  SKEP_TRY(success_of(response));
  return response;
}

Result<HttpCall> EngineClient::begin_post(std::string_view path, std::string_view body,
                                          const RequestOptions& options) const {
  SKEP_TRY_ASSIGN(Dialer::Link link, dialer_->take());
  HttpCall call(std::move(link.connection), link.address->authority(), Method::post,
                whole_path(path), body, options);
  Status read = call.read_head();
  if (read && call.response().status >= 400) read = call.read_all();
  if (!read) return fail(explain_call(read.error(), Method::post, *link.address));
  return call;
}

}  // namespace skep::cli
