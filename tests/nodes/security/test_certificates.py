"""What the certificates of a former manager and of users are still good for.

SPDX-License-Identifier: Apache-2.0
"""
import shutil

import pytest

from harness import DOCKER, eventually, run

pytestmark = pytest.mark.endurance

# Listens as a manager would, and prints how many bytes the first node sends after the handshake.
IMPOSTOR = """
import socket, ssl, sys
tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
tls.num_tickets = 0
tls.load_cert_chain(sys.argv[1])
connection, _ = socket.create_server(("", 2377)).accept()
print(len(tls.wrap_socket(connection, server_side=True).recv(4096)))
"""


@pytest.fixture
def two_managers(new_cluster):
    """The first one also listens for users."""
    first, second = new_cluster(2)
    config = first.folder / "skepd.toml"
    config.write_text(config.read_text().replace("[api]\n", '[api]\nlisten = "0.0.0.0:2376"\n'))
    first.stop_skepd()
    first.playground("start")
    first.docker("node promote", second.name)
    eventually(lambda: "Reachable" in first.docker("node ls"))
    return first, second


def test_a_worker_tells_nothing_to_the_certificate_of_a_demoted_manager(two_managers):
    first, second = two_managers
    stolen = shutil.copy(second.folder / "data/pki/node.pem", first.folder)
    first.docker("node demote", second.name)
    eventually(lambda: second.get("/info")["Swarm"]["ControlAvailable"], False)
    first.playground("kill")
    assert first.shell(f"/usr/bin/python3 - {stolen}", input=IMPOSTOR) == "0"


def test_an_administrator_repairs_a_lost_quorum_over_tls(two_managers, tmp_path):
    first, second = two_managers
    client = ("ip", "netns", "exec", "skep-net", DOCKER, "--config", tmp_path)
    for role in ("admin", "deploy"):
        first.skep(f"user add {role} --role {role} -o", tmp_path / role)
        run(*client, "context", "import", role, tmp_path / role)
    second.playground("kill")
    run(*client, "--context", "deploy", "ps", fails="does not have a leader")
    run(*client, "--context", "admin", "swarm", "init", "--force-new-cluster")
    assert "Leader" in run(*client, "--context", "deploy", "node", "ls")


def test_a_replaced_certificate_is_refused_and_the_last_one_outlasts_a_restore(new_cluster, tmp_path):
    manager, worker = new_cluster(2)
    pki = worker.folder / "data/pki"

    def start_worker_with(copy):
        shutil.copytree(copy, pki, dirs_exist_ok=True)
        worker.playground("start")

    first = shutil.copytree(pki, tmp_path / "first")
    manager.skep("snapshot save --plain", tmp_path / "snapshot")
    manager.docker("swarm update --cert-expiry 2161h")  # as if an hour had passed
    manager.docker("node promote", worker.name)
    eventually(lambda: "Reachable" in manager.docker("node ls"))
    manager.docker("node demote", worker.name)
    eventually(lambda: worker.get("/info")["Swarm"]["ControlAvailable"], False)
    last = shutil.copytree(pki, tmp_path / "last")
    worker.playground("kill")
    start_worker_with(first)
    eventually(lambda: "not the last one" in worker.get("/info")["Swarm"]["Error"])

    worker.playground("kill")
    manager.docker("swarm leave --force")
    manager.skep("snapshot restore --advertise-addr", manager.address, tmp_path / "snapshot")
    start_worker_with(last)
    eventually(lambda: worker.get("/info")["Swarm"]["LocalNodeState"], "active")
