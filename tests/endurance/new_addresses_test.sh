#!/usr/bin/env bash
# Nodes get new addresses while they run and while skepd is down. Their tasks go on, and stay connected.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../integration/tunnel_lib.sh"
# renumber NODE INTERFACE CIDR
renumber() {
  node_ip "$1" -4 address flush dev "$2"
  node_ip "$1" address add "$3" dev "$2"
}
manager_at() { wait_until 30 expect "$2:2377 reachable" at 1 node inspect -f '{{.ManagerStatus.Addr}} {{.ManagerStatus.Reachability}}' "$(name "$1")"; }

playground_up --no-cluster >/dev/null
second_interface 1 10.77.0.101  # `playground start` would give eth0 its old address again
at 1 swarm init --advertise-addr data0 --listen-addr 10.77.0.101:2377 >/dev/null
join 2 manager 10.77.0.101
join 3 worker 10.77.0.101
create_web
all_connected 10.77.0.101 10.77.0.12 10.77.0.13

echo "a worker that was given no address"
renumber 3 eth0 10.77.0.23/24
all_connected 10.77.0.101 10.77.0.12 10.77.0.23

echo "a manager without which there is no quorum (moby 41043)"
task=$(task_on 2)
renumber 2 eth0 10.77.0.22/24
manager_at 2 10.77.0.22
all_connected 10.77.0.101 10.77.0.22 10.77.0.23
expect "$task" task_on 2

echo "a manager that listens on its address, while its daemon is down"
playground kill 1
renumber 1 data0 10.77.0.102/32
playground start 1
manager_at 1 10.77.0.102
expect_match ' 10.77.0.102:2377' at 1 swarm join-token worker
all_connected 10.77.0.102 10.77.0.22 10.77.0.23

echo "the only manager: its workers have to be told"
at 1 node demote "$(name 2)" >/dev/null
wait_until 30 expect false at 2 info -f '{{.Swarm.ControlAvailable}}'
worker=$(at 3 info -f '{{.Swarm.NodeID}}')
renumber 1 data0 10.77.0.103/32
manager_at 1 10.77.0.103
for node in 2 3; do wait_until 30 join "$node" worker 10.77.0.103; done
expect "$worker" at 3 info -f '{{.Swarm.NodeID}}'
all_connected 10.77.0.103 10.77.0.22 10.77.0.23
wait_until 20 at 1 net check
