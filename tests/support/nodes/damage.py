"""Kinds of manual damage to a node's network, and the message expected for each.

lb_ebpf/repair_test.py tries each kind on the drivers, tests/nodes/networks/test_net_repair.py some of them on whole nodes.
SPDX-License-Identifier: Apache-2.0
"""
import re
import subprocess

# Maps are found through the programs on the node's own devices: other nodes have maps of the same names.
PRELUDE = r"""
overlay() { nsenter --net=$OVERLAY "$@"; }
task() { nsenter --net=$TASK "$@"; }
first() { grep -om1 "$1[0-9a-f_]*"; }
vxlan() { overlay ip link | first skx; }
ingress_tunnel() { ip link | first skx; }
port() { "$@" ip link | first skv; }
table() { nft list tables | grep -m1 skep_$1; }
map_of() {
  for id in $(bpftool prog show $(grep -om1 ' id [0-9]*') | sed -n 's/.*map_ids //p' | tr , ' '); do
    if bpftool map show id $id | grep -q "name skep_$1 "; then echo id $id; return; fi
  done
}
mesh_map() { tc filter show dev skep0 ingress | map_of $1; }
overlay_map() { overlay tc filter show dev $(port overlay) ingress | map_of $1; }
keys() { bpftool -j map dump "$@" | grep -o '"key":[^]]*' | cut -d[ -f2 | tr '",' '  '; }
flush() { keys "$@" | while read -r key; do bpftool map delete "$@" key $key; done; }
zeros() { printf '0 %.0s' $(seq $1); }
"""

