#!/usr/bin/env bash
# Containers work behind a firewall that drops forwarded packets, or `net check` says what to do. Issue 26: they reached
# neither the outside nor each other, and it found no difference. tests/endurance has the real ufw, firewalld and dockerd.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/lib.sh"
source "$tree/tests/integration/firewalls.sh"
need_packages firewalls/{iptables,libip4tc2,libip6tc2}

playground_up --nodes 1 --no-cluster >/dev/null
on 1 sysctl -qew net.bridge.bridge-nf-call-iptables=1
start_outside
start_pair 1

# A table that was written by hand is its author's.
on 1 nft 'add table inet mine; add chain inet mine forward { type filter hook forward priority 0; policy drop; }'
expect_match 'inet mine forward drops .*: add the rules `iifname "sk\*" accept` and `oifname "sk\*" accept`' at 1 net check
on 1 nft 'add rule inet mine forward iifname "sk*" accept; add rule inet mine forward oifname "sk*" accept'
wait_until 30 at 1 net check
forwards 1 || fail "the advice didn't help"

lay_packages 1 nft
on 1 iptables-nft -P FORWARD DROP
on 1 iptables-legacy -w -A FORWARD -p tcp --dport 8888 -j DROP
on 1 iptables-legacy -w -A FORWARD -j REJECT
wait_until 30 at 1 net check
forwards 1 || fail "the firewalls stay closed"
expect_isolation 1
# Behind the operator's rules, and before the default.
expect 'DROP skep REJECT' on 1 sh -c 'iptables-legacy -w -S FORWARD | grep -Eo "DROP|skep|REJECT " | xargs'

# IPv6 clients reach a published port, and no other. The second connection meets the first one's TIME_WAIT.
from_one_port() {
  ip netns exec skep-net python3 -c 'import socket
with socket.create_connection(("fd77::11", 8080), 5, ("::", 5555)) as client:
    client.sendall(b"GET /passwd HTTP/1.0\r\n\r\n")
    assert b"root" in client.makefile("rb").read()'
}
give_ipv6 1
at 1 run -d -p 8080:80 busybox:1.28.3 httpd -f -h /etc >/dev/null
in_background 1 proxy python3 -c 'import signal, socket
server = socket.create_server(("::", 6000), family=socket.AF_INET6)
server.setsockopt(socket.SOL_IP, socket.IP_TRANSPARENT, 1)
signal.pause()'
connects() { ip netns exec skep-net timeout 1 bash -c ": </dev/tcp/fd77::11/$1"; }
wait_until 30 connects 6000
for program in ip6tables-{nft,legacy}; do
  on 1 $program -w -A INPUT -p ipv6-icmp -j ACCEPT
  on 1 $program -w -A INPUT -m conntrack --ctstate ESTABLISHED -j ACCEPT
  on 1 $program -w -P INPUT DROP
done
wait_until 30 at 1 net check
wait_until 30 from_one_port
wait_until 30 from_one_port
expect_failure connects 6000

# A reload, and a program that fails.
on 1 mount --bind /bin/false /usr/sbin/xtables-legacy-multi
on 1 iptables-nft -F
wait_until 30 expect_match "can't change iptables-legacy \(.*\): install the package iptables" at 1 net check
on 1 umount -l /usr/sbin/xtables-legacy-multi  # a check may be running it
wait_until 30 at 1 net check
forwards 1 || fail "the opening wasn't repaired"
echo "firewalls: ok"
