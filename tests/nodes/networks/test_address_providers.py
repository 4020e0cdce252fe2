"""`skep address` with Debian's hcloud against a stand-in, with Debian's lexicon against Knot, and with a command.

SPDX-License-Identifier: Apache-2.0
"""
import json
import subprocess

import pytest

import more_images
from harness import BUSYBOX, FROM_OUTSIDE, Matching, all_nodes, background, eventually, needs, node1, node2, node3, run, stop_registry
from hetzner import FLOATING_IP, TOKEN, Hetzner
from knot import KNOT, TSIG_KEY
from receivers import Webhooks
from traffic import OUTSIDE_ADDRESS

pytestmark = [pytest.mark.cluster(3), pytest.mark.endurance, needs("knotd", "knotc", more_images.LAYER)]
ADD_HETZNER = f"address add shop --ip {FLOATING_IP} --provider hetzner --keys-file -"
FOREIGN = "198.51.100.9"


@pytest.fixture(scope="module", autouse=True)
def programs(marked_cluster):
    node1.promote(node2, node3)
    more_images.push("hetznercloud/cli", "v1.72.1")
    more_images.push("lexicon", "latest")
    for node in all_nodes():  # their layer is far larger than the real images
        node.skep("pull -q lexicon", timeout_s=None)


def shown(manager=node1):
    return json.loads(manager.skep("address ls --format json"))


def other_than(node):
    return next(one for one in all_nodes() if one != node)


def test_a_command_gets_its_variables_and_its_keys_stay_hidden():
    with Webhooks() as provider:
        script = f'[ 1 ] && wget -qO- "{provider.url}/$SKEP_ADDRESS/$SKEP_TARGET/$KEY" && [ 2 ]'
        node1.skep(f"address add own --ip {FLOATING_IP} --constraint node.hostname=={node2} --image {BUSYBOX} --keys-file - -- sh -c", script, input="KEY=sesame\r\n")
        assert provider.got(f"/{FLOATING_IP}/{node2}/sesame") and FLOATING_IP in node2.run("ip -o address show lo")
        node1.skep(f"address add own --ip {FLOATING_IP} --image {BUSYBOX} false", fails="goes back to its earlier settings")
        eventually(lambda: shown()["State"], "ok")
    assert "sesame" not in "".join(node1.api.text(path) for path in ("/skep/v1/addresses", "/services", "/swarm", "/skep/v1/status"))
    node1.skep("address rm own")
    assert FLOATING_IP not in node2.run("ip -o address show lo")


def test_dns_has_a_record_for_each_fit_node_and_keeps_foreign_ones(tmp_path):
    def records():
        lines = run("knotc", "-c", tmp_path / "knot.conf", "zone-read", "example.com", "shop", "A").splitlines()
        assert {line.split()[-3] for line in lines} == {"60"}
        return {line.split()[-1] for line in lines}

    (tmp_path / "knot.conf").write_text(KNOT.format(address=OUTSIDE_ADDRESS, folder=tmp_path, key=TSIG_KEY))
    (tmp_path / "zone").write_text(f"@ 1 SOA ns admin 1 1 1 1 1\n@ 1 NS ns\nns 1 A {OUTSIDE_ADDRESS}\n"
                                   + "".join(f"shop 86400 A {one}\n" for one in (FOREIGN, node1.address, node2.address, node3.address)))
    add = "address add shop --dns shop.example.com --provider ddns --image lexicon --keys-file -"
    keys = f"LEXICON_DDNS_AUTH_TOKEN=hmac-sha256:lego:{TSIG_KEY}\nLEXICON_DDNS_DDNS_SERVER={OUTSIDE_ADDRESS}\n"
    with background(*FROM_OUTSIDE, "knotd", "-c", tmp_path / "knot.conf"):
        node1.skep(add, input=keys, fails="has no public address; give it one with")
        for node in all_nodes():
            node1.skep(f"node update --label-add skep.public-ip={node.address} {node}")
        node1.skep(add, input=keys.replace(TSIG_KEY, "d3Jvbmc="), fails="address shop wasn't added")
        node1.skep(add, input=keys)
        assert records() == {FOREIGN, node1.address, node2.address, node3.address}
        node3.playground("crash")
        eventually(records, {FOREIGN, node1.address, node2.address}, within_s=90)
        node3.playground("start")
        eventually(lambda: node3.address in records(), within_s=120)
        assert node1.skep("address rm shop") == Matching("The records of shop.example.com stay")


def test_hetzner_moves_it_through_faults_an_election_and_without_a_registry():
    with Hetzner() as cloud:
        assert TOKEN not in node1.skep(ADD_HETZNER, input=cloud.keys.replace("t" * 8, "x" * 8), fails="unauthorized")
        node1.skep(ADD_HETZNER, input=cloud.keys)
        first = all_nodes()[cloud.holder - 1]
        assert shown()["Nodes"] == first.name
        for node in all_nodes():
            eventually(lambda node=node: "hetznercloud/cli" in node.skep("image ls"))
        stop_registry()

        cloud.fault = 500
        second = other_than(first)
        node1.skep("address move shop", second.name, fails="server_error")
        said = node1.skep("status", status=2)
        assert "server_error" in node1.skep(said.split("with `skep ")[1].split("`")[0], stderr=subprocess.STDOUT)
        cloud.fault, calls = 429, cloud.calls
        eventually(lambda: cloud.calls > calls)
        cloud.fault = None
        eventually(lambda: cloud.holder, second.number, within_s=90)
        eventually(lambda: shown()["State"], "ok")

        leader = node1.leader()
        node1.skep("address move shop", leader.name)
        cloud.fault, calls = "hang", cloud.calls
        leader.playground("crash")
        eventually(lambda: cloud.calls > calls, within_s=90)
        cloud.fault = None
        cloud.recovered.set()
        eventually(lambda: cloud.holder not in (None, leader.number), within_s=90)
        eventually(lambda: shown(other_than(leader))["State"], "ok")
