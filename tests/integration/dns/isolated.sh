#!/usr/bin/env bash
# Runs a program as process 1 of private namespaces, with an empty /run and a resolv.conf that names loopback.
# SPDX-License-Identifier: Apache-2.0
set -euo pipefail
((EUID == 0)) || { echo "SKIP: namespaces need root"; exit 77; }
(($$ == 1)) || exec unshare --mount --net --pid --mount-proc --kill-child bash "$0" "$@"
resolv=$(readlink -m /etc/resolv.conf)
mount -t tmpfs tmpfs /run
[[ $resolv != /run/* ]] || install -D /dev/null "$resolv"
echo "nameserver 127.0.0.53" >/run/test-resolv.conf
mount --bind /run/test-resolv.conf "$resolv"
ip link set lo up
exec "$@"
