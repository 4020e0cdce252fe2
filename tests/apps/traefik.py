"""Traefik on two nodes, deployed with the stock docker client from site/traefik.yml.

Traefik sends requests straight to the tasks that it found at its last poll. So a task that leaves must go on serving
until the next one, or requests hang and fail (traefik 7373, 7886, 11252).

SPDX-License-Identifier: Apache-2.0
"""
import subprocess

from images import HERE, push
from playground import NODES, Reality, folder, wait_until
from stack import PORT, VARIABLES, docker
from traffic import Load, address_of, converged, differs, expect, get, wrong_port


def deploy(tag):
    VARIABLES["SITE_TAG"] = tag
    docker("stack deploy -c", HERE / "site/traefik.yml", "web")


def site_containers():
    return {id for node in NODES for id in docker("ps -q --filter name=web_site", node=node).split()}


# Of the image, Traefik needs only the dynamic loader.
push("nginx", "traefik", config={"Entrypoint": ["/traefik"], "Cmd": None, "StopSignal": None})
deploy("2.4.34")
converged("web_traefik")
old = converged("web_site")
single, = converged("web_single")
expect("nodes of the site", {one.node for one in old}, set(NODES))
wait_until(60, "routes by labels", lambda: wrong_port(PORT, old)
           or differs(get(address_of(1), PORT, "/single/who"), single.hostname))

with Load.connections(PORT, rate=20) as load:
    before = site_containers()
    deploy("2.4.35")
    wait_until(60, "the end of the old tasks", lambda: differs(site_containers() & before, set()))
    load.wait_for(20)
load.expect_no_failure("an update behind Traefik")
expect("the tasks that answer", wrong_port(PORT, converged("web_site")), "")

said = subprocess.run(["docker", "-H", f"unix://{folder(1)}/skep.sock", "service", "update", "-d", "web_single"],
                      text=True, capture_output=True, check=True).stderr
expect(f"a warning about one stop-first replica in {said!r}", "Traefik will fail its requests" in said, True)

# web_single has the default drain time of 20 s, which a removal must not wait for.
docker("stack rm web")
for node in NODES:
    wait_until(15, f"an empty node {node}", lambda: Reality(node).complaint_if_not_empty())
