#!/usr/bin/env bash
# Global services and jobs with the stock docker client, whose progress display has to come to an end.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/lib.sh"
command -v docker >/dev/null || skip "there is no docker command"

playground_up --nodes 2 >/dev/null
eval "$(playground env 1)"
second=${SKEP_PLAYGROUND_PREFIX}2
image=busybox:1.28.3
idle=(sh -c 'trap "exit 0" TERM; sleep 10000 & wait')

service() { timeout 60 docker service "$@"; }
counts() { service ls --filter "name=$1" --format '{{.Mode}} {{.Replicas}}'; }
counts_are() { [[ $(counts "$1") == "$2" ]]; }
ids() { service ps -q "$@" | sort; }
# refused PATTERN COMMAND...: it ends with exit code 1 and says so.
refused() {
  local said code=0
  said=$("${@:2}" 2>&1) || code=$?
  [[ $code == 1 && $said == *"$1"* ]] || fail "\`${*:2}\` ended with $code and said \"$said\""
}

# A global service: a task on each node, named after it, with an address.
docker network create -d overlay back >/dev/null
expect_match converged service create --name monitor --mode global --network back --update-monitor 100ms $image "${idle[@]}"
expect "global 2/2" counts monitor
expect_match "^monitor\.$(docker info -f '{{.Swarm.NodeID}}')\.\w{25}$" docker ps --format '{{.Names}}'
expect 2 docker exec "$(docker ps -q)" sh -c 'nslookup -type=a tasks.monitor | grep -c ^Name:'
refused "scale can only be used" "$SKEP" service scale monitor=3

# Jobs.
expect_match "job complete" service create --name batch --mode replicated-job --replicas 3 --max-concurrent 2 $image true
expect "replicated job 0/2 (3/3 completed)" counts batch
expect_match "job complete" service create --name each --mode global-job $image true
expect "global job 0/0 (2/2 completed)" counts each
expect "$(counts each)" "$SKEP" service ls --filter mode=global-job --format '{{.Mode}} {{.Replicas}}'
refused "a job can't be rolled back" service rollback batch
refused "a job can't have one" service update --update-parallelism 2 batch
for program in docker "$SKEP"; do
  refused "non-zero exit (3)" timeout 60 "$program" service create --name broken --mode replicated-job \
    --restart-condition none $image sh -c 'exit 3'
  expect "Shutdown" service ps --format '{{.DesiredState}}' broken
  service rm broken >/dev/null
done

# Neither the same spec nor a restart of the daemons runs a job again; a change does.
deploy() {
  timeout 60 docker stack deploy --detach=false -c - app <<<"{version: '3.8', services: {migrate: {image: '$image', command: 'true', deploy: {mode: $1}}}}"
}
expect_match "job complete" deploy replicated-job
before=$(ids batch each app_migrate)
expect_match "job complete" deploy replicated-job
refused "service mode change is not allowed" deploy global
for node in 1 2; do
  playground kill $node
  playground start $node >/dev/null
done
wait_until 20 service ls
service update -q --force monitor >/dev/null
wait_until 20 counts_are monitor "global 2/2"
expect "$before" ids batch each app_migrate
expect_match "1 out of 1 complete" timeout 60 "$SKEP" service scale batch=1

# A drain: the client doesn't wait for the node, and a job's task that exits with 0 when told to stop hasn't completed.
service create -d --name long --mode replicated-job --constraint "node.hostname==$second" $image "${idle[@]}" >/dev/null
wait_until 20 counts_are long "replicated job 1/1 (0/1 completed)"
docker node update --availability drain "$second" >/dev/null
expect_match converged service update --label-add a=b monitor
expect "global 1/1" counts monitor
docker node update --availability active "$second" >/dev/null
wait_until 20 counts_are monitor "global 2/2"
wait_until 20 counts_are long "replicated job 1/1 (0/1 completed)"
echo "modes: ok"
