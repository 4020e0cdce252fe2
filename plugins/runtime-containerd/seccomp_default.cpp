// The default seccomp profile: tables of the system calls that Docker allows containers to make.
// Any other call fails with EPERM, or with ENOSYS if it is newer than all that are listed.
//
// Unlike Docker's it leaves out the x32 ABI, which Debian's kernels disable: runc would compile the
// whole list once more for it at every start.
//
// It sets no flags. SECCOMP_FILTER_FLAG_SPEC_ALLOW keeps kernels before 5.16 from slowing filtered
// processes with speculation mitigations, but runc 1.1 refuses any flag, and runc 1.2 sets this one
// by itself if there is no list of flags.
// SPDX-License-Identifier: Apache-2.0
#include <sched.h>
#include <sys/personality.h>
#include <sys/socket.h>

#include <cerrno>
#include <sstream>

#include "runtime-containerd/seccomp.hpp"

namespace skep::containerd {

using sdk::json;

namespace {

constexpr const char* kAlwaysAllowed =
    // Opening, reading and writing files.
    "open openat openat2 creat close close_range dup dup2 dup3 fcntl fcntl64 flock ioctl read "
    "readv pread64 preadv preadv2 write writev pwrite64 pwritev pwritev2 lseek _llseek sendfile "
    "sendfile64 copy_file_range splice tee vmsplice pipe pipe2 truncate truncate64 ftruncate "
    "ftruncate64 fallocate fadvise64 fadvise64_64 readahead cachestat sync syncfs fsync fdatasync "
    "sync_file_range "
    // Directories and links.
    "getcwd chdir fchdir getdents getdents64 mkdir mkdirat rmdir mknod mknodat link linkat "
    "symlink symlinkat readlink readlinkat unlink unlinkat rename renameat renameat2 "
    "name_to_handle_at "
    // File metadata.
    "stat stat64 lstat lstat64 fstat fstat64 fstatat64 newfstatat statx statfs statfs64 fstatfs "
    "fstatfs64 statmount listmount access faccessat faccessat2 umask chmod fchmod fchmodat "
    "fchmodat2 chown chown32 lchown lchown32 fchown fchown32 fchownat utime utimes futimesat "
    "utimensat utimensat_time64 getxattr lgetxattr fgetxattr getxattrat setxattr lsetxattr "
    "fsetxattr setxattrat listxattr llistxattr flistxattr listxattrat removexattr lremovexattr "
    "fremovexattr removexattrat "
    // Events and asynchronous I/O, without io_uring.
    "select _newselect pselect6 pselect6_time64 poll ppoll ppoll_time64 epoll_create "
    "epoll_create1 epoll_ctl epoll_ctl_old epoll_wait epoll_wait_old epoll_pwait epoll_pwait2 "
    "eventfd eventfd2 inotify_init inotify_init1 inotify_add_watch inotify_rm_watch fanotify_mark "
    "io_setup io_destroy io_submit io_cancel io_getevents io_pgetevents io_pgetevents_time64 "
    // Memory.
    "brk mmap mmap2 munmap mremap mprotect mseal msync madvise mincore remap_file_pages mlock "
    "mlock2 mlockall munlock munlockall membarrier memfd_create memfd_secret map_shadow_stack "
    "pkey_alloc pkey_free pkey_mprotect process_mrelease "
    // Processes and threads.
    "fork vfork execve execveat exit exit_group wait4 waitid waitpid getpid getppid gettid "
    "getpgid setpgid getpgrp getsid setsid pidfd_open prctl rseq set_tid_address get_thread_area "
    "set_thread_area get_robust_list set_robust_list futex futex_time64 futex_wait futex_waitv "
    "futex_wake futex_requeue "
    // Debugging. ptrace is safe to allow: since Linux 4.8 it can't be used to bypass seccomp.
    "ptrace process_vm_readv process_vm_writev uretprobe "
    // Scheduling and resource limits.
    "sched_yield sched_getaffinity sched_setaffinity sched_getattr sched_setattr sched_getparam "
    "sched_setparam sched_getscheduler sched_setscheduler sched_get_priority_min "
    "sched_get_priority_max sched_rr_get_interval sched_rr_get_interval_time64 getpriority "
    "setpriority ioprio_get ioprio_set getrlimit ugetrlimit setrlimit prlimit64 getrusage times "
    // Credentials and self-confinement.
    "getuid getuid32 geteuid geteuid32 getresuid getresuid32 setuid setuid32 setreuid setreuid32 "
    "setresuid setresuid32 setfsuid setfsuid32 getgid getgid32 getegid getegid32 getresgid "
    "getresgid32 setgid setgid32 setregid setregid32 setresgid setresgid32 setfsgid setfsgid32 "
    "getgroups getgroups32 setgroups setgroups32 capget capset seccomp landlock_create_ruleset "
    "landlock_add_rule landlock_restrict_self "
    // Signals.
    "kill tkill tgkill pidfd_send_signal pause restart_syscall sigaltstack signalfd signalfd4 "
    "sigprocmask sigreturn rt_sigaction rt_sigpending rt_sigprocmask rt_sigreturn rt_sigsuspend "
    "rt_sigqueueinfo rt_tgsigqueueinfo rt_sigtimedwait rt_sigtimedwait_time64 "
    // Clocks and timers. Without CAP_SYS_TIME the adjusting calls can only read.
    "time gettimeofday clock_gettime clock_gettime64 clock_getres clock_getres_time64 adjtimex "
    "clock_adjtime clock_adjtime64 nanosleep clock_nanosleep clock_nanosleep_time64 alarm "
    "getitimer setitimer timer_create timer_delete timer_getoverrun timer_gettime timer_gettime64 "
    "timer_settime timer_settime64 timerfd_create timerfd_gettime timerfd_gettime64 "
    "timerfd_settime timerfd_settime64 "
    // Sockets.
    "socketcall socketpair bind listen accept accept4 connect shutdown getsockname getpeername "
    "getsockopt setsockopt send sendto sendmsg sendmmsg recv recvfrom recvmsg recvmmsg "
    "recvmmsg_time64 "
    // System V and POSIX IPC.
    "ipc msgget msgctl msgsnd msgrcv semget semctl semop semtimedop semtimedop_time64 shmget "
    "shmctl shmat shmdt mq_open mq_unlink mq_notify mq_getsetattr mq_timedsend "
    "mq_timedsend_time64 mq_timedreceive mq_timedreceive_time64 "
    // System information.
    "uname sysinfo getcpu getrandom ";

struct ConditionalCalls {
  const char* condition;
  const char* calls;
};

constexpr ConditionalCalls kAllowedByArchitecture[] = {
    {"amd64", "arch_prctl"},
    {"amd64 x86", "modify_ldt"},
    {"arm arm64", "set_tls cacheflush breakpoint arm_fadvise64_64 arm_sync_file_range"},
    {"arm arm64 ppc64le", "sync_file_range2"},
    {"ppc64le", "swapcontext"},
    {"riscv64", "riscv_flush_icache riscv_hwprobe"},
    {"s390x", "s390_runtime_instr s390_pci_mmio_read s390_pci_mmio_write"},
};

constexpr ConditionalCalls kAllowedByCapability[] = {
    {"CAP_BPF", "bpf"},
    {"CAP_DAC_READ_SEARCH", "open_by_handle_at"},
    {"CAP_PERFMON", "perf_event_open"},
    {"CAP_SYSLOG", "syslog"},
    {"CAP_SYS_ADMIN",
     "clone clone3 unshare setns sethostname setdomainname mount umount umount2 mount_setattr "
     "move_mount open_tree fsopen fsconfig fsmount fspick quotactl quotactl_fd fanotify_init bpf "
     "perf_event_open lookup_dcookie syslog lsm_list_modules lsm_get_self_attr lsm_set_self_attr"},
    {"CAP_SYS_BOOT", "reboot"},
    {"CAP_SYS_CHROOT", "chroot"},
    {"CAP_SYS_MODULE", "init_module finit_module delete_module"},
    {"CAP_SYS_NICE", "mbind get_mempolicy set_mempolicy set_mempolicy_home_node"},
    {"CAP_SYS_PACCT", "acct"},
    {"CAP_SYS_PTRACE", "kcmp pidfd_getfd process_madvise"},
    {"CAP_SYS_RAWIO", "ioperm iopl"},
    {"CAP_SYS_TIME", "stime settimeofday clock_settime clock_settime64"},
    {"CAP_SYS_TTY_CONFIG", "vhangup"},
};

// For each 64-bit architecture, the 32-bit architecture whose programs it can also run.
constexpr const char* kArchitectureMap = R"([
  {"architecture": "SCMP_ARCH_X86_64", "subArchitectures": ["SCMP_ARCH_X86"]},
  {"architecture": "SCMP_ARCH_AARCH64", "subArchitectures": ["SCMP_ARCH_ARM"]},
  {"architecture": "SCMP_ARCH_S390X", "subArchitectures": ["SCMP_ARCH_S390"]}])";

