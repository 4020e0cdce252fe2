"""`skep address` on the nodes' LAN, with three managers. test_address_providers.py has the other kinds.

SPDX-License-Identifier: Apache-2.0
"""
import json
import os
import signal

import pytest

import traffic
from backups import mount_own_folder, remove_services, start_service
from harness import FROM_OUTSIDE, HTTPD, Matching, all_nodes, eventually, node1, node2, node3, run

pytestmark = pytest.mark.cluster(3)
IP = "10.77.0.100"


@pytest.fixture(scope="module", autouse=True)
def web(marked_cluster):
    node1.promote(node2, node3)
    node1.skep("service create -q --name web --mode global --publish 8080:80 --stop-signal KILL --update-monitor 100ms", HTTPD)


@pytest.fixture
def shop():
    assert node1.skep(f"address add shop --ip {IP} --lan") == Matching(f"{IP} leads to ")
    yield
    node1.wait_for_managers(3)
    node1.skep("address rm shop")
    assert holders() == [] and node1.skep("address ls --format json") == ""


def holders(nodes=None):
    return [node for node in nodes or all_nodes() if f" {IP}/" in node.run("ip -o -4 address")]


def is_served():
    return not traffic.get(IP, 8080).endswith("Error")


def others_of(node):
    return [one for one in all_nodes() if one != node]


def test_the_address_leaves_a_node_that_dies_and_does_not_come_back(shop):
    (first,) = holders()
    assert is_served() and json.loads(node1.skep("address ls --format json"))["Nodes"] == first.name
    assert node1.skep("address inspect --format {{.Nodes}} shop") == first.name
    node1.skep("address inspect shoe", fails="no such address: shoe")
    first.playground("crash")
    (second,) = eventually(lambda: holders(others_of(first)))
    eventually(is_served, within_s=10)
    first.playground("start")
    node1.wait_for_managers(3)
    assert holders() == [second]
    assert node1.skep("address move shop", first.name) == Matching(f"leads to {first}")
    eventually(holders, [first])
    eventually(is_served, within_s=10)


def test_the_status_takes_no_bound_path_for_granted(shop, tmp_path):
    folder = tmp_path / "bound"
    (mount_own_folder(node2, folder) / "empty").mkdir()
    start_service("keyed", "--mount type=bind,src=/etc/ssl,dst=/ssl,ro")
    assert node1.skep("status", check=False) == Matching("^survival +ok +any one node may die, if all have /etc/ssl$")
    assert start_service("reader", f"--mount type=bind,src={folder}/empty,dst=/empty,ro")[0].name == node2.name
    assert node1.skep("status", check=False) == Matching(f"if {node2} dies: reader would stay down, as no other node could run it")
    remove_services("keyed", "reader")
    node2.run("umount", folder)


@pytest.mark.endurance
def test_a_holder_that_was_cut_off_lets_go_when_it_hears_the_new_one(shop):
    first = node1.leader()
    node1.skep("address move shop", first.name)
    first.playground("cut")
    (second,) = eventually(lambda: holders(others_of(first)))
    first.playground("kill")
    first.playground("heal")
    first.playground("start")
    eventually(holders, [second])
    eventually(is_served, within_s=10)


def test_a_former_holder_lets_go_although_its_skepd_is_dead(shop):
    (first,) = holders()
    companion = first.pid("process:skep-address")
    os.kill(companion, signal.SIGKILL)
    eventually(lambda: first.pids("process:skep-address") not in ([], [companion]))
    first.playground("kill")
    (second,) = eventually(lambda: holders(others_of(first)))
    eventually(holders, [second], within_s=2)
    eventually(lambda: first.pids("process:skep-address"), [])
    run(*FROM_OUTSIDE, "ip", "neigh", "flush", "to", IP)
    is_served()
    assert json.loads(second.run("ip -j link show eth0"))[0]["address"] in run(*FROM_OUTSIDE, "ip", "neigh", "show", IP)
    first.playground("start")
    eventually(holders, [second])


@pytest.mark.endurance
def test_it_stays_without_skepd_and_goes_before_a_drain_and_a_shutdown(shop):
    (first,) = holders()
    first.stop_skepd()
    assert holders() == [first] and is_served()
    first.playground("start")
    node1.set_availability(first, "drain")
    (second,) = eventually(lambda: holders() != [first] and len(holders()) == 1 and holders())
    node1.set_availability(first, "active")
    second.playground("shutdown")
    assert len(holders(others_of(second))) == 1
    eventually(is_served, within_s=10)
    second.playground("start")


@pytest.mark.endurance
def test_an_address_that_cannot_work_is_refused_and_leaves_nothing():
    node1.skep(f"address add taken --ip {traffic.OUTSIDE_ADDRESS} --lan", fails=f"the machine .* has {traffic.OUTSIDE_ADDRESS}; choose a free")
    node1.skep(f"address add own --ip {node2.address} --lan", fails=f"the own address of {node2}")
    node1.skep("address add far --ip 10.78.0.100 --lan", fails="--lan needs a free address of the nodes' LAN")
    node1.skep(f"address add nowhere --ip {IP} --lan --constraint node.labels.edge==1", fails="no node can have it")
    node1.skep(f"address add how --ip {IP}", fails="say who moves it")
    for node in all_nodes():
        node.run("ip route add 192.0.2.0/24 via 10.77.0.200")
    node1.skep("address add router --ip 10.77.0.200 --image busybox -- true", fails="10.77.0.200 is its gateway")
    eventually(lambda: node1.skep("address ls --format json"), "")


@pytest.mark.endurance
def test_a_node_that_leaves_drops_it():
    node1.skep("node demote", node3.name)
    node1.skep(f"address add shop --ip {IP} --lan")
    node1.skep("address move shop", node3.name)
    eventually(lambda: node3.skep("swarm leave"))
    eventually(lambda: len(holders()) == 1 and holders() != [node3])
