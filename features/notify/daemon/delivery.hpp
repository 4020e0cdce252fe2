// Sends one message to one receiver, through the program skep-notify. Runs on the event loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "daemon/api/handler/context.hpp"
#include "features/notify/rules/messages.hpp"

namespace skep::notify {

// This node's host name.
std::string sender_name(const api::Context& context);

// Ends within 20 s, whatever the receiver does. One in the format `ping` gets no message. Cancelling
// kills the program. Errors: unavailable, with a reason that has no part of the URL.
boost::asio::awaitable<Status> deliver(api::Context& context, model::Receiver receiver,
                                       Message message);

}  // namespace skep::notify
