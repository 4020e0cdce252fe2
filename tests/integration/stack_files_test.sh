#!/usr/bin/env bash
# What stack files written for Swarm rely on: templates, Docker's socket and Docker's data folder.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/lib.sh"
type -P docker >/dev/null || skip "there is no docker client"
shared_playground
eval "$(playground env 1)"
node=${SKEP_PLAYGROUND_PREFIX}1

deploy() {
  docker stack deploy -c - files >/dev/null 2>&1 <<'STACK'
version: "3.8"
services:
  db:
    image: busybox:1.28.3
    command: sh -c 'echo "$$WHO" | tee /data/who; exec sleep 600'
    stop_signal: SIGKILL
    hostname: "db{{.Task.Slot}}"
    environment: ['WHO={{.Service.Name}} {{printf "%02s" .Task.Slot}} {{.Node.Hostname}}']
    volumes: [data:/data]
    deploy: {replicas: 2}
  monitor: &monitor
    image: busybox:1.28.3
    command: sleep 600
    stop_signal: SIGKILL
    volumes: [/var/run/docker.sock:/var/run/docker.sock, /var/lib/docker/:/docker:ro]
    deploy: {labels: [traefik.enable=true]}
  runner:
    <<: *monitor
    volumes: [/run/docker.sock:/var/run/docker.sock]
    deploy: {labels: [skep.api=host]}
volumes:
  data: {name: '{{index .Service.Labels "com.docker.stack.namespace"}}-{{.Task.Slot}}'}
STACK
}
containers() { docker ps -q --no-trunc --filter "name=files_${1:-}" | sort; }
running() { [[ $(containers | wc -l) == "$1" ]]; }
inside() { docker exec "$(containers "$1")" sh -c "$2"; }

# This stands for the socket of a dockerd beside skep.
on 1 sh -c 'echo dockerd >/run/docker.sock'
deploy
wait_until 60 running 4
before=$(containers)

echo "== the leader logs the warnings that the client discards"
wait_until 10 grep -q "service files_monitor: an update stops all tasks" "$SKEP_PLAYGROUND_DIR/$node/skepd.log"

echo "== templates"
wait_until 10 expect "files_db 02 $node" inside db.2 'cat /data/who'
expect db2 inside db.2 hostname
expect db2 docker inspect -f '{{.Config.Hostname}}' "$(containers db.2)"
expect $'files-1\nfiles-2' docker volume ls -q --filter name=files-
expect_match 'volume is in use' docker volume rm files-2
address=$(inside db.2 'hostname -i')
wait_until 10 expect_match "$address" inside db.1 'nslookup -type=a db2.'
expect 'db{{.Task.Slot}}' docker service inspect -f '{{.Spec.TaskTemplate.ContainerSpec.Hostname}}' files_db
expect_match "Env: A: template: line 1: can't evaluate field Slots; the fields are ID, Name, Slot" \
  docker service update -d --env-add 'A={{.Task.Slots}}' files_db

echo "== Docker's socket and data folder"
expect "$(on 1 stat -c %d:%i "${DOCKER_HOST#unix://}")" inside monitor 'stat -c %d:%i /var/run/docker.sock'
expect dockerd inside runner 'cat /var/run/docker.sock'
id=$(containers db.2)
wait_until 10 expect_match '^\{"log":"files_db 02 '"$node"'\\n","stream":"stdout","time":"[0-9T:.-]+Z"\}$' \
  inside monitor "cat /docker/containers/$id/$id-json.log"
expect "files_db 02 $node" docker logs "$id"
on 1 test -f "$(docker inspect -f '{{.LogPath}}' "$id")"
expect "files_db 02 $node" inside monitor 'cat /docker/volumes/files-2/_data/who'
expect_failure inside monitor 'touch /docker/volumes/files-2/_data/new'
wait_until 10 expect_match "skep has only containers \(the logs\) and volumes" docker service ps --no-trunc files_monitor

echo "== a second deploy replaces nothing, and the label does"
tasks=$(docker stack ps -q files | sort)
deploy
expect "$tasks" sh -c 'docker stack ps -q files | sort'
expect "$before" containers
docker service update -d --label-rm skep.api files_runner >/dev/null
wait_until 30 inside runner 'test -S /var/run/docker.sock'

docker stack rm files >/dev/null
wait_until 30 docker volume rm -f files-1 files-2
on 1 rm /run/docker.sock

echo "== the socket inside a bind of /var/run, on a node without a docker.sock"
on 1 mkdir -p /run/files
for mode in true false; do
  docker service create -d --name "files_nested_$mode" --stop-signal SIGKILL \
    --mount "type=bind,src=/var/run,dst=/var/run,readonly=$mode" \
    --mount type=bind,src=/var/run/docker.sock,dst=/var/run/docker.sock busybox:1.28.3 sleep 600 >/dev/null
  wait_until 30 inside "nested_$mode" 'test -S /var/run/docker.sock'
  wait_until 10 expect_match "bound one by one" docker service ps --no-trunc "files_nested_$mode"
done
on 1 test ! -e /run/docker.sock
inside nested_false 'echo shared >/var/run/files/note'
expect shared inside nested_true 'cat /var/run/files/note'
expect_failure inside nested_true 'touch /var/run/files/new'
expect_failure inside nested_true 'touch /var/run/new'
docker service rm files_nested_true files_nested_false >/dev/null
on 1 rm -r /run/files
