"""The label skep.https from the first site to the last. test_https_proxy.py has the details.

SPDX-License-Identifier: Apache-2.0
"""
from harness import HTTPD, curl, eventually
from sites import PROXY, Sites


def test_one_proxy_serves_the_labelled_services_and_leaves_with_them(node):
    sites = Sites()
    assert node.get("/services") == []
    for name in "one", "two":
        node.skep("network create -d overlay", name)
        node.skep(f"service create -d --name {name} --network {name} --label skep.https={name}.test", HTTPD)
        sites.wait_for(f"{name}.test", "/who")
    assert sites.get("one.test", "/who") != sites.get("two.test", "/who")
    assert len(node.tasks(PROXY)) == 1
    assert curl("-H", "Host: one.test", "-w", "%{http_code} %{redirect_url}", f"{node.address}/a?b") == "308 https://one.test/a?b"
    node.skep("service rm one two")
    node.skep("network rm one two")
    assert node.get("/services") == node.get("/configs") == []
    eventually(lambda: curl(node.address, fails="Failed to connect"))
