"""Bad input gets a clear error message and the right status code, and changes nothing. Node 3 is in no cluster.

SPDX-License-Identifier: Apache-2.0
"""
import base64
import json
import os
import signal

import pytest

from harness import BUSYBOX, SKEP, TREE, Matching, Node, eventually, node1, node2, node3, run
from traffic import converged

pytestmark = [pytest.mark.cluster(3, "--no-cluster"), pytest.mark.endurance]
CREATE = "POST /services/create"


def state():
    """Everything that a mistake could have changed."""
    def rows(path, key, *fields):
        return {one[key]: [one[field] for field in fields] for one in node1.get(path)}

    swarm = node1.get("/swarm")
    return (rows("/services", "ID", "Version", "Spec"), rows("/tasks", "ID", "DesiredState"), rows("/nodes", "ID", "Spec"),
            node1.count_ready(), swarm["Spec"], swarm["JoinTokens"], rows("/networks", "Id", "Name", "IPAM"),
            node1.get("/volumes"), [node.swarm()["LocalNodeState"] for node in (node1, node2, node3)])


def bad(status, message, call, body=None, node=node1):
    __tracebackhide__ = True
    before = state()
    got, answer = node.api.exchange(*call.split(), body)
    assert (got, json.loads(answer)["message"]) == (status, Matching(message))
    assert state() == before


def raw(path, *arguments, **options):
    """The body and the status, for requests that our client can't send."""
    return run("curl", "-sS", "-w%{http_code}", "--unix-socket", node1.socket, f"http://skep{path}", *arguments, **options)


def init(address):
    return "POST /swarm/init", {"ListenAddr": "0.0.0.0:2377", "AdvertiseAddr": address, "Spec": {}}


def join(node, token, remote=f"{node1.address}:2377"):
    body = {"ListenAddr": "0.0.0.0:2377", "AdvertiseAddr": node.address, "RemoteAddrs": [remote], "JoinToken": token}
    return "POST /swarm/join", body, node


def service(name="other", image="httpd", **template):
    return {"Name": name, "TaskTemplate": {"ContainerSpec": {"Image": image}, **template}}


def update_of_web(offset=0):
    return f"POST /services/web/update?version={node1.get('/services/web')['Version']['Index'] + offset}"


@pytest.fixture(scope="module", autouse=True)
def web():
    node1.post("/swarm/init", init(node1.address)[1])
    node1.skep("swarm update --dispatcher-heartbeat 20s")  # a slow node must not change the state
    node2.join(node1)
    eventually(node1.count_ready, 2)
    node1.post("/services/create", service("web"))
    return converged("web")[0]


def test_a_missing_object_is_named():
    for kind in ("service", "node", "network"):
        for method in ("GET", "DELETE"):
            bad(404, f"{kind} nobody not found", f"{method} /{kind}s/nobody")
    bad(404, "task nobody not found", "GET /tasks/nobody")
    bad(404, "No such container: nobody", "GET /containers/nobody/json")
    bad(404, "No such image: nobody", "GET /images/nobody/json")
    bad(404, "page not found", "GET /nobody")


def test_a_bad_service_is_refused():
    bad(409, "name conflicts with an existing object: service web already exists", CREATE, service("web"))
    bad(409, "already exists", CREATE, service("WEB"))
    bad(400, "not a valid image reference", CREATE, service(image="UPPER//case"))
    bad(400, "(?i)image", CREATE, service(image=""))
    bad(400, "(?i)name", CREATE, service("-other_"))
    bad(400, "node.nothing|constraint", CREATE, service(Placement={"Constraints": ["node.nothing==1"]}))
    bad(400, "constraint", CREATE, service(Placement={"Constraints": ["node.role>worker"]}))
    bad(400, "'SIGTREM' is not a signal", CREATE, service(ContainerSpec={"Image": "httpd", "StopSignal": "SIGTREM"}))
    login = "X-Registry-Auth: " + base64.b64encode(b'{"registrytoken":"t"}').decode()
    assert "not implemented yet: registrytoken" in raw("/services/create", "-d", json.dumps(service()), "-H", login)


def test_a_bad_update_is_refused():
    spec, path = node1.get("/services/web")["Spec"], f"/nodes/{node2.name}"
    bad(409, "update out of sequence", update_of_web(-1), spec)
    bad(400, "version", "POST /services/web/update", spec)
    bad(400, "version", "POST /services/web/update?version=one", spec)
    bad(501, "renaming services is not supported", update_of_web(), spec | {"Name": "bew"})
    row = node1.get(path)
    bad(409, "update out of sequence", f"POST {path}/update?version=1", row["Spec"])
    bad(400, "asleep", f"POST {path}/update?version={row['Version']['Index']}", row["Spec"] | {"Availability": "asleep"})
    bad(400, "not down", f"DELETE {path}")


