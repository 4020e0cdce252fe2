#!/usr/bin/env bash
# with_ipvs.sh NAME: repeats tests of tests/nodes with lb-ipvs. Needs a kernel with IPVS.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../../support/nodes/lib.sh"
export SKEP_BALANCER=ipvs

# node_tests NAME...: runs tests/nodes/SUBJECT/test_NAME.py, with its long tests.
node_tests() {
  local name files=()
  for name; do files+=("$tree"/tests/nodes/*/"test_$name.py"); done
  /usr/bin/python3 -m pytest "${files[@]}"
}

case $1 in
  attacks)
    modprobe br_netfilter  # or the attacks would run only without it
    sysctl -qw net.ipv4.ip_forward=1  # of the guest, from which every new namespace inherits it
    node_tests attacks
    ;;
  encryption)  # with the kernel's WireGuard; only node 2 has lb-ipvs
    modprobe wireguard
    node_tests encryption
    ;;
  flood) PYTEST_ADDOPTS=--syns=100000 node_tests flood ;;  # as many SYNs as an emulated processor has time for
  host_ports) node_tests host_ports reserved_ports ;;
  nat) PYTEST_ADDOPTS='-k one_to_one_nat' node_tests node_addresses ;;  # lb-ipvs behind NAT, and lb-ebpf on node 3
  *) fail "there is no test $1" ;;
esac
