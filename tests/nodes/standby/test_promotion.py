"""The label skep.standby.promote-after on three managers. Each test leaves `db` armed, wherever it runs.

SPDX-License-Identifier: Apache-2.0
"""
import os
import shutil
import signal
import subprocess
import time

import pytest

import traffic
from harness import BUSYBOX, DIR, Matching, Repeated, all_nodes, eventually, node1, node2, node3
from receivers import Webhooks
from standbys import armed, await_copy, cut_power, inside, needs_btrfs, other_than, read_volume, standby, volumes_on

pytestmark = [needs_btrfs, pytest.mark.cluster(3)]
LEASE_S = 8
CLOSED_PORT = "table ip closed { chain in { type filter hook input priority 0; udp dport 2377 drop; }; }"


@pytest.fixture(scope="module", autouse=True)
def db(marked_cluster):
    node1.promote(node2, node3)
    node1.skep("service create -d --name db --publish 8080:80 --stop-signal KILL --restart-delay 1s --mount source=data,target=/data "
               "--label skep.standby=5s --label skep.standby.promote-after=10s --label skep.standby.promotions-per-day=100",
               BUSYBOX, "httpd", "-f", "-h", "/data")
    armed("db")


@pytest.fixture(autouse=True)
def ends_whole():
    yield
    node1.wait_for_managers(3)
    for node in armed("db"):
        for spare in volumes_on(node, "data.spare-"):
            node.skep("volume rm", spare)


def write(word):
    inside("db", f"echo {word} >/data/who")


def asker(node):
    """Returns a function that asks the node's own container, past all balancers."""
    address = node.inspect(node.container("db"))["NetworkSettings"]["Networks"]["bridge"]["IPAddress"]
    return lambda: traffic.get(address, 80, namespace=node.namespace)


def served_by(node):
    return traffic.get(node.address, 8080)


def answers_throughout(ask, word, seconds):
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        assert ask() == word
        time.sleep(0.2)


def test_a_replica_that_is_cut_off_falls_silent_before_its_copy_takes_over():
    first, second = armed("db")
    assert node1.skep("standby ls") == Matching(r"ok +armed$")
    assert node1.skep("status") == Matching("^survival +ok +for now, but if the node that visitors come to dies, they lose db: [^\n]*\\Z")
    write("copied")
    await_copy("db")
    ask_old = asker(first)
    with Webhooks() as hooks:
        node1.skep(f"notify add --name hook {hooks.url}/json")
        first.playground("cut")
        first.exec(first.container("db"), "echo diverged >/data/who")
        assert ask_old() == "diverged"
        eventually(lambda: second.get("/containers/json"), every_s=0.1)
        assert ask_old() == "TimeoutError"
        eventually(lambda: served_by(second), "copied")
        eventually(lambda: str(hooks.messages()), Matching(rf"db.1 went on from its copy on {second} at .* because {first} fell silent. It lacks up to \d+s"))
        eventually(lambda: second.skep("status", check=False), Matching("^standbys +warning .*It lacks up to"))
        second.skep("notify rm hook")
    assert first.skep("standby ls", stderr=subprocess.STDOUT) == Matching("^WARNING: this manager reaches no leader")
    said = []
    with Repeated(lambda: said.append(second.skep("status --all", check=False))):
        first.playground("heal")
        eventually(lambda: armed("db")[0], second)
    assert "standby resume" not in "".join(said)
    (spare,) = volumes_on(first, "data.spare-")
    assert (read_volume(first, spare, "cat /data/who"), served_by(first)) == ("diverged", "copied")
    assert "It lacks up to" in node1.skep("standby ls", stderr=subprocess.STDOUT)
    node1.skep("standby dismiss db")
    assert "It lacks up to" not in node1.skep("standby ls", stderr=subprocess.STDOUT) + node1.skep("status", check=False)


def test_a_plain_reboot_switches_over_first_and_loses_nothing():
    first, second = armed("db")
    write("last")
    first.playground("shutdown")
    eventually(lambda: served_by(second), "last", within_s=9)
    first.playground("start")
    assert armed("db")[0] == second and not volumes_on(first, "data.spare-")


@pytest.mark.endurance
def test_a_power_cut_of_the_leader_is_survived():
    leader = node1.leader()
    node1.skep("standby switch db", leader.name)
    first, second = armed("db")
    write("led")
    await_copy("db")
    cut_power(first)
    eventually(lambda: served_by(second), "led")
    first.playground("start")
    assert eventually(lambda: armed("db"))[0] == second


@pytest.mark.endurance
def test_a_node_that_returns_within_the_wait_loses_nothing():
    node1.skep("service update -d --label-add skep.standby.promote-after=25s db")
    first, second = armed("db")
    ask = asker(first)
    first.playground("cut")
    first.exec(first.container("db"), "echo kept >/data/who")
    eventually(ask, "TimeoutError")
    first.playground("heal")
    eventually(ask, "kept")
    assert armed("db") == (first, second)
    node1.skep("service update -d --label-add skep.standby.promote-after=10s db")