def test_a_malformed_request_is_refused():
    for call in ("POST /swarm/init", CREATE, update_of_web(), "POST /swarm/join", "POST /volumes/create"):
        bad(400, "JSON", call, b"this is no JSON")
        bad(400, "object", call, ["a list"])
    bad(400, "TaskTemplate", CREATE, {"Name": "other", "TaskTemplate": "text"})
    bad(400, "Image", CREATE, service(image=7))
    bad(400, "nested|deep", CREATE, b'{"a":' * 20000)
    bad(400, "filter", "GET /services?filters=nonsense")
    bad(400, "invalid filter 'colour'", 'GET /services?filters={"colour":["red"]}')
    before = state()
    assert raw("/v9.99/info") == Matching("(?s)too new.*400$")
    assert raw("/services/create", "--data-binary", "@-", "-HExpect:", input=" " * 10**8) == Matching('(?s)"message".*413$')
    assert state() == before
    assert node1.memory_kb("VmHWM") < 150_000, "skepd buffered the body"


def test_a_bad_volume_is_refused():
    bad(400, "DriverOpts: expected an object", "POST /volumes/create", {"Name": "data", "DriverOpts": ["a"]})
    bad(400, "too short", "POST /volumes/create", {"Name": "x"})
    bad(404, 'plugin "ceph" not found', "POST /volumes/create", {"Name": "data", "Driver": "ceph"})
    bad(400, "KEY=SECRET", "POST /volumes/create", {"Name": "data", "ClusterVolumeSpec": {"Secrets": [{"Key": "k"}]}})
    bad(400, "only one value is expected", 'POST /volumes/prune?filters={"all":["1","true"]}')
    bad(400, r"invalid filter 'dangling=\[yes\]'", 'GET /volumes?filters={"dangling":["yes"]}')
    bad(404, "^get a/b: no such volume$", "DELETE /volumes/a/b")


def test_bad_ports_and_networks_are_refused():
    def publishing(*ports, name="other", mode="vip", **more):
        ports = [{"PublishedPort": port, "TargetPort": target, **more} for target, port in enumerate(ports, 80)]
        return service(name, Networks=[{"Target": "front"}]) | {"EndpointSpec": {"Mode": mode, "Ports": ports}}

    def overlay(name, subnet="", **more):
        return "POST /networks/create", {"Name": name, "Driver": "overlay", "IPAM": {"Config": [{"Subnet": subnet}]}, **more}

    node1.skep("network create -d overlay --subnet 10.9.0.0/24 front")
    node1.skep("service create -d --name shop --replicas 0 --network front -p 8080:80 httpd")
    taken = "8080.* already in use by service 'shop'"
    bad(400, taken, CREATE, publishing(8080))
    bad(400, taken, CREATE, publishing(8080, PublishMode="host"))
    bad(400, taken, update_of_web(), publishing(8080, name="web"))
    bad(400, "8081", CREATE, publishing(8081, 8081))
    for port, protocol in ((2377, "tcp"), (4789, "udp"), (4790, "udp")):
        bad(400, f"{port}/{protocol}", CREATE, publishing(port, Protocol=protocol))
    bad(400, "dnsrr", CREATE, publishing(8081, mode="dnsrr"))

    bad(400, "overlaps.*front", *overlay("other", "10.9.0.128/25"))
    bad(400, "overlaps (a route|the address) of node", *overlay("other", "10.77.0.0/25"))
    bad(409, "front already exists", *overlay("front"))
    bad(403, "pre-defined", *overlay("bridge"))
    bad(503, "not a swarm manager", *overlay("other"), node2)
    bad(409, "ingress network already exists", *overlay("other", Ingress=True))
    bad(404, "network nobody not found", CREATE, service(Networks=[{"Target": "nobody"}]))
    bad(400, "ingress", CREATE, service(Networks=[{"Target": "ingress"}]))
    bad(400, "host network", CREATE, service(Networks=[{"Target": "host"}, {"Target": "front"}]))
    bad(409, "in use by service", "DELETE /networks/front")
    bad(409, "ingress is in use by service shop", "DELETE /networks/ingress")
    node1.skep("service rm shop")
    node1.skep("network rm front")


