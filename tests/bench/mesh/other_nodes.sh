#!/usr/bin/env bash
# Makes two namespaces that answer for all pretended nodes and tasks of main.cpp. Run it below tests/support/isolated.sh.
#
# `nodes` has every node's address, and the tunnels' sockets. `tasks` has their VXLANs, answers probes, and serves HTTP at
# every address of the overlay and for every published port (docs/drivers/tunnel.md).
# SPDX-License-Identifier: Apache-2.0
set -euo pipefail
ip netns add nodes
ip netns add tasks
ip link add uplink up type veth peer name uplink netns nodes
ip address add 192.0.2.1/24 dev uplink
ip route add default via 192.0.2.2
ip -n nodes -batch - <<END
link set lo up
link set uplink up
address add 192.0.2.2/24 dev uplink
route add local 198.18.0.0/15 dev lo
END

# tunnel NAME ID PORT MAC
tunnel() {
  ip -n nodes link add "$1" address "$4" type vxlan id "$2" dstport "$3" local 198.18.0.1 remote 192.0.2.1 nolearning
  ip -n nodes link set "$1" netns tasks
  ip -n tasks link set "$1" up
  ip netns exec tasks nft "add table netdev any_mac
    add chain netdev any_mac $1 { type filter hook ingress device $1 priority 0; meta pkttype set host; }"
}
ip netns exec tasks sysctl -q net.ipv4.conf.{all,default}.rp_filter=0
tunnel probes 0 4789 02:42:c6:12:00:01
tunnel overlay 4097 4789 02:42:0a:40:08:00
tunnel requests 80 4790 02:42:00:00:00:02
tunnel replies $((0xffffff)) 4790 02:42:00:00:00:01
ip -n tasks -batch - <<END
link set lo up
address add 203.0.113.1/32 dev requests
route add local default dev lo table main
route add 192.0.2.1 dev probes
neighbour add 192.0.2.1 lladdr 02:42:c0:00:02:01 dev probes
route add 192.0.2.2 dev replies
neighbour add 192.0.2.2 lladdr 02:42:00:00:00:00 dev replies
route add 10.64.0.2 dev overlay
neighbour add 10.64.0.2 lladdr 02:42:0a:40:00:02 dev overlay
END
ip netns exec tasks nft "add table ip ports
  add chain ip ports arrivals { type nat hook prerouting priority -100; iif requests meta l4proto tcp redirect to :80; }"
mkdir /run/site
echo far >/run/site/index.html
ip netns exec tasks busybox httpd -h /run/site &>/dev/null
