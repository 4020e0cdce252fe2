"""The settings of user-defined bridges, and of a container's attachment to a bridge.

SPDX-License-Identifier: Apache-2.0
"""
import pytest
from harness import BUSYBOX, HTTPD, eventually

pytestmark = pytest.mark.endurance


def attachment(node, container, network):
    return node.get(f"/containers/{container}/json")["NetworkSettings"]["Networks"][network]


def test_addresses_come_from_the_range_and_spare_the_auxiliary_ones(node):
    def start(options="", **outcome):
        return node.docker(f"run -d --network ranged {options} {HTTPD}", **outcome)
    node.docker("network create --subnet 172.28.0.0/16 --ip-range 172.28.5.4/30 --gateway 172.28.5.4 --aux-address a=172.28.5.6 ranged")
    assert attachment(node, start(), "ranged")["IPAddress"] == "172.28.5.5"
    node.stop_skepd()
    node.playground("start")
    assert node.get("/networks/ranged")["IPAM"]["Config"] == [
        {"Subnet": "172.28.0.0/16", "IPRange": "172.28.5.4/30", "Gateway": "172.28.5.4", "AuxiliaryAddresses": {"a": "172.28.5.6"}}]
    assert attachment(node, start(), "ranged")["IPAddress"] == "172.28.5.7"
    start(fails="no address is left")
    start("--ip 172.28.5.6", fails="is an auxiliary address")
    start("--ip 172.28.9.9")


@pytest.mark.parametrize("network, port", [("bridge", 8081), ("own", 8082)])
def test_a_container_has_its_chosen_mac_and_takes_no_other(node, network, port):
    if network != "bridge":
        node.docker("network create", network)
    server = node.docker(f"run -d --network {network} -p {port}:80 --mac-address 02:00:00:00:00:AB {HTTPD}")
    assert node.docker(f"exec {server} cat /sys/class/net/eth0/address") == "02:00:00:00:00:ab"
    shown = attachment(node, server, network)
    assert shown["MacAddress"] == "02:00:00:00:00:ab"
    eventually(lambda: node.shell(f"curl -fsS -m 5 http://{node.address}:{port}/who"))
    node.docker(f"run --rm --network {network} {BUSYBOX} wget -qO- http://{shown['IPAddress']}/who")
    gateway = "02:42" + "".join(f":{int(byte):02x}" for byte in shown["Gateway"].split("."))
    for mac, why in ((shown["MacAddress"], "belongs to another"), (gateway, "belongs to another"), ("01:00:5e:00:00:01", "unicast")):
        node.docker(f"run --rm --network {network} --mac-address {mac} {BUSYBOX} true", fails=why)


def test_the_name_of_a_bridge_may_have_a_space(node):
    node.docker("network create 'test 01'")
    node.docker(f"run --rm --name spaced --network 'test 01' {BUSYBOX} ping -c 1 spaced")
    node.docker("network rm 'test 01'")


def test_an_unknown_option_of_an_attachment_is_stored(node):
    node.docker("network create optional")
    node.docker(f"create --name options --network none {HTTPD}")
    for network in ("bridge", "optional"):
        node.docker(f"network connect --driver-opt key=value {network} options")
        assert attachment(node, "options", network)["DriverOpts"] == {"key": "value"}
    node.docker("start options")


def test_a_new_bridge_takes_the_mtu_of_a_smaller_uplink(node):
    def mtu_after(command):
        node.shell(command)
        node.restart()
        network = node.docker("network create", f"sized{len(command)}")
        return node.docker(f"run --rm --network {network} {BUSYBOX} cat /sys/class/net/eth0/mtu")

    assert mtu_after("ip link add uplink mtu 1450 type veth && ip link set uplink up && ip route add default dev uplink metric 999") == "1450"
    assert mtu_after("ip link del uplink") == "1500"
