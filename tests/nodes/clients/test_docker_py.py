"""A service's lifecycle through docker-py: list, create, scale, update, inspect, remove. Then containers and images.

Ansible's Docker modules use this client. The tests use the client's own methods and types, so requests
have docker-py's spelling: {"replicated": {"Replicas": 2}} for the mode, limit=-1 for "no limit", filters as lists,
True for a query's boolean.

SPDX-License-Identifier: Apache-2.0
"""
import time

import pytest

import image_archives
from harness import BUSYBOX, eventually

pytestmark = pytest.mark.endurance

docker = pytest.importorskip("docker", reason="Debian's python3-docker is not installed")
types = docker.types


@pytest.fixture
def clients(cluster):
    """A client for each node."""
    made = [docker.DockerClient(base_url=node.host, version="auto") for node in cluster]
    yield made
    for client in made:
        client.close()


def states(service):
    return [task["Status"]["State"] for task in service.tasks(filters={"desired-state": "running"})]


def test_a_new_cluster_lists_only_its_nodes_and_networks(clients):
    client = clients[0]
    assert client.ping()
    assert client.containers.list() == []
    assert client.containers.list(all=True, filters={"name": "web", "is-task": True}) == []
    assert client.services.list(filters={"name": "web"}) == []
    assert client.volumes.list(filters={"dangling": True}) == []
    assert len(client.nodes.list()) == 3
    assert [node.attrs["Spec"]["Role"] for node in client.nodes.list(filters={"role": "manager"})] == ["manager"]
    assert "ingress" in [network.name for network in client.networks.list()]
    assert client.info()["Swarm"]["ControlAvailable"]
    assert {"bridge", "overlay"} <= set(client.info()["Plugins"]["Network"])


def create_network(client):
    ipam = types.IPAMConfig(pool_configs=[types.IPAMPool(subnet="10.9.0.0/24")])
    network = client.networks.create("back", driver="overlay", ipam=ipam, labels={"Team": "a"}, attachable=True)
    assert network.attrs["IPAM"]["Config"] == [{"Subnet": "10.9.0.0/24", "Gateway": "10.9.0.1"}]
    assert client.networks.list(filters={"label": "Team=a"}) == [network]
    return network


def endpoints(service, network):
    """The settings from create() survive the updates' round trips."""
    assert service.attrs["Spec"]["TaskTemplate"]["Networks"] == [{"Target": network.id, "Aliases": ["www"]}]
    port = {"Protocol": "udp", "TargetPort": 53, "PublishMode": "ingress"}
    assert service.attrs["Spec"]["EndpointSpec"]["Ports"] == [port]
    assert service.attrs["Endpoint"]["Ports"] == [dict(port, PublishedPort=30000)]
    assert [address["NetworkID"] for address in service.attrs["Endpoint"]["VirtualIPs"]] == [network.id]
    service.client.networks.create("idle", driver="overlay")
    assert service.client.networks.prune()["NetworksDeleted"] == ["idle"]


def create(client):
    template = types.TaskTemplate(
        types.ContainerSpec(BUSYBOX, command=["sleep", "1000"], env={"WHO": "py"}, read_only=False,
                            labels={"Upper": "Case", "empty": ""}, stop_grace_period=0),
        restart_policy=types.RestartPolicy(condition="any", max_attempts=0, window=0),
        placement=types.Placement(preferences=[("spread", "node.hostname")]))
    made = client.api.create_service(
        template, name="web", labels={"Team": "a"}, mode=types.ServiceMode("replicated", replicas=2),
        networks=[types.NetworkAttachmentConfig("back", aliases=["www"])],
        endpoint_spec=types.EndpointSpec(ports=[{"Protocol": "udp", "TargetPort": 53}]),
        update_config=types.UpdateConfig(parallelism=1, delay=0, order="start-first"),
        rollback_config=types.RollbackConfig(parallelism=0, failure_action="continue", order="start-first"))
    service = client.services.get(made["ID"])
    spec = service.attrs["Spec"]
    assert spec["Mode"] == {"Replicated": {"Replicas": 2}}
    assert spec["UpdateConfig"] == \
        {"Parallelism": 1, "Delay": 0, "FailureAction": "continue", "MaxFailureRatio": 0, "Order": "start-first"}
    assert spec["RollbackConfig"]["Order"] == "start-first"
    assert spec["TaskTemplate"]["RestartPolicy"] == {"Condition": "any", "Delay": 0, "MaxAttempts": 0, "Window": 0}
    container = spec["TaskTemplate"]["ContainerSpec"]
    assert container["Labels"] == {"Upper": "Case", "empty": ""}
    assert (container["ReadOnly"], container["StopGracePeriod"]) == (False, 0)
    eventually(lambda: states(service), ["running"] * 2)
    return service


