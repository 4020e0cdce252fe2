#!/usr/bin/env bash
# nat.sh one-to-one|many-to-one NODE...: puts nodes of a playground behind NAT. Call it before they join (--no-cluster).
#
# A node keeps its address on eth0 as its private one, and reaches all other nodes through the playground's gateway.
#   one-to-one    node N is 198.51.100.N in both directions, as in a cloud
#   many-to-one   it is seen as 198.51.100.100 with other ports, and gets replies only
# Nodes that were never named keep their real addresses. All get a default route, and `web` reaches the public addresses.
# After `playground crash` and `start`, call it again for that node.
# SPDX-License-Identifier: Apache-2.0
set -euo pipefail

kind=$1
shift
prefix=skep-${SKEP_PLAYGROUND_PREFIX:-node}
gateway() { ip netns exec skep-net "$@"; }

read -r bridge router < <(ip -n skep-net -4 -br address show type bridge | awk '{ sub("/.*", "", $3); print $1, $3 }')
net=${router%.*}
gateway sysctl -qew net.ipv4.ip_forward=1 net.bridge.bridge-nf-call-iptables=0 \
  net.ipv4.conf.all.send_redirects=0 "net.ipv4.conf.$bridge.send_redirects=0"
gateway ip route replace 198.51.100.0/24 dev "$bridge"
for namespace in /run/netns/"$prefix"*; do
  ip -n "${namespace##*/}" route replace default via "$router"
  # `ethtool -K eth0 tx off`. A real NAT gets finished packets; Linux 6.1 spoils a tunnel's checksum in unfinished ones.
  nsenter --net="$namespace" python3 -Sc 'import array, fcntl, socket, struct
off = array.array("I", [0x17, 0])
fcntl.ioctl(socket.socket(), 0x8946, struct.pack("16sP16x", b"eth0", off.buffer_info()[0]))'
done

for node in "$@"; do
  private=$net.$((10 + node))
  # More specific than the route of eth0's own subnet.
  for half in 0 128; do ip -n "$prefix$node" route replace "$net.$half/25" via "$router" dev eth0 onlink; done
  ip -n "$prefix$node" route replace "$router" dev eth0
  case $kind in
    one-to-one) inward="ip daddr 198.51.100.$node dnat to $private" outward="snat to 198.51.100.$node" ;;
    many-to-one) inward="" outward="snat to 198.51.100.100 random" ;;
    *) echo "nat.sh: $kind is neither one-to-one nor many-to-one" >&2 && exit 2 ;;
  esac
  gateway nft -f - <<RULES
table ip nat$node
delete table ip nat$node
table ip nat$node {
  chain arriving { type nat hook prerouting priority dstnat; $inward
  }
  chain own { type nat hook output priority -100; $inward
  }
  chain leaving { type nat hook postrouting priority srcnat; ip saddr $private $outward
  }
}
RULES
done
