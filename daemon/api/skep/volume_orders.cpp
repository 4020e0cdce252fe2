// The messages of volume_orders.hpp, and a node's half of them. core/data/marks.hpp decides, and
// agent::VolumeCopies acts.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/skep/volume_orders.hpp"

#include <nlohmann/json.hpp>

#include "core/base/printable.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/rules/mounts.hpp"
#include "daemon/agent/volumes/volume_snapshots.hpp"
#include "daemon/api/handler/json_text.hpp"
#include "daemon/api/handler/volume_checks.hpp"
#include "daemon/base/async/spawn.hpp"
#include "daemon/base/async/within.hpp"
#include "daemon/base/log.hpp"
#include "sdk/os/json.hpp"

namespace skep::api {

NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(VolumeSettings, driver, options, labels)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(VolumeOrder, volume, order.id.bits.high,
                                                order.id.bits.low, order.epoch, order.state,
                                                order.adopts, order.is_removed, settings,
                                                replaces_upload, bytes, files)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(VolumeOutcome, error, is_busy, exists, is_local,
                                                is_spare, data, settings, bytes, files)

namespace {

constexpr size_t kOutcomeErrorBytesMax = 1000;
constexpr size_t kHeldBackBytes = 32;  // more than the digest that follows an archive's last block
constexpr std::chrono::minutes kSenderSilenceMax{10};

template <class Message>
Result<Message> decode_message(std::string_view text) {
  try {
    return parse_json(text).get<Message>();
  } catch (const nlohmann::json::exception&) {
    return fail(ErrorKind::invalid, "a message about a volume is malformed");
  }
}

// Carries out one order on this node. A copy ends when the leader leaves, because its next write fails or
// its input is cut short.
class OrderTaker {
 public:
  OrderTaker(Context& context, Exchange& exchange, VolumeOrder order)
      : context_(context), exchange_(exchange), order_(std::move(order)) {}

  asio::awaitable<Status> take(std::string action) {
    using enum agent::VolumeCopy::Action;
    SKEP_CO_TRY(model::validate_volume_name(order_.volume));
    if (action == "describe") co_return describe();
    if (action == "measure")
      co_return co_await context_.copies.run(copy(measure, agent::VolumeUsers::refuse_standalone));
    if (action == "send") co_return co_await send();
    if (action == "check-receive") co_return co_await context_.copies.run(incoming(check));
    if (action == "receive") co_return co_await context_.copies.run(incoming(restore));
    if (action == "check-convert")
      co_return co_await context_.copies.snapshots().convert(copy(check));
    if (action == "convert") co_return co_await context_.copies.snapshots().convert(copy(restore));
    if (action == "mark") co_return co_await context_.copies.mark(order_.volume, order_.order);
    if (action == "remove") co_return co_await remove();
    co_return fail(ErrorKind::unimplemented, "its skepd doesn't know the order; upgrade it");
  }

  VolumeOutcome& outcome() { return outcome_; }

 private:
  Status describe() {
    const Result<agent::Volume> volume = context_.volumes.find(order_.volume);
    if (!volume)
      return volume.error().kind == ErrorKind::not_found ? Status() : fail(volume.error());
    const model::Storage of_driver =
        volume->scope == "global" ? model::Storage::shared : model::Storage::local;
    outcome_.exists = true;
    outcome_.is_local =
        !volume->cluster && model::storage_of({volume->driver, volume->options}, volume->labels,
                                              of_driver) == model::Storage::local;
    outcome_.is_spare = volume->data.state == data::Mark::State::spare ||
                        volume->mark.role == model::VolumeMark::Role::copy;
    outcome_.data = volume->data.id.str();
    outcome_.settings = {volume->driver, volume->options, volume->labels};
    return {};
  }

  agent::VolumeCopy copy(agent::VolumeCopy::Action action,
                         agent::VolumeUsers users = agent::VolumeUsers::refuse) {
    agent::VolumeCopy made;
    made.action = action;
    made.volume.name = order_.volume;
    made.users = users;
    made.while_wanted = [](asio::awaitable<Status> work) { return work; };
    made.data = std::bind_front(&OrderTaker::send_piece, this);
    made.warning = std::bind_front(&OrderTaker::warn, this);
    made.progress = [this](agent::VolumeSize size) {
      outcome_.bytes = size.bytes;
      outcome_.files = size.files;
      return send_progress(exchange_, size.bytes);
    };
    return made;
  }

