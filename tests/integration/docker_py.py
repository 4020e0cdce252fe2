"""A service's lifecycle through docker-py: list, create, scale, update, inspect, remove. Then plain containers and images.

docker_py_test.sh has already started the playground. The test uses the client's own methods and types, so requests
have docker-py's spelling: {"replicated": {"Replicas": 2}} for the mode, limit=-1 for "no limit", filters as lists,
True for a query's boolean.

SPDX-License-Identifier: Apache-2.0
"""
import os
import time

import docker
from docker import types

import image_archives
from playground import folder, wait_until

IMAGE = "busybox:1.28.3"


def expect(wanted, got):
    assert got == wanted, f"wanted {wanted!r}, got {got!r}"


def running(service, wanted):
    tasks = service.tasks(filters={"desired-state": "running"})
    states = sorted(task["Status"]["State"] for task in tasks)
    return "" if states == ["running"] * wanted else str(states)


def empty_lists(client):
    assert client.ping()
    expect([], client.containers.list())
    expect([], client.containers.list(all=True, filters={"name": "web", "is-task": True}))
    expect([], client.services.list(filters={"name": "web"}))
    expect([], client.volumes.list(filters={"dangling": True}))
    expect(3, len(client.nodes.list()))
    expect(["manager"], [node.attrs["Spec"]["Role"] for node in client.nodes.list(filters={"role": "manager"})])
    assert "ingress" in [network.name for network in client.networks.list()]
    assert client.info()["Swarm"]["ControlAvailable"]
    expect(["bridge", "overlay"], client.info()["Plugins"]["Network"])


def create_network(client):
    ipam = types.IPAMConfig(pool_configs=[types.IPAMPool(subnet="10.9.0.0/24")])
    network = client.networks.create("back", driver="overlay", ipam=ipam, labels={"Team": "a"}, attachable=True)
    expect([{"Subnet": "10.9.0.0/24", "Gateway": "10.9.0.1"}], network.attrs["IPAM"]["Config"])
    expect([network], client.networks.list(filters={"label": "Team=a"}))
    return network


def endpoints(service, network):
    """The settings from create() survive the updates' round trips."""
    expect([{"Target": network.id, "Aliases": ["www"]}], service.attrs["Spec"]["TaskTemplate"]["Networks"])
    port = {"Protocol": "udp", "TargetPort": 53, "PublishMode": "ingress"}
    expect([port], service.attrs["Spec"]["EndpointSpec"]["Ports"])
    expect([dict(port, PublishedPort=30000)], service.attrs["Endpoint"]["Ports"])
    expect([network.id], [address["NetworkID"] for address in service.attrs["Endpoint"]["VirtualIPs"]])
    service.client.networks.create("idle", driver="overlay")
    expect(["idle"], service.client.networks.prune()["NetworksDeleted"])


