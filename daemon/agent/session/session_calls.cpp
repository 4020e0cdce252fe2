// The single calls that other parts of the node make over its session: reports of overlay endpoints
// and volumes, and the announcements that it restarts or leaves.
// SPDX-License-Identifier: Apache-2.0
#include "core/dispatcher/timing.hpp"
#include "core/model/codec/codec.hpp"
#include "daemon/agent/session/session.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/transport/node_rpc.pb.h"

namespace skep::agent {
namespace {

using transport::Method;

constexpr std::chrono::seconds kReportDeadline{10};
constexpr std::chrono::seconds kAwayDeadline{2};  // never commits without a quorum
constexpr std::chrono::seconds kLeaveDeadline{5};

}  // namespace

asio::awaitable<Result<std::vector<model::OverlayEndpoint>>> AgentSession::set_overlay_endpoints(
    std::vector<model::OverlayEndpoint> overlay_endpoints) {
  rpc::OverlayEndpointsRequest request;
  request.set_session(id());
  for (const model::OverlayEndpoint& endpoint : overlay_endpoints)
    codec::encode(endpoint, request.add_overlay_endpoints());
  std::string payload = request.SerializeAsString();
  SKEP_CO_TRY_ASSIGN(const std::string answer,
                     co_await call(Method::overlay_endpoints, std::move(payload), kReportDeadline));
  rpc::OverlayEndpointsReply reply;
  if (!reply.ParseFromString(answer))
    co_return fail(ErrorKind::invalid, "a bad list of overlay endpoints");
  overlay_endpoints.clear();
  for (const proto::OverlayEndpoint& stored : reply.overlay_endpoints()) {
    SKEP_CO_TRY_ASSIGN(overlay_endpoints.emplace_back(), codec::decode(stored));
  }
  co_return overlay_endpoints;
}

asio::awaitable<Status> AgentSession::report_volume(model::VolumeReport report) {
  rpc::StatusRequest request;
  request.set_session(id());
  codec::encode(report, request.mutable_volume());
  std::string payload = request.SerializeAsString();
  SKEP_CO_TRY(co_await call(Method::status, std::move(payload), kReportDeadline));
  co_return Status();
}

asio::awaitable<Status> AgentSession::away(uint32_t keep_ms) {
  rpc::AwayRequest request;
  request.set_session(id());
  request.set_keep_ms(keep_ms);
  std::string payload = request.SerializeAsString();
  SKEP_CO_TRY(co_await call(Method::away, std::move(payload), kAwayDeadline));
  co_return Status{};
}

asio::awaitable<Status> AgentSession::leave() {
  std::string payload = rpc::LeaveRequest().SerializeAsString();
  SKEP_CO_TRY(co_await call(Method::leave, std::move(payload), kLeaveDeadline));
  co_return Status{};
}

// Frequent retries are cheap: while disconnected, away() fails at once and sends nothing.
asio::awaitable<Status> announce_restart(const std::unique_ptr<AgentSession>& session) {
  constexpr std::chrono::milliseconds kRetryPause{50};
  const base::MonoTime end = base::mono_time() + dispatcher::kAnnounceMax;
  while (session) {
    const Status told = co_await session->away(dispatcher::kRestartLease.count());
    if (told || base::mono_time() >= end) co_return told;
    co_await async::sleep_for(kRetryPause);
  }
  co_return Status{};
}

}  // namespace skep::agent
