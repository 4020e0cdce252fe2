"""Cluster volumes on a real Ceph, with the stock client: their daily use, lost nodes, and storage that fails.

Node 1 manages, and nodes 2 and 3 run the tasks. After each test everything is removed, and no image, mapping or fence
may be left.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import functools
import os
import re
import shutil
import time
from pathlib import Path
from subprocess import STDOUT

import pytest

from harness import CEPH, Cluster, Matching, all_nodes, eventually, needs, node1, node2, node3, run, run_in
from recipes import EXAMPLES, deploy_example, push_postgres
from traffic import OUTSIDE, replicas

pytestmark = [pytest.mark.cluster(3, "--ceph"), pytest.mark.endurance, needs(*CEPH)]
STAND_INS = node1.folder / "stand-ins"
CALLS = STAND_INS / "calls"
STACK = """
version: "3.8"
services:
  db:
    image: httpd
    volumes: [data:/data]
    deploy: {replicas: 2, placement: {constraints: [node.role == worker]}}
volumes:
  data: {name: "data-{{.Task.Slot}}", driver: rbd, driver_opts: {size: 32M}}
"""
soon = functools.partial(eventually, within_s=120)


def volume(name, flags="", **options):
    node1.docker(f"volume create -d rbd --scope single --sharing none --required-bytes 32M {flags} {name}", **options)


def service(name, source, flags=""):
    node1.docker(f"service create -d --name {name} --constraint node.role==worker --label skep.node-loss-grace=1s "
           f"--restart-delay 1s --update-monitor 1s --mount type=cluster,target=/data,source={source} {flags} httpd")


def nodes_of(name):
    return [all_nodes()[number - 1] for number in sorted(one.node for one in replicas(name))]


def runs(name, count=1):
    soon(lambda: len(node1.running(name)), count)


def runs_on(name, *nodes):
    soon(lambda: nodes_of(name), list(nodes))


def waits(name, pattern):
    soon(lambda: node1.docker("service ps --no-trunc", name), Matching(pattern))


def save(task, text):
    node1.exec(task, f"echo {text} | dd of=/data/file conv=fsync")


def saved(task):
    return node1.exec(task, "cat /data/file")


def device_of_db():
    return re.search(r"/dev/(loop\d+) /data ", node1.exec("db.1", "cat /proc/mounts"))[1]


def fences():
    return re.findall(r"(\S+):0/0 ", node1.run("ceph osd blocklist ls"))


def is_mapped(node):
    return "rbd-fuse" in node.playground("pids")


def old_and_new():
    """The node that runs db, and the other worker."""
    return (node2, node3) if nodes_of("db") == [node2] else (node3, node2)


def start_db(flags=""):
    volume("data", flags)
    service("db", "data")
    runs("db")
    save("db.1", "one")
    return old_and_new()


def drain(source, target, text):
    """db must arrive on `target` with this text in its file."""
    node1.set_availability(source, "drain")
    runs_on("db", target)
    assert saved("db.1") == text
    node1.set_availability(source, "active")


def moves_back(old, new):
    save("db.1", "two")
    drain(new, old, "two")


@contextlib.contextmanager
def stand_in(program, script):
    """On every node, `script` runs before the real program."""
    run("install", "-D", "/dev/stdin", STAND_INS / program, input=f'#!/bin/sh\n{script}\nexec {shutil.which(program)} "$@"\n')
    run("cp", "-au", "/usr/local/sbin/.", STAND_INS)  # with_bundled.sh may have put programs there
    for node in all_nodes():
        node.run("mount --bind", STAND_INS, "/usr/local/sbin")
    yield
    (STAND_INS / program).unlink()


def assert_few_retries():
    assert CALLS.read_text()
    CALLS.write_text("")
    time.sleep(10)
    assert len(CALLS.read_text().splitlines()) <= 10
    CALLS.unlink()


@pytest.fixture(autouse=True)
def nothing_is_left(request):
    yield
    if request.function is test_down_leaves_nothing:
        return
    node1.docker("service rm", *node1.docker("service ls -q").split())
    for name in node1.run("rbd ls").split():
        soon(lambda: node1.docker(f"volume rm {name}"))
    soon(lambda: (node1.run("rbd ls"), node1.skep("volume ls -q -f driver=rbd"), fences()), ("", "", []))
    for node in all_nodes():
        assert not is_mapped(node)
        soon(lambda: node.docker("ps -aq"), "")


def test_each_replica_takes_one_volume_of_a_group():
    volume("disk1", "--group disks")
    volume("disk2", "--group disks")
    service("db", "group:disks", "--replicas 3")
    runs("db", 2)
    waits("db", "Pending.*disks")
    assert node1.docker("volume ls --cluster") == Matching(r"^disk2 +disks +rbd +active +in use \(1 node\)")
    volume("disk3", "--group disks")
    runs("db", 3)
    for slot in "123":
        save(f"db.{slot}", slot)
    assert "converged" in node1.docker("service update --force --update-parallelism 0 db", stderr=STDOUT)
    assert [saved(f"db.{slot}") for slot in "123"] == ["1", "2", "3"]


def test_a_paused_volume_keeps_its_task_and_a_drained_one_does_not():
    start_db("--sharing all")
    node1.docker("volume update --availability pause data")
    service("late", "data")
    waits("late", "Pending.*pause")
    assert saved("db.1") == "one"
    node1.docker("volume update --availability drain data")
    waits("db", "Pending.*drain")
    soon(lambda: is_mapped(node2) or is_mapped(node3), False)
    node1.docker("volume update --availability active data")
    runs("late")
    runs_on("db", *nodes_of("late"))
    assert saved("late.1") == "one"


def test_one_writer_shares_with_readers_on_its_node():
    node, _ = start_db("--sharing onewriter")
    service("reader", "data,readonly", "--replicas 2")
    service("rival", "data")
    runs_on("reader", node, node)
    assert saved("reader.2") == "one"
    node1.exec("reader.1", "touch /data/file", fails="Read-only")
    waits("rival", "Pending.*data")
    node1.docker("service rm db")
    runs("rival")
    volume("wide", "--scope multi", fails="one node")


def test_a_stack_gives_each_slot_a_volume():
    node1.docker("stack deploy -c - shop", input=STACK)
    runs_on("shop_db", node2, node3)
    assert node1.run("rbd ls") == "data-1\ndata-2"
    for slot in "12":
        save(f"shop_db.{slot}", slot)
    node1.set_availability(node2, "drain")
    runs_on("shop_db", node3, node3)
    assert (saved("shop_db.1"), saved("shop_db.2")) == ("1", "2")
    node1.set_availability(node2, "active")


def test_the_example_of_postgresql_survives_a_power_cut():
    def query(statement):
        return node1.exec("postgres_db.1", 'PGPASSWORD=$(cat "$POSTGRES_PASSWORD_FILE") '
                          f'psql -h postgres_db -U postgres -Atc "{statement}"')

    push_postgres()
    node1.set_availability(node1, "pause")
    deploy_example(EXAMPLES / "postgres", VOLUME_SIZE="256M", NODE_LOSS_GRACE="1s")
    node1.set_availability(node1, "active")
    query("CREATE TABLE kept AS SELECT 42")
    [old] = nodes_of("postgres_db")
    old.playground("crash")
    soon(lambda: query("TABLE kept"), "42", within_s=240)
    assert fences() == [old.address]
    old.playground("start")


def test_updates_keep_the_data_in_either_order():
    start_db()
    for order in ("stop-first", "start-first"):
        node1.docker(f"service update -d --force --update-order {order} --env-add ORDER={order} db")
        soon(lambda: node1.exec("db.1", "echo $ORDER"), order)
        soon(lambda: node1.docker("service inspect -f {{.UpdateStatus.State}} db"), "completed")
        assert saved("db.1") == "one"
    old, new = old_and_new()
    drain(old, new, "one")
    node1.docker(f"service update -d --constraint-add node.hostname=={old.name} db")
    runs_on("db", old)
    assert saved("db.1") == "one"


def test_a_volume_in_use_grows_is_copied_and_is_not_removed():
    _, new = start_db()
    node1.docker("volume rm data", fails="in use")
    node1.skep("volume snapshot create data monday")
    assert "monday" in node1.skep("volume snapshot ls data")
    save("db.1", "two")
    volume("copy", "-o from=data@monday")
    service("twin", "copy")
    runs("twin")
    assert saved("twin.1") == "one"
    node1.skep("volume snapshot rm data monday")

    fill = "dd if=/dev/zero of=/data/big bs=1M count=40 conv=fsync"
    node1.exec("db.1", fill, fails="No space")
    node1.skep("volume update --required-bytes 96M data")
    if "sys_resource" not in run("setpriv", "--dump"):  # without this capability ext4 grows only at its next mount
        node1.docker(f"service update -d --constraint-add node.hostname=={new.name} db")
        runs_on("db", new)
    soon(lambda: node1.exec("db.1", fill), "")
    assert saved("db.1") == "two"


def test_a_task_writes_on_while_skepd_restarts():
    old, new = start_db()
    node1.docker("service update -d --label-add skep.node-loss-grace=5m db")
    task = node1.docker("service ps -q db")
    for node in (node1, old):
        node.playground("kill")
    old.shell('ctr task exec --exec-id save "$(ctr task ls -q)" dd if=/etc/hostname of=/data/name conv=fsync')
    for node in (node1, old):
        node.playground("start")
    soon(lambda: node1.state_of(old), "ready")
    soon(lambda: save("db.1", "two"), None)
    assert node1.docker("service ps -q db") == task
    drain(old, new, "two")
    node1.exec("db.1", "test -s /data/name")


def test_a_node_that_leaves_gives_up_its_volume():
    old, new = start_db()
    old.docker("swarm leave")
    runs_on("db", new)
    assert saved("db.1") == "one"
    soon(lambda: is_mapped(old), False)
    soon(lambda: node1.docker("node rm", old.name))
    old.join(node1)
    moves_back(old, new)


def test_a_fenced_node_returns_without_its_late_writes():
    old, new = start_db()
    old.playground("cut")
    old.docker(f"exec -d {old.container('db')} sh -c 'echo old | dd of=/data/file conv=notrunc,fsync'")
    runs_on("db", new)
    assert fences() == [old.address]
    old.playground("heal")
    soon(fences, [])
    assert not is_mapped(old)
    drain(new, old, "one")


def test_a_read_on_a_fenced_node_fails():
    """Regression: the read hung, so its container outlived SIGKILL, and the node never lifted its fence."""
    old, new = start_db()
    device = device_of_db()
    old.run("ip route add blackhole", node1.address)
    runs_on("db", new)
    run(*f"dd if=/dev/{device} of=/dev/null bs=4k skip=5000 count=1".split(), fails="Input/output error", timeout_s=20)
    old.run("ip route delete blackhole", node1.address)
    moves_back(old, new)


def test_a_fenced_node_is_removed_and_joins_again():
    old, new = start_db()
    old.playground("pause")
    runs_on("db", new)
    node1.docker("node rm", old.name)
    old.playground("resume")
    old.docker("swarm leave")
    old.join(node1)
    moves_back(old, new)


def test_a_task_waits_while_the_fence_fails():
    old, new = start_db()
    with stand_in("ceph", f"case $* in *'blocklist add'*) echo $* >>{CALLS}; echo 'no fence today' >&2; exit 13 ;; esac"):
        old.playground("crash")
        waits("db", "no fence today")
        waits("db", "volume release --force")
        assert_few_retries()
        assert not is_mapped(new)
        node1.skep("volume release --force data")
        runs_on("db", new)
        assert saved("db.1") == "one"
    old.playground("start")
    moves_back(old, new)


def test_a_stuck_volume_delays_no_other():
    with stand_in("rbd", "case $* in *stuck*) while [ -e $0 ]; do sleep 1; done ;; esac"):
        volume("stuck", fails="volume stuck: .*keeps trying")
        service("late", "stuck")
        start_db()
        waits("late", "stuck.*no answer")
    runs("late")


OSD = "$(pgrep --ns $$ --nslist net -x ceph-osd)"
CLOSED_PORTS = """table ip down { chain in {
    type filter hook input priority 0; iifname skep-br0 tcp dport { 3300, 6789-7300 } reject with tcp reset; }; }"""


@pytest.mark.parametrize("begin, end", [(f"nft '{CLOSED_PORTS}'", "nft delete table ip down"),
                                        (f"kill -STOP {OSD}", f"kill -CONT {OSD}")], ids=["is_down", "hangs"])
def test_tasks_wait_for_storage_that(begin, end):
    start_db()
    volume("idle")
    with stand_in("rbd", f"echo $* >>{CALLS}"):
        run_in(OUTSIDE, begin)
        volume("fresh", fails="volume fresh: .*keeps trying")
        service("on_fresh", "fresh")
        service("on_idle", "idle")
        node1.docker("service create -d --name plain --mount source=here,target=/data httpd")
        runs("plain")
        for name in ("fresh", "idle"):
            waits(f"on_{name}", f"{name}.*no answer from the storage")
        assert_few_retries()
        run_in(OUTSIDE, end)
    runs("on_fresh")
    runs("on_idle")
    assert saved("db.1") == "one"
    save("db.1", "two")


def test_down_leaves_nothing():
    """The worst moment for `playground down`: a write hangs on a node that is cut off and paused."""
    old, _ = start_db()
    device = Path("/sys/block", device_of_db())
    sequence = (device / "diskseq").read_text()  # changes when the device is released; another test may then take it
    old.playground("cut")
    old.docker(f"exec -d {old.container('db')} dd if=/etc/hostname of=/data/file conv=fsync")
    soon((device / "inflight").read_text, Matching("[1-9]"))
    old.playground("pause")
    pids = [pid for name in ("net", old.name) for pid in run("ip", "netns", "pids", f"skep-{name}").split()]
    Cluster.remove()
    soon(lambda: [pid for pid in pids if os.path.exists(f"/proc/{pid}")], [])
    soon(lambda: (device / "diskseq").read_text() != sequence)
