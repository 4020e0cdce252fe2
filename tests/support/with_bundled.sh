#!/usr/bin/env bash
# with_bundled.sh COMMAND...: runs a test whose nodes find the archive's programs, which `./dev --bundled` has put in out/bundled.
#
# They take the place of /usr/local/sbin, which begins every node's PATH. The command gets its own mount namespace; the
# machine stays as it is. Needs root.
# SPDX-License-Identifier: Apache-2.0
set -euo pipefail
[[ $1 == --inside ]] || exec unshare --mount bash "$0" --inside "$@"
folder=$(realpath "$(dirname "$0")/../../out/bundled/lib/skep/bundled")
mount --bind "$folder" /usr/local/sbin

# The drivers look for these at fixed paths.
for program in "$folder"/tini-static "$folder"/cni/*; do
  for place in /usr/bin /opt/cni/bin /usr/lib/cni; do
    [[ ! -e $place/${program##*/} ]] || mount --bind "$program" "$place/${program##*/}"
  done
done
PATH=/usr/local/sbin:$PATH exec "${@:2}"
