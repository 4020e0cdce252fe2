// A call may start or resume in the loop iteration after the manager was destroyed.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/manager/routes.hpp"

#include "daemon/manager/certificate_authority.hpp"
#include "daemon/manager/dispatch/dispatcher.hpp"
#include "daemon/manager/dispatch/tunnels.hpp"
#include "daemon/manager/group_handlers.hpp"

namespace skep::manager {
namespace {

template <class Outcome>
asio::awaitable<Outcome> refuse_stopped() {
  co_return manager_stopping();
}

// Binds a handler to its object for as long as the manager runs.
template <class Object, class Outcome, class... Arguments>
auto while_alive(const Alive& alive, Object& object,
                 asio::awaitable<Outcome> (Object::*handler)(Arguments...)) {
  return [alive, &object, handler](Arguments... arguments) {
    if (alive.expired()) return refuse_stopped<Outcome>();
    return (object.*handler)(std::forward<Arguments>(arguments)...);
  };
}

}  // namespace

void add_routes(transport::RpcServer& server, CertificateAuthority& authority,
                Dispatcher& dispatcher, GroupHandlers& group, Tunnels& tunnels,
                const Alive& alive) {
  using identity::Method;
  const auto unary = [&](Method method, auto& object, auto handler) {
    server.handle(method, while_alive(alive, object, handler));
  };
  const auto stream = [&](Method method, auto& object, auto handler) {
    server.handle_stream(method, while_alive(alive, object, handler));
  };

  unary(Method::get_root, authority, &CertificateAuthority::get_root);
  unary(Method::issue_certificate, authority, &CertificateAuthority::issue_certificate);
  unary(Method::certificate_status, authority, &CertificateAuthority::certificate_status);
  unary(Method::renew_certificate, authority, &CertificateAuthority::renew_certificate);

  stream(Method::session, dispatcher, &Dispatcher::session);
  stream(Method::assignments, dispatcher, &Dispatcher::assignments);
  unary(Method::heartbeat, dispatcher, &Dispatcher::heartbeat);
  unary(Method::status, dispatcher, &Dispatcher::status);
  unary(Method::guests, dispatcher, &Dispatcher::guests);
  unary(Method::away, dispatcher, &Dispatcher::away);
  unary(Method::leave, dispatcher, &Dispatcher::leave);
  unary(Method::wanted_images, dispatcher, &Dispatcher::wanted_images);

  unary(Method::forward, group, &GroupHandlers::forward);
  unary(Method::write, group, &GroupHandlers::write);
  unary(Method::get_config, group, &GroupHandlers::get_config);
  unary(Method::join_raft, group, &GroupHandlers::join_raft);
  unary(Method::managers, group, &GroupHandlers::managers);
  unary(Method::open_tunnel, group, &GroupHandlers::open_tunnel);
  stream(Method::tunnel, tunnels, &Tunnels::attach);

  const auto prompt = [&](Method method, auto& object, auto handler) {
    server.handle_promptly(
        method,
        [alive, target = &object, handler](const transport::Caller& caller,
                                           const std::string& payload) -> Result<std::string> {
          if (alive.expired()) return manager_stopping();
          return (target->*handler)(caller, payload);
        });
  };
  prompt(Method::raft, group, &GroupHandlers::take_messages);
  prompt(Method::snapshot, group, &GroupHandlers::take_messages);
  prompt(Method::tunnel_data, tunnels, &Tunnels::take_message);
}

}  // namespace skep::manager
