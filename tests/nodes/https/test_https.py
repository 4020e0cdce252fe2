"""The label skep.https from the first site to the last. test_https_proxy.py has the details.

SPDX-License-Identifier: Apache-2.0
"""
import json

import pytest

from acme import Pebble, create_site, point, served
from harness import HTTPD, Matching, curl, eventually, needs
from sites import PROXY, Sites


def test_one_proxy_serves_the_labelled_services_and_leaves_with_them(node):
    sites = Sites()
    assert node.get("/services") == []
    for name in "one", "two":
        node.skep("network create -d overlay", name)
        node.skep(f"service create -d --name {name} --network {name} --label skep.https={name}.test", HTTPD)
        assert "no entry node" not in node.skep("status", check=False)
        sites.wait_for(f"{name}.test", "/who")
    assert sites.get("one.test", "/who") != sites.get("two.test", "/who")
    assert len(node.tasks(PROXY)) == 1
    node.docker(f"exec {node.container(PROXY)} haproxy -c -dW -f /run/secrets/haproxy.cfg")  # -dW: a warning fails
    assert curl("-H", "Host: one.test", "-w", "%{http_code} %{redirect_url}", f"{node.address}/a?b") == "308 https://one.test/a?b"
    node.skep("service rm one two")
    node.skep("network rm one two")
    assert node.get("/services") == node.get("/configs") == []
    eventually(lambda: curl(node.address, fails="Failed to connect"))


@pytest.mark.endurance
def test_a_deploy_ends_with_its_urls_and_fails_on_a_wrong_port(node):
    def deploy(label, flags="", **options):
        """Returns the last line. The health check passes whatever the port is."""
        web = {"image": HTTPD, "labels": {"skep.https": label}, "healthcheck": {"test": "true", "interval": "1s"}}
        return node.skep(f"stack deploy {flags} -c - shop", input=json.dumps({"services": {"web": web}}), **options).splitlines()[-1]

    sites = Sites()
    deploy("shop.test:81", "--no-rollback --timeout 15s", fails="shop_web wasn't up in time: 0/1, a task doesn't listen .*: 81 ", status=1)
    assert deploy("shop.test:80/who") == "https://shop.test/who has a valid certificate."
    deploy("shop.test:81/who", fails="shop_web has failed: a task doesn't listen .*: 81 .*was rolled back", status=1)
    sites.wait_for("shop.test", "/who")

    deploy("shop.test:80,www.shop.test:82", "--detach")
    eventually(lambda: node.skep("status", check=False), Matching("^https +warning +www.shop.test .* port 82,"))
    [task] = node.tasks("shop_web")
    node.exec(task["Status"]["ContainerStatus"]["ContainerID"], "busybox httpd -p 82")
    eventually(lambda: "listen" not in node.skep("https ls"))


@needs("pebble", "uacme")
def test_a_label_gets_a_certificate_from_a_ca_and_it_renews_itself(new_cluster, tmp_path):
    (node,) = new_cluster(1)
    node.skep("network create -d overlay sites")
    point("shop.example.com", node.address)
    with Pebble(tmp_path, node, life_s=21) as ca:  # it is renewed after two thirds of that
        node.skep(f"https setup --agree-tos {ca.flags}")
        create_site(node, "shop", "shop.example.com")
        first = served("shop.example.com", ca.root)
        second = served("shop.example.com", ca.root, other_than=first)
        assert ca.issued().index(first) < ca.issued().index(second)
