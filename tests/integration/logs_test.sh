#!/usr/bin/env bash
# Log drivers on a real node, against systemd's journal, which also speaks syslog. logger.py has the hard cases.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/lib.sh"
type -P docker >/dev/null || skip "there is no docker client"
[[ -x /lib/systemd/systemd-journald && -s /etc/machine-id ]] || skip "there is no systemd-journald"
shared_playground
eval "$(playground env 1)"

docker stack deploy -c - logs >/dev/null 2>&1 <<'STACK'
version: "3.8"
services:
  file: &talker
    image: busybox:1.28.3
    command: sh -c 'trap "echo poked" USR1; echo out; echo err >&2; sleep 600 & while :; do wait; done'
    stop_signal: SIGKILL
    labels: {team.name: "a b"}
    environment: {STAGE: test}
    logging: {options: {tag: "{{.DaemonName}}/{{.ID}}", labels: team.name, env-regex: ^STA}}
  none:
    <<: *talker
    tty: true
    logging: {driver: none}
  journal:
    <<: *talker
    logging: {driver: journald, options: {tag: "{{.Name}}", labels: team.name}}
  syslog:
    <<: *talker
    logging:
      driver: syslog
      options: {tag: mine, syslog-address: "unixgram:///run/systemd/journal/dev-log", syslog-facility: local3}
  dead:
    <<: *talker
    logging: {driver: fluentd, options: {fluentd-address: "127.0.0.1:1", fluentd-async: "true"}}
STACK
container() { docker ps -q --filter "name=logs_$1"; }
running() { [[ $(container "" | wc -l) == "$1" ]]; }
error() { docker service ps --no-trunc --format '{{.Error}}' "logs_$1"; }
journal() { on 1 sh -c 'journalctl -q -D /run/log/journal/*.test -o cat "$@"' - "$@"; }
wait_until 60 running 5

echo "== files"
id=$(container file)
wait_until 10 expect_match "^STAGE=test,tag=docker%2F$id,team.name=a%20b out$" docker logs --details "$id"
expect_match '^\{"log":"out\\n","stream":"stdout","attrs":\{"STAGE":"test","tag":"docker/'"$id"'","team.name":"a b"\},"time"' \
  on 1 cat "$(docker inspect -f '{{.LogPath}}' "$id")"
expect_match "keeps no logs: its log driver is none" docker logs "$(container none)"
expect "none " docker inspect -f '{{.HostConfig.LogConfig.Type}} {{.LogPath}}' "$(container none)"
expect_match '"Type":"Log","Name":"syslog"' docker node inspect -f '{{json .Description.Engine.Plugins}}' self

echo "== a server that is down is shown, and gets everything when it is up"
wait_until 10 expect_match "log driver: can't send to fluentd at 127.0.0.1:1: Connection refused" error dead
wait_until 10 expect_match "can't send to journald at /run/systemd/journal/socket" error journal
expect_match '^out$' docker logs "$(container dead)"
# In a namespace, journald leaves the kernel's log and its audit alone.
on 1 sh -c 'mkdir -p /run/systemd/journald@test.conf.d /run/systemd/journal
  printf "[Journal]\nStorage=volatile\n" >/run/systemd/journald@test.conf.d/test.conf
  RUNTIME_DIRECTORY=/run/systemd/journal /lib/systemd/systemd-journald test </dev/null >/dev/null 2>&1 &
  echo $! >/run/journald.pid'
id=$(container journal)
name=$(docker ps --filter "id=$id" --format '{{.Names}}')
wait_until 10 expect out journal "CONTAINER_ID=$id" "SYSLOG_IDENTIFIER=$name" "TEAM_NAME=a b" PRIORITY=6
wait_until 10 expect err journal SYSLOG_IDENTIFIER=mine SYSLOG_FACILITY=19 PRIORITY=3
# Without an open stream it would end after 30 s of silence.
on 1 sh -c 'systemd-cat sleep 600 </dev/null >/dev/null 2>&1 & echo $! >>/run/journald.pid'

echo "== lines flow without skepd"
pid=$(docker inspect -f '{{.State.Pid}}' "$id")
skepd=$(playground pids 1 | sed -n 's/^skepd //p')
kill -STOP "$skepd"
on 1 kill -USR1 "$pid"
(wait_until 10 expect_match '^poked$' journal "CONTAINER_ID=$id") || flowed=no
kill -CONT "$skepd"
expect yes echo "${flowed:-yes}"
wait_until 15 expect "" error journal

echo "== the cluster's default"
expect_match "no log driver named 'nope'" at 1 swarm update --log-driver nope
at 1 swarm update --log-driver journald --log-opt tag=default >/dev/null
docker service create -d --name logs_default --restart-condition none busybox:1.28.3 echo hello >/dev/null 2>&1
at 1 swarm update --log-driver "" >/dev/null
wait_until 30 expect hello journal CONTAINER_TAG=default

docker service rm logs_default >/dev/null
docker stack rm logs >/dev/null
wait_until 10 expect "" docker ps -aq --filter name=logs_
processes=$(on 1 ps -e -o comm)
expect_match skepd echo "$processes"
expect_failure grep skep-log-forw <<<"$processes"
on 1 sh -c 'kill $(cat /run/journald.pid)'
