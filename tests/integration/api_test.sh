#!/usr/bin/env bash
# The API as programs that watch the cluster use it: from a container while skepd restarts, and for long lists.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/lib.sh"
for tool in docker curl jq; do command -v $tool >/dev/null || skip "$tool is not installed"; done

node=$SKEP_PLAYGROUND_DIR/${SKEP_PLAYGROUND_PREFIX}1
export DOCKER_HOST=unix://$node/skep.sock
pid_of() { playground pids 1 | sed -n "s/^$1 //p"; }
has_no() { [[ -z $(pid_of "$1") ]]; }
stop_skepd() {
  kill "-$1" "$(pid_of skepd)"
  wait_until 20 has_no skepd
}
start_skepd() { playground start 1 >/dev/null; }
configure() { sed -i "s|^$1 = .*|$1 = \"$2\"|" "$node/skepd.toml"; }
task_count() { curl -sS --max-time 60 --unix-socket "$node/skep.sock" http://skep/tasks | jq length; }

proxy_pid() { docker inspect -f '{{.State.Pid}}' "$(docker ps -q -f name=proxy)"; }
# Asks through a path in the proxy's container.
ping_from() { on 1 curl -sS --max-time 10 --unix-socket "/proc/$proxy/root$1" http://skep/_ping; }
# The socket for the role `read` has a keeper too.
keeper_pid() {
  for pid in $(pid_of process:skep-socket); do ! grep -qsF /skep.sock "/proc/$pid/cmdline" || echo "$pid"; done
}
new_keeper() { [[ -n $(keeper_pid) && $(keeper_pid) != "$1" ]]; }

mounted_socket_outlives_skepd() {
  docker service create -qd --no-resolve-image --name proxy --publish 8080:80 \
    --mount "type=bind,src=$node/skep.sock,dst=/file.sock,readonly" --mount "type=bind,src=$node,dst=/folder" \
    httpd:2.4.34 >/dev/null
  wait_until 30 expect_match '^Running' docker service ps --format '{{.CurrentState}}' proxy
  proxy=$(proxy_pid)
  for signal in KILL TERM; do
    stop_skepd $signal
    start_skepd
    expect OK ping_from /file.sock
    expect OK ping_from /folder/skep.sock
  done

  # The keeper is replaced if it dies, refuses clients while skepd is away, and pins no setting.
  keeper=$(keeper_pid)
  kill -KILL "$keeper"
  wait_until 10 new_keeper "$keeper"
  stop_skepd KILL
  expect '{"message":"skepd is not running"}' ping_from /file.sock
  expect_match 'skepd is not running' docker service ls
  configure group daemon
  start_skepd
  expect OK ping_from /file.sock
  expect 'daemon 660' stat -c '%G %a' "$node/skep.sock"

  expect_match 'another daemon listens' on 1 timeout 20 "$SKEP_PLAYGROUND_DIR/bin/skepd" --config "$node/skepd.toml" \
    --data-dir "$node/second" --run-dir "$node/second"
  expect OK ping_from /file.sock
}

# Prometheus once found a false target for each of them.
tasks_show_no_mesh_ports() {
  expect '' docker service ps --format '{{.Ports}}' proxy
  expect '*:8080->80/tcp' docker service ls --format '{{.Ports}}'
}

nothing_is_left_without_a_mount() {
  stop_skepd TERM
  on 1 kill -KILL "$proxy"
  wait_until 10 has_no process:skep-socket
  [[ ! -e $node/skep.sock ]] || fail "the socket outlived its last mount"
  start_skepd
  docker service rm proxy >/dev/null
  # `ps` isn't enough: it doesn't list the replacement's container while that is being created.
  wait_until 30 expect 0 task_count
  stop_skepd TERM
  [[ ! -e $node/skep.sock ]] || fail "a stopped skepd left its socket"
  start_skepd
}

# Listing 20 000 tasks once held the event loop for so long that the leader was deposed. Processor time is compared,
# since a busy machine doesn't distort it. The loop is the main thread.
ticks() { sed 's/.*) //' "$1/stat" | awk '{ print $12 + $13 }'; }
lists_leave_the_loop_free() {
  local process loop all
  docker service create -qd --no-resolve-image --name many --replicas 20000 --constraint node.hostname==none \
    httpd:2.4.34 >/dev/null
  wait_until 60 expect 20000 task_count
  process=/proc/$(pid_of skepd)
  loop=$(ticks "$process/task/${process##*/}") all=$(ticks "$process")
  for _ in 1 2 3; do expect 20000 task_count; done
  loop=$(($(ticks "$process/task/${process##*/}") - loop)) all=$(($(ticks "$process") - all))
  ((2 * loop < all)) || fail "the event loop used $loop of the $all ticks that the lists took"
}

playground_up --nodes 1 >/dev/null
mounted_socket_outlives_skepd
tasks_show_no_mesh_ports
nothing_is_left_without_a_mount
lists_leave_the_loop_free
echo "api: ok"
