#!/usr/bin/env bash
# in_user_namespace.sh COMMAND...: lets an ordinary user run a suite that mounts folders and makes network links.
#
# Where the system forbids user namespaces, the command runs as it is, and the cases that need root are skipped.
# SPDX-License-Identifier: Apache-2.0
enter=(unshare --map-root-user --net --mount)
if ((EUID != 0)) && "${enter[@]}" true 2>/dev/null; then exec "${enter[@]}" "$@"; fi
exec "$@"
