"""The role deploy changes nothing that the node itself does, gets no login of an administrator, and reaches no system object.

SPDX-License-Identifier: Apache-2.0
"""
import base64
import http.server
import json
import shlex
import threading

import pytest

from harness import BUSYBOX, DOCKER, eventually, run
from traffic import inside

pytestmark = pytest.mark.endurance
CREATE = "service create -d --no-resolve-image --replicas 0"
PROXY = "skep-system-https"


@pytest.fixture
def deploy(node):
    """Like `node.docker`, for a user with the role deploy on another machine."""
    client = [DOCKER, "--config", node.folder / "client"]
    user = node.folder / "bob"
    if not user.exists():
        node.stop_skepd()
        config = node.folder / "skepd.toml"
        config.write_text('bridge_pools = ["172.20.0.0/14"]\n' + config.read_text().replace("[api]", '[api]\nlisten = "0.0.0.0:2376"'))
        node.playground("start")
        eventually(lambda: node.skep("user add bob --role deploy -o", user))
        run(*client, "context", "import", "bob", user)

    def docker(command, **options):
        return run("ip", "netns", "exec", "skep-net", *client, "--context", "bob", *shlex.split(command), **options)
    eventually(lambda: docker("node ls"))
    return docker


class Registry(http.server.BaseHTTPRequestHandler):
    """Asks for a login, and notes at which address it got one."""

    def do_GET(self):
        if self.headers["Authorization"]:
            self.server.logins.add(self.headers["Host"])
        self.send_response(404 if self.headers["Authorization"] else 401)
        self.send_header("WWW-Authenticate", 'Basic realm="test"')
        self.end_headers()

    do_HEAD = do_GET

    def handle(self):
        if self.rfile.peek(1)[:1] == b"\x16":  # a client tries TLS first, and waits for an answer
            self.wfile.write(b"HTTP/1.0 400 Bad Request\r\n\r\n")
        else:
            super().handle()


@pytest.fixture
def registry(node):
    """A Registry on the node's loopback interface."""
    with inside(f"/proc/{node.pid()}/ns/net"):
        server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Registry)
    server.logins = set()
    threading.Thread(target=server.serve_forever).start()
    with server:
        yield server
        server.shutdown()


@pytest.mark.parametrize("way", ["update", "stack"])
def test_a_login_stays_with_its_registry(node, deploy, registry, way):
    own, other = (f"{host}:{registry.server_port}" for host in ("localhost", "127.0.0.1"))
    service = f"{way}_app"

    def deploy_stack(image, logins):
        spec = {"Name": service, "TaskTemplate": {"ContainerSpec": {"Image": image}}}
        status, answer = node.api.call("POST", f"/skep/v1/stacks/{way}/deploy", {"Services": [spec], "RegistryAuth": logins})
        assert status == 200, answer

    def change_image(image):
        if way == "stack":
            deploy_stack(image, {})
        else:
            deploy(f"service update -d --image {image} {service}")
        eventually(lambda: image in [task["Spec"]["ContainerSpec"]["Image"] for task in node.tasks(service, "rejected")])

    deploy_stack(f"{own}/app:1", {service: base64.b64encode(b'{"username":"u","password":"p"}').decode()})
    eventually(lambda: node.tasks(service, "rejected"))
    registry.logins.clear()
    change_image(f"{own}/app:2")
    change_image(f"{other}/app:3")
    node.docker("service rm", service)
    assert registry.logins == {own}


def test_deploy_chooses_subnets_only_in_the_pools_and_off_the_routes(node, deploy):
    node.shell("ip route add 172.22.0.0/16 dev lo")
    for options in ("--subnet 10.77.0.0/29", "--subnet 172.22.5.0/24", "--subnet 172.28.0.0/24", "--subnet 10.1.0.0/24",
                    "-d overlay --subnet 10.1.0.0/24 --subnet 8.8.8.0/24"):
        deploy(f"network create {options} trap", fails="needs the role admin.*give no subnet")
    deploy("network create --subnet 172.21.0.0/24 chosen")
    deploy("network create -d overlay --subnet 10.1.0.0/24 wide")
    status, answer = node.api.call("POST", "/networks/create", {"Name": "over", "IPAM": {"Config": [{"Subnet": "172.22.5.0/24"}]}})
    assert status == 201 and "route to 172.22.0.0/16" in answer["Warning"]


