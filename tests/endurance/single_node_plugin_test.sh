#!/usr/bin/env bash
# Docker volume plugins whose disks are for one node at a time: "taking" preempts, and "waiting" doesn't.
#
# Each has a service and a volume of its own name. Both begin on node 2, which then loses its link.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../integration/lib.sh"
command -v docker >/dev/null || skip "docker is not installed"

node=$SKEP_PLAYGROUND_PREFIX
home=$SKEP_PLAYGROUND_DIR/$node
tasks() { docker service ps --no-trunc --filter desired-state=running --format '{{.Node}} {{.CurrentState}} {{.Error}}' "$1"; }
running_on() { tasks "$1" | awk '$2 == "Running" {print $1}' | xargs; }
link_of() { echo "${home}1/$1.disks/$1/node"; }
in_task() { at "$1" exec "$(at "$1" ps -q -f "name=$2" | sed -n 1p)" "${@:3}"; }
calls() { grep -c "^$3 " "$home$1/$2/$2.calls" || true; }
restart() { playground kill "$1" >/dev/null && playground start "$1" >/dev/null; }
# start_plugin NODE NAME PREEMPT
start_plugin() {
  mkdir -p "$home$1/$2" "${home}1/$2.disks"
  [[ $3 == false ]] || echo preempt >"$home$1/$2/$2.Mount"
  printf '[volume_drivers.%s]\nsingle_node = true\npreempt = %s\n' "$2" "$3" >>"$home$1/skepd.toml"
  on "$1" setsid -f python3 "$tree/tests/fakes/docker_volume_plugin.py" "/run/docker/plugins/$2.sock" "$home$1/$2" \
    "${home}1/$2.disks" </dev/null &>>"$home$1/$2.log"
}

a_second_replica_is_placed_beside_the_first() {
  wait_until 60 docker node update --availability pause "${node}1"
  for name in taking waiting; do
    docker service create -dq --no-resolve-image --name $name --stop-signal KILL --label skep.node-loss-grace=1s \
      --mount "volume-driver=$name,source=$name,target=/data" busybox:1.28.3 sleep 900 >/dev/null
    wait_until 60 expect "${node}2" running_on $name
    in_task 2 $name sh -c 'echo kept >/data/file'
  done
  docker node update --availability active "${node}1" >/dev/null
  docker service scale -d taking=2 >/dev/null
  wait_until 60 expect "${node}2 ${node}2" running_on taking
  expect 1 calls 2 taking Mount
}

with_preempt_the_volume_follows() {
  playground cut 2 >/dev/null
  wait_until 60 expect "${node}1 ${node}1" running_on taking
  expect kept in_task 1 taking cat /data/file
}

without_it_the_task_waits_for_the_operator() {
  wait_until 60 expect_match 'volume release --force waiting' tasks waiting
  expect 0 calls 1 waiting Mount
  rm "$(link_of waiting)"
  at 1 volume release --force waiting >/dev/null
  wait_until 60 expect "${node}1" running_on waiting
  expect kept in_task 1 waiting cat /data/file
}

a_node_that_returns_leaves_the_disks_alone() {
  playground heal 2 >/dev/null
  for name in taking waiting; do
    wait_until 60 expect_failure on 2 mountpoint "${home}2/$name/mounts/$name"
    expect "${home}1/$name" readlink "$(link_of $name)"
    expect 0 calls 2 $name Unmount
  done
}

a_refused_unmount_keeps_the_volume_on_its_node() {
  echo refuse >"${home}1/taking/taking.Unmount"
  docker node update --availability drain "${node}1" >/dev/null
  wait_until 60 expect_match 'the array says no' docker service ps --no-trunc taking
  expect 1 calls 2 taking Mount
  rm "${home}1/taking/taking.Unmount"
  wait_until 60 expect "${node}2 ${node}2" running_on taking
}

a_lost_disk_is_not_made_again() {
  docker service scale -d waiting=0 >/dev/null
  wait_until 60 test ! -L "$(link_of waiting)"
  rm -r "${home}1/waiting.disks/waiting"
  docker service scale -d waiting=1 >/dev/null
  wait_until 60 expect_match "plugin doesn't know the volume" docker service ps --no-trunc waiting
  expect "" ls "${home}1/waiting.disks"
}

removing_a_volume_deletes_its_disk() {
  docker service rm taking >/dev/null
  wait_until 60 docker volume rm taking
  wait_until 60 expect "" ls "${home}1/taking.disks"
}

a_mount_from_before_the_setting_is_waited_for() {
  docker service create -dq --no-resolve-image --name late --stop-signal KILL --label skep.node-loss-grace=10s \
    --mount volume-driver=late,source=late,target=/data busybox:1.28.3 sleep 900 >/dev/null
  wait_until 60 expect "${node}2" running_on late
  for number in 1 2; do
    sed -i '/^\[volume_drivers.late\]/,$s/^#//' "$home$number/skepd.toml"
    restart $number
  done
  wait_until 60 docker node update --availability active "${node}1"
  playground cut 2 >/dev/null
  wait_until 60 expect_match 'volume release --force late' tasks late
  expect 0 calls 1 late Mount
  playground heal 2 >/dev/null
  wait_until 60 expect "${node}1" running_on late
  expect 1 calls 2 late Unmount
}

playground_up --nodes 2 >/dev/null
eval "$(playground env 1)"
for number in 1 2; do
  start_plugin $number taking true
  start_plugin $number waiting false
  start_plugin $number late true
  sed -i '/^\[volume_drivers.late\]/,$s/^[sp]/#&/' "$home$number/skepd.toml"
  restart $number
done
for scene in a_second_replica_is_placed_beside_the_first with_preempt_the_volume_follows \
  without_it_the_task_waits_for_the_operator a_node_that_returns_leaves_the_disks_alone \
  a_refused_unmount_keeps_the_volume_on_its_node a_lost_disk_is_not_made_again removing_a_volume_deletes_its_disk \
  a_mount_from_before_the_setting_is_waited_for; do
  echo "${scene//_/ }"
  $scene
done
