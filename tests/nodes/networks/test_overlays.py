"""Addresses, names and options of overlay networks.

SPDX-License-Identifier: Apache-2.0
"""
import socket
import struct

import pytest

from harness import HTTPD, eventually
from traffic import Replica, dns_query, lookup, socket_in

pytestmark = pytest.mark.endurance
SOA, TXT = 6, 16
NOERROR, NXDOMAIN = 0, 3


@pytest.mark.parametrize("name, subnet, option, address", [("chosen", "10.71.0.0/24", "--ip 10.71.0.9", "10.71.0.9"),
                                                           ("last", "10.72.0.0/30", "", "10.72.0.2")])
def test_a_restarted_container_gets_its_address_again(node, name, subnet, option, address):
    node.docker(f"network create -d overlay --attachable --subnet {subnet} {name}")
    node.docker(f"run -d --name {name} --network {name} {option} {HTTPD}")
    for _ in range(6):
        node.docker(f"restart -t 0 {name}")
        assert node.get(f"/containers/{name}/json")["NetworkSettings"]["Networks"][name]["IPAddress"] == address
    node.docker(f"run -d --network {name} {option} {HTTPD}", fails="is not free|no address is left")


def test_an_alias_hides_no_outside_record_and_no_outside_error_hides_the_alias(node):
    node.docker("network create -d overlay names")
    node.docker(f"service create -d --name shop --dns 127.0.0.9 --network name=names,alias=shop.test {HTTPD}")
    task = Replica(eventually(lambda: node.tasks("shop", "running"))[0])
    eventually(lambda: isinstance(found := lookup(task, "shop.test"), set) and found)
    with socket_in(task.namespace, socket.SOCK_DGRAM) as outside, socket_in(task.namespace, socket.SOCK_DGRAM) as client:
        outside.bind(("127.0.0.9", 53))
        outside.settimeout(20)
        client.settimeout(20)

        def ask(name, kind, code, data=b""):
            """The code and the data that the client gets if the outside server answers with these."""
            client.sendto(dns_query(name)[:-4] + struct.pack("!2H", kind, 1), ("127.0.0.11", 53))
            query, resolver = outside.recvfrom(512)
            record = data and struct.pack("!3HIH", 0xc00c, kind, 1, 60, len(data)) + data
            outside.sendto(query[:2] + struct.pack("!5H", 0x8180 | code, 1, bool(data), 0, 0) + query[12:] + record, resolver)
            reply = client.recv(512)
            return reply[3] & 15, reply[len(query) + 12:]

        assert ask("other.test", TXT, NXDOMAIN) == (NXDOMAIN, b"")
        for kind, data in ((TXT, b"\5token"), (SOA, bytes(22))):
            assert ask("shop.test", kind, NOERROR, data) == (NOERROR, data)
            assert ask("shop.test", kind, NXDOMAIN) == (NOERROR, b"")


def test_a_misspelled_option_is_refused_with_the_right_spelling(node):
    create = "network create -d overlay spelled --opt"
    for option in ("encrypt", "encyrpted", "ENCRYPTED", "encryption=true", "secure", "com.docker.network.driver.encrypted"):
        node.docker(create, option, fails="write 'encrypted'")
    for option in ("mtu=1300", "com.docker.netwrok.driver.mtu=1300"):
        node.docker(create, option, fails="write 'com.docker.network.driver.mtu'")
    node.docker(create, "encrypted", "--opt", "colour=blue")
    assert node.get("/networks/spelled")["Options"]["colour"] == "blue"
