#!/usr/bin/env bash
# Tests container I/O with skep and docker. An exec ends when its program exits, however much input is
# left, and a long log line isn't split.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/lib.sh"

shared_playground
at 1 service create -d --name talker busybox:1.28.3 \
  sh -c 'echo begin; head -c 40000 /dev/zero | tr "\0" x; echo; echo end; sleep 10000' >/dev/null
says_end() { [[ $(at 1 logs "$(at 1 ps -q -f name=talker)") == *end ]]; }
wait_until 20 says_end
container=$(at 1 ps -q -f name=talker)
eval "$(playground env 1)"

# with_much_input COMMAND...: runs it with far more input than it reads, keeping its output and exit code.
with_much_input() {
  yes | head -c 50000000 | timeout 10 "$@"
  return "${PIPESTATUS[2]}"
}
ends_with() {
  with_much_input "${@:2}" >/dev/null || { (($? == $1)) && return; }
  fail "\`${*:2}\` did not end with $1"
}

for program in "$SKEP" docker; do
  command -v "$program" >/dev/null || skip "docker is not installed; skep passed"
  expect y with_much_input "$program" exec -i "$container" head -n 1
  expect unread with_much_input "$program" exec -i "$container" echo unread
  ends_with 7 "$program" exec -i "$container" sh -c 'exit 7'
  ! "$program" exec -d "$container" /no/such 2>/dev/null || fail "a program that isn't there was started"
  expect 40001 bash -c "'$program' logs --tail 2 $container | head -n 1 | wc -c"
  expect 3 bash -c "'$program' logs -t $container | grep -o '20[0-9-]*T[0-9:.]*Z ' | wc -l"
done
echo "streams of containers: ok"
