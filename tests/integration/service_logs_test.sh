#!/usr/bin/env bash
# Logs and statistics of services on two nodes, at the manager, with the stock client and with skep. One node dies on the
# way. Numbers name public reports about Docker.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/lib.sh"
type -P docker >/dev/null || skip "there is no docker client"
playground_up --nodes 2 >/dev/null
eval "$(playground env 1)"
p=$SKEP_PLAYGROUND_PREFIX
followed=$SKEP_PLAYGROUND_DIR/scratch.followed

# create NAME NODE SCRIPT OPTIONS...
create() {
  docker service create -d --name "$1" --constraint "node.hostname$2" --restart-condition none --stop-signal SIGKILL \
    "${@:4}" busybox:1.28.3 sh -c "$3" >/dev/null 2>&1
}
logs() { timeout 20 docker service logs "$@"; }
words() { logs --raw "$@" | xargs; }
on_worker() { docker -H "unix://$SKEP_PLAYGROUND_DIR/${p}2/skep.sock" "$@"; }
# say COMMAND WORD: the task of `talk` on that command's node writes a line.
say() { "$1" exec "$("$1" ps -q --filter name=talk)" sh -c "echo $2 >/proc/1/fd/1"; }

create talk '!=x' 'exec sleep 600' --replicas 2 --replicas-max-per-node 1
create crash "==${p}2" 'echo starting; echo "no such file" >&2; exit 3'
create terminal "==${p}2" 'printf "no newline"' --tty --mode global
create busy "==${p}1" 'while :; do :; done' --limit-cpu 0.1 --limit-memory 64M
wait_until 60 expect 2/2 sh -c "docker service ls --filter name=talk --format '{{.Replicas}}' | cut -c1-3"

echo "== silent tasks (moby 38640); lines in order of time; tail, since, timestamps"
expect "" logs talk
say docker a && say on_worker b
between=$(date +%s.%N)
say docker c && say on_worker d
wait_until 10 expect "a b c d" words talk
expect "c d" words --tail 1 talk
expect "c d" words --since "$between" talk
expect_match "^20[-0-9T:.]{27}Z talk\.[12]\.[a-z0-9]{12}@${p}2    \| d$" logs --timestamps talk
for option in --timestamps --no-resolve --no-task-ids --no-trunc; do
  expect "$(logs $option talk)" at 1 service logs $option talk
done

echo "== ended tasks; following one ends (moby 36626)"
wait_until 30 expect_match '^Failed' docker service ps --format '{{.CurrentState}}' crash
task=$(docker service ps -q crash)
wait_until 10 expect_match '\| no such file$' logs "$task"
expect starting words --follow "$task"
expect_match '^  no such file$' at 1 service ps crash
wait_until 30 expect "no newline" logs --raw terminal
expect_match "^terminal\.0\.[a-z0-9]{12}@${p}2    \| no newline$" at 1 service logs terminal

echo "== top and stats"
wait_until 30 expect_match Running docker service ps busy
busy=$(docker ps -q --filter name=busy)
expect_match '^root +[0-9]+ .* sh -c while :; do :; done$' docker top "$busy"
for options in '-eo pid,comm' a '-ef --forest'; do expect 2 sh -c "docker top $busy $options | wc -l"; done
expect_match 'ps printed no column PID' docker top "$busy" --nonsense
wait_until 10 expect_match '^[1-9][0-9]?\.[0-9]+% .*iB / 64MiB 1$' \
  docker stats --no-stream --format '{{.CPUPerc}} {{.MemUsage}} {{.PIDs}}' "$busy"
expect_match '"networks":\{"eth0":\{"rx_bytes"' \
  curl -sS --max-time 1 --unix-socket "${DOCKER_HOST#unix://}" "http://skep/containers/$busy/stats"
expect 0 on_worker stats --no-stream --format '{{.PIDs}}' "$(on_worker ps -aq --filter name=crash)"
expect "talk 2 2 2" at 1 stats --no-stream --format '{{.Name}} {{.Tasks}} {{.Nodes}} {{.PIDs}}' talk

echo "== a follower gets later tasks, also on another node, and outlasts a node's restart (moby 33183)"
create later "==${p}1" 'echo "hello from $NODE"; exec sleep 600' --env 'NODE={{.Node.Hostname}}'
timeout 120 docker service logs --follow later >"$followed.later" 2>&1 &
follower=$!
timeout 120 docker service logs --follow --tail 1 --raw talk >"$followed" 2>"$followed.errors" &
talk_follower=$!
wait_until 30 grep "hello from ${p}1" "$followed.later"
docker service update -d --force --constraint-rm "node.hostname==${p}1" --constraint-add "node.hostname==${p}2" later >/dev/null 2>&1
wait_until 30 grep "@${p}2    | hello from ${p}2" "$followed.later"
docker service rm later >/dev/null
wait "$follower"
expect 2 grep -c '' "$followed.later"
wait_until 10 expect "c d" xargs -a "$followed"
pid=$(on_worker inspect -f '{{.State.Pid}}' "$(on_worker ps -q --filter name=talk)")
playground kill 2
wait_until 20 grep "skep: the logs are incomplete: " "$followed.errors"

echo "== with a node down, the rest comes, and the node is named (moby 37336)"
expect_match '\| c$' logs talk
expect_match "the logs are incomplete: .*${p}2" logs talk
expect_failure logs talk
say docker e
wait_until 10 expect "c d e" xargs -a "$followed"
on 2 sh -c "echo f >/proc/$pid/fd/1"
playground start 2
wait_until 30 expect "c d e f" xargs -a "$followed"
docker service rm talk >/dev/null
wait "$talk_follower"