def create(client):
    template = types.TaskTemplate(
        types.ContainerSpec(IMAGE, command=["sleep", "1000"], env={"WHO": "py"}, read_only=False,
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
    expect({"Replicated": {"Replicas": 2}}, spec["Mode"])
    expect({"Parallelism": 1, "Delay": 0, "FailureAction": "continue", "MaxFailureRatio": 0, "Order": "start-first"},
           spec["UpdateConfig"])
    expect("start-first", spec["RollbackConfig"]["Order"])
    expect({"Condition": "any", "Delay": 0, "MaxAttempts": 0, "Window": 0}, spec["TaskTemplate"]["RestartPolicy"])
    container = spec["TaskTemplate"]["ContainerSpec"]
    expect({"Upper": "Case", "empty": ""}, container["Labels"])
    expect((False, 0), (container["ReadOnly"], container["StopGracePeriod"]))
    wait_until(30, "two tasks", lambda: running(service, 2))
    return service


def change(service):
    tasks = {task["ID"] for task in service.tasks()}
    assert service.scale(3)
    wait_until(30, "a third task", lambda: running(service, 3))
    service.reload()
    # Service.update() builds a new spec from its arguments only. This call modifies the current spec.
    service.client.api.update_service(service.id, service.version, labels={"Team": "b"}, fetch_current_spec=True)
    service.reload()
    expect({"Team": "b"}, service.attrs["Spec"]["Labels"])
    expect({"Replicated": {"Replicas": 3}}, service.attrs["Spec"]["Mode"])
    assert tasks < {task["ID"] for task in service.tasks()}, "a scale replaced a task"
    wait_until(10, "three tasks", lambda: running(service, 3))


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
    expect(["updating", "completed"], changes)
    service.reload()


def look_inside(clients):
    found = [container for client in clients for container in client.containers.list(filters={"name": "web"})]
    expect(3, len(found))
    expect(["bridge", "back"], list(found[0].attrs["NetworkSettings"]["Networks"]))
    expect((0, b"py\n"), tuple(found[0].exec_run(["sh", "-c", "echo $WHO"])))
    expect((3, b"a\n"), tuple(found[0].exec_run("sh -c 'echo a; exit 3'", tty=False)))
    expect(b"", found[0].logs(tail=5, since=1))


def plain_containers(client):
    expect(b"out\n", client.containers.run(IMAGE, ["echo", "out"], remove=True))
    made = client.containers.create(IMAGE, "sleep 600", name="plain", labels={"Team": "a"}, environment={"WHO": "py"},
                                    volumes={"kept": {"bind": "/data", "mode": "rw"}}, mem_limit="32m",
                                    restart_policy={"Name": "on-failure", "MaximumRetryCount": 2})
    expect(("created", ["kept:/data:rw"]), (made.status, made.attrs["HostConfig"]["Binds"]))
    made.start()
    made.exec_run(["sh", "-c", "echo $WHO >/file"])
    made.update(mem_limit="64m", memswap_limit="128m")
    made.restart(timeout=0)
    expect((0, b"py\n"), tuple(made.exec_run("cat /file")))
    made.pause()
    made.rename("renamed")
    expect(["renamed"], [one.name for one in client.containers.list(filters={"status": "paused", "label": "Team=a"})])
    made.unpause()
    made.kill()
    expect(137, made.wait()["StatusCode"])
    expect([made.id], client.containers.prune()["ContainersDeleted"])
    client.volumes.get("kept").remove()


def move_images(here, there):
    image, = here.images.load(image_archives.old("old"))
    expect((["old:1"], {"made": "here"}), (image.tags, image.labels))
    assert image.tag("team/old", "2")
    expect([image], there.images.load(here.images.get("team/old:2").save(named="team/old:2")))
    expect(["team/old:2"], there.images.get(image.id).tags)
    lines = list(there.images.push("team/old", "2", stream=True, decode=True))
    expect(["team/old@" + lines[-1]["aux"]["Digest"]], there.images.get(image.id).attrs["RepoDigests"])
    try:
        here.images.load(image_archives.old("cut")[:5000] + bytes(1000))
        raise AssertionError("a truncated archive was loaded")
    except docker.errors.APIError as error:
        expect(400, error.status_code)
    row, = [row for row in here.df()["Images"] if row["Id"] == image.id]
    expect((0, 0), (row["Containers"], row["SharedSize"]))
    usage = here.df()
    expect(usage["LayersSize"], sum(row["Size"] for row in usage["Images"]))
    pruned = here.images.prune(filters={"dangling": False, "label": "made=here"})
    assert {"Deleted": image.id} in pruned["ImagesDeleted"] and pruned["SpaceReclaimed"] > len(image_archives.BASE)
    expect(0, here.api.prune_builds()["SpaceReclaimed"])
    expect(image.id, here.images.pull("team/old", "2").id)


def names(clients):
    return [container.name for client in clients for container in client.containers.list(all=True, ignore_removed=True)]


def main():
    clients = [docker.DockerClient(base_url="unix://" + os.path.join(folder(node), "skep.sock"), version="auto")
               for node in (1, 2, 3)]
    client = clients[0]
    empty_lists(client)
    network = create_network(client)
    service = create(client)
    change(service)
    wait_for_an_update(service)
    look_inside(clients)
    endpoints(service, network)
    service.remove()
    network.remove()
    expect([], client.services.list())
    wait_until(30, "no container", lambda: names(clients))
    try:
        client.services.get("web")
        raise AssertionError("a removed service was found")
    except docker.errors.NotFound:
        pass
    plain_containers(clients[1])
    move_images(clients[0], clients[1])
    for each in clients:
        each.close()
    print("docker-py: ok")


main()
