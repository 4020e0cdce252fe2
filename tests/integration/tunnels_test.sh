#!/usr/bin/env bash
# A manager that doesn't lead reaches a worker's container with the stock docker client: by every name, in both
# directions, past a stalled reader, and with a sentence once the worker is gone.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/lib.sh"
command -v docker >/dev/null || skip "needs docker"
playground_up >/dev/null
worker=${SKEP_PLAYGROUND_PREFIX}3
promote 2
at 1 service create -d --name db --constraint "node.hostname==$worker" busybox:1.28.3 \
  sh -c 'echo begun; exec sleep 10000' >/dev/null
eval "$(playground env 2)"
wait_until 30 docker exec db.1 true

task=$(docker service ps -q --no-trunc db)
id=$(docker inspect -f '{{.Id}}' db.1)
for name in "$id" "${id:0:12}" "$task" "db.1.$task"; do
  expect "${id:0:12}" docker exec "$name" hostname
done
expect "$id" docker inspect -f '{{.Status.ContainerStatus.ContainerID}}' "$task"
expect begun docker logs db.1
expect "" docker ps -q -f name=db
expect_match "db\.1\.$task +$worker" at 2 ps --all-nodes
expect_match "^$id" at 2 --node "$worker" ps -q --no-trunc
expect 3 at 2 --node "$worker" exec "$id" echo 3
expect_match "not a swarm manager" at 3 --node "$worker" ps
docker exec db.1 sh -c 'exit 7' || code=$?
expect 7 echo "${code:-0}"
expect_match "^/dev/" docker exec -t db.1 tty

# Far more than a window in each direction, and the output ends only after the input has.
data=$SKEP_PLAYGROUND_DIR/scratch.random
head -c 20000000 /dev/urandom >"$data"
docker exec -i db.1 cat <"$data" | cmp - "$data" || fail "the bytes changed on their way"
docker cp "$data" db.1:/copy
docker cp db.1:/copy "$data.back"
cmp "$data" "$data.back" || fail "a copied file changed on its way"
expect_match 'Could not find' docker cp db.1:/none "$data.none"
docker exec db.1 sh -c '{ head -c 600000 /dev/zero | tr "\0" x; echo; } >/proc/1/fd/1'
replay() { curl -sS -X POST --unix-socket "${DOCKER_HOST#unix://}" 'http://skep/containers/db.1/attach?logs=1&stdout=1'; }
wait_until 10 expect 600000 eval 'replay | tr -dc x | wc -c'

# A reader that stalls costs the manager little. When it vanishes, the worker drops the output and the program ends.
resident_kb() { awk '/^RssAnon/ {print $2}' "/proc/$(playground pids 2 | awk '$1 == "skepd" {print $NF}')/status"; }
before=$(resident_kb)
exec {stalled}< <(exec docker exec db.1 sh -c 'head -c 100000000 /dev/zero; touch /done')
reader=$!
head -c 1000000 <&"$stalled" >/dev/null
pause 2
expect_failure docker exec db.1 test -e /done
(($(resident_kb) - before < 2000)) || fail "the manager grew from $before to $(resident_kb) kB"
kill "$reader"
wait_until 20 docker exec db.1 test -e /done

# A backup that is cut off must not look complete.
docker exec db.1 sh -c 'touch /dumping; sleep 1000' 2>"$data" &
dump=$!
wait_until 10 docker exec db.1 test -e /dumping
playground kill 3
! wait "$dump" || fail "an exec that was cut off succeeded"
expect_match "node $worker: " cat "$data"
expect_match "node $worker: the node" docker logs db.1
expect "$task" docker inspect -f '{{.ID}}' "$task"
expect_match "^$worker isn't listed" at 2 ps --all-nodes
echo "tunnels: ok"
