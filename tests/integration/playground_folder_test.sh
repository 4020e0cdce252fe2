#!/usr/bin/env bash
# The playground refuses a folder in which another user could plant programs for root to run (issue 14), and takes one
# that a killed `up` has left.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/lib.sh"
((EUID == 0)) || skip "the playground needs root"

scratch=$(mktemp -d /var/tmp/skep-XXXX)
trap 'playground down &>/dev/null || true; rm -rf "$scratch"' EXIT
refused() {
  SKEP_PLAYGROUND_DIR=$scratch/$1
  expect_match "only root can change: $scratch/$2" playground up --no-skepd --nodes 1
}
install -d -o 65534 "$scratch/theirs"
install -d -m 775 "$scratch/group"
install -d -m 1777 "$scratch/sticky"
ln -s . "$scratch/link"

refused theirs 'theirs belongs to another user'
refused theirs/new 'theirs belongs to another user'
refused group/new 'group is writable'
refused sticky 'sticky is writable'
refused link/new 'link is a symbolic link'

# The other commands don't trust a playground that is planted there.
echo '{"net": "10.77.0", "hostname_prefix": "node", "nodes": 1}' >"$scratch/theirs/playground.json"
expect_match 'belongs to another user' "$SKEP" playground start 1 --dir "$scratch/theirs"

# Without Ceph's packages, nothing is made.
expect_match '--ceph needs the packages .*: there is no program ceph-mon' unshare --mount sh -c \
  'mount -t tmpfs none "$0" && cp /bin/sh "$0" && mount --bind "$0" /usr/bin && exec "$@"' "$scratch/group" \
  "$SKEP" playground up --ceph --dir "$scratch/ceph"
expect_failure test -e "$scratch/ceph"

# Regression: `up` was killed while it wrote its first file, and the folder was "not empty and not a playground".
SKEP_PLAYGROUND_DIR=$scratch/begun
killed_early() { mkdir "$SKEP_PLAYGROUND_DIR" && touch "$SKEP_PLAYGROUND_DIR/playground.json.new"; }
killed_early
playground down
expect_failure test -e "$SKEP_PLAYGROUND_DIR"
killed_early
# A child of the killed command still holds the lock.
exec {lock}>/run/skep-playground.lock
flock $lock
sleep 1 &
exec {lock}>&-
playground up --no-skepd --nodes 1 >/dev/null
echo "playground folder: ok"
