"""Third parties' network drivers, each in its own process, in the scopes local, swarm and global.

Both are tests/support/fakes/plugins/tunnels.cpp: `lan` is a local driver, and `mesh` a global one. Node 3 has neither.
SPDX-License-Identifier: Apache-2.0
"""
import json
import re
import shutil

import pytest

from harness import DIR, HTTPD, TREE, after, eventually, node1, node2, node3

pytestmark = pytest.mark.cluster(3)

SECTIONS = f"""
[plugins.net-lan]
path = "{DIR}/plugins/fake-tunnels.so"
[plugins.mesh]
path = "{DIR}/plugins/fake-tunnels.so"
config = {{ scope = "global" }}
"""
# The cluster networks of the service `web`: their options, and how their addresses begin.
NETWORKS = {"wide": ("-d lan --scope swarm -o vni=50", "10.50.0."), "peers": ("-d mesh", "10.51.0."), "usual": ("-d overlay", "10.52.0.")}


def wait_for_drivers(node, names):
    def reported():
        return {one["Name"] for one in node1.get(f"/nodes/{node.name}")["Description"]["Engine"]["Plugins"]}
    eventually(lambda: reported() & {"lan", "mesh"}, names)


def load_drivers(node):
    node.config.write_text(node.config.read_text() + SECTIONS)
    node.restart()
    wait_for_drivers(node, {"lan", "mesh"})


@pytest.fixture(scope="module", autouse=True)
def with_drivers(marked_cluster):
    """Loads the drivers. After the last test it removes everything, and checks that nothing is left."""
    shutil.copy(TREE / "out/build/tests/support/fakes/plugins/built/fake-tunnels.so", f"{DIR}/plugins")
    load_drivers(node1)
    load_drivers(node2)
    yield
    node1.pipeline("docker service ls -q | xargs -r docker service rm")
    for node in (node2, node1):
        node.pipeline("docker ps -aqf is-task=false | xargs -r docker rm -f; docker network prune -f")
        eventually(lambda: (links(node), node.shell(f"find {node.folder}/run -name '*.made'"), node.leftovers()), ({}, "", ""))


def links(node):
    """{name: index} of the interfaces that the two drivers have made."""
    return {name: index for index, name in re.findall(r"^(\d+): ((?:bri|prt|tun)\w{12})", node.run("ip -o link"), re.M)}


def create_service(name, options):
    node1.docker(f"service create -d --no-resolve-image --stop-grace-period 0s --name {name} {options} {HTTPD}")


def start_container(node, name, options=""):
    node.docker(f"run -d --name {name} {options} {HTTPD}")


def ping(node, container, target):
    return eventually(lambda: node.exec(container, f"ping -c 1 -W 1 {target}"))


def web_talks_on_all_networks():
    addresses = eventually(lambda: node2.exec(node2.container("web"), "ip -o -4 address"))
    for _, prefix in NETWORKS.values():
        ping(node1, node1.container("web"), re.search(rf"inet ({prefix}\d+)", addresses)[1])


def test_loaded_drivers_are_listed_and_change_no_default():
    assert {"bridge", "lan", "mesh", "overlay"} <= set(node1.get("/info")["Plugins"]["Network"])
    assert node1.get("/skep/v1/plugins/net-lan")["isolation"] == "process"
    node1.docker("network create plain")
    start_container(node1, "plain", "--network plain")
    assert (node1.get("/networks/plain")["Driver"], links(node1)) == ("bridge", {})
    node1.docker("rm -f plain")


def test_a_refused_network_says_why_and_leaves_nothing():
    for scope in ("", "--scope swarm"):
        node1.docker(f"network create -d nope {scope} bad", fails='"nope" not found.*lan.*mesh')
    node1.docker("network create -d mesh --scope local bad", fails="has no local networks")
    node1.docker("network create -d lan -o colour=red bad", fails="colour")
    node1.docker("network create -d lan -o vni=many bad", fails="ip link add .*many")
    assert "bad" not in node1.docker("network ls --format {{.Name}}") and not links(node1)


@pytest.mark.parametrize("script, message", [
    ("exit 3", "exit code 3"), ("kill $$", "killed by signal 15"), ("yes", "it printed more than 16 MiB"),
    pytest.param("sleep 987 & wait", "it ran past its deadline", marks=pytest.mark.endurance)])
def test_a_drivers_program_that_misbehaves_is_reported_and_ended(script, message):
    node1.docker("network create -d lan bad -o", f"run={script}", fails=f"sh: {message}")
    eventually(lambda: node1.run("pgrep -xf 'yes|sleep 987'", check=False), "")
    assert node1.get("/skep/v1/plugins/net-lan")["restarts"] == 0


def test_containers_talk_on_a_local_network():
    node2.docker("network create -d lan --subnet 10.49.0.0/24 near")
    assert node2.docker("network inspect -f '{{.Driver}} {{.Scope}}' near") == "lan local"
    start_container(node2, "one", "--network near --ip 10.49.0.9")
    start_container(node2, "two")
    node2.docker("network connect near two")
    assert "10.49.0.9" in ping(node2, "two", "one")
    assert "via 10.49." not in node2.exec("one", "ip route")


