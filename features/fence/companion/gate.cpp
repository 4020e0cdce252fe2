// A lease has two ends. The set's timeout holds if the wall clock is set back. The date holds if the machine is suspended,
// or if this process stalls before its call.
// SPDX-License-Identifier: Apache-2.0
#include "features/fence/companion/gate.hpp"

#include <fmt/format.h>
#include <nftables/libnftables.h>

#include "daemon/base/clock.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/files.hpp"
#include "sdk/os/linux/namespaces.hpp"

namespace skep::fence {
namespace {

constexpr const char* kOwnNamespace = "/proc/self/ns/net";

constexpr std::string_view kInstall = R"(
add table inet {0}
add set inet {0} lease {{ type nf_proto; flags timeout; }}
add chain inet {0} open
add chain inet {0} input {{ type filter hook input priority -310; policy drop; }}
add chain inet {0} output {{ type filter hook output priority -310; policy drop; }}
flush chain inet {0} input
flush chain inet {0} output
add rule inet {0} input iif 1 accept
add rule inet {0} input jump open
add rule inet {0} output oif 1 accept
add rule inet {0} output jump open
)";

constexpr std::string_view kRenew = R"(
flush set inet {0} lease
add element inet {0} lease {{ ipv4 timeout {1}ms, ipv6 timeout {1}ms }}
flush chain inet {0} open
add rule inet {0} open meta time < {2} meta nfproto @lease accept
)";

// A timeout that rounds to zero would mean for ever.
constexpr std::chrono::milliseconds kRestMin{50};

}  // namespace

Gate::Gate(model::FenceId fence, std::string path)
    : table_("skep-gate-" + fence.str()),
      path_(std::move(path)),
      context_(nullptr, &nft_ctx_free) {}

bool Gate::has_namespace() const {
  return os::is_namespace(path_) && os::file_identity(path_) != os::file_identity(kOwnNamespace);
}

// The context stays, because closing its socket takes far longer than a renewal.
Status Gate::enter() {
  const std::string identity = os::file_identity(path_);
  if (context_ && identity == identity_) return {};
  const Descriptor own(open(kOwnNamespace, O_RDONLY | O_CLOEXEC));
  if (!own) return fail_errno("opening the node's network namespace");
  SKEP_TRY(os::enter_namespace(path_));
  context_.reset(nft_ctx_new(NFT_CTX_DEFAULT));
  const bool has_returned = os::enter_namespace(own.get()).has_value();
  SKEP_ASSERT(has_returned, "the next gate must not be made in this namespace");
  if (!context_) return fail(ErrorKind::internal, "nftables can't be used");
  nft_ctx_buffer_error(context_.get());
  identity_ = identity;
  is_installed_ = false;
  return {};
}

Status Gate::run(const std::string& commands) {
  is_installed_ = nft_run_cmd_from_buffer(context_.get(), commands.c_str()) == 0;
  if (is_installed_) return {};
  const std::string reason = nft_ctx_get_error_buffer(context_.get());
  return fail(ErrorKind::internal,
              "nftables refuses a container's gate: " + reason.substr(0, reason.find('\n')));
}

Status Gate::keep(model::Nanoseconds rest) {
  const model::WallTime end = base::wall_now() + rest;
  SKEP_TRY(enter());
  std::string commands = is_installed_ ? "" : fmt::format(kInstall, table_);
  if (rest >= kRestMin)
    commands += fmt::format(kRenew, table_, rest / std::chrono::milliseconds(1),
                            end.unix_ns / 1'000'000'000 + 1);
  return commands.empty() ? Status() : run(commands);
}

Status Gate::remove() {
  SKEP_TRY(enter());
  return run(fmt::format("add table inet {0}\ndelete table inet {0}\n", table_));
}

}  // namespace skep::fence
