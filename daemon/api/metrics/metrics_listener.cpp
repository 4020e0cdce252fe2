// The TCP listener that serves only metrics. A low connection limit is enough: Prometheus keeps one
// connection for each URL that it scrapes, and reconnects if that connection is closed.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/metrics/metrics_listener.hpp"

#include "core/rules/metrics_token.hpp"
#include "daemon/api/http/stream.hpp"
#include "daemon/base/async/spawn.hpp"
#include "daemon/pki/token_digest.hpp"

namespace skep::api {
namespace {

constexpr uint16_t kMetricsPort = 9323;  // Docker's
// Few connections are allowed, because each may keep the text of a whole scrape in memory.
constexpr transport::SlotLimits kScraperSlots{32, 8, 2, std::chrono::milliseconds(10'000)};

}  // namespace

MetricsListener::MetricsListener(asio::io_context& loop, manager::Control& control,
                                 ApiServer& server)
    : loop_(loop),
      control_(control),
      server_(server),
      slots_(kScraperSlots),
      port_(loop, std::bind_front(&MetricsListener::serve, this)) {}

Status MetricsListener::start(const std::string& address) {
  const auto wanted = [this]() -> std::optional<asio::ip::tcp::endpoint> {
    const uint16_t port = stopped_ ? 0 : control_.membership().metrics_port;
    if (port != 0) return asio::ip::tcp::endpoint(asio::ip::address_v4::any(), port);
    for (Stream* stream : serving_) stream->close();  // a scraper keeps its connection
    return std::nullopt;
  };
  if (address.empty())
    async::spawn(loop_.get_executor(),
                 port_.follow("--metrics-port", wanted, control_.cluster_changes(),
                              server_.port_error("metrics")));
  if (address.empty() || address == kPortOff) return {};
  SKEP_TRY_ASSIGN(const auto endpoint,
                  parse_listen_address("metrics.listen", address, kMetricsPort));
  is_on_loopback_ = endpoint.address().is_loopback();
  return port_.open("metrics.listen", endpoint);
}

Result<const Route*> MetricsListener::admit(Request& request, std::string_view target) const {
  if (is_on_loopback_) return routes_.admit(request, target);
  const std::string digest = control_.membership().metrics_digest;
  if (digest.empty()) {
    return fail(ErrorKind::unauthenticated,
                std::string("this port admits nobody yet; ") + model::kMetricsTokenCure);
  }
  if (pki::token_digest(request.bearer_token) == digest) return routes_.admit(request, target);
  return fail(ErrorKind::unauthenticated, std::string("send the content of the secret ") +
                                              model::kMetricsSecret +
                                              " in the header `Authorization: Bearer TOKEN`");
}

asio::awaitable<void> MetricsListener::serve(asio::ip::tcp::socket socket, std::string source) {
  if (serving_.size() >= 2 * kScraperSlots.total) co_return;
  std::unique_ptr<Stream> stream = Stream::over(std::move(socket));
  const auto slot =
      slots_.acquire(source, base::mono_time(), [own = stream.get()] { own->close(); });
  if (!slot) co_return;
  model::Principal principal{"metrics:" + source, Role::read};
  const auto served = serving_.insert(stream.get()).first;
  co_await server_.serve(std::move(stream), std::move(principal), *this);
  serving_.erase(served);
  slots_.release(*slot);
}

}  // namespace skep::api