def test_a_service_has_networks_of_three_drivers_and_runs_only_where_they_are():
    for name, (options, prefix) in NETWORKS.items():
        node1.docker(f"network create {options} --attachable --subnet {prefix}0/24 {name}")
    create_service("web", "--replicas 3 --replicas-max-per-node 1 --endpoint-mode dnsrr --network " + " --network ".join(NETWORKS))
    web_talks_on_all_networks()
    node1.wait_for_task("web", "^Pending .*no lan network driver on 1 node")
    assert not node3.processes()


with_containers = after(test_containers_talk_on_a_local_network, test_a_service_has_networks_of_three_drivers_and_runs_only_where_they_are)


def everything_talks():
    web_talks_on_all_networks()
    ping(node2, "two", "one")


@pytest.mark.endurance
@with_containers
@pytest.mark.parametrize("network", ["wide", "peers"])
def test_a_standalone_container_joins_a_cluster_network(network):
    start_container(node1, "guest", f"--network {network}")
    assert NETWORKS[network][1] in ping(node2, node2.container("web"), "guest")
    node1.docker("rm -f guest")
    node3.docker(f"run --rm --network {network} {HTTPD} true", fails="network driver")


@pytest.mark.endurance
def test_a_fixed_address_passes_to_the_next_task_on_the_same_node():
    """Regression: the driver still had the old task's endpoint, so the new task was rejected."""
    node1.docker("network create -d lan --scope swarm --subnet 10.53.0.0/24 fixed")
    create_service("fixed", "--network name=fixed,driver-opt=skep.address=10.53.0.9 --constraint node.role==manager")
    for _ in range(3):
        old = node1.container("fixed")
        node1.docker("service update -d --force fixed")
        eventually(lambda: node1.container("fixed") != old)
        assert "Rejected" not in node1.docker("service ps fixed")
    node1.docker("service rm fixed")
    eventually(lambda: node1.docker("network rm fixed"))


@pytest.mark.endurance
@with_containers
def test_a_service_that_cant_have_its_virtual_ip_stops_no_other():
    create_service("balanced", "--network peers")
    node1.wait_for_task("balanced", "dnsrr")
    create_service("direct", "--network peers --endpoint-mode dnsrr")
    eventually(lambda: node1.running("direct"))
    node1.docker("service rm balanced direct")


@pytest.mark.endurance
def test_a_stack_names_a_driver_and_its_options():
    services = {role: {"image": HTTPD, "networks": ["own"], "stop_grace_period": "0s",
                       "deploy": {"placement": {"constraints": [f"node.role=={role}"]}}} for role in ("manager", "worker")}
    stack = {"version": "3.8", "services": services, "networks": {"own": {"driver": "lan", "driver_opts": {"vni": "60"}}}}
    for name, client in (("ours", node1.skep), ("stock", node1.docker)):
        client(f"stack deploy -c - {name}", input=json.dumps(stack))
        ping(node1, node1.container(f"{name}_manager"), "worker")
        assert "vxlan id 60 " in node2.run("ip -d link")
        client(f"stack rm {name}")
        eventually(lambda: "vxlan id 60 " not in node1.run("ip -d link") + node2.run("ip -d link"))


@pytest.mark.endurance
@pytest.mark.parametrize("options, message", [("-d lan -o colour=red", "colour"), ("-d lan -o vni=many", "ip link add .*many"), ("-d mesh", "dnsrr")])
def test_a_task_says_why_its_driver_cant_serve_it(options, message):
    before = links(node1)
    node1.docker(f"network create --scope swarm {options} bad")
    create_service("bad", "--network bad --constraint node.role==manager")
    node1.wait_for_task("bad", message)
    node1.docker("service rm bad")
    eventually(lambda: node1.docker("network rm bad"))
    eventually(lambda: links(node1).keys() <= before.keys())


@pytest.mark.endurance
@with_containers
@pytest.mark.parametrize("victim", ["skepd", "net-lan", "mesh"])
def test_a_kill_disturbs_no_container_and_drift_is_repaired_afterwards(victim):
    before = node2.processes(), links(node2)
    if victim == "skepd":
        node2.restart()
    else:
        node2.shell(f"kill -9 {node2.get(f'/skep/v1/plugins/{victim}')['pid']}")
        eventually(lambda: node2.skep("plugin inspect --format '{{.state}} {{.restarts}}'", victim), "serving 1")
    everything_talks()
    for name in links(node2):
        node2.run("ip link set down", name)
    everything_talks()
    assert (node2.processes(), links(node2)) == before


@pytest.mark.endurance
@with_containers
def test_the_networks_return_after_a_power_cut():
    node2.restart("crash")
    wait_for_drivers(node2, {"lan", "mesh"})
    eventually(lambda: node2.docker("start one two"))
    everything_talks()


@pytest.mark.endurance
@with_containers
def test_a_node_works_without_its_drivers_and_they_clean_up_when_they_return():
    start_container(node2, "three", "--network near")
    node2.docker("network create -d lan spare")
    node2.config.write_text(node2.config.read_text().replace(SECTIONS, ""))
    node2.restart()
    wait_for_drivers(node2, set())
    ping(node2, "two", "10.49.0.9")
    node2.docker(f"run --rm --network usual {HTTPD} true")
    node2.docker(f"run --rm --network near {HTTPD} true", fails="no network driver lan")
    node2.docker("rm -f three")
    node2.docker("network rm spare")
    load_drivers(node2)
    everything_talks()
