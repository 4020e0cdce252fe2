// Builds, changes and removes the IPVS table and nftables rules of ingress or one overlay. The
// packet path is built from the backends towards the clients, and removed in the opposite order.
// SPDX-License-Identifier: Apache-2.0
#include "director.hpp"

#include <chrono>
#include <thread>

#include "admission.hpp"
#include "ingress.hpp"
#include "overlay.hpp"
#include "sdk/net/netlink.hpp"
#include "sdk/net/sysctl.hpp"

namespace skep::lb_ipvs {
namespace {

namespace fs = std::filesystem;

constexpr int kLoopbackIndex = 1;
// The same idle timeouts as conntrack's. IPVS's default of 15 minutes would cut pooled connections.
constexpr Ipvs::IdleLimits kIdleLimits = {.tcp_s = 5 * 24 * 3600, .udp_s = 120};
// The interval and time limit with which cut() polls until a removed backend's flows are gone. The
// kernel ends them one timer tick after the removal, and sends no notification.
constexpr std::chrono::milliseconds kCutPoll{2};
constexpr std::chrono::seconds kCutLimit{2};

net::Sysctls director_sysctls(const Director::Place& place) {
  return {{"ipv4/ip_forward", 1},
          {"ipv4/icmp_ratemask", 0},  // a service without backends refuses by ICMP
          {"ipv4/vs/drop_entry", 0},  // this defence would also drop idle connections
          {"ipv4/vs/expire_nodest_conn", 1},
          {"ipv4/vs/expire_quiescent_template", 1},
          {"ipv4/vs/conntrack", !place.is_ingress()}};  // for the translation of the client's port
}

// Turns off ICMP redirects on all interfaces. Replies leave by the interface they came in on, and a
// redirect would make later replies bypass IPVS.
void stop_redirects() {
  for (const fs::path& link : fs::directory_iterator("/proc/sys/net/ipv4/conf")) {
    try {
      net::write_sysctls({{"ipv4/conf" / link.filename() / "send_redirects", 0}});
    } catch (const sdk::Failure&) {
      if (fs::exists(link)) throw;  // A task's interface can vanish any time.
    }
  }
}

const fs::path& prepared_file(const Director::Place& place) {
  if (place.is_ingress() || !place.ingress_tunnel) {
    if (net::is_namespace(place.file)) return place.file;
    fs::remove(place.file);
    // Bring up the loopback interface, so that the namespace has a route. Without any route, IPVS
    // mistakes each backend's address for a broadcast address.
    net::create_namespace(place.file,
                          [] { net::Netlink(net::LinkGroup()).set_up(kLoopbackIndex); });
  } else if (!fs::is_symlink(place.file) ||
             fs::read_symlink(place.file) != place.ingress_tunnel->netns) {
    Director::remove(place.file);
    fs::create_symlink(place.ingress_tunnel->netns, place.file);
  }
  return place.file;
}

Elements elements_of(const Entries& entries) {
  Elements all = entries.backends;
  all.insert(entries.frontends.begin(), entries.frontends.end());
  all.insert(entries.locals.begin(), entries.locals.end());
  return all;
}

}  // namespace

Director::Director(Place place, const Entries& all)
    : place_(std::move(place)), netns_(prepared_file(place_)) {
  const bool overlay = place_.ingress_tunnel && !place_.is_ingress();
  inside([&] {
    ipvs_.emplace();
    stop_redirects();
    net::write_sysctls(director_sysctls(place_));
    if (overlay) rules_.emplace();
  });
  ipvs_->set_idle_limits(kIdleLimits);
  ipvs_->change(ipvs_->read(), all.table);
  if (overlay) {
    rules_->install(overlay_tables(*place_.ingress_tunnel), elements_of(all));
  } else if (place_.ingress_tunnel && place_.bridge) {
    connect_director(netns_.descriptor(), *place_.ingress_tunnel);
    rules_.emplace().install(ingress_tables(*place_.ingress_tunnel, *place_.bridge),
                             elements_of(all));
  }
}

void Director::remove(const fs::path& file) {
  if (!fs::is_symlink(file)) {
    if (file.filename() == kIngressScope && fs::exists(file)) {
      Rules().uninstall();
      disconnect_director();
    }
    return net::remove_namespace(file);
  }
  if (net::is_namespace(file)) {
    net::in_namespace(net::NamespaceFile(file).descriptor(), [] {
      Rules().uninstall();
      Ipvs ipvs;
      ipvs.change(ipvs.read(), {});
      net::write_sysctls({{"ipv4/ip_forward", 0}});
    });
  }
  fs::remove(file);
}

void Director::inside(const std::function<void()>& work) const {
  net::in_namespace(netns_.descriptor(), work);
}

void Director::change(const Entries& before, const Entries& after) {
  if (rules_) {
    rules_->add(after.locals, before.locals);
    rules_->add(after.backends, before.backends);
  }
  ipvs_->change(before.table, after.table);
  if (!rules_) return;
  rules_->add(after.frontends, before.frontends);
  rules_->remove(elements_of(before), elements_of(after));
}

// Ends the flows to the backends `servers`. IPVS ends flows only when their backend is removed, so
// each backend is removed and added again.
int64_t Director::cut(const Table& services, const std::set<RealServer>& servers) {
  const auto flows = [&] {
    int64_t count = 0;
    inside([&] { count = count_flows(servers); });
    return count;
  };
  const int64_t before = flows();
  if (before == 0) return 0;
  Table without = services;
  for (auto& [frontend, service] : without) {
    for (const RealServer& server : servers) service.weights.erase(server);
  }
  ipvs_->change(services, without);
  const auto deadline = std::chrono::steady_clock::now() + kCutLimit;
  int64_t left = 0;
  while ((left = flows()) != 0 && std::chrono::steady_clock::now() < deadline)
    std::this_thread::sleep_for(kCutPoll);
  ipvs_->change(without, services);
  if (left != 0)
    throw sdk::Failure(SKEP_E_BUSY, "IPVS still has " + std::to_string(left) + " of the flows");
  return before;
}

std::vector<sdk::LbTableStats> Director::table_stats(const Table& services,
                                                     const std::string& scope) {
  if (!rules_) return {};
  std::set<RealServer> servers;
  for (const auto& [frontend, service] : services) {
    for (const auto& [server, weight] : service.weights) servers.insert(server);
  }
  int64_t flows = 0;
  inside([&] { flows = count_flows(servers); });
  if (place_.is_ingress()) return admission_stats(*rules_, flows, "published ports");
  std::vector<sdk::LbTableStats> tables;
  inside([&] { tables = admission_stats(*rules_, flows, "network " + scope); });
  return tables;
}

std::vector<std::string> Director::drift(const Entries& all) {
  std::vector<std::string> sentences;
  const auto add = [&](const std::vector<std::string>& more) {
    sentences.insert(sentences.end(), more.begin(), more.end());
  };
  if (!net::is_namespace(place_.file)) add({"the namespace of the IPVS table is missing"});
  inside([&] { add(net::sysctl_drift(director_sysctls(place_))); });
  if (rules_) add(rules_->drift(elements_of(all)));
  if (rules_ && place_.is_ingress())
    add(director_drift(netns_.descriptor(), *place_.ingress_tunnel));
  return sentences;
}

}  // namespace skep::lb_ipvs
