#!/usr/bin/env bash
# `skep status` names what is wrong, and a watcher's differences add up to the cluster's state.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/lib.sh"
node=$SKEP_PLAYGROUND_PREFIX
lines=$SKEP_PLAYGROUND_DIR/${node}1/lines
status() { at "${1:-1}" status && echo "exit 0" || echo "exit $?"; }
# watch SECONDS: fails unless the stream lasts until curl times out.
watch() { curl -sN --max-time "$1" --unix-socket "$SKEP_PLAYGROUND_DIR/${node}1/skep.sock" http://skep/skep/v1/watch || (($? == 28)); }
rows() { jq -cSs 'map(.Nodes + .Services + .Tasks) | add | del(.[] | nulls)'; }
watchers_agree() { fresh=$(watch 0.5) && [[ $fresh ]] && expect "$(rows <<<"$fresh")" rows <"$lines"; }

playground_up --nodes 2 >/dev/null
! watch 120 >"$lines" &  # ends with the playground
wait_until 30 expect_match 'networks +ok +no drift on 2 of 2' status
wait_until 30 expect_match 'nodes +ok' status
expect_match 'disks .* [0-9]+ %' status
expect_match 'UNKNOWN: .*not a swarm manager.*exit 3' eval 'status 2 | tr "\n" " "'

at 1 service create -dq --name web --replicas 2 --stop-signal KILL busybox:1.28.3 sleep 900
at 1 service create -dq --name broken --restart-condition none busybox:1.28.3 sh -c 'exit 7'
wait_until 30 expect_match 'services +critical +broken runs 0 of 1 task: its program ended with exit code 7' status
expect_match 'exit 2' status

at 1 service rm broken
at 1 service update -dq --env-add A=1 --constraint-add node.hostname==nowhere web
wait_until 30 expect_match 'updates +warning +the update of web is stuck: no suitable node' status
wait_until 30 watchers_agree
expect_match '"Outdated":true' rows <"$lines"
expect 1 grep -c '"Reset"' "$lines"

kill -KILL "$(playground pids 2 | sed -n 's/^containerd //p')"
wait_until 30 expect_match "nodes +warning +${node}2 (has a driver that doesn't work|takes no new tasks)" status
