#!/usr/bin/env bash
# The steps of the walkthrough that need a balancer, with lb-ipvs on every node, behind a FORWARD policy of DROP.
# Needs a kernel with IPVS. The steps with volumes are left out: they need no balancer, and Ceph is slow in the guest.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../../support/nodes/lib.sh"
source "$tree/tests/support/nodes/firewalls.sh"
need_packages firewalls/iptables

program=skep
command_folder=$(dirname "$SKEP")
own_steps=yes
source "$tree/tests/nodes/manual/walkthrough_body.sh"

playground_up --no-cluster >/dev/null
for node in 1 2 3; do
  lay_packages $node nft
  on $node iptables -P FORWARD DROP
  sed -i 's/^balancers = .*/balancers = ["ipvs"]/' "$SKEP_PLAYGROUND_DIR/$prefix$node/skepd.toml"
  expect 'lb-ipvs is the balancer in use' type $node plugin reload
done
form_the_cluster
type 1 service create -d --name web_server --replicas 0 httpd >/dev/null  # reach_it begins by removing it
reach_it
find_it
rm -r "$scratch"
echo "walkthrough with lb-ipvs: ok"
