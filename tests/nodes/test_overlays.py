"""Addresses, names and options of overlay networks.

SPDX-License-Identifier: Apache-2.0
"""
import pytest

from harness import HTTPD


@pytest.mark.parametrize("name, subnet, option, address", [("chosen", "10.71.0.0/24", "--ip 10.71.0.9", "10.71.0.9"),
                                                           ("last", "10.72.0.0/30", "", "10.72.0.2")])
def test_a_restarted_container_gets_its_address_again(node, name, subnet, option, address):
    node.docker(f"network create -d overlay --attachable --subnet {subnet} {name}")
    node.docker(f"run -d --name {name} --network {name} {option} {HTTPD}")
    for _ in range(6):
        node.docker(f"restart -t 0 {name}")
        assert node.get(f"/containers/{name}/json")["NetworkSettings"]["Networks"][name]["IPAddress"] == address
    node.docker(f"run -d --network {name} {option} {HTTPD}", fails="is not free|no address is left")