def test_a_task_that_cannot_run_says_why():
    node1.post("/services/create", service("picky", Placement={"Constraints": ["node.labels.disk==none"]}))
    node1.post("/services/create", service("missing", "httpd:9.9.9"))
    node1.wait_for_task("picky", "^Pending .*no suitable node .scheduling constraints not satisfied on 2 nodes")
    node1.wait_for_task("missing", "^Rejected .*No such image: httpd:9.9.9")
    node1.skep("service rm picky missing")
    eventually(lambda: len(node1.get("/tasks")), 1)


def test_a_join_names_the_address_that_does_not_answer():
    for remote, message in (("10.77.0.99:2377", "10.77.0.99"), ("10.77.0.11:9", "10.77.0.11:9")):
        bad(503, message, *join(node3, node1.skep("swarm join-token -q worker"), remote))


def test_a_bad_init_join_or_leave_is_refused():
    token = node1.skep("swarm join-token -q worker")
    bad(400, "invalid join token", *join(node3, token[:-1] + "ab"[token.endswith("a")]))
    bad(400, "invalid join token", *join(node3, "nonsense"))
    bad(400, "belongs to another cluster", *join(node3, f"SWMTKN-1-{'1' * 50}-{token.split('-')[-1]}"))
    bad(400, "not-an-address", *join(node3, token, "not-an-address:http"))
    bad(503, "already part of a swarm", *join(node2, token))
    for node in (node1, node2):
        bad(503, "already part of a swarm", *init(node.address), node)
    bad(400, "300.1.2.3", *init("300.1.2.3"), node3)
    bad(503, "not a swarm manager.*docker swarm init", "GET /nodes", node=node3)
    bad(503, "not a swarm manager", "GET /services", node=node2)
    bad(503, "not part of a swarm", "POST /swarm/leave", node=node3)
    bad(503, "--force", "POST /swarm/leave")
    assert node1.docker("swarm join-token --rotate -q worker") != token
    bad(400, "invalid join token", *join(node3, token))
    node3.join(node1)
    eventually(node1.count_ready, 3)


def test_while_containerd_is_down_a_new_task_waits_and_says_why(web):
    node = Node(web.node)
    os.kill(node.pid("containerd"), signal.SIGKILL)
    node1.post("/services/create", service("late", BUSYBOX, Placement={"Constraints": [f"node.hostname=={node.name}"]}))
    eventually(lambda: str([task["Status"] for task in node1.tasks("late")]), Matching("containerd"))
    node.playground("start")
    eventually(lambda: node1.skep("service ls -f name=web --format {{.Replicas}}"), "1/1")
    node1.wait_for_task("web", "^Running")
    node1.wait_for_task("late", "^(Complete|Running|Starting)")


def test_skepd_does_not_start_with_a_bad_configuration(tmp_path):
    config, library = tmp_path / "skepd.toml", tmp_path / "driver.so"

    def refuses(text, message, *options):
        config.write_text(f'data_dir = "{tmp_path}/data"\nrun_dir = "{tmp_path}/run"\n{text}\n')
        run(f"{SKEP}d", "--config", config, *options, fails=message)

    refuses('colour = "red"', "unknown key 'colour'")
    refuses('[plugins.runtime-containerd]\npath = "/nonexistent/gone.so"', "no runtime driver.*/nonexistent/gone.so")
    refuses('[plugins.gone]\npath = "/nonexistent/gone.so"', "/nonexistent/gone.so", "--check")
    refuses("this is not toml", f"{config}:3")
    # A library that is no driver, and a driver for another ABI, are rejected by their notes, before any code runs.
    for macros, message in (([], "odd.*note"), (['-DFAKE_ABI="9.0"', '-DFAKE_HOST="0"', '-DFAKE_ID="odd"'], "odd.*ABI")):
        run(os.environ.get("CC", "gcc"), "-shared", "-fPIC", f"-I{TREE}/sdk/include", "-DFAKE_MUST_NOT_LOAD", *macros,
            "-o", library, TREE / "tests/support/fakes/plugins/identity.c")
        refuses(f'[plugins.odd]\npath = "{library}"', message, "--check")
    assert not (tmp_path / "data/raft.db").exists() and not (tmp_path / "run/skep.sock").exists()


def test_a_mistyped_command_gets_a_suggestion():
    run(SKEP, "pul", "busybox", fails="Did you mean 'skep pull'")
    run(SKEP, "playgrond", fails="Did you mean 'skep playground'")
