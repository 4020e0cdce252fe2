#!/usr/bin/env bash
# Cluster volumes on a real Ceph, with the stock client: their daily use, lost nodes, and storage that fails.
#
# `cluster_volumes_test.sh [SCENE...]`. Node 1 manages, and nodes 2 and 3 run the tasks. After each scene everything is
# removed, and no image, mapping or fence may be left.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../integration/lib.sh"
has_ceph || skip "$no_ceph"
command -v docker >/dev/null || skip "there is no docker command"
program=docker
command_folder=$(dirname "$(command -v docker)")
own_steps=yes
source "$tree/tests/integration/walkthrough_body.sh"

soon() { wait_until 120 "$@"; }
# volume NAME OPTIONS...
volume() { type_new volume create -d rbd --scope single --sharing none --required-bytes 32M "${@:2}" "$1" >/dev/null; }
# service NAME SOURCE OPTIONS...
service() {
  type_new service create -d --name "$1" --constraint node.role==worker --label skep.node-loss-grace=1s \
    --restart-delay 1s --update-monitor 1s --mount "type=cluster,target=/data,source=$2" "${@:3}" httpd >/dev/null
}
tasks() { type 1 service ps --no-trunc -f desired-state=running --format '{{.Node}} {{.CurrentState}}' "$1"; }
nodes_of() { tasks "$1" | sed -n "s/^$prefix\(.\) Running .*/\1/p" | sort | xargs; }
# runs_on SERVICE PATTERN: waits until the nodes of its running tasks, such as "2 3", match.
runs_on() { soon says "^($2)$" nodes_of "$1"; }
waits() { soon says "$2" type 1 service ps --no-trunc "$1"; }
# within SERVICE[.SLOT] SCRIPT
within() {
  local node
  node=$(type 1 service ps -f desired-state=running -f "name=$1" --format '{{.Node}}' "${1%.*}" | sed -n "1s/^$prefix//p")
  type "$node" exec "$(type "$node" ps -q -f "name=^/?$1\.")" sh -c "$2"
}
save() { within "$1" "echo $2 | dd of=/data/file conv=fsync 2>/dev/null"; }
holds() { expect "$2" within "$1" 'cat /data/file'; }
device_of() { within "$1" 'sed -n "s|^/dev/\(loop[0-9]*\) /data .*|\1|p" /proc/mounts'; }
fences() { on 1 ceph osd blocklist ls 2>/dev/null | sed -n 's|:0/0 .*||p'; }
mappings() { playground pids "$1" | sed -n /rbd-fuse/p; }
availability() { type 1 node update --availability "$2" "$prefix$1" >/dev/null; }
join() { paste "$1" "$(type 1 swarm join-token worker | join_line)" >/dev/null; }

# Starts the service db, which saves "one" in the volume data. Sets `old` to its node and `new` to the other worker.
start_db() {
  volume data
  service db data
  runs_on db '2|3'
  save db one
  old=$(nodes_of db)
  new=$((5 - old))
}

moves_back() {
  save db two
  availability $new drain
  runs_on db "$old"
  holds db two
  availability $new active
}

# stand_in PROGRAM SCRIPT: on every node, SCRIPT runs before the real program.
stand_in() {
  printf '#!/bin/sh\n%s\nexec %s "$@"\n' "$2" "$(command -v "$1")" >"$scratch/$1"
  chmod +x "$scratch/$1"
  for node in 1 2 3; do on $node mount --bind "$scratch" /usr/local/sbin; done
}

# few_calls: the stand-in adds at most ten lines to the file `calls` in ten seconds.
few_calls() {
  [[ -s $scratch/calls ]] || fail "the stand-in was never called"
  : >"$scratch/calls"
  pause 10
  (($(wc -l <"$scratch/calls") <= 10)) || fail "a storm of retries: $(<"$scratch/calls")"
  rm "$scratch/calls"
}

scene_each_replica_takes_one_volume_of_a_group() {
  volume disk1 --group disks
  volume disk2 --group disks
  service db group:disks --replicas 3
  runs_on db '. .'
  waits db 'Pending.*disks'
  says '^disk2 +disks +rbd +active +in use \(1 node\)' type_new volume ls --cluster
  volume disk3 --group disks
  runs_on db '. . .'
  for slot in 1 2 3; do save db.$slot $slot; done
  says converged type_new service update --force --update-parallelism 0 db
  for slot in 1 2 3; do holds db.$slot $slot; done
}