// The allowed socket families whose number is greater than AF_ALG's. AF_ALG and AF_VSOCK are denied
// because no namespace isolates them, and AF_XDP because it can have a checksum written anywhere in
// a packet. This must be an allow list. A "not equal" rule could be bypassed by setting the
// argument's upper 32 bits, which seccomp compares but the kernel ignores.
constexpr uint32_t kFamiliesAboveAlg[] = {AF_NFC, AF_KCM, AF_QIPCRTR, AF_SMC, AF_MCTP};

constexpr uint32_t kQueryPersonality = 0xffffffff;
constexpr uint32_t kPersonalities[] = {PER_LINUX, PER_LINUX32, UNAME26,
                                       uint32_t{UNAME26} | PER_LINUX32, kQueryPersonality};

constexpr uint32_t kNamespaceFlags = CLONE_NEWCGROUP | CLONE_NEWIPC | CLONE_NEWNET | CLONE_NEWNS |
                                     CLONE_NEWPID | CLONE_NEWUSER | CLONE_NEWUTS;

json word_list(const char* text) {
  json list = json::array();
  std::istringstream words(text);
  for (std::string word; words >> word;) list.push_back(word);
  return list;
}

json allow_calls(const char* calls) {
  return {{"names", word_list(calls)}, {"action", "SCMP_ACT_ALLOW"}};
}

