#!/usr/bin/env bash
# with_crun.sh COMMAND...: runs a test or a benchmark whose nodes find the crun that ./dev has fetched, and so use it.
#
# The command gets its own mount namespace; the machine stays as it is. Put this script after isolated.sh, not before it.
# The exit status is the command's, or 77 if crun can't run here.
# SPDX-License-Identifier: Apache-2.0
set -euo pipefail
skip() { echo "SKIP: $1" && exit 77; }

((EUID == 0)) || skip "it needs root"
[[ $1 == --inside ]] || exec unshare --mount bash "$0" --inside "$@"
folder=$(realpath -m "$(dirname "$0")/../../out/crun/path")
[[ -x $folder/crun ]] || { echo "MISSING: $folder/crun" && exit 77; }
mount -t overlay -o "lowerdir=$folder:/usr/local/sbin" crun /usr/local/sbin

# crun refuses a machine with controllers in both versions of cgroups, so this hides those of version 2. Don't unmount
# that hierarchy instead: crun would write plain files into its mount point, which the whole machine shares.
controllers=/sys/fs/cgroup/unified/cgroup.controllers
[[ ! -e $controllers ]] || mount --bind /dev/null $controllers
SKEP_WITH_CRUN=1 PATH=/usr/local/sbin:$PATH exec "${@:2}"
