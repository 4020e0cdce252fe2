#!/usr/bin/env bash
# skep beside Debian's ufw, firewalld and dockerd, which start later, reload and restart. Each keeps what it protects.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../integration/lib.sh"
source "$tree/tests/integration/firewalls.sh"
need_packages dockerd firewalls/{iptables,libip4tc2,libip6tc2,ufw,firewalld,python3-firewall,python3-nftables}

# Nobody asks for a check here: the repair comes by itself.
all_works() {
  local node
  for node in 1 2 3; do
    wait_until 60 forwards $node
    wait_until 60 web "10.77.0.1$node:8080"
    wait_until 60 at $node exec client timeout 1 wget -qO- "http://10.77.0.1$node:8080"
    expect_isolation $node
  done
  for node in 1 2; do wait_until 60 web "[fd77::1$node]:8080"; done
  wait_until 60 at 1 net check
}
docker_is_as_it_was() {
  local address
  wait_until 60 dockerd 1 exec theirs timeout 1 wget -qO /dev/null http://10.77.0.1:9999/passwd
  wait_until 60 web 10.77.0.11:7000/passwd
  gets 1 client 10.77.0.11:7000 || fail "a port that Docker publishes is closed to skep's containers"
  address=$(dockerd 1 exec hidden hostname -i)
  on 1 curl -sSf -o /dev/null "http://$address/passwd"
  expect_failure gets 1 client "$address" 1
  expect_failure dockerd 1 exec theirs timeout 1 wget -qO- "http://$(at 1 exec server hostname -i)/passwd"
}

playground_up >/dev/null
start_outside
at 1 service create --name web --publish 8080:80 httpd:2.4.34 >/dev/null
lay_packages 1 nft
lay_packages 2 legacy
lay_packages 3 nft
for node in 1 2 3; do
  on $node sysctl -qew net.bridge.bridge-nf-call-iptables=1
  give_ipv6 $node
  start_pair $node
done
start_ufw 1
start_dockerd 1
start_ufw 2
start_firewalld 3
on 1 /usr/bin/docker -H "unix://$SKEP_PLAYGROUND_DIR/${SKEP_PLAYGROUND_PREFIX}1/skep.sock" save busybox:1.28.3 | dockerd 1 load >/dev/null
dockerd 1 network create compose >/dev/null
dockerd 1 run -d --restart always --stop-signal KILL --name theirs --network compose -p 7000:80 busybox:1.28.3 httpd -f -h /etc >/dev/null
dockerd 1 run -d --restart always --stop-signal KILL --name hidden busybox:1.28.3 httpd -f -h /etc >/dev/null
all_works
docker_is_as_it_was

# The node itself stays closed, and the operator's own rules hold.
in_background 1 private busybox httpd -f -p 6000 -h /etc
wait_until 60 on 1 curl -sSf http://10.77.0.11:6000/passwd "http://[fd77::11]:6000/passwd"
expect_failure web "[fd77::11]:6000/passwd"
expect_failure web 10.77.0.11:6000/passwd
expect_failure gets 1 client 10.77.0.11:6000 1
ufw 1 route deny to 10.77.0.1
expect_failure gets 1 client 10.77.0.1:9999 1
ufw 1 route delete deny to 10.77.0.1
ufw 1 deny 8080
expect_failure web "[fd77::11]:8080"
ufw 1 delete deny 8080

ufw 1 reload
ufw 2 default reject routed
on 3 firewall-cmd -q --reload
all_works

stop_background 1 dockerd
start_dockerd 1
on 2 /lib/ufw/ufw-init flush-all >/dev/null
on 2 /lib/ufw/ufw-init start >/dev/null
stop_background 3 firewalld
start_firewalld 3
all_works
docker_is_as_it_was

# A firewalld that has died leaves its rules.
on 3 sh -c 'kill -KILL "$(cat /run/firewalld.id)"'
wait_until 60 expect_match "can't change firewalld \(.*\): start it" at 1 net check
on 3 sed -i 's/^FirewallBackend=.*/FirewallBackend=iptables/' /etc/firewalld/firewalld.conf
on 3 nft delete table inet firewalld
start_firewalld 3
all_works
echo "firewalls: ok"
