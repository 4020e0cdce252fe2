#!/usr/bin/env bash
# Tests Docker volume plugins that start late, refuse, hang, lie and forget. Each case must report an error and leave
# nothing mounted.
#
# The plugin is tests/fakes/docker_volume_plugin.py. Each case has a service and a volume of the same name, so that the
# cases run side by side.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/lib.sh"
command -v docker >/dev/null || skip "docker is not installed"

node=$SKEP_PLAYGROUND_DIR/${SKEP_PLAYGROUND_PREFIX}1
double=$node/double
start_plugin() { on 1 setsid -f python3 "$tree/tests/fakes/docker_volume_plugin.py" "/run/docker/plugins/$1" "$double" </dev/null &>>"$node/double.log"; }
enabled() { docker plugin ls --filter capability=volumedriver --filter enabled=true --format '{{.Name}}' | grep -x "$1"; }
fault() { echo "$2" >"$double/$1"; }
calls() { grep -c "^$2 " "$double/$1.calls" || true; }
mounted() { on 1 grep -c " $double/mounts/$1" /proc/self/mounts || true; }
says() { wait_until 60 expect_match "$2" docker service ps --no-trunc --format '{{.CurrentState}} {{.Error}}' "$1"; }
# serve SERVICE [MORE-OF-THE-MOUNT [OPTIONS...]]
serve() {
  docker service create --detach --quiet --no-resolve-image --stop-grace-period 0s --name "$1" \
    --mount "volume-driver=double,target=/data,${2:-source=$1}" "${@:3}" httpd:2.4.34 >/dev/null
}

a_plugin_comes_late() {
  expect_match 'plugin "double" not found; this node has: local$' docker volume create --driver double early
  serve early source=early,volume-opt=size=1
  says early 'Pending.*missing plugin on 1 node'
  start_plugin double.sock
  says early Running
  expect double enabled double
  expect "double global" docker volume inspect --format '{{.Driver}} {{.Scope}}' early
}

plugins_are_reached_over_tcp() {
  start_plugin by-spec.spec
  start_plugin by-json/by-json.json
  for name in by-spec by-json; do
    wait_until 30 enabled $name
    expect $name docker volume create --driver $name $name
    expect $name docker volume rm $name
  done
}

defaults_lie_under_the_users_options() {
  printf '[volume_drivers.double]\ntimeout_ms = 2000\noptions = { at = "/{volume}", size = "5" }\n' >>"$node/skepd.toml"
  at 1 plugin reload double >/dev/null
  wait_until 30 docker volume create --driver double --opt size=7 sized
  expect_match '"Opts":\{"at":"/sized","size":"7"\}' cat "$double/sized.calls"
}

the_existing_volume_wins() {
  serve second source=early,volume-opt=size=2
  says second 'Running.*volume early exists with other options.*ignored: size'
  expect 1 calls early Mount
  expect_match 'duplicate mount point: /data' serve twice source=twice --mount source=other,target=/data
}

each_fault_gets_a_sentence() {
  local began=$SECONDS
  fault unmade.Create refuse
  serve unmade source=unmade --restart-condition none
  fault slow.Mount hang
  serve slow
  for name in refuse garbage lie drop hang; do
    fault $name.Mount $name
    serve $name
  done
  says unmade 'Rejected.*driver double.*the array says no'
  says refuse 'Preparing.*driver double.*the array says no'
  says garbage 'Preparing.*not a JSON object.*<html>'
  says lie 'Preparing.*/nowhere.*not a usable directory'
  says drop 'Preparing.*VolumeDriver.Mount at .*double.sock failed'
  for name in hang slow; do says $name 'Preparing.*no answer to VolumeDriver.Mount within 2000 ms'; done
  (($(calls refuse Mount) <= 4 + (SECONDS - began) / 8)) || fail "$(calls refuse Mount) tries"
  expect plain docker volume create plain
}

# A plugin had the manager's keys mounted into a task.
a_plugin_does_not_choose_any_folder() {
  ln -s "$node/data" "$double/link"
  local -A paths=([data]=$node/data [below]=$node/run/netns [above]=$node [linked]=$double/link/containers)
  for name in "${!paths[@]}"; do
    fault $name.Mount "${paths[$name]}"
    serve $name
  done
  fault etc.Mount /etc
  for name in etc remote; do serve $name source=$name,volume-driver=by-spec; done
  for name in "${!paths[@]}"; do says $name "Preparing.*would expose skep's own files"; done
  says etc 'Preparing.*/etc.*not a mount named after the volume'
  says remote Running
  docker service rm "${!paths[@]}" etc remote >/dev/null
}

a_late_mount_is_used_or_undone() {
  docker service rm hang garbage lie unmade >/dev/null
  rm "$double"/{hang,slow,drop,refuse}.Mount
  for name in slow drop refuse; do
    says $name Running
    expect 1 mounted $name
  done
  wait_until 60 docker volume rm hang
  expect 1 calls slow Mount
  expect 1 calls hang Mount
  expect 0 mounted hang
}

a_forgotten_volume_is_created_again() {
  fault sized.Get forget
  serve sized
  says sized Running
  expect 2 grep -c '^Create .*"size":"7"' "$double/sized.calls"
}

nothing_is_left() {
  fault sized.Unmount forget
  fault refuse.Unmount refuse
  docker service ls -q | xargs docker service rm >/dev/null
  wait_until 60 expect_match '^Get' tail -n1 "$double/refuse.calls"
  rm "$double/refuse.Unmount"
  wait_until 60 expect 0 mounted ""
  for name in $(docker volume ls -q); do wait_until 60 docker volume rm "$name"; done
  expect 1 calls early Unmount
}

playground_up --nodes 1
eval "$(playground env 1)"
docker node ls &>/dev/null || docker swarm init >/dev/null
mkdir "$double"
a_plugin_comes_late
plugins_are_reached_over_tcp
defaults_lie_under_the_users_options
the_existing_volume_wins
each_fault_gets_a_sentence
a_late_mount_is_used_or_undone
a_forgotten_volume_is_created_again
a_plugin_does_not_choose_any_folder
nothing_is_left
