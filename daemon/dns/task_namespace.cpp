// Enters a task's namespace, and writes and reads the nftables rules that redirect its port 53.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/dns/task_namespace.hpp"

#include <fcntl.h>
#include <fmt/format.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netlink.h>
#include <net/if.h>
#include <nftables/libnftables.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <memory>

#include "daemon/dns/control.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/files.hpp"
#include "sdk/os/linux/namespaces.hpp"

namespace skep::dns {
namespace {

// The nftables rules that redirect port 53 of the resolver's address {0} to its real UDP port {1}
// and TCP port {2}. Every reply from {0} gets source port 53, even if it comes from a port other
// than {1} or {2}. So while skep-dns is being replaced, the old process's replies still reach the
// task.
constexpr std::string_view kRules = R"(
add table ip skep-dns
add chain ip skep-dns output {{ type filter hook output priority raw; }}
flush chain ip skep-dns output
add rule ip skep-dns output ip daddr != 127.0.0.0/8 ip saddr != {0} accept
add rule ip skep-dns output ip daddr {0} udp dport 53 udp dport set {1} accept
add rule ip skep-dns output ip daddr {0} tcp dport 53 tcp dport set {2} accept
add rule ip skep-dns output ip saddr {0} udp sport set 53
add rule ip skep-dns output ip saddr {0} tcp sport set 53
)";

// Applies `rules` and returns a dup() of the netlink socket that libnftables opened for that.
// Requires: descriptor 0 is free. libnftables doesn't expose its socket, so this function relies on
// the socket getting the lowest free number.
Result<RuleWriter> write_rules(const std::string& rules) {
  const std::unique_ptr<nft_ctx, void (*)(nft_ctx*)> context(nft_ctx_new(NFT_CTX_DEFAULT),
                                                             nft_ctx_free);
  if (!context) return fail(ErrorKind::internal, "nftables can't be used");
  nft_ctx_buffer_error(context.get());
  if (nft_run_cmd_from_buffer(context.get(), rules.c_str()) == 0)
    return RuleWriter(dup(STDIN_FILENO));
  const std::string reason = nft_ctx_get_error_buffer(context.get());
  return fail(ErrorKind::internal, "redirecting port 53: " + reason.substr(0, reason.find('\n')));
}

// Reads our nftables rules with one raw netlink request. This must be fast, because each periodic
// network audit does it for every task. libnftables is slower: it would also build a context, fetch
// tables, chains and sets, and print them.
Result<std::string> dump_rules(int netlink) {
  constexpr uint16_t kNftables = NFNL_SUBSYS_NFTABLES << 8;
  struct {
    nlmsghdr header{.nlmsg_type = kNftables | NFT_MSG_GETRULE,
                    .nlmsg_flags = NLM_F_REQUEST | NLM_F_DUMP};
    nfgenmsg family{.nfgen_family = AF_INET};
    nlattr table{NLA_HDRLEN + sizeof "skep-dns", NFTA_RULE_TABLE};
    char table_name[12] = "skep-dns";
    nlattr chain{NLA_HDRLEN + sizeof "output", NFTA_RULE_CHAIN};
    char chain_name[8] = "output";
  } request;
  request.header.nlmsg_len = sizeof request;
  if (send(netlink, &request, sizeof request, 0) < 0) return fail_errno("nftables");
  std::string rules;
  alignas(nlmsghdr) char buffer[8192];
  // Stop reading after one buffer of data. Our rules fit in one buffer, so a longer chain is
  // already known to differ from what we installed.
  while (rules.size() < sizeof buffer) {
    ssize_t size = recv(netlink, buffer, sizeof buffer, MSG_DONTWAIT);
    if (size < 0) return fail_errno("reading the rules");
    auto* message = reinterpret_cast<nlmsghdr*>(buffer);
    for (; NLMSG_OK(message, size); message = NLMSG_NEXT(message, size)) {
      if (message->nlmsg_type == NLMSG_DONE) return rules;
      if (message->nlmsg_type != (kNftables | NFT_MSG_NEWRULE)) continue;
      // Leave out the netlink headers. The caller compares these bytes with an earlier copy to see
      // whether our rules were altered. The headers would cause false alarms: they hold the
      // nftables generation id, which changes even when the task edits only its own tables.
      const std::string_view bytes(reinterpret_cast<char*>(message), message->nlmsg_len);
      rules += bytes.substr(NLMSG_SPACE(sizeof(nfgenmsg)));
    }
  }
  return rules;
}

}  // namespace

Status in_namespace(const std::string& path, const std::function<Status()>& work) {
  // For a task on the host network, `path` is the node's own namespace. Refuse that: a socket that
  // root created there could inject packets into the overlays' tunnels.
  if (os::file_identity(path) == os::file_identity("/proc/thread-self/ns/net"))
    return fail(ErrorKind::denied, path + " is the node's network namespace");
  const Descriptor own(open("/proc/thread-self/ns/net", O_RDONLY | O_CLOEXEC));
  if (!own) return fail_errno("opening the node's network namespace");
  SKEP_TRY(os::enter_namespace(path));
  const Status status = work();
  const bool returned = os::enter_namespace(own.get()).has_value();
  SKEP_ASSERT(returned, "other tasks' queries must not leave through this namespace");
  return status;
}

// Installs the nftables rules that redirect port 53 to the resolver's `ports`, and returns the
// netlink socket that wrote them. libnftables doesn't expose that socket. So standard input is
// closed for a moment, and the socket gets the known descriptor 0.
Result<RuleWriter> redirect_to(ResolverPorts ports) {
  const int input = dup(STDIN_FILENO);
  if (input < 0) return fail_errno("redirecting port 53");
  close(STDIN_FILENO);
  Result<RuleWriter> writer =
      write_rules(fmt::format(kRules, kResolverAddress, ports.udp, ports.tcp));
  dup2(input, STDIN_FILENO);
  close(input);
  return writer;
}

Result<std::string> read_rules(const RuleWriter& writer) {
  if (writer) return dump_rules(writer.get());
  const Descriptor netlink(socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_NETFILTER));
  return netlink ? dump_rules(netlink.get()) : fail_errno("reading the rules");
}

bool loopback_is_up(int socket) {
  ifreq request{.ifr_ifrn = {"lo"}};
  return ioctl(socket, SIOCGIFFLAGS, &request) == 0 && (request.ifr_flags & IFF_UP) != 0;
}

}  // namespace skep::dns
