# Shared by the walkthroughs and the other tests in bash: a playground that is always torn down, and assertions.
#
# A script sources this file, calls `playground_up`, asserts with `expect` and waits with `wait_until`. Nothing sleeps
# for a guessed time. The first failed assertion prints its line and exits; a trap always removes the playground. SKEP
# names the program (default: this tree's out/bin/skep), SKEP_PLAYGROUND_DIR the folder, and SKEP_PLAYGROUND_PREFIX the
# prefix of node names. tests/support/isolated.sh lets several run on one machine.
# SPDX-License-Identifier: Apache-2.0
set -euo pipefail

tree=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../.." && pwd)
PATH+=:$tree/out/docker-cli/usr/bin  # where `./dev test` unpacks the client if the machine has no current one
SKEP=${SKEP:-$tree/out/bin/skep}
SKEP_PLAYGROUND_DIR=${SKEP_PLAYGROUND_DIR:-/var/tmp/skep-test}
SKEP_PLAYGROUND_PREFIX=${SKEP_PLAYGROUND_PREFIX:-node}
export SKEP SKEP_PLAYGROUND_DIR SKEP_PLAYGROUND_PREFIX
export PYTHONPATH=$tree/tests/support/nodes PYTHONDONTWRITEBYTECODE=1

# Prints why the test can't run here, also from a step whose output is dropped. ctest treats 77 as "skipped".
skip() { echo "SKIP: $*" >&2; exit 77; }
# The same for something that ./dev installs or fetches. That fails CI.
missing() { echo "MISSING: $*" >&2; exit 77; }

# needs PROGRAM...: each is a name in PATH, or a path.
needs() {
  local program
  for program; do type -P "$program" >/dev/null || missing "$program"; done
}

fail() {
  # Report the script's line, whether it called fail directly or through a check below.
  local depth=1
  [[ ${FUNCNAME[1]} == main ]] || depth=2
  local where=${BASH_SOURCE[$depth]##*/}
  echo "FAIL: $where:${BASH_LINENO[$((depth - 1))]}: $*" >&2
  exit 1
}

# expect WANTED COMMAND...: the command's output is exactly WANTED, and it succeeds.
expect() {
  local wanted=$1 got
  shift
  got=$("$@") || fail "\`$*\` ended with $?, wanted \"$wanted\""
  [[ $got == "$wanted" ]] || fail "\`$*\` said \"$got\", wanted \"$wanted\""
}

# expect_match PATTERN COMMAND...: a line of the output, stderr included, matches the extended regex.
expect_match() {
  local pattern=$1 got
  shift
  got=$("$@" 2>&1) || true
  grep -Eq -- "$pattern" <<<"$got" || fail "\`$*\` said \"$got\", wanted a match of $pattern"
}

# refuses PATTERN COMMAND...: like expect_match, and the command must fail.
refuses() {
  local pattern=$1 got
  shift
  ! got=$("$@" 2>&1) || fail "\`$*\` succeeded: $got"
  grep -Eq -- "$pattern" <<<"$got" || fail "\`$*\` said \"$got\", wanted a match of $pattern"
}

# COMMAND | finds GREP_ARGUMENTS...: unlike `grep -q` it reads to the end, so the command can't die of SIGPIPE.
finds() { grep "$@" >/dev/null; }

# Only for outages of a fixed length. To wait for something, poll its state.
pause() { read -rt "$1" <> <(:) || true; }

# wait_until DEADLINE_S COMMAND...: retries until it succeeds; prints the last output on timeout.
wait_until() {
  local deadline=$((SECONDS + $1)) got
  shift
  until got=$("$@" 2>&1); do
    ((SECONDS < deadline)) || fail "\`$*\` not within its deadline; last: $got"
    pause 0.1
  done
}

playground() {
  "$SKEP" playground "$1" --dir "$SKEP_PLAYGROUND_DIR" "${@:2}"
}

# on NODE COMMAND...: inside the node (its network, mounts, processes).
on() {
  local node=$1
  shift
  # LeakSanitizer never ends in a process that has entered another PID namespace.
  ASAN_OPTIONS=${ASAN_OPTIONS:-}:detect_leaks=0 playground exec "$node" -- "$@"
}

# at NODE ARGUMENTS...: runs the skep CLI against that node's daemon.
at() {
  local node=$1
  shift
  DOCKER_HOST=$(playground env "$node" | sed 's/^export DOCKER_HOST=//') "$SKEP" "$@"
}

# web NODE-ADDRESS-AND-PATH: an HTTP GET from another machine on the nodes' network.
web() { ip netns exec skep-net curl -sS --max-time 3 "http://$1"; }

# After a failure, copies the nodes' logs to SKEP_KEEP_LOGS, if set. Copy errors are printed but don't change the test's
# result.
keep_logs() {
  local node
  [[ $1 != 0 && -n ${SKEP_KEEP_LOGS:-} ]] || return 0
  for node in "$SKEP_PLAYGROUND_DIR/$SKEP_PLAYGROUND_PREFIX"*/; do
    mkdir -p "$SKEP_KEEP_LOGS/$(basename "$node")"
    cp "$node"*.log "$SKEP_KEEP_LOGS/$(basename "$node")" || true
  done
}

# playground_up OPTIONS...: creates a fresh playground that is removed on any exit.
playground_up() {
  ((EUID == 0)) || skip "the playground needs root"
  trap 'keep_logs $?; rm -f "$SKEP_PLAYGROUND_DIR"/scratch.*; playground down >&2' EXIT  # scratch.* are the test's own
  playground down >/dev/null
  playground up --hostname-prefix "$SKEP_PLAYGROUND_PREFIX" "$@"
}

needs_ceph() {
  (: <>/dev/fuse && [[ -c /dev/loop-control ]]) 2>/dev/null || skip "Ceph's volumes need /dev/fuse and loop devices"
  needs ceph-mon ceph-osd rbd-fuse
}
