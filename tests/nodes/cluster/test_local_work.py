"""A node's own containers wait neither for a manager nor for a driver that they don't use.

SPDX-License-Identifier: Apache-2.0
"""
import os
import re
import threading

import pytest

from harness import BUSYBOX, HTTPD, eventually
from traffic import get

pytestmark = pytest.mark.endurance


def serves(node, port):
    """Whether a container answers there, with its id as its host name."""
    return re.fullmatch("[0-9a-f]{12}", get(node.address, port))


def test_published_containers_serve_after_a_reboot_without_a_manager(new_cluster, load):
    manager, worker = new_cluster(2)
    manager.docker(f"service create -d --name web --constraint node.role==manager -p 8000:80 {HTTPD}")
    worker.docker("network create own")
    worker.docker(f"run -d --restart always --network own -p 8080:80 {HTTPD}")
    eventually(lambda: serves(worker, 8000))
    manager.stop_skepd()

    # Without a reboot the balancer still has the service, and must not lose it for a new container.
    worker.stop_skepd()
    worker.playground("start")
    with load(8000, [worker]) as client:
        worker.docker(f"run -d -p 8000:80 {HTTPD}", fails="a service publishes it")
        worker.docker(f"run -d -p 8081:80 {HTTPD}")
        eventually(lambda: serves(worker, 8081) and serves(worker, 8080))
    assert not client.failures
    assert serves(worker, 8000)

    worker.playground("crash")
    worker.playground("start")
    eventually(lambda: serves(worker, 8080), within_s=30)
    worker.docker(f"run -d -p 8081:80 {HTTPD}")
    eventually(lambda: serves(worker, 8081))
    assert worker.shell("ss -Hltn sport 8000"), "the service's port stays reserved"
    with load(8080, [worker]) as client:
        manager.playground("start")
        eventually(lambda: serves(worker, 8000))
    assert not client.failures


def test_an_overlay_driver_that_fails_at_the_start_delays_only_overlays(new_cluster):
    node = new_cluster(1)[1]
    node.docker("network create -d overlay net")
    node.stop_skepd()
    config = node.folder / "skepd.toml"
    config.write_text(config.read_text().replace("[plugins.net-vxlan]\n", '[plugins.net-vxlan]\nisolation = "process"\n'))
    # The driver blocks on this file while it starts, and is killed there until skepd gives up on it.
    fifo = node.folder / "data/plugins/net-vxlan/guard.nft"
    os.mkfifo(fifo)
    killer = threading.Thread(target=node.shell, args=[f"""exec 3<>{fifo}
        while [ -p {fifo} ]; do
          find /proc/[0-9]*/fd -lname {fifo} ! -name 3 | cut -d/ -f3 | xargs -r kill -KILL; sleep 0.1
        done"""])
    killer.start()
    try:
        node.playground("start")
        node.docker(f"service create -d --name bridged {BUSYBOX} sleep 900")
        eventually(lambda: node.tasks("bridged", "running"), within_s=30)
    finally:
        fifo.unlink()
        killer.join()
    node.skep("plugin reload net-vxlan")
    node.docker(f"service create -d --name web --network net -p 8000:80 {HTTPD}")
    eventually(lambda: serves(node, 8000), within_s=30)


def test_a_service_is_told_of_a_standalone_containers_port_and_gets_it_afterwards(node):
    node.docker(f"run -d --name first -p 8090:80 -p 8091:80 {HTTPD}")
    node.docker(f"service create -d --name mesh -p 8090:80 {HTTPD}")
    eventually(lambda: "port 8090/tcp is in use on" in node.docker("service ps --no-trunc mesh"))
    node.docker(f"service create -d --name direct -p mode=host,published=8091,target=80 {HTTPD}")
    eventually(lambda: "host-mode port already in use on 1 node" in node.docker("service ps --no-trunc direct"))
    node.docker("stop -t 0 first")
    eventually(lambda: serves(node, 8090) and serves(node, 8091))
    eventually(lambda: "in use" not in node.docker("service ps --no-trunc mesh direct"))