def change(service):
    tasks = {task["ID"] for task in service.tasks()}
    assert service.scale(3)
    eventually(lambda: states(service), ["running"] * 3)
    service.reload()
    # Service.update() builds a new spec from its arguments only. This call modifies the current spec.
    service.client.api.update_service(service.id, service.version, labels={"Team": "b"}, fetch_current_spec=True)
    service.reload()
    assert service.attrs["Spec"]["Labels"] == {"Team": "b"}
    assert service.attrs["Spec"]["Mode"] == {"Replicated": {"Replicas": 3}}
    assert tasks < {task["ID"] for task in service.tasks()}, "a scale replaced a task"
    eventually(lambda: states(service), ["running"] * 3)


def wait_for_an_update(service):
    """Follow the update through events, as scripts do."""
    begun = int(time.time())
    template = dict(service.attrs["Spec"]["TaskTemplate"], ForceUpdate=1)
    service.client.api.update_service(service.id, service.version, task_template=template, fetch_current_spec=True)
    changes = []
    for event in service.client.events(since=begun, filters={"type": "service"}, decode=True):
        change = event["Actor"]["Attributes"].get("updatestate.new")
        changes += [change] if change else []
        if change == "completed":
            break
    assert changes == ["updating", "completed"]
    service.reload()


def look_inside(clients):
    found = [container for client in clients for container in client.containers.list(filters={"name": "web"})]
    assert len(found) == 3
    assert list(found[0].attrs["NetworkSettings"]["Networks"]) == ["back"]
    assert tuple(found[0].exec_run(["sh", "-c", "echo $WHO"])) == (0, b"py\n")
    assert tuple(found[0].exec_run("sh -c 'echo a; exit 3'", tty=False)) == (3, b"a\n")
    assert found[0].logs(tail=5, since=1) == b""


def test_a_service_is_created_scaled_updated_and_removed(clients):
    client = clients[0]
    network = create_network(client)
    service = create(client)
    change(service)
    wait_for_an_update(service)
    look_inside(clients)
    endpoints(service, network)
    service.remove()
    network.remove()
    assert client.services.list() == []
    eventually(lambda: [one.containers.list(all=True, ignore_removed=True) for one in clients], [[], [], []])
    with pytest.raises(docker.errors.NotFound):
        client.services.get("web")


def test_a_standalone_container_goes_through_all_its_states(clients):
    client = clients[1]
    assert client.containers.run(BUSYBOX, ["echo", "out"], remove=True) == b"out\n"
    made = client.containers.create(BUSYBOX, "sleep 600", name="plain", labels={"Team": "a"}, environment={"WHO": "py"},
                                    volumes={"kept": {"bind": "/data", "mode": "rw"}}, mem_limit="32m",
                                    restart_policy={"Name": "on-failure", "MaximumRetryCount": 2})
    assert (made.status, made.attrs["HostConfig"]["Binds"]) == ("created", ["kept:/data:rw"])
    made.start()
    made.exec_run(["sh", "-c", "echo $WHO >/file"])
    made.update(mem_limit="64m", memswap_limit="128m")
    made.restart(timeout=0)
    assert tuple(made.exec_run("cat /file")) == (0, b"py\n")
    made.pause()
    made.rename("renamed")
    assert [one.name for one in client.containers.list(filters={"status": "paused", "label": "Team=a"})] == ["renamed"]
    made.unpause()
    made.kill()
    assert made.wait()["StatusCode"] == 137
    assert client.containers.prune()["ContainersDeleted"] == [made.id]
    client.volumes.get("kept").remove()


def test_images_move_between_nodes_and_the_registry(clients):
    here, there, _ = clients
    image, = here.images.load(image_archives.old("old"))
    assert (image.tags, image.labels) == (["old:1"], {"made": "here"})
    assert image.tag("team/old", "2")
    assert there.images.load(here.images.get("team/old:2").save(named="team/old:2")) == [image]
    assert there.images.get(image.id).tags == ["team/old:2"]
    lines = list(there.images.push("team/old", "2", stream=True, decode=True))
    assert there.images.get(image.id).attrs["RepoDigests"] == ["team/old@" + lines[-1]["aux"]["Digest"]]
    with pytest.raises(docker.errors.APIError, match="^400 "):
        here.images.load(image_archives.old("cut")[:5000] + bytes(1000))
    row, = [row for row in here.df()["Images"] if row["Id"] == image.id]
    assert (row["Containers"], row["SharedSize"]) == (0, 0)
    usage = here.df()
    assert sum(row["Size"] for row in usage["Images"]) == usage["LayersSize"]
    pruned = here.images.prune(filters={"dangling": False, "label": "made=here"})
    assert {"Deleted": image.id} in pruned["ImagesDeleted"] and pruned["SpaceReclaimed"] > len(image_archives.BASE)
    assert here.api.prune_builds()["SpaceReclaimed"] == 0
    assert here.images.pull("team/old", "2").id == image.id