scene_a_paused_volume_keeps_its_task_and_a_drained_one_does_not() {
  volume data --sharing all
  service db data
  runs_on db .
  save db one
  type_new volume update --availability pause data
  service late data
  waits late 'Pending.*pause'
  holds db one
  type_new volume update --availability drain data
  waits db 'Pending.*drain'
  for node in 2 3; do soon expect '' mappings $node; done
  type_new volume update --availability active data
  runs_on late .
  runs_on db "$(nodes_of late)"
  holds late one
}

scene_one_writer_shares_with_readers_on_its_node() {
  volume data --sharing onewriter
  service db data
  runs_on db .
  save db one
  service reader data,readonly --replicas 2
  service rival data
  runs_on reader "$(nodes_of db) $(nodes_of db)"
  holds reader.2 one
  refuses 'Read-only' within reader.1 'touch /data/file'
  waits rival 'Pending.*data'
  type 1 service rm db >/dev/null
  runs_on rival .
  refuses 'one node' volume wide --scope multi
}

scene_a_stack_gives_each_slot_a_volume() {
  type 1 stack deploy -c - shop &>/dev/null <<'END'
version: "3.8"
services:
  db:
    image: httpd
    volumes: [data:/data]
    deploy: {replicas: 2, placement: {constraints: [node.role == worker]}}
volumes:
  data: {name: "data-{{.Task.Slot}}", driver: rbd, driver_opts: {size: 32M}}
END
  runs_on shop_db '2 3'
  expect $'data-1\ndata-2' on 1 rbd ls
  for slot in 1 2; do save shop_db.$slot $slot; done
  availability 2 drain
  runs_on shop_db '3 3'
  for slot in 1 2; do holds shop_db.$slot $slot; done
  availability 2 active
}

scene_updates_keep_the_data_in_either_order() {
  start_db
  for order in stop-first start-first; do
    type_new service update -d --force --update-order $order --env-add ORDER=$order db >/dev/null
    soon expect $order within db 'echo $ORDER'
    soon says completed type 1 service inspect -f '{{.UpdateStatus.State}}' db
    holds db one
  done
  old=$(nodes_of db)
  new=$((5 - old))
  availability "$old" drain
  runs_on db $new
  availability "$old" active
  type_new service update -d --constraint-add "node.hostname==$prefix$old" db >/dev/null
  runs_on db "$old"
  holds db one
}

scene_a_volume_in_use_grows_is_copied_and_is_not_removed() {
  local fill='dd if=/dev/zero of=/data/big bs=1M count=40 conv=fsync'
  start_db
  refuses 'in use' type_new volume rm data
  at 1 volume snapshot create data monday >/dev/null
  says monday at 1 volume snapshot ls data
  save db two
  volume copy -o from=data@monday
  service twin copy
  runs_on twin .
  holds twin one
  at 1 volume snapshot rm data monday >/dev/null

  refuses 'No space' within db "$fill"
  at 1 volume update --required-bytes 96M data >/dev/null
  if ! setpriv --dump | finds sys_resource; then
    echo "skipped: growing while mounted, which needs CAP_SYS_RESOURCE"
    type_new service update -d --constraint-add "node.hostname==$prefix$new" db >/dev/null
    runs_on db $new
  fi
  soon within db "$fill"
  holds db two
}

scene_a_task_writes_on_while_skepd_restarts() {
  local task
  start_db
  type_new service update -d --label-add skep.node-loss-grace=5m db >/dev/null
  task=$(type 1 service ps -q db)
  for node in 1 "$old"; do playground kill "$node"; done
  on "$old" sh -c 'ctr task exec --exec-id save "$(ctr task ls -q)" dd if=/etc/hostname of=/data/name conv=fsync' &>/dev/null
  for node in 1 "$old"; do playground start "$node" >/dev/null; done
  soon node_shows "$prefix$old +Ready"
  soon save db two
  expect "$task" type 1 service ps -q db
  availability "$old" drain
  runs_on db $new
  holds db two
  within db 'test -s /data/name'
  availability "$old" active
}

scene_a_node_that_leaves_gives_up_its_volume() {
  start_db
  type "$old" swarm leave >/dev/null
  runs_on db $new
  holds db one
  soon expect '' mappings "$old"
  soon type 1 node rm "$prefix$old"
  join "$old"
  moves_back
}

scene_a_fenced_node_returns_without_its_late_writes() {
  start_db
  playground cut "$old"
  type "$old" exec -d "$(type "$old" ps -q)" sh -c 'echo old | dd of=/data/file conv=notrunc,fsync'
  runs_on db $new
  expect "10.77.0.1$old" fences
  playground heal "$old"
  soon expect '' fences
  expect '' mappings "$old"
  availability $new drain
  runs_on db "$old"
  holds db one
  availability $new active
}

