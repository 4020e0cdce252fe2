# For the tests of the nodes' addresses: a service with one task on each node, and checks of every way to those tasks.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

name() { echo "$SKEP_PLAYGROUND_PREFIX$1"; }
node_ip() { ip -n "skep-$(name "$1")" "${@:2}"; }
# second_interface NODE ADDRESS: data0. The node answers ARP for it on eth0.
second_interface() {
  node_ip "$1" link add data0 type bridge
  node_ip "$1" address add "$2/32" dev data0
  node_ip "$1" link set data0 up
}
# join NODE ROLE MANAGER OPTIONS...
join() { at "$1" swarm join --token "$(at 1 swarm join-token -q "$2")" "${@:4}" "$3"; }

# Each task answers with the name of its node, which is also its name on the overlay.
create_web() {
  at 1 network create --driver overlay app >/dev/null
  at 1 service create -dq --name web --mode global --network app --hostname '{{.Node.Hostname}}' --stop-grace-period 0s \
    --publish 8080:80 busybox:1.28.3 sh -c 'hostname >/index.html; exec httpd -f' >/dev/null
}
task_on() { at "$1" ps -q; }

# reaches_all COMMAND...: among the command's answers is that of every task, and no request fails.
reaches_all() {
  local seen=() _
  for _ in {1..60}; do
    seen+=("$("$@")") || return
    (($(printf '%s\n' "${seen[@]}" | sort -u | wc -l) < 3)) || return 0
  done
  printf '%s\n' "${seen[@]}" | sort -u
  return 1
}

# all_connected ADDRESS1 ADDRESS2 ADDRESS3: the published port of every node leads to all tasks, and so does the overlay.
all_connected() {
  local address node
  for address in "$@"; do wait_until 30 reaches_all web "$address:8080"; done
  for node in 1 2 3; do
    wait_until 30 at "$node" exec "$(task_on "$node")" sh -c \
      "for to in $(name 1) $(name 2) $(name 3); do timeout 2 wget -qO- http://\$to | grep -x \$to || exit 1; done"
  done
}
