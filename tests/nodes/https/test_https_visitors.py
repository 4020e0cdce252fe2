"""A release is judged by what its visitors get.

SPDX-License-Identifier: Apache-2.0
"""
import http.client
import itertools
import socket
import time

import pytest

import images
from harness import Matching, Repeated, containing, eventually, node1, run
from receivers import Webhooks
from sites import Sites, Visitor, deploy, push_site, site
from traffic import OUTSIDE, inside

pytestmark = [pytest.mark.cluster(2), pytest.mark.endurance]
CLIENTS = [f"10.77.0.{last}" for last in (201, 202, 203, 204)]


@pytest.fixture(scope="module")
def sites():
    push_site()
    for address in CLIENTS:
        run("ip", "-n", "skep-net", "address", "add", f"{address}/32", "dev", "lo")
    return Sites()


class Crowd(Repeated):
    """Within `with`: two requests a second, from several addresses. `last` is the last answer."""

    def __init__(self, sites, host):
        super().__init__(pause_s=0.5)
        self.sites, self.host, self.clients, self.last = sites, host, itertools.cycle(CLIENTS), None

    def once(self):
        web = http.client.HTTPConnection(self.host)
        with inside(OUTSIDE):
            link = socket.create_connection((node1.address, 443), 30, (next(self.clients), 0))
        web.sock = self.sites.tls.wrap_socket(link, server_hostname=self.host)
        web.request("GET", "/")
        answer = web.getresponse()
        self.last = answer.status, answer.read().decode()


def release(stack, version, status=200, labels=None, **options):
    """The file says nothing about updates."""
    web = site(version, f"{stack}.test:8000", deploy={"update_config": {"monitor": "1s"}})
    web["environment"]["STATUS"] = status
    web["labels"] |= labels or {}
    return deploy(stack, web=web | options.pop("keys", {}), **options)


@pytest.mark.daily
def test_a_site_starts_its_new_task_first_and_has_a_page_for_when_it_is_stopped(sites):
    release("calm", "one")
    with Visitor(sites, "calm.test") as visitor:
        release("calm", "two")
        release("calm", "three", keys={"command": "false"}, fails="rolled back to revision 2")
        eventually(lambda: visitor.answers["two /"])
    assert visitor.failures == []
    node1.skep("stack stop calm")
    eventually(lambda: sites.get("calm.test", status=503), Matching("(?i)maintenance"))
    node1.skep("stack start calm")
    sites.wait_for("calm.test")
    node1.skep("stack rm calm")


def test_a_release_that_answers_500_is_reported_with_its_revision(sites):
    release("told", "one")
    with Crowd(sites, "told.test"), Webhooks() as hooks:
        node1.skep(f"notify add {hooks.url}/json")
        release("told", "two", 500)
        report = eventually(lambda: node1.skep("status", check=False), Matching(r"told_web fails \d+ % of requests since revision 2"), within_s=45)
        assert "skep stack rollback told --to 1" in report
        assert node1.skep("stack history told") == Matching(r"^2 .* good +\d+, [1-9]\d* failed")
        eventually(lambda: str(hooks.messages()), containing("since revision 2"), within_s=120)
        node1.skep("stack rollback told")
        eventually(lambda: "told_web fails" not in node1.skep("status", check=False), within_s=90)
    node1.skep("stack rm told")


def test_with_the_label_the_old_version_comes_back(sites):
    label = {"skep.rollback-within": "10m"}
    release("undone", "one", labels=label)
    with Crowd(sites, "undone.test") as crowd:
        release("undone", "two", 500, label)
        began = time.monotonic()
        eventually(lambda: crowd.last[0], 500)
        eventually(lambda: crowd.last, (200, "one /"), within_s=60)
        print(f"the old version served after {time.monotonic() - began:.0f} s")
    assert node1.get("/skep/v1/stacks/undone/history")[1]["Why"] == Matching(r"^undone_web fails \d+ % of requests$")


def test_a_deploy_says_what_keeps_a_site_from_starting_first_or_from_being_tried(sites):
    keys = {"image": "cached", "command": ["sh", "-c", "echo >/cache/file; exec python3 /app/main.py"]}
    images.push("notes", "cached", {"Volumes": {"/cache": {}}, "User": "", "Healthcheck": None}, {"/app/main.py": images.source("echo_site.py")})
    release("cached", "one", keys=keys)
    eventually(lambda: node1.get("/skep/v1/volume-records"))
    assert "skep.anonymous-volumes=remove" in release("cached", "two", keys=keys)
    node1.skep("service scale -d cached_web=0")
    assert "doesn't try its new version" in release("cached", "three", keys=keys)
    node1.skep("stack rm --volumes cached")


def test_a_request_waits_for_a_task_that_is_slow_to_get_healthy(sites):
    def restart(version):
        web = site(version, "slow.test:8000", order="stop-first",
                   healthcheck={"test": ["CMD", "python3", "-c", "import os, time; exit(time.time() - os.stat('/proc/1').st_ctime < 7)"],
                                "interval": "1s"})
        web["labels"]["skep.startup"] = "compose"
        deploy("slow", web=web)

    restart("one")
    sites.wait_for("slow.test")
    with Visitor(sites, "slow.test") as visitor:
        restart("two")
        eventually(lambda: visitor.answers["two /"])
    assert visitor.failures == []
    node1.skep("service update -d --health-cmd false slow_web")
    eventually(lambda: sites.get("slow.test", status=503))
    node1.skep("stack rm slow")
