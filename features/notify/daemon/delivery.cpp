// Each format is one function, which makes the input of skep-notify (job/send.hpp).
// SPDX-License-Identifier: Apache-2.0
#include "features/notify/daemon/delivery.hpp"

#include <fmt/chrono.h>

#include <boost/asio/posix/stream_descriptor.hpp>
#include <nlohmann/json.hpp>

#include "core/base/text.hpp"
#include "core/base/time_text.hpp"
#include "daemon/api/handler/json_text.hpp"
#include "daemon/base/async/within.hpp"
#include "daemon/base/random_ids.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/files.hpp"
#include "sdk/os/linux/pidfd.hpp"
#include "sdk/os/process.hpp"

namespace skep::notify {
namespace {

namespace asio = boost::asio;
using Format = model::Receiver::Format;
using Json = nlohmann::json;

constexpr std::chrono::seconds kJobTimeMax{20};  // its own limit is 15 s
constexpr size_t kFailureBytesMax = 200;
constexpr char kJsonHeader[] = "Content-Type: application/json";

std::string header_text(std::string text) {
  std::ranges::replace_if(
      text, [](char c) { return c < ' ' || c > '~'; }, '?');
  return text;
}

Json as_json(const api::Context& context, const Message& message) {
  Json body = {{"Title", message.title},
               {"Text", message.text},
               {"Level", message.level},
               {"Cluster", context.control.membership().cluster.str()},
               {"Notices", Json::array()}};
  for (const model::Notice& notice : message.notices) {
    const model::Incident& incident = notice.incident;
    body["Notices"].push_back(
        {{"Number", notice.number},
         {"Key", incident.key},
         {"Level", notice.is_news         ? "ok"
                   : incident.is_critical ? "critical"
                                          : "warning"},
         {"What", incident.what},
         {"Command", incident.command},
         {"Since", model::time_text(incident.since)},
         {"EndedAt", notice.ended_at ? Json(model::time_text(notice.ended_at)) : Json()}});
  }
  return {{"Headers", {kJsonHeader}}, {"Body", api::json_text(body)}};
}

Json as_ntfy(const Message& message) {
  const bool is_critical = message.level == "critical";
  const std::string tag = message.level == "ok" ? "white_check_mark"
                          : is_critical         ? "rotating_light"
                                                : "warning";
  return {{"Headers",
           {"Content-Type: text/plain; charset=utf-8", "Title: " + header_text(message.title),
            "Tags: " + tag, is_critical ? "Priority: high" : "Priority: default"}},
          {"Body", message.text}};
}

// A name that a node or a user has chosen must not become a link, or call everybody in the channel.
Json as_slack(const Message& message) {
  std::string text = message.text;
  for (const auto& [mark, plain] :
       {std::pair("&", "&amp;"), {"<", "&lt;"}, {">", "&gt;"}, {"@", "@\u200b"}})
    text = model::replace_all(text, mark, plain);
  return {{"Headers", {kJsonHeader}}, {"Body", api::json_text(Json{{"text", text}})}};
}

Json as_mail(const api::Context& context, const model::Receiver& receiver, const Message& message) {
  const std::time_t now_s = context.options.now().unix_ns / 1'000'000'000;
  const std::string text = fmt::format(
      "From: skep <{}>\nTo: {}\nSubject: [skep] {}\nDate: {:%d %b %Y %H:%M:%S} +0000\nMessage-ID: "
      "<{}{}>\n"
      "Auto-Submitted: auto-generated\nMIME-Version: 1.0\nContent-Type: text/plain; charset=utf-8\n"
      "Content-Transfer-Encoding: 8bit\n\n{}",
      receiver.from, model::join(receiver.to, ",\n "), header_text(message.title),
      fmt::gmtime(now_s), model::id_text(base::RandomIds().next()),
      receiver.from.substr(receiver.from.find('@')), message.text);
  return {{"From", receiver.from},
          {"To", receiver.to},
          {"Body", model::replace_all(text, "\n", "\r\n")}};
}

Json job_for(const api::Context& context, const model::Receiver& receiver, const Message& message) {
  switch (receiver.format) {
    case Format::json:
      return as_json(context, message);
    case Format::ntfy:
      return as_ntfy(message);
    case Format::slack:
      return as_slack(message);
    case Format::mail:
      return as_mail(context, receiver, message);
    case Format::ping:
      break;
  }
  return Json::object();
}

asio::awaitable<bool> until_ended(asio::posix::stream_descriptor& process) {
  co_await process.async_wait(asio::posix::stream_descriptor::wait_read, asio::use_awaitable);
  co_return true;
}

}  // namespace

std::string sender_name(const api::Context& context) {
  const store::View* store = context.control.store();
  const auto node = store ? store->node(context.control.membership().node) : nullptr;
  return node ? node->description.hostname : context.options.hostname;
}

asio::awaitable<Status> deliver(api::Context& context, model::Receiver receiver, Message message) {
  Json job = job_for(context, receiver, message);
  job["URL"] = receiver.url;
  SKEP_CO_TRY_ASSIGN(const Descriptor input, os::memory_file(api::json_text(job)));
  SKEP_CO_TRY_ASSIGN(const Descriptor output, os::memory_file());
  const os::Command command{
      {context.options.programs_dir + "/skep-notify"}, input.get(), output.get()};
  SKEP_CO_TRY_ASSIGN(os::Child child, os::spawn(command));
  const int pidfd = pidfd_open(child.pid(), 0);
  if (pidfd < 0) co_return fail_errno("can't watch skep-notify");
  asio::posix::stream_descriptor process(context.loop, pidfd);
  const std::optional<bool> ended = co_await async::within(kJobTimeMax, until_ended(process));
  if (!ended) co_return fail(ErrorKind::unavailable, "it doesn't answer");
  if (child.wait() == 0) co_return Status();
  SKEP_CO_TRY_ASSIGN(const std::string why,
                     os::read_up_to(output.get(), kFailureBytesMax, "skep-notify", 0));
  co_return fail(ErrorKind::unavailable, why.empty() ? "skep-notify has died" : why);
}

}  // namespace skep::notify
