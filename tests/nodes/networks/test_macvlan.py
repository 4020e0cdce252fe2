"""Services and containers with addresses of their own on the nodes' LAN, through net-cni and Debian's CNI plugins.

tests/integration/net_cni tests the driver alone.
SPDX-License-Identifier: Apache-2.0
"""
import time

import pytest

from harness import FROM_OUTSIDE, HTTPD, Repeated, all_nodes, curl, eventually, needs, node1, node2, run, run_in
from recipes import EXAMPLES, deploy_example

pytestmark = [needs("/usr/lib/cni/macvlan"), pytest.mark.endurance]

ADDRESS, MAC = "10.77.0.53", "02:00:00:00:00:53"
FIXED = f"--network name=lan,driver-opt=skep.address={ADDRESS},driver-opt=skep.mac={MAC}"
LAN = "-d macvlan --subnet 10.77.0.0/24 --gateway 10.77.0.1 -o parent=eth0"


def create_lan(addresses="10.77.0.128/26"):
    node1.docker(f"network create {LAN} --scope swarm --ip-range {addresses} lan")


def create_service(name, options, **outcome):
    node1.docker(f"service create -d --no-resolve-image --stop-grace-period 0s --name {name} {options} {HTTPD}", **outcome)


def who(address):
    return curl("--connect-timeout", 0.3, f"http://{address}/who")


def lan_addresses(*nodes):
    """The addresses of all macvlan interfaces, as the kernel has them."""
    script = "for one in {}/run/netns/*; do nsenter --net=$one ip -br -4 address show type macvlan; done; true"
    return [line.split()[2].split("/")[0] for node in nodes or all_nodes()
            for line in node.shell(script.format(node.folder)).splitlines()]


def start_on_a_worker(cluster):
    """Returns the node of a service with the fixed address."""
    create_lan()
    create_service("web", f"{FIXED} --constraint node.role==worker")
    return cluster.node_of(eventually(lambda: node1.running("web"))[0])


def test_a_fixed_address_and_published_ports_answer_the_lan_and_follow_the_task(new_cluster):
    cluster = new_cluster(2)
    create_lan()
    create_service("web", f"{FIXED} -p 8080:80 -p mode=host,published=8081,target=80")
    holder = cluster.node_of(eventually(lambda: node1.running("web"))[0])
    first = eventually(lambda: who(ADDRESS))
    for port in (f"{node1.address}:8080", f"{node2.address}:8080", f"{holder.address}:8081"):
        eventually(lambda: who(port), first)
    assert "default via 10.77.0.1 " in node1.exec("web.1", "ip route")
    node1.set_availability(holder, "drain")
    eventually(lambda: who(ADDRESS) != first)
    assert MAC in run(*FROM_OUTSIDE, "ip", "neighbour", "show", ADDRESS)
    assert lan_addresses() == [ADDRESS]


def test_a_fixed_address_answers_within_ten_seconds_of_a_power_cut(new_cluster):
    holder = start_on_a_worker(new_cluster(3))
    first = eventually(lambda: who(ADDRESS))
    began = time.monotonic()
    holder.playground("crash")
    eventually(lambda: who(ADDRESS) != first, every_s=0.1)
    print(f"answered after {time.monotonic() - began:.1f} s")
    assert time.monotonic() - began < 10
    holder.playground("start")
    eventually(node1.count_ready, 3)
    assert lan_addresses() == [ADDRESS]


def test_a_node_that_is_cut_off_from_the_managers_keeps_the_address_to_itself(new_cluster):
    holder = start_on_a_worker(new_cluster(3))
    first = eventually(lambda: who(ADDRESS))

    def is_undisturbed():
        assert curl(f"http://{ADDRESS}/who") == first and lan_addresses() == [ADDRESS]

    with Repeated(is_undisturbed, pause_s=0.2):
        run_in(holder.namespace, f"ip route add blackhole {node1.address}")
        node1.wait_for_task("web", f"address {ADDRESS} is in use on the LAN, by {MAC}")
    is_undisturbed()
    holder.playground("crash")
    eventually(lambda: who(ADDRESS) != first, within_s=10)