# kind: (script, a regular expression for the message)
KINDS = {
    "neighbour deleted": ("overlay ip neighbour del $PEER dev $(vxlan)", r"neighbour \S+ is missing"),
    "neighbour wrong": ("overlay ip neighbour replace $PEER lladdr 02:00:00:00:00:01 dev $(vxlan)",
                        r"neighbour \S+ leads to 02:00:00:00:00:01"),
    "neighbour stray": ("overlay ip neighbour add 10.9.9.9 lladdr 02:00:00:00:00:01 dev $(vxlan)",
                        "neighbour 10.9.9.9 belongs to no peer"),
    "forwarding entry deleted": ("overlay bridge fdb del $PEER_MAC dev $(vxlan) self",
                                 r"forwarding entry \S+ is missing(?! or)"),
    "forwarding entry wrong": ("overlay bridge fdb replace $PEER_MAC dev $(vxlan) dst 10.9.9.9", "leads to 10.9.9.9"),
    "forwarding entry stray": ("overlay bridge fdb add 00:00:00:00:00:00 dev $(vxlan) dst 10.9.9.9",
                               "00:00 belongs to no peer"),
    "bridge's entry deleted": ("overlay bridge fdb del $PEER_MAC dev $(vxlan) master", "bridge's forwarding entry"),
    "VXLAN down": ("overlay ip link set $(vxlan) down", r"VXLAN \S+ is down"),
    "VXLAN deleted": ("overlay ip link del $(vxlan)", r"VXLAN \S+ is missing"),
    "VXLAN's MTU wrong": ("overlay ip link set $(vxlan) mtu 1000", r"VXLAN \S+ has MTU 1000"),
    "VXLAN's source wrong": ("overlay ip link set $(vxlan) type vxlan local 10.9.9.9", "wrong tunnel settings"),
    "overlay's bridge down": ("overlay ip link set br0 down", "bridge br0 is down"),
    "overlay's bridge deleted": ("overlay ip link del br0", "bridge br0 is missing"),
    "overlay's port down": ("overlay ip link set $(port overlay) down", "link skv.* is down"),
    "overlay's port unplugged": ("overlay ip link set $(port overlay) nomaster", "not a port of bridge br0"),
    "overlay's port deleted": ("overlay ip link del $(port overlay)", "link skv.* is missing"),
    "overlay unmounted": ("umount -l $OVERLAY", r"namespace \S+ is missing"),
    "virtual IP deleted": ("overlay ip address del $VIP/32 dev br0", r"virtual IP \S+ is missing"),
    "virtual IP stray": ("overlay ip address add 10.9.9.9/32 dev br0", "10.9.9.9 belongs to no service"),
    "ingress tunnel down": ("ip link set $(ingress_tunnel) down", r"VXLAN \S+ is down"),
    "ingress tunnel deleted": ("ip link del $(ingress_tunnel)", "skep_tunnel is gone|VXLAN .* is missing"),
    "bridge down": ("ip link set skep0 down", "bridge skep0 is down"),
    "bridge deleted": ("ip link del skep0", "bridge skep0 is missing"),
    "bridge's MAC wrong": ("ip link set skep0 address 02:00:00:00:00:01", "bridge skep0 has MAC"),
    "bridge's route deleted": ("ip route flush dev skep0", "bridge skep0 lacks the route"),
    "port unplugged": ("ip link set $(port) nomaster", "not a port of bridge skep0"),
    "port not isolated": ("bridge link set dev $(port) isolated off", "has isolation off"),
    "port's address filter removed": ("tc filter del dev $(port) ingress", "link skv.* lacks its address filter"),
    "port's address filter opened": ("tc filter replace dev $(port) egress prio 1 handle 1 bpf da bytecode '1,6 0 0 0'",
                                     "link skv.* lacks its address filter"),
    "task's address filter removed": ("task tc filter del dev eth1 ingress prio 1", "eth1 .* lacks its address filter"),
    "port learns": ("bridge link set dev $(port) learning on", "has learning on"),
    "port's entry deleted": ("bridge fdb del $(task ip link show eth0 | first 02:42:..:..:..:) dev $(port) master",
                             "link skv.* lacks the forwarding entry"),
    "bridge's neighbours flushed": ("ip neighbour flush dev skep0 nud all", "bridge skep0 lacks the neighbour"),
    "task's neighbours flushed": ("task ip neighbour flush dev eth0 nud all", "eth0 .* lacks the neighbour"),
    "task's interface down": ("task ip link set eth0 down", "interface eth0 .* is down"),
    "task's MTU wrong": ("task ip link set eth1 mtu 1300", "interface eth1 .* has MTU 1300"),
    "task's address deleted": ("task ip -4 address flush dev eth1", "interface eth1 .* lacks the address"),
    "task's route deleted": ("task ip route flush dev eth1", "interface eth1 .* lacks the route"),
    "task's default route deleted": ("task ip route del default", "lacks the default route"),
    "bridge's IPv6 on": ("echo 0 >/proc/sys/net/ipv6/conf/skep0/disable_ipv6", "bridge skep0 has IPv6 on"),
    "port's IPv6 on": ("echo 0 >/proc/sys/net/ipv6/conf/$(port)/disable_ipv6", "link skv.* has IPv6 on"),
    "ingress tunnel's IPv6 on": ("echo 0 >/proc/sys/net/ipv6/conf/$(ingress_tunnel)/disable_ipv6", r"VXLAN \S+ has IPv6 on"),
    "task's IPv6 on": ("echo 0 | task tee /proc/sys/net/ipv6/conf/all/disable_ipv6", "interface eth1 .* has IPv6 on"),
    "masquerading flushed": ("nft flush $(table bridge)", "table ip skep_bridge"),
    "tunnel's table deleted": ("nft delete $(table vxlan)", "table inet skep_vxlan"),
    "tunnel's nodes flushed": ("set -- $(table vxlan); nft flush set $2 $3 nodes", "table inet skep_vxlan"),
    "tunnel's table extended": ("set -- $(table vxlan); nft add chain $2 $3 stray", "table inet skep_vxlan"),
    "bridge's forwarding off": ("echo 0 >/proc/sys/net/ipv4/conf/skep0/forwarding", "skep0/forwarding is not 1"),
    "forwarding off": ("echo 0 >/proc/sys/net/ipv4/ip_forward", "ip_forward is 0"),
    "loopback's switch off": ("echo 0 >/proc/sys/net/ipv4/conf/lo/route_localnet", "route_localnet is 0"),
    "frontends flushed": ("flush $(mesh_map frontends)", "map skep_frontends has missing"),
    "frontend stray": ("map=$(mesh_map frontends); set -- $(keys $map); "
                       "bpftool map update $map key $1 $2 $3 $4 10 9 9 9 0 80 6 0 value $(zeros 32)", "10.9.9.9:80"),
    "pages flushed": ("flush $(mesh_map pages)", "map skep_pages"),
    "backend altered": ("map=$(mesh_map backends); "
                        "bpftool map update $map key $(keys $map | sed -n 1p) value $(zeros 32)", "map skep_backends"),
    "node's addresses flushed": ("flush $(tc filter show dev eth0 ingress | map_of addresses)", "map skep_addresses"),
    "targets altered": ("bpftool map update $(mesh_map targets) key $(zeros 8) value $(zeros 8)", "map skep_targets"),
    "task ports flushed": ("flush $(overlay tc filter show dev $(vxlan) ingress | map_of task_ports)",
                           "map skep_task_ports"),
    "mesh's settings altered": ("bpftool map update $(mesh_map settings) key 0 0 0 0 value $(zeros 44)",
                                "map skep_settings"),
    "overlay's settings altered": ("bpftool map update $(overlay_map settings) key 0 0 0 0 value $(zeros 44)",
                                   "map skep_settings"),
    "uplink's filter removed": ("tc filter del dev eth0 ingress", "device eth0 lacks the program"),
    "task's filters removed": ("for n in 0 1; do task tc qdisc del dev eth$n clsact 2>&1 || :; done",
                               "lacks its programs"),
    "VXLAN's filter removed": ("overlay tc filter del dev $(vxlan) ingress", "lacks the program skep_arrival"),
    "port's filter removed": ("overlay tc qdisc del dev $(port overlay) clsact", "lacks the program skep_departure"),
}

STATE = r"""
for place in "" overlay task; do
  printf '%s\n' 'address show up' 'route show' 'neighbour show nud permanent' | $place ip -4 -batch -
  $place ip link show up
done
overlay bridge fdb | grep -E 'dst|static'
nft list ruleset | sed '/hook forward/s/policy.*//'  # drop, once skep has had to switch forwarding on
cat /proc/sys/net/ipv4/ip_forward
"""


class Victim:
    """A node with one overlay. `node`, `overlay` and `task` are paths of namespaces; `peer` is a remote task's IP."""

    def __init__(self, node, overlay, task, peer, vip):
        self.node = node
        mac = ":".join(f"{int(byte):02x}" for byte in peer.split("."))
        self.prelude = f"OVERLAY={overlay} TASK={task} PEER={peer} PEER_MAC=02:42:{mac} VIP={vip}{PRELUDE}"

    def run(self, script):
        return subprocess.check_output(["nsenter", f"--net={self.node}", "sh", "-ec", self.prelude + script], text=True)

    def state(self):
        """Describes the kernel's state, omitting details that differ or lag on a recreated link."""
        incidental = r"^\d+: |@\w+|<.*>|qdisc \w+|state \w+|link-netns.*|link/ether.*|linkdown|elements = {[^}]*expires[^}]*}"
        return {line.strip() for line in re.sub(incidental, "", self.run(STATE), flags=re.M).splitlines()}