# Regression: the read hung, so its container outlived SIGKILL, and the node never lifted its fence.
scene_a_read_on_a_fenced_node_fails() {
  local device
  start_db
  device=/dev/$(device_of db)
  on "$old" ip route add blackhole 10.77.0.11
  runs_on db $new
  refuses 'Input/output error' timeout -s KILL 20 dd if="$device" of=/dev/null bs=4k skip=5000 count=1
  on "$old" ip route delete blackhole 10.77.0.11
  moves_back
}

scene_a_fenced_node_is_removed_and_joins_again() {
  start_db
  playground pause "$old"
  runs_on db $new
  type 1 node rm "$prefix$old" >/dev/null
  playground resume "$old"
  type "$old" swarm leave >/dev/null
  join "$old"
  moves_back
}

scene_a_task_waits_while_the_fence_fails() {
  start_db
  stand_in ceph "case \$* in *'blocklist add'*) echo \$* >>$scratch/calls; echo 'no fence today' >&2; exit 13 ;; esac"
  playground crash "$old"
  waits db 'no fence today'
  waits db 'volume release --force'
  few_calls
  expect '' mappings $new
  at 1 volume release --force data >/dev/null
  runs_on db $new
  holds db one
  rm "$scratch/ceph"
  playground start "$old" >/dev/null
  moves_back
}

scene_a_stuck_volume_holds_up_no_other() {
  stand_in rbd "case \$* in *stuck*) while [ -e \$0 ]; do sleep 1; done ;; esac"
  refuses 'volume stuck: .*keeps trying' volume stuck
  service late stuck
  start_db
  waits late 'stuck.*no answer'
  rm "$scratch/rbd"
  runs_on late .
}

# outage BEGIN END: two commands that break and mend the store.
outage() {
  start_db
  volume idle
  stand_in rbd "echo \$* >>$scratch/calls"
  "$1"
  refuses 'volume fresh: .*keeps trying' volume fresh
  service on_fresh fresh
  service on_idle idle
  type 1 service create -d --name plain --mount source=here,target=/data httpd >/dev/null
  runs_on plain .
  for name in fresh idle; do waits on_$name "$name.*no answer from the storage"; done
  few_calls
  "$2"
  rm "$scratch/rbd"
  for name in fresh idle; do runs_on on_$name .; done
  holds db one
  save db two
}

close_ports() {
  ip netns exec skep-net nft 'table ip down { chain in {
    type filter hook input priority 0; iifname skep-br0 tcp dport { 3300, 6789-7300 } reject with tcp reset; }; }'
}
open_ports() { ip netns exec skep-net nft delete table ip down; }
scene_tasks_wait_for_storage_that_is_down() { outage close_ports open_ports; }

osd() { ps -o pid=,comm= $(ip netns pids skep-net) | awk '$2 == "ceph-osd" { print $1 }'; }
stop_osd() { kill -STOP "$(osd)"; }
continue_osd() { kill -CONT "$(osd)"; }
scene_tasks_wait_for_storage_that_hangs() { outage stop_osd continue_osd; }

remove_everything() {
  type 1 service rm $(type 1 service ls -q) >/dev/null
  for name in $(on 1 rbd ls); do soon type_new volume rm "$name"; done
  soon expect '' on 1 rbd ls
  soon expect '' at 1 volume ls -q -f driver=rbd
  soon expect '' fences
  for node in 1 2 3; do
    expect '' mappings $node
    soon no_containers $node
  done
}

# The worst moment for `down`: a write hangs on a node that is cut off and paused.
down_leaves_nothing() {
  local device sequence processes
  start_db
  device=/sys/block/$(device_of db)
  sequence=$(<"$device/diskseq")  # changes when the device is released; another test may then take it
  playground cut "$old"
  type "$old" exec -d "$(type "$old" ps -q)" dd if=/etc/hostname of=/data/file conv=fsync
  soon says '[1-9]' cat "$device/inflight"
  playground pause "$old"
  processes=$(ip netns pids skep-net && ip netns pids "skep-$prefix$old")
  playground down >/dev/null
  soon expect_failure ps $processes
  soon expect_failure grep -x "$sequence" "$device/diskseq"
}

playground_up --ceph >/dev/null
for scene in ${*:-$(compgen -A function scene_)}; do
  echo "$SECONDS s: $scene"
  $scene
  remove_everything
done
down_leaves_nothing
rm -r "$scratch"
echo "cluster volumes: ok"
