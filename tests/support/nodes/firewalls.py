"""Lets a test call firewalls.sh, which starts Debian's ufw, firewalld and dockerd on a node.

SPDX-License-Identifier: Apache-2.0
"""
import pytest

from harness import TREE, node1

IPTABLES = ("firewalls/iptables", "firewalls/libip4tc2", "firewalls/libip6tc2")


def needs_packages(*folders):
    missing = [one for one in folders if not (TREE / "out" / one / "usr").is_dir()]
    return pytest.mark.skipif(bool(missing), reason=f"`./dev test` or `./dev test --all` unpacks {', '.join(missing)} into out/")


def firewalls(script):
    """Runs functions of firewalls.sh."""
    return node1.pipeline(f"source {TREE}/tests/support/nodes/lib.sh; source $tree/tests/support/nodes/firewalls.sh; {script}",
                          timeout_s=300)
