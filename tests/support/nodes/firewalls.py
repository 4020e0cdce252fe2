"""Lets a test call firewalls.sh, which starts Debian's ufw, firewalld and dockerd on a node.

SPDX-License-Identifier: Apache-2.0
"""
from harness import TREE, needs, node1

IPTABLES = ("firewalls/iptables", "firewalls/libip4tc2", "firewalls/libip6tc2")


def needs_packages(*folders):
    """`./dev test` or `./dev test --all` unpacks them into out/."""
    return needs(*(TREE / "out" / one / "usr" for one in folders))


def firewalls(script):
    """Runs functions of firewalls.sh."""
    return node1.pipeline(f"source {TREE}/tests/support/nodes/lib.sh; source $tree/tests/support/nodes/firewalls.sh; {script}",
                          timeout_s=300)
