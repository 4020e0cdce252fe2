#!/usr/bin/env bash
# Two nodes behind one-to-one NAT and one with a second interface for its tunnels. Only Swarm's UDP port is open.
# The argument, if any, is the balancer of the nodes behind NAT.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/tunnel_lib.sh"
playground_up --no-cluster >/dev/null
"$tree/tests/integration/nat.sh" one-to-one 1 2
ip netns exec skep-net nft 'table ip cloud { chain closed { type filter hook forward priority 0; udp dport 4790 drop; }; }'
second_interface 3 10.77.0.113
for node in ${1:+1 2}; do
  sed -i "s/^balancers = .*/balancers = [\"$1\"]/" "$SKEP_PLAYGROUND_DIR/$(name "$node")/skepd.toml"
  at "$node" plugin reload >/dev/null
done

# moby 27647: published ports were dead, even on one node.
at 1 swarm init --advertise-addr 198.51.100.1 >/dev/null
create_web
wait_until 60 expect "$(name 1)" web 198.51.100.1:8080

join 2 worker 198.51.100.1 --advertise-addr 198.51.100.2
expect_match "'eth9' must be an IPv4 address" join 3 worker 198.51.100.1 --data-path-addr eth9
expect_match "198.51.100.2 belongs to node $(name 2)" join 3 worker 198.51.100.1 --data-path-addr 198.51.100.2
expect '' at 1 node ls -q --filter "name=$(name 3)"
join 3 worker 198.51.100.1 --data-path-addr data0
wait_until 30 expect 10.77.0.113 at 1 node inspect -f '{{.Status.DataPathAddr}}' "$(name 3)"
all_connected 198.51.100.1 198.51.100.2 10.77.0.13

# A node's own clients, also by way of its public address.
for address in 127.0.0.1 198.51.100.2; do
  wait_until 30 reaches_all on 2 curl -sS --max-time 2 "http://$address:8080"
done
expect_match 'tunnel to 10.77.0.113:4789/udp' at 1 net trace "$(name 1)" 8080
wait_until 30 at 1 net check
