#!/usr/bin/env bash
# The conformance kit over volume-rexray, with the real `rclone serve docker` behind it. Arguments go to the kit.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../../support/nodes/lib.sh"
((EUID == 0)) && [[ -c /dev/fuse ]] || skip "it needs root and /dev/fuse"
needs rclone
# In namespaces of its own, rclone and its mounts end with the script.
(($$ == 1)) || exec unshare --mount --pid --kill-child --mount-proc bash "$0" "$@"
mount -t tmpfs run /run

rclone serve docker --log-file /run/rclone.log --config /dev/null --base-dir /run/mounts --cache-dir /run/cache &
wait_until 30 test -S /run/docker/plugins/rclone.sock
cat >/run/profile.json <<'JSON'
{
  "config": {
    "name": "rclone",
    "options": {"remote": "/run/store/{volume}"},
    "allowed_options": ["vfs-cache-mode"]
  },
  "unready": {"config": {"name": "absent"}, "names": "absent.sock"},
  "volume": {
    "other_create": {"options": {"vfs-cache-mode": "full"}},
    "bad_option": {"name": "vfs-cache-mode", "value": "much"}
  },
  "skip": {"volume.restart.data-kept": "rclone keeps the data of a removed volume"}
}
JSON
"${SKEP%/*}/skep-plugin-test" "${SKEP%/*}/../lib/skep/plugins/volume-rexray.so" --profile /run/profile.json "$@"
