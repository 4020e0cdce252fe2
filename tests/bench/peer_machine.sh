#!/usr/bin/env bash
# peer_machine.sh FOLDER HOSTNAME ADDRESS: a machine for another orchestrator, on the switch of the playground that is up.
#
# It runs FOLDER/boot. A playground's node won't do, because each kubelet needs a whole tree of cgroups. The machine has no
# route beyond that switch, whose port for it is named after FOLDER. It loses its power when this process is killed.
# SPDX-License-Identifier: Apache-2.0
set -euo pipefail
folder=$1 port=${1##*/}

if [[ -z ${4:-} ]]; then
  # isolated.sh covers /run, so the switch's namespace is passed on as a descriptor.
  exec 7</run/netns/skep-net
  exec unshare --net --mount --uts --ipc --pid --mount-proc --kill-child \
    bash "$(dirname "$0")/../support/isolated.sh" --join "$folder/$port-$$" bash "$0" "$@" within
fi

hostname "$2"
ip link add eth0 type veth peer name "$port" netns /proc/self/fd/7
nsenter --net=/proc/self/fd/7 ip link set "$port" up master skep-br0
ip address add "$3/24" dev eth0
ip link set eth0 up

# A new sysfs shows this machine's own interfaces.
mkdir /run/sysfs
mount -t sysfs sysfs /run/sysfs
mount --rbind /sys/fs/cgroup /run/sysfs/fs/cgroup
mount --rbind /run/sysfs /sys

# Each file and each empty folder below FOLDER/root covers the one that the real machine has at that path.
cd "$folder/root"
find . -type f -o -type d -empty | while read -r path; do mount --bind "$path" "/$path"; done
mount --make-rshared /
cd "$folder"
bash boot 7<&-