@pytest.mark.endurance
def test_no_skepd_is_needed_and_a_companion_is_replaced_unnoticed():
    first, second = armed("db")
    write("calm")
    ask = asker(first)
    for node in all_nodes():
        os.kill(node.pid("process:skep-fence"), signal.SIGKILL)
    answers_throughout(ask, "calm", LEASE_S + 2)
    before, program = first.pid("process:skep-fence"), f"{DIR}/plugins/skep-fence"
    os.replace(shutil.copy(program, f"{program}.new"), program)  # as an upgrade does
    answers_throughout(ask, "calm", LEASE_S + 2)
    assert first.pid("process:skep-fence") != before
    for node in all_nodes():
        node.stop_skepd()
    second.playground("crash")
    answers_throughout(ask, "calm", 2 * LEASE_S)
    os.kill(first.pid("process:skep-fence"), signal.SIGKILL)
    eventually(ask, "TimeoutError", within_s=LEASE_S + 3)
    for node in all_nodes():
        node.playground("start")
    eventually(ask, "calm")
    assert eventually(lambda: armed("db")) == (first, second)


@pytest.mark.endurance
def test_a_skepd_that_hangs_is_given_a_minute():
    first, second = armed("db")
    write("hung")
    await_copy("db")
    ask, skepd = asker(first), first.pid()
    os.kill(skepd, signal.SIGSTOP)
    answers_throughout(ask, "hung", 55)
    eventually(lambda: second.get("/containers/json"), every_s=0.1)
    assert ask() == "TimeoutError"
    os.kill(skepd, signal.SIGCONT)
    eventually(lambda: standby("db", second)["Promotion"], Matching(r"It lacks up to 1m\d+s"))
    assert eventually(lambda: armed("db"))[0] == second


@pytest.mark.endurance
def test_witnesses_that_die_in_turn_stop_nothing_and_both_at_once_need_a_person():
    first, second = armed("db")
    third = other_than(first, second)
    write("alone")
    ask = asker(first)
    third.playground("crash")
    eventually(lambda: "skep-gate" not in gates_of(first))
    second.playground("crash")
    answers_throughout(ask, "alone", LEASE_S + 2)
    first.skep("standby resume -f", fails="nothing on this node depends on witnesses")
    for node in second, third:
        node.playground("start")
    eventually(lambda: armed("db"))

    for node in second, third:
        node.playground("cut")
    eventually(ask, "TimeoutError", within_s=LEASE_S + 3)
    eventually(lambda: first.skep("status", check=False),
               Matching("^nodes +critical .*db.1 can't work, because .* run `skep standby resume` on that node"))
    first.skep("standby resume", input="n\n", fails="nothing was resumed")
    first.skep("standby resume -f")
    assert ask() == "alone"
    for node in second, third:
        node.playground("heal")
    eventually(lambda: "skep-gate" in gates_of(first))


def gates_of(node):
    pid = node.inspect(node.container("db"))["State"]["Pid"]
    return node.run(f"nsenter -n -t {pid} nft list tables")


@pytest.mark.endurance
def test_a_new_container_gets_the_gate_and_a_closed_port_lifts_it_in_time():
    first, _ = armed("db")
    write("open")
    before = first.container("db")
    first.skep("kill", before)
    eventually(lambda: first.container("db") != before)
    assert "skep-gate" in gates_of(first)
    ask = asker(first)
    eventually(ask, "open")
    with Repeated(lambda: answers_throughout(ask, "open", 1)):
        first.run("nft", CLOSED_PORT)
        eventually(lambda: node1.skep("status", check=False), Matching(f"db.1 wouldn't be promoted without a person: {first} can't reach .* on UDP 2377"))
        assert node1.skep("net check", status=1) == Matching(f"{first} can't reach .* on UDP 2377")
    first.run("nft", "delete table ip closed")
    node1.skep("net check")


@pytest.mark.endurance
def test_a_paused_machine_that_resumes_never_answers():
    first, second = armed("db")
    write("paused")
    await_copy("db")
    ask = asker(first)
    first.playground("pause")
    eventually(lambda: served_by(second), "paused")
    first.playground("resume")
    assert ask() != "paused"
    assert eventually(lambda: armed("db"))[0] == second


@pytest.mark.aftermath
def test_without_the_label_the_gate_and_the_companions_go():
    first, _ = armed("db")
    node1.skep("service update -d --label-add skep.standby.promote-after=off --label-rm skep.standby.promotions-per-day db")
    eventually(lambda: "skep-gate" not in gates_of(first))
    assert standby("db")["Auto"] == "off"
    eventually(lambda: [node.pids("process:skep-fence") for node in all_nodes()], [[], [], []])
    node1.skep("service update -d --label-add skep.standby.promote-after=10s --label-add skep.standby.promotions-per-day=100 db")
    node1.skep("service rollback -d db")
    assert node1.get("/services/db")["Spec"]["Labels"]["skep.standby.promote-after"] == "10s"


@pytest.mark.endurance
def test_removing_a_promotions_loser_names_the_writes_that_only_it_has():
    first, second = armed("db")
    cut_power(first)
    eventually(lambda: second.get("/containers/json"))
    second.skep("node demote", first.name)
    warning = eventually(lambda: second.skep("node rm", first.name, stderr=subprocess.STDOUT))
    assert warning == Matching(f"WARNING: {first} has the last writes to volume data before its promotion; keep its disk")
    first.playground("start")
    first.skep("swarm leave --force")
    first.skep("swarm join --token", second.skep("swarm join-token -q manager"), f"{second.address}:2377")
