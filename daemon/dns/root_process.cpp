// The privileged child process of skep-dns, and the DNS server's calls to it. A request is the text
// "VERB NUMBER NUMBER NAMESPACE". An answer begins with "+" on success and "-" on error.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/dns/root_process.hpp"

#include <fmt/format.h>
#include <malloc.h>
#include <sys/prctl.h>
#include <sys/socket.h>

#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <optional>
#include <sstream>

#include "daemon/base/companion.hpp"
#include "daemon/dns/task_namespace.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/files.hpp"
#include "sdk/os/linux/namespaces.hpp"
#include "sdk/os/process.hpp"
#include "sdk/os/sockets.hpp"

namespace skep::dns {
namespace {

using RootVerb = RootProcess::Request::Verb;

// The privileged helper skep-dns-root truncates its replies to this size, so that each fits in one
// LinkMessage. What it normally returns, our nftables rules or resolv.conf, is far shorter.
constexpr size_t kAnswerBytesMax = 8192;

Status make_socket(uint16_t family, int type, base::LinkMessage& answer) {
  if (family != AF_INET && family != AF_INET6) return fail_errno("socket", EAFNOSUPPORT);
  answer.socket = Descriptor(socket(family, type | SOCK_CLOEXEC, 0));
  if (!answer.socket) return fail_errno("socket");
  return {};
}

Status redirect_and_read(ResolverPorts ports, base::LinkMessage& answer) {
  SKEP_TRY_ASSIGN(answer.socket, redirect_to(ports));
  malloc_trim(0);
  SKEP_TRY_ASSIGN(answer.text, read_rules(answer.socket));
  return {};
}

Status carry_out(const std::string& line, const std::filesystem::path& control,
                 base::LinkMessage& answer) {
  std::istringstream words(line);
  int verb = -1;
  uint16_t first = 0, second = 0;
  std::string name;
  words >> verb >> first >> second >> name;
  const std::string netns =
      control.parent_path() / "netns" / std::filesystem::path(name).filename();
  switch (static_cast<RootVerb>(verb)) {
    case RootVerb::resolv_conf:
      answer.text = os::read_or_empty("/etc/resolv.conf");
      return {};
    case RootVerb::control_identity:
      answer.text = os::file_identity(control);
      return {};
    case RootVerb::identity:
      answer.text = os::file_identity(netns);
      return {};
    case RootVerb::udp_socket:
      return in_namespace(netns, [&] { return make_socket(first, SOCK_DGRAM, answer); });
    case RootVerb::tcp_socket:
      return in_namespace(netns, [&] { return make_socket(first, SOCK_STREAM, answer); });
    case RootVerb::raise_loopback:
      return in_namespace(netns,
                          [] { return or_error(ErrorKind::internal, os::raise_loopback()); });
    case RootVerb::redirect:
      return in_namespace(netns, [&] { return redirect_and_read({first, second}, answer); });
    case RootVerb::rules:
      return in_namespace(netns, [&]() -> Status {
        SKEP_TRY_ASSIGN(answer.text, read_rules(Descriptor()));
        return {};
      });
  }
  return fail(ErrorKind::invalid, "unknown request");
}

// Waits for the next message between skep-dns and its privileged helper, skep-dns-root. Returns
// nullopt if their connection is closed. There is no time limit, because the helper may have to
// wait a long time for a kernel lock.
std::optional<base::LinkMessage> next_message(int link) {
  return base::receive_on_link(link, /*timeout_ms=*/-1);
}

void serve_as_root(int link, const std::filesystem::path& control) {
  prctl(PR_SET_NAME, "skep-dns-root");
  close(base::kCompanionListener);
  while (const std::optional<base::LinkMessage> request = next_message(link)) {
    base::LinkMessage answer;
    const Status done = carry_out(request->text, control, answer);
    const std::string text = done ? "+" + answer.text : "-" + done.error().message;
    if (!base::send_on_link(link, text.substr(0, kAnswerBytesMax), answer.socket.get())) break;
  }
}

}  // namespace

Result<RootProcess> RootProcess::start(const std::string& control_path) {
  SKEP_TRY_ASSIGN(os::SocketPair link, os::socket_pair(SOCK_SEQPACKET));
  const auto serve = [&] {
    link.ours.reset();
    serve_as_root(link.theirs.get(), control_path);
    return 0;
  };
  SKEP_TRY_ASSIGN(os::Child child, os::fork_child(serve));
  child.release();
  return RootProcess(std::move(link.ours));
}

Result<base::LinkMessage> RootProcess::ask(const Request& request) const {
  const std::string line =
      fmt::format("{} {} {} {}", static_cast<int>(request.verb), request.first, request.second,
                  request.netns.substr(request.netns.rfind('/') + 1));
  std::optional<base::LinkMessage> answer;
  if (base::send_on_link(link_.get(), line)) answer = next_message(link_.get());
  if (!answer) {
    std::fputs("skep-dns: its process skep-dns-root has ended\n", stderr);
    std::_Exit(1);
  }
  const bool failed = answer->text.starts_with('-');
  answer->text.erase(0, 1);
  if (failed) return fail(ErrorKind::internal, answer->text);
  return std::move(*answer);
}

std::string RootProcess::text(const Request& request) const {
  const Result<base::LinkMessage> answer = ask(request);
  return answer ? answer->text : std::string();
}

}  // namespace skep::dns
