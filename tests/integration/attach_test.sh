#!/usr/bin/env bash
# Attach and copy, with the stock docker client and with `skep run`. attach.py has the hostile cases.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/lib.sh"
type -P docker >/dev/null || skip "docker is not installed"
playground_up --nodes 1 >/dev/null
eval "$(playground env 1)"
image=busybox:1.28.3
scratch=$(mktemp -d)
quiet() { docker "$@" >/dev/null; }

for program in docker "$SKEP"; do
  expect 'out err 7' eval 'echo $("$program" run --rm $image sh -c "echo out; exit 7"; code=$?
    "$program" run --rm $image sh -c "echo err >&2" 2>&1 >/dev/null; echo $code)'
  expect 3000000 eval 'head -c 3000000 /dev/zero | "$program" run --rm -i -u 1 $image cat /dev/stdin | wc -c'
  expect 127 eval '"$program" run --rm -i $image no-such-program </dev/null 2>/dev/null || echo $?'
done
expect $'a /tmp 1\r' "$SKEP" run --rm -t -e A=a -w /tmp -v /data --entrypoint sh $image -c 'echo $A $PWD $(grep -c " /data " /proc/mounts)'

# The input outlives skepd.
quiet run -d -i --name reader $image sh -c 'read a; echo $a; read b; echo $b'
quiet attach reader <<<one 2>/dev/null & # the client waits for the container's exit
wait_until 10 expect one docker logs reader
playground kill 1
playground start 1 >/dev/null
quiet attach reader <<<two
expect 0 docker wait reader
expect $'one\ntwo' docker logs reader

# Into a container that has never run, as testcontainers does; then out of it, running and stopped.
mkdir -p "$scratch/in/sub"
echo text >"$scratch/in/sub/ü"
ln -s sub/ü "$scratch/in/link"
quiet create --name box --stop-timeout 0 -v kept:/data -v kept:/frozen:ro $image sleep 600
for place in /data /tmp; do quiet cp "$scratch/in" box:$place; done
expect_match 'Read-only file system' docker cp "$scratch/in" box:/frozen
expect_match 'it is a mount point' docker cp "$scratch/in/sub/ü" box:/etc/hosts
quiet start box
expect $'text\ntext' docker exec box cat /data/in/link /tmp/in/link
for step in stop start; do
  quiet $step box
  quiet cp box:/data/in/. "$scratch/$step"
  expect '' diff -r --no-dereference "$scratch/in" "$scratch/$step"
  expect text eval 'docker cp -L box:/tmp/in/link - | tar -xO'
done
expect_match 'Could not find the file /none in container' docker cp box:/none "$scratch"

python3 "$tree/tests/integration/attach.py" "${DOCKER_HOST#unix://}" $image
quiet rm -f box reader
quiet volume rm kept
rm -r "${scratch:?}"
no_helpers() { ! on 1 pgrep 'skep-(log|copy)'; }
wait_until 10 no_helpers
echo "attach and cp: ok"
