#!/usr/bin/env bash
# with_containerd2.sh COMMAND...: runs a test whose nodes find the containerd 2 that ./dev has fetched.
#
# The command gets its own mount namespace; the machine stays as it is.
# The exit status is the command's, or 77 if that containerd is missing.
# SPDX-License-Identifier: Apache-2.0
set -euo pipefail
((EUID == 0)) || { echo "SKIP: it needs root" && exit 77; }
[[ $1 == --inside ]] || exec unshare --mount bash "$0" --inside "$@"
folder=$(realpath -m "$(dirname "$0")/../../out/containerd2/path")
[[ -x $folder/containerd ]] || { echo "MISSING: $folder/containerd" && exit 77; }
mount -t overlay -o "lowerdir=$folder:/usr/local/sbin" containerd /usr/local/sbin
PATH=/usr/local/sbin:$PATH exec "${@:2}"
