#!/usr/bin/env bash
# tests/support/isolated.sh ends with its command's status, also if the command leaves a frozen process behind.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../support/nodes/lib.sh"
[[ -w /sys/fs/cgroup/freezer/cgroup.procs ]] || skip "needs root and cgroups v1"
status=0
timeout 60 "$tree/tests/support/isolated.sh" bash -ec 'cd /sys/fs/cgroup/freezer; mkdir left; sleep 600 &
  echo $! >left/cgroup.procs; echo FROZEN >left/freezer.state; exit 7' || status=$?
expect 7 echo $status
