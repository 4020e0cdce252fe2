"""Clusters whose clocks are wrong, or that were switched off until their certificates had expired.

Each skepd gets its clock from tests/support/fakes/clock. The machine's own clock is never changed.

SPDX-License-Identifier: Apache-2.0
"""
import datetime
import re
import ssl
import time

import pytest

from clocks import DAY_S, preload_clock, set_clock
from harness import BUSYBOX, eventually, run

pytestmark = pytest.mark.endurance
IN_1970 = 1 - time.time() / DAY_S  # days from today


def restart(nodes, days):
    """Kills all these daemons, and then starts them with that clock."""
    for node in nodes:
        node.playground("kill")
    for node in nodes:
        set_clock(node, days)
        node.playground("start")


@pytest.fixture
def with_clocks(new_cluster):
    """`with_clocks(days, ...)` forms a cluster of nodes whose clocks are so many days ahead."""
    def form(*clocks):
        cluster = new_cluster(len(clocks), "--no-cluster")
        preload_clock()
        for node, days in zip(cluster, clocks):
            restart([node], days)
        manager, *workers = cluster
        manager.docker("swarm init --advertise-addr", manager.address)
        for node in workers:
            node.docker("swarm join --token", manager.docker("swarm join-token -q worker"), manager.address)
        return cluster
    return form


def days_ahead(text):
    return round((datetime.datetime.fromisoformat(text).timestamp() - time.time()) / DAY_S)


def issued(node):
    """The date of the node's certificate, in days from today."""
    start = run("openssl", "x509", "-noout", "-startdate", "-in", node.folder / "data/pki/node.pem")
    return round((ssl.cert_time_to_seconds(start.removeprefix("notBefore=")) - time.time()) / DAY_S)


def wait_until_renewed(cluster, days):
    """A row can say "ready" from before a restart, so this also sends a request through each node's session."""
    eventually(lambda: [issued(node) for node in cluster], [days] * len(cluster.nodes))
    for node in cluster:
        eventually(lambda: cluster[1].skep("--node", node.name, "info", "--format", "{{.Name}}"), node.name)
    cluster.wait_until_ready()


def test_a_cluster_returns_after_100_days_and_with_an_approval_after_two_years(with_clocks):
    manager, worker = cluster = with_clocks(0, 0)
    restart(cluster, 100)
    wait_until_renewed(cluster, 100)
    assert f"name={worker.name}" in manager.docker("events --filter type=audit --since 1 --until", int(time.time() + 100 * DAY_S) + 1)

    restart(cluster, 830)
    manager.docker("swarm init --force-new-cluster")
    advice = eventually(lambda: re.search("over a year ago.*`skep (.*)`", worker.get("/info")["Swarm"]["Error"]))
    assert issued(worker) == 100
    manager.skep(advice[1])
    wait_until_renewed(cluster, 830)


def test_three_locked_managers_return_after_100_days_and_with_three_different_clocks(with_clocks):
    cluster = with_clocks(0, 0, 0)
    cluster[1].docker("swarm update --autolock")
    key = cluster[1].docker("swarm unlock-key -q")
    cluster[1].docker("node promote", cluster[2].name, cluster[3].name)
    eventually(lambda: cluster[1].docker("node ls --format {{.ManagerStatus}}").count("Reachable"), 2)
    restart(cluster, 100)
    for node in cluster:
        node.docker("swarm unlock", input=key)
    wait_until_renewed(cluster, 100)

    for node, days in zip(cluster, (IN_1970, 0, 900)):
        restart([node], days)
        node.docker("swarm unlock", input=key)
    for node in cluster:
        eventually(lambda: node.docker("node update --label-add written=yes", node.name))
    for node in cluster:
        set_clock(node, 0)
    wait_until_renewed(cluster, 0)
    assert all("BEGIN PRIVATE KEY" not in (node.folder / "data/pki/node.pem").read_text() for node in cluster)


def test_a_certificate_from_a_clock_that_was_ahead_is_renewed_again(with_clocks):
    manager, _ = cluster = with_clocks(0, 0)
    restart([manager], 80)
    eventually(lambda: issued(manager), 80)
    restart([manager], 0)
    wait_until_renewed(cluster, 0)


def test_dates_and_waits_recover_from_a_clock_that_was_ahead(with_clocks):
    manager, = with_clocks(0)
    set_clock(manager, 365)
    manager.docker("service create -d --name again --restart-delay 3s", BUSYBOX, "true")
    eventually(lambda: manager.tasks("again", "complete"))
    set_clock(manager, 0)
    manager.docker("config create today -", input="x")
    assert days_ahead(manager.get("/configs/today")["CreatedAt"]) == 0
    assert "name=today" in manager.docker("events --since 5m --until", int(time.time()) + 1)
    earlier = {task["ID"] for task in manager.tasks("again")}
    eventually(lambda: {task["ID"] for task in manager.tasks("again")} - earlier)

    restart([manager], IN_1970)
    manager.docker("config create unset -", input="x")
    assert days_ahead(manager.get("/configs/unset")["CreatedAt"]) == 0


def test_a_new_leader_whose_clock_is_ahead_ends_no_delay(with_clocks):
    first, second = with_clocks(0, 0)
    first.docker("node promote", second.name)
    eventually(lambda: first.docker("node ls --format {{.ManagerStatus}}").count("Reachable"), 1)
    first.docker("service create -d --name later --restart-delay 30m", BUSYBOX, "true")
    eventually(lambda: first.tasks("later", "complete"))
    restart([second], 1)
    eventually(lambda: first.docker("node demote", first.name))
    eventually(lambda: second.get(f"/nodes/{second.name}")["ManagerStatus"].get("Leader"))
    second.docker("config create planned -", input="x")
    assert days_ahead(second.get("/configs/planned")["CreatedAt"]) == 1
    assert sorted(task["DesiredState"] for task in second.tasks("later")) == ["ready", "shutdown"]


@pytest.mark.parametrize("clocks", [(IN_1970, 9000), (9000, IN_1970)], ids=["manager in 1970", "worker in 1970"])
def test_wrong_clocks_at_init_and_join_leave_no_mark(with_clocks, clocks):
    cluster = with_clocks(*clocks)
    set_clock(cluster[1], 0)
    wait_until_renewed(cluster, 0)
    root = cluster[1].folder / "data/pki/root.crt"
    run("openssl", "verify", "-CAfile", root, root)


@pytest.mark.daily
def test_an_idle_leader_runs_a_scheduled_job_once_after_a_jump_and_once_after_an_outage(with_clocks):
    manager, = with_clocks(0)
    hour = (time.gmtime().tm_hour + 12) % 24
    manager.skep("service create --name nightly --mode replicated-job --label", f"skep.schedule=0 {hour} * * *", BUSYBOX, "true")
    set_clock(manager, 3)
    eventually(lambda: len(manager.tasks("nightly", "complete")), 1)
    restart([manager], 6)
    eventually(lambda: len(manager.tasks("nightly", "complete")), 2)
    set_clock(manager, 0)
    eventually(lambda: "nightly may repeat a run" in manager.skep("status", check=False))
    assert re.search(r"in 1[12] hours", manager.skep("service ls"))
    assert len(manager.tasks("nightly")) == 2
