#!/usr/bin/env bash
# volume-rbd with the kernel's client: a volume grows while it is mounted, and a fence holds.
#
# Node b stays with rbd-fuse, because two nodes on one kernel would see each other's devices.
# SPDX-License-Identifier: Apache-2.0
modprobe -a fuse loop
source "$(dirname "$0")/../endurance/rbd_nodes.sh"
settings[a]='"client": "kernel"'

must b create disk
bring a disk
expect /dev/rbd0 findmnt -no SOURCE -T "$(data a disk)"
must b expand disk "\"capacity_bytes\": $((64 << 20))"
must a stage disk
(($(size_mib a disk) > 48)) || fail "the volume has $(size_mib a disk) MiB"
a_fenced_node_changes_nothing disk
bring a disk
expect "newer from b" content a disk
must a unstage disk
expect "" ls /sys/bus/rbd/devices
echo "rbd: ok"
