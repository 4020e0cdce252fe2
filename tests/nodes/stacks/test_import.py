"""`skep import` takes a service from a swarm of Debian's dockerd, and the swarm takes it back.

soak_import.sh follows the whole guide, with three machines and a real site.

SPDX-License-Identifier: Apache-2.0
"""
import json

from firewalls import IPTABLES, firewalls, needs_packages
from harness import BUSYBOX, SKEP, eventually, node1
from traffic import OUTSIDE_ADDRESS

REGISTRY = f"{OUTSIDE_ADDRESS}:5000"
START_DOCKERD = f"start_dockerd 1 '{json.dumps({'registry-mirrors': [f'http://{REGISTRY}'], 'insecure-registries': [REGISTRY]})}'"
SWARM_STATE = node1.folder / "docker/swarm"


def on_node(script):
    """As root there would type it: `docker` reaches dockerd, and `skep` reaches skepd."""
    return node1.run("env -u DOCKER_HOST", f"SKEP_HOST={node1.host}", "bash", "-ec", f'skep() {{ {SKEP} "$@"; }}; {script}')


def data_in(engine):
    return on_node(f"{engine} exec $({engine} ps -qf name=keeper) cat /run/secrets/key /data/starts")


@needs_packages(*IPTABLES, "dockerd")
def test_a_service_moves_from_swarm_with_its_secret_and_its_volume_and_back(new_cluster):
    new_cluster(1, "--no-cluster")
    firewalls(f"lay_packages 1 nft; {START_DOCKERD}")
    on_node(f"""ln -sf dockerd.sock /run/docker.sock; docker swarm init --advertise-addr {node1.address}
        echo sesame | docker secret create key -
        docker service create -d --name keeper --stop-signal KILL --mount src=kept,dst=/data --secret key {BUSYBOX} \
            sh -c 'echo start >>/data/starts; sleep 1d'""")
    eventually(lambda: data_in("docker"), "sesame\nstart")

    on_node(f"""skep swarm init --advertise-addr {node1.address}:2378 --listen-addr 0.0.0.0:2378 --data-path-port 4791
        skep import -y; docker node update --availability pause {node1.name}""")
    assert node1.skep("service ls --format '{{.Name}} {{.Replicas}}'") == "keeper 0/0"
    firewalls(f"stop_background 1 dockerd; mv {SWARM_STATE}{{,.left}}; {START_DOCKERD}")
    on_node("skep import --take-over -y")
    eventually(lambda: data_in("skep"), "sesame\nstart\nstart")

    node1.skep("service rm keeper")
    eventually(lambda: node1.skep("ps -q"), "")
    node1.skep("swarm leave --force")
    firewalls("stop_background 1 dockerd")
    on_node(f"""cp -aT $(skep volume inspect -f {{{{.Mountpoint}}}} kept) {node1.folder}/docker/volumes/kept/_data
        mv -T {SWARM_STATE}{{.left,}}""")
    firewalls(START_DOCKERD)
    eventually(lambda: on_node(f"docker node update --availability active {node1.name}"))
    eventually(lambda: data_in("docker"), "sesame\nstart\nstart\nstart")
