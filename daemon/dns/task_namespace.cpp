// setns(2), and the rules as text for libnftables.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/dns/task_namespace.hpp"

#include <fcntl.h>
#include <fmt/format.h>
#include <nftables/libnftables.h>
#include <sched.h>
#include <unistd.h>

#include <cerrno>

#include "daemon/dns/control.hpp"

namespace skep::dns {
namespace {

// Replies are matched by address alone, so those of a process that is being replaced still arrive.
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

// Requires: descriptor 0 is free. The result is a copy of the socket that libnftables opens there.
Result<RuleWriter> write_rules(const std::string& rules) {
  const std::unique_ptr<nft_ctx, void (*)(nft_ctx*)> context(nft_ctx_new(NFT_CTX_DEFAULT),
                                                             nft_ctx_free);
  if (!context) return fail(ErrorKind::internal, "nftables can't be used");
  nft_ctx_buffer_error(context.get());
  if (nft_run_cmd_from_buffer(context.get(), rules.c_str()) == 0) {
    return RuleWriter(fdopen(dup(STDIN_FILENO), "r"), fclose);
  }
  const std::string reason = nft_ctx_get_error_buffer(context.get());
  return fail(ErrorKind::internal, "redirecting port 53: " + reason.substr(0, reason.find('\n')));
}

}  // namespace

Status in_namespace(const std::string& path, const std::function<Status()>& work) {
  const int home = open("/proc/thread-self/ns/net", O_RDONLY | O_CLOEXEC);
  if (home < 0) return fail(system_failure("opening the node's network namespace", errno));
  const int target = open(path.c_str(), O_RDONLY | O_CLOEXEC);
  Status status;
  if (target < 0 || setns(target, CLONE_NEWNET) != 0) {
    status = fail(system_failure("entering " + path, errno));
  } else {
    status = work();
    const int returned = setns(home, CLONE_NEWNET);
    SKEP_ASSERT(returned == 0, "other tasks' queries must not leave through this namespace");
  }
  if (target >= 0) close(target);
  close(home);
  return status;
}

// libnftables waits with select(), and aborts on a descriptor from 1024 up. So its socket borrows
// the number of standard input.
Result<RuleWriter> redirect_to(ResolverPorts ports) {
  const int input = dup(STDIN_FILENO);
  if (input < 0) return fail(system_failure("redirecting port 53", errno));
  close(STDIN_FILENO);
  Result<RuleWriter> writer =
      write_rules(fmt::format(kRules, kResolverAddress, ports.udp, ports.tcp));
  dup2(input, STDIN_FILENO);
  close(input);
  return writer;
}

}  // namespace skep::dns
