#!/usr/bin/env bash
# Containers are unaffected when their daemon is killed, stopped or partitioned.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/lib.sh"
for tool in curl jq; do command -v $tool >/dev/null || skip "$tool is not installed"; done

api() { curl -sS --max-time 5 --unix-socket "$SKEP_PLAYGROUND_DIR/${SKEP_PLAYGROUND_PREFIX}1/skep.sock" "http://skep/v1.41$1"; }
skepd_pid() { playground pids "$1" | sed -n 's/^skepd //p'; }
# These must not change: tasks with their states and nodes, and containers with their processes.
tasks() { api /tasks | jq -r '.[] | [.ID, .NodeID, .DesiredState, .Status.State] | @tsv' | sort; }
here() { on "$1" ctr -n k8s.io tasks ls | awk -v node="$1" 'NR > 1 {print node, $1, $2, $3}' | sort; }
containers() { for node in 1 2 3; do here $node; done; }
# How many nodes, or tasks that should run, are in a state.
nodes_are() { [[ $(api /nodes | jq "[.[] | select(.Status.State == \"$1\")] | length") == "$2" ]]; }
running() {
  [[ $(api /tasks | jq '[.[] | select(.DesiredState == "running" and .Status.State == "running")] | length') == "$1" ]]
}

# Records every node state other than ready. There is no data while the manager is down.
watch_nodes() {
  local seen
  while [[ -e $watching ]]; do
    seen=$(api /nodes 2>/dev/null | jq -r '.[].Status.State | select(. != "ready")' 2>/dev/null) || seen=
    [[ -z $seen ]] || echo "$seen" >>"$watching.bad"
    pause 0.05
  done
}

# Proves that the node has a session by running a task pinned to it. The manager's view may be stale.
in_session() {
  at 1 service create --detach --name probe --constraint "node.hostname==$SKEP_PLAYGROUND_PREFIX$1" httpd:2.4.34 >/dev/null
  wait_until 10 running 10
  at 1 service rm probe >/dev/null
}
as_many() { [[ $(tasks | wc -l) == "$1" ]]; }

# Checks that nothing has changed, once every daemon has a session again.
unmoved() {
  for each in 1 2 3; do in_session $each; done
  # A probe stopped before it can handle the signal takes the full 10 s grace period.
  wait_until 20 as_many 9
  wait_until 10 nodes_are ready 3
  wait_until 10 running 9
  expect "$tasks_before" tasks
  expect "$containers_before" containers
  [[ ! -s $watching.bad ]] || fail "$1: nodes were seen as: $(sort "$watching.bad" | uniq -c)"
  echo "$1: no task moved, no container restarted"
}

playground_up >/dev/null
at 1 service create --detach --name web --replicas 9 httpd:2.4.34 >/dev/null
wait_until 30 running 9
tasks_before=$(tasks)
containers_before=$(containers)
[[ $(wc -l <<<"$containers_before") == 9 ]] || fail "nine containers wanted: $containers_before"
watching=$(mktemp)
trap 'rm -f "$watching" "$watching.bad"; playground down >&2' EXIT
watch_nodes &
watcher=$!

for node in 2 3 1; do
  old=$(skepd_pid $node)
  playground kill $node
  pause 1.5  # half a lease
  playground start $node >/dev/null
  [[ $(skepd_pid $node) != "$old" ]] || fail "node $node still has its old daemon"
  unmoved "SIGKILL of node $node's daemon, back after 1.5 s"
done

# A graceful shutdown extends the lease, so the daemon may stay down longer.
stopped() { [[ -z $(skepd_pid "$1") ]]; }
for node in 2 1; do
  kill -TERM "$(skepd_pid $node)"
  wait_until 10 stopped $node
  pause 4
  playground start $node >/dev/null
  unmoved "SIGTERM of node $node's daemon, back after 4 s"
done
rm "$watching"
wait $watcher

# A renamed machine adopts its containers. Regression: they kept running and were started again.
renamed() { api /nodes | jq -e 'any(.[]; .Description.Hostname == "renamed" and .Status.State == "ready")' >/dev/null; }
node_config=$SKEP_PLAYGROUND_DIR/${SKEP_PLAYGROUND_PREFIX}3/skepd.toml
cp "$node_config" "$node_config.before"
sed -i 's/^hostname = .*/hostname = "renamed"/' "$node_config"
playground kill 3
playground start 3 >/dev/null
wait_until 20 renamed
at 1 service create --detach --name probe --constraint node.hostname==renamed httpd:2.4.34 >/dev/null
wait_until 10 running 10
at 1 service rm probe >/dev/null
wait_until 20 as_many 9
expect "$tasks_before" tasks
expect "$containers_before" containers
echo "node 3 was renamed: no task moved, no container restarted"
mv "$node_config.before" "$node_config"
playground kill 3
playground start 3 >/dev/null
in_session 3
wait_until 20 as_many 9

# The managers mark a partitioned node down. Its containers run until it reconnects.
cut_off=$(here 3)
playground cut 3
wait_until 10 nodes_are down 1
wait_until 20 running 9
expect "$cut_off" here 3
echo "cut off: its containers run on, and all replicas run elsewhere"
# Exited containers are kept for their logs.
empty() { ! here "$1" | finds RUNNING; }
playground heal 3
wait_until 20 nodes_are ready 3
wait_until 20 empty 3
wait_until 10 running 9

# A restarted daemon completely removes the tasks that are no longer assigned.
at 1 service create --detach --name more --replicas 9 httpd:2.4.34 >/dev/null
wait_until 30 running 18
if empty 3; then fail "node 3 got no task"; fi
playground kill 3
at 1 service rm web more >/dev/null
if empty 3; then fail "its containers went without their daemon"; fi
playground start 3 >/dev/null
wait_until 30 python3 "$(dirname "$0")/playground.py" empty
echo "restart: ok"
