#!/usr/bin/env bash
# Containers and their exec processes are confined as their service's Privileges say. Issue 14: they had no seccomp filter.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/lib.sh"
command -v jq >/dev/null || skip "jq is not installed"

# create NAME MEMBERS-OF-CONTAINER-SPEC
create() {
  jq -n "{Name: \"$1\", TaskTemplate: {ContainerSpec: {Image: \"httpd:2.4.34\", ${2-}}}}" |
    curl -sS --max-time 30 --unix-socket "$SKEP_PLAYGROUND_DIR/${SKEP_PLAYGROUND_PREFIX}1/skep.sock" --json @- \
      http://skep/v1.41/services/create
}
container() { at 1 ps -q -f "name=$1" | grep .; }
run() { expect_match '"ID"' create "$@" && wait_until 60 container "$1"; }
inside() { at 1 exec "$(container "$1")" "${@:2}"; }
# status NAME FIELD: of the main process and of an exec process.
status() { inside "$1" sed -n "s/^$2:\t//p" /proc/1/status /proc/self/status | xargs; }
custom() { echo "Seccomp: {Mode: \"custom\", Profile: ($1 | @base64)}"; }
inherited=$(sed -n 's/^Seccomp_filters:\t//p' /proc/self/status)

shared_playground

run plain
expect "$((inherited + 1)) $((inherited + 1))" status plain Seccomp_filters
expect '0 0' status plain NoNewPrivs
expect '00000000a80425fb 00000000a80425fb' status plain CapBnd  # as in Docker
expect_match 'not permitted' inside plain unshare -U true
expect_match 'ermission denied' inside plain mount -t tmpfs none /tmp
expect '' inside plain cat /proc/interrupts
for path in /proc/{acpi,kcore,keys,scsi,timer_list} /sys/firmware; do
  [[ ! -e $path ]] || expect_match " $path .* - (dev)?tmpfs " inside plain cat /proc/1/mountinfo
done
expect_match 'Read-only file system' inside plain sh -c 'echo 1 >/proc/sys/net/ipv4/ip_forward'
expect '' inside plain linux32 chroot / true

# A capability unlocks its system calls.
run admin 'CapabilityAdd: ["CAP_SYS_ADMIN"]'
expect '' inside admin unshare -u hostname other

run open 'Privileges: {Seccomp: {Mode: "unconfined"}, AppArmor: {Mode: "disabled"}}'
expect "$inherited $inherited" status open Seccomp_filters
expect_match 'seccomp=unconfined' at 1 inspect "$(container open)"
# ends_with NAME MACHINE-CODE: the exit status of a program for x86-64 that has only this code.
ends_with() {
  python3 -c 'import struct, sys
sys.stdout.buffer.write(struct.pack("<4s3B9x2HI3QI6H2I6Q", b"\x7fELF", 2, 1, 1, 2, 62, 1, 0x400078, 64, 0, 0, 64, 56, 1, 0, 0, 0,
                                    1, 5, 0, 0x400000, 0, 256, 256, 4096) + bytes.fromhex(sys.argv[1]).ljust(136))' "$2" |
    at 1 exec -i "$(container "$1")" sh -c 'cat >/program; chmod +x /program; (/program; echo $?) 2>/dev/null'
}
if [[ $(uname -m) == x86_64 ]]; then
  x32='b827000040 0f05 31ff b83c000000 0f05'  # getpid of the x32 ABI, then exit(0)
  expect 0 ends_with open "$x32"
  expect 159 ends_with plain "$x32"  # SIGSYS
  xdp='b829000000 bf2c000000 be03000000 31d2 0f05 f7d8 89c7 b83c000000 0f05'  # exit(-socket(AF_XDP, SOCK_RAW, 0))
  expect 1 ends_with plain "$xdp"  # EPERM
  i386='b801000000 bb07000000 cd80'  # exit(7), unless the kernel has no 32-bit calls
  expect "$(ends_with open "$i386")" ends_with plain "$i386"
fi
if on 1 test -x /sbin/apparmor_parser -a -e /sys/kernel/security/apparmor/profiles; then
  expect 'skep-default (enforce)' inside plain cat /proc/self/attr/current
  expect_match unconfined inside open cat /proc/1/attr/current
fi

strict="{NoNewPrivileges: true, $(custom '{defaultAction: "SCMP_ACT_ALLOW",
  syscalls: [{names: ["symlink", "symlinkat"], action: "SCMP_ACT_ERRNO"}]}')}"
run strict "Privileges: $strict"
expect '1 1' status strict NoNewPrivs
expect_match 'not permitted' inside strict ln -s a /b
at 1 service inspect strict | expect true jq ".[0].Spec.TaskTemplate.ContainerSpec.Privileges == $strict"

# Local users could run a container's /etc/hostname, which it had made a set-user-ID program, and so become root.
node=$SKEP_PLAYGROUND_DIR/${SKEP_PLAYGROUND_PREFIX}1
# Root lists the files, so that nobody needn't guess their names. Any right to one of them counts.
open_to_nobody() {
  on 1 find "$node"/{data,run} -xdev -mindepth 1 ! -type d ! -type l -print0 | on 1 setpriv --reuid 65534 --regid 65534 \
    --clear-groups xargs -0 sh -c 'for file; do [ ! -r "$file" -a ! -w "$file" -a ! -x "$file" ] || echo "$file"; done' -
}
run writer 'Mounts: [{Type: "volume", Source: "data", Target: "/data"}]'
inside writer sh -c 'touch /data/file && chmod 4777 /data/file /etc/hostname /etc/hosts /etc/resolv.conf'
chmod 755 "$node"  # like the parent of a real data folder
expect '' open_to_nobody
# Modes that are too open are corrected.
playground kill 1
on 1 chmod 755 "$node"/data/{,containers,containers/*,logs} "$node"/run/{,netns}
expect_match /hostname open_to_nobody
playground start 1 >/dev/null
expect '' open_to_nobody
expect '700 700' xargs < <(stat -c %a "$node"/data/{containers,logs})

run frozen 'ReadOnly: true'
for file in /etc/{hostname,hosts,resolv.conf}; do expect_match 'Read-only file system' inside frozen chmod 4777 "$file"; done

expect_match 'Profile: .*defaultAction' create bad "Privileges: {$(custom {})}"
expect_match 'Profile.* is required' create bad 'Privileges: {Seccomp: {Mode: "custom"}}'
expect_match 'needs the mode custom' create bad "Privileges: ($strict | del(.Seccomp.Mode))"
expect_match 'at most 64 KiB' create bad "Privileges: {$(custom '{defaultAction: ("x" * 70000)}')}"
expect_match 'not base64' create bad 'Privileges: {Seccomp: {Mode: "custom", Profile: "{}"}}'
echo "confinement: ok"