json allow_by_argument(const char* call, int index, const char* comparison, uint32_t value) {
  json rule = allow_calls(call);
  rule["args"][0] = {{"index", index}, {"op", comparison}, {"value", value}};
  return rule;
}

// Without CAP_SYS_ADMIN a container can create processes, but no namespaces.
void add_clone_rules(json& rules) {
  json flags_first = allow_by_argument("clone", 0, "SCMP_CMP_MASKED_EQ", kNamespaceFlags);
  flags_first["excludes"]["arches"] = word_list("s390x");
  json flags_second = allow_by_argument("clone", 1, "SCMP_CMP_MASKED_EQ", kNamespaceFlags);
  flags_second["includes"]["arches"] = word_list("s390x");
  // A filter can't read clone3's flags, which are in memory. ENOSYS makes libc fall back to clone.
  const json clone3 = {
      {"names", word_list("clone3")}, {"action", "SCMP_ACT_ERRNO"}, {"errnoRet", ENOSYS}};
  for (const json& rule : {flags_first, flags_second, clone3}) {
    rules.emplace_back(rule)["excludes"]["caps"] = word_list("CAP_SYS_ADMIN");
  }
}

}  // namespace

json default_seccomp_profile() {
  json rules = json::array();
  rules.push_back(allow_calls(kAlwaysAllowed));
  for (const auto& [architectures, calls] : kAllowedByArchitecture) {
    rules.emplace_back(allow_calls(calls))["includes"]["arches"] = word_list(architectures);
  }
  for (const auto& [capability, calls] : kAllowedByCapability) {
    rules.emplace_back(allow_calls(calls))["includes"]["caps"] = word_list(capability);
  }
  rules.push_back(allow_by_argument("socket", 0, "SCMP_CMP_LT", AF_ALG));
  for (const uint32_t family : kFamiliesAboveAlg) {
    rules.push_back(allow_by_argument("socket", 0, "SCMP_CMP_EQ", family));
  }
  for (const uint32_t persona : kPersonalities) {
    rules.push_back(allow_by_argument("personality", 0, "SCMP_CMP_EQ", persona));
  }
  add_clone_rules(rules);
  return {{"defaultAction", "SCMP_ACT_ERRNO"},
          {"archMap", json::parse(kArchitectureMap)},
          {"syscalls", std::move(rules)}};
}

}  // namespace skep::containerd