def test_a_stack_of_deploy_has_the_same_bounds(node, deploy):
    run("tar", "-C", node.folder, "-xf", node.folder / "bob", "tls/docker")
    keys = node.folder / "tls/docker"
    stack = {"ResolveImage": "never", "Services": [{"Name": "s_a", "TaskTemplate": {"ContainerSpec": {"Image": BUSYBOX}}}]}

    def answer_to(body):
        return run("ip", "netns", "exec", "skep-net", "curl", "-sSk", "--cert", keys / "cert.pem", "--key", keys / "key.pem",
                   "--json", json.dumps(body), f"https://{node.address}:2376/skep/v1/stacks/s/deploy")
    network = {"Name": "s_n", "Driver": "overlay", "IPAM": {"Config": [{"Subnet": "8.8.4.0/24"}]}}
    assert "8.8.4.0/24 needs the role admin" in answer_to({**stack, "Networks": [network]})
    node.docker(f"{CREATE} --name s_a --label com.docker.stack.namespace=s --cap-add SYS_ADMIN {BUSYBOX}")
    assert "changing a service with an added capability" in answer_to(stack)


@pytest.mark.parametrize("command", [
    f"{CREATE} -p 22:80", f"{CREATE} -p mode=host,published=53,target=53,protocol=udp", "create -p 2377:80", "create -p 21-23:80",
    "create --ulimit rtprio=99", "create --sysctl net.netfilter.nf_conntrack_max=1"])
def test_deploy_takes_no_port_or_setting_of_the_node(deploy, command):
    deploy(f"{command} {BUSYBOX}", fails="needs the role admin")


def test_deploy_keeps_ordinary_settings(deploy):
    deploy(f"{CREATE} --name first -p 2222:22 --sysctl net.core.somaxconn=9 --ulimit memlock=-1 {BUSYBOX}")
    deploy(f"{CREATE} --label skep.depends-on=first:started {BUSYBOX}")


def test_deploy_changes_no_privileged_service(node, deploy):
    node.docker(f"{CREATE} --name bound --mount type=bind,src=/,dst=/host {BUSYBOX}")
    deploy("service update -d --mount-rm /host bound", fails="changing a service with a bind needs the role admin")


def test_deploy_does_not_replace_the_ingress_network(deploy):
    deploy("network rm ingress", input="y\n", fails="needs the role admin")
    deploy("network create -d overlay --ingress second", fails="needs the role admin")


def test_a_failing_update_brings_back_no_privilege_that_an_administrator_has_dropped(node, deploy):
    node.docker(f"{CREATE} --name tamed --cap-add SYS_ADMIN {BUSYBOX}")
    node.docker("service update -d --cap-drop SYS_ADMIN --update-monitor 1h tamed")
    deploy("service update -d --update-failure-action rollback --entrypoint /nope tamed", fails="until its last update has succeeded")


def test_a_standalone_container_gets_no_exec_that_is_meant_for_a_task(node, deploy):
    node.docker(f"service create -d --name web --hostname task {BUSYBOX} sleep 1000")
    eventually(lambda: node.docker("exec web.1 hostname"), "task")
    plain = deploy(f"run -d --name web.1 {BUSYBOX} sleep 1000")
    node.docker("exec web.1 hostname", fails=f"ambiguous: use {plain[:12]}")
    node.docker(f"rename {plain[:12]} other")
    assert node.docker("exec web.1 hostname") == "task"


def test_deploy_does_not_reach_a_privileged_network_through_a_sidecar(node, deploy):
    node.docker(f"run -d --name router --cap-add NET_ADMIN {BUSYBOX} sleep 1000")
    node.docker(f"run -d --name side --network container:router {BUSYBOX} sleep 1000")
    for command in (f"create --network container:side {BUSYBOX}", "exec side true", "restart side"):
        deploy(command, fails="a sidecar of a container with .* needs the role admin")


def test_deploy_only_stops_a_privileged_container(node, deploy):
    node.docker(f"run -d --name vpn --cap-add NET_ADMIN {BUSYBOX} sleep 1000")
    for command in ("pause", "unpause", "kill -s USR1"):
        deploy(f"{command} vpn", fails="needs the role admin")
    deploy("kill vpn")
    deploy("stop vpn")


def test_deploy_cannot_move_an_administrators_service_through_its_placement_group(node, deploy):
    node.docker(f"{CREATE} --name gate --label skep.group=gate --network host busybox")
    node.docker(f"{CREATE} --name behind --label skep.group=gate busybox")
    deploy(f"{CREATE} --name intruder --label skep.group=gate busybox", fails="this may move gate")
    deploy("service update -d --constraint-add node.role==worker behind", fails="this may move gate")
    deploy("service update -d --env-add A=1 behind")
    deploy(f"{CREATE} --name apart --label skep.group=own busybox")
    node.docker("service rm gate behind apart")


