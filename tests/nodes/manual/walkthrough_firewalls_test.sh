#!/usr/bin/env bash
# The walkthrough on nodes that also run Debian's dockerd and ufw, with only Swarm's ports and the published one open.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../../support/nodes/lib.sh"
source "$tree/tests/support/nodes/firewalls.sh"
need_packages dockerd firewalls/{iptables,libip4tc2,libip6tc2,ufw}

program=skep
command_folder=$(dirname "$SKEP")
own_steps=yes
source "$tree/tests/nodes/manual/walkthrough_body.sh"
heal_limit_ms=30000  # the plain walkthrough tests the speed

# boot NODE nft|legacy
boot() {
  lay_packages "$@"
  start_ufw "$1"
  ufw "$1" allow 8080/tcp
  start_dockerd "$1"
}

shared_volumes=--shared-volumes
(: <>/dev/fuse) 2>/dev/null || shared_volumes=
playground_up --no-cluster $shared_volumes >/dev/null
boot 1 nft
boot 2 nft
boot 3 legacy
form_the_cluster
watch_a_deployment
run_a_service
look_at_it
survive_a_power_cut
boot 2 nft
reach_it
for node in 1 2 3; do
  give_ipv6 $node
  wait_until 30 web "[fd77::1$node]:8080"
done
find_it
start_outside
wait_until 30 in_test timeout 1 wget -qO- http://10.77.0.1:9999/passwd
wait_until 30 type 1 net check
change_it
[[ -z $shared_volumes ]] || keep_its_data
leave_and_clear
for node in 1 2 3; do
  says '^-P INPUT DROP$' on $node iptables -S
  dockerd $node network create still-works >/dev/null
done
rm -r "$scratch"
[[ $shared_volumes ]] || skip "shared volumes need /dev/fuse; the rest of the walkthrough passed"
echo "walkthrough beside dockerd and ufw: ok"
