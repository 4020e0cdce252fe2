#!/usr/bin/env bash
# A dependency, a rebalance and two canaries on real nodes. tests/script/rollouts has the rules.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/lib.sh"
playground_up --nodes 2 >/dev/null
eval "$(playground env 1)"
second=${SKEP_PLAYGROUND_PREFIX}2
idle=(--update-monitor 100ms --rollback-monitor 100ms busybox:1.28.3 sh -c 'trap "exit 0" TERM; sleep 10000 & wait')

service() { timeout 120 "$SKEP" service "$@"; }
tasks() { service ps --no-trunc --filter desired-state=running --format "{{.$2}}" "$1" | sort; }
runs() { [[ $(tasks "$1" CurrentState | grep -c ^Running) == "$2" ]]; }
completed() { [[ $(service inspect -f '{{.UpdateStatus.State}}' web) == *completed ]]; }
# What the containers themselves have in $V.
versions() {
  for node in 1 2; do
    for id in $(at $node ps -q --filter name=web); do at $node exec "$id" sh -c 'echo $V'; done
  done | sort | xargs
}

at 1 node update --availability pause "$second" >/dev/null
service create -d --name web --replicas 2 -e V=1 --label skep.depends-on=db:healthy "${idle[@]}" >/dev/null
service create -d --name db --health-cmd 'test -e /open' --health-interval 200ms --health-retries 9999 "${idle[@]}" >/dev/null
service create -q --name early --label skep.depends-on=db:started "${idle[@]}" >/dev/null
expect_match '^"waiting for service db to be healthy"$' tasks web Error
at 1 exec "$(at 1 ps -q --filter name=^db)" touch /open
wait_until 60 runs web 2

at 1 node update --availability active "$second" >/dev/null
expect_match "Moving 1 task" service rebalance web
expect_match "^$second$" tasks web Node
expect_match "as evenly as" service rebalance web

expect_match "in 1 slot$" service update --canary 1 --env-add V=2 web
expect "1 2" versions
expect_match "is waiting for promote or abort" service ps web
service abort -q web >/dev/null
expect "1 1" versions
expect_failure service abort web
wait_until 60 completed
service update -q --canary 1 --env-add V=3 web >/dev/null
service promote -q web >/dev/null
expect "3 3" versions