def test_it_gets_no_other_services_network(node, deploy):
    refusal = "another service's network needs the role admin"
    node.skep(f"service create -d --name router --label skep.router=true {BUSYBOX} sleep 1d")
    deploy(f"{CREATE} --label skep.network-of=router {BUSYBOX}", fails=refusal)
    node.skep(f"service create -d --name sidecar --label skep.network-of=router {BUSYBOX} sleep 1d")
    sidecar = node.container("sidecar")
    deploy("service update -d --args true sidecar", fails=refusal)
    deploy(f"exec {sidecar} true", fails=refusal)
    deploy(f"run --network container:{sidecar} {BUSYBOX} true", fails=refusal)


@pytest.fixture
def proxy(node, deploy):
    """The id of the HTTPS proxy's container, with the names of its image, its config and a certificate."""
    if not node.docker("service ls -q -f name=site"):
        node.skep("https setup --private-domain test")
        node.docker("network create -d overlay front")
        node.docker(f"service create -d --name site --network front -l skep.https=site.test:80 {BUSYBOX} httpd -f")
    secret, config = (eventually(lambda: node.docker(f"{kind} ls -f name=skep-system --format {{{{.Name}}}}")).split()[0]
                      for kind in ("secret", "config"))
    container = node.container(PROXY)
    return container, node.inspect(container)["Config"]["Image"], config, secret


def test_deploy_can_neither_change_nor_enter_nor_remove_a_system_object(node, deploy, proxy):
    container, image, config, secret = proxy
    for command in (f"service update -d --force {PROXY}", f"service rollback -d {PROXY}", f"service rm {PROXY.upper()}",
                    f"secret rm {secret}", f"config rm {config}", f"pull {image}", f"rmi -f {node.inspect(container)['Image']}",
                    f"exec {container} haproxy -v", f"cp {container}:/run/secrets -", f"stop {container}", f"kill {container}",
                    f"logs {container}", f"service logs {PROXY}", f"kill -s HUP {container}", f"rm -f {container}", f"create --network container:{container} {BUSYBOX}"):
        deploy(command, fails="system object")
    deploy(f"attach --no-stdin {container}", fails="403|system object")
    for command in (f"export {container}", f"tag {BUSYBOX} {image}"):
        deploy(command, fails="needs the role admin")
    deploy(f"create --pid container:{container} {BUSYBOX}", fails="PidMode")
    deploy(f"{CREATE} -l skep.network-of={PROXY} {BUSYBOX}", fails="skep's own")
    assert "Data" not in json.loads(deploy(f"config inspect {config}"))[0]["Spec"]
    deploy("system prune -af --volumes")
    assert node.container(PROXY) == container and node.docker("images -q", image)
    assert "HAProxy" in node.docker(f"exec {container} haproxy -v")


def test_nobody_mounts_a_system_object_or_takes_its_name(node, deploy, proxy):
    container, image, config, secret = proxy
    deploy(f"create --name plain {BUSYBOX}")
    for docker in (deploy, node.docker):
        for command in (f"{CREATE} --secret {secret} {BUSYBOX}", f"{CREATE} --config {config} {BUSYBOX}", f"{CREATE} {image}",
                        f"service update -d --secret-add {secret} site", f"create --volumes-from {container} {BUSYBOX}",
                        f"{CREATE} --name Skep-System-a {BUSYBOX}", f"create --name /skep-system-a {BUSYBOX}",
                        "rename plain skep-system-a", "network create skep-system-a", "secret create skep-system-a -",
                        "config create skep-system-a -"):
            docker(command, input="x", fails="reserved")
    for name, rest in (("skep-system", "}}"), ("a", f", secrets: [b]}}}}\nsecrets: {{b: {{external: true, name: {secret}}}}}"),
                       ("a", ", configs: [b]}}\nconfigs: {b: {content: x, name: skep-system-b}}"),
                       ("a", "}}\nnetworks: {default: {name: skep-system-b}}")):
        node.skep(f"stack deploy -d -c - {name}", input=f"services: {{a: {{image: '{BUSYBOX}'{rest}", fails="reserved")
    secret_id = node.get(f"/secrets/{secret}")["ID"]
    disguised = {"SecretID": secret_id, "SecretName": "harmless", "File": {"Name": "a"}}
    spec = {"TaskTemplate": {"ContainerSpec": {"Image": BUSYBOX, "Secrets": [disguised]}}}
    assert "secret not found" in str(node.api.call("POST", "/services/create", spec))
    volume = {"Name": "a", "Driver": "any", "ClusterVolumeSpec": {"AccessMode": {"MountVolume": {}},
                                                                 "Secrets": [{"Key": "a", "Secret": secret_id}]}}
    assert "reserved" in str(node.api.call("POST", "/volumes/create", volume))
