#!/usr/bin/env bash
# A container fills a worker's disk. Its volumes can still be saved, moved and removed.
# Bug: each of these needed a write to agent.db, which failed.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../integration/lib.sh"
node=$SKEP_PLAYGROUND_PREFIX
playground_up --nodes 2 >/dev/null
playground kill 2
on 2 sh -ec "
  cd $SKEP_PLAYGROUND_DIR/${node}2
  mv data data.before && mkdir data
  mount -t tmpfs -o size=30m,mode=711 small data
  cp -a data.before/. data/"
playground start 2 >/dev/null

at 1 service create -q --name db --constraint node.role==worker --stop-signal KILL --update-monitor 100ms \
  --mount source=data,target=/data busybox:1.28.3 sleep 900
at 1 service update -q --constraint-rm node.role==worker db
at 2 volume create unused
at 1 exec db.1 sh -c 'echo kept >/data/file; ! cat /dev/zero >/data/filler'
at 1 volume backup data - >/dev/null
at 2 volume rm unused
at 1 volume move data "${node}1"
wait_until 60 expect kept at 1 exec db.1 cat /data/file