def test_thirty_tasks_have_thirty_addresses_and_avoid_one_that_is_in_use(new_cluster):
    new_cluster(3)
    create_lan()
    run_in(node2.namespace, "ip address add 10.77.0.130/32 dev eth0")
    create_service("web", "--network lan --replicas 30")
    eventually(node1.count_running, 30, within_s=120)
    addresses = lan_addresses()
    assert len({curl(f"http://{one}/who") for one in addresses}) == len(addresses) == 30
    assert "10.77.0.130" not in addresses
    node1.docker("service rm web")
    eventually(lan_addresses, [])


def test_a_stack_keeps_its_interface_through_a_restart_of_skepd_and_gets_a_lost_one_back(new_cluster):
    new_cluster(1)
    deploy_example(EXAMPLES / "lan", "--detach --env-file playground.env")
    container = node1.container("lan_web")
    links = node1.exec(container, "ip link")
    assert MAC in links
    first = eventually(lambda: who(ADDRESS))
    with Repeated(lambda: who(ADDRESS), pause_s=0.05):
        node1.restart()
        create_service("later", "--network lan")
        assert eventually(lambda: node1.exec(node1.container("later"), "wget -qO- lan_web/who")) == first
    assert node1.exec(container, "ip link") == links
    node1.shell(f"nsenter -n -t {node1.inspect(container)['State']['Pid']} ip link del eth1")
    eventually(lambda: who(ADDRESS), first)


def test_a_container_on_a_local_network_skips_an_address_that_is_in_use(new_cluster):
    new_cluster(1)
    node1.docker("network create -d macvlan --subnet 10.77.0.0/24 --gateway 10.77.0.254 -o parent=eth0 lan")
    node1.docker(f"run -d --network lan {HTTPD}")
    assert lan_addresses() == ["10.77.0.2"]  # the LAN's router has the first address


def test_a_container_joins_and_leaves_local_networks_of_macvlan_and_of_a_file(new_cluster):
    new_cluster(1)
    (node1.folder / "net-cni").mkdir()
    (node1.folder / "net-cni/routed.conflist").write_text('{"cniVersion": "1.0.0", "name": "routed", "plugins": [{"type": "ptp"}]}')
    node1.configure("network_drivers", 'routed = "net-cni"')
    node1.restart()
    eventually(lambda: node1.docker(f"network create {LAN} lan"))
    node1.docker("network create -d routed --subnet 10.5.0.0/24 own")
    node1.docker(f"run -d --name web --network lan --ip {ADDRESS} --mac-address {MAC} -p 8080:80 {HTTPD}")
    first = eventually(lambda: who(ADDRESS))
    assert MAC in run(*FROM_OUTSIDE, "ip", "neighbour", "show", ADDRESS)
    node1.docker("network connect --ip 10.5.0.7 own web")
    assert node1.shell("curl -sS -m 5 --noproxy '*' 10.5.0.7/who") == first
    node1.docker("network connect bridge web")
    for change, gateway in (("disconnect own", "10.77.0.1"), ("disconnect lan", "172.30.0.1"), ("connect lan", "10.77.0.1")):
        node1.docker(f"network {change} web")
        assert f"default via {gateway} " in node1.exec("web", "ip route")
    assert who(f"{node1.address}:8080") == first
    node1.docker("rm -f web")
    node1.docker("network rm lan own")
    assert not list(node1.folder.glob("run/plugins/net-cni/*"))


def test_bad_input_gets_one_sentence_and_leaves_nothing(new_cluster):
    new_cluster(1)
    node1.docker(f"network create {LAN} -o colour=red bad", fails='no option "colour"')
    node1.docker("network create -d macvlan --scope swarm --subnet 10.5.0.0/24 -o parent=eth7 far")
    create_service("lost", "--network far")
    node1.wait_for_task("lost", "parent interface eth7 doesn't exist")
    create_lan("10.77.0.128/30")
    create_service("twice", f"{FIXED} --replicas 2", fails="replica")
    create_service("many", "--network lan --replicas 5")
    node1.wait_for_task("many", "Pending .*address")
    node1.docker("service rm lost many")
    eventually(lan_addresses, [])
    node1.shell("mount --bind /bin/pwd /usr/lib/cni/macvlan")
    create_service("garbled", "--network lan")
    node1.wait_for_task("garbled", "the CNI plugin macvlan printed something other than a JSON object")
    node1.docker("service rm garbled")
    eventually(node1.leftovers, "")
    assert not list(node1.folder.glob("run/plugins/net-cni/*"))
