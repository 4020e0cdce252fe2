#!/usr/bin/env bash
# On a kernel with AppArmor, the default profile stops a container that has CAP_SYS_ADMIN from reaching the host.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../integration/lib.sh"
[[ -x /sbin/apparmor_parser ]] || skip "the package apparmor is not installed"
container() { at 1 ps -q -f "name=web.$1" | grep .; }
inside() { at 1 exec "$(container 1)" sh -c "$1"; }

playground_up --nodes 1 >/dev/null
on 1 mount -t securityfs securityfs /sys/kernel/security
at 1 service create --detach --name web --cap-add SYS_ADMIN httpd:2.4.34 >/dev/null
wait_until 60 container 1
expect 'skep-default (enforce)' inside 'sort -u /proc/1/attr/current /proc/self/attr/current'
expect '' inside 'wget -qO /page 127.0.0.1 && kill -0 1 && ls /proc/1/root/ >/dev/null && echo 1 >/proc/self/oom_score_adj'
expect_match 'ermission denied' inside 'mount -t tmpfs none /etc'
expect_match 'core_pattern: Permission denied' inside 'umount /proc/sys && echo x >/proc/sys/kernel/core_pattern'
# Seccomp can be passed by socketcall, so the profile alone must deny these families.
for family in 38 40 44; do  # AF_ALG, AF_VSOCK, AF_XDP
  expect_match 'Permission denied' on 1 aa-exec -p skep-default -- python3 -c \
    "import socket; socket.socket($family, socket.SOCK_SEQPACKET)"
done

# A profile that was unloaded is loaded again for the next container.
on 1 sh -c 'printf skep-default >/sys/kernel/security/apparmor/.remove'
at 1 service scale --detach web=2 >/dev/null
wait_until 60 container 2
expect 'skep-default (enforce)' at 1 exec "$(container 2)" cat /proc/1/attr/current
echo "apparmor: ok"
