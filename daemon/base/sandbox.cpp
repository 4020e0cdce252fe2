// Drops root and installs a seccomp filter. The filter is a list of rules, each of which allows one
// call. Any other call is refused.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/base/sandbox.hpp"

#include <fcntl.h>
#include <grp.h>
#include <linux/audit.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cerrno>
#include <cstddef>
#include <vector>

#include "lib/os_error.hpp"

namespace skep::base {
namespace {

#ifdef __aarch64__
constexpr uint32_t kArchitecture = AUDIT_ARCH_AARCH64;
#elif defined(__x86_64__)
constexpr uint32_t kArchitecture = AUDIT_ARCH_X86_64;
#endif

#ifdef SKEP_SANITIZED  // a sanitizer reads files, starts programs and traces its own process
constexpr uint32_t kOtherCalls = SECCOMP_RET_ALLOW;
#else
constexpr uint32_t kOtherCalls = SECCOMP_RET_ERRNO | EPERM;
#endif

// clang-format off
constexpr uint32_t kAllowedCalls[] = {
#ifdef SYS_poll
    SYS_poll, SYS_epoll_wait,
#endif
    SYS_ppoll, SYS_epoll_pwait, SYS_epoll_ctl, SYS_timerfd_settime, SYS_clock_gettime, SYS_futex,
    SYS_recvfrom, SYS_sendto, SYS_recvmsg, SYS_sendmsg, SYS_read, SYS_write, SYS_writev, SYS_close,
    SYS_accept, SYS_accept4, SYS_connect, SYS_bind, SYS_listen, SYS_shutdown, SYS_fstat,
    SYS_getsockname, SYS_getsockopt, SYS_setsockopt,
    SYS_brk, SYS_mmap, SYS_mremap, SYS_munmap, SYS_madvise, SYS_getrandom,
    SYS_restart_syscall, SYS_exit_group,
    SYS_rt_sigprocmask, SYS_getpid, SYS_gettid, SYS_tgkill};  // for abort()
// clang-format on

// A system call that is allowed only if the argument at index `argument` equals `value`.
struct NarrowCall {
  uint32_t number;
  size_t argument;
  uint32_t value;
};
constexpr NarrowCall kNarrowCalls[] = {
    {SYS_socket, 0, AF_INET},     {SYS_socket, 0, AF_INET6},    {SYS_ioctl, 1, FIONBIO},
    {SYS_fcntl, 1, F_GETFL},      {SYS_fcntl, 1, F_SETFL},       // newer Asio's way to FIONBIO
    {SYS_ioctl, 1, SIOCGIFFLAGS}, {SYS_ioctl, 1, SIOCGIFINDEX},  // for a server like fe80::1%eth0
};

sock_filter load_word(size_t offset) {
  return {BPF_LD | BPF_W | BPF_ABS, 0, 0, static_cast<uint32_t>(offset)};
}

sock_filter skip_unless(uint32_t value, uint8_t instructions) {
  return {BPF_JMP | BPF_JEQ | BPF_K, 0, instructions, value};
}

sock_filter verdict(uint32_t action) {
  return {BPF_RET | BPF_K, 0, 0, action};
}

std::vector<sock_filter> call_filter() {
  const sock_filter allow = verdict(SECCOMP_RET_ALLOW);
  const sock_filter number = load_word(offsetof(seccomp_data, nr));
  std::vector<sock_filter> code = {load_word(offsetof(seccomp_data, arch)),
                                   {BPF_JMP | BPF_JEQ | BPF_K, 1, 0, kArchitecture},
                                   verdict(SECCOMP_RET_KILL_PROCESS),
                                   number};
  for (const uint32_t call : kAllowedCalls) code.insert(code.end(), {skip_unless(call, 1), allow});
  for (const NarrowCall& call : kNarrowCalls) {
    // This system call is allowed only if one argument has a given value. Comparing the lower 32
    // bits is enough, because the kernel ignores the rest of that argument.
    const sock_filter argument =
        load_word(offsetof(seccomp_data, args) + call.argument * sizeof(uint64_t));
    code.insert(code.end(),
                {number, skip_unless(call.number, 3), argument, skip_unless(call.value, 1), allow});
  }
  code.push_back(verdict(kOtherCalls));
  return code;
}

}  // namespace

Status enter_sandbox(SandboxUser user) {
  const auto id = static_cast<uid_t>(user);
  std::vector<sock_filter> code = call_filter();
  const sock_fprog program{static_cast<unsigned short>(code.size()), code.data()};
  if (setgroups(0, nullptr) != 0 || setresgid(id, id, id) != 0 || setresuid(id, id, id) != 0 ||
      prctl(PR_SET_DUMPABLE, 0L, 0L, 0L, 0L) != 0 ||
      prctl(PR_SET_NO_NEW_PRIVS, 1L, 0L, 0L, 0L) != 0 ||
      prctl(PR_SET_SECCOMP, long{SECCOMP_MODE_FILTER}, &program, 0L, 0L) != 0) {
    return fail_errno("dropping its rights");
  }
  return {};
}

}  // namespace skep::base