  agent::VolumeCopy incoming(agent::VolumeCopy::Action action) {
    agent::VolumeCopy made = copy(action);
    const VolumeSettings& settings = order_.settings;
    made.volume = {order_.volume, settings.driver, settings.options, settings.labels};
    made.volume.labels.erase(agent::kStandbyCopyLabel);
    made.volume.labels[agent::kSpareVolumeLabel] = "";
    made.volume.labels[agent::kMovedHereLabel] = "";
    made.move = order_.order;
    made.replaces_upload = order_.replaces_upload;
    made.needs = {order_.bytes, order_.files};
    made.source = std::bind_front(&OrderTaker::receive_piece, this);
    return made;
  }

  // The archive's last bytes wait for the last check, so that no receiver keeps a copy that has failed it.
  asio::awaitable<Status> send() {
    SKEP_CO_TRY(co_await context_.copies.run(copy(agent::VolumeCopy::Action::backup)));
    const bool is_sent = co_await exchange_.write_raw(framed(/*is_stderr=*/false, unsent_));
    co_return is_sent ? Status() : fail(ErrorKind::cancelled, "the leader has left");
  }

  asio::awaitable<bool> send_piece(std::string piece) {
    unsent_ += piece;
    if (unsent_.size() <= kHeldBackBytes) co_return true;
    const size_t ready = unsent_.size() - kHeldBackBytes;
    std::string frame = framed(/*is_stderr=*/false, std::string_view(unsent_).substr(0, ready));
    unsent_.erase(0, ready);
    co_return co_await exchange_.write_raw(std::move(frame));
  }

  asio::awaitable<Result<std::optional<std::string>>> receive_piece() {
    auto piece = co_await async::within(kSenderSilenceMax, exchange_.read_raw());
    if (!piece) co_return fail(ErrorKind::deadline, "its files have stopped arriving");
    co_return std::move(*piece);
  }

  asio::awaitable<bool> warn(std::string text) {
    base::log_warning("api", "copying volume " + order_.volume + ": " + text);
    co_return true;
  }

  asio::awaitable<Status> remove() {
    Status removed = co_await context_.copies.remove(order_.volume, order_.order);
    // A user of one stack may read this, and the container may be another's.
    if (!removed && removed.error().reason == ErrorReason::volume_in_use)
      co_return fail(has_standalone_user() ? ErrorKind::conflict : ErrorKind::busy,
                     "a container uses it");
    co_return removed;
  }

  // The container of a task that has ended, such as a one-off command's, goes by itself in a moment.
  bool has_standalone_user() const {
    const Result<agent::Volume> volume = context_.volumes.find(order_.volume);
    return volume && std::ranges::any_of(volume->holders, [this](const std::string& holder) {
             const auto user = context_.containers.find(holder);
             return user && (*user)->standalone;
           });
  }

  Context& context_;
  Exchange& exchange_;
  const VolumeOrder order_;
  VolumeOutcome outcome_;
  std::string unsent_;
};

Answer take_volume_order(Context& context, const Request& request, Exchange& exchange) {
  if (!request.is_routine())
    co_return fail(ErrorKind::denied, "only the managers give such orders; use `skep volume`");
  SKEP_CO_TRY_ASSIGN(VolumeOrder order, decode_message<VolumeOrder>(request.body));
  if (!co_await exchange.hijack(kMultiplexed)) co_return Response::sent();
  OrderTaker taker(context, exchange, std::move(order));
  const Status done = co_await async::catching(taker.take(request.parameter("action")));
  if (!done) {
    taker.outcome().error = done.error().message.empty() ? "it has failed" : done.error().message;
    taker.outcome().is_busy = done.error().kind == ErrorKind::busy;
  }
  const nlohmann::json json = taker.outcome();
  co_await send_outcome(exchange, json_text(json));
  co_return Response::sent();
}

}  // namespace

asio::awaitable<Status> open_order(NodeCall& call, Context& context, model::NodeId node,
                                   std::string action, VolumeOrder order) {
  const nlohmann::json json = order;
  co_return co_await call.open(context, node, "/skep/v1/volume-orders/" + action, json_text(json));
}

Result<VolumeOutcome> volume_outcome(const Result<std::string>& text) {
  SKEP_TRY(text);
  SKEP_TRY_ASSIGN(VolumeOutcome outcome, decode_message<VolumeOutcome>(*text));
  if (outcome.error.empty()) return outcome;
  return fail(outcome.is_busy ? ErrorKind::busy : ErrorKind::conflict,
              model::printable(outcome.error.substr(0, kOutcomeErrorBytesMax)));
}

const Routes kVolumeOrderRoutes = {
    {"POST", "/skep/v1/volume-orders/{action}", &take_volume_order, Role::admin},
    {"GET", "/skep/v1/volume-search", &answer_search, Role::admin},
};

}  // namespace skep::api
