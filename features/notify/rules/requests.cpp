// A receiver's texts end up in a request's headers, so they may have neither spaces nor line breaks.
// SPDX-License-Identifier: Apache-2.0
#include "features/notify/rules/requests.hpp"

#include <algorithm>

#include "core/base/text.hpp"
#include "core/base/url.hpp"
#include "core/model/codec/cluster.pb.h"
#include "core/model/codec/codec.hpp"
#include "core/store/draft.hpp"
#include "features/notify/feature.hpp"
#include "features/notify/rules/incidents.hpp"

namespace skep::notify {
namespace {

using Format = model::Receiver::Format;

constexpr size_t kReceiversMax = 16;
constexpr size_t kUrlBytesMax = 1024;
constexpr size_t kRecipientsMax = 10;
constexpr size_t kNameBytesMax = 64;

bool is_mail_address(const std::string& text) {
  return text.size() < 255 && std::ranges::count(text, '@') == 1 && !text.starts_with('@') &&
         !text.ends_with('@') && model::is_alphanumeric(text, "@.-_+=");
}

Status validate_receiver(const model::Receiver& receiver) {
  const bool is_mail = receiver.format == Format::mail;
  const std::string& url = receiver.url;
  const auto is_plain = [](char c) { return c > ' ' && c <= '~'; };
  const model::Url parts = model::parse_url(url).value_or(model::Url());
  // A part of such a password would be taken for the host and its port, and shown.
  if (parts.scheme.empty() || parts.port == 0 ? url.find('@') != url.npos
                                              : is_mail && parts.target.find('@') != url.npos)
    return fail(
        ErrorKind::invalid,
        "in the URL's login, write / as %2F, # as %23, ? as %3F, [ as %5B, ] as %5D and @ as %40");
  if (!model::is_among(parts.scheme, is_mail ? "smtp smtps" : "http https") || parts.host.empty() ||
      parts.port == 0 || url.size() > kUrlBytesMax || !std::ranges::all_of(url, is_plain))
    return fail(ErrorKind::invalid,
                is_mail ? "name a mail server as smtp://HOST:587, or as smtps://USER:PASSWORD@HOST"
                        : "the URL must begin with https:// or http://, or with smtp:// for mail, "
                          "and have no spaces");
  if (!is_mail && (!receiver.to.empty() || !receiver.from.empty()))
    return fail(ErrorKind::invalid, "--from and --to are for a URL that begins with smtp://");
  if (is_mail &&
      (receiver.to.empty() || receiver.to.size() > kRecipientsMax ||
       !std::ranges::all_of(receiver.to, &is_mail_address) || !is_mail_address(receiver.from)))
    return fail(ErrorKind::invalid, "mail needs one to ten addresses, as in --to ops@example.com");
  if (receiver.name.size() > kNameBytesMax || !model::is_alphanumeric(receiver.name, "-_"))
    return fail(ErrorKind::invalid, "a receiver's name has up to 64 letters, digits, '-' or '_'");
  return {};
}

}  // namespace

std::string host_of(const model::Receiver& receiver) {
  return model::parse_url(receiver.url).value_or(model::Url()).server;
}

Result<std::string> add_receiver(model::Notifications& state, model::Receiver receiver) {
  const std::string format(kFormatNames[static_cast<size_t>(receiver.format)]);
  if (receiver.from.empty() && receiver.format == Format::mail && !receiver.to.empty())
    receiver.from = receiver.to.front();
  for (const model::Receiver& other : state.receivers) {
    if ((receiver.name.empty() || other.name == receiver.name) && other.format == receiver.format &&
        other.url == receiver.url && other.from == receiver.from && other.to == receiver.to)
      return other.name;
  }
  for (int number = 1; receiver.name.empty(); ++number) {
    const std::string name = number == 1 ? format : format + std::to_string(number);
    if (!find_receiver(state, name)) receiver.name = name;
  }
  SKEP_TRY(validate_receiver(receiver));
  for (const model::Receiver& other : state.receivers) {
    if (other.name == receiver.name || (other.url == receiver.url && other.to == receiver.to))
      return fail(ErrorKind::conflict,
                  "receiver " + other.name +
                      " has this name or URL; to change it, first run `skep notify rm " +
                      other.name + "`");
  }
  if (state.receivers.size() >= kReceiversMax)
    return fail(ErrorKind::exhausted,
                "a cluster can have 16 receivers; remove one with `skep notify rm`");
  receiver.delivered = state.last_number;
  receiver.failure.clear();
  return state.receivers.emplace_back(std::move(receiver)).name;
}

Status remove_receiver(model::Notifications& state, const std::string& name) {
  SKEP_TRY(find_receiver(state, name));
  std::erase_if(state.receivers, [&](const model::Receiver& one) { return one.name == name; });
  if (state.receivers.empty()) state.incidents.clear();
  trim_notices(state);
  return {};
}

Result<model::Receiver*> find_receiver(model::Notifications& state, const std::string& name) {
  const auto found = std::ranges::find(state.receivers, name, &model::Receiver::name);
  if (found != state.receivers.end()) return &*found;
  return fail(ErrorKind::not_found, "receiver " + name + " not found; see `skep notify ls`");
}

model::FeatureRequest request_for(const model::Notifications& state) {
  proto::Notifications message;
  codec::encode(state, &message);
  return {std::string(kRules.name), message.SerializeAsString()};
}

Status apply_request(store::Draft& draft, std::string_view data, model::IdSource&,
                     model::WallTime) {
  proto::Notifications message;
  if (!message.ParseFromString(std::string(data)))
    return fail(ErrorKind::invalid, "the request about notifications can't be decoded");
  model::Cluster cluster = *draft.cluster();
  const uint64_t revision = cluster.notifications.revision;
  SKEP_TRY_ASSIGN(cluster.notifications, codec::decode(message));
  if (cluster.notifications.revision++ != revision)
    return fail(ErrorKind::conflict, "the notifications have changed meanwhile; try again");
  draft.put(std::move(cluster));
  return {};
}

}  // namespace skep::notify
