// Reads and changes the IPVS table with the netlink messages of <linux/ip_vs.h>. IPv4 addresses are
// padded to 16 bytes there, because the same field also holds IPv6 addresses.
// SPDX-License-Identifier: Apache-2.0
#include "ipvs.hpp"

#include <arpa/inet.h>
#include <linux/ip_vs.h>
#include <netlink/genl/ctrl.h>
#include <netlink/genl/genl.h>

#include <fstream>
#include <vector>

#include "sdk/net/libnl.hpp"

namespace skep::lb_ipvs {
namespace {

using Message = std::unique_ptr<nl_msg, net::Freer<nlmsg_free>>;

// The weight that read() gives a server whose forwarding method isn't masquerading. It never equals
// a desired weight, so the server counts as changed.
constexpr uint32_t kWrongMethod = UINT32_MAX;

template <class Value>
void put(nl_msg* message, int attribute, const Value& value) {
  net::require(nla_put(message, attribute, sizeof value, &value), "an IPVS request");
}

void put_address(nl_msg* message, int attribute, uint32_t address) {
  put(message, attribute, std::array<uint32_t, 4>{htonl(address)});
}

// An attribute that is missing reads as zeros.
template <class Value>
Value get(nlattr* entry, int attribute) {
  Value value = {};
  nla_memcpy(&value, nla_find(static_cast<nlattr*>(nla_data(entry)), nla_len(entry), attribute),
             sizeof value);
  return value;
}

// Adds a service to the message. Without `settings`, only the fields that identify it are added.
void put_service(nl_msg* message, const Frontend& frontend,
                 const VirtualService* settings = nullptr) {
  nlattr* const nest = net::checked(nla_nest_start(message, IPVS_CMD_ATTR_SERVICE));
  put<uint16_t>(message, IPVS_SVC_ATTR_AF, AF_INET);
  if (frontend.mark != 0) {
    put(message, IPVS_SVC_ATTR_FWMARK, frontend.mark);
  } else {
    put(message, IPVS_SVC_ATTR_PROTOCOL, frontend.protocol);
    put_address(message, IPVS_SVC_ATTR_ADDR, frontend.address);
    put(message, IPVS_SVC_ATTR_PORT, htons(frontend.port));
  }
  if (settings) {
    ip_vs_flags flags = {.mask = UINT32_MAX};
    // Without this, source hashing (sh) refuses the clients that it maps to a draining server.
    if (settings->scheduler == "sh") flags.flags |= IP_VS_SVC_F_SCHED_SH_FALLBACK;
    put(message, IPVS_SVC_ATTR_FLAGS, flags);
    net::require(nla_put_string(message, IPVS_SVC_ATTR_SCHED_NAME, settings->scheduler.c_str()),
                 "an IPVS request");
    put<uint32_t>(message, IPVS_SVC_ATTR_TIMEOUT, 0);
    put<uint32_t>(message, IPVS_SVC_ATTR_NETMASK, UINT32_MAX);
  }
  nla_nest_end(message, nest);
}

void put_server(nl_msg* message, const RealServer& server, uint32_t weight) {
  nlattr* const nest = net::checked(nla_nest_start(message, IPVS_CMD_ATTR_DEST));
  put_address(message, IPVS_DEST_ATTR_ADDR, server.address);
  put(message, IPVS_DEST_ATTR_PORT, htons(server.port));
  put<uint32_t>(message, IPVS_DEST_ATTR_FWD_METHOD, IP_VS_CONN_F_MASQ);
  put(message, IPVS_DEST_ATTR_WEIGHT, weight);
  put<uint32_t>(message, IPVS_DEST_ATTR_U_THRESH, 0);
  put<uint32_t>(message, IPVS_DEST_ATTR_L_THRESH, 0);
  nla_nest_end(message, nest);
}

// A libnl callback that only collects the replies. Parsing here could throw through C code.
int keep_reply(nl_msg* reply, void* replies) noexcept {
  try {
    static_cast<std::vector<Message>*>(replies)->emplace_back(reply);
  } catch (const std::bad_alloc&) {
    return -NLE_NOMEM;
  }
  nlmsg_get(reply);
  return NL_OK;
}

}  // namespace

Ipvs::Ipvs() : socket_(net::checked(nl_socket_alloc()), nl_socket_free) {
  net::require(genl_connect(socket_.get()), "generic netlink");
  family_ = genl_ctrl_resolve(socket_.get(), IPVS_GENL_NAME);
  if (net::absent(family_)) {
    throw sdk::Failure(SKEP_E_PRECONDITION, "the kernel has no IPVS (try `modprobe ip_vs`)");
  }
  net::require(family_, "looking for IPVS");
  request(IPVS_CMD_GET_INFO, "use it", [](nl_msg*) {});
}

void Ipvs::request(uint8_t command, const std::string& action, const Fill& fill,
                   const Visit& visit) {
  const Message message(net::checked(nlmsg_alloc()));
  net::checked(genlmsg_put(message.get(), NL_AUTO_PORT, NL_AUTO_SEQ, family_, 0,
                           visit ? NLM_F_DUMP : 0, command, IPVS_GENL_VERSION));
  fill(message.get());
  std::vector<Message> replies;
  nl_socket_modify_cb(socket_.get(), NL_CB_VALID, NL_CB_CUSTOM, keep_reply, &replies);
  net::require(nl_send_auto(socket_.get(), message.get()), "IPVS: can't ", action);
  net::require(nl_recvmsgs_default(socket_.get()), "IPVS: can't ", action);
  if (!visit) {
    // This request isn't a dump. If it got a reply, the kernel's ACK follows and must be read too.
    if (!replies.empty()) net::require(nl_wait_for_ack(socket_.get()), "IPVS: can't ", action);
    return;
  }
  for (const Message& reply : replies) visit(nlmsg_attrdata(nlmsg_hdr(reply.get()), GENL_HDRLEN));
}

Table Ipvs::read() {
  Table table;
  const auto add = [&](nlattr* entry) {
    if (get<uint16_t>(entry, IPVS_SVC_ATTR_AF) != AF_INET) return;
    const Frontend frontend = {get<uint32_t>(entry, IPVS_SVC_ATTR_FWMARK),
                               get<uint16_t>(entry, IPVS_SVC_ATTR_PROTOCOL),
                               ntohl(get<uint32_t>(entry, IPVS_SVC_ATTR_ADDR)),
                               ntohs(get<uint16_t>(entry, IPVS_SVC_ATTR_PORT))};
    using Name = std::array<char, IP_VS_SCHEDNAME_MAXLEN + 1>;
    table[frontend] = {get<Name>(entry, IPVS_SVC_ATTR_SCHED_NAME).data(),
                       get<uint32_t>(entry, IPVS_SVC_ATTR_TIMEOUT),
                       read_servers(frontend, IPVS_DEST_ATTR_WEIGHT)};
  };
  const auto all = [](nl_msg*) {};
  request(IPVS_CMD_GET_SERVICE, "list the services", all, add);
  return table;
}

std::map<RealServer, uint32_t> Ipvs::connections(const Frontend& frontend) {
  return read_servers(frontend, IPVS_DEST_ATTR_ACTIVE_CONNS);
}

std::map<RealServer, uint32_t> Ipvs::read_servers(const Frontend& frontend, int attribute) {
  std::map<RealServer, uint32_t> values;
  const auto name = [&](nl_msg* message) { put_service(message, frontend); };
  request(IPVS_CMD_GET_DEST, "list the real servers", name, [&](nlattr* entry) {
    const RealServer server = {ntohl(get<uint32_t>(entry, IPVS_DEST_ATTR_ADDR)),
                               ntohs(get<uint16_t>(entry, IPVS_DEST_ATTR_PORT))};
    const bool wrong = attribute == IPVS_DEST_ATTR_WEIGHT &&
                       get<uint32_t>(entry, IPVS_DEST_ATTR_FWD_METHOD) != IP_VS_CONN_F_MASQ;
    values[server] = wrong ? kWrongMethod : get<uint32_t>(entry, attribute);
  });
  return values;
}

void Ipvs::change(const Table& before, const Table& after) {
  for (const auto& entry : after) {
    const auto known = before.find(entry.first);
    change_service(entry.first, known == before.end() ? VirtualService() : known->second,
                   entry.second);
  }
  for (const auto& entry : before) {
    if (after.contains(entry.first)) continue;
    request(IPVS_CMD_DEL_SERVICE, "remove a service",
            [&](nl_msg* message) { put_service(message, entry.first); });
  }
}

void Ipvs::change_service(const Frontend& frontend, const VirtualService& before,
                          const VirtualService& after) {
  if (before.scheduler != after.scheduler || before.persistence_s != after.persistence_s) {
    request(before.scheduler.empty() ? IPVS_CMD_NEW_SERVICE : IPVS_CMD_SET_SERVICE,
            "set up a service with the scheduler " + after.scheduler,
            [&](nl_msg* message) { put_service(message, frontend, &after); });
  }
  const auto send = [&](uint8_t command, const RealServer& server, uint32_t weight) {
    request(command, "change a real server", [&](nl_msg* message) {
      put_service(message, frontend);
      put_server(message, server, weight);
    });
  };
  for (const auto& [server, weight] : after.weights) {
    if (!before.weights.contains(server)) {
      send(IPVS_CMD_NEW_DEST, server, weight);
    } else if (weight > before.weights.at(server)) {
      send(IPVS_CMD_SET_DEST, server, weight);
    }
  }
  for (const auto& [server, weight] : before.weights) {
    if (!after.weights.contains(server)) {
      send(IPVS_CMD_DEL_DEST, server, 0);
    } else if (after.weights.at(server) < weight) {
      send(IPVS_CMD_SET_DEST, server, after.weights.at(server));
    }
  }
}

void Ipvs::set_idle_limits(IdleLimits limits) {
  request(IPVS_CMD_SET_CONFIG, "set the time-outs", [&](nl_msg* message) {
    put(message, IPVS_CMD_ATTR_TIMEOUT_TCP, limits.tcp_s);
    put(message, IPVS_CMD_ATTR_TIMEOUT_UDP, limits.udp_s);
  });
}

// Counts the IPVS flows to `servers`. Reads /proc, because netlink doesn't list flows.
int64_t count_flows(const std::set<RealServer>& servers) {
  std::ifstream flows("/proc/thread-self/net/ip_vs_conn");
  if (!flows) throw sdk::Failure(SKEP_E_INTERNAL, "IPVS: can't list the flows");
  int64_t count = 0;
  for (std::string line; std::getline(flows, line);) {
    RealServer to;
    // The columns: protocol, then address and port of client, virtual service and real server.
    if (std::sscanf(line.c_str(), "%*s %*x %*x %*x %*x %x %hx", &to.address, &to.port) != 2)
      continue;
    count += servers.contains(to) || servers.contains({to.address});
  }
  return count;
}

}  // namespace skep::lb_ipvs
